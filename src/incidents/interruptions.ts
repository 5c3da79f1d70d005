/** The records of unplanned restarts and forced stops, and their wording (agent/interruptions.ts). */

import type { Interruption } from '../core/lrm/crashes.js';
import { counted, durationText } from '../core/text.js';
import { type IncidentRecord, recordLimits } from './record.js';

export type Restart = NonNullable<IncidentRecord['restart']>;

interface Facts extends Omit<Restart, 'runsOn'> {
  readonly sid: string;
  readonly node: string;
  readonly atMs: number;
}

/** `isPlanned`: it needs no acknowledgement, because an operator has asked for it, or its cause is an incident itself. */
const kinds = {
  crash: { kind: 'restart', verb: 'failed' },
  'found-down': { kind: 'restart', verb: 'failed' },
  'supervised-restart': { kind: 'restart', verb: 'crashed' },
  'requirement-failed': { kind: 'restart', verb: 'was interrupted', isPlanned: true },
  'forced-stop': { kind: 'forced-stop', verb: 'was forced off' },
  'requested-kill': { kind: 'forced-stop', verb: 'was forced off', isPlanned: true },
} as const satisfies Record<Interruption, Pick<IncidentRecord, 'kind' | 'isPlanned'> & { verb: string }>;

export function interruptionRecord(interruption: Interruption, { sid, node, atMs, ...facts }: Facts): IncidentRecord {
  const { verb, ...kind } = kinds[interruption];
  const cause = facts.cause.slice(0, recordLimits.textCharacters);
  // An agent that does not know the kind shows only the text.
  const text = `${sid} ${verb} on ${node}: ${cause}`.slice(0, 2 * recordLimits.textCharacters);
  const id = `${node}-${atMs}-${kind.kind === 'restart' ? '' : 'stop-'}${sid}`.slice(-recordLimits.idCharacters);
  const record = { id, ...kind, atMs, endedMs: atMs, events: 1, throughIndex: 0, node, sid, text };
  if (kind.kind === 'forced-stop') return record;
  return facts.supervisor === undefined
    ? { ...record, endedMs: null, restart: { ...facts, cause } }
    : { ...record, restart: { ...facts, cause, runsOn: node } };
}

/** Returns what has followed, as a clause; null for a record of another kind. */
export function aftermathOf({ kind, restart, atMs, endedMs }: IncidentRecord): string | null {
  if (kind === 'forced-stop') return 'what it had not written yet is lost';
  if (restart === undefined) return null;
  const { supervisor, count, runsOn } = restart;
  if (supervisor !== undefined) return `${supervisor} restarted it${count === 1 ? '' : ` ${counted(count, 'time')}`}`;
  if (endedMs === null) return 'it is not running yet';
  return runsOn
    ? `it was running again on ${runsOn} after ${durationText(endedMs - atMs)}`
    : 'it is no longer supposed to run';
}
