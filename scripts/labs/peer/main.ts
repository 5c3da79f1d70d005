/** `npm run bench:peer`: measures Debian's Pacemaker and Holdfast side by side, on lab clusters of three nodes. */

import { availableParallelism, loadavg } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { machines } from '../cluster/lab.js';
import { createdToken, defaultToken, shortestToken } from '../cluster/packaged.js';
import { chosenNames, columns, readOptions, wholeNumber } from '../command.js';
import { unpackedPackage } from '../debian-package.js';
import { withValidatedBmcs } from '../faults/validated-bmcs.js';
import { prepareImages } from '../guests/images.js';
import { GuestLab } from '../guests/lab.js';
import { run } from '../host.js';
import { cachedPackages } from '../images.js';
import { conclude, runLab, runScenario, type Verdict } from '../runner/runner.js';
import { type Contender, dummyNames, type Setup } from './contender.js';
import { compare, type Sample, tableOf } from './figures.js';
import { Holdfast, type Prepared } from './holdfast.js';
import {
  failOverMany,
  failovers,
  forAll,
  idle,
  type Note,
  settleMs,
  shortCuts,
  startMany,
  status,
  tolerance,
} from './measurements.js';
import { Pacemaker, pacemakerPackages } from './pacemaker.js';
import { measureDummies, measureVms, systemdPackages } from './systemd.js';

const rows = {
  idle: 'idle CPU and memory with 3 resources',
  status: 'the status command with 3 resources',
  bmc: "failover with BMCs, the token of `cluster create`, and Holdfast's defaults",
  'cut-3s': 'whether a cut of 3 s powers off a node of that cluster',
  'default-token': "failover with BMCs and corosync's default token",
  '1s-token': 'failover with BMCs, a token of 1 s, and fence-silence=2.5',
  tolerance: 'the longest cut that powers off no node of that cluster; measured once',
  'no-bmc': 'failover with diskless sbd, and with a heartbeat disk and fence-bound=14',
  'start-200': 'starting 200 resources',
  'idle-200': 'idle CPU, memory and the status command with 200 resources',
  'failover-200': 'failover of 200 resources from one node',
  'systemd-200': 'starting 200 resources, and the idle CPU of a whole node, on nodes with systemd',
  'vms-50': 'the idle CPU of such a node with 50 VMs; only Holdfast',
} as const;
type Row = keyof typeof rows;

const usage = `usage: npm run bench:peer -- [--only ROW[,ROW...]] [--runs N] [--json]

Measures Debian's Pacemaker and Holdfast in turn, on clusters of three nodes in namespaces of this host. Needs root and
an idle host. Pacemaker is unpacked into the labs' cache, not installed.
  --only ROW   measures only these rows
  --runs N     runs of each row, 1 to 100 (5)
  --json       prints JSON with every sample instead of the table
Progress goes to standard error. Exits with 0 only if all rows were measured and no resource ran twice.

${columns(Object.entries(rows), 2)}`;

const caveats = [
  "The nodes share this host's cores, their disks are in memory, and their BMCs are simulated and answer at once.",
  'Unless a row says otherwise, the nodes have no systemd. Holdfast then runs from its Debian package, with the Node options, environment and priority of its unit, but without a sandbox. With systemd, it runs from this checkout with this Node, corosync has its default times, and there is no fencing.',
  "Pacemaker is tuned: stonith-action=off, power_wait=0, no throttling by load, and Holdfast's priority. Both run four operations at a time on a node.",
  'Holdfast avoids a node that was lost twice. Between faults, the lab clears that with maintenance.',
  'sbd has no watchdog device. It trusts one watchdog timeout of 5 s, and Pacemaker waits 10 s for it.',
];

const options = readOptions(
  'bench:peer',
  usage,
  { only: { type: 'string', multiple: true }, runs: { type: 'string' }, json: { type: 'boolean' } },
  (values) => ({
    only: chosenNames('--only', values.only ?? [], Object.keys(rows) as Row[]),
    runs: wholeNumber('--runs', values.runs ?? '5', 1, 100),
    isJson: values.json === true,
  }),
);
const { runs } = options;
const wants = (...names: readonly Row[]): boolean => names.some((name) => options.only.includes(name));
const load = (): number => loadavg()[0] ?? 0;
const samples: Sample[] = [];
const failures: string[] = [];

function say(text: string): void {
  process.stderr.write(`${(performance.now() / 1_000).toFixed(0).padStart(4)} s  load ${load().toFixed(1)}  ${text}\n`);
}

const note: Note = ({ product }, measure, value) => {
  samples.push({ ...measure, product, value, load: load() });
  say(`${product.padEnd(9)}  ${measure.title}: ${value.toFixed(measure.digits)} ${measure.unit}`);
};

/** After a failure, the other rows are still measured. */
function noteFailures(title: string, verdict: Verdict): void {
  if (!conclude(title, verdict)) failures.push(`${title}: ${verdict.failures.join('; ')}; logs: ${verdict.logs}`);
}

/** Starts the clusters, does the work, and removes them. */
async function using(title: string, contenders: readonly Contender[], work: () => Promise<void>): Promise<void> {
  say(`starting ${contenders.map(({ product }) => product).join(' and ')}: ${title}`);
  const all = {
    down: () => {
      for (const { lab } of contenders) lab.down();
    },
    saveLogs: () => contenders.map(({ product, lab }) => `${product} ${lab.saveLogs()}`).join(', '),
  };
  const start = () => forAll(contenders, (contender) => contender.up().then(() => contender.recover()));
  noteFailures(title, await runScenario(all, () => start().then(work)));
}

const created: Setup = { token: createdToken(), hasBmcs: true, options: [], resources: 'few' };

async function measureFew(packages: string, prepared: Prepared): Promise<void> {
  const onPair = (title: string, setup: Setup, work: (pair: Contender[], title: string) => Promise<void>) => {
    // Pacemaker goes first, because it leaves a fenced node off: no boot disturbs Holdfast's turn.
    const pair = [new Pacemaker(setup, packages), new Holdfast(setup, prepared)];
    return using(title, pair, () => work(pair, title));
  };
  const onlyFailovers = (pair: Contender[], title: string) => failovers(pair, title, runs, note);
  if (wants('idle', 'status', 'bmc', 'cut-3s')) {
    await onPair('BMC', created, async (pair, title) => {
      if (wants('idle')) await sleep(settleMs);
      for (let i = 0; i < runs && wants('idle'); i++) await forAll(pair, (each) => idle(each, machines.length, note));
      for (let i = 0; i < runs && wants('status'); i++)
        for (const each of pair) await status(each, machines.length, note);
      if (wants('bmc')) await failovers(pair, title, runs, note);
      if (wants('cut-3s')) await forAll(pair, (each) => shortCuts(each, title, runs, note));
    });
  }
  if (wants('default-token')) await onPair('BMC, default token', { ...created, token: defaultToken }, onlyFailovers);
  if (wants('1s-token', 'tolerance')) {
    const setup = { ...created, token: shortestToken(), options: ['fence-silence=2.5'] };
    await onPair('BMC, 1 s token', setup, async (pair, title) => {
      if (wants('1s-token')) await failovers(pair, title, runs, note);
      if (wants('tolerance')) await forAll(pair, (each) => tolerance(each, title, note));
    });
  }
  if (wants('no-bmc'))
    await onPair('no BMC', { ...created, hasBmcs: false, options: ['fence-bound=14'] }, onlyFailovers);
}

/** These rows need the CPU, so only one cluster runs at a time. Each run has a new one, with its resources spread evenly. */
async function measureMany(packages: string, prepared: Prepared): Promise<void> {
  const setup = { ...created, resources: 'many' } as const;
  const measure = (contender: Contender, isLast: boolean) =>
    using(`${dummyNames.length} resources`, [contender], async () => {
      await startMany(contender, wants('start-200') ? note : () => undefined);
      if (wants('idle-200') && isLast) {
        await sleep(settleMs);
        for (let i = 0; i < runs; i++) await idle(contender, dummyNames.length, note);
        for (let i = 0; i < runs; i++) await status(contender, dummyNames.length, note);
      }
      if (wants('failover-200')) await failOverMany(contender, note);
    });
  for (let left = wants('start-200', 'failover-200') ? runs : Number(wants('idle-200')); left > 0; left--) {
    await measure(new Pacemaker(setup, packages), left === 1);
    await measure(new Holdfast(setup, prepared), left === 1);
  }
}

async function measureWithSystemd(): Promise<void> {
  if (!wants('systemd-200', 'vms-50')) return;
  const lab = new GuestLab(await prepareImages(say, { packages: systemdPackages }));
  const verdict = await runScenario(lab, async () => {
    say('starting nodes with systemd');
    await lab.up();
    if (wants('systemd-200')) await measureDummies(lab, runs, note);
    if (wants('vms-50')) await measureVms(lab, runs, note);
  });
  noteFailures('systemd', verdict);
}

async function main(): Promise<boolean> {
  const loadBefore = load();
  const build = await unpackedPackage(say);
  const host = { cores: availableParallelism(), loadBefore, node: process.version };
  const packages = await cachedPackages(say, 'pacemaker', pacemakerPackages);
  const pacemaker = /^Version: (.*)/m.exec(await run('apt-cache', ['show', '--no-all-versions', 'pacemaker']))?.[1];
  const withBmcs = options.only.some((row) => !['no-bmc', 'systemd-200', 'vms-50'].includes(row))
    ? await withValidatedBmcs(say)
    : {};
  await measureFew(packages, { build, withBmcs });
  await measureMany(packages, { build, withBmcs });
  await measureWithSystemd();
  const comparisons = compare(samples);
  const token = { tokenMs: Number(created.token.TOKEN), coefficientMs: Number(created.token.COEF) };
  const lines = [
    tableOf(comparisons),
    '',
    `Median (range) of ${runs} runs. The ratio is Holdfast / Pacemaker. A failover lasts from the fault until the resource runs elsewhere.`,
    `CPU is per cent of a core on one node. Unless a row says otherwise, the token is ${token.tokenMs} ms with a coefficient of ${token.coefficientMs} ms.`,
    `Pacemaker ${pacemaker}, Node ${host.node}, ${host.cores} cores, load ${host.loadBefore.toFixed(1)} before the start, ${Math.round(performance.now() / 60_000)} min.`,
    ...caveats,
    ...failures.map((text) => `FAILED ${text}`),
  ];
  const all = { runs, host, pacemaker, token, rows: comparisons, samples, caveats, failures };
  process.stdout.write(`${options.isJson ? JSON.stringify(all, null, 2) : lines.join('\n')}\n`);
  return failures.length === 0;
}

await runLab('bench:peer', main);
