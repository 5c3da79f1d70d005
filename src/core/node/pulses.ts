/**
 * Pulses keep the leases alive while corosync's ring is unstable (§2.5). This file sends and receives them, and lets
 * `links/aside.ts` decide whether this node has to leave the ring.
 */

import { grant, isHeld, noteEcho, stamp } from '../fencing/lease.js';
import {
  type AsideCommand,
  considerRing,
  lateMs,
  type RingSituation,
  recentRestarts,
  restartTakesMs,
} from '../links/aside.js';
import { unwantedIds } from '../links/exclusion.js';
import { forcedStopLeadMs } from '../links/heartbeat-disk.js';
import { largePacketProblems } from '../links/large-packets.js';
import {
  badLinks,
  countedPulses,
  hear,
  isExcludedByOthers,
  type LinkReport,
  missingHere,
  type Pulse,
  presentReports,
  reportsToSend,
} from '../links/links.js';
import { lostHere } from '../links/paths.js';
import { currentConflicts, lineageOf } from '../log/lineage.js';
import { sometimes } from '../marks.js';
import { textsOf } from '../problem.js';
import { contain } from '../protocol/bugs.js';
import { type Effect, notice } from '../protocol/effects.js';
import { isVoter, nodeName, quorumValue, votesOf } from '../state/electorate.js';
import { list } from '../text.js';
import { grantFor, stuckMsOf } from './grants.js';
import { hearLineage, hearRemoved } from './lineage.js';
import { type ClusterPart, hasHeartbeatDisk, type LocalNode } from './local-node.js';
import type { BadLinkWatch } from './memory.js';
import { hearCurrent, offerOf } from './quiet.js';

/**
 * Sends a pulse to every other node, and considers whether this node should be in the ring. It is called once a second.
 * @returns the sequence number of the pulses, see `stamp`
 */
export function attendLinks(node: LocalNode, cluster: ClusterPart, nowMs: number, effects: Effect[]): number {
  const { aside } = cluster;
  const reports = linkReports(cluster, nowMs);
  const seq = sendPulses(node, cluster, reports, nowMs, effects);
  logBadLinks(cluster, reports, nowMs, effects);
  contain({ bugs: node.bugs, nowMs, effects }, 'reporting', 'links', () =>
    logLargePackets(cluster, reports, nowMs, effects),
  );
  if (node.options.isObserving && aside.state === 'in') return seq;
  const command = considerRing(aside, situation(node, cluster, reports, nowMs));
  if (command === null) return seq;
  sometimes('ring-left-or-rejoined');
  notice(effects, 'cluster', 'warn', sentences[command === 'stop' && aside.isRestart ? 'restart' : command]);
  effects.push(
    command === 'stop' ? { type: 'corosync-stop', returns: cluster.aside.returns } : { type: 'corosync-start' },
  );
  return seq;
}

const sentences: Readonly<Record<AsideCommand | 'restart', string>> = {
  stop:
    "corosync cannot form a ring because of this node's bad links: stopping it here, so that the other nodes can continue, " +
    'until the links recover',
  restart:
    'corosync delivers nothing, because large packets are lost between the nodes: restarting it here, so that all nodes ' +
    'fall back to small packets',
  start: 'starting corosync again on this node',
};

function situation(
  node: LocalNode,
  cluster: ClusterPart,
  reports: readonly LinkReport[],
  nowMs: number,
): RingSituation {
  const { selfId, electorate, lease } = cluster;
  const { budget, budgetInput } = cluster.times;
  return {
    selfId,
    connected: cluster.connected,
    deliveredMs: Math.max(quorumValue(electorate, cluster.heartbeats.heardMs) ?? 0, cluster.connectedMs),
    settleMs: budget.rideThroughMs,
    patienceMs: budget.rideThroughMs - (budgetInput.deviceSyncTimeoutMs ?? 0),
    electorate,
    leaseLeftMs: lease.deadlineMs - nowMs,
    handOverMs: hasHeartbeatDisk(node) ? forcedStopLeadMs(lease.leaseMs) : 0,
    isExcludedByOthers: isExcludedByOthers(cluster.links, nowMs),
    reports: cluster.connected || isHeld(lease, nowMs) ? reports : withoutUnlisted(cluster, reports),
    nowMs,
  };
}

/**
 * A voter that is missing from this node's corosync.conf gets no pulses from it, and reports their link as bad. While
 * corosync is stopped, this node cannot learn that the file has been corrected. So once it has no lease to lose, such
 * links do not keep it from rejoining: if the file is still wrong, it leaves the ring again, and waits twice as long.
 */
function withoutUnlisted({ selfId, otherIds }: ClusterPart, reports: readonly LinkReport[]): LinkReport[] {
  return reports.map((report) => {
    if (report.nodeId === selfId || otherIds.includes(report.nodeId)) return report;
    return { ...report, missing: report.missing.filter(({ nodeId }) => nodeId !== selfId) };
  });
}

/**
 * One end of a bad link leaves the ring within this time. If corosync then stays silent for the time a new ring needs,
 * it is hung.
 */
const hungAfterMs = 20_000;

/** Returns the current link reports, this node's own first. */
export function linkReports(cluster: ClusterPart, nowMs: number): LinkReport[] {
  const { links, selfId, otherIds, lease, lrm, connected, aside, replica } = cluster;
  const { budget } = cluster.times;
  const stuckMs = stuckMsOf(cluster, nowMs);
  const isHung = stuckMs > budget.rideThroughMs + hungAfterMs;
  const newVotes = votesOf(cluster.configured, [selfId]);
  const own: { -readonly [Key in keyof LinkReport]: LinkReport[Key] } = {
    nodeId: selfId,
    ageMs: 0,
    inRing: connected,
    hasLease: isHeld(lease, nowMs) && (connected || aside.state !== 'in'),
    services: lrm.mine.size,
    missing: missingHere(links, otherIds, nowMs),
    large: {
      lost: lostHere(links.paths, otherIds),
      isStuck: stuckMs > lateMs,
      restarts: recentRestarts(aside, nowMs),
      mayRestart: lrm.mine.size === 0 || lease.leaseMs >= restartTakesMs(budget.rideThroughMs),
    },
  };
  // Its corosync then needs more votes for a quorum than those of the other nodes do.
  const listsOthers = otherIds.some((nodeId) => !isVoter(cluster.electorate, nodeId));
  if (isHung || listsOthers || !(replica.storing && replica.log.record.valid) || isStranger(cluster, own, nowMs))
    own.cannotVote = true;
  if (newVotes !== votesOf(cluster.electorate, [selfId])) own.newVotes = newVotes;
  return presentReports(links, own, nowMs);
}

/** True if all nodes that this one hears have the log of another cluster, so that none of them counts its vote. */
function isStranger({ replica, otherIds }: ClusterPart, { missing }: LinkReport, nowMs: number): boolean {
  if (replica.conflicts.size === 0) return false;
  const foreignIds = currentConflicts(replica, nowMs).flatMap(({ nodeId, kind }) => (kind === 'foreign' ? nodeId : []));
  const silentIds = missing.flatMap(({ nodeId, pulses }) => (pulses === countedPulses ? nodeId : []));
  return foreignIds.length > 0 && otherIds.every((nodeId) => foreignIds.includes(nodeId) || silentIds.includes(nodeId));
}

/** Returns the sequence number of the pulses, see `stamp`. */
function sendPulses(
  node: LocalNode,
  cluster: ClusterPart,
  reports: readonly LinkReport[],
  nowMs: number,
  effects: Effect[],
): number {
  const { links, otherIds, electorate, grants, lease } = cluster;
  links.sentMs = nowMs;
  links.sent++;
  const { incarnation, bootId } = node.options;
  const number = links.sent;
  // The lease counts from here, before the pulse is sent.
  const seq = stamp(lease, nowMs);
  const version = electorate.version ?? '';
  const reportsFor = reportsToSend(reports, number);
  // Only a node without a lease believes the others (links/aside.ts).
  const unwanted = reports.every(({ hasLease }) => hasLease) ? [] : unwantedIds(reports, electorate);
  const offer = offerOf(node, cluster, nowMs);
  const lineage = lineageOf(cluster.replica);
  for (const toId of links.outdatedIds.size === 0 ? otherIds : new Set([...otherIds, ...links.outdatedIds])) {
    const pulse: Pulse = {
      incarnation,
      bootId,
      number,
      seq,
      electorate: version,
      echo: otherIds.includes(toId) ? (grants.echoes.get(toId) ?? null) : null,
      reports: reportsFor(toId),
      ...offer,
      ...lineage,
    };
    effects.push({ type: 'pulse', toId, pulse: unwanted.includes(toId) ? { ...pulse, isOdd: true } : pulse });
  }
  if (links.outdatedIds.size > 0) links.outdatedIds.clear();
  return seq;
}

/**
 * Handles another node's pulse. For leases, it counts like a heartbeat.
 *
 * This node ignores pulses from nodes that its corosync.conf does not list, and reports of those that are not voters
 * either. A voter may be missing from this node's file only. Corosync then forms no stable ring, and this node has to
 * know of the bad link, because it may be the one that should leave. But a node that was added while corosync is
 * stopped here is unknown: it misses this node's pulses although the link is good.
 */
export function onPulse(
  node: LocalNode,
  cluster: ClusterPart,
  fromId: number,
  pulse: Pulse,
  nowMs: number,
  effects: Effect[],
): void {
  const { links, selfId, otherIds, electorate, lease, grants } = cluster;
  if (!otherIds.includes(fromId)) {
    const isWorking = pulse.reports[0]?.hasLease ?? true;
    if (hearRemoved(cluster, { fromId, lineage: pulse, isCurrent: true, isWorking }, nowMs, effects))
      links.outdatedIds.add(fromId);
    return;
  }
  const isKnown = (id: number): boolean =>
    otherIds.includes(id) || (id !== selfId && electorate.nodes.some(({ nodeId }) => nodeId === id));
  if (hear(links, fromId, pulse, isKnown, nowMs)) hearCurrent(cluster, fromId, pulse, nowMs);
  hearLineage(cluster, { fromId, lineage: pulse, isCurrent: true }, nowMs, effects);
  if (grantFor(node, cluster, { fromId, sender: pulse, path: 'network', nowMs }) !== null)
    grant(grants, fromId, pulse.incarnation, pulse.seq, nowMs);
  if (pulse.echo !== null) noteEcho(lease, fromId, pulse.echo.incarnation, pulse.echo.seq, pulse.electorate);
}

/** A node that has died briefly resembles one with bad links. So only persistent faults are logged. */
const lastingMs = 8_000;

/** Logs once when links go bad, and once when all are good again. */
function logBadLinks(cluster: ClusterPart, reports: readonly LinkReport[], nowMs: number, effects: Effect[]): void {
  const { electorate } = cluster;
  const known: BadLinkWatch = cluster.badLinks;
  const links = badLinks(reports);
  const present = links.length > 0;
  if (present !== known.present) Object.assign(known, { present, sinceMs: nowMs });
  // A node that hears nobody knows nothing about the links of the others.
  if (!present && reports.length === 1) known.sinceMs = nowMs;
  if (present === known.logged || nowMs - known.sinceMs < lastingMs) return;
  known.logged = present;
  if (!present) {
    notice(effects, 'cluster', 'info', 'all links between the nodes are good again');
    return;
  }
  const names = links.map(({ a, b }) => `${nodeName(electorate, a)}-${nodeName(electorate, b)}`);
  notice(effects, 'cluster', 'warn', `packets are being lost between nodes: check the network on ${list(names)}`);
}

/** Logs when links begin to lose large packets, and when all sizes pass again. */
function logLargePackets(
  { links, electorate }: ClusterPart,
  reports: readonly LinkReport[],
  nowMs: number,
  effects: Effect[],
): void {
  const { largeProblem: known } = links;
  const text = textsOf(largePacketProblems(reports, electorate)).join('; ');
  if (text !== known.text) Object.assign(known, { text, sinceMs: nowMs });
  if (text === known.logged || nowMs - known.sinceMs < lastingMs) return;
  known.logged = text;
  if (text === '') notice(effects, 'cluster', 'info', 'large packets pass between all nodes again');
  else notice(effects, 'cluster', 'warn', text);
}
