/** `npm run guests`: a cluster of virtualization hosts, on which VMs, containers and services run. */

import { setTimeout as sleep } from 'node:timers/promises';
import { chosenNames, readOptions, wholeNumber } from '../command.js';
import { debianVersion } from '../images.js';
import { conclude, runLab, runScenario } from '../runner/runner.js';
import { print, step } from '../steps.js';
import { faultNames } from '../storage/faults.js';
import { type Images, prepareImages } from './images.js';
import { GuestLab } from './lab.js';
import { scenarios } from './scenarios.js';
import { serviceNames } from './services/rows.js';

const names = scenarios.map(({ name }) => name);

const usage = `usage: npm run guests -- [--only NAME[,NAME...]] [--stay] [--nodes N] [--quick] [--faults NAME[,NAME...]]
                         [--rows NAME[,NAME...]] [--minutes N] [--seed N] [--steps N] [--debian VERSION] [--lang LOCALE]

Starts a cluster of virtualization hosts on this host, with systemd, D-Bus and libvirt in containers of their own,
and shows what runs on it. Needs root and Debian on x86-64. The first run builds the disks, which takes some minutes.
  --only NAME   runs only these scenarios: ${names.join(', ')}
  --stay        runs none, prints how to enter the nodes, and leaves them running until Ctrl-C
  --nodes N     the number of nodes, 3 to 5 (3); with --stay from 1
  --quick       short timings for all scenarios: a failover takes 20 s instead of 61
  --faults NAME the faults of 'ceph': ${faultNames.join(', ')}
  --rows NAME   the rows of 'services': ${serviceNames.join(', ')}
  --minutes N   how long 'false-alarms' lasts (5)
  --seed N      the seed of random scenarios (1)
  --steps N     the number of their steps (100)
  --debian VERSION   the Debian of the nodes: 12, 13, or mixed for both in turns (12)
  --lang LOCALE      the language of the nodes, such as de_DE.UTF-8 (English)
Exits with 0 only if everything held.`;

const text = { type: 'string' } as const;
const options = readOptions(
  'guests',
  usage,
  {
    only: { type: 'string', multiple: true },
    faults: { type: 'string', multiple: true },
    rows: { type: 'string', multiple: true },
    stay: { type: 'boolean' },
    nodes: text,
    quick: { type: 'boolean' },
    minutes: text,
    seed: text,
    steps: text,
    debian: text,
    lang: text,
  },
  (values) => ({
    only: chosenNames('--only', values.only ?? [], names),
    faults: chosenNames('--faults', values.faults ?? [], faultNames),
    rows: chosenNames('--rows', values.rows ?? [], serviceNames),
    stay: values.stay === true,
    quick: values.quick === true,
    debian: values.debian === 'mixed' ? ('mixed' as const) : debianVersion(values.debian),
    lang: values.lang,
    minutes: wholeNumber('--minutes', values.minutes ?? '5', 1, 10_000),
    seed: wholeNumber('--seed', values.seed ?? '1', 0, 999_999_999),
    steps: wholeNumber('--steps', values.steps ?? '100', 1, 1_000_000),
    nodes: wholeNumber('--nodes', values.nodes ?? '3', values.stay === true ? 1 : 3, 5),
  }),
);

async function stay(lab: GuestLab): Promise<void> {
  for (const node of lab.machines) print(`node${node}: nsenter --all -t ${lab.pid(node)}`);
  print('Ctrl-C ends them.');
  await sleep(2 ** 31 - 1);
}

/** Starts a cluster for the time of `work`. Returns false if that has failed. */
async function inLab(images: Images, isQuick: boolean, work: (lab: GuestLab) => Promise<void>): Promise<boolean> {
  const lab = new GuestLab(images, options.nodes, { isQuick });
  const verdict = await runScenario(lab, async () => {
    await step(`the nodes boot and form a cluster${isQuick ? ' with short timings' : ''}`, () => lab.up());
    await work(lab);
  });
  return conclude('guests', verdict);
}

async function show(images: Images, chosen: typeof scenarios): Promise<boolean> {
  if (options.stay) return inLab(images, options.quick, stay);
  for (const isQuick of [false, true]) {
    const group = chosen.filter((scenario) => (options.quick || scenario.isQuick === true) === isQuick);
    const runAll = async (lab: GuestLab) => {
      for (const { run } of group) await run(lab, step, options);
    };
    if (group.length > 0 && !(await inLab(images, isQuick, runAll))) return false;
  }
  return true;
}

await runLab('guests', async () => {
  const all = scenarios.filter(({ name }) => options.only.includes(name));
  for (const debian of new Set(all.map((scenario) => scenario.debian ?? options.debian))) {
    const chosen = all.filter((scenario) => (scenario.debian ?? options.debian) === debian);
    const packages = chosen.flatMap((scenario) => scenario.packages ?? []);
    const images = await prepareImages((sentence) => print(`guests: ${sentence}`), { ...options, debian, packages });
    if (!(await show(images, chosen))) return false;
  }
  return true;
});
