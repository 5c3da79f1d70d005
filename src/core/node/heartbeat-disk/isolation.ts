/**
 * A node that is cut off from the network, and still has the pulse disk (§2.6). The leader of the others tells it over the disk
 * that they go on without it. Before its lease ends, the node stops its services, and says so over the disk. The others then
 * start them at once, and no watchdog has to reset it.
 *
 * The word is bound to the view that the node is outside of. Only the leader of that very view may use it. The node starts
 * nothing before it has caught up in a later view, because only then does it know what was committed in the former.
 *
 * An agent that was restarted outside a view may not know all that its predecessor has started. Only the leader can judge that,
 * so the watchdog stays armed, and the others renew the lease once their log has nothing on this node (grants.ts).
 */

import { isEnforced, releaseWatchdog } from '../../fencing/watchdog-control.js';
import { isAboutToReturn } from '../../links/aside.js';
import {
  type DiskPulse,
  forcedStopLeadMs,
  type Isolation,
  type IsolationPhase,
  type Withdrawal,
} from '../../links/heartbeat-disk.js';
import { type BadLink, badLinks } from '../../links/links.js';
import { hasCaughtUp } from '../../log/replica.js';
import { probeAll } from '../../lrm/lrm.js';
import { allStopped, isSomethingRunning } from '../../lrm/report.js';
import { notice } from '../../protocol/effects.js';
import type { ClusterPart, LocalNode, Turn } from '../local-node.js';
import { isInView } from '../members.js';
import { linkReports } from '../pulses.js';
import { hasProbed, runsNothing } from '../shutdown/shutdown.js';

const transitions: Readonly<Record<IsolationPhase, readonly IsolationPhase[]>> = {
  none: ['stopping'],
  stopping: ['withdrawn', 'none'],
  // Somebody may start a service by hand.
  withdrawn: ['none', 'stopping'],
};

/** The word of the leader that it has a view counts for this long. A slow disk may need some seconds. */
const gossipLifeMs = 10_000;

function enter(isolation: Isolation, phase: IsolationPhase): void {
  if (transitions[isolation.phase].includes(phase)) isolation.phase = phase;
}

/**
 * Notes what a pulse on the disk says about views. Only the leader's word counts: nobody else can use the word of this node,
 * and a leader that is not heard probably does not hear this node either.
 */
export function hearOfView(
  node: LocalNode,
  cluster: ClusterPart,
  fromId: number,
  pulse: DiskPulse,
  nowMs: number,
): void {
  const { isolation, selfId } = cluster;
  const { bootId, leads, withdrawn } = pulse;
  if (withdrawn === null) isolation.withdrawn.delete(fromId);
  else isolation.withdrawn.set(fromId, { bootId, ...withdrawn });
  if (leads === null || leads.memberIds.includes(selfId)) return;
  if (leads.epoch <= node.log.record.viewEpoch || leads.epoch < (isolation.others?.epoch ?? 0)) return;
  const mayArrive = leads.targetIds?.includes(selfId) ?? true;
  const isHolder = leads.holderIds?.includes(selfId) ?? false;
  isolation.others = { epoch: leads.epoch, leaderId: fromId, heardMs: nowMs, mayArrive, isHolder };
}

/** Returns the view that the others have without this node, if its leader has confirmed it lately. */
export function othersView({ isolation: { others } }: ClusterPart, nowMs: number): Isolation['others'] {
  return others !== null && nowMs - others.heardMs < gossipLifeMs ? others : null;
}

/** A corosync that hangs never ends the view of its node. Then only the disk shows that the others have a later one. */
export function hasCurrentView({ replica: { view }, isolation: { others } }: ClusterPart): boolean {
  return view !== null && view.epoch > (others?.epoch ?? 0);
}

/** Goes on with the isolation of this node. It is called after every event. */
export function considerIsolation({ node, cluster, nowMs, effects }: Turn): void {
  const { isolation, replica, watchdog, lrm } = cluster;
  // Entering a view is not enough: it may end before this node has a lease, or learns that its resources have failed over.
  if (hasCurrentView(cluster) && hasCaughtUp(replica)) {
    enter(isolation, 'none');
    isolation.others = null;
    isolation.areMovesOver = false;
    return;
  }
  if (isolation.phase === 'none') {
    if (!mustStop(node, cluster, nowMs)) return;
    enter(isolation, 'stopping');
    // The word of this node must not rest on old looks.
    probeAll(lrm);
    const text = 'this node is cut off from the others, which go on without it: its services are stopped here';
    notice(effects, 'node', 'warn', text);
    return;
  }
  if (isolation.phase === 'stopping') {
    const mayBeTarget = lrm.incoming.length > 0 || !cluster.acting.hasKnownAll;
    if (!isolation.areMovesOver && mayBeTarget && isolation.others?.mayArrive === false) {
      isolation.areMovesOver = true;
      probeAll(lrm);
    }
    if (!hasStoppedAll(node, cluster)) return;
    enter(isolation, 'withdrawn');
    const text = cluster.acting.hasKnownAll
      ? 'nothing runs here any more: the others may start what ran here, and this node need not be reset'
      : 'all resources that this agent knows have stopped: this node self-fences unless the leader confirms that there are no others';
    notice(effects, 'node', 'info', text);
  } else if (isSomethingRunning(lrm)) enter(isolation, 'stopping');
  // It may have been armed again meanwhile.
  if (isolation.phase === 'withdrawn' && isEnforced(watchdog) && cluster.acting.hasKnownAll)
    releaseWatchdog(watchdog, effects);
}

/** True if none of the resources in this node's log runs here, and none may arrive. */
function hasStoppedAll(node: LocalNode, cluster: ClusterPart): boolean {
  const { lrm, acting, isolation } = cluster;
  if (!(acting.hasKnownAll || isolation.areMovesOver)) return false;
  return hasProbed(node, cluster) && allStopped(lrm, isolation.areMovesOver);
}

/**
 * The services are stopped when this share of the lease has passed without a renewal. Short faults cost nothing then, and
 * enough time is left for virtual machines to shut down.
 */
export const patience = 1 / 3;
/**
 * The node waits for this share if its corosync is restarting, or if the others may go on granting it leases over a slow disk
 * (`isolated=keep`).
 */
const longPatience = 1 / 2;

/** True if the other nodes have a view without this one, and too little of its lease is left to wait for rejoining. */
function mustStop(node: LocalNode, cluster: ClusterPart, nowMs: number): boolean {
  const { lease, watchdog } = cluster;
  const others = othersView(cluster, nowMs);
  if (others === null) return false;
  // An idle node has nothing to stop and no reset to fear, but the others would wait for the takeover time.
  if (!isEnforced(watchdog) && !(others.isHolder && runsNothing(node))) return false;
  return lease.deadlineMs - nowMs <= stopsWithLeftMs(node, cluster, others.leaderId, nowMs);
}

/**
 * Returns how much of the lease is left when the services are stopped. The better the chance of a return, the longer the node
 * waits, but never beyond the time at which it can still stop them by force.
 */
function stopsWithLeftMs({ log }: LocalNode, cluster: ClusterPart, leaderId: number, nowMs: number): number {
  const { lease, aside, connected, replica } = cluster;
  const lastMs = forcedStopLeadMs(lease.leaseMs);
  if (hasCurrentView(cluster)) return lastMs;
  // While nothing points to a return, a clean shutdown gets a few seconds.
  const earlierMs = 1.5 * lastMs;
  if (aside.state !== 'in') return isAboutToReturn(aside) ? lastMs : earlierMs;
  if (connected && areLinked(cluster, leaderId, nowMs)) return replica.view === null ? lastMs : earlierMs;
  const waits = !connected || log.committed.options.isolated === 'keep';
  return lease.leaseMs * (1 - (waits ? longPatience : patience));
}

/** Do the pulses of this node and of that one arrive at each other? */
function areLinked(cluster: ClusterPart, nodeId: number, nowMs: number): boolean {
  const reports = linkReports(cluster, nowMs);
  const isBad = ({ a, b }: BadLink): boolean => [a, b].includes(nodeId) && [a, b].includes(cluster.selfId);
  return reports.some((report) => report.nodeId === nodeId) && !badLinks(reports).some(isBad);
}

/** True from the moment when this node begins to stop its services until it has caught up in a view again. */
export function isIsolated({ isolation }: ClusterPart): boolean {
  return isolation.phase !== 'none';
}

/** Returns when the services of an isolated node have to be stopped by force; null if there is no need for it. */
export function forcedStopMs(cluster: ClusterPart): number | null {
  return isIsolated(cluster) ? cluster.lease.deadlineMs - forcedStopLeadMs(cluster.lease.leaseMs) : null;
}

/** Returns what this node says about itself on the disk. */
export function withdrawal(node: LocalNode, { isolation, acting }: ClusterPart): DiskPulse['withdrawn'] {
  const { phase, others } = isolation;
  if (phase !== 'withdrawn' || others === null) return null;
  return {
    epoch: others.epoch,
    commitIndex: node.log.record.commitIndex,
    ...(!acting.hasKnownAll && { isArmed: true }),
  };
}

/** Returns the boots that have withdrawn from the present view of this node. */
export function withdrawnFrom(cluster: ClusterPart): Map<number, Withdrawal> {
  const { isolation } = cluster;
  const { view } = cluster.replica;
  if (view === null || isolation.withdrawn.size === 0) return new Map();
  return new Map(
    [...isolation.withdrawn].filter(([nodeId, { epoch }]) => epoch === view.epoch && !isInView(cluster, nodeId)),
  );
}
