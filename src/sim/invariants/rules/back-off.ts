/**
 * Checks the back-off after a failed live migration: the manager moves the resource again after 10 s at the earliest, and waits
 * twice as long whenever a target fails again, up to 15 minutes. The failures are counted here, and not read from the record.
 */

import type { Entry } from '../../../core/protocol/messages.js';
import type { ServiceRecord } from '../../../core/state/cluster-state.js';
import type { Fault } from '../../faults.js';
import type { World } from '../../world/world.js';
import { membersOf } from '../eligibility.js';
import type { Verdict } from '../verdict.js';
import type { RulesInForce } from './placement.js';

const firstDelayMs = 10_000;
const longestDelayMs = 900_000;
/** The leader's clock may be fast. */
const leastShare = 0.99;

export class BackOffChecker {
  readonly #world: World;
  readonly #verdict: Verdict;
  /** The migrations that have failed in a row, and when the last one did. */
  readonly #failures = new Map<string, { readonly count: number; readonly atMs: number }>();
  /** The first failure of each target does not lengthen the delay. */
  readonly #failedTargetIds = new Map<string, Set<number | null>>();
  /** When the resource was first told to migrate away from its present node. */
  readonly #triedMs = new Map<string, number>();

  constructor(world: World, verdict: Verdict) {
    this.#world = world;
    this.#verdict = verdict;
  }

  noteFault(fault: Fault): void {
    if (fault.kind !== 'age') return;
    for (const [sid, { count, atMs }] of this.#failures) this.#failures.set(sid, { count, atMs: atMs - fault.byMs });
  }

  /** @param before the resources before the entry */
  noteCommit({ command }: Entry, before: Readonly<Record<string, ServiceRecord>>, rules: RulesInForce): void {
    // The forced log may lack the failures.
    if (command.type === 'quorum-forced') this.#failures.clear();
    if (command.type !== 'service-state') return;
    const { state, nowMs } = this.#world;
    const { sid } = command;
    const [old, now] = [before[sid], state.services[sid]];
    if (old === undefined || now === undefined) return;
    if (now.nodeId !== old.nodeId) this.#triedMs.delete(sid);
    if (now.state === 'migrate' && !this.#triedMs.has(sid)) this.#triedMs.set(sid, nowMs);
    if (old.state === 'migrate' && now.state === 'started' && now.nodeId === old.nodeId) {
      this.#failures.set(sid, { count: (this.#failures.get(sid)?.count ?? 0) + 1, atMs: nowMs });
      this.#failedTargetIds.set(sid, new Set(this.#failedTargetIds.get(sid)).add(old.targetId));
      return;
    }
    const isMove = old.state === 'started' && (now.state === 'migrate' || now.state === 'relocate');
    const members = membersOf({ ...state, services: before }, rules, old);
    // Its node has given it up, so it is down.
    const isRecovery = members.some((member) => (state.services[member.sid]?.failedStarts ?? 0) > member.failedStarts);
    const backsOff = isMove && !isRecovery && !members.some((member) => this.#cannotWait(member));
    if (backsOff) this.#check(now);
    if (!backsOff || now.state !== 'migrate') this.#failures.delete(sid);
    // A set moves in one entry per member, and the first may use up the cause, such as the request.
    for (const member of isMove && !backsOff ? members : [])
      if (member.state === 'started' && member.nodeId !== now.targetId) this.#failures.delete(member.sid);
  }

  /** True if its move was requested, it is down, its node is going down, or all time for migrations during a drain is over. */
  #cannotWait({ sid, nodeId, state, order, running, timeoutMigrateS }: ServiceRecord): boolean {
    const world = this.#world;
    const triedMs = world.nowMs - (this.#triedMs.get(sid) ?? world.nowMs);
    const isGoingDown = nodeId !== null && world.node(nodeId).agent?.stopRequest !== null;
    const isDown = state === 'started' && !running && !this.#failures.has(sid);
    return order !== null || isDown || isGoingDown || triedMs >= leastShare * timeoutMigrateS * 1_000;
  }

  #check({ sid, rescue, reason }: ServiceRecord): void {
    const failures = this.#failures.get(sid);
    if (failures === undefined) return;
    this.#verdict.exercised.add('move-too-soon');
    // Failed migrations say nothing about an evacuation by kill.
    const repeats = rescue === 'kill' ? 0 : Math.max(0, failures.count - (this.#failedTargetIds.get(sid)?.size ?? 0));
    const dueMs = Math.min(longestDelayMs, firstDelayMs * 2 ** repeats);
    const waitedMs = Math.round(this.#world.nowMs - failures.atMs);
    if (waitedMs < leastShare * dueMs)
      this.#verdict.alarm(
        'move-too-soon',
        `${sid} is moved ${waitedMs} ms after its failed migration ${failures.count}, and not ${dueMs} ms (${reason})`,
      );
  }
}
