/**
 * Simulates the loss of each node, to find the resources that would have no failover target, or none with
 * enough memory. The operator needs to know that before a node fails.
 */

import { type DisplacedService, Foresight, lossOf, stranded } from '../core/explain/loss.js';
import { type Attendance, mayGoDown } from '../core/log/usable-votes.js';
import type { ManagerInput } from '../core/manager/input.js';
import { compareText } from '../core/names.js';
import type { LocalNode } from '../core/node/local-node.js';
import { managerInput } from '../core/node/manager-turn.js';
import { memberIds } from '../core/node/members.js';
import type { Problem } from '../core/problem.js';
import { problem } from '../core/problem.js';
import { nodeName } from '../core/state/electorate.js';
import type { LossReport, NodeLoss } from './report.js';

/** By node id. A node that is unreachable, or has not been simulated yet, is missing. */
export type Losses = ReadonlyMap<number, Omit<NodeLoss, 'node'>>;

/** The pause between two passes over all nodes. */
const gapMs = 10_000;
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
  #foresight: Foresight | null = null;
  #dueMs = Number.NEGATIVE_INFINITY;

  get losses(): Losses {
    return this.#losses;
  }

  /** True if a pass takes too long to be made when the status is read, so that `advance` has to be called all the time. */
  needsSteps({ cluster }: LocalNode): boolean {
    if (this.#foresight !== null || this.#waiting.length > 0) return true;
    return cluster !== null && (cluster.lrm.resources.size > atOnce.services || cluster.peers.size > atOnce.nodes);
  }

  /** Takes the next step if one is due. */
  advance(node: LocalNode, nowMs: number): void {
    if (this.#foresight !== null) this.#step(this.#foresight);
    else if (nowMs >= this.#dueMs) this.#begin(node, nowMs);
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
      for (const nodeId of members) this.#losses.set(nodeId, summaryOf(lossOf(input, nodeId)));
      this.#waiting = [];
      return;
    }
    const left = this.#waiting.filter((nodeId) => members.includes(nodeId));
    const [next, ...later] = left.length > 0 ? left : members;
    if (next !== undefined) this.#foresight = new Foresight(input, next);
    this.#waiting = later;
    if (later.length > 0) this.#dueMs = nowMs + input.index.order.length * pausePerServiceMs;
  }

  #step(foresight: Foresight): void {
    foresight.step();
    if (!foresight.isDone) return;
    this.#losses.set(foresight.nodeId, summaryOf(foresight.result()));
    this.#foresight = null;
  }
}

function summaryOf(displaced: readonly DisplacedService[]): Omit<NodeLoss, 'node'> {
  return {
    nowhere: displaced.flatMap(({ sid, nodeId, lacksMemory }) => (nodeId === null && !lacksMemory ? sid : [])),
    lackingMemory: displaced.flatMap(({ sid, lacksMemory }) => (lacksMemory ? sid : [])),
  };
}

/** More names than this would hide the rest of the sentence. */
const maxNamed = 3;

/** Returns a warning for each node whose resources could not all fail over. */
export function lossWarnings({ cluster }: LocalNode, losses: Losses): Problem[] {
  if (cluster === null) return [];
  return [...losses].flatMap(([nodeId, { nowhere, lackingMemory }]) => {
    const name = nodeName(cluster.electorate, nodeId);
    const details = `see 'holdfast explain --without ${name}'`;
    return [
      ...(nowhere.length === 0
        ? []
        : [problem(`if ${name} fails, there is no failover target for ${resources(nowhere)}`, details)]),
      ...(lackingMemory.length === 0
        ? []
        : [problem(`if ${name} fails, no other node has enough memory for ${resources(lackingMemory)}`, details)]),
    ];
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

/**
 * Simulates the loss of one node now. Unlike the forecast, this considers the quorum, for which the status has its own
 * warning.
 */
export function lossReport(input: ManagerInput, nodeId: number, attendance: Attendance = input): LossReport {
  const name = (id: number): string => nodeName(input.electorate, id);
  const { isSafe: isQuorate, keepsLeases } = mayGoDown(attendance, [nodeId]);
  const displaced = lossOf(input, nodeId).map((each) =>
    isQuorate ? each : stranded(each.sid, 'the other nodes would have no quorum'),
  );
  return {
    node: name(nodeId),
    ...(!input.members.has(nodeId) && { isOutOfReach: true }),
    ...(!isQuorate && { endsQuorum: true }),
    ...(!isQuorate && keepsLeases && { othersKeepLeases: true }),
    resources: displaced.map(({ sid, nodeId: targetId, lacksMemory, reason }) => ({
      sid,
      node: targetId === null ? null : name(targetId),
      lacksMemory,
      reason,
    })),
  };
}
