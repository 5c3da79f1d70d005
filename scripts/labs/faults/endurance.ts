/** Lasting faults, each in a cluster of its own: only the faulty node may be lost, and all others must keep running. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Lab } from '../cluster/lab.js';
import { columns, messageOf, seconds } from '../command.js';
import type { Verdict } from '../runner/runner.js';
import { type LastingFault, Strike } from './lasting-faults.js';
import { causeOf, type Incident, tooManyLost } from './verdict.js';
import { addServices, Watch } from './watch.js';

/** Twice the lease, so that a node that is not heard is reset while the fault is still there. */
const lastsMs = 85_000;
/** The services of a lost node run elsewhere by then: the bound is 60 s, and corosync may have to form two rings. */
const takeoverMs = 100_000;
const servicesPerNode = 2;
/** A node that has stepped aside or was reset returns before that. */
const backMs = 150_000;

export interface Endured {
  readonly name: string;
  readonly number: number;
  readonly size: number;
  readonly nodes: readonly number[];
  resets: number;
  /** Resources that were interrupted on nodes that had to keep running. */
  interrupted: number;
  /** The lowest that the lease of such a node has been. */
  leaseMs: number;
  /** From the beginning of the fault until the last service that was interrupted ran again; NaN: none was. */
  elsewhereMs: number;
  /** From the end of the fault until all nodes are online. */
  backMs: number;
  readonly failures: string[];
}

/** The size of the cluster, by the number of the run. */
export function sizeOf(number: number): number {
  return 3 + ((number - 1) % 3);
}

export async function endure(lab: Lab, lasting: LastingFault, number: number, nowMs: () => number): Promise<Endured> {
  const size = lab.machines.length;
  const nodes = [...lab.machines].sort(() => Math.random() - 0.5).slice(0, lasting.strikes(size));
  const strike = new Strike(lab, lasting, nodes, nowMs);
  const result: Endured = { name: lasting.name, number, size, nodes, ...nothing, failures: [] };
  for (const node of lab.machines) await lab.run('autoboot', node, 'on');
  const watch = new Watch(lab, await addServices(lab, size * servicesPerNode), nowMs);
  try {
    await watch.untilAllRun(10_000);
    watch.start();
    await strike.begin();
    await sleep(lasting.lastsMs ?? lastsMs);
    if (lasting.isTakenOver) await watch.untilAllRun(takeoverMs - lastsMs);
    await strike.end();
    const endedMs = nowMs();
    await lab.untilWhole(backMs);
    result.backMs = nowMs() - endedMs;
    await watch.untilAllRun(60_000);
  } catch (error) {
    result.failures.push(messageOf(error));
  }
  await watch.stop();
  judge(watch, strike, result);
  return result;
}

const nothing = { resets: 0, interrupted: 0, leaseMs: Number.NaN, elsewhereMs: Number.NaN, backMs: Number.NaN };

function judge(watch: Watch, strike: Strike, result: Endured): void {
  const resets = watch.watchdogs.resets();
  const interruptions = watch.interruptions();
  const isHealthy = (incident: Incident) => causeOf([strike], incident) === undefined;
  const [first] = strike.nodes;
  const handsOver = (node: number) => strike.lasting.handsOver === true && node === first;
  const leaseMs = (node: number) =>
    Math.min(...watch.leases.filter((each) => each.node === node).map((each) => each.leaseMs));
  // One node of each group may be lost: the one with the shortest lease. The others have to keep running.
  const excused = strike.mayLose.map((group) => [...group].sort((a, b) => leaseMs(a) - leaseMs(b))[0]);
  const others = watch.lab.machines.filter((node) => !excused.includes(node) && !handsOver(node));
  result.resets = resets.length;
  result.interrupted = interruptions.filter(({ node }) => others.includes(node)).length;
  if (interruptions.length > 0) {
    result.elsewhereMs = Math.max(...interruptions.map(({ againMs }) => againMs)) - strike.fromMs;
  }
  result.leaseMs = Math.min(...others.map(leaseMs));
  result.failures.push(
    ...resets.filter(isHealthy).map(({ node }) => `node${node} was reset`),
    ...interruptions
      .filter((each) => isHealthy(each) && !handsOver(each.node))
      .map(({ node, sid }) => `${sid} was interrupted on node${node}`),
    ...tooManyLost([strike], [...resets, ...interruptions]),
    ...watch.doubleRuns(),
  );
}

// --- the report

export function enduredText({ name, number, size, nodes, resets, leaseMs, elsewhereMs, backMs }: Endured): string {
  const facts = `${nodes.map((node) => `node${node}`).join(' ')} of ${size}, ${resets} resets, `;
  const elsewhere = Number.isNaN(elsewhereMs) ? '' : `all resources run again after ${seconds(elsewhereMs)}, `;
  return `${name} ${number}: ${facts}lowest lease ${seconds(leaseMs)}, ${elsewhere}all online after ${seconds(backMs)}`;
}

export function enduredTable(
  lastingFaults: readonly LastingFault[],
  all: readonly Endured[],
  verdicts: readonly (Verdict & { name: string })[],
): string {
  const rows = lastingFaults.map(({ name }) => {
    const runs = all.filter((run) => run.name === name);
    const sum = (key: 'resets' | 'interrupted') => String(runs.reduce((total, run) => total + run[key], 0));
    const failed = verdicts.filter((each) => each.name === name && each.failures.length > 0).length;
    const lowest = seconds(Math.min(...runs.map(({ leaseMs }) => leaseMs)));
    const slowest = seconds(Math.max(...runs.map((run) => run.backMs)));
    const elsewhere = runs.map(({ elsewhereMs }) => elsewhereMs).filter((ms) => !Number.isNaN(ms));
    const again = elsewhere.length === 0 ? '-' : seconds(Math.max(...elsewhere));
    return [name, String(runs.length), String(failed), sum('resets'), sum('interrupted'), lowest, again, slowest];
  });
  const head = [
    'fault',
    'runs',
    'failed',
    'nodes reset',
    'interrupted elsewhere',
    'lowest lease',
    'run again after',
    'back after',
  ];
  return columns([head, ...rows]);
}
