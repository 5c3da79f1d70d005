/** Describes the state of a node that has lost the network but still has the heartbeat disk (§2.6). */

import { isHeld } from '../core/fencing/lease.js';
import { isEnforced } from '../core/fencing/watchdog-control.js';
import { isHeardOnDiskOnly, withoutNetworkMs } from '../core/node/heartbeat-disk/exchange.js';
import { isKeptByOption } from '../core/node/heartbeat-disk/grants.js';
import { isComplete, othersView, patience } from '../core/node/heartbeat-disk/isolation.js';
import type { ClusterPart, LocalNode } from '../core/node/local-node.js';
import { hasCurrentView } from '../core/node/members.js';
import type { Problem } from '../core/problem.js';
import { problem, withNext } from '../core/problem.js';
import { nodeName } from '../core/state/electorate.js';
import { mayRun } from '../core/state/service-states.js';
import { durationText, list } from '../core/text.js';
import type { IsolationStatus } from './report.js';
import type { Found } from './warnings/found.js';

/**
 * Returns null if the node is in a view, has no heartbeat disk, or has not yet learned the other nodes' state from it.
 */
export function isolationOf(node: LocalNode, cluster: ClusterPart, nowMs: number): IsolationStatus | null {
  const { isolation, aside, watchdog, lease, times } = cluster;
  if (hasCurrentView(cluster)) return null;
  // An incomplete withdrawal counts only once the leader has accepted it.
  if (isolation.phase === 'withdrawn' && !isComplete(cluster) && isolation.others?.isHolder)
    return { kind: 'stopping', ms: null };
  if (isolation.phase !== 'none') return { kind: isolation.phase, ms: null };
  if (othersView(cluster, nowMs) !== null && aside.state === 'in') {
    if (!isEnforced(watchdog)) return { kind: 'empty', ms: null };
    if (isKeptByOption(node, cluster, cluster.selfId) && !cluster.leaseWatch.isRunningOut)
      return { kind: 'kept', ms: null };
    return { kind: 'waiting', ms: Math.max(0, lease.deadlineMs - lease.leaseMs * (1 - patience) - nowMs) };
  }
  // If too few nodes reach the disk, the lease expires anyway.
  const withoutMs = isHeld(lease, nowMs) && !cluster.leaseWatch.isRunningOut ? withoutNetworkMs(cluster, nowMs) : null;
  // The others may still be forming a view without this node.
  return withoutMs === null || withoutMs < times.budget.rideThroughMs ? null : { kind: 'no-network', ms: withoutMs };
}

export function isolationWarning({ kind, ms }: IsolationStatus): Problem {
  const duration = durationText(ms ?? 0);
  if (kind === 'no-network') {
    return withNext(
      problem(`NO NETWORK between the nodes for ${duration}`, 'check the switches'),
      'The heartbeat disk keeps the resources running, but nothing starts, moves or fails over',
    );
  }
  const fates = {
    empty: 'It runs no resources',
    kept: 'Its resources keep running, and cannot be moved or stopped',
    waiting: `It will stop its resources in ${duration}, so that they can start elsewhere`,
    stopping: 'It is stopping its resources, so that they can start elsewhere',
    withdrawn: 'It has stopped its resources, so that they can start elsewhere',
  };
  return withNext(
    problem('this node is isolated, and the cluster continues without it', 'check its network'),
    fates[kind],
  );
}

/** Returns warnings for the rest of the cluster that an isolated node is alive, and what happens to its resources. */
export function othersIsolated(node: LocalNode, cluster: ClusterPart, nowMs: number): Found[] {
  const { nodes, services } = node.log.committed;
  if (cluster.replica.view === null) return [];
  const lost = Object.values(nodes).filter(({ state }) => state === 'unknown' || state === 'fence');
  return lost.flatMap(({ nodeId, unprotected }) => {
    if (!isHeardOnDiskOnly(cluster, nodeId, nowMs)) return [];
    const isEmpty = !Object.values(services).some((service) => service.nodeId === nodeId && mayRun(service.state));
    const stays = isKeptByOption(node, cluster, nodeId) || unprotected;
    const { needsTime, withdrawn } = cluster.disk.slots.get(nodeId)?.pulse ?? {};
    const left = withdrawn?.unprobed === undefined ? 'its resources' : list(withdrawn.unprobed.sids);
    const releasing = needsTime
      ? `It is still stopping or probing ${left}, and keeps its lease until that succeeds or fails`
      : 'It is releasing its resources, which will start elsewhere soon';
    const fate = isEmpty
      ? 'It runs no resources'
      : stays
        ? 'Its resources keep running there, and cannot be moved or stopped'
        : releasing;
    const name = nodeName(cluster.electorate, nodeId);
    const cause = `${name} is isolated, and reachable only over the heartbeat disk`;
    return { ...withNext(problem(cause, 'check its network'), fate), node: name };
  });
}
