/**
 * `npm run faults`: injects every fault that Holdfast must survive into lab clusters, again and again, and measures
 * from outside what follows.
 */

import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { loadNative } from '../../../src/host/os/native.js';
import { Lab } from '../cluster/lab.js';
import { chosenNames, columns, messageOf, positiveNumber, readOptions, seconds, wholeNumber } from '../command.js';
import {
  hasPassed,
  inParallel,
  judge,
  runLab,
  runScenario,
  using,
  type Verdict,
  verdictText,
} from '../runner/runner.js';
import { print } from '../steps.js';
import { type Endured, endure, enduredTable, enduredText, sizeOf } from './endurance.js';
import { faults } from './faults.js';
import { diskFaults } from './heartbeat-disk-faults.js';
import { type LastingFault, lastingFaults } from './lasting-faults.js';
import { Overload, overloadSettings } from './overload.js';
import { addBmcs, type PowerFault, powerFaults, strikePower } from './power-faults.js';
import { addProbe, type Figure, heal, placeOn, Run } from './run.js';
import { Storm, type StormResult, stormSize } from './storm.js';
import { twoNodeFaults } from './two-node-faults.js';
import { type Setup, setups } from './two-node-run.js';
import { clusterOf, strikeTwoNodes, twoNodeTable } from './two-nodes.js';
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

interface Result extends Verdict {
  readonly name: string;
  readonly number: number;
  readonly node: number | null;
  readonly figures: Run['figures'];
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
const results: Result[] = [];
const newLab = (settings: Readonly<Record<string, string>>, size?: number) =>
  new Lab('holdfast-faults', settings, size);
const numbers = (count: number): number[] => Array.from({ length: count }, (_, i) => i + 1);

// --- faults that strike once

/** Takes jobs from the queue until it is empty. A cluster in which a run has failed is replaced by a new one. */
async function work(queue: Job[]): Promise<void> {
  for (let job = queue.shift(); job !== undefined; job = queue.shift()) {
    const lab = newLab({
      BOUND: String(options.boundMs),
      DISK_KB: String(diskKb),
      AGENT_ENV: `NODE_OPTIONS=--import=${hook}`,
    });
    let result = newResult(job);
    const verdict = await runScenario(lab, async (failures) => {
      await lab.up();
      await addProbe(lab);
      for (; job !== undefined; job = queue.shift()) {
        result = newResult(job);
        result = await runOnce(lab, job);
        failures.push(...result.failures);
        if (failures.length > 0) return;
        record(result);
      }
    });
    if (!hasPassed(verdict)) record({ ...result, ...verdict });
  }
}

function newResult({ fault, number }: Job): Result {
  return { name: fault.name, number, node: null, figures: {}, failures: [], notes: [] };
}

function record(result: Result): void {
  results.push(result);
  print(verdictText(progress(result), result));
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
  return { ...newResult(job), node: run.node, figures: run.figures, failures: run.failures, notes: run.notes };
}

// --- faults that last

/** Nearly all of their time is spent on waiting, so this many clusters more can run at the same time. */
const enduringLabs = 3;

async function endureAll(wanted: readonly LastingFault[]): Promise<boolean> {
  const all: Endured[] = [];
  const jobs = numbers(options.times).flatMap((number) => wanted.map((lasting) => ({ lasting, number })));
  const verdicts = await inParallel(jobs, options.labs * enduringLabs, async ({ lasting, number }) => {
    const settings = { ...defaultTimes, PULSE_DISK: lasting.hasPulseDisk ? '1' : '', BMC: options.hasBmcs ? '1' : '' };
    const lab = newLab(settings, options.size ?? sizeOf(number));
    let text = `${lasting.name} ${number}`;
    const verdict = await runScenario(lab, async (failures) => {
      await lab.up();
      if (options.hasBmcs) await addBmcs(lab);
      const result = await endure(lab, lasting, number, boottimeMs);
      all.push(result);
      failures.push(...result.failures);
      text = enduredText(result);
    });
    print(verdictText(text, verdict));
    return { name: lasting.name, ...verdict };
  });
  print(`\n${enduredTable(wanted, all, verdicts)}`);
  return verdicts.every(hasPassed);
}

// --- losses of nodes that have a BMC

/** Returns the rows of the table. Each kind of cluster is set up once. */
async function shoot(wanted: readonly PowerFault[]): Promise<string[][]> {
  const rows = new Map(wanted.map((fault) => [fault, { tookMs: [] as number[], failed: 0 }]));
  const strikeAll = async (lab: Lab, settings: PowerFault['settings']): Promise<void> => {
    await lab.up();
    await addBmcs(lab);
    await addProbe(lab);
    for (const number of numbers(options.times)) {
      for (const [fault, row] of rows) {
        if (fault.settings !== settings) continue;
        let text = `${fault.name} ${number}`;
        const verdict = await judge(lab, async () => {
          const tookMs = await strikePower(lab, fault, boottimeMs);
          if (tookMs !== null) row.tookMs.push(tookMs);
          text += tookMs === null ? ': keeps running' : `: runs elsewhere after ${Math.round(tookMs)} ms`;
        });
        if (!hasPassed(verdict)) row.failed++;
        print(verdictText(text, verdict));
      }
    }
  };
  const kinds = [...new Set(wanted.map(({ settings }) => settings))];
  await inParallel(kinds, kinds.length, (settings) => {
    const lab = newLab(settings);
    return using(lab, () => strikeAll(lab, settings));
  });
  return [...rows].map(([{ name }, { tookMs, failed }]) => {
    const sorted = tookMs.sort((a, b) => a - b);
    return [name, String(options.times), String(failed), seconds(sorted[sorted.length >> 1]), seconds(sorted.at(-1))];
  });
}

// --- one cluster for a long time

async function runLong(title: string, lab: Lab, run: () => Promise<StormResult>): Promise<boolean> {
  const verdict = await runScenario(lab, async (failures) => {
    const result = await run();
    print(`\n${result.text}\n`);
    failures.push(...result.failures);
  });
  print(verdictText(title, verdict));
  return hasPassed(verdict);
}

function storm(minutes: number): Promise<boolean> {
  print(`Storm of ${minutes} min with seed ${options.seed}`);
  const lab = newLab({ ...defaultTimes, WATCHDOG: '--nowayout' }, stormSize);
  const run = () => lab.up().then(() => new Storm(lab, minutes, options.seed, boottimeMs, print).run());
  return runLong('only the nodes that were struck may be lost', lab, run);
}

async function overload(minutes: number): Promise<boolean> {
  const { fenceBoundS, fenceSilenceS, seed } = options;
  const settings = await overloadSettings(print);
  const token = `token ${settings.TOKEN} ms with a coefficient of ${settings.COEF} ms`;
  print(
    `Load test of ${minutes} min with seed ${seed}: fence-bound=${fenceBoundS}, fence-silence=${fenceSilenceS}, ${token}`,
  );
  const lab = newLab(settings);
  const test = new Overload(lab, { minutes, fenceBoundS, fenceSilenceS, seed }, boottimeMs, print);
  return runLong('no node may be reset or powered off, and no resource interrupted or run twice', lab, () =>
    test.run(),
  );
}

// --- two servers

async function twoNodes(wantedSetups: readonly Setup[]): Promise<boolean> {
  const wanted = twoNodeFaults.filter(({ name }) => options.only.includes(name));
  const jobs = wanted.flatMap((fault) =>
    wantedSetups.filter((setup) => (fault.only ?? setup) === setup).map((setup) => ({ setup, fault })),
  );
  const all = await inParallel(
    numbers(options.times).flatMap(() => jobs),
    options.labs,
    (job) => strikeTwoNodes(newLab(...clusterOf(job)), job, boottimeMs),
  );
  print(`\n${twoNodeTable(wanted, all)}`);
  if (options.json !== null) writeFileSync(options.json, `${JSON.stringify({ runs: all }, null, 2)}\n`);
  return all.length > 0 && all.every(hasPassed);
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

function progress({ name, number, node, figures, notes }: Result): string {
  const facts = times.flatMap(([key, words]) =>
    figures[key] === undefined ? [] : [`${words} ${milliseconds(figures[key])} ms`],
  );
  return `${name} ${number}: ${[...(node === null ? [] : [`node${node}`]), ...facts, ...notes].join(', ')}`;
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
}

async function injectAll(): Promise<boolean> {
  const startedMs = performance.now();
  const wanted = faults.filter(({ name }) => options.only.includes(name));
  const queue = wanted.flatMap((fault) =>
    numbers(Math.ceil(options.times * (fault.timesFactor ?? 1))).map((number) => ({ fault, number })),
  );
  await Promise.all(numbers(options.labs).map(() => work(queue)));
  if (wanted.length > 0) report(wanted, performance.now() - startedMs);
  let held = results.every(hasPassed);
  const losses = powerFaults.filter(({ name }) => options.only.includes(name));
  if (losses.length > 0) {
    const rows = await shoot(losses);
    const notes = losses.map(({ name, note }) => `${name}: ${note}`);
    const head = ['with a BMC', 'runs', 'failed', 'median', 'longest'];
    process.stdout.write(
      `\nThe times are those from the fault until the resource runs elsewhere.\n\n${columns([head, ...rows])}\n\n${notes.join('\n')}\n`,
    );
    held &&= rows.every(([, , failed]) => failed === '0');
  }
  const lasting = allLasting.filter(({ name }) => options.only.includes(name));
  return (lasting.length === 0 || (await endureAll(lasting))) && held;
}

await runLab('faults', () => {
  if (options.setups !== null) return twoNodes(options.setups);
  if (options.load !== null) return overload(options.load);
  return options.storm === null ? injectAll() : storm(options.storm);
});
