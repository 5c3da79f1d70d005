/** How each figure of the comparison is measured. The same code measures both products. */

import { setTimeout as sleep } from 'node:timers/promises';
import { loadNative } from '../../../src/host/os/native.js';
import { machines } from '../cluster/lab.js';
import { type ProcessUsage, usageDuring } from '../cluster/usage.js';
import { until } from '../command.js';
import { spreadOf } from '../spread.js';
import { type Contender, dummyNames, limitMs } from './contender.js';
import type { Measure } from './figures.js';

export type Note = (contender: Pick<Contender, 'product'>, measure: Measure, value: number) => void;

const { boottimeMs } = loadNative();
const seconds = (title: string, digits = 1): Measure => ({ title, unit: 's', digits });

/** Waits for all, so that nothing still uses a cluster when it is removed after a failure. */
export async function forAll(
  contenders: readonly Contender[],
  work: (contender: Contender) => Promise<unknown>,
): Promise<void> {
  for (const result of await Promise.allSettled(contenders.map(work)))
    if (result.status === 'rejected') throw result.reason;
}

// --- failovers

const faults = [
  { title: 'a member loses power', how: 'power-off', whom: 'member' },
  { title: 'a member is isolated', how: 'cut', whom: 'member' },
  { title: 'the leader loses power', how: 'power-off', whom: 'leader' },
] as const;

/** The products fail over in turn. They recover together, while nothing is measured. */
export async function failovers(pair: readonly Contender[], row: string, runs: number, note: Note): Promise<void> {
  for (let run = 0; run < runs; run++) {
    for (const { title, how, whom } of faults) {
      for (const contender of pair) {
        const node = await contender[whom]();
        const atMs = await contender.strike(node, how);
        note(contender, seconds(`${row}: ${title}`), ((await contender.untilTakenOver(node, atMs)) - atMs) / 1_000);
      }
      await forAll(pair, (contender) => contender.recover());
    }
  }
}

// --- short cuts

const cutStepMs = 500;
const longestCutMs = 10_000;
const triesPerCut = 3;
/** A fence that a cut has caused is under way by then. */
const afterCutMs = 5_000;

/** Isolates a member, and returns the number of nodes that were powered off. */
async function cutFor(contender: Contender, durationMs: number): Promise<number> {
  const { lab } = contender;
  const node = await contender.member();
  const before = machines.map((each) => lab.pidOf(each));
  await sleep(Math.random() * 1_000);
  // Both verbs take equally long to act, so the time counts from call to call.
  await Promise.all([lab.run('cut', node), sleep(durationMs)]);
  await lab.run('uncut', node);
  await sleep(afterCutMs);
  await contender.recover();
  return machines.filter((each, i) => lab.pidOf(each) !== before[i]).length;
}

/** Finds the longest cut that powers off nobody in any try. */
export async function tolerance(contender: Contender, row: string, note: Note): Promise<void> {
  const survives = async (durationMs: number) => {
    for (let i = 0; i < triesPerCut; i++) if ((await cutFor(contender, durationMs)) > 0) return false;
    return true;
  };
  let longestMs = 0;
  while (longestMs < longestCutMs && (await survives(longestMs + cutStepMs))) longestMs += cutStepMs;
  note(contender, seconds(`${row}: longest harmless cut (more is better)`), longestMs / 1_000);
}

/** Holdfast promises that this powers off nobody with its defaults. */
export async function shortCuts(contender: Contender, row: string, runs: number, note: Note): Promise<void> {
  for (let run = 0; run < runs; run++) {
    const count = await cutFor(contender, 3_000);
    note(contender, { title: `${row}: powered off by a cut of 3 s`, unit: 'nodes', digits: 0 }, count);
    if (count > 0 && contender.product === 'holdfast')
      throw new Error('Holdfast powered off a node after a cut of 3 s');
  }
}

// --- costs

/** For minutes after its start, Node still compiles and collects garbage. */
export const settleMs = 480_000;
/** A multiple of the monitor interval, so that each window has the same number of monitors. */
export const idleMs = 20_000;
const statusCalls = 5;

/** Notes the mean of the three nodes. */
export async function idle(contender: Contender, resources: number, note: Note): Promise<void> {
  const pids = machines.map((node) => contender.lab.runningPidOf(node));
  const { percent, memoryMib } = await usageDuring(pids, idleMs);
  const share = (title: string, msOf: (each: ProcessUsage) => number) =>
    note(contender, { title: `${resources} resources: ${title}`, unit: '%', digits: 2 }, percent(msOf));
  share('idle CPU with corosync', ({ cpuMs }) => cpuMs);
  share('of that, corosync', ({ kind, cpuMs }) => (kind === 'corosync' ? cpuMs : 0));
  share('in addition, resource agents', ({ childrenMs }) => childrenMs);
  note(contender, { title: `${resources} resources: memory without corosync`, unit: 'MiB', digits: 0 }, memoryMib());
}

/** Times the command inside the node, because entering the node takes longer than a fast command does. */
export async function status(contender: Contender, resources: number, note: Note): Promise<void> {
  const script = `TIMEFORMAT=%R; for i in {1..${statusCalls}}; do { time "$@" >/dev/null 2>&3; } 3>&2 2>&1; done`;
  const out = await contender.lab.run(
    'in',
    await contender.member(),
    'bash',
    '-ec',
    script,
    'bash',
    ...contender.statusCommand,
  );
  note(
    contender,
    seconds(`${resources} resources: status`, 3),
    spreadOf(out.split('\n').map(Number))?.median ?? Number.NaN,
  );
}

// --- many resources

/** Both products probe new resources on every node, but only Pacemaker says when that has ended. */
async function untilCalm({ lab }: Contender): Promise<void> {
  const pids = machines.map((node) => lab.runningPidOf(node));
  const isCalm = async () =>
    (await usageDuring(pids, 2_000)).percent(({ cpuMs, childrenMs }) => cpuMs + childrenMs) < 7;
  await until('the nodes to be idle', isCalm, limitMs);
}

export async function startMany(contender: Contender, note: Note): Promise<void> {
  await untilCalm(contender);
  const fromMs = boottimeMs();
  await contender.startAll();
  const lastMs = await contender.untilDummiesOn(machines);
  note(contender, seconds(`${dummyNames.length} resources: start all`), (lastMs - fromMs) / 1_000);
  await contender.untilIdle();
}

export async function failOverMany(contender: Contender, note: Note): Promise<void> {
  const node = await contender.member();
  await contender.gather(node);
  await contender.untilDummiesOn([node]);
  await contender.endGathering();
  await contender.untilIdle();
  await contender.untilDummiesOn(machines); // none may be left on another node
  const atMs = await contender.strike(node, 'power-off');
  // Holdfast powers the node on again. A lab node boots in seconds, and would take back what has not started yet.
  await contender.lab.run('cut', node);
  const lastMs = await contender.untilDummiesOn(machines.filter((each) => each !== node));
  note(contender, seconds(`${dummyNames.length} resources: fail over all`), (lastMs - atMs) / 1_000);
}
