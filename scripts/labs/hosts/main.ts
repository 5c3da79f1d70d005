/** `npm run hosts`: the Debian package on three full hosts and a storage server, which are QEMU guests. */

import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { chosenNames, messageOf, readOptions } from '../command.js';
import { buildPackage } from '../debian-package.js';
import { chooseAccelerator } from '../qemu/workshop.js';
import { conclude, judge, runLab, using } from '../runner/runner.js';
import { print, printTo, step } from '../steps.js';
import { faultNames } from '../storage/faults.js';
import type { Downtime } from '../storage/scenario.js';
import { drbdFaultNames } from './drbd/faults.js';
import { prepareImage } from './image.js';
import { HostLab } from './lab.js';
import { Rack } from './rack.js';
import { type Scenario, scenarios } from './scenarios.js';
import { clearCluster, firstBoot, formCluster, installPackage, repair } from './setup.js';
import { volumeNames } from './volumes.js';

const names = scenarios.map(({ name }) => name);

const usage = `usage: npm run hosts -- [--only NAME[,NAME...]] [--faults NAME,...] [--volumes NAME,...]
                        [--deb FILE] [--stay | --in DIRECTORY] [--json]

Starts three Debian 13 hosts and a storage server as QEMU guests, installs the package, and runs scenarios. Needs root
and Debian on x86-64. Without KVM it takes hours, and needs an idle machine.
  --only NAME      runs only these scenarios: ${names.join(', ')}
  --faults NAME    only these faults in 'storage': ${faultNames.join(', ')};
                   in 'drbd': ${drbdFaultNames.join(', ')}
  --volumes NAME   VMs only on these kinds of storage: ${volumeNames.join(', ')}
  --deb FILE       the package; by default it is built from this checkout
  --stay           leaves the hosts running until Ctrl-C, also after a failure; runs only what --only names
  --in DIRECTORY   uses the hosts that --stay has left: upgrades their package, and runs what --only names
  --json           prints the results as JSON, and the steps on standard error
Exits with 0 only if everything held.`;

const text = { type: 'string' } as const;
const list = { type: 'string', multiple: true } as const;
const flag = { type: 'boolean' } as const;
const options = readOptions(
  'hosts',
  usage,
  { only: list, faults: list, volumes: list, deb: text, stay: flag, in: text, json: flag },
  (values) => {
    const isOneLab = values.stay === true || values.in !== undefined;
    const only = isOneLab && values.only === undefined ? [] : chosenNames('--only', values.only ?? [], names);
    const chosen = scenarios.filter(({ name }) => only.includes(name));
    if (values.stay && values.in !== undefined) throw new Error('the hosts of --in stay anyway: omit --stay');
    if (isOneLab && groupsOf(chosen).length > 1) throw new Error(`${only[0]} needs hosts of its own: run it alone`);
    if (values.deb !== undefined && !existsSync(values.deb)) throw new Error(`--deb ${values.deb} does not exist`);
    const faults = chosenNames('--faults', values.faults ?? [], [...new Set([...faultNames, ...drbdFaultNames])]);
    return { ...values, chosen, faults, volumes: chosenNames('--volumes', values.volumes ?? [], volumeNames) };
  },
);

/** Each group gets hosts of its own. */
function groupsOf(chosen: readonly Scenario[]): Scenario[][] {
  const alone = chosen.filter(({ isFresh }) => isFresh).map((scenario) => [scenario]);
  const together = chosen.filter(({ isFresh }) => !isFresh);
  return together.length === 0 && alone.length > 0 ? alone : [...alone, together];
}

const say = (sentence: string) => print(`hosts: ${sentence}`);
const results = { passed: [] as { name: string; downtimes: Downtime[] }[], failures: [] as string[] };

/** Starts new hosts for the time of `work`, or with --stay until Ctrl-C. */
async function inRack(work: (directory: string) => Promise<void>): Promise<void> {
  const image = await prepareImage(say);
  const { accelerator, reason } = await chooseAccelerator('auto', image);
  say(`${accelerator === 'kvm' ? 'using KVM' : 'emulating the processors'}: ${reason}`);
  const rack = new Rack(image, accelerator);
  await using({ down: () => rack.close() }, async () => {
    try {
      await rack.start();
      say(`to log in: ssh -F ${rack.directory}/ssh node1|node2|node3|storage`);
      await work(rack.directory);
    } catch (error) {
      if (!options.stay) throw error;
      say(messageOf(error));
    }
    if (!options.stay) return;
    printJson();
    say(`the hosts stay until Ctrl-C: use them with --in ${rack.directory}`);
    await sleep(2 ** 31 - 1);
  });
}

async function runGroup(directory: string, group: readonly Scenario[], deb: string): Promise<void> {
  const lab = new HostLab(resolve(directory));
  const verdict = await judge(lab, async () => {
    await step('the hosts are up', () => (options.in === undefined ? firstBoot(lab) : repair(lab)));
    if (!group.some(({ isFresh }) => isFresh)) {
      await step('apt installs the package', () => installPackage(lab, deb));
      await step('the nodes form a cluster', () => formCluster(lab));
      if (options.in !== undefined && group.length > 0) await step('earlier VMs are removed', () => clearCluster(lab));
    }
    for (const { name, run } of group) {
      say(name);
      results.passed.push({ name, downtimes: (await run(lab, step, { ...options, deb })) ?? [] });
    }
  });
  if (!conclude('hosts', verdict)) results.failures.push(`${verdict.failures.join('\n')}\nlogs: ${verdict.logs}`);
}

function printJson(): void {
  if (options.json) process.stdout.write(`${JSON.stringify(results, null, 2)}\n`);
}

if (options.json) printTo(process.stderr);
await runLab('hosts', async () => {
  try {
    const deb = resolve(options.deb ?? (await step('the package is built', () => buildPackage())));
    for (const group of groupsOf(options.chosen)) {
      const work = (directory: string) => runGroup(directory, group, deb);
      await (options.in === undefined ? inRack(work) : work(options.in));
    }
  } catch (error) {
    results.failures.push(messageOf(error));
    throw error;
  } finally {
    printJson();
  }
  return results.failures.length === 0;
});
