/**
 * The isolation response of a node that has lost the network but still has the heartbeat disk (§2.6). The leader of the
 * others announces over the disk that they continue without it. Before its lease expires, the node stops its resources,
 * and reports that over the disk: the _withdrawal_. The others then start them at once, and the node need not be reset.
 *
 * The withdrawal is bound to the view that the node is outside of, and only the leader of that view may use it. The
 * node starts nothing before it has caught up in a later view, because only then does it know what was committed in the
 * earlier one.
 *
 * A withdrawal may be incomplete. An agent that was restarted outside a view may not know everything that its predecessor
 * started, and a probe of another node's resource may take longer than the lease. Only the leader can check whether that
 * matters, so the watchdog stays armed, and the others renew the lease once their log has nothing on this node
 * (grants.ts).
 *
 * A hand-over may be late, because neither a resource agent nor a probe can be forced. The node then asks for leases for as
 * long as it can still succeed, and withdraws from the resources that it has stopped.
 */

import { isCounting, isEnforced, releaseWatchdog } from '../../fencing/watchdog-control.js';
import { isAboutToReturn } from '../../links/aside.js';
import { type DiskPulse, forcedStopLeadMs, type Isolation, type IsolationPhase } from '../../links/heartbeat-disk.js';
import { type BadLink, badLinks, overdueMs } from '../../links/links.js';
import { forcedIndexOf } from '../../log/log.js';
import { hasCaughtUp } from '../../log/replica.js';
import { cannotStop } from '../../lrm/local-resource.js';
import { type Lrm, mayBeHere, probeAll, probeForArrivals } from '../../lrm/lrm.js';
import { allStopped, isSomethingRunning } from '../../lrm/report.js';
import { isUnanswered } from '../../lrm/request.js';
import { sometimes } from '../../marks.js';
import { notice } from '../../protocol/effects.js';
import type { ServiceRecord } from '../../state/cluster-state.js';
import type { Withdrawal } from '../../state/withdrawal.js';
import { type ClusterPart, isLrmBroken, type LocalNode, type Turn } from '../local-node.js';
import { hasCurrentView, isHolder, isInView } from '../members.js';
import { linkReports } from '../pulses.js';
import { hasProbed } from '../shutdown/shutdown.js';

const transitions: Readonly<Record<IsolationPhase, readonly IsolationPhase[]>> = {
  none: ['stopping'],
  stopping: ['withdrawn', 'none'],
  // A resource may be started manually.
  withdrawn: ['none', 'stopping'],
};

/** The leader's announcement of its view counts for this long. A slow disk may need a few seconds. */
const gossipLifeMs = 10_000;

/** A withdrawal lists at most this many pending probes, so that it fits into a slot. */
const mostUnprobed = 8;

/** Every operation has a timeout. This ends the wait for one that outlives it, and for probes that keep failing. */
const longestLateMs = 600_000;

function enter(isolation: Isolation, phase: IsolationPhase): void {
  if (transitions[isolation.phase].includes(phase)) isolation.phase = phase;
}

/**
 * Records what a pulse on the disk says about views. Only the leader's announcement counts: no other node can use this
 * node's withdrawal, and a leader that is not heard probably does not hear this node either.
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
  const forcedIndex = Math.max(pulse.forcedIndex ?? 0, forcedIndexOf(node.log));
  isolation.others = { epoch: leads.epoch, leaderId: fromId, heardMs: nowMs, forcedIndex, mayArrive, isHolder };
}

/** Returns the view that the others have without this node, if its leader has confirmed it recently. */
export function othersView({ isolation: { others } }: ClusterPart, nowMs: number): Isolation['others'] {
  return others !== null && nowMs - others.heardMs < gossipLifeMs ? others : null;
}

/** Advances this node's isolation response. It is called after every event. */
export function considerIsolation({ node, cluster, nowMs, effects }: Turn): void {
  const { isolation, replica, watchdog, lrm } = cluster;
  // A forced view supersedes that of the absent nodes, although its epoch may be lower.
  if (isolation.others !== null && isolation.others.forcedIndex < forcedIndexOf(node.log)) isolation.others = null;
  // Entering a view is not enough: it may end before this node has a lease, or learns that its resources have failed over.
  if (hasCurrentView(cluster) && hasCaughtUp(replica)) {
    enter(isolation, 'none');
    isolation.others = null;
    isolation.areMovesOver = false;
    isolation.unprobed = [];
    isolation.late = null;
    return;
  }
  if (isolation.phase === 'none') {
    if (!mustStop(node, cluster, nowMs)) return;
    enter(isolation, 'stopping');
    sometimes('hand-over-begun');
    // The withdrawal must not rest on stale probes.
    probeAll(lrm);
    const text = 'this node is isolated, and the others continue without it: stopping its resources';
    notice(effects, 'node', 'warn', text);
    return;
  }
  if (isolation.phase === 'stopping') {
    const mayBeTarget = lrm.incoming.length > 0 || !cluster.acting.hasKnownAll;
    if (!isolation.areMovesOver && mayBeTarget && isolation.others?.mayArrive === false) {
      isolation.areMovesOver = true;
      probeForArrivals(lrm);
    }
    if (!hasStoppedAll(node, cluster)) {
      // The others need time to answer before the stops are forced, which may fail too.
      const leadMs = forcedStopLeadMs(cluster.lease.leaseMs);
      const forcedMs = cluster.lease.deadlineMs - leadMs;
      if (nowMs >= forcedMs - leadMs && isEnforced(watchdog)) isolation.late ??= { sinceMs: nowMs, forcedMs };
      return;
    }
    enter(isolation, 'withdrawn');
    sometimes('withdrawn');
    isolation.late = null;
    isolation.unprobed = [...lrm.unknown];
    const text =
      isComplete(cluster) || !isCounting(watchdog)
        ? 'this node has released its resources, so they can start elsewhere and it need not be reset'
        : 'all resources known to this agent have stopped: this node will self-fence unless the leader confirms that there are no others';
    notice(effects, 'node', 'info', text);
  } else if (isSomethingRunning(lrm)) enter(isolation, 'stopping');
  isolation.unprobed = isolation.unprobed.filter((sid) => lrm.unknown.has(sid));
  // It may have been armed again meanwhile.
  if (isolation.phase === 'withdrawn' && isEnforced(watchdog) && isComplete(cluster))
    releaseWatchdog(watchdog, effects);
}

/** True if this node's withdrawal covers every resource, so that it needs neither a lease nor its watchdog. */
export function isComplete({ acting, isolation }: ClusterPart): boolean {
  return acting.hasKnownAll && isolation.unprobed.length === 0;
}

/**
 * True if none of the resources in this node's log runs here, and none may arrive. A few others may be unprobed, or any
 * number on an idle node, where no reset would ever end the wait for them.
 */
function hasStoppedAll(node: LocalNode, cluster: ClusterPart): boolean {
  const { lrm, isolation } = cluster;
  if (!knowsWhatMayRun(node, cluster) || arrivingIn(cluster).length > 0) return false;
  if (lrm.unknown.size > mostUnprobed && isEnforced(cluster.watchdog)) return false;
  const areForeign = [...lrm.unknown].every((sid) => isForeignProbe(node, lrm, sid));
  return areForeign && allStopped(lrm, isolation.areMovesOver, lrm.unknown.size);
}

function knowsWhatMayRun(node: LocalNode, { lrm, acting, isolation }: ClusterPart): boolean {
  if (!isolation.areMovesOver && !acting.hasKnownAll) return false;
  return !isLrmBroken(node) && lrm.index >= node.log.record.commitIndex;
}

/** Returns the VMs that a migration may still deliver. */
function arrivingIn({ lrm, isolation }: ClusterPart): readonly ServiceRecord[] {
  return isolation.areMovesOver ? [] : lrm.incoming;
}

function isForeignProbe({ log }: LocalNode, lrm: Lrm, sid: string): boolean {
  const resource = log.committed.services[sid];
  return lrm.unknown.has(sid) && resource !== undefined && !mayBeHere(lrm, resource);
}

/** Returns the resources that are not known to be stopped here, or on which an operation may change that. */
function unstoppedIn({ present, operations }: Lrm): string[] {
  const busy = [...operations.values()].flatMap(({ sid, operation }) => (operation === 'monitor' ? [] : sid));
  return [...new Set([...present, ...busy])];
}

/**
 * True if the hand-over is late, and waits for a resource that this node has not given up on, or for the hand-over of a
 * migration's source. Once only a reset can end what is left, the lease is allowed to expire.
 */
export function needsTime(node: LocalNode, cluster: ClusterPart, nowMs: number): boolean {
  const { isolation, lrm, lease } = cluster;
  const { late } = isolation;
  if (late === null || nowMs - late.sinceMs >= longestLateMs || isLrmBroken(node)) return false;
  // From when the lease would have expired, no failover may wait for an unrelated resource.
  if (nowMs >= late.forcedMs + forcedStopLeadMs(lease.leaseMs) && holdsBackFailover(node, cluster)) return false;
  if (awaitsSource(cluster, nowMs)) return true;
  return unstoppedIn(lrm).some((sid) => {
    const local = lrm.resources.get(sid);
    if (local === undefined || local.awaitsLog || cannotStop(local) || isUnanswered(local.request)) return false;
    return lrm.unknown.size > mostUnprobed || !isForeignProbe(node, lrm, sid);
  });
}

/** True if a VM may still arrive from a node that is outside the view too, and that is handing over or has done so. */
function awaitsSource(cluster: ClusterPart, nowMs: number): boolean {
  const hasWithdrawn = (nodeId: number | null): boolean => cluster.isolation.withdrawn.has(nodeId ?? 0);
  return arrivingIn(cluster).some(({ nodeId }) => isHandingOver(cluster, nodeId, nowMs) || hasWithdrawn(nodeId));
}

/** True if this node has stopped a resource that should run, and cannot release it before all others. */
function holdsBackFailover(node: LocalNode, cluster: ClusterPart): boolean {
  const { mine, present } = cluster.lrm;
  const isDown = [...mine.values()].some(({ sid, requested }) => requested === 'started' && !present.has(sid));
  return isDown && leftByLateHandOver(node, cluster) === null;
}

/**
 * Returns the resources that a late hand-over has to exclude from its withdrawal; null if it cannot withdraw from the others.
 * The leader takes a withdrawal that covers all of a node's own resources for a proof that it runs nothing, so there is none
 * while anything else is known to run here.
 */
function leftByLateHandOver(node: LocalNode, cluster: ClusterPart): string[] | null {
  const { isolation, lrm } = cluster;
  if (isolation.late === null) return null;
  // A probe that has found such a VM stopped may be outdated at any moment.
  const arriving = new Set(arrivingIn(cluster).map(({ sid }) => sid));
  const left = [...new Set([...unstoppedIn(lrm), ...arriving])];
  const areListable = left.every((sid) => lrm.mine.has(sid) || arriving.has(sid) || isForeignProbe(node, lrm, sid));
  return knowsWhatMayRun(node, cluster) && areListable && left.length <= mostUnprobed ? left : null;
}

/**
 * The resources are stopped when this share of the lease has passed without a renewal. Short faults then cost nothing,
 * and VMs still have enough time to shut down.
 */
export const patience = 1 / 3;
/**
 * The node waits for this share if its corosync is restarting, or if the others may keep granting it leases over a slow
 * disk (`isolated=keep`).
 */
const longPatience = 1 / 2;
/**
 * However short the lease, a hand-over begins with this much of it left. It may be late or incomplete, and then needs a
 * grant: the others read the slot within a second, and four writes at the pace of short-lease.ts carry their answer.
 */
const answerMs = 2_500;

/** True if the other nodes have a view without this one, and too little of its lease is left to wait for rejoining. */
function mustStop(node: LocalNode, cluster: ClusterPart, nowMs: number): boolean {
  const { lease, watchdog } = cluster;
  const others = othersView(cluster, nowMs);
  if (others === null) return false;
  // An idle node has nothing to stop and would not be reset, but the others would wait for the takeover time.
  // A restarted agent withdraws from the resources that it knows.
  const isIdle = hasProbed(node, cluster) && allStopped(cluster.lrm, cluster.isolation.areMovesOver);
  const isAwaited = others.isHolder && isIdle;
  // Under `isolated=keep` its lease never runs low, even if it has nothing to keep.
  if (isAwaited && node.log.committed.options.isolated === 'keep' && !isHolder(node, cluster, cluster.selfId))
    return true;
  if (!isEnforced(watchdog) && !isAwaited) return false;
  return lease.deadlineMs - nowMs <= Math.max(answerMs, stopsWithLeftMs(node, cluster, others.leaderId, nowMs));
}

/**
 * Returns how much of the lease is left when the resources are stopped. The better the chance of rejoining, the longer
 * the node waits, but never so long that it can no longer force-stop them.
 */
function stopsWithLeftMs({ log }: LocalNode, cluster: ClusterPart, leaderId: number, nowMs: number): number {
  const { lease, aside, connected, replica } = cluster;
  const lastMs = forcedStopLeadMs(lease.leaseMs);
  if (hasCurrentView(cluster)) return lastMs;
  // While there is no sign of a recovery, a clean shutdown gets a few seconds.
  const earlierMs = 1.5 * lastMs;
  if (aside.state !== 'in') return isAboutToReturn(aside) ? lastMs : earlierMs;
  if (connected && areLinked(cluster, leaderId, nowMs)) return replica.view === null ? lastMs : earlierMs;
  const waits = !connected || log.committed.options.isolated === 'keep';
  return lease.leaseMs * (1 - (waits ? longPatience : patience));
}

/** Do pulses pass in both directions between this node and that one? */
function areLinked(cluster: ClusterPart, nodeId: number, nowMs: number): boolean {
  // Reports show a cut only after seconds, which the source of a migration needs to cancel it within a short lease.
  const silentMs = nowMs - (cluster.links.heard.get(nodeId)?.atMs ?? 0);
  if (cluster.lrm.incoming.length > 0 && silentMs > Math.max(overdueMs, cluster.lease.leaseMs * patience)) return false;
  const reports = linkReports(cluster, nowMs);
  const isBad = ({ a, b }: BadLink): boolean => [a, b].includes(nodeId) && [a, b].includes(cluster.selfId);
  return reports.some((report) => report.nodeId === nodeId) && !badLinks(reports).some(isBad);
}

/** True from when this node begins to stop its resources until it has caught up in a view again. */
export function isIsolated({ isolation }: ClusterPart): boolean {
  return isolation.phase !== 'none';
}

/**
 * True if that node is outside this node's view, and says in its slot that it is stopping its resources. A slot keeps its
 * content when its node loses the disk, so it counts only for a lease.
 */
export function isHandingOver(cluster: ClusterPart, nodeId: number | null, nowMs: number): boolean {
  const slot = cluster.disk.slots.get(nodeId ?? 0);
  if (slot?.pulse.isHandingOver !== true || slot.atMs === null) return false;
  return nowMs - slot.atMs < cluster.lease.leaseMs && !isInView(cluster, nodeId);
}

/** Returns when the resources of an isolated node have to be force-stopped; null if there is no need. */
export function forcedStopMs(cluster: ClusterPart): number | null {
  const { isolation, lease } = cluster;
  return isIsolated(cluster) ? (isolation.late?.forcedMs ?? lease.deadlineMs - forcedStopLeadMs(lease.leaseMs)) : null;
}

/** Returns what this node reports about itself on the disk. */
export function withdrawal(node: LocalNode, cluster: ClusterPart): DiskPulse['withdrawn'] {
  const { phase, others } = cluster.isolation;
  const unprobed = phase === 'withdrawn' ? cluster.isolation.unprobed : leftByLateHandOver(node, cluster);
  if (unprobed === null || others === null) return null;
  const { record, committed } = node.log;
  const { commitIndex } = record;
  const addedIndexOf = (sid: string): number => committed.services[sid]?.addedIndex ?? 1;
  const oldestFirst = [...unprobed].sort((a, b) => addedIndexOf(a) - addedIndexOf(b));
  const indexBefore = (sid?: string): number =>
    sid === undefined ? commitIndex : Math.min(commitIndex, addedIndexOf(sid) - 1);
  // It does not vouch for anything that is as new as the first probe that no longer fits into the list.
  const listed = { sids: oldestFirst.slice(0, mostUnprobed), commitIndex: indexBefore(oldestFirst[mostUnprobed]) };
  return {
    epoch: others.epoch,
    commitIndex: indexBefore(oldestFirst[0]),
    ...(phase === 'withdrawn' && !isComplete(cluster) && { isArmed: true }),
    ...(unprobed.length > 0 && { unprobed: listed }),
  };
}

/** Returns the boots that have withdrawn from this node's current view. */
export function withdrawnFrom(cluster: ClusterPart): Map<number, Withdrawal> {
  const { isolation } = cluster;
  const { view } = cluster.replica;
  if (view === null || isolation.withdrawn.size === 0) return new Map();
  return new Map(
    [...isolation.withdrawn].filter(([nodeId, { epoch }]) => epoch === view.epoch && !isInView(cluster, nodeId)),
  );
}
