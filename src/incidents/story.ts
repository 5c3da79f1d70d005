/** Describes incidents in sentences: what happened, why, and with what consequences. */

import { isProof, proofWords } from '../core/fencing/proofs.js';
import { sortedUnique } from '../core/names.js';
import { counted, durationText, list, plural } from '../core/text.js';
import { type Fate, type IncidentRecord, isFailure, type Observation } from './record.js';

/** An incident as users and their scripts get it. */
export interface Incident {
  readonly id: string;
  /** `failure`: it needs attention. `change`: a user made it. `note`: nothing was wrong. */
  readonly kind: 'failure' | 'change' | 'note';
  readonly beganMs: number;
  /** Null while it lasts. */
  readonly endedMs: number | null;
  /** One clause with the cause, such as `node2 was reset: it reached no other node`. */
  readonly title: string;
  /** One sentence about its consequences; null if there were none. */
  readonly outcome: string | null;
  /** Its timeline. */
  readonly steps: readonly { readonly atMs: number; readonly text: string }[];
  readonly node: string | null;
  readonly resources: readonly string[];
  /** The kind of a change, such as `rule-remove`; null for anything else. */
  readonly change: string | null;
  /** Who made the change, and on which node. */
  readonly by: { readonly user: string; readonly node: string } | null;
  readonly acknowledged: { readonly user: string; readonly node: string; readonly atMs: number } | null;
}

/** An agent or corosync restart takes less, and interrupts nothing. */
const briefMs = 15_000;

/** Filters out what was over before it could have been noticed. */
export function isWorthNotifying({ kind, endedMs, atMs, proved, services }: IncidentRecord, nowMs: number): boolean {
  if (kind !== 'node' || proved !== undefined || services !== undefined) return true;
  return (endedMs ?? nowMs) - atMs >= briefMs;
}

export function incidentFrom(record: IncidentRecord): Incident {
  const { id, kind, atMs, endedMs, node, sid, by, acknowledged } = record;
  const resources = sid === undefined ? Object.keys(record.services ?? {}).sort() : [sid];
  return {
    id,
    kind: kind === 'change' ? 'change' : isFailure(record) ? 'failure' : 'note',
    beganMs: atMs,
    endedMs,
    title: titleOf(record),
    outcome: outcomeOf(record),
    steps: stepsOf(record),
    node,
    resources,
    change: record.command ?? null,
    by: by ?? null,
    acknowledged: acknowledged ?? null,
  };
}

function titleOf(record: IncidentRecord): string {
  const { kind, node, text } = record;
  if (kind === 'node') return `${node} ${whatHappened(record)}`;
  if (kind !== 'services') return text ?? 'an incident of a kind that this version does not know';
  const failed = Object.entries(record.services ?? {});
  const [first] = failed;
  if (first === undefined) return 'resources have failed';
  const [sid, { failure }] = first;
  const names = failed.length === 1 ? sid : list(failed.map(([each]) => each));
  return `${names} failed${failure === undefined ? '' : `: ${failure.reason}`}`;
}

function whatHappened({ isPlanned, proved, back, cause }: IncidentRecord): string {
  if (isPlanned && back === undefined) return 'was shut down, or its agent was stopped';
  if (isPlanned) return back?.hasBooted === true ? 'was rebooted' : 'ran without its agent for a while';
  if (cause !== undefined) return `was reset: ${cause}`;
  if (proved?.proof === 'withdrawal') return 'was isolated, and released its resources';
  if (back?.hasBooted === true) return proved?.proof === 'device' ? 'was lost, and was power-cycled' : 'was reset';
  if (proved?.proof === 'operator') return 'was lost, and is confirmed to be off';
  if (proved?.proof === 'device') return 'was lost, and was powered off by its fence devices';
  if (proved !== undefined) return 'was lost, and must have been reset';
  return back === undefined ? 'is unreachable' : 'was unreachable, but kept running';
}

/** Returns the resources in one state, by name. */
function inState({ services = {} }: IncidentRecord, ...states: readonly Fate['state'][]): [string, Fate][] {
  return Object.entries(services).filter(([, { state }]) => states.includes(state));
}

function outcomeOf(record: IncidentRecord): string | null {
  const runs = inState(record, 'runs');
  const down = inState(record, 'away', 'failed');
  const parts = [
    runs.length === 0
      ? null
      : `${whoRuns(runs)} again${placesOf(runs)} after ${durationText(lastOf(runs) - record.atMs)}`,
    down.length === 0 ? null : `${whoRuns(down, 'not')} yet`,
    record.kind === 'trouble' && record.endedMs !== null
      ? `resolved after ${durationText(record.endedMs - record.atMs)}`
      : null,
    record.observed === undefined ? null : comparison(record.observed),
    record.uncounted === undefined ? null : 'further resources were affected, but not tracked individually',
  ].filter((part) => part !== null);
  return parts.length === 0 ? null : parts.join('; ');
}

function comparison({ guests, provedAfterMs, recoveredAfterMs }: Observation): string {
  const inSeconds = (ms: number): string => `${Math.round(ms / 1_000)} s`;
  const own = `Holdfast would have recovered ${counted(guests, 'guest')} after ${inSeconds(provedAfterMs)}`;
  if (recoveredAfterMs === undefined) return own;
  return `${own}, and Proxmox VE's HA manager recovered ${plural(guests, 'it', 'them')} after ${inSeconds(recoveredAfterMs)}`;
}

function whoRuns(services: readonly [string, Fate][], not?: 'not'): string {
  const [first] = services;
  const isOne = services.length === 1;
  const who = isOne ? String(first?.[0]) : `${services.length} resources`;
  return not === undefined ? `${who} ${isOne ? 'was' : 'were'} running` : `${who} ${isOne ? 'is' : 'are'} not running`;
}

function placesOf(services: readonly [string, Fate][]): string {
  const nodes = sortedUnique(services.flatMap(([, { node }]) => node ?? []));
  return nodes.length === 0
    ? ''
    : ` on ${nodes.length === 1 ? nodes[0] : `${nodes.slice(0, -1).join(', ')} and ${nodes.at(-1)}`}`;
}

function lastOf(services: readonly [string, Fate][]): number {
  return Math.max(...services.map(([, { atMs }]) => atMs));
}

function stepsOf(record: IncidentRecord): Incident['steps'] {
  const { kind, node, atMs, proved, back, isPlanned } = record;
  if (kind === 'change') return [];
  const steps = Object.entries(record.services ?? {}).flatMap(([sid, { state, node: on, atMs: sinceMs, failure }]) => [
    ...(failure === undefined
      ? []
      : [{ atMs: failure.atMs, text: `${sid} failed on ${failure.node}: ${failure.reason}` }]),
    ...(state === 'runs' ? [{ atMs: sinceMs, text: `${sid} is running again on ${on}` }] : []),
    ...(state === 'left' ? [{ atMs: sinceMs, text: `${sid} is no longer supposed to run` }] : []),
  ]);
  if (kind === 'node') {
    steps.push({ atMs, text: `${node} ${isPlanned ? 'shut down cleanly' : 'was lost'}` });
    if (proved !== undefined)
      steps.push({
        atMs: proved.atMs,
        text: `${node} ${isProof(proved.proof) ? proofWords[proved.proof].event : 'runs nothing'}`,
      });
    if (back !== undefined) steps.push({ atMs: back.atMs, text: `${node} is back` });
  }
  return steps.sort((a, b) => a.atMs - b.atMs);
}
