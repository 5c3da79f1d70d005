/**
 * The one rule that orders stops: a stop waits while a dependant may be active, up to a limit that depends on why it
 * stops and on what that dependant is doing. The manager applies it to what the log says before it requests a stop, and
 * the node applies it again, to what it sees itself (lrm/order.ts).
 */

import type { ServiceRecord } from './cluster-state.js';

export type StopCause =
  /** The manager has requested it, and nothing presses. */
  | 'request'
  /** It is being relocated. That can be cancelled. */
  | 'move'
  /** Its node is being drained, is shutting down, or is isolated. */
  | 'drain'
  /** It, or one of its requirements, has failed. A restart waits in the same way. */
  | 'recovery';

export type Activity =
  /** It may be active, and whoever decides about this stop has it stopped too. */
  | 'active'
  /** It was killed and only its last writes are outstanding, or its driver does not answer. */
  | 'stalled'
  /** Its stop has failed. */
  | 'stuck'
  /** It may be active on another node, whose agent may not act. */
  | 'remote'
  /** It may be active here without an assignment, which the manager is about to make. */
  | 'unassigned'
  /** It may be active, and nothing says that anyone is going to stop it. */
  | 'uncertain';

/** `long`: beyond the dependants' own timeouts, or the five minutes that a VM gets by default. */
type Limit = 'none' | 'brief' | 'long' | 'unlimited';

/** A recovery waits only briefly. A dependant that has lost its storage server may be unable to stop until that is back. */
const limits: Readonly<Record<Activity, Readonly<Record<StopCause, Limit>>>> = {
  active: { request: 'unlimited', move: 'unlimited', drain: 'unlimited', recovery: 'unlimited' },
  stalled: { request: 'unlimited', move: 'unlimited', drain: 'unlimited', recovery: 'none' },
  stuck: { request: 'unlimited', move: 'unlimited', drain: 'none', recovery: 'none' },
  remote: { request: 'long', move: 'long', drain: 'long', recovery: 'brief' },
  unassigned: { request: 'long', move: 'long', drain: 'long', recovery: 'none' },
  uncertain: { request: 'brief', move: 'brief', drain: 'brief', recovery: 'none' },
};

export const briefMs = 10_000;
const longMs = 300_000;

export interface Dependant {
  readonly record: ServiceRecord;
  /** Null if it cannot be active, or nothing can be done about it. */
  readonly activity: Activity | null;
}

/** Returns a dependant for which the stop has to wait, a stuck one if there is any. */
export function awaitedDependant(
  cause: StopCause,
  dependants: readonly Dependant[],
  waitedMs: number,
): Dependant | undefined {
  const ownS = ({ record: { state, timeoutStopS, timeoutMigrateS } }: Dependant): number =>
    timeoutStopS + (state === 'migrate' ? timeoutMigrateS : 0);
  const long = dependants.reduce((sum, each) => sum + ownS(each) * 1_000, longMs);
  const limitsMs = { none: 0, brief: briefMs, long, unlimited: Number.POSITIVE_INFINITY };
  const awaited = dependants.filter(
    ({ activity }) => activity !== null && waitedMs < limitsMs[limits[activity][cause]],
  );
  return awaited.find(({ activity }) => activity === 'stuck') ?? awaited[0];
}

/** True in the states from which the manager and a working node bring a resource to a stop. */
export function isStoppable({ state }: ServiceRecord): boolean {
  return state === 'started' || state === 'request_stop' || state === 'relocate' || state === 'migrate';
}
