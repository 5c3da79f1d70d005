/** This node's local duties: it watches its lease, arms its watchdog, and runs its resources. */

import { renew, renewalLateMs, slowRenewalMs } from '../fencing/lease.js';
import { controlWatchdog, isEnforced, noteGuard, type WatchdogNeed } from '../fencing/watchdog-control.js';
import { excessMs } from '../log/device-views.js';
import { isSuperseded } from '../log/forced-quorum.js';
import { committedAfter } from '../log/log.js';
import { electorateOf, hasCaughtUp } from '../log/replica.js';
import { handleDuplicates, hearOfDuplicates, type PeerReport } from '../lrm/duplicates.js';
import { follow } from '../lrm/follow.js';
import { forgetRuns, notePausedOnError, type Permission, probeForeign, trustLog } from '../lrm/lrm.js';
import { reconcile } from '../lrm/reconcile.js';
import { allStopped, needsProtection } from '../lrm/report.js';
import { sometimes } from '../marks.js';
import { notice } from '../protocol/effects.js';
import type { LrmReport } from '../protocol/messages.js';
import { isShutDown } from '../state/cluster-shutdown.js';
import { isFenced, type ServiceRecord } from '../state/cluster-state.js';
import { mayBeReset } from './fenced-boot.js';
import { forcedStopMs, isHandingOver } from './heartbeat-disk/isolation.js';
import { type ClusterPart, hasHeartbeatDisk, type LocalNode, type Turn } from './local-node.js';
import { isInView, reportOf } from './members.js';
import type { Acting, LeaseWatch } from './memory.js';
import { echoersOf } from './quorum-device/lease.js';
import { prepareEnd } from './shutdown/agent-end.js';
import { beforeLeaseEndsMs, shutdownDeadlineMs } from './shutdown/cluster-shutdown.js';
import { hasProbed, isEnding, isLeaving, prepareShutdown, runsNothing } from './shutdown/shutdown.js';
import { isBoundKnown, standingOf } from './standing.js';
import { effectiveMsOf } from './times.js';

/**
 * Only a shutdown cannot wait for the end of every stall before it stops a requirement. It outlasts those that the cluster
 * ends by itself: a ring that is forming, and the loss of large packets, which takes up to a minute to work around.
 */
const shutdownStallMs = 70_000;

/**
 * The target of a move counts as ready for this long after its heartbeat. No node can reboot within that time (§2.4).
 */
const readyMs = 2_500;

/** A node that has had no view for this long was absent. An ordinary view change is much shorter. */
const absenceMs = 3_000;

/** A late renewal is logged only when this little of the lease is left. Until then, it is usually still renewed. */
const nearEndMs = 10_000;

/** Updates who votes, and who has to echo. */
export function followElectorate(turn: Turn): void {
  const { cluster } = turn;
  cluster.electorate = electorateOf(cluster.replica, turn);
  cluster.lease.excessMs = excessMs(cluster.replica, turn);
  cluster.lease.echoerIds = echoersOf(turn);
}

export function renewLease(node: LocalNode, cluster: ClusterPart): void {
  const fenced = isFenced(node.log.committed, cluster.selfId, node.options.bootId);
  if (!fenced && !isSuperseded(cluster.replica)) renew(cluster.lease, cluster.electorate);
}

/**
 * Extends the lease. If it is not renewed in time, the reason is written to disk now, since there may be no time for
 * that when the lease expires.
 */
export function watchLease(turn: Turn): void {
  const { node, cluster, nowMs, effects } = turn;
  const { lease, watchdog } = cluster;
  const watch: LeaseWatch = cluster.leaseWatch;
  renewLease(node, cluster);
  const armed = isEnforced(watchdog);
  const lateMs = hasHeartbeatDisk(node) ? slowRenewalMs(lease) : renewalLateMs;
  const isLate = lease.deadlineMs > 0 && nowMs - lease.echoedMs > lateMs;
  if (isLate && !watch.isRunningOut && armed) effects.push({ type: 'last-words' });
  watch.isRunningOut = isLate;
  const remainingMs = lease.deadlineMs - nowMs;
  const isNearEnd = isLate && armed && remainingMs <= nearEndMs;
  if (isNearEnd === watch.isNearEnd) return;
  watch.isNearEnd = isNearEnd;
  if (!isNearEnd) {
    if (armed) sometimes('lease-saved');
    // The lease may also have expired, or may no longer be enforced.
    if (armed) notice(effects, 'lease', 'info', 'the lease was renewed');
    return;
  }
  sometimes('lease-near-end');
  const inS = Math.max(0, Math.round(remainingMs / 1_000));
  const text = `this node will be reset in ${inS} s because ${whyNotRenewed(turn)}`;
  notice(effects, 'lease', 'error', text, { remainingMs });
}

function whyNotRenewed({ cluster, quorate, nowMs }: Turn): string {
  const { heartbeats, selfId, aside } = cluster;
  if (aside.state !== 'in') return 'its links are bad, and it has left the ring so that the other nodes can continue';
  if (!quorate) return 'this node has no quorum';
  const silent = nowMs - (heartbeats.heardMs.get(selfId) ?? 0) > renewalLateMs / 2;
  return silent ? 'corosync delivers no messages, not even its own' : 'too few nodes acknowledge its heartbeats';
}

/** Brings this node's watchdog and resources in line with the committed state. It is called after every event. */
export function act(turn: Turn): void {
  const { node, cluster, nowMs, effects } = turn;
  const { lrm, watchdog, replica } = cluster;
  const acting: Acting = cluster.acting;
  const state = node.log.committed;
  const { record } = node.log;
  follow(lrm, state, record.commitIndex, committedAfter(record, lrm.index));
  probeAfterAbsence(turn);
  const caughtUp = hasCaughtUp(replica) && !mayBeReset(cluster);
  // A log that has the fencing of this boot also has everything that the boot was given.
  if (caughtUp || watchdog.declaredFenced) trustLog(lrm);
  if (caughtUp) {
    acting.hasKnownAll = true;
    acting.knownAllSinceMs ??= nowMs;
  }
  const hasWithdrawn = cluster.isolation.phase === 'withdrawn';
  const hasStoppedAll = cluster.shutdownWatch.stopsAll && runsNothing(node);
  // Without its watchdog this node may be declared fenced, so what it has seen running gives it no right to restart that.
  if (hasStoppedAll && isEnforced(watchdog)) forgetRuns(lrm);
  if (!isEnding(node) && node.end?.hasLeftWatchdog !== true) {
    const need: WatchdogNeed = {
      effectiveMs: effectiveMsOf(cluster.times),
      leaseMs: cluster.lease.leaseMs,
      leaseDeadlineMs: cluster.lease.deadlineMs,
      needed: needsProtection(lrm) && !hasWithdrawn && !hasStoppedAll,
      mayArm: cluster.refusal === null && isBoundKnown(node, cluster) && !hasWithdrawn,
      certain: hasStoppedAll || (caughtUp && turn.quorate && hasProbed(node, cluster)),
      disarmed: node.log.committed.disarm?.phase === 'disarmed',
      isShutDown: isShutDown(state),
      nowMs,
    };
    controlWatchdog(watchdog, need, effects);
  }
  noteGuard(watchdog, needsProtection(lrm) && !allStopped(lrm, cluster.isolation.areMovesOver), nowMs);
  acting.standing = standingOf(node, cluster, nowMs);
  const permission: Permission = {
    standing: acting.standing,
    forcedStopMs: forcedStopMs(cluster) ?? beforeLeaseEndsMs(cluster),
    shutdownDeadlineMs: shutdownDeadlineMs(node, cluster),
    isAwaited: (service) => isAwaited(cluster, service, nowMs),
    isTargetLost: ({ targetId, targetBootId }) =>
      targetId === null || cluster.peers.get(targetId)?.heartbeat?.bootId !== targetBootId,
    isInView: (nodeId) => isInView(cluster, nodeId),
    peerReports: () => peerReports(cluster).map(({ report }) => report),
    isHandingOver: (nodeId) => isHandingOver(cluster, nodeId, nowMs),
    isExpectedInView: (nodeId) =>
      replica.view === null && node.membership.quorum?.members.includes(nodeId ?? 0) === true,
    // Unlike the others, a leaving node may stop resources between two views.
    isOrderManaged:
      acting.standing === 'leaving'
        ? turn.quorate && cluster.progress.stalledMs < shutdownStallMs
        : caughtUp && acting.standing !== 'isolated',
    isLeaving: isLeaving(node),
    isDraining: isLeaving(node) || isShutDown(state) || state.nodes[cluster.selfId]?.maintenance === true,
  };
  for (const service of lrm.incoming) if (isHalted(cluster, service)) notePausedOnError(lrm, service);
  hearOfDuplicates(lrm, peerReports(cluster, mentionsCopies), permission);
  reconcile(lrm, permission, nowMs, effects);
  handleDuplicates(lrm, permission, nowMs, effects);
  prepareShutdown(turn);
  prepareEnd(turn);
}

/**
 * Outside a view, a node does not probe the resources of the others, so it may have missed one that was started here
 * manually. Its first heartbeat in the next view already lists the probes as pending, which makes a failover wait for
 * them.
 */
function probeAfterAbsence({ node, cluster, nowMs }: Turn): void {
  if (cluster.replica.view === null) return;
  const acting: Acting = cluster.acting;
  // A node that is going down must not retract its report that it runs nothing.
  if (nowMs - acting.inViewMs > absenceMs && node.shutdown === null) probeForeign(cluster.lrm);
  acting.inViewMs = nowMs;
}

function mentionsCopies({ copies, confirmed }: LrmReport): boolean {
  return (copies ?? confirmed) !== undefined;
}

/** Returns the reports that the other members have sent in this view. */
function peerReports(cluster: ClusterPart, isWanted: (report: LrmReport) => boolean = () => true): PeerReport[] {
  const reports: PeerReport[] = [];
  for (const { nodeId, heartbeat } of cluster.peers.values()) {
    if (heartbeat === null || !isWanted(heartbeat.lrm)) continue;
    if (nodeId !== cluster.selfId && reportOf(cluster, nodeId) !== null)
      reports.push({ nodeId, incarnation: heartbeat.incarnation, report: heartbeat.lrm });
  }
  return reports;
}

/** Is the resource paused on an I/O error on the node that it is leaving? That node cannot be asked later. */
function isHalted({ peers }: ClusterPart, { sid, nodeId }: ServiceRecord): boolean {
  const host = nodeId === null ? undefined : peers.get(nodeId);
  const hasLeftSo = host?.heartbeat?.lrm.results.some((result) => result.sid === sid && result.isHalted) ?? false;
  return hasLeftSo || (host?.load?.supplies?.halted?.includes(sid) ?? false);
}

/** Has the target of a migration just reported, in this view, that it is protected and waiting for the resource? */
function isAwaited(cluster: ClusterPart, service: ServiceRecord, nowMs: number): boolean {
  const target = service.targetId === null ? undefined : cluster.peers.get(service.targetId);
  if (target === undefined || nowMs - target.heardMs > readyMs) return false;
  const heartbeat = reportOf(cluster, target.nodeId);
  if (heartbeat === null || heartbeat.bootId !== service.targetBootId) return false;
  return heartbeat.lrm.results.some(
    (result) => result.sid === service.sid && result.uid === service.uid && result.outcome === 'ready',
  );
}
