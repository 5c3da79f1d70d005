/**
 * Tracks the resources that Holdfast has placed while a manually started copy ran on a node that it could not probe.
 */

import type { Entry } from '../../core/protocol/messages.js';
import type { ServiceRecord } from '../../core/state/cluster-state.js';
import { mayRun } from '../../core/state/service-states.js';
import type { SimNode } from '../world/node.js';
import type { World } from '../world/world.js';

export class UnseenCopies {
  readonly #world: World;
  readonly #hidden: ReadonlySet<string>;
  readonly #sids = new Set<string>();
  /** `sid/nodeId` of resources that were removed and left running there. */
  readonly #left = new Set<string>();

  /** @param hidden resources that no node can probe now */
  constructor(world: World, hidden: ReadonlySet<string>) {
    this.#world = world;
    this.#hidden = hidden;
  }

  has(sid: string): boolean {
    return this.#sids.has(sid);
  }

  noteEnd(sid: string, nodeId: number): void {
    this.#left.delete(`${sid}/${nodeId}`);
  }

  /** @param before the resource before the entry */
  noteCommit({ command, epoch }: Entry, before: ServiceRecord | undefined): void {
    // An ignored resource is left running when it is removed. When it is added again, it counts as started manually.
    if (command.type === 'service-forget' && before?.state === 'ignored') {
      for (const { nodeId } of this.#world.where(command.sid)) this.#left.add(`${command.sid}/${nodeId}`);
    }
    // Holdfast does not probe for a resource that only moves.
    const wasDown = before === undefined || !mayRun(before.state) || before.state === 'freeze';
    const isPlaced = command.type === 'service-state' && command.state === 'started' && wasDown;
    if (!isPlaced) return;
    const { sid, nodeId } = command;
    const host = nodeId === null ? null : this.#world.node(nodeId);
    const places = this.#world.where(sid);
    const isByHand = (node: SimNode): boolean => node.runningByHand.has(sid) || this.#left.has(`${sid}/${node.nodeId}`);
    const wasAsked = ({ agent, stored, corosync }: SimNode): boolean =>
      !this.#hidden.has(sid) && agent !== null && !corosync.unplugged && stored?.viewEpoch === epoch;
    if (places.some((node) => node !== host && isByHand(node) && !wasAsked(node))) this.#sids.add(sid);
    // One that already runs on two nodes can be adopted on only one of them.
    else if (places.length <= 1 || host === null || !places.includes(host)) this.#sids.delete(sid);
  }
}
