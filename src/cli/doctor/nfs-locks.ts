/** Finds the NFS mounts on which the locks of a failed node delay its failover. */

import { type Problem, problem } from '../../core/problem.js';
import { durationText } from '../../core/text.js';
import { lastingLocksProblem } from '../../host/storage/kinds/nfs.js';
import type { NodeStatus } from '../../status/report.js';

/** The lease that holdfast-storage(7) recommends. */
const shortLeaseS = 20;

/**
 * By mount point, how long the locks last where that is longer than fencing takes, milliseconds; infinite if they last
 * until the node has rebooted.
 */
export function slowLocks(nodes: readonly NodeStatus[]): ReadonlyMap<string, number> {
  const slow = new Map<string, number>();
  for (const { storage = [], failover } of nodes) {
    const fencingMs = failover?.fenceDeviceMs ?? failover?.watchdogMs ?? 0;
    for (const { name, locks } of storage) {
      const lockMs = locks === undefined ? 0 : (locks.leaseS ?? Number.POSITIVE_INFINITY) * 1_000;
      if (lockMs > Math.max(fencingMs, slow.get(name) ?? 0)) slow.set(name, lockMs);
    }
  }
  return slow;
}

export function lockProblems(nodes: readonly NodeStatus[]): (readonly ['warning' | 'note', Problem])[] {
  return [...slowLocks(nodes)].map(([place, lockMs]) => {
    if (!Number.isFinite(lockMs)) return ['warning', lastingLocksProblem(place)];
    const cause = `the NFS server of ${place} keeps the locks of a failed node for ${durationText(lockMs)}, which is longer than fencing takes`;
    const lease = lockMs > shortLeaseS * 1_000 ? `, or shorten the server's lease to ${shortLeaseS} s` : '';
    return ['note', problem(cause, `mount it with 'vers=3,nolock' on every node${lease}, see holdfast-storage(7)`)];
  });
}
