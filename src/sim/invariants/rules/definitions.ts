/**
 * Checks that a VM starts only from its newest definition, unless an operator has accepted an older one. No product could know
 * of an edit whose node fails at once, so an edit counts when the log has heard of it, or when its node has had time to tell.
 */

import type { Entry } from '../../../core/protocol/messages.js';
import { digestOfEdit, type SimEdit } from '../../world/definitions.js';
import type { TruthChange } from '../../world/options.js';
import type { World } from '../../world/world.js';
import type { Conditions } from '../conditions.js';
import { deviceMs, newViewMs } from '../promises.js';
import type { Verdict } from '../verdict.js';

/** A request that gets no answer is given up after 20 s, and repeated 5 s later. */
const reportMs = 30_000;

interface Standing {
  /** Since when its node has been able to tell the log. */
  ableSinceMs: number;
  /** The `forcedIndex` under which it began to count; null if it does not. A forced quorum may lose any entry. */
  countsUnder: number | null;
  isAccepted: boolean;
}

export class DefinitionChecker {
  readonly #world: World;
  readonly #conditions: Conditions;
  readonly #verdict: Verdict;
  readonly #standings = new WeakMap<SimEdit, Standing>();

  constructor(world: World, conditions: Conditions, verdict: Verdict) {
    this.#world = world;
    this.#conditions = conditions;
    this.#verdict = verdict;
  }

  sample(): void {
    const { resources, nowMs, state } = this.#world;
    for (const [sid, edit] of resources.definitions?.edits ?? []) {
      const standing = this.#standingOf(edit);
      const canTell = (nodeId: number): boolean =>
        state.services[sid]?.nodeId === nodeId &&
        state.services[sid].state === 'started' &&
        this.#world.node(nodeId).agent?.node.cluster?.replica.view != null &&
        this.#canCommit(nodeId);
      if (![...edit.nodeIds].some(canTell)) standing.ableSinceMs = nowMs;
      if (nowMs - standing.ableSinceMs >= reportMs) standing.countsUnder = state.forcedIndex ?? 0;
    }
  }

  noteCommit({ command }: Entry): void {
    const { resources, state } = this.#world;
    const edit = 'sid' in command ? resources.definitions?.edits.get(command.sid) : undefined;
    if (edit === undefined) return;
    const standing = this.#standingOf(edit);
    if (command.type === 'service-forget') resources.definitions?.edits.delete(command.sid);
    if (command.type === 'service-unstored' && command.part?.digest === digestOfEdit(edit.definition))
      standing.countsUnder = state.forcedIndex ?? 0;
    if (command.type === 'resource-accept-older' && command.digest === digestOfEdit(edit.definition))
      standing.isAccepted = true;
  }

  noteTruth({ sid, node, nodeId, runs, why }: TruthChange): void {
    const { resources, state } = this.#world;
    const edit = resources.definitions?.edits.get(sid);
    if (edit === undefined || !runs) return;
    if (why === 'migrated') edit.nodeIds.add(nodeId);
    if (why === 'started') this.#verdict.exercised.add('older-definition');
    if (edit.nodeIds.has(nodeId)) return;
    resources.definitions?.edits.delete(sid);
    const { countsUnder, isAccepted } = this.#standingOf(edit);
    const isOlder = why === 'started' && state.services[sid]?.definition !== edit.definition;
    if (isOlder && !isAccepted && countsUnder === (state.forcedIndex ?? 0))
      this.#verdict.alarm('older-definition', `${node} has started ${sid} without its last edit`);
  }

  /** A view that needs the quorum device begins only when the absent nodes must have lost its vote. */
  #canCommit(nodeId: number): boolean {
    const [world, conditions] = [this.#world, this.#conditions];
    const groupsFor = (forMs: number) => conditions.healthyQuorums(forMs).filter((group) => group.includes(nodeId));
    return (
      groupsFor(reportMs).some((group) => !conditions.needsDevice(group)) ||
      groupsFor(reportMs + newViewMs(world) + deviceMs(world)).length > 0
    );
  }

  #standingOf(edit: SimEdit): Standing {
    const standing = this.#standings.get(edit) ?? {
      ableSinceMs: this.#world.nowMs,
      countsUnder: null,
      isAccepted: false,
    };
    this.#standings.set(edit, standing);
    return standing;
  }
}
