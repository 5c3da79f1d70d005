/** The tasks for restarts in place. The log does not have those, so they follow from the incidents. */

import type { IncidentRecord } from '../incidents/record.js';
import type { Task } from './tasks.js';

/** A crash loop must not push the other tasks out of sight. Its incident has the count. */
const mostPerResource = 5;
const mostRestarts = 200;

/**
 * Returns both kinds in the order of `Tasks.list`.
 * @param records oldest first
 */
export function withRestarts(tasks: readonly Task[], records: readonly IncidentRecord[]): readonly Task[] {
  const counts = new Map<string, number>();
  const restarts = [...records].reverse().flatMap((record) => {
    const task = taskOf(record);
    if (task === null) return [];
    const count = (counts.get(task.sid) ?? 0) + 1;
    counts.set(task.sid, count);
    return count > mostPerResource ? [] : task;
  });
  const merged = [...tasks];
  const endOf = ({ endedMs }: Task): number => endedMs ?? Number.POSITIVE_INFINITY;
  // Sorting would reorder the log's own tasks if a clock was set.
  for (const restart of restarts.slice(0, mostRestarts).reverse()) {
    const at = merged.findIndex((task) => endOf(task) <= endOf(restart));
    merged.splice(at < 0 ? merged.length : at, 0, restart);
  }
  return merged;
}

function taskOf({ sid, node, atMs, endedMs, restart }: IncidentRecord): Task | null {
  if (restart === undefined || sid === undefined) return null;
  const { cause, supervisor, runsOn, index } = restart;
  return {
    sid,
    kind: 'restart',
    from: node,
    to: node,
    state: endedMs === null ? 'running' : runsOn === node ? 'done' : 'cancelled',
    detail: supervisor === undefined ? cause : `by ${supervisor}, because ${cause}`,
    beganMs: atMs,
    endedMs,
    index: endedMs === null ? null : index,
    user: null,
  };
}
