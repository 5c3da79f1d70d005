/**
 * The observed state of a resource on this node, and the one table by which it changes. What the manager has asked for
 * is a second state machine (request.ts).
 */

/** What a state proves. `broken`: it may be partly active, and has to be stopped before anything else. */
export type Condition = 'unknown' | 'running' | 'stopped' | 'broken';

const conditions = {
  /** It has to be probed. */
  unknown: 'unknown',
  /** It was not found, and was not seen to stop. A second probe is due. */
  missing: 'unknown',
  /** It may have been migrated to any node, so the manager has to find it. See evidence.ts. */
  vanished: 'stopped',
  stopped: 'stopped',
  /** It has crashed, or its start could not begin. Nothing is left of it. */
  crashed: 'stopped',
  /** It has crashed or failed to start, and its cleanup has not begun. */
  failed: 'broken',
  /** It was found partly active, was killed, or has failed to stop. */
  broken: 'broken',
  /** Its dependants wait for its health probe. */
  unready: 'running',
  /** Its dependants wait for its start delay. */
  delayed: 'running',
  running: 'running',
} as const satisfies Record<string, Condition>;

export type ObservedState = keyof typeof conditions;

/** The next state, by the present one. `else` stands for all others, which stay as they are if it is absent. */
type Row = Readonly<Partial<Record<ObservedState | 'else', ObservedState>>>;

const fromRunning = (next: ObservedState): Row => ({ unready: next, delayed: next, running: next });

export const transitions = {
  /** It may have come or gone without an operation by this node. */
  suspected: { missing: 'missing', vanished: 'missing', else: 'unknown' },
  /** An operation has ended without showing whether it runs. */
  undetermined: { else: 'unknown' },
  /** It is no longer assigned to this node. */
  disowned: { missing: 'unknown', vanished: 'stopped' },
  /** A start, a stop or a migration begins. */
  operated: { crashed: 'stopped', failed: 'broken' },

  'seen-running': { delayed: 'delayed', else: 'running' },
  'seen-unready': { else: 'unready' },
  'seen-stopped': { ...fromRunning('crashed'), crashed: 'crashed', failed: 'crashed', else: 'stopped' },
  /** Some resource agents report a stopped resource as failed. Nothing has been started here since it was stopped. */
  'seen-failed': { ...fromRunning('failed'), unknown: 'broken', missing: 'broken', vanished: 'stopped' },
  /** It should be running, and is gone without a trace. Only the second such probe counts. */
  missed: { missing: 'vanished', vanished: 'vanished', else: 'missing' },
  /** The same when it was to leave anyway. */
  vanished: { else: 'vanished' },

  /** It was stopped, has migrated away, or has shut down for a reboot. */
  ended: { else: 'stopped' },
  /** A start has begun and failed. */
  'start-failed': { else: 'failed' },
  /** Only a stopped resource is started. If its start could not begin, it still is. */
  'start-refused': { else: 'crashed' },
  /** A stop has failed, or a second copy has. */
  'left-over': { else: 'broken' },
  /** Writes may be in flight. If that was the first probe, it is repeated, because nothing would stop it here. */
  killed: { unknown: 'unknown', missing: 'unknown', else: 'broken' },

  'delay-began': { running: 'delayed' },
  'delay-ended': { delayed: 'running' },
} as const satisfies Record<string, Row>;

export type Observation = keyof typeof transitions;

export function stateAfter(state: ObservedState, observation: Observation): ObservedState {
  const row: Row = transitions[observation];
  return row[state] ?? row.else ?? state;
}

export function seenRunning({ awaitsProbe }: { readonly awaitsProbe?: true }): Observation {
  return awaitsProbe ? 'seen-unready' : 'seen-running';
}

interface Observed {
  readonly state: ObservedState;
}

export function conditionOf({ state }: Observed): Condition {
  return conditions[state];
}

export function isRunning({ state }: Observed): boolean {
  return conditions[state] === 'running';
}

export function isStopped({ state }: Observed): boolean {
  return conditions[state] === 'stopped';
}

/** True if it is known to be active here, wholly or partly. */
export function isActive({ state }: Observed): boolean {
  return conditions[state] === 'running' || conditions[state] === 'broken';
}

/** True if it is known not to run properly here, and cannot have gone elsewhere. */
export function isDown({ state }: Observed): boolean {
  return state === 'stopped' || state === 'crashed' || conditions[state] === 'broken';
}

export function isWarmingUp({ state }: Observed): boolean {
  return state === 'unready' || state === 'delayed';
}

export function hasVanished({ state }: Observed): boolean {
  return state === 'missing' || state === 'vanished';
}
