/**
 * What follows from corosync's configuration: the votes, the times, and whether resources may run on such a cluster at
 * all. The second half of this file makes the electorate in the log follow a configuration change.
 */

import { assert } from '../errors.js';
import { takeoverMs } from '../fencing/budget.js';
import { newGrants, newLease } from '../fencing/lease.js';
import { isCounting, newWatchdogControl } from '../fencing/watchdog-control.js';
import { newAside } from '../links/aside.js';
import { newDiskLinks, newIsolation } from '../links/heartbeat-disk.js';
import { newLinks } from '../links/links.js';
import { isPeerLeaseOnly } from '../log/membership.js';
import { inheritHold } from '../log/quorum-hold.js';
import { isSettledLeader, type Leadership, newReplica } from '../log/replica.js';
import { propose, storedIndex } from '../log/replication.js';
import { dropSolitaryLog } from '../log/solitary.js';
import { canStore, mayGoDown } from '../log/usable-votes.js';
import { newLrm, setWitness } from '../lrm/lrm.js';
import { sometimes } from '../marks.js';
import { type Problem, problem } from '../problem.js';
import { type Effect, notice } from '../protocol/effects.js';
import { newNames } from '../state/apply/rename.js';
import { holdersOf, provedDead } from '../state/cluster-state.js';
import {
  deviceTimeoutMs,
  type Electorate,
  fingerprint,
  hasDevice,
  nodeName,
  sameVotes,
  type Voter,
  votesOf,
} from '../state/electorate.js';
import { attendanceOf } from './attendance.js';
import { newDeviceChecks, newHearing, newPowerMemory } from './fence-devices/memory.js';
import type { ClusterPart, Configuration, LocalNode, Turn } from './local-node.js';
import { isHolder, isWitness } from './members.js';
import {
  newActing,
  newBadLinkWatch,
  newFencedBoot,
  newHeartbeats,
  newLeaseWatch,
  newManaging,
  newProgress,
  newQuiet,
  newRiskWatch,
  newShutdownWatch,
  newTimes,
} from './memory.js';
import { budgetInputOf, deviceTimesOf, earlierBoundMs, setBudget } from './times.js';

export function onConfiguration(node: LocalNode, configuration: Configuration, effects: Effect[]): void {
  const { options } = node;
  const configured = configuredVotes(configuration);
  // The watchdog stays armed for a moment after the last resource, and its state must not be lost.
  const isIdle = node.cluster === null || !isCounting(node.cluster.watchdog);
  if (dropSolitaryLog(node.log, configured, configuration.localNodeId, options.bootId, effects)) {
    assert(isIdle, 'this host has joined a cluster while its watchdog was armed');
    node.cluster = null;
    notice(
      effects,
      'cluster',
      'info',
      'this host is now part of a cluster, and drops the empty state that it had alone',
      { hasJoined: true },
    );
  }
  const otherIds = configured.nodes.map(({ nodeId }) => nodeId).filter((id) => id !== configuration.localNodeId);
  const electorate = node.log.electorate ?? configured;
  const isSelfWitness = isWitness({ configuration }, configuration.localNodeId);
  const refusal = (isSelfWitness ? null : options.refusal) ?? refusalOf(configuration)?.text ?? null;
  const before = node.cluster?.refusal ?? null;
  if (node.cluster !== null) {
    const { selfId } = node.cluster;
    // This node would forget what it has granted, entered and started under its old id.
    assert(
      selfId === configuration.localNodeId,
      `corosync has changed the id of this node from ${selfId} to ${configuration.localNodeId}`,
    );
    Object.assign(node.cluster, { configuration, configured, otherIds, electorate, refusal });
  } else {
    node.cluster = newClusterPart(node, { configuration, configured, otherIds, electorate, refusal });
    if (options.inheritedHold) inheritHold(node.cluster.replica.hold, options.inheritedHold, node.log.record.viewEpoch);
    if (options.watchdog?.active) {
      const text =
        'a previous agent left the watchdog armed, so this node will be reset unless it gets a lease in time';
      notice(effects, 'watchdog', 'warn', text);
    }
  }
  if (isSelfWitness && !node.cluster.lrm.isWitness)
    notice(effects, 'cluster', 'info', 'this node is a witness: it votes, but runs no resources and needs no watchdog');
  setWitness(node.cluster.lrm, isSelfWitness);
  const { deviceVotes, deviceIsVoting = false } = configuration;
  node.membership.counted = deviceVotes > 0 ? { ...configured, deviceVotes: deviceIsVoting ? deviceVotes : 0 } : null;
  const { lacksPulses = false } = node.cluster.times.budgetInput;
  setBudget(node.cluster.times, budgetInputOf(node, configuration, lacksPulses), effects);
  if (refusal !== null && refusal !== before && !options.isObserving) {
    notice(effects, 'watchdog', 'error', `nothing is started on this node: ${refusal}`);
  }
}

/**
 * Returns the votes in corosync's configuration. Its expected votes may be lower than the total, but two quorums would
 * then not always share a node. So the total is used.
 */
function configuredVotes(configuration: Configuration): Electorate {
  const { nodes, deviceVotes } = configuration;
  const votes = nodes.reduce((sum, node) => sum + node.votes, deviceVotes);
  const expectedVotes = Math.max(configuration.expectedVotes, votes);
  if (deviceVotes === 0) return { nodes, expectedVotes };
  const { deviceTimeoutMs, deviceSyncTimeoutMs } = deviceTimesOf(configuration);
  return { nodes, expectedVotes, deviceVotes, deviceTimeoutMs: deviceTimeoutMs + deviceSyncTimeoutMs };
}

type Derived = Pick<ClusterPart, 'configuration' | 'configured' | 'otherIds' | 'electorate' | 'refusal'>;

function newClusterPart(node: LocalNode, derived: Derived): ClusterPart {
  const { incarnation, bootId, startedMs } = node.options;
  const selfId = derived.configuration.localNodeId;
  const times = newTimes(
    budgetInputOf(node, derived.configuration, false),
    earlierBoundMs(node, selfId),
    node.log.record.bound,
    startedMs,
  );
  // V8 gives every object that begins with a spread and then gains a key a shape of its own, which slows down each access.
  return {
    selfId,
    ...derived,
    electorateChange: null,
    steadySinceMs: new Map(),
    connected: node.options.aside === null,
    connectedMs: 0,
    newsMs: 0,
    peers: new Map(),
    replica: newReplica(selfId, incarnation, node.log, node.options.protocol, node.bugs),
    lease: newLease(selfId, incarnation, times.budget.leaseMs),
    grants: newGrants(startedMs),
    watchdog: newWatchdogControl(node.options.watchdog?.active ?? false),
    links: newLinks(startedMs),
    aside: newAside(node.options.aside?.returns ?? null, startedMs),
    disk: newDiskLinks(),
    isolation: newIsolation(),
    lrm: newLrm(selfId, bootId),
    heartbeats: newHeartbeats(),
    times,
    manager: newManaging(),
    acting: newActing(startedMs),
    leaseWatch: newLeaseWatch(),
    fencedBoot: newFencedBoot(),
    progress: newProgress(startedMs),
    badLinks: newBadLinkWatch(),
    quiet: newQuiet(startedMs),
    risks: newRiskWatch(startedMs),
    power: newPowerMemory(),
    hearing: newHearing(startedMs),
    deviceChecks: newDeviceChecks(),
    shutdownWatch: newShutdownWatch(),
    unstoppable: { checkedMs: 0, due: null, isResetting: false, firstMoves: new Map(), movedMs: 0 },
    upgrade: null,
    holders: { commitIndex: -1, nodeIds: new Set() },
  };
}

/**
 * Unsafe corosync options. They let two partitions be quorate at the same time, or let quorum move from some nodes to
 * entirely different ones. Nothing could then prove that a lost node is dead (§2.4).
 */
const unsafeOptions = ['auto_tie_breaker', 'last_man_standing', 'allow_downscale', 'device.master_wins'];

export function refusalOf({ quorumOptions, deviceVotes }: Configuration): Problem | null {
  if (quorumOptions.includes('two_node')) {
    const danger = 'so both nodes could continue alone and run the same resource (split brain)';
    // A device that is added after the option never votes. Without the option and without a third vote, the loss of
    // either node would stop everything.
    const remedy =
      deviceVotes > 0
        ? "remove two_node from corosync.conf on both, run 'corosync-cfgtool -R', and restart corosync-qdevice on both"
        : 'add a witness, a quorum device or a third node, and remove two_node from corosync.conf';
    return problem(`corosync's quorum.two_node is on, ${danger}`, remedy);
  }
  const unsafe = unsafeOptions.find((option) => quorumOptions.includes(option));
  if (unsafe === undefined) return null;
  const cause = `corosync's quorum.${unsafe} is on, so two partitions could have quorum at once`;
  return problem(cause, 'remove it from corosync.conf');
}

/**
 * Makes the electorate in the log follow corosync's configuration, in two steps. It is called after every event, and
 * only the leader acts.
 *
 * First, the old and the new votes both count: every quorum must be a quorum of each. If only the new votes counted at
 * once, a node that has not heard of the change could still hold a lease from the old electorate, while a new quorum
 * that it knows nothing of declares it fenced. After a takeover time no such lease is left, and only the new votes
 * count.
 */
export function reconfigure(turn: Turn): void {
  const { node, cluster, effects } = turn;
  watchChange(turn);
  watchReturns(turn);
  if (!isSettledLeader(cluster.replica)) return;
  const present = node.log.committed.electorate;
  const { leadership } = cluster.replica;
  if (present === undefined || leadership === null) return;
  if (rename(turn, present)) return;
  const next = present.former ? completion(turn, present, leadership) : change(turn, present, leadership);
  if (next === null || (!present.isForced && hasLeaseOnlyHolder(turn))) return;
  const version = `${leadership.epoch}.${leadership.nextIndex}`;
  const command = { type: 'electorate', electorate: { ...next, version } } as const;
  if (!propose(cluster.replica, [{ command, origin: null }], turn, effects)) return;
  sometimes('votes-changing');
  const text = next.former
    ? 'the votes are changing: for now, quorum is needed under both the old and the new votes'
    : 'the vote change is complete';
  notice(effects, 'cluster', 'info', `${text} (${fingerprint(next)})`);
}

/** Such an agent cannot learn of new votes. It would lose its lease, and its node would be reset with its resources. */
function hasLeaseOnlyHolder({ node, cluster }: Turn): boolean {
  return [...cluster.peers.values()].some((peer) => isPeerLeaseOnly(peer) && isHolder(node, cluster, peer.nodeId));
}

/**
 * Proposes the names in corosync's configuration, and returns true if they differ. The votes stay the same, so one step
 * suffices. A power cycle refers to its fence devices by names that would change.
 */
function rename(turn: Turn, present: Electorate): boolean {
  const { node, cluster, effects } = turn;
  const { committed } = node.log;
  const isRenamed = ({ nodeId, name }: Voter): boolean => (committed.nodes[nodeId]?.name ?? name) !== name;
  if (!cluster.configured.nodes.some(isRenamed)) return false;
  const nodes = present.nodes.map((voter) => {
    const configured = cluster.configured.nodes.find(({ nodeId }) => nodeId === voter.nodeId);
    return { ...voter, name: configured?.name ?? voter.name };
  });
  const names = newNames(committed, nodes);
  if (names.size === 0 || Object.values(committed.nodes).some(({ power }) => power !== undefined)) return false;
  const command = { type: 'electorate', electorate: { ...present, nodes } } as const;
  if (!propose(cluster.replica, [{ command, origin: null }], turn, effects)) return true;
  for (const [nodeId, name] of names)
    notice(effects, 'cluster', 'info', `${nodeName(present, nodeId)} is renamed to ${name}`);
  return true;
}

/** Records when this agent learned that a change is committed. That is never before the commit, so the wait is safe. */
function watchChange({ node: { log }, cluster, nowMs }: Turn): void {
  const present = log.committed.electorate;
  const version = present?.former ? (present.version ?? '') : null;
  if (cluster.electorateChange?.version === version) return;
  cluster.electorateChange = version === null ? null : { version, sinceMs: nowMs };
}

/**
 * How long a node has to be back before a forced quorum ends with its vote. A broken server may boot and die again, and
 * would then take the quorum of the survivors with it.
 */
export const probationMs = 180_000;

/** All nodes keep the times, so that a change of leader does not restart the wait. */
function watchReturns({ node, cluster, nowMs }: Turn): void {
  const { steadySinceMs, electorate } = cluster;
  if (!electorate.isForced) {
    if (steadySinceMs.size > 0) steadySinceMs.clear();
    return;
  }
  const steadyIds = [...attendanceOf(node, cluster).members].flatMap(([id, report]) => (canStore(report) ? id : []));
  for (const nodeId of steadySinceMs.keys()) if (!steadyIds.includes(nodeId)) steadySinceMs.delete(nodeId);
  for (const nodeId of steadyIds) if (!steadySinceMs.has(nodeId)) steadySinceMs.set(nodeId, nowMs);
}

/** True if the next votes have a quorum without the nodes that have only just returned. */
function mayEndForce({ node, cluster, nowMs }: Turn, forced: Electorate, next: Electorate): boolean {
  const attendance = { ...attendanceOf(node, cluster), electorate: next };
  // A forced voter that goes down would leave the others without any quorum.
  const isVoterLeaving = [...attendance.members].some(([id, { lrm }]) => lrm.leaving && votesOf(forced, [id]) > 0);
  if (isVoterLeaving) return mayGoDown({ ...attendance, electorate: cluster.configured }, []).isSafe;
  const isOnProbation = (nodeId: number): boolean =>
    votesOf(forced, [nodeId]) === 0 && nowMs - (cluster.steadySinceMs.get(nodeId) ?? nowMs) < probationMs;
  return mayGoDown(attendance, [...attendance.members.keys()].filter(isOnProbation)).isSafe;
}

/**
 * Returns the electorate for the first step. Null if there is nothing to change, if the members of the view have
 * different configurations, or if no quorum of the new votes has stored the log yet: the change could then not be
 * committed.
 */
function change(turn: Turn, present: Electorate, leadership: Leadership): Electorate | null {
  const { node, cluster } = turn;
  const { configured, replica } = cluster;
  if (sameVotes(configured, present) && !present.isForced) return null;
  const wanted = fingerprint(configured);
  const agreed = replica.view?.members.every(
    ({ nodeId }) => cluster.peers.get(nodeId)?.heartbeat?.configured === wanted,
  );
  const { former: _, version: __, isForced: ___, ...former } = present;
  const next: Electorate = { ...configured, former };
  if (present.isForced && !mayEndForce(turn, present, next)) return null;
  const stored = storedIndex(next, leadership, turn);
  return agreed && stored !== undefined && stored >= node.log.record.commitIndex ? next : null;
}

/** Returns the electorate for the second step, or null if a lease from the old electorate may still be valid. */
function completion(
  { node: { log }, cluster, nowMs }: Turn,
  present: Electorate,
  { acks }: Leadership,
): Electorate | null {
  const watched = cluster.electorateChange;
  const boundsMs = Object.values(log.committed.nodes).map(({ fenceBoundMs }) => fenceBoundMs);
  const waitMs = takeoverMs(Math.max(0, ...boundsMs) + deviceTimeoutMs(present));
  if (watched === null || nowMs - watched.sinceMs < waitMs) return null;
  // The quorum device can renew the lease of a node that has missed the change, for as long as it votes for that node.
  const mayHoldOldLease = (nodeId: number): boolean => {
    const record = log.committed.nodes[nodeId];
    const isProtected = record !== undefined && !record.unprotected;
    return isProtected && !acks.has(nodeId) && !provedDead(log.committed, nodeId, record.bootId);
  };
  if (hasDevice(present) && [...holdersOf(log.committed)].some(mayHoldOldLease)) return null;
  return { ...present, former: null };
}
