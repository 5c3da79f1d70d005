/** Checks that no two nodes write to one disk, under whatever names, and that no addition is accepted which asks for that. */

import type { Entry } from '../../../core/protocol/messages.js';
import { type ClusterState, partsOf } from '../../../core/state/cluster-state.js';
import { mayRun } from '../../../core/state/service-states.js';
import type { TruthChange } from '../../world/options.js';
import { SimSan } from '../../world/san.js';
import type { World } from '../../world/world.js';
import type { Pleas } from '../excuses.js';
import type { Verdict } from '../verdict.js';

/** True if the node cannot be expected to run the resource, because another writer of its disk may be elsewhere or stopping. */
export function hasOtherWriter(state: ClusterState, san: SimSan | undefined, sid: string, nodeId: number): boolean {
  const service = state.services[sid];
  if (service === undefined || san === undefined || !(san.has(sid) || SimSan.usesIt(service))) return false;
  return Object.values(state.services).some((other) => {
    const staysThere =
      other.nodeId === nodeId && other.targetId === null && other.requested === 'started' && !other.removing;
    return !staysThere && (mayRun(other.state) || other.bootId !== null) && san.mayClash(service, other);
  });
}

export class ClaimChecker {
  readonly #world: World;
  readonly #verdict: Verdict;
  readonly #pleasOf: (sid: string) => Pleas;

  constructor(world: World, verdict: Verdict, pleasOf: (sid: string) => Pleas) {
    this.#world = world;
    this.#verdict = verdict;
    this.#pleasOf = pleasOf;
  }

  noteTruth({ sid, nodeId, runs }: TruthChange): void {
    const { san } = this.#world.resources;
    if (!runs || !san.has(sid)) return;
    this.#verdict.exercised.add('two-writers');
    for (const other of san.writersBeside(sid)) {
      const elsewhere = this.#world.where(other).find((node) => node.nodeId !== nodeId);
      if (elsewhere === undefined) continue;
      const text = `${sid} on ${this.#world.node(nodeId).name} writes to the same disk as ${other} on ${elsewhere.name}`;
      const [own, its] = [this.#pleasOf(sid), this.#pleasOf(other)];
      this.#verdict.alarm('two-writers', text, Object.values(own).includes(true) ? own : its);
    }
  }

  /** An addition can be compared only with what the cluster has recorded. */
  noteCommit({ command }: Entry): void {
    const { services } = this.#world.state;
    for (const part of partsOf(command)) {
      if (part.type !== 'resource-add' || part.claims === undefined || part.requested !== 'started') continue;
      const other = Object.values(services).find(
        (each) =>
          each.requested === 'started' &&
          !each.removing &&
          SimSan.areDefinedOnOneDisk(part, { ...each, definition: '', parameters: { device: namesRecordedFor(each) } }),
      );
      if (other !== undefined)
        this.#verdict.alarm('two-writers', `${part.sid} was added, although it writes to the disk of ${other.sid}`, {});
    }
  }
}

function namesRecordedFor({ claims = [] }: ClusterState['services'][string]): string {
  return claims.map(({ name }) => name).join(' ');
}
