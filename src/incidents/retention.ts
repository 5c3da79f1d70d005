/**
 * Decides which records are dropped. The rules depend only on the records and on the date, and a dropped record that
 * comes back by gossip is dropped again, so every node keeps the same ones.
 */

import { type IncidentRecord, isFailure, lastEventMs, subjectOf } from './record.js';

export const keptMs = 365 * 86_400_000;
/** Failures have a limit of their own, because a script may make thousands of changes. */
export const mostKept = { failures: 1_000, others: 3_000 } as const;
/** This many losses of each node, outages of the cluster and double runs outlast all other failures. */
const protectedLosses = 100;

/** @param all oldest first */
export function recordsToDrop(all: readonly IncidentRecord[], nowMs: number): readonly IncidentRecord[] {
  const expired = all.filter(({ atMs, endedMs }) => atMs < nowMs - keptMs && endedMs !== null);
  const dropped = new Set([...expired, ...partsOfOthers(all)]);
  const rest = all.filter((record) => !dropped.has(record));
  const others = rest.filter((record) => !isFailure(record));
  return [...dropped, ...excess(rest.filter(isFailure), mostKept.failures), ...excess(others, mostKept.others)];
}

/** The subject with the most records loses its oldest one first, so whatever repeats displaces only itself. */
function excess(records: readonly IncidentRecord[], limit: number): readonly IncidentRecord[] {
  if (records.length <= limit) return [];
  const newer = new Map<string, number>();
  const ranked = [...records].reverse().map((record) => {
    const subject = subjectOf(record);
    const count = newer.get(subject) ?? 0;
    newer.set(subject, count + 1);
    const isLoss =
      record.kind === 'outage' || record.kind === 'double-run' || (record.proved !== undefined && isFailure(record));
    return { record, rank: isLoss ? count - protectedLosses : count };
  });
  return ranked
    .sort((a, b) => a.rank - b.rank)
    .slice(limit)
    .map(({ record }) => record);
}

/** A node that missed the start of an incident may have opened its own with a later command. */
function partsOfOthers(all: readonly IncidentRecord[]): IncidentRecord[] {
  /** For each lost boot of a node, the last incident so far. */
  const last = new Map<string, IncidentRecord>();
  const byIndex = all
    .filter(({ kind, throughIndex }) => kind === 'node' && throughIndex > 0)
    .sort((a, b) => Number(a.id) - Number(b.id));
  return byIndex.filter((record) => {
    const boot = `${record.node} ${record.bootId}`;
    const whole = last.get(boot);
    const isPart =
      whole !== undefined &&
      Number(record.id) <= whole.throughIndex &&
      (whole.endedMs === null || record.atMs <= lastEventMs(whole));
    if (!isPart) last.set(boot, record);
    return isPart;
  });
}
