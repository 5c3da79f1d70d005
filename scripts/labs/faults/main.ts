/**
 * `npm run faults`: injects every fault that Holdfast must survive into lab clusters, again and again, and measures
 * from outside what follows.
 */

import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { loadNative } from '../../../src/host/os/native.js';
import { Lab } from '../cluster/lab.js';
import { chosenNames, columns, endOnSignals, messageOf, positiveNumber, readOptions, wholeNumber } from '../command.js';
import { type Endured, endure, enduredLine, enduredTable, sizeOf } from './endurance.js';
import { faults } from './faults.js';
import { diskFaults } from './heartbeat-disk-faults.js';
import { type LastingFault, lastingFaults } from './lasting-faults.js';
import { Overload, overloadSettings } from './overload.js';
import { addBmcs, type PowerFault, powerFaults, strikePower } from './power-faults.js';
import { addProbe, type Figure, heal, placeOn, Run } from './run.js';
import { Storm, type StormResult, stormSize } from './storm.js';
import { twoNodeFaults } from './two-node-faults.js';
import { type Setup, setups } from './two-node-run.js';
import { clusterOf, strikeTwoNodes, type TwoNodeResult, twoNodeLine, twoNodeTable } from './two-nodes.js';
import { defaultTimes } from './watch.js';

const allLasting: readonly LastingFault[] = [...lastingFaults, ...diskFaults];
const names = [...faults, ...powerFaults, ...allLasting].map(({ name }) => name);
const twoNodeNames = twoNodeFaults.map(({ name }) => name);
const usage = `usage: npm run faults -- [--only NAME[,NAME...]] [--times N] [--bound MS] [--size N] [--labs N] [--bmc] [--json FILE]
       npm run faults -- --storm MINUTES [--seed N]
       npm run faults -- --load MINUTES [--fence-bound S] [--fence-silence S] [--seed N]
       npm run faults -- --two-nodes witness|device|witness,device [--only NAME[,NAME...]] [--times N] [--labs N] [--json FILE]

Injects faults into clusters of three nodes, which live in namespaces of this host with real corosync and an
emulated watchdog each, and measures from outside. Needs root and takes about 70 minutes.
  --only NAME   injects only these faults
  --times N     runs of each fault, 1 to 1000 (5); power-loss runs four times as often
  --bound MS    the fence bound, 18000 to 600000 (18000)
  --size N      nodes in the clusters of faults that last, 3 to 5 (in turn)
  --labs N      clusters at the same time, 1 to 8 (2)
  --bmc         faults that last: each node has a BMC, and no healthy one may be powered off
  --json FILE   writes the figures of every run to FILE
  --storm MINUTES  instead: random faults for 1 to 1440 minutes in one cluster of ${stormSize} nodes
  --load MINUTES  instead: three times more busy processes than cores for 2 to 1440 minutes, with an agent restart about
                every two minutes and a switch reboot every ten; no node may be lost, and no resource interrupted
  --fence-bound S, --fence-silence S  the cluster options for --load (14 and 2.5)
  --seed N      decides the faults of --storm and --load (random)
  --two-nodes SETUP  instead: two servers with a witness or a quorum device, with corosync's default times and a
                bound of 60 s; each fault runs once, in 6 clusters at the same time
Exits with 0 only if every expectation held.

The faults: ${names.join(', ')}

The last ${allLasting.length} last for a while, in clusters of 3 to 5 nodes with corosync's default times and a bound of 60 s.

The faults of --two-nodes: ${twoNodeNames.join(', ')}`;

/** The log is stored three times, and corosync-backlog fills it with 10 MB of large changes. */
const diskKb = 65_536;
const hook = fileURLToPath(new URL('../cluster/block-javascript.js', import.meta.url));

interface Result {
  readonly name: string;
  readonly number: number;
  readonly node: number | null;
  readonly figures: Run['figures'];
  readonly failures: string[];
  readonly notes: string[];
}

interface Job {
  readonly fault: (typeof faults)[number];
  /** Counts the runs of this fault from 1. */
  readonly number: number;
}

const text = { type: 'string' } as const;
const options = readOptions(
  'faults',
  usage,
  {
    only: { ...text, multiple: true },
    times: text,
    bound: text,
    size: text,
    labs: text,
    bmc: { type: 'boolean' },
    json: text,
    storm: text,
    load: text,
    'fence-bound': text,
    'fence-silence': text,
    seed: text,
    'two-nodes': { ...text, multiple: true },
  },
  ({ 'two-nodes': twoNodes, ...values }) => ({
    setups: twoNodes === undefined ? null : chosenNames('--two-nodes', twoNodes, setups),
    only: chosenNames('--only', values.only ?? [], twoNodes === undefined ? names : twoNodeNames),
    times: wholeNumber('--times', values.times ?? (twoNodes === undefined ? '5' : '1'), 1, 1_000),
    boundMs: wholeNumber('--bound', values.bound ?? '18000', 18_000, 600_000),
    size: values.size === undefined ? null : wholeNumber('--size', values.size, 3, 5),
    labs: wholeNumber('--labs', values.labs ?? (twoNodes === undefined ? '2' : '6'), 1, 8),
    hasBmcs: values.bmc === true,
    json: values.json ?? null,
    storm: values.storm === undefined ? null : wholeNumber('--storm', values.storm, 1, 1_440),
    load: values.load === undefined ? null : wholeNumber('--load', values.load, 2, 1_440),
    fenceBoundS: positiveNumber('--fence-bound', values['fence-bound'] ?? '14'),
    fenceSilenceS: positiveNumber('--fence-silence', values['fence-silence'] ?? '2.5'),
    seed: wholeNumber('--seed', values.seed ?? String(Math.floor(Math.random() * 1e6)), 0, 999_999_999),
  }),
);
const { boottimeMs } = loadNative();
const labs = new Set<Lab>();
const results: Result[] = [];
let isEnding = false;

async function newLab(settings: Readonly<Record<string, string>>, size?: number): Promise<Lab> {
  const lab = new Lab('holdfast-faults', settings, size);
  labs.add(lab);
  await lab.up();
  return lab;
}

async function newProbedLab(): Promise<Lab> {
  const lab = await newLab({
    BOUND: String(options.boundMs),
    DISK_KB: String(diskKb),
    AGENT_ENV: `NODE_OPTIONS=--import=${hook}`,
  });
  await addProbe(lab);
  return lab;
}

function endLab(lab: Lab): void {
  labs.delete(lab);
  lab.down();
}

/** Takes jobs from the queue until it is empty. A lab in which a run failed is replaced by a new one. */
async function work(queue: Job[]): Promise<void> {
  let lab: Lab | null = null;
  for (let job = queue.shift(); job !== undefined; job = queue.shift()) {
    let result: Result = { ...identity(job), node: null, figures: {}, failures: [], notes: [] };
    try {
      lab ??= await newProbedLab();
      result = await runOnce(lab, job);
    } catch (error) {
      result.failures.push(messageOf(error));
    }
    results.push(result);
    if (isEnding) return;
    if (result.failures.length > 0 && lab !== null) {
      result.notes.push(`logs: ${lab.saveLogs()}`);
      endLab(lab);
      lab = null;
    }
    process.stdout.write(`${progress(result)}\n`);
  }
  if (lab !== null) endLab(lab);
}

async function runOnce(lab: Lab, job: Job): Promise<Result> {
  const { fault, number } = job;
  await heal(lab);
  if (fault.place !== undefined) await placeOn(lab, fault.place(number));
  const run = new Run(lab, options.boundMs, number, boottimeMs);
  await run.settle();
  try {
    await fault.course(run);
    await heal(lab);
  } catch (error) {
    run.failures.push(messageOf(error));
  } finally {
    await run.stopClients();
    run.expectNoDoubleRuns();
  }
  return { ...identity(job), node: run.node, figures: run.figures, failures: run.failures, notes: run.notes };
}

// --- faults that last

/** Nearly all of their time is spent on waiting, so this many clusters more can run at the same time. */
const enduringLabs = 3;

async function endureAll(wanted: readonly LastingFault[]): Promise<Endured[]> {
  const all: Endured[] = [];
  const queue = Array.from({ length: options.times }, (_, i) =>
    wanted.map((lasting) => ({ lasting, number: i + 1 })),
  ).flat();
  const work = async () => {
    for (let job = queue.shift(); job !== undefined && !isEnding; job = queue.shift()) {
      const settings = {
        ...defaultTimes,
        PULSE_DISK: job.lasting.hasPulseDisk ? '1' : '',
        BMC: options.hasBmcs ? '1' : '',
      };
      const lab = await newLab(settings, options.size ?? sizeOf(job.number));
      if (options.hasBmcs) await addBmcs(lab);
      const result = await endure(lab, job.lasting, job.number, boottimeMs);
      if (isEnding) return;
      all.push(result);
      const logs = result.failures.length > 0 ? `\n       logs: ${lab.saveLogs()}` : '';
      endLab(lab);
      process.stdout.write(`${enduredLine(result)}${logs}\n`);
    }
  };
  await Promise.all(Array.from({ length: Math.min(options.labs * enduringLabs, queue.length) }, work));
  return all;
}

// --- losses of nodes that have a BMC

/** Returns the rows of the table. Each kind of cluster is set up once. */
async function shoot(wanted: readonly PowerFault[]): Promise<string[][]> {
  const rows = new Map(wanted.map((fault) => [fault, { tookMs: [] as number[], failed: 0 }]));
  const work = async (settings: PowerFault['settings']): Promise<void> => {
    const lab = await newLab(settings);
    await addBmcs(lab);
    await addProbe(lab);
    for (let number = 1; number <= options.times && !isEnding; number++) {
      for (const [fault, row] of rows) {
        if (fault.settings !== settings) continue;
        try {
          const tookMs = await strikePower(lab, fault, boottimeMs);
          if (tookMs !== null) row.tookMs.push(tookMs);
          const fact = tookMs === null ? 'keeps running' : `runs elsewhere after ${Math.round(tookMs)} ms`;
          process.stdout.write(`ok     ${fault.name} ${number}: ${fact}\n`);
        } catch (error) {
          row.failed++;
          process.stdout.write(`FAILED ${fault.name} ${number}: ${messageOf(error)}\n       logs: ${lab.saveLogs()}\n`);
        }
      }
    }
    endLab(lab);
  };
  await Promise.all([...new Set(wanted.map(({ settings }) => settings))].map(work));
  return [...rows].map(([{ name }, { tookMs, failed }]) => {
    const sorted = tookMs.sort((a, b) => a - b);
    const seconds = (at: number): string => (sorted.length === 0 ? '-' : `${((sorted[at] ?? 0) / 1_000).toFixed(1)} s`);
    return [name, String(options.times), String(failed), seconds(sorted.length >> 1), seconds(sorted.length - 1)];
  });
}

// --- one cluster for a long time

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

async function storm(minutes: number): Promise<void> {
  say(`Storm of ${minutes} min with seed ${options.seed}`);
  const lab = await newLab({ ...defaultTimes, WATCHDOG: '--nowayout' }, stormSize);
  conclude(lab, await new Storm(lab, minutes, options.seed, boottimeMs, say).run());
}

async function overload(minutes: number): Promise<void> {
  const { fenceBoundS, fenceSilenceS, seed } = options;
  const settings = await overloadSettings(say);
  const token = `token ${settings.TOKEN} ms with a coefficient of ${settings.COEF} ms`;
  say(
    `Load test of ${minutes} min with seed ${seed}: fence-bound=${fenceBoundS}, fence-silence=${fenceSilenceS}, ${token}`,
  );
  const lab = new Lab('holdfast-faults', settings);
  labs.add(lab);
  const test = new Overload(lab, { minutes, fenceBoundS, fenceSilenceS, seed }, boottimeMs, say);
  conclude(
    lab,
    await test.run().catch((error) => ({ text: 'The cluster could not be set up.', failures: [messageOf(error)] })),
  );
  if (process.exitCode === 0) say('No node was reset or powered off, and no resource was interrupted or ran twice.');
}

function conclude(lab: Lab, { text, failures }: StormResult): void {
  say(`\n${text}\n`);
  for (const failure of failures) say(`FAILED ${failure}`);
  if (failures.length > 0) say(`logs: ${lab.saveLogs()}`);
  endLab(lab);
  process.exitCode = failures.length > 0 ? 1 : 0;
}

// --- two servers

async function twoNodes(wantedSetups: readonly Setup[]): Promise<void> {
  const wanted = twoNodeFaults.filter(({ name }) => options.only.includes(name));
  const jobs = wanted.flatMap((fault) =>
    wantedSetups.filter((setup) => (fault.only ?? setup) === setup).map((setup) => ({ setup, fault })),
  );
  const queue = Array.from({ length: options.times }, () => jobs).flat();
  const all: TwoNodeResult[] = [];
  const work = async () => {
    for (let job = queue.shift(); job !== undefined && !isEnding; job = queue.shift()) {
      const lab = new Lab('holdfast-faults', ...clusterOf(job));
      labs.add(lab);
      const result = await strikeTwoNodes(lab, job, boottimeMs);
      if (isEnding) return;
      all.push(result);
      const logs = result.failures.length > 0 ? `\n       logs: ${lab.saveLogs()}` : '';
      endLab(lab);
      process.stdout.write(`${twoNodeLine(result)}${logs}\n`);
    }
  };
  await Promise.all(Array.from({ length: Math.min(options.labs, queue.length) }, work));
  process.stdout.write(`\n${twoNodeTable(wanted, all)}\n`);
  if (options.json !== null) writeFileSync(options.json, `${JSON.stringify({ runs: all }, null, 2)}\n`);
  process.exitCode = all.length > 0 && all.every(({ failures }) => failures.length === 0) ? 0 : 1;
}

// --- faults that strike once

function identity({ fault, number }: Job) {
  return { name: fault.name, number };
}

// --- the report

const times = [
  ['petToResetMs', 'last pet → reset'],
  ['cutToResetMs', 'fault → reset'],
  ['cutToRunningMs', 'fault → runs again'],
] as const satisfies readonly (readonly [Figure, string])[];

const otherFigures = [
  ['petGapMs', 'longest time between pets', 'ms'],
  ['armedAgainMs', 'petted again after', 'ms'],
  ['toldMs', 'status says so after', 'ms'],
  ['workedAgainMs', 'works again after', 'ms'],
  ['commitPauseMs', 'longest time without a commit', 'ms'],
  ['statusMs', 'slowest status', 'ms'],
  ['cpu', 'CPU of the agent', '%'],
] as const satisfies readonly (readonly [Figure, string, string])[];

/** Describes one run in a line, with a further line for each failure. */
function progress({ name, number, node, figures, failures, notes }: Result): string {
  const facts = times.flatMap(([key, words]) =>
    figures[key] === undefined ? [] : [`${words} ${milliseconds(figures[key])} ms`],
  );
  const verdict = failures.length === 0 ? 'ok    ' : 'FAILED';
  const place = node === null ? [] : [`node${node}`];
  const line = `${verdict} ${name} ${number}: ${[...place, ...facts, ...notes].join(', ')}`;
  return [line, ...failures.map((sentence) => `       ${sentence}`)].join('\n');
}

function milliseconds(value: number | null): string {
  return value === null ? '-' : String(Math.round(value));
}

/** The largest value of a figure in these runs; null if none has it. */
function largest(runs: readonly Result[], key: Figure): number | null {
  const values = runs.map(({ figures }) => figures[key]).filter((value) => value !== undefined);
  return values.length === 0 ? null : Math.max(...values);
}

function sum(runs: readonly Result[], key: Figure): number {
  return runs.reduce((total, { figures }) => total + (figures[key] ?? 0), 0);
}

function remark({ name, note }: Job['fault'], runs: readonly Result[]): string {
  const facts = otherFigures.flatMap(([key, words, unit]) => {
    const worst = largest(runs, key);
    return worst === null ? [] : [`${words} ${Math.round(unit === '%' ? worst * 100 : worst)} ${unit}`];
  });
  const committed = sum(runs, 'committed');
  if (committed > 0) facts.push(`${committed} changes were committed`);
  return `${name}: ${[note, ...facts].join('; ')}`;
}

function report(wanted: readonly Job['fault'][], tookMs: number): void {
  const rows = wanted.map(({ name }) => {
    const runs = results.filter((run) => run.name === name);
    const failed = runs.filter(({ failures }) => failures.length > 0).length;
    const figures = Object.fromEntries(times.map(([key]) => [key, largest(runs, key)]));
    return { name, times: runs.length, failed, ...figures, doubleRuns: sum(runs, 'doubleRuns') };
  });
  const head = ['fault', 'runs', 'failed', ...times.map(([, words]) => words), 'ran twice'];
  const lines = rows.map((row) =>
    Object.values(row).map((value) => (typeof value === 'string' ? value : milliseconds(value))),
  );
  const remarks = wanted.map((fault) =>
    remark(
      fault,
      results.filter(({ name }) => name === fault.name),
    ),
  );
  const failed = results.filter(({ failures }) => failures.length > 0).length;
  process.stdout.write(`
Fence bound ${options.boundMs} ms. The times are the largest of all runs, in milliseconds.

${columns([head, ...lines])}

${remarks.join('\n')}

${results.length} runs in ${Math.round(tookMs / 1_000)} s: ${failed === 0 ? 'every expectation held' : `${failed} FAILED`}
`);
  if (options.json !== null) {
    const all = { boundMs: options.boundMs, tookMs: Math.round(tookMs), rows, runs: results };
    writeFileSync(options.json, `${JSON.stringify(all, null, 2)}\n`);
  }
  process.exitCode = failed === 0 ? 0 : 1;
}

endOnSignals(() => {
  isEnding = true;
  for (const lab of labs) lab.down();
});

async function injectAll(): Promise<void> {
  const startedMs = performance.now();
  const wanted = faults.filter(({ name }) => options.only.includes(name));
  const queue = wanted.flatMap((fault) =>
    Array.from({ length: Math.ceil(options.times * (fault.timesFactor ?? 1)) }, (_, i) => ({ fault, number: i + 1 })),
  );
  await Promise.all(Array.from({ length: Math.min(options.labs, queue.length) }, () => work(queue)));
  if (wanted.length > 0) report(wanted, performance.now() - startedMs);
  const losses = powerFaults.filter(({ name }) => options.only.includes(name));
  if (losses.length > 0) {
    const rows = await shoot(losses);
    const notes = losses.map(({ name, note }) => `${name}: ${note}`);
    const head = ['with a BMC', 'runs', 'failed', 'median', 'longest'];
    process.stdout.write(
      `\nThe times are those from the fault until the resource runs elsewhere.\n\n${columns([head, ...rows])}\n\n${notes.join('\n')}\n`,
    );
    if (rows.some(([, , failed]) => failed !== '0')) process.exitCode = 1;
  }
  const lasting = allLasting.filter(({ name }) => options.only.includes(name));
  if (lasting.length === 0) return;
  const endured = await endureAll(lasting);
  process.stdout.write(`\n${enduredTable(lasting, endured)}\n`);
  if (endured.some(({ failures }) => failures.length > 0)) process.exitCode = 1;
}

try {
  if (options.setups !== null) await twoNodes(options.setups);
  else if (options.load !== null) await overload(options.load);
  else await (options.storm === null ? injectAll() : storm(options.storm));
} finally {
  for (const lab of labs) lab.down();
}
