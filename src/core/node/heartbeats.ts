/** Heartbeats: when this node sends one, what it contains, and how a received one is handled. */

import { grant, isHeld, noteDelivery, noteEcho, silenceMs, stamp } from '../fencing/lease.js';
import { neededSilenceMs } from '../fencing/takeover.js';
import { isExposed, isUsable } from '../fencing/watchdog-control.js';
import { protocolOf } from '../log/compatibility.js';
import { holdsQuorum, wantsNewView } from '../log/device-views.js';
import { lineageOf } from '../log/lineage.js';
import { heard } from '../log/membership.js';
import { expireHold, proveHold } from '../log/quorum-hold.js';
import { onRepeated } from '../log/replication.js';
import { resyncFieldsOf } from '../log/resync.js';
import { delayedEpoch } from '../log/saving.js';
import { duplicatesOf, newsOf, probedThroughOf, probingOf, reprobedThroughOf, revisionOf } from '../lrm/report.js';
import { reportsOfBugs } from '../protocol/bugs.js';
import type { Heartbeat, LrmReport, NodeReport } from '../protocol/messages.js';
import { isWaitedFor, limits, provedDead } from '../state/cluster-state.js';
import { fingerprint, hasDevice, votersOf } from '../state/electorate.js';
import { provingLevels } from '../state/fence-devices.js';
import { withFenceDevices } from './fence-devices/contained.js';
import { requiredSilenceMs, unheardMs } from './fence-devices/hearing.js';
import { grantFor } from './grants.js';
import { leadershipFieldsOf, leadsLast } from './leads-last.js';
import { type ClusterPart, isLrmBroken, type LocalNode, type Turn } from './local-node.js';
import { isHolder, isIdleWitness, isInView, isMissing, isWitness } from './members.js';
import type { Heartbeats, SentHeartbeat } from './memory.js';
import { echoesOf, skipHeartbeat } from './quiet.js';
import { confirmAfterGap } from './quorum-device/confirmation.js';
import { noteWaiver, waiveEchoes } from './quorum-device/lease.js';
import { lacksDeviceVote } from './quorum-device/vote.js';
import { recentResets } from './shutdown/earlier-resets.js';
import { isLeaving, isReleased, lrmMode, runsNothing } from './shutdown/shutdown.js';
import { effectiveMsOf } from './times.js';

export const heartbeatMs = 1_000;

/** The others date a report by its arrival, so an older one is not repeated. The agent makes one every ten seconds. */
const repeatReportMs = 15_000;

/**
 * Returns the shortest time between two heartbeats. Only the first one in a view is sent at once, because leases depend
 * on it. When all nodes have news, each handles those of all others, so the work grows with the square of their number.
 */
function heartbeatGapMs({ peers }: ClusterPart): number {
  return Math.min(Math.max(10, peers.size ** 2 / 4), heartbeatMs / 2);
}

/** Sends a heartbeat if one is due. It is called after every event. */
export function sendHeartbeat({ node, cluster, nowMs, effects }: Turn): void {
  if (!cluster.peers.has(cluster.selfId)) return;
  const heartbeats: Heartbeats = cluster.heartbeats;
  const { last, report } = heartbeats;
  const epoch = cluster.replica.view?.epoch ?? 0;
  const sinceMs = nowMs - last.atMs;
  const facts = urgentFacts(node, cluster, epoch, nowMs);
  const hasChanged = facts.some((fact, i) => fact !== last.facts[i]);
  if (hasChanged || isTakeoverDue(node, cluster, nowMs, sinceMs)) heartbeats.isDue = true;
  const isFirstInView = epoch !== last.epoch;
  if (!isFirstInView && sinceMs < (heartbeats.isDue ? heartbeatGapMs(cluster) : heartbeatMs)) return;
  // The manager waits for the first heartbeat of each member, and then needs the capacity of their nodes.
  const isRepeated = isFirstInView && nowMs - heartbeats.reportMs < repeatReportMs;
  const load = isRepeated || report !== last.report ? report : null;
  const message = heartbeat(node, cluster, load, nowMs);
  if (!heartbeats.isDue && skipHeartbeat(node, cluster, message, nowMs)) return;
  heartbeats.isDue = false;
  const awaitsNone = message.silences.length === 0;
  heartbeats.last = { atMs: nowMs, sentMs: nowMs, message, epoch, facts, report, awaitsNone };
  effects.push({ type: 'send', message });
}

export function untilHeartbeatMs({ last }: Heartbeats, nowMs: number): number {
  return last.atMs + heartbeatMs - nowMs;
}

/** Makes the periodic heartbeat due now. */
export function hastenHeartbeat(heartbeats: Heartbeats, nowMs: number): void {
  heartbeats.last.atMs = nowMs - heartbeatMs;
}

/** Keeps the agent's new report for the next heartbeat. */
export function onReport(heartbeats: Heartbeats, report: NodeReport, nowMs: number): void {
  heartbeats.report = report;
  heartbeats.reportMs = nowMs;
}

/** Returns the facts that the others should hear at once when they change. */
function urgentFacts(node: LocalNode, cluster: ClusterPart, epoch: number, nowMs: number): SentHeartbeat['facts'] {
  const { lrm, replica, watchdog, electorate } = cluster;
  return [
    isLrmBroken(node) || revisionOf(lrm),
    epoch,
    replica.conflicts.size,
    node.bugs.recent.size,
    replica.storing,
    replica.stored?.valid,
    delayedEpoch(replica, nowMs),
    electorate.version,
    leadsLast(node, cluster),
    cluster.configuration.deviceIsVoting,
    canRun(node, cluster),
    watchdog.state === 'armed',
    isExposed(watchdog, effectiveMsOf(cluster.times), nowMs),
    cluster.acting.standing === 'active',
    node.shutdown?.kind,
    isReleased(node, cluster),
    cluster.heartbeats.report?.inquiry?.asked?.id,
    cluster.heartbeats.report?.inquiry?.replies.at(-1)?.id,
  ];
}

/**
 * Has this node's silence towards a lost node become long enough since its last heartbeat? The leader waits to hear
 * that, so that it can declare the lost node fenced.
 */
function isTakeoverDue(node: LocalNode, cluster: ClusterPart, nowMs: number, sinceMs: number): boolean {
  if (cluster.replica.view === null || cluster.heartbeats.last.awaitsNone) return false;
  return Object.values(node.log.committed.nodes).some(({ nodeId, fenceBoundMs }) => {
    const isJustDue = (dueSinceMs: number): boolean => dueSinceMs >= 0 && dueSinceMs < sinceMs;
    const silentMs = silenceTowards(cluster, nodeId, nowMs);
    const isTakeover = isJustDue(silentMs - neededSilenceMs(cluster.electorate, fenceBoundMs));
    const isPowerOffDue = (): boolean =>
      isJustDue(Math.min(silentMs, unheardMs(node, cluster, nodeId, nowMs)) - requiredSilenceMs(node, cluster));
    const isPowerFenced =
      node.log.committed.fenceDevices !== undefined && withFenceDevices(node, cluster, nowMs, isPowerOffDue, false);
    return (isTakeover || isPowerFenced) && isMissing(node, cluster, nodeId);
  });
}

/** With a quorum device, silence counts only while this node has held quorum, see `neededSilenceMs`, and since the last waiver. */
function silenceTowards({ grants, electorate, replica }: ClusterPart, nodeId: number, nowMs: number): number {
  const sinceMs = hasDevice(electorate) ? Math.max(replica.hold.sinceMs ?? nowMs, grants.waivedMs.get(nodeId) ?? 0) : 0;
  return silenceMs(grants, nodeId, nowMs, sinceMs);
}

/**
 * Returns the silence since a node has left this node's ring. An agent that was frozen may have yet to learn of a ring in
 * which that node has waived its echo. So the silence lies between two heartbeats, which corosync delivers in order: the
 * last one of that node, which dates its last waiver, and the last one of this node that has come back.
 */
function silenceAcrossRings(cluster: ClusterPart, nodeId: number): { acrossRingsMs?: number } {
  const { grants, electorate, replica, heartbeats } = cluster;
  const leftMs = replica.hold.apartSinceMs.get(nodeId);
  if (leftMs === undefined || !hasDevice(electorate)) return {};
  const sinceMs = Math.max(leftMs, heartbeats.heardMs.get(nodeId) ?? 0);
  return { acrossRingsMs: silenceMs(grants, nodeId, replica.hold.provedMs, sinceMs) };
}

/**
 * Returns the lost nodes that the leader may declare fenced once they have been silent for long enough. A node that is
 * proved dead, or that runs nothing, is not waited for, so it may be away for months at no cost to the others. If
 * waiting proves nothing, because it had no watchdog, only its fence devices can prove it dead.
 */
export function awaitedNodes(node: LocalNode, cluster: ClusterPart): number[] {
  if (cluster.replica.view === null) return [];
  const { committed } = node.log;
  const lost = Object.values(committed.nodes).filter(({ nodeId, bootId, unprotected }) => {
    if (!isMissing(node, cluster, nodeId) || provedDead(committed, nodeId, bootId)) return false;
    return !unprotected || provingLevels(committed, nodeId, bootId).length > 0;
  });
  const isReplaced = (nodeId: number): boolean => isInView(cluster, nodeId) && isWaitedFor(committed, nodeId);
  return lost.map(({ nodeId }) => nodeId).filter((nodeId) => isHolder(node, cluster, nodeId) || isReplaced(nodeId));
}

/** May the manager assign resources to this node? */
function canRun(node: LocalNode, cluster: ClusterPart): boolean {
  const { refusal, watchdog, selfId } = cluster;
  if (isWitness(cluster, selfId) || lacksDeviceVote(node, cluster)) return false;
  if (isLrmBroken(node) || node.log.halt !== null) return false;
  const disarmed = node.log.committed.disarm?.phase === 'disarmed';
  return refusal === null && node.shutdown === null && !disarmed && !watchdog.declaredFenced && isUsable(watchdog);
}

/** Returns a label for how well the watchdog protects this node now. */
export function protectionOf({ options }: LocalNode, cluster: ClusterPart): string {
  if (isIdleWitness(cluster)) return 'not needed (witness)';
  if (options.isObserving) return 'not needed (observing)';
  return isUsable(cluster.watchdog) ? (cluster.watchdog.label ?? options.protectionLabel) : 'UNPROTECTED (no watchdog)';
}

function heartbeat(node: LocalNode, cluster: ClusterPart, load: NodeReport | null, nowMs: number): Heartbeat {
  const { replica, lease } = cluster;
  const resets = recentResets(node, nowMs);
  return {
    type: 'heartbeat',
    incarnation: node.options.incarnation,
    bootId: node.options.bootId,
    protocol: replica.protocol,
    logVersion: node.log.version,
    fenceBoundMs: cluster.times.boundMs,
    protection: protectionOf(node, cluster),
    // The lease counts from here, before the heartbeat is sent.
    seq: stamp(lease, nowMs),
    epoch: replica.view?.epoch ?? 0,
    enteredEpoch: node.log.record.enteredEpoch,
    commitIndex: node.log.record.commitIndex,
    storing: replica.storing,
    electorate: cluster.electorate.version ?? '',
    configured: fingerprint(cluster.configured),
    stored: replica.stored,
    echoes: echoesOf(cluster, nowMs),
    silences: awaitedNodes(node, cluster).map((nodeId) => ({
      nodeId,
      silenceMs: silenceTowards(cluster, nodeId, nowMs),
      unheardMs: withFenceDevices(node, cluster, nowMs, () => unheardMs(node, cluster, nodeId, nowMs), 0),
      ...silenceAcrossRings(cluster, nodeId),
    })),
    lrm: lrmReport(node, cluster, nowMs),
    load,
    // Spreads come last: V8 adds every field that follows one by a slow path.
    ...(node.options.vmUuid !== undefined && { vmUuid: node.options.vmUuid }),
    ...(replica.slowSaveMs > 0 && { slowSaveMs: replica.slowSaveMs }),
    ...leadershipFieldsOf(node, cluster),
    ...lineageOf(replica),
    ...resyncFieldsOf(replica),
    ...(node.bugs.recent.size > 0 && { bugs: reportsOfBugs(node.bugs) }),
    ...(cluster.configuration.deviceIsVoting ? { deviceIsVoting: true } : {}),
    ...apartOf(cluster, nowMs),
    ...(wantsNewView(replica, cluster.electorate) && { wantsNewView: true }),
    ...(resets.length > 0 ? { resetFor: resets.map(({ sid }) => sid) } : {}),
  };
}

function apartOf({ electorate, replica }: ClusterPart, nowMs: number): Pick<Heartbeat, 'apart'> {
  const { apartSinceMs } = replica.hold;
  if (!hasDevice(electorate) || apartSinceMs.size === 0) return {};
  return { apart: [...apartSinceMs].map(([nodeId, sinceMs]) => ({ nodeId, ms: Math.floor(nowMs - sinceMs) })) };
}

/** What was last reported about probes is still true. Results are not repeated, since the manager would act on them. */
function staleResourceReport({ peers, selfId }: ClusterPart) {
  const { strays = [], remains = [], probedThrough = -1, lookedThrough = -1 } = peers.get(selfId)?.heartbeat?.lrm ?? {};
  return { results: [], strays, remains, probedThrough, lookedThrough, revision: 0 };
}

function resourceReport(cluster: ClusterPart) {
  const { lrm } = cluster;
  const { results, strays, remains, unseen, down, delays } = newsOf(lrm, cluster.acting.standing);
  const looking = probingOf(lrm);
  return {
    results,
    strays,
    probedThrough: probedThroughOf(lrm),
    lookedThrough: reprobedThroughOf(lrm),
    revision: revisionOf(lrm),
    ...(remains.length > 0 ? { remains } : {}),
    ...(unseen.length > 0 ? { unseen } : {}),
    ...(down.length > 0 ? { down } : {}),
    ...duplicatesOf(lrm),
    ...delays,
    ...(lrm.overdue > 0 && { overdue: lrm.overdue }),
    ...(looking === null ? {} : { looking }),
  };
}

function lrmReport(node: LocalNode, cluster: ClusterPart, nowMs: number): LrmReport {
  const { watchdog } = cluster;
  return {
    canRun: canRun(node, cluster),
    active: watchdog.state === 'armed' && isHeld(cluster.lease, nowMs),
    exposed: isExposed(watchdog, effectiveMsOf(cluster.times), nowMs),
    mode: lrmMode(node, cluster),
    leaving: isLeaving(node),
    empty: runsNothing(node),
    released: isReleased(node, cluster),
    migratesLive: node.options.migratesLive,
    ...(node.end === null ? {} : { isEnded: true }),
    ...(cluster.fencedBoot.phase === 'awaiting-reboot' && { awaitsReboot: true }),
    ...(isLrmBroken(node) ? staleResourceReport(cluster) : resourceReport(cluster)),
  };
}

/** The loads of deleted resources are dropped only when there are too many. */
function noteLoads({ log }: LocalNode, { serviceLoads }: Heartbeats, { load }: Heartbeat): void {
  if (load === null) return;
  for (const service of load.services) serviceLoads.set(service.sid, service);
  if (serviceLoads.size <= limits.services) return;
  for (const sid of serviceLoads.keys()) if (log.committed.services[sid] === undefined) serviceLoads.delete(sid);
}

/** Handles the heartbeat of a node, which may be this one. */
export function onHeartbeat(turn: Turn, fromId: number, heartbeat: Heartbeat): void {
  const { node, cluster, nowMs, effects } = turn;
  const { replica, grants, lease, selfId } = cluster;
  const heartbeats: Heartbeats = cluster.heartbeats;
  heartbeats.heardMs.set(fromId, nowMs);
  cluster.quiet.deliveredMs = nowMs;
  replica.protocols.set(fromId, protocolOf(heartbeat));
  if (heard(cluster.peers, fromId, heartbeat, nowMs)) heartbeats.isDue = true;
  if (replica.conflicts.has(fromId)) return;
  onRepeated(replica, fromId, heartbeat, turn, effects);
  noteLoads(node, heartbeats, heartbeat);
  if (grantFor(node, cluster, { fromId, sender: heartbeat, path: 'network', nowMs }) !== null) {
    if (grants.echoes.get(fromId)?.incarnation !== heartbeat.incarnation) heartbeats.isDue = true;
    grant(grants, fromId, heartbeat.incarnation, heartbeat.seq, nowMs);
  }
  if (fromId === selfId) onOwnHeartbeat(turn, heartbeat);
  else noteWaiver(node, cluster, fromId, heartbeat, nowMs);
  const echo = heartbeat.echoes.find(({ nodeId }) => nodeId === selfId);
  if (echo === undefined) return;
  noteEcho(lease, fromId, echo.incarnation, echo.seq, heartbeat.electorate);
  confirmAfterGap(cluster, fromId, heartbeat, echo);
}

/** Must be called before an event is handled, see `expireHold`. */
export function watchHold({ replica, times, lease }: ClusterPart, nowMs: number): void {
  const { hold, view, enteredMs } = replica;
  // Longer timeouts prolong both a stale vote and the time for a new ring, and the others wait for neither.
  const gapMs = times.budget.rideThroughMs - 2 * lease.excessMs;
  expireHold(hold, { epoch: view?.epoch ?? 0, enteredMs }, gapMs, nowMs);
}

/** Corosync has delivered a heartbeat of this node, which proves that this node has quorum if its ring has (quorum-hold.ts). */
export function onOwnHeartbeat(turn: Turn, heartbeat: Heartbeat): void {
  const { node, cluster, nowMs } = turn;
  const { lease, replica, electorate } = cluster;
  const sentMs = noteDelivery(lease, heartbeat.incarnation, heartbeat.seq);
  const present = node.membership.quorum?.members ?? [];
  if (sentMs === null || !holdsQuorum(electorate, present, turn)) return;
  const inView = replica.view?.isEstablished === true && replica.view.epoch === heartbeat.epoch;
  const absentIds = votersOf(electorate)
    .map(({ nodeId }) => nodeId)
    .filter((nodeId) => !present.includes(nodeId));
  proveHold(replica.hold, sentMs, inView ? heartbeat.epoch : 0, absentIds, nowMs);
  waiveEchoes(cluster, heartbeat, nowMs);
}
