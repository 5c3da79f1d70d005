/**
 * The work that follows an event, or becomes due with time. A tick comes every second, and runs the parts that are due.
 *
 * The parts depend on each other. So after news, and for as long as one of them is waiting for something, the node is
 * _busy_: all parts run after every event, and it ticks four times a second.
 *
 * Invariant: a part that is not due has nothing to do. The simulator checks that, and reports `derived-stale`.
 */

import { isHeld } from '../fencing/lease.js';
import { yieldIfSuperseded } from '../log/forced-quorum.js';
import { lastIndex } from '../log/log.js';
import { isInquorate } from '../log/membership.js';
import { leaveView } from '../log/replica.js';
import { considerResync } from '../log/resync.js';
import { considerView } from '../log/view-change.js';
import { contain, expireBugs } from '../protocol/bugs.js';
import { act, followElectorate, watchLease } from './acting.js';
import { raiseClusterVersion, versionDueMs } from './cluster-version.js';
import { reconfigure } from './configuration.js';
import { actWithoutLrm, restartIfBroken, withLrm } from './containment.js';
import { checkDevices } from './fence-devices/checks.js';
import { isPinging } from './fence-devices/contained.js';
import { readSilentNodes } from './fence-devices/found-off.js';
import { continuePowerCycles } from './fence-devices/power-cycles.js';
import { watchLostVms } from './fence-devices/suspension.js';
import { resetIfFenced } from './fenced-boot.js';
import { limitEchoes } from './grants.js';
import { considerIsolation } from './heartbeat-disk/isolation.js';
import { sendHeartbeat } from './heartbeats.js';
import { noteFitness } from './leads-last.js';
import { noteProvisional } from './lineage.js';
import type { ClusterPart, LocalNode, Turn } from './local-node.js';
import { manage, roundDueMs } from './manager-turn.js';
import { noteProgress } from './progress.js';
import { followsDeviceVote } from './quorum-device/vote.js';
import { logRisks, risksDueMs } from './risks.js';
import { reliesOnDisk } from './short-lease.js';
import { followClusterShutdown } from './shutdown/cluster-shutdown.js';
import { resetIfUnstoppable } from './shutdown/self-reset.js';
import { followTimes } from './times.js';

export interface Part {
  readonly name: string;
  readonly run: (turn: Turn) => unknown;
  /** When it next has work, unless news comes first. */
  readonly dueMs: (turn: Turn) => number;
  /** True while it waits for something that must not be noticed a second late. */
  readonly isWaiting?: (node: LocalNode, cluster: ClusterPart, nowMs: number) => boolean;
  /** Nothing about it is urgent, so no event runs it but a tick. */
  readonly isForTicks?: true;
}

const always = (): number => 0;

function whenever(applies: (turn: Turn) => boolean): Part['dueMs'] {
  return (turn) => (applies(turn) ? 0 : Number.POSITIVE_INFINITY);
}

const withFenceDevices = whenever(({ node }) => node.log.committed.fenceDevices !== undefined);

/** They run in this order. Each comment explains the position of its row. */
export const parts: readonly Part[] = [
  // First: all others read the view or the electorate.
  {
    name: 'view',
    run: updateView,
    dueMs: always,
    isWaiting: ({ log: { record } }, { replica }) =>
      replica.view?.epoch !== record.enteredEpoch || lastIndex(record) !== record.commitIndex,
  },
  // Before the heartbeat, which carries them. It reads the progress that the previous step has noted.
  { name: 'echoes', run: ({ node, cluster, nowMs }) => limitEchoes(node, cluster, nowMs), dueMs: always },
  // Before the power cycles and the resources, which read how long the cluster has been stalled.
  { name: 'progress', run: noteProgress, dueMs: always },
  // Before the manager, which reads the age of the shutdown, and the resources. It reads the progress.
  {
    name: 'cluster shutdown',
    run: (turn) => withLrm(turn, followClusterShutdown),
    dueMs: whenever(({ node }) => node.log.committed.shutdown !== undefined),
    isWaiting: ({ log }) => log.committed.shutdown?.phase === 'stopping',
  },
  // These two come before the manager, which uses what they have found.
  {
    name: 'power readings',
    run: (turn) => contain(turn, 'fence-devices', 'readings', readSilentNodes),
    dueMs: withFenceDevices,
    isWaiting: isPinging,
  },
  {
    name: 'hypervisors',
    run: (turn) => contain(turn, 'fence-devices', 'hypervisors', watchLostVms),
    dueMs: withFenceDevices,
  },
  // These five propose only while nothing awaits its commit (`isSettledLeader`), so their order is their priority. A new
  // cluster needs its version before the manager's first decision.
  {
    name: 'votes',
    run: (turn) => contain(turn, 'manager', 'votes', reconfigure),
    dueMs: whenever(({ cluster }) => cluster.replica.leadership !== null || cluster.electorate.isForced === true),
  },
  {
    name: 'cluster version',
    run: (turn) => contain(turn, 'manager', 'cluster version', raiseClusterVersion),
    dueMs: versionDueMs,
  },
  {
    name: 'manager',
    run: (turn) => contain(turn, 'manager', 'proposals', manage),
    dueMs: roundDueMs,
    isWaiting: (_node, { heartbeats }) => !heartbeats.last.awaitsNone,
  },
  {
    name: 'power cycles',
    run: (turn) => contain(turn, 'fence-devices', 'power cycles', continuePowerCycles),
    dueMs: whenever(hasPowerCycles),
  },
  {
    name: 'device checks',
    run: (turn) => contain(turn, 'fence-devices', 'checks', checkDevices),
    dueMs: withFenceDevices,
  },
  // After those five, whose exceptions it counts, and before the heartbeat.
  { name: 'fitness', run: (turn) => contain(turn, 'reporting', 'fitness', noteFitness), dueMs: always },
  // Before the lease: it sets its length, which must stay within the registered fence bound (§2.3).
  { name: 'times', run: followTimes, dueMs: always },
  // Before the resources, which read the deadline of the renewed lease.
  {
    name: 'lease',
    run: watchLease,
    dueMs: always,
    isWaiting: (node, cluster, nowMs) => !isHeld(cluster.lease, nowMs) || reliesOnDisk(node, cluster, nowMs),
  },
  // Before the resources, of which none starts once `declaredFenced` is set.
  { name: 'fenced boot', run: resetIfFenced, dueMs: whenever(({ cluster }) => cluster.fencedBoot.sinceMs !== null) },
  {
    name: 'resources and heartbeat',
    run: actAndReport,
    dueMs: always,
    isWaiting: ({ shutdown, end }) => shutdown !== null || end !== null,
  },
  {
    name: 'resync',
    run: (turn) => considerResync(turn.cluster.replica, turn, turn.effects),
    dueMs: always,
    isForTicks: true,
  },
  { name: 'risks', run: (turn) => contain(turn, 'reporting', 'risks', logRisks), dueMs: risksDueMs, isForTicks: true },
  {
    name: 'bugs',
    run: followBugs,
    dueMs: whenever(({ bugs }) => bugs.recent.size + bugs.broken.size > 0),
    isForTicks: true,
  },
];

/** Follow-up work from an event is done by then, since all gaps between two turns of the same work are shorter. */
const followUpMs = 400;
const waits = parts.flatMap(({ isWaiting }) => isWaiting ?? []);

export function isBusy(node: LocalNode, cluster: ClusterPart, nowMs: number): boolean {
  return nowMs - cluster.newsMs <= followUpMs || waits.some((isWaiting) => isWaiting(node, cluster, nowMs));
}

export function runParts(turn: Turn, isTick: boolean): void {
  const { node, cluster, nowMs } = turn;
  // A part that has thrown may not know when it is due.
  const areAllDue = isBusy(node, cluster, nowMs) || node.bugs.recent.size > 0;
  for (const { run, dueMs, isForTicks } of parts) {
    if ((isTick || !isForTicks) && (areAllDue || dueMs(turn) <= nowMs)) run(turn);
  }
}

/** Leaves a view that this node must not stay in, updates who votes and who has to echo, and advances a view change. */
function updateView(turn: Turn): void {
  const { node, cluster, effects } = turn;
  // A view may begin before a new agent has heard from corosync's quorum service, which has a socket of its own.
  const hasNoQuorum = node.membership.quorum !== null && isInquorate(node.membership);
  if (hasNoQuorum && !followsDeviceVote(node, cluster)) leaveView(cluster.replica);
  yieldIfSuperseded(cluster.replica, effects);
  noteProvisional(turn);
  // It reads the view that is left after the checks above.
  followElectorate(turn);
  considerView(cluster.replica, turn, effects);
}

function actAndReport(turn: Turn): void {
  if (withLrm(turn, reportWithLrm)) return;
  actWithoutLrm(turn);
  sendHeartbeat(turn);
}

function reportWithLrm(turn: Turn): void {
  // No later call depends on it. It reads the LRM's resources as the previous `act` has left them.
  resetIfUnstoppable(turn);
  // Before `act`, which derives the standing and the need for the watchdog from the phase of the isolation.
  considerIsolation(turn);
  act(turn);
  // Last: it reports the bound from `followTimes`, and the state of the LRM and the watchdog from `act`.
  sendHeartbeat(turn);
}

function followBugs(turn: Turn): void {
  expireBugs(turn.bugs, turn.node.log.halt !== null, turn.nowMs);
  restartIfBroken(turn);
}

/** A power cycle outlasts the removal of its devices. */
function hasPowerCycles({ node, cluster: { power } }: Turn): boolean {
  const { fenceDevices, nodes } = node.log.committed;
  if (power.jobs.size + power.powerOns.size > 0 || fenceDevices !== undefined) return true;
  return Object.values(nodes).some((each) => each.power !== undefined);
}
