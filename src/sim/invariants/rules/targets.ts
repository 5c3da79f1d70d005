/**
 * Checks that no start and no move, however urgent, goes to a node that has long known that it cannot run the resource.
 * What a node can run is taken from the world, and not from its reports.
 */

import type { Entry } from '../../../core/protocol/messages.js';
import type { ServiceRecord } from '../../../core/state/cluster-state.js';
import { needsStorageAndNetwork, storageOf } from '../../world/health.js';
import type { World } from '../../world/world.js';
import type { Conditions } from '../conditions.js';
import { matesOf } from '../eligibility.js';
import type { Pleas } from '../excuses.js';
import { Spans } from '../spans.js';
import type { Verdict } from '../verdict.js';
import { isAt, newPlace, type RulesInForce } from './placement.js';

/** A node checks each resource once a minute, one per second, and reports every ten seconds. */
const knownMs = 90_000;

export class TargetChecker {
  readonly #world: World;
  readonly #conditions: Conditions;
  readonly #verdict: Verdict;
  /** By `sid/nodeId`: the node's own checks would find that it cannot run the resource. */
  readonly #unable: Spans<string>;

  constructor(world: World, conditions: Conditions, verdict: Verdict) {
    this.#world = world;
    this.#conditions = conditions;
    this.#verdict = verdict;
    this.#unable = new Spans(world);
  }

  /** Call this every two seconds, and after each fault. */
  sample(): void {
    const { nodes, state, resources, supplies } = this.#world;
    for (const resource of Object.values(state.services)) {
      const { sid, requires, after } = resource;
      // What it starts after may mount its storage.
      const hasStorage = needsStorageAndNetwork(sid) && requires.length + after.length === 0;
      for (const { nodeId } of nodes) {
        const isUnfit = resources.unfit.some((each) => each.isReported && each.sid === sid && each.nodeId === nodeId);
        const lacksStorage = hasStorage && supplies.storage(nodeId, storageOf(sid)).badSinceMs !== null;
        this.#unable.note(`${sid}/${nodeId}`, !resource.removing && (isUnfit || lacksStorage));
      }
    }
  }

  /** @param before the resource before the entry */
  committed({ index }: Entry, before: ServiceRecord | undefined, rules: RulesInForce, pleas: Pleas): void {
    const { state } = this.#world;
    const resource = state.services[before?.sid ?? ''];
    const nodeId = before === undefined || resource?.uid !== index ? null : newPlace(before, resource);
    // A check may be wrong, so a resource that is down may try its last node, and that of its set.
    if (before === undefined || nodeId === null || nodeId === before.nodeId) return;
    const { sid } = before;
    if (matesOf(sid, rules).some((member) => isAt(state.services[member], nodeId))) return;
    const node = this.#world.node(nodeId);
    const isKnown = (id: number): boolean =>
      this.#unable.hasHeld(`${sid}/${id}`, knownMs) &&
      this.#conditions.healthyQuorums(knownMs).some((group) => group.includes(id));
    if (this.#world.nodes.some((each) => isKnown(each.nodeId))) this.#verdict.exercised.add('unfit-target');
    if (isKnown(nodeId) && !node.running.has(sid))
      this.#verdict.alarm('unfit-target', `${sid} is sent to ${node.name}, which knows that it cannot run it`, pleas);
  }
}
