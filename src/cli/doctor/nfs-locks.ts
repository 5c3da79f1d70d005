/** Finds the NFS mounts on which the locks of a failed node delay its failover. */

import { type Problem, problem } from '../../core/problem.js';
import { durationText } from '../../core/text.js';
import { lastingLocksProblem } from '../../host/storage/kinds/nfs.js';
import type { NodeStatus } from '../../status/report.js';
import { slowLocks } from '../../status/verdicts/failure.js';

/** The lease that holdfast-storage(7) recommends. */
const shortLeaseS = 20;

export function lockProblems(nodes: readonly NodeStatus[]): (readonly ['warning' | 'note', Problem])[] {
  return slowLocks(nodes).map(({ place, ms: lockMs }) => {
    if (lockMs === null) return ['warning', lastingLocksProblem(place)];
    const cause = `the NFS server of ${place} keeps the locks of a failed node for ${durationText(lockMs)}, which is longer than fencing takes`;
    const lease = lockMs > shortLeaseS * 1_000 ? `, or shorten the server's lease to ${shortLeaseS} s` : '';
    return ['note', problem(cause, `mount it with 'vers=3,nolock' on every node${lease}, see holdfast-storage(7)`)];
  });
}
