/** Many units on one node: how long they take to start, and what that costs the agent and its cluster. */

import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { cpuMsIn } from '../../../src/host/os/process.js';
import { WatchdogRecord } from '../cluster/records.js';
import { columns, until } from '../command.js';
import type { Step } from '../steps.js';
import type { GuestLab } from './lab.js';

const count = 500;
const node = 1;
/** They take one or two minutes on an idle host. */
const limitMs = 1_200_000;
/** The last monitor operations after the starts are over by then. */
const settleMs = 60_000;
/** Each unit is monitored once in this time. */
const idleMs = 60_000;
/** The command line gives up after this time. */
const answerMs = 5_000;

interface Figures {
  readonly tookS: number;
  readonly cpuS: number;
  readonly memoryMiB: number;
  readonly answersMs: readonly number[];
  readonly leaseS: number;
  readonly petGapMs: number;
}

export async function many(lab: GuestLab, step: Step): Promise<void> {
  await prepare(lab);
  const started = await step(`${count} units start on one node`, () => measured(lab, () => addUnits(lab, 0, count)));
  const idle = await step('they run for a minute', () => measured(lab, () => sleep(60_000)));
  const stopped = await step('they are removed', () =>
    measured(lab, async () => {
      for (let i = 0; i < count; i++) await lab.change(node, `/v1/resources/unit:many${i}/remove`, {});
      await until('all units to stop', async () => (await active(lab)) === 0, limitMs);
      await until('all to be removed', async () => (await lab.status(node))?.services.length === 0, limitMs);
    }),
  );
  await setMaintenance(lab, false);
  const all = { start: started, run: idle, remove: stopped };
  process.stdout.write(`${table(all)}\n`);
  for (const [name, { answersMs, leaseS }] of Object.entries(all)) {
    if (Math.max(...answersMs) > answerMs) throw new Error(`${name}: the agent did not answer within ${answerMs} ms`);
    // A lease lasts 40 s. Its node is reset when it ends.
    if (leaseS < 20) throw new Error(`${name}: only ${leaseS.toFixed(1)} s of a lease were left`);
  }
}

async function prepare(lab: GuestLab): Promise<void> {
  await lab.addUnit('many@.service', '[Service]\nExecStart=sleep infinity\n');
  await setMaintenance(lab, true);
}

/** Keeps the units off the other nodes. */
async function setMaintenance(lab: GuestLab, enabled: boolean): Promise<void> {
  const others = lab.othersOf(node);
  for (const other of others) await lab.change(node, `/v1/nodes/node${other}/maintenance`, { enabled });
}

async function addUnits(lab: GuestLab, from: number, to: number): Promise<void> {
  for (let i = from; i < to; i++) {
    await lab.change(node, '/v1/resources', { sid: `unit:many${i}`, parameters: { unit: `many@${i}.service` } });
  }
  await until('all units to run', async () => (await active(lab)) === to, limitMs);
}

async function active(lab: GuestLab): Promise<number> {
  const list = await lab.run(node, 'systemctl', 'list-units', '--plain', '--no-legend', '--state=active', 'many@*');
  return list.split('\n').length - 1;
}

/** The CPU time and memory that an agent uses while nothing happens. */
export interface IdleFigures {
  /** Percent of a core. */
  readonly cpu: number;
  /** Without the pages of Node's program file. */
  readonly memoryMb: number;
}

/** Measures an idle agent whose node runs this many units, for each of the numbers in turn. */
export async function idleAgent(lab: GuestLab, counts: readonly number[]): Promise<IdleFigures[]> {
  await prepare(lab);
  const figures: IdleFigures[] = [];
  let added = 0;
  for (const units of counts) {
    await addUnits(lab, added, units);
    added = units;
    await sleep(settleMs);
    const { cpuS, file } = await agentOf(lab);
    const [startMs, startCpuS] = [performance.now(), cpuS()];
    await sleep(idleMs);
    const cpu = (100 * (cpuS() - startCpuS)) / ((performance.now() - startMs) / 1_000);
    figures.push({ cpu, memoryMb: Number(/RssAnon:\s+(\d+)/.exec(file('status'))?.[1]) / 1_000 });
  }
  return figures;
}

/** Returns how to read the CPU time of the agent, and its files in /proc. */
async function agentOf(lab: GuestLab) {
  const pid = (await lab.run(node, 'systemctl', 'show', '--value', '--property=MainPID', 'holdfast')).trim();
  const file = (name: string) => readFileSync(lab.inside(node, `/proc/${pid}/${name}`), 'utf8');
  return { file, cpuS: () => cpuMsIn(file('stat')) / 1_000 };
}

/** Observes the agent during `work`. */
async function measured(lab: GuestLab, work: () => Promise<unknown>): Promise<Figures> {
  const watchdog = new WatchdogRecord(lab.path(node, 'emulator.log'));
  const { cpuS, file } = await agentOf(lab);
  const [startMs, startCpuS] = [performance.now(), cpuS()];
  const answersMs: number[] = [];
  let leaseS = Number.POSITIVE_INFINITY;
  let isOver = false;
  const asking = (async () => {
    while (!isOver) {
      const { tookMs, body } = await lab.ask(node, 'GET', '/v1/status');
      answersMs.push(tookMs);
      const { lease } = body as { lease?: { held: boolean; remainingMs: number } };
      if (lease?.held) leaseS = Math.min(leaseS, lease.remainingMs / 1_000);
      await sleep(500);
    }
  })();
  try {
    await work();
  } finally {
    isOver = true;
    await asking;
  }
  const memoryMiB = Number(/VmHWM:\s+(\d+)/.exec(file('status'))?.[1]) / 1024;
  const tookS = (performance.now() - startMs) / 1_000;
  return { tookS, cpuS: cpuS() - startCpuS, memoryMiB, answersMs, leaseS, petGapMs: watchdog.longestPetGapMs() };
}

function table(all: Readonly<Record<string, Figures>>): string {
  const head = ['', 'time', 'CPU of the agent', 'its memory', 'status, median', 'worst', 'lowest lease', 'pet gap'];
  const rows = Object.entries(all).map(([name, figures]) => {
    const sorted = [...figures.answersMs].sort((a, b) => a - b);
    return [
      name,
      `${figures.tookS.toFixed(0)} s`,
      `${figures.cpuS.toFixed(1)} s`,
      `${figures.memoryMiB.toFixed(0)} MiB`,
      `${(sorted[sorted.length >> 1] ?? 0).toFixed(0)} ms`,
      `${(sorted.at(-1) ?? 0).toFixed(0)} ms`,
      `${figures.leaseS.toFixed(1)} s`,
      `${figures.petGapMs.toFixed(0)} ms`,
    ];
  });
  return columns([head, ...rows]);
}
