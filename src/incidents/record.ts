/**
 * An incident as the nodes store and gossip it: a failure with its consequences, or a change made by a user. It holds
 * facts and no sentences, so that a later version can word it better (story.ts).
 */

import * as z from 'zod';
import { sidPattern } from '../core/names.js';
import type { Entry } from '../core/protocol/messages.js';
import { withResources } from './double-runs.js';

export const recordLimits = {
  /** Resources that are tracked individually. The others are only counted. */
  services: 400,
  /** Starts after an outage that are listed individually. */
  starts: 10,
  textCharacters: 300,
  idCharacters: 320,
} as const;

const instant = z.number().min(0).max(8.64e15);
const text = z.string().max(2 * recordLimits.textCharacters);
const name = z.string().max(256);

const fateSchema = z.object({
  /** `away`: it is not running yet. `left`: it is no longer supposed to run. */
  state: z.enum(['away', 'failed', 'runs', 'left']),
  /** The node that runs it, or on which it has failed. */
  node: name.nullable(),
  atMs: instant,
  /** The last failure. */
  failure: z.exactOptional(z.object({ atMs: instant, node: name.nullable(), reason: text })),
});

/** The current state of a resource in an incident. */
export type Fate = z.infer<typeof fateSchema>;

/** What the two HA managers do about a lost node while Holdfast only observes. Times count from its last sign of life. */
const observationSchema = z.object({
  guests: z.int().min(1),
  provedAfterMs: instant,
  /** Absent until Proxmox VE's HA manager has recovered all of them. */
  recoveredAfterMs: z.exactOptional(instant),
});

export type Observation = z.infer<typeof observationSchema>;

/** See `DoubleRun`. */
const doubleRunSchema = z.object({
  proof: z.string().max(64),
  afterMs: instant,
  sids: z.array(z.string().regex(sidPattern)),
});

const restartSchema = z.object({
  cause: text,
  /** What has restarted the resource, if Holdfast has not, and how often since the last record. */
  supervisor: z.exactOptional(name),
  count: z.int().min(1),
  /** How far the log of its node went. */
  index: z.int().min(0),
  /** Absent while the resource is down. Null: it is no longer supposed to run. */
  runsOn: z.exactOptional(name.nullable()),
});

const userSchema = z.object({ user: name, node: name });

/**
 * Later versions may add fields and kinds. They are kept and passed on, so that all nodes have the same. That does not
 * hold for new fields of the nested objects.
 */
const recordSchema = z.looseObject({
  /** The log index of its first command, or the id of a notification about something that is not in the log. */
  id: z.string().min(1).max(recordLimits.idCharacters),
  /**
   * `node`: a node was lost. `services`: resources have failed. `trouble`: another fault. `change`: a user change.
   * `outage`: the whole cluster was down; it begins when a user shuts it down, or else when it is back, and ends when
   * the resources are running again. `archive`: the log of a node was replaced. `double-run`: see double-runs.ts.
   * `restart` and `forced-stop`: see interruptions.ts. `near-miss`: see near-misses.ts.
   */
  kind: z.string().max(64),
  atMs: instant,
  /** Null while it lasts. */
  endedMs: instant.nullable(),
  /** The number of events that it consists of. Of two versions, the one with more events is more complete. */
  events: z.int().min(1),
  /** Log index of the last one; 0 if it is not in the log. */
  throughIndex: z.int().min(0),
  node: name.nullable(),
  /** The boot of the node that was lost. */
  bootId: z.exactOptional(name),
  /** When the other nodes last heard it. Corosync reports its loss seconds later. */
  heardMs: z.exactOptional(instant),
  /** Its last sign of life on its own disk, which it reports when it is back. */
  aliveMs: z.exactOptional(instant),
  /** When its fence devices were asked to power it off. Only `proved` says whether they did. */
  powerOffAskedMs: z.exactOptional(instant),
  /** When all resources had stopped in a shutdown of the whole cluster. */
  stoppedMs: z.exactOptional(instant),
  /** The first resources that ran again after an outage. */
  starts: z.exactOptional(z.array(z.object({ sid: z.string().regex(sidPattern), node: name, atMs: instant }))),
  /** When the latest of all its resources did. */
  lastStartMs: z.exactOptional(instant),
  /** How many of them were not running at its last event. */
  notRunning: z.exactOptional(z.int().min(0)),
  /** The log index of the first command after an outage. */
  resumedIndex: z.exactOptional(z.int().min(0)),
  /** The ids of the node losses in an outage. */
  parts: z.exactOptional(z.array(z.string().max(320))),
  /** It repeats a failure: the id and the start of the first one, and how many there have been with this one. */
  series: z.exactOptional(
    z.object({ id: z.string().min(1).max(recordLimits.idCharacters), atMs: instant, count: z.int().min(2) }),
  ),
  /** The node had announced its shutdown, or the interruption of a resource is no failure of its own. */
  isPlanned: z.exactOptional(z.boolean()),
  /** Since when the node is known to run nothing, and how. */
  proved: z.exactOptional(z.object({ atMs: instant, proof: z.string().max(64) })),
  /** The resources that its boot held when it was declared fenced, and whether each has been started elsewhere since. */
  takeovers: z.exactOptional(z.record(z.string().regex(sidPattern), z.boolean())),
  /** The boot was still running resources this long after it was declared fenced. */
  outlivedMs: z.exactOptional(instant),
  doubleRun: z.exactOptional(doubleRunSchema),
  restart: z.exactOptional(restartSchema),
  /** The kind of a near miss. */
  miss: z.exactOptional(z.string().max(64)),
  /** The last notification about a double run that has been sent. */
  notified: z.exactOptional(z.enum(['problem', 'solved'])),
  /** When the node came back, and whether it had rebooted. */
  back: z.exactOptional(z.object({ atMs: instant, hasBooted: z.boolean() })),
  /** Another host has taken the place of the one that was lost. */
  isReplaced: z.exactOptional(z.boolean()),
  /** The cause of its reset, as determined by the node itself. */
  cause: z.exactOptional(text),
  services: z.exactOptional(z.record(z.string().regex(sidPattern), fateSchema)),
  /** Those of them that were stopped on other nodes, because they require a lost one: when that began. */
  dependants: z.exactOptional(z.record(z.string().regex(sidPattern), instant)),
  observed: z.exactOptional(observationSchema),
  /** The name of the archive on its node, the number of lost changes, and the first of them. */
  archive: z.exactOptional(z.object({ name, count: z.int().min(0), changes: z.array(text) })),
  /** Resources beyond the limit. */
  uncounted: z.exactOptional(z.int().min(0)),
  /** The change or the fault, as a clause. */
  text: z.exactOptional(text),
  /** The command type of a user change. */
  command: z.exactOptional(z.string().max(64)),
  /** The resource that was changed or interrupted. */
  sid: z.exactOptional(z.string().regex(sidPattern)),
  by: z.exactOptional(userSchema),
  acknowledged: z.exactOptional(userSchema.extend({ atMs: instant })),
});

export type IncidentRecord = z.infer<typeof recordSchema>;

/** Returns the record that a line holds; null if it holds none. */
export function parseRecord(line: string): IncidentRecord | null {
  try {
    const parsed = recordSchema.safeParse(JSON.parse(line));
    return parsed.success ? parsed.data : null;
  } catch {
    return null;
  }
}

/** Failures have to be acknowledged. Changes do not, nor do planned shutdowns unless a resource was affected. */
export function isFailure({ kind, isPlanned, outlivedMs, services = {} }: IncidentRecord): boolean {
  if (kind === 'change') return false;
  if (outlivedMs !== undefined) return true;
  return !isPlanned || Object.values(services).some(({ state, failure }) => state === 'away' || failure !== undefined);
}

/** What a record is about. Records with the same subject are repeats of each other. */
export function subjectOf({
  kind,
  node,
  services = {},
  text,
  by,
  command,
  proved,
  sid,
  isPlanned,
  miss,
}: IncidentRecord): string {
  if (miss !== undefined) return `${kind} ${node} ${miss} ${isPlanned === true}`;
  if (kind === 'change') return `${kind} ${by?.user} ${command}`;
  if (sid !== undefined) return `${kind} ${node} ${sid} ${isPlanned === true}`;
  if (kind === 'node') return `${kind} ${node} ${proved !== undefined}`;
  return `${kind} ${node} ${text} ${Object.keys(services).sort().join(' ')}`;
}

export function lastEventMs(record: IncidentRecord): number {
  const { atMs, endedMs, proved, back, powerOffAskedMs, stoppedMs, lastStartMs, services = {} } = record;
  const times = [
    endedMs,
    proved?.atMs,
    back?.atMs,
    powerOffAskedMs,
    stoppedMs,
    lastStartMs,
    ...Object.values(services).map((each) => each.atMs),
  ];
  return Math.max(atMs, ...times.map((each) => each ?? 0));
}

/**
 * True if the record is at least as new as this command. Its time has to confirm its index: an index that is damaged, or
 * from another log, would otherwise hide all commands up to it.
 */
export function hasSeen(record: IncidentRecord, { index, wallMs }: Pick<Entry, 'index' | 'wallMs'>): boolean {
  return record.throughIndex === index || (record.throughIndex > index && lastEventMs(record) >= wallMs);
}

/** Merges two nodes' versions of an incident. The result is the same in either order, so all nodes converge. */
export function merge(a: IncidentRecord, b: IncidentRecord): IncidentRecord {
  const [base, other] = isNewer(a, b) ? [a, b] : [b, a];
  const cause = base.cause ?? other.cause;
  const acknowledged = firstOf(base.acknowledged, other.acknowledged);
  const observed = earlierOf(base.observed, other.observed);
  const merged = {
    ...base,
    ...(observed === undefined ? {} : { observed }),
    ...(cause === undefined ? {} : { cause }),
    ...(acknowledged === undefined ? {} : { acknowledged }),
  };
  const facts = addedFacts(base, other);
  // New facts count as an event. Every agent has to count alike, or the versions would not converge.
  return Object.keys(facts).length === 0 ? merged : { ...merged, ...facts, events: base.events + 1 };
}

/** Returns the facts that only some nodes know, as far as `other` knows them better. */
function addedFacts(base: IncidentRecord, other: IncidentRecord): Partial<IncidentRecord> {
  const facts: Partial<IncidentRecord> = {};
  for (const key of ['heardMs', 'aliveMs', 'powerOffAskedMs', 'outlivedMs'] as const) {
    const ms = other[key];
    if (ms !== undefined && ms > (base[key] ?? -1)) facts[key] = ms;
  }
  if (other.isPlanned && !base.isPlanned) facts.isPlanned = true;
  if (other.isReplaced && !base.isReplaced) facts.isReplaced = true;
  const { series } = other;
  if (series !== undefined && series.count > (base.series?.count ?? 0) && subjectOf(base) === subjectOf(other))
    facts.series = series;
  return { ...facts, ...addedToDoubleRun(base, other) };
}

function addedToDoubleRun(base: IncidentRecord, other: IncidentRecord): Partial<IncidentRecord> {
  const { doubleRun: run, takeovers: known } = base;
  const takeovers = Object.entries(other.takeovers ?? {}).filter(
    ([sid, isStarted]) => known?.[sid] === undefined || (isStarted && !known[sid]),
  );
  const sids = other.doubleRun?.sids.filter((sid) => !run?.sids.includes(sid)) ?? [];
  const { notified } = other;
  return {
    ...(takeovers.length > 0 && { takeovers: { ...known, ...Object.fromEntries(takeovers) } }),
    ...(run !== undefined && sids.length > 0 && withResources(base.node, run, sids)),
    ...(notified !== undefined && notified !== base.notified && base.notified !== 'solved' && { notified }),
  };
}

function isNewer(a: IncidentRecord, b: IncidentRecord): boolean {
  if (a.events !== b.events) return a.events > b.events;
  if (a.throughIndex !== b.throughIndex) return a.throughIndex > b.throughIndex;
  return textOf(a) >= textOf(b);
}

/** Each node observes the recovery at a slightly different time. */
export function earlierOf(a: Observation | undefined, b: Observation | undefined): Observation | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  const order = (a.recoveredAfterMs ?? Number.MAX_VALUE) - (b.recoveredAfterMs ?? Number.MAX_VALUE);
  return (order || a.provedAfterMs - b.provedAfterMs || b.guests - a.guests) <= 0 ? a : b;
}

type Acknowledgement = IncidentRecord['acknowledged'];

function firstOf(a: Acknowledgement, b: Acknowledgement): Acknowledgement {
  if (a === undefined || b === undefined) return a ?? b;
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.user <= b.user) ? a : b;
}

/** Returns the record as text. The order of its fields is always the same. */
export function textOf(record: IncidentRecord): string {
  const fields = Object.entries(record).filter(([, value]) => value !== undefined);
  return JSON.stringify(Object.fromEntries(fields.sort(([a], [b]) => (a < b ? -1 : 1))));
}
