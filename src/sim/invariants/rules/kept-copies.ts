/** Checks which copy is kept of a resource that runs on several nodes when it is added. */

import type { Entry } from '../../../core/protocol/messages.js';
import type { Fault } from '../../faults.js';
import type { SimNode } from '../../world/node.js';
import type { World } from '../../world/world.js';
import type { Pleas } from '../excuses.js';
import type { Verdict } from '../verdict.js';

export class KeptCopyChecker {
  readonly #world: World;
  readonly #verdict: Verdict;
  readonly #pleasOf: (sid: string) => Pleas;
  /** By sid until its adoption, the nodes whose copies may be kept: the named one, and then that of the request. */
  readonly #preferred = new Map<string, readonly string[]>();

  constructor(world: World, verdict: Verdict, pleasOf: (sid: string) => Pleas) {
    this.#world = world;
    this.#verdict = verdict;
    this.#pleasOf = pleasOf;
  }

  noteFault(fault: Fault): void {
    if (fault.kind !== 'request' || fault.path !== '/v1/resources') return;
    const [sid, named] = ['sid', 'node'].map((field) => String(Reflect.get(fault.body, field) ?? ''));
    const asked = this.#world.nodes.find(({ nodeId }) => nodeId === fault.node)?.name;
    if (sid !== undefined && this.#world.state.services[sid] === undefined)
      this.#preferred.set(sid, [named ?? '', asked ?? '']);
  }

  noteCommit({ command, epoch }: Entry): void {
    if (command.type !== 'service-state' || command.state !== 'started') return;
    const { sid, nodeId } = command;
    const preferred = this.#preferred.get(sid);
    this.#preferred.delete(sid);
    // The manager can know only of the copies on the members of its view.
    const isMember = ({ agent, stored, corosync }: SimNode): boolean =>
      agent !== null && !corosync.unplugged && stored?.viewEpoch === epoch;
    const copies = this.#world.where(sid).filter(isMember);
    const kept = copies.find((node) => node.nodeId === nodeId);
    if (preferred === undefined || kept === undefined || copies.length < 2) return;
    this.#verdict.exercised.add('wrong-copy');
    const due = preferred.find((name) => copies.some((node) => node.name === name));
    const text = `of the copies of ${sid}, that on ${kept.name} is kept, and the user has chosen ${due ?? 'none'}`;
    if (kept.name !== due) this.#verdict.alarm('wrong-copy', text, this.#pleasOf(sid));
  }
}
