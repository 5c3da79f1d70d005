import { isCounting } from '../fencing/watchdog-control.js';
import { setAside } from '../log/archiving.js';
import { currentConflicts, noteOverruled } from '../log/lineage.js';
import { forcedIndexOf } from '../log/log.js';
import { type Problem, problem } from '../problem.js';
import { isQuorum } from '../state/electorate.js';
import type { ClusterPart, Turn } from './local-node.js';
import { memberIds } from './members.js';
import { stalledAfterMs } from './progress.js';

/** Returns why an operator may not set this node's log aside now; null if that is safe. */
export function whyNotSetAside(
  { replica, watchdog, configured, progress }: ClusterPart,
  nowMs: number,
): Problem | null {
  if (currentConflicts(replica, nowMs).length === 0)
    return problem('this node hears no node with another log', 'start the nodes whose log you want to keep first');
  if (replica.view !== null && progress.stalledMs < stalledAfterMs && isQuorum(configured, memberIds({ replica })))
    return problem(
      'a working majority of the cluster has the log of this node',
      "run this on the nodes that 'holdfast status' names",
    );
  if (isCounting(watchdog))
    return problem('this node may be running resources of its log', 'stop them first, or reboot it');
  return replica.storing ? null : problem('this node cannot write the archive', 'repair its disk first');
}

export function onSetAside({ cluster, nowMs, effects }: Turn): void {
  const { replica } = cluster;
  if (whyNotSetAside(cluster, nowMs) !== null) return;
  const fork = currentConflicts(replica, nowMs).find(({ kind }) => kind !== 'foreign');
  // The other side waits for this forced log until it hears that it is void.
  if (fork?.lineage.contests)
    noteOverruled(replica, { afterIndex: fork.lineage.forcedIndex ?? 0, throughIndex: forcedIndexOf(replica.log) });
  setAside(replica, fork === undefined ? 'foreign' : 'forked', effects);
}
