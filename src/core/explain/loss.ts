/**
 * Simulates the loss of a node: where its resources would fail over to, and which of them would find no node, or none
 * with enough free memory. It runs placement as if the node were already unreachable.
 */

import { isWanted, type ManagerInput, resourcesOf } from '../manager/input.js';
import { placementOf } from '../manager/planner/context.js';
import type { PlacementContext } from '../placement/context.js';
import { selectNode } from '../placement/placement.js';
import type { ServiceRecord } from '../state/cluster-state.js';
import { type Findings, lostRequirement, prioritiesOf } from '../state/dependencies.js';
import { mayRun } from '../state/service-states.js';

export interface DisplacedService {
  readonly sid: string;
  /** The node on which it would start; null if none can take it. */
  readonly nodeId: number | null;
  /** The node has too little free memory for it. */
  readonly lacksMemory: boolean;
  /** The reason for this node, or for none, as a clause that could follow "because". */
  readonly reason: string;
}

/** The number of resources that one step places. With 32 nodes, each takes up to 0.1 ms. */
const resourcesPerStep = 50;

/**
 * Simulates the loss of one node in steps, because the agent sends no heartbeat while it computes. The result describes
 * the cluster as it was at the start.
 */
export class Foresight {
  readonly nodeId: number;
  readonly #placed = new Map<string, DisplacedService>();
  /** For each required resource, the displaced resources that require it. */
  readonly #dependants = new Map<string, string[]>();
  readonly #placement: PlacementContext;
  readonly #waiting: ServiceRecord[];

  constructor(input: ManagerInput, nodeId: number) {
    const members = new Map(input.members);
    members.delete(nodeId);
    const placement = placementOf({ ...input, members });
    const displaced = resourcesOf(input).filter((resource) => isDisplaced(resource, nodeId));
    const findings: Findings = new Map();
    for (const resource of displaced) {
      placement.release(resource.sid);
      // It may be running on a requirement that is ignored, but would not be started again.
      const lost = lostRequirement(input.state, resource, findings);
      if (lost !== null) this.#placed.set(resource.sid, stranded(resource.sid, lost));
    }
    const waiting = displaced.filter(({ sid }) => !this.#placed.has(sid));
    const size = new Map(waiting.map(({ sid }) => [sid, placement.memoryOfSetBytes(sid)]));
    const sizeOf = ({ sid }: ServiceRecord): number => size.get(sid) ?? 0;
    const priorityOf = prioritiesOf(waiting, input.state);
    // When memory is short, the manager places the largest ones first.
    waiting.sort((a, b) => priorityOf(b) - priorityOf(a) || sizeOf(b) - sizeOf(a));
    this.nodeId = nodeId;
    this.#placement = placement;
    this.#waiting = waiting;
  }

  get isDone(): boolean {
    return this.#waiting.length === 0;
  }

  step(): void {
    for (const { sid, requires } of this.#waiting.splice(0, resourcesPerStep)) {
      const query = { sid, kind: 'start', urgency: 'down', isSticky: true } as const;
      const { nodeId, lacksMemory, reason } = selectNode(this.#placement, query);
      if (nodeId !== null) this.#placement.assign(sid, nodeId);
      this.#placed.set(sid, { sid, nodeId, lacksMemory, reason });
      for (const each of requires) this.#dependants.set(each, [...(this.#dependants.get(each) ?? []), sid]);
    }
  }

  /** Returns the resources that would have to fail over, in the order in which they would be placed. */
  result(): DisplacedService[] {
    const all = new Map(this.#placed);
    // The loop also visits what it adds to the set.
    const off = new Set([...all.values()].flatMap(({ sid, nodeId }) => (nodeId === null ? sid : [])));
    for (const required of off) {
      for (const sid of this.#dependants.get(required) ?? []) {
        if (!off.has(sid)) all.set(sid, stranded(sid, `it requires ${required}, which would not run`));
        off.add(sid);
      }
    }
    return [...all.values()];
  }
}

export function stranded(sid: string, reason: string): DisplacedService {
  return { sid, nodeId: null, lacksMemory: false, reason };
}

/** Simulates the loss of a node in one go, for a caller that is waiting for the answer. */
export function lossOf(input: ManagerInput, nodeId: number): DisplacedService[] {
  const foresight = new Foresight(input, nodeId);
  while (!foresight.isDone) foresight.step();
  return foresight.result();
}

/** A moving resource counts at its target, where it will be in a moment. */
function isDisplaced(resource: ServiceRecord, nodeId: number): boolean {
  return (resource.targetId ?? resource.nodeId) === nodeId && mayRun(resource.state) && isWanted(resource);
}
