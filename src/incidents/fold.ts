/**
 * Folds records into the incidents that users see. The repeats of a failure are one incident, and so are the node losses
 * in an outage of the whole cluster. The records stay separate, so that they agree with those of released agents.
 */

import { type IncidentRecord, isFailure, subjectOf } from './record.js';

export type Folded =
  /** One record, or a failure with its repeats. The lead is the newest. */
  | { readonly form: 'series'; readonly lead: IncidentRecord; readonly records: readonly IncidentRecord[] }
  | FoldedOutage;

export interface FoldedOutage {
  readonly form: 'outage';
  readonly lead: IncidentRecord;
  /** The lead, and the losses of its nodes. */
  readonly records: readonly IncidentRecord[];
  /** When the last node stopped; null if no node has reported that. */
  readonly downMs: number | null;
  readonly isPlanned: boolean;
}

/** An agent or corosync restart takes less, and interrupts nothing. */
const briefMs = 15_000;
/** A failure that recurs within this time after its end is a repeat. */
const repeatMs = 3_600_000;
/** The near misses of a night are one incident. */
const nearMissRepeatMs = 86_400_000;
/** So many brief absences in a row are no coincidence. */
const leastAbsences = 3;
/** A node that stopped longer than this before the last one is an incident of its own. A shutdown can take ten minutes. */
const sameOutageMs = 900_000;

/** Returns the series that a new record continues; undefined if it is not a repeat. @param all oldest first */
export function seriesFor(record: IncidentRecord, all: readonly IncidentRecord[]): IncidentRecord['series'] {
  const subject = subjectOf(record);
  const before = all.findLast(
    (each) =>
      each.kind === record.kind &&
      each.id !== record.id &&
      each.endedMs !== null &&
      each.atMs <= record.atMs &&
      record.atMs - each.endedMs < (record.miss === undefined ? repeatMs : nearMissRepeatMs) &&
      subjectOf(each) === subject,
  );
  if (before === undefined) return undefined;
  const { id, atMs, count } = before.series ?? { ...before, count: timesOf(before) };
  return { id, atMs, count: count + timesOf(record) };
}

/** One record may stand for several restarts by a supervisor. */
export function timesOf({ restart }: IncidentRecord): number {
  return restart?.count ?? 1;
}

export function idOf({ lead }: Folded): string {
  return lead.series?.id ?? lead.id;
}

/** Leaves out what was over before it could have been noticed. @param all oldest first */
export function fold(all: readonly IncidentRecord[], nowMs: number): readonly Folded[] {
  const nodes = new Map(all.filter(({ kind }) => kind === 'node').map((record) => [record.id, record]));
  const outages = all.flatMap((record) => (record.kind === 'outage' ? foldOutage(record, nodes) : []));
  const inOutage = new Set(outages.flatMap(({ records }) => records));
  const failures = all.filter(({ kind }) => kind === 'services');
  const groups = new Map<string, IncidentRecord[]>();
  for (const record of all) {
    if (record.kind === 'outage' || inOutage.has(record) || isBrief(record, nowMs)) continue;
    const failure = failureAfter(record, failures);
    const id = (failure ?? record).series?.id ?? (failure ?? record).id;
    const group = groups.get(id);
    if (group === undefined) groups.set(id, [record]);
    else if (failure === undefined) group.push(record);
    else group.unshift(record);
  }
  const rest = [...groups.values()].flatMap((records): Folded[] => {
    const lead = records.at(-1);
    return lead === undefined ? [] : [{ form: 'series', lead, records }];
  });
  const brief = all.filter((record) => !inOutage.has(record) && isBrief(record, nowMs));
  return [...rest, ...outages, ...recurringAbsences(brief, all)].sort((a, b) => a.lead.atMs - b.lead.atMs);
}

/** An absence for which its node has recorded a near miss is a part of that incident. */
function recurringAbsences(brief: readonly IncidentRecord[], all: readonly IncidentRecord[]): Folded[] {
  const causes = all.filter(({ miss }) => miss === 'agent-restart' || miss === 'left-ring');
  const isExplained = ({ node, atMs }: IncidentRecord): boolean =>
    causes.some((cause) => cause.node === node && Math.abs(cause.atMs - atMs) < 2 * briefMs);
  const runs: IncidentRecord[][] = [];
  const lastRuns = new Map<string | null, IncidentRecord[]>();
  for (const record of brief.filter((each) => each.endedMs !== null && !each.isPlanned && !isExplained(each))) {
    const run = lastRuns.get(record.node);
    if (run !== undefined && record.atMs - (run.at(-1)?.atMs ?? 0) < repeatMs) run.push(record);
    else {
      const next = [record];
      runs.push(next);
      lastRuns.set(record.node, next);
    }
  }
  return runs.flatMap((records): Folded[] => {
    const [first, last] = [records[0], records.at(-1)];
    if (first === undefined || last === undefined || records.length < leastAbsences) return [];
    const series = { id: first.id, atMs: first.atMs, count: records.length };
    return [{ form: 'series', lead: { ...last, series }, records }];
  });
}

/** A crash whose restart has failed is the beginning of that failure, and no incident of its own. */
function failureAfter(crash: IncidentRecord, failures: readonly IncidentRecord[]): IncidentRecord | undefined {
  const { restart, sid = '', series, endedMs } = crash;
  if (restart === undefined || restart.supervisor !== undefined || series !== undefined) return undefined;
  return failures.find(
    ({ id, atMs, services = {} }) => Number(id) > restart.index && atMs <= (endedMs ?? atMs) && sid in services,
  );
}

function isBrief({ kind, endedMs, atMs, proved, services }: IncidentRecord, nowMs: number): boolean {
  return kind === 'node' && proved === undefined && services === undefined && (endedMs ?? nowMs) - atMs < briefMs;
}

/** Returns nothing if it has turned out that a node kept running. Its losses are removed from `nodes`. */
function foldOutage(lead: IncidentRecord, nodes: Map<string, IncidentRecord>): FoldedOutage[] {
  const all = (lead.parts ?? []).flatMap((id) => nodes.get(id) ?? []);
  const folded = (parts: readonly IncidentRecord[], downMs: number | null, isPlanned: boolean): FoldedOutage[] => {
    for (const { id } of parts) nodes.delete(id);
    return [{ form: 'outage', lead, records: [lead, ...parts], downMs, isPlanned }];
  };
  if (lead.isPlanned) return folded(all, lead.stoppedMs ?? null, true);
  if (all.some(({ back, proved, isPlanned }) => back?.hasBooted === false && proved === undefined && !isPlanned))
    return [];
  const stops = all.flatMap((part) => stoppedMs(part, lead) ?? []);
  // The nodes that stopped last are those whose loss is in the log only after the outage. Only they know when.
  const unnoticed = all.filter((part) => !wasNoticed(part, lead));
  const isKnown = unnoticed.length === 0 ? stops.length > 0 : unnoticed.some(({ aliveMs }) => aliveMs !== undefined);
  const downMs = isKnown ? Math.max(...stops) : null;
  const recent = all.filter((part) => !wasNoticed(part, lead) || part.atMs >= (downMs ?? lead.atMs) - sameOutageMs);
  const last = recent.filter((part) => part.back !== undefined && (part.isPlanned || !wasNoticed(part, lead)));
  const isPlanned = last.length > 0 && last.every((part) => part.isPlanned);
  // A node that failed before the others were shut down must not disappear in a note.
  const parts = recent.filter((part) => !isPlanned || part.isPlanned || !hasFailedAlone(part, lead));
  return folded(parts, downMs, isPlanned);
}

/** True if the cluster still worked when the node was lost. Otherwise its loss is in the log only after the outage. */
function wasNoticed({ id }: IncidentRecord, outage: IncidentRecord): boolean {
  return Number(id) < (outage.resumedIndex ?? 0);
}

function hasFailedAlone(part: IncidentRecord, outage: IncidentRecord): boolean {
  return wasNoticed(part, outage) || part.cause !== undefined;
}

/** Returns when a node stopped running resources; null if that is not known. */
export function stoppedMs(part: IncidentRecord, outage: IncidentRecord): number | null {
  const { aliveMs, heardMs, atMs, isPlanned } = part;
  if (!wasNoticed(part, outage)) return aliveMs === undefined ? null : Math.min(aliveMs, atMs);
  return isPlanned ? atMs : Math.min(aliveMs ?? heardMs ?? atMs, outage.atMs);
}

export function isFailed(folded: Folded): boolean {
  if (folded.form !== 'outage') return isFailure(folded.lead);
  const fates = folded.records.flatMap(({ services = {} }) => Object.values(services));
  return !folded.isPlanned || fates.some(({ failure }) => failure !== undefined);
}

/** True if it still has to be acknowledged. A repeat has to be acknowledged again. */
export function isUnseen(folded: Folded): boolean {
  return folded.lead.acknowledged === undefined && isFailed(folded);
}

/** Returns null while it lasts. */
export function endOf({ records }: Folded): number | null {
  let lastMs = 0;
  for (const { endedMs } of records) {
    if (endedMs === null) return null;
    lastMs = Math.max(lastMs, endedMs);
  }
  return lastMs;
}
