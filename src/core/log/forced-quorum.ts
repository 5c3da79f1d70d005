/**
 * Forced quorum (§3): an operator confirms that all absent nodes are off, and the others continue with the newest log among them.
 *
 * That log may lack committed entries, so it must replace the log of every node that returns, unless that has progressed
 * since (lineage.ts). It is therefore folded into a snapshot
 * at an index that no earlier log has reached, the `forcedIndex`, and such a node installs it like any other snapshot.
 */

import { sometimes } from '../marks.js';
import type { Effect } from '../protocol/effects.js';
import type { DoViewChange, Entry, StartView } from '../protocol/messages.js';
import { raiseVersion } from '../state/apply/policies.js';
import { type ClusterState, type Command, isFenced, provedDead, type ServiceRecord } from '../state/cluster-state.js';
import { currentIdsOf } from '../state/drbd.js';
import { type Electorate, nodeName, votersOf } from '../state/electorate.js';
import { isVoid, newClusterId } from '../state/lineage.js';
import type { ServiceState } from '../state/service-states.js';
import { list } from '../text.js';
import { oldestVersion } from '../versions.js';
import { describeConflict, isOverruled, lineageOf, overruledHere, plausibleWallMs } from './lineage.js';
import { amend, changedMsOf, forcedIndexOf, lastIndex, snapshotOf, withAllEntries } from './log.js';
import type { Peer } from './membership.js';
import {
  type Answers,
  electorateOf,
  type Force,
  type Leadership,
  leaveView,
  type Replica,
  type ViewContext,
} from './replica.js';
import { save } from './saving.js';

/** A request expires after this time, before its sender stops waiting for the answer. */
const requestMs = 15_000;
/** No log can grow by this many entries without one of the nodes that are asked to continue it. */
const leap = 2 ** 24;
/** Enough for two pulses of every node. */
const listenMs = 3_000;

/** The remedy that every status suggests when the cluster cannot prove that it is safe to continue. */
export const forceQuorum = "run 'holdfast force-quorum'";

export function waitingFor(names: string): string {
  return `waiting for ${names} to run holdfastd again, or, after a permanent loss, for you to ${forceQuorum}`;
}

export function beginForce(replica: Replica, offIds: readonly number[], origin: Entry['origin'], nowMs: number): void {
  replica.force = { offIds, origin, untilMs: nowMs + requestMs };
  replica.forceAskedMs = nowMs;
  replica.leadership = null;
}

/** Drops an expired request along with its view change, whose answers were not checked for a quorum. */
export function expireForce(replica: Replica, nowMs: number): void {
  if (replica.force === null || nowMs <= replica.force.untilMs) return;
  replica.force = null;
  if (replica.leadership?.phase !== 'active') replica.leadership = null;
}

/** True if this node has heard of a forced quorum that its log lacks, or its own was overruled. It has no view then, and renews no lease. */
export function isSuperseded(replica: Replica): boolean {
  return replica.lastForced.index > forcedIndexOf(replica.log) || isOverruled(replica);
}

/** Must be called after every event. The node has to remember this after a reboot, when it may hear no other node. */
export function yieldIfSuperseded(replica: Replica, effects: Effect[]): void {
  const { log, lastForced, overruled } = replica;
  if (overruled !== undefined && overruled !== log.record.overruled) {
    amend(log, { overruled, lastForced });
    save(replica, effects);
  }
  if (!isSuperseded(replica) || replica.force !== null) return;
  if (replica.view !== null) leaveView(replica);
  if (log.record.lastForced?.index === lastForced.index) return;
  amend(log, { lastForced });
  save(replica, effects);
}

export function noteForcedIndex(replica: Replica, nodeId: number, forcedIndex = 0): void {
  if (forcedIndex > replica.lastForced.index && !isVoid(replica.overruled, forcedIndex))
    replica.lastForced = { index: forcedIndex, nodeId };
}

/**
 * True while freshly booted nodes must not begin a view that lacks some node. Quorum may have been forced on that node
 * while they were off. Corosync can form their ring first, but that node's pulses reveal it. Where pulses are
 * blocked, only corosync can, so it gets the time for another ring.
 *
 * A forced log may lack nodes without knowing it: those that it has removed, and that have continued without it.
 */
export function isListening(replica: Replica, live: readonly Peer[], context: ViewContext): boolean {
  const lacksPulses = live.some(({ nodeId }) => nodeId !== replica.selfId && !context.pulseSenders.has(nodeId));
  if (context.nowMs - replica.quorateSinceMs >= listenMs + (lacksPulses ? context.rideThroughMs : 0)) return false;
  const known = [...votersOf(electorateOf(replica, context)), ...context.configured.nodes];
  const lacksNode = known.some(({ nodeId }) => !live.some((peer) => peer.nodeId === nodeId));
  return haveAllBooted(replica, live) && (lacksNode || forcedIndexOf(replica.log) > 0);
}

function haveAllBooted({ log }: Replica, live: readonly Peer[]): boolean {
  return !live.some(
    ({ nodeId, heartbeat }) =>
      heartbeat !== null && (heartbeat.stored !== null || heartbeat.bootId === log.committed.nodes[nodeId]?.bootId),
  );
}

/**
 * Returns why freshly booted nodes wait for removed ones, as a sentence for the operator; null if they do not. Those may be
 * running resources by the log from before the force, and no probe reaches them.
 */
export function whyAwaitRemoved(replica: Replica, live: readonly Peer[], context: ViewContext): string | null {
  const names = [...replica.removed].flatMap(([nodeId, work]) =>
    work !== null && context.nowMs < work.activeUntilMs ? nodeName(context.configured, nodeId) : [],
  );
  if (names.length === 0 || !haveAllBooted(replica, live)) return null;
  const remedy = "power them off to keep this log, or stop holdfast here and run 'holdfast store set-aside --offline'";
  return `nodes that were removed after a forced quorum may be running resources (${list(names.sort())}): ${remedy}`;
}

/**
 * Returns the answers as they should be counted. A log from before the last forced quorum is older than any other, and
 * proves nothing.
 */
export function sinceLastForce(answers: Answers): Answers {
  const newest = Math.max(0, ...answers.map(([, { forcedIndex = 0 }]) => forcedIndex));
  const outdated = ({ storingIds: _, ...answer }: DoViewChange): DoViewChange => ({
    ...answer,
    viewEpoch: 0,
    unbrokenEpoch: 0,
  });
  return answers.map(([nodeId, answer]) => [nodeId, (answer.forcedIndex ?? 0) < newest ? outdated(answer) : answer]);
}

/**
 * Returns why this node must not lead with its log, as a sentence for the operator; null if it knows of no newer forced
 * quorum.
 */
export function whySuperseded(replica: Replica, context: ViewContext): string | null {
  if (!isSuperseded(replica)) return null;
  if (isOverruled(replica)) return overruledHere.text;
  const name = nodeName(context.configured, replica.lastForced.nodeId);
  if (lineageOf(replica).contests) return describeConflict(replica, { kind: 'contested', lineage: {} }, name).text;
  const remedy = `connect this node to ${name}, or wipe it if it was removed there; only if ${name} is lost for good, ${forceQuorum}`;
  return `quorum was forced while this node was away, and ${name} has the newer log: ${remedy}`;
}

/**
 * Returns why quorum cannot be forced yet, as a sentence for the operator; null if every node has answered or is
 * confirmed to be off, and this node drops no entry that another one has applied.
 */
export function whyNotForce(
  { log, selfId }: Replica,
  { offIds }: Force,
  { answers }: Leadership,
  context: ViewContext,
): string | null {
  const { configured, participants } = context;
  const unaccounted = configured.nodes.filter(({ nodeId }) => answers.has(nodeId) === offIds.includes(nodeId));
  if (unaccounted.length > 0)
    return `quorum was not forced, because ${unaccounted.map(({ name }) => name).join(', ')} joined or left after the request`;
  const isAhead = ({ heartbeat }: Peer): boolean => (heartbeat?.commitIndex ?? 0) > log.record.commitIndex;
  const ahead = log.halt === null ? undefined : [...participants.values()].find(isAhead);
  if (ahead === undefined) return null;
  const [own, other] = [selfId, ahead.nodeId].map((nodeId) => nodeName(configured, nodeId));
  return `quorum was not forced, because the log of ${own} is halted before changes that ${other} has applied: power ${own} off, and try again`;
}

export type ViewLog = Pick<StartView, 'snapshot' | 'afterIndex' | 'entries' | 'commitIndex'>;

/** Returns the log with which the forced view begins. This node has the newest log of its members by now. */
export function forcedLog(replica: Replica, force: Force, leadership: Leadership, context: ViewContext): ViewLog {
  const { epoch } = leadership;
  const { wallMs, participants } = context;
  const index = nextForcedIndex(replica, context);
  // The absent nodes may have committed any entry. One that has halted the log is dropped.
  const state = withAllEntries(replica.log);
  sometimes('quorum-forced');
  for (const service of Object.values(state.services)) {
    const { sid, drbd, nodeId } = service;
    if (drbd === undefined) continue;
    const currentIds = nodeId !== null && isStillPrimary(state, service, participants.get(nodeId)) ? [nodeId] : [];
    // The new index also cancels a claim that was made before.
    state.services[sid] = { ...service, drbd: { names: drbd.names, nodeIds: drbd.nodeIds, currentIds, index } };
  }
  state.forcedIndex = index;
  state.electorate = { ...forcedVotes(context.configured, leadership), version: `${epoch}.${index}` };
  const reports = [...participants.values()].map(({ heartbeat }) => heartbeat);
  // Without an id, an empty log would pass for a newer copy of the one that these hosts had before.
  const isBlank = state.clusterId === undefined && Object.keys(state.nodes).length === 0;
  raiseVersion(state, oldestVersion, isBlank ? newClusterId(`${replica.incarnation} ${index}`) : undefined);
  const bootIds = new Set(reports.map((report) => report?.bootId));
  const mayRunUnseen = reports.length > 1 && reports.some((report) => report?.lrm.empty !== true || report.lrm.active);
  for (const service of Object.values(state.services)) {
    const probed = toBeProbed(service, bootIds.has(service.bootId ?? ''), index);
    // A member may become isolated before it reports. It is then waited for, as for a vanished VM
    // (manager/services/adoption.ts).
    const isSought = mayRunUnseen && service.requested === 'started';
    state.services[service.sid] = isSought ? { ...probed, hasVanished: true } : probed;
  }
  const offIds = force.offIds.filter((nodeId) => !leadership.answers.has(nodeId));
  const commands: Command[] = [{ type: 'quorum-forced', offIds }, ...offIds.flatMap((id) => confirmOff(state, id))];
  const entries = commands.map((command, i) => {
    return { index: index + 1 + i, epoch, command, origin: i === 0 ? force.origin : null, wallMs };
  });
  return { snapshot: snapshotOf(replica.log, index, state), afterIndex: index, entries, commitIndex: index };
}

/**
 * True if no lost entry can have made the DRBD replica on the resource's node stale, so that it stays current. Another node
 * is promoted only after this boot has ended or stopped the resource. The log alone does not rule that out, because an
 * isolated node hands over without learning the result. Nor does DRBD's role, because a demotion can fail.
 */
function isStillPrimary(state: ClusterState, service: ServiceRecord, host: Peer | undefined): boolean {
  const { sid, nodeId, bootId, running } = service;
  if (host?.heartbeat?.bootId !== bootId || provedDead(state, nodeId, bootId)) return false;
  const { empty, down = [], results } = host.heartbeat.lrm;
  const hasStopped = empty || [...down, ...results].some((each) => each.sid === sid);
  if (hasStopped || !(running || service.state === 'freeze')) return false;
  const isPrimary = host.load?.drbd?.some((each) => each.sid === sid && each.isPrimary) === true;
  return isPrimary && currentIdsOf(state, service).includes(host.nodeId);
}

/**
 * If quorum was forced on two nodes independently, the later one runs the resources, and only the wall clock shows
 * which that is. No log grows by an entry per millisecond. If the clock is wrong, each node leaps by a different
 * distance, so that one still wins.
 */
function nextForcedIndex({ log, lastForced, overruled, selfId }: Replica, { wallMs, configured }: ViewContext): number {
  // No change that this log contains may seem to be later than the force, see `hasChangedSince`.
  const changedMs = Math.min(changedMsOf(log), plausibleWallMs.to);
  const known = Math.max(lastIndex(log.record), lastForced.index, overruled?.throughIndex ?? 0, changedMs);
  if (wallMs > Math.max(known + 1, plausibleWallMs.from) && wallMs < plausibleWallMs.to) return Math.floor(wallMs);
  return known + leap * (1 + configured.nodes.filter(({ nodeId }) => nodeId < selfId).length);
}

/** Only the nodes that store the forced view vote, until corosync's votes have a quorum again (node/configuration.ts). */
function forcedVotes(configured: Electorate, { answers }: Leadership): Electorate {
  const nodes = configured.nodes.map((node) => ({
    ...node,
    votes: answers.get(node.nodeId)?.entered ? Math.max(1, node.votes) : 0,
  }));
  return { nodes, expectedVotes: nodes.reduce((sum, { votes }) => sum + votes, 0), former: null, isForced: true };
}

/**
 * From these states a resource can be started on its node without a probe on the others. A migration is resolved by
 * reports.
 */
const startsUnprobed: ReadonlySet<ServiceState> = new Set(['started', 'request_stop', 'relocate', 'fence']);

/**
 * A lost entry may have started the resource on any member, so all members probe it before its next start. An existing
 * assignment is dropped, as for an unmanaged resource, and the manager adopts the resource wherever it is found.
 */
function toBeProbed(service: ServiceRecord, isOnMember: boolean, index: number): ServiceRecord {
  const isAssigned = isOnMember && startsUnprobed.has(service.state) && service.targetBootId === null;
  if (!isAssigned && service.state !== 'freeze') return { ...service, addedIndex: index };
  sometimes('forced-beside-running');
  const reason = 'quorum was forced, so all nodes have to probe it';
  return { ...service, state: 'ignored', targetId: null, running: false, order: null, uid: index, reason };
}

function confirmOff(state: ClusterState, nodeId: number): Command[] {
  const node = state.nodes[nodeId];
  if (node === undefined) return [];
  const { bootId } = node;
  const isNamed = Object.values(state.services).some((service) => service.bootId === bootId);
  if (isFenced(state, nodeId, bootId) && !isNamed) return [];
  const lost: Command[] = node.state === 'online' ? [{ type: 'node-state', nodeId, state: 'unknown' }] : [];
  return [...lost, { type: 'node-fenced', nodeId, bootId, proof: 'operator' }];
}
