/** Dates each failover from its node's last sign of life, as its incident does. The log only has the later steps. */

import type { IncidentRecord } from '../incidents/record.js';
import { beginOf } from '../incidents/story.js';
import type { Task } from './tasks.js';

/** @param records oldest first */
export function withFailoverTimes(tasks: readonly Task[], records: readonly IncidentRecord[]): readonly Task[] {
  const losses = records.filter(({ kind }) => kind === 'node');
  return tasks.map((task) => {
    const { kind, from, beganMs } = task;
    if (kind !== 'failover' || beganMs === null) return task;
    const loss = losses.findLast(
      ({ node, atMs, endedMs }) => node === from && atMs <= beganMs && (endedMs ?? beganMs) >= beganMs,
    );
    return loss === undefined ? task : { ...task, beganMs: beginOf(loss) };
  });
}
