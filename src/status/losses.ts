/**
 * Simulates the loss of each node, to find the resources that would have no failover target, or none with
 * enough memory. The operator needs to know that before a node fails.
 */

import { causedMoves, Forecast, finished, interruptedBy } from '../core/explain/forecast.js';
import { type Loss, lossSteps } from '../core/explain/loss.js';
import { type Attendance, mayGoDown } from '../core/log/usable-votes.js';
import type { ManagerInput } from '../core/manager/input.js';
import { compareText } from '../core/names.js';
import type { LocalNode } from '../core/node/local-node.js';
import { managerInput } from '../core/node/manager-turn.js';
import { memberIds } from '../core/node/members.js';
import { problem } from '../core/problem.js';
import { selfFences } from '../core/state/cluster-state.js';
import { nodeName } from '../core/state/electorate.js';
import { provingLevels } from '../core/state/fence-devices.js';
import type { LossReport, NodeLoss } from './report.js';
import type { Found } from './warnings/found.js';

/** By node id. A node that is unreachable, or has not been simulated yet, is missing. */
export type Losses = ReadonlyMap<number, Omit<NodeLoss, 'node'>>;

/** The pause between two passes over all nodes. */
const gapMs = 10_000;
/** The pause of a large cluster whose state and members have not changed. Only the nodes' reports can differ then. */
const idleGapMs = 60_000;
/**
 * A large cluster lets its log rest for this long first, but waits no longer than `idleGapMs`. In a burst of changes, a pass
 * would compete with them for the CPU, and be outdated before it ends.
 */
const settleMs = 2_000;
/** A cluster that is at most this large simulates all its nodes at once. A larger one takes one step per tick. */
const atOnce = { services: 100, nodes: 8 } as const;
/**
 * Simulating one node iterates over all resources, so the pause before the next node grows with their number: 10 s for
 * 10 000.
 */
const pausePerServiceMs = 1;

export class LossForecast {
  readonly #losses = new Map<number, Omit<NodeLoss, 'node'>>();
  /** The nodes that are left in this pass. */
  #waiting: number[] = [];
  #current: { readonly nodeId: number; readonly steps: Generator<undefined, Loss> } | null = null;
  #dueMs = Number.NEGATIVE_INFINITY;
  /** The log index and the members with which the last stepwise pass began, and when its last node did. */
  #lastPass = { basis: '', atMs: 0 };
  /** The log index and the members when a pass was last considered. */
  #seenBasis = '';

  get losses(): Losses {
    return this.#losses;
  }

  /** True if a pass takes too long to be made when the status is read, so that `advance` has to be called all the time. */
  needsSteps({ cluster }: LocalNode): boolean {
    if (this.#current !== null || this.#waiting.length > 0) return true;
    return cluster !== null && (cluster.lrm.resources.size > atOnce.services || cluster.peers.size > atOnce.nodes);
  }

  /** Takes the next step if one is due. */
  advance(node: LocalNode, nowMs: number): void {
    if (this.#current === null && nowMs >= this.#dueMs) this.#begin(node, nowMs);
    const current = this.#current;
    const step = current?.steps.next();
    if (current === null || !step?.done) return;
    this.#losses.set(current.nodeId, summaryOf(step.value.displaced));
    this.#current = null;
  }

  #begin(node: LocalNode, nowMs: number): void {
    this.#dueMs = nowMs + gapMs;
    const { cluster } = node;
    const members = cluster === null ? [] : memberIds(cluster);
    for (const nodeId of this.#losses.keys()) if (!members.includes(nodeId)) this.#losses.delete(nodeId);
    // A single node obviously has no failover target.
    if (cluster === null || members.length < 2) {
      this.#losses.clear();
      return;
    }
    const input = managerInput(node, cluster, nowMs);
    if (input.index.order.length <= atOnce.services && members.length <= atOnce.nodes) {
      for (const nodeId of members) this.#losses.set(nodeId, summaryOf(finished(lossSteps(input, nodeId)).displaced));
      this.#waiting = [];
      return;
    }
    const left = this.#waiting.filter((nodeId) => members.includes(nodeId));
    this.#waiting = left;
    const basis = left.length > 0 ? this.#lastPass.basis : `${input.index.logIndex} ${members}`;
    if (left.length === 0 && !this.#isPassDue(basis, nowMs)) return;
    this.#lastPass = { basis, atMs: nowMs };
    const [next, ...later] = left.length > 0 ? left : members;
    if (next !== undefined) this.#current = { nodeId: next, steps: lossSteps(input, next) };
    this.#waiting = later;
    if (later.length > 0) this.#dueMs = nowMs + input.index.order.length * pausePerServiceMs;
  }

  #isPassDue(basis: string, nowMs: number): boolean {
    const isSettled = basis === this.#seenBasis;
    this.#seenBasis = basis;
    if (nowMs >= this.#lastPass.atMs + idleGapMs) return true;
    if (!isSettled) this.#dueMs = nowMs + settleMs;
    return isSettled && basis !== this.#lastPass.basis;
  }
}

export function summaryOf(displaced: Loss['displaced']): Omit<NodeLoss, 'node'> {
  return {
    nowhere: displaced.flatMap(({ sid, node, lacksMemory }) => (node === null && !lacksMemory ? sid : [])),
    lackingMemory: displaced.flatMap(({ sid, lacksMemory }) => (lacksMemory ? sid : [])),
  };
}

/** More names than this would hide the rest of the sentence. */
const maxNamed = 3;

const lacks = { nowhere: 'there is no failover target', lackingMemory: 'no other node has enough memory' } as const;

/** Returns a warning for each node whose resources could not all fail over. */
export function lossWarnings(
  { cluster, log }: LocalNode,
  losses: Losses | undefined,
  kind: keyof typeof lacks,
): Found[] {
  // Nothing fails over then, which has a warning of its own.
  if (log.committed.disarm !== null) return [];
  return [...(losses ?? [])].flatMap(([nodeId, { [kind]: subjects }]) => {
    if (cluster === null || subjects.length === 0) return [];
    const name = nodeName(cluster.electorate, nodeId);
    const cause = `if ${name} fails, ${lacks[kind]} for ${resources(subjects)}`;
    return { ...problem(cause, `see 'holdfast explain --without ${name}'`), subjects };
  });
}

/** Such as `vm:101`, or `7 resources (vm:101, vm:102, vm:103, …)`. */
function resources(sids: readonly string[]): string {
  if (sids.length === 1) return sids[0] ?? '';
  const rest = sids.length > maxNamed ? ', …' : '';
  return `${sids.length} resources (${sids.slice(0, maxNamed).join(', ')}${rest})`;
}

export function lossStatus({ cluster }: LocalNode, losses: Losses): NodeLoss[] {
  if (cluster === null) return [];
  const all = [...losses].map(([nodeId, loss]) => ({ node: nodeName(cluster.electorate, nodeId), ...loss }));
  return all.sort((a, b) => compareText(a.node, b.node));
}

/** Forecasts the loss of one node now. Unlike `LossForecast`, this considers the quorum, which has a warning of its own. */
export function lossReport(input: ManagerInput, nodeId: number, attendance: Attendance = input): LossReport {
  const { isSafe, keepsLeases } = mayGoDown(attendance, [nodeId]);
  const baseline = new Forecast(input);
  const { displaced, forecast } = finished(lossSteps(input, nodeId));
  const own = new Set(displaced.map(({ sid }) => sid));
  const unfenced = whyNotFenced(input, nodeId);
  const failsOver = isSafe && own.size > 0 && unfenced === null;
  if (failsOver) {
    finished(baseline.begin());
    finished(baseline.settle());
  }
  const delayed = new Set(forecast.moves.flatMap(({ sid, isDelayed }) => (isDelayed ? sid : [])));
  const moves = failsOver ? causedMoves(forecast, baseline).filter(({ sid }) => !own.has(sid)) : [];
  const noQuorum = { node: null, lacksMemory: false, reason: 'the other nodes would have no quorum' };
  return {
    node: nodeName(input.electorate, nodeId),
    ...(!input.members.has(nodeId) && { isOutOfReach: true }),
    ...(!isSafe && { endsQuorum: true }),
    ...(!isSafe && keepsLeases && { othersKeepLeases: true }),
    resources: displaced.map((each) => ({
      ...each,
      ...(delayed.has(each.sid) && { isDelayed: true }),
      ...(unfenced !== null && { node: null, lacksMemory: false, reason: unfenced }),
      ...(!isSafe && noQuorum),
    })),
    moves,
    interrupted: interruptedBy(moves, input.state),
  };
}

/** Returns null if a watchdog or a fence device would prove the node dead. A disarmed cluster waits in any case. */
function whyNotFenced({ state }: ManagerInput, nodeId: number): string | null {
  const record = state.nodes[nodeId];
  if (state.disarm !== null || record === undefined) return null;
  if (selfFences(record) || provingLevels(state, nodeId, record.bootId).length > 0) return null;
  return `nothing can fence ${record.name}, so it would wait for 'holdfast confirm-off ${record.name}'`;
}
