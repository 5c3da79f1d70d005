/** Calls the manager at the right times, with its input. The decisions are in `core/manager`. */

import { estimatedLeaseMs } from '../fencing/budget.js';
import type { SilenceReport } from '../fencing/takeover.js';
import { awaitsOverruled } from '../log/lineage.js';
import { committedAfter } from '../log/log.js';
import { loadsOf } from '../log/membership.js';
import { isSettledLeader } from '../log/replica.js';
import { propose } from '../log/replication.js';
import { decideContained, disarmDespite } from '../manager/containment.js';
import type { ManagerInput } from '../manager/input.js';
import { decideNodes } from '../manager/nodes.js';
import { hasThrown } from '../protocol/bugs.js';
import type { Heartbeat } from '../protocol/messages.js';
import type { Command } from '../state/cluster-state.js';
import { withFenceDevices } from './fence-devices/contained.js';
import { foundOffBootIds } from './fence-devices/found-off.js';
import { requiredSilenceMs } from './fence-devices/hearing.js';
import { failedReadingsOf, suspicionsOf } from './fence-devices/suspension.js';
import { isHeardOnDiskOnly } from './heartbeat-disk/exchange.js';
import { withdrawnFrom } from './heartbeat-disk/isolation.js';
import { awaitedNodes } from './heartbeats.js';
import type { ClusterPart, LocalNode, Turn } from './local-node.js';
import { memberIds, reportOf, roleOf } from './members.js';
import type { Managing } from './memory.js';
import { reportsNoDeviceVote } from './quorum-device/vote.js';

/** The shortest time between two rounds. It is shorter after a commit, since one decision often waits for another. */
const roundGapMs = 50;
const roundGapAfterCommitMs = 5;
/** A round takes up to 2 µs for each pending resource. With this gap, the manager uses at most about a tenth of a core. */
const roundGapPerServiceMs = 0.015;
/** Some decisions become due by time alone, such as the next attempt after a failed move. They may be this late. */
const idleGapMs = 5_000;

/**
 * Runs the manager if this node leads. It is called after every event.
 *
 * A round that fails over 10 000 resources takes up to 0.1 s. So it is skipped if the last round decided nothing,
 * nothing was committed since, and the members report the same.
 */
export function manage(turn: Turn): void {
  const { node, cluster, nowMs, effects } = turn;
  const manager: Managing = cluster.manager;
  const leaderId = cluster.replica.view?.leaderId ?? 0;
  if (manager.leader.leaderId !== leaderId) manager.leader.changeLeader(leaderId);
  if (!isSettledLeader(cluster.replica) || awaitsOverruled(cluster.replica, nowMs)) return;
  const { lastRound } = manager;
  const { commitIndex } = node.log.record;
  const sinceMs = nowMs - lastRound.atMs;
  const hasCommit = commitIndex !== lastRound.commitIndex;
  if (sinceMs < roundGapOf(manager, hasCommit)) return;
  const reports = reportsOf(cluster);
  const isSame = !hasCommit && reports !== null && reports === lastRound.reports;
  if (isSame && sinceMs < idleGapMs && nowMs < manager.leader.dueMs && !isFencingDue(turn)) return;
  manager.leader.dueMs = Number.POSITIVE_INFINITY;
  // First, so that a round that throws is not repeated after every event.
  manager.lastRound = { atMs: nowMs, commitIndex, reports };
  const commands = decideContained(node.log.committed, () => managerInput(node, cluster, nowMs), turn);
  if (commands.length === 0) return;
  manager.lastRound = { atMs: nowMs, commitIndex, reports: null };
  const submit = (all: readonly Command[]): boolean =>
    propose(
      cluster.replica,
      all.map((command) => ({ command, origin: null })),
      turn,
      effects,
    );
  // Every later round would stop at the same commands.
  if (!submit(commands) && commands.every(({ type }) => hasThrown(node.bugs, 'command', type)))
    submit(disarmDespite(node.log.committed, () => true));
}

export function roundDueMs({ node, cluster }: Turn): number {
  const { replica, manager } = cluster;
  if (replica.leadership === null) return Number.POSITIVE_INFINITY;
  const { atMs, commitIndex, reports } = manager.lastRound;
  const isBehind = reports === null || commitIndex !== node.log.record.commitIndex || reports !== reportsOf(cluster);
  return isBehind ? atMs : Math.min(atMs + idleGapMs, manager.leader.dueMs);
}

/** A decision about a lost node becomes due by time alone, and must not be late. It needs no placement. */
function isFencingDue({ node, cluster, nowMs }: Turn): boolean {
  const manager: Managing = cluster.manager;
  if (nowMs - manager.nodesCheckedMs < roundGapOf(manager, false) || awaitedNodes(node, cluster).length === 0)
    return false;
  manager.nodesCheckedMs = nowMs;
  return decideNodes(managerInput(node, cluster, nowMs)).length > 0;
}

function roundGapOf({ index }: Managing, hasCommit: boolean): number {
  return Math.max(hasCommit ? roundGapAfterCommitMs : roundGapMs, index.pending.size * roundGapPerServiceMs);
}

/**
 * Returns what the members have reported, as a string that changes whenever the manager may decide something new. Null if one
 * has not reported yet.
 */
function reportsOf(cluster: ClusterPart): string | null {
  const { view } = cluster.replica;
  let reports = `${view?.epoch}`;
  for (const { nodeId } of view?.members ?? []) {
    const heartbeat = reportOf(cluster, nodeId);
    if (heartbeat === null) return null;
    const { lrm, fenceBoundMs } = heartbeat;
    const able = `${lrm.canRun}${lrm.active}${lrm.exposed}${lrm.mode}${lrm.released}${lrm.empty}${fenceBoundMs}`;
    const probes = `${lrm.probedThrough} ${lrm.lookedThrough} ${JSON.stringify(lrm.looking)}`;
    reports += ` ${nodeId} ${lrm.revision} ${probes} ${able}`;
    const answer = cluster.peers.get(nodeId)?.load?.reboot?.answer;
    if (answer !== undefined) reports += ` ${answer.step} ${answer.wait?.kind}`;
  }
  return reports;
}

/** Returns the manager's input. members.ts says whose reports count. */
export function managerInput(node: LocalNode, cluster: ClusterPart, nowMs: number): ManagerInput {
  const { view } = cluster.replica;
  const members = new Map<number, Heartbeat>();
  const newcomers = new Map<number, Heartbeat>();
  const unheard = new Set<number>();
  const silences = new Map<number, SilenceReport[]>();
  for (const nodeId of memberIds(cluster)) {
    const heartbeat = reportOf(cluster, nodeId);
    if (heartbeat === null) {
      unheard.add(nodeId);
      continue;
    }
    (roleOf(node, cluster, nodeId) === 'newcomer' ? newcomers : members).set(nodeId, heartbeat);
    const ageMs = nowMs - (cluster.heartbeats.heardMs.get(nodeId) ?? 0);
    const isDisregarded = heartbeat.stored?.epoch !== heartbeat.epoch || reportsNoDeviceVote(cluster, nodeId);
    for (const report of heartbeat.silences) {
      // Another host had this node id before. The new one's silence says nothing about what the old one granted.
      if (report.nodeId === nodeId) continue;
      const reports = silences.get(report.nodeId) ?? [];
      const { nodeId: _, ...silence } = report;
      reports.push({ fromId: nodeId, ageMs, isDisregarded, ...silence });
      silences.set(report.nodeId, reports);
    }
  }
  const { leader, index } = cluster.manager;
  const { committed, record } = node.log;
  index.follow(committed, record.commitIndex, committedAfter(record, index.logIndex));
  if (leader.epoch !== (view?.epoch ?? 0)) leader.beginView(view?.epoch ?? 0, view?.baseIndex);
  return {
    state: node.log.committed,
    electorate: cluster.electorate,
    index,
    rules: index.rules,
    members,
    newcomers,
    unheard,
    silences,
    withdrawn: withdrawnFrom(cluster),
    onceWithdrawnBootIds: [...cluster.isolation.withdrawn.values()].map(({ bootId }) => bootId),
    isolatedIds: [...cluster.disk.slots.keys()].filter((nodeId) => isHeardOnDiskOnly(cluster, nodeId, nowMs)),
    loads: loadsOf(cluster.peers, nowMs),
    serviceLoads: cluster.heartbeats.serviceLoads,
    leaseMsOf: ({ fenceBoundMs }) => estimatedLeaseMs(cluster.times.budgetInput, fenceBoundMs),
    inRing: node.membership.quorum?.members ?? [],
    witnessIds: cluster.configuration.witnessIds ?? [],
    fenceSilenceMs: withFenceDevices(node, cluster, nowMs, () => requiredSilenceMs(node, cluster), Infinity),
    foundOffBootIds: withFenceDevices(node, cluster, nowMs, () => foundOffBootIds({ node, cluster }), []),
    suspicions: withFenceDevices(node, cluster, nowMs, suspicionsOf, new Map()),
    failedReadings: withFenceDevices(node, cluster, nowMs, failedReadingsOf, new Map()),
    ...(node.log.committed.shutdown && { shutdownAgeMs: nowMs - cluster.shutdownWatch.sinceMs }),
    nowMs,
    leader,
  };
}
