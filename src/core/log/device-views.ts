/**
 * Views that need the vote of a quorum device (§3). The device votes but stores nothing, so two successive quorums need
 * not share a node, and stricter conditions apply.
 */

import type { DoViewChange, StartView } from '../protocol/messages.js';
import {
  deviceTimeoutMs,
  type Electorate,
  hasDevice,
  isDeviceQuorum,
  isDeviceQuorumWithout,
  isQuorum,
  namesOf,
  votersOf,
} from '../state/electorate.js';
import { forceQuorum, waitingFor } from './forced-quorum.js';
import type { Peer } from './membership.js';
import { heldMs, type QuorumHold, unprovedMs } from './quorum-hold.js';
import { type Answers, deviceCounts, type Leadership, type Replica, type ViewContext } from './replica.js';

/** A VM that was paused has seen by then that the device has dropped its connection (quorum-hold.ts). */
const resumeNoticeMs = 10_000;

/**
 * True if the agent cannot store the log, and will not claim that its log is the newest. It is a member, keeps its resources and
 * grants leases, but neither the view nor a commit waits for it.
 */
export function isBystander(answer: DoViewChange | undefined): boolean {
  return answer !== undefined && !answer.entered && !answer.storing;
}

/** Returns the members that have to store an entry before it is committed with the vote of the device. */
export function storingIds({ members, answers }: Leadership): number[] {
  return members.flatMap(({ nodeId }) => (isBystander(answers.get(nodeId)) ? [] : nodeId));
}

/** True if this node has given up or broken its hold in its view, and could hold quorum again in the next one. */
export function wantsNewView({ view, hold, storing }: Replica, electorate: Electorate): boolean {
  return view !== null && hasDevice(electorate) && storing && hold.sinceMs !== null && hold.brokenEpoch >= view.epoch;
}

/** True if a member wants a new view, or its disk has failed and blocks commits. */
export function hasChangedRole(leadership: Leadership, electorate: Electorate, { participants }: ViewContext): boolean {
  const reports = leadership.members.flatMap(({ nodeId }) => {
    const heartbeat = participants.get(nodeId)?.heartbeat;
    return heartbeat?.epoch === leadership.epoch ? { nodeId, heartbeat } : [];
  });
  if (reports.some(({ heartbeat }) => heartbeat.wantsNewView)) return true;
  const hasFailed = (id: number): boolean =>
    reports.some(({ nodeId, heartbeat }) => nodeId === id && !heartbeat.storing);
  const ids = storingIds(leadership);
  const working = ids.filter((nodeId) => !hasFailed(nodeId));
  return working.length < ids.length && !isQuorum(electorate, working) && isDeviceQuorum(electorate, working);
}

/** Returns what the members store with the new view. */
export function viewRecordOf(
  { log }: Replica,
  leadership: Leadership,
  { configured }: ViewContext,
): Pick<StartView, 'storingIds'> {
  // The votes of corosync.conf may become those of the log within this view.
  const isNeeded = hasDevice(configured) || (log.electorate !== null && hasDevice(log.electorate));
  return isNeeded ? { storingIds: storingIds(leadership) } : {};
}

/**
 * Returns how much longer this node could keep the device's vote than the others wait, because its corosync.conf has longer
 * timeouts than their log. It is 0 while all nodes that stored its last view are here, since no other view can begin then.
 */
export function excessMs({ log }: Replica, { configured, participants }: ViewContext): number {
  const loggedMs = Math.min(
    deviceTimeoutMs(log.electorate ?? configured),
    deviceTimeoutMs(log.committed.electorate ?? configured),
  );
  const longerMs = deviceTimeoutMs(configured) - loggedMs;
  return longerMs <= 0 || log.record.storingIds?.every((nodeId) => participants.has(nodeId)) ? 0 : longerMs;
}

/** True if these nodes, the members of this node's ring, leave no quorum for any other ring. */
export function holdsQuorum(electorate: Electorate, ringIds: readonly number[], context: ViewContext): boolean {
  if (context.vote === 'none') return false;
  return isQuorum(electorate, ringIds) || (deviceCounts(electorate, context) && isDeviceQuorum(electorate, ringIds));
}

/**
 * True if these agents, whose stores are intact, include all that had to store the newest view that any of them knows.
 * A later view needs one of those nodes, and neither commits nor gives any node a hold before that node has stored it.
 */
function knowLastView(counting: Answers): boolean {
  const newest = Math.max(...counting.map(([, { viewEpoch }]) => viewEpoch));
  const isThere = (nodeId: number): boolean => counting.some(([id]) => id === nodeId);
  return counting.some(([, { viewEpoch, storingIds: ids }]) => viewEpoch === newest && ids?.every(isThere));
}

/** True if that agent has committed entries that all of these lack. Only a pause can hide such a gap from them. */
function isAhead(answer: DoViewChange | undefined, counting: Answers): boolean {
  if (answer === undefined || answer.storing) return false;
  return counting.every(([, each]) => each.forcedIndex === answer.forcedIndex && each.lastIndex < answer.commitIndex);
}

/**
 * True if a lost store may have had entries that were committed while these nodes were paused. A node that has just resumed
 * still believes in its hold, and `deviceWait` gives it no time to learn better if the other node is back. Such a pause
 * ends with a new ring, so one node that has been in this ring for long enough rules it out.
 */
function mayHaveResumed(electorate: Electorate, answers: readonly DoViewChange[], counting: Answers): boolean {
  const countingIds = counting.map(([nodeId]) => nodeId);
  const isRingNew = answers.every(({ heldMs: ms = 0 }) => ms < resumeNoticeMs);
  return isRingNew && answers.some(({ valid }) => !valid) && isDeviceQuorumWithout(electorate, countingIds);
}

/**
 * Returns why the view may not start yet, as a sentence for the operator, or null if it may.
 * @param counting the agents that have entered the epoch with an intact store. They are a quorum together with the
 * device.
 */
export function whyNotWithDevice(
  hold: QuorumHold,
  electorate: Electorate,
  { answers }: Leadership,
  counting: Answers,
  context: ViewContext,
): string | null {
  const answeredIds = [...answers].flatMap(([nodeId, answer]) => (answer.entered || isBystander(answer) ? nodeId : []));
  // Any reachable agent may be the only one that has the newest log. One that is frozen counts as absent once it has had a gap.
  const isAwaited = (peer: Peer): boolean =>
    !answeredIds.includes(peer.nodeId) && unprovedMs(hold, peer) < noticeMs(electorate, context);
  if ([...context.participants.values()].some(isAwaited))
    return 'quorum depends on the quorum device, so every reachable agent has to answer';
  const ahead = namesOf(electorate, (nodeId) => isAhead(answers.get(nodeId), counting));
  if (ahead !== '') return `the newest log is on ${ahead}, which cannot store anything: repair its disk`;
  const hasEntered = (nodeId: number): boolean => answers.get(nodeId)?.entered === true;
  const absent = namesOf(electorate, (nodeId) => !hasEntered(nodeId));
  const lost = namesOf(electorate, (nodeId) => hasEntered(nodeId) && !counting.some(([id]) => id === nodeId));
  const unbrokenIds = counting.flatMap(([nodeId, { unbrokenEpoch }]) => (unbrokenEpoch > 0 ? nodeId : []));
  // A confirmed node has no newer log than the node that has confirmed it.
  const knownIds = [...new Set(counting.flatMap(([nodeId, { confirmedIds = [] }]) => [nodeId, ...confirmedIds]))];
  // The others noticed their gap before that view began, so there is nothing to wait for.
  if (knowLastView(counting)) return null;
  if (!isDeviceQuorumWithout(electorate, knownIds) || unbrokenIds.length > 0) {
    if (mayHaveResumed(electorate, [...answers.values()], counting))
      return `a store was lost and quorum depends on the quorum device, so it must first be stable for ${resumeNoticeMs} ms`;
    return deviceWait(hold, electorate, answeredIds, unbrokenIds, context);
  }
  return absent === ''
    ? `the store of ${lost} was lost, and may have been newer than the others: restore a copy as holdfast-maintenance(7) describes, or ${forceQuorum}`
    : `quorum depends on the quorum device, and another node may have a newer log: ${waitingFor(absent)}`;
}

/**
 * A view that needs the vote of a quorum device starts only when every node outside it must have noticed that it has no
 * quorum, or that its proofs of quorum are missing (quorum-hold.ts). Without the wait, the device's vote could move
 * back to a node that has noticed nothing. That node would start a view without this view's commits.
 *
 * A node has noticed if it has been separated for long enough from one of `unbrokenIds`, which have had quorum
 * throughout. Otherwise this partition has to hold quorum for that long. That may outlast the leases: a node that comes
 * back has no view yet, and grants none.
 * @param reachableIds the nodes that are in the view
 */
export function deviceWait(
  hold: QuorumHold,
  electorate: Electorate,
  reachableIds: readonly number[],
  unbrokenIds: readonly number[],
  context: ViewContext,
): string | null {
  const neededMs = noticeMs(electorate, context);
  const reports = unbrokenIds.flatMap((nodeId) => context.participants.get(nodeId)?.heartbeat?.apart ?? []);
  const hasNoticed = (nodeId: number): boolean =>
    reachableIds.includes(nodeId) || reports.some((report) => report.nodeId === nodeId && report.ms >= neededMs);
  if (hold.sinceMs !== null && votersOf(electorate).every(({ nodeId }) => hasNoticed(nodeId))) return null;
  const remainingMs = neededMs - heldMs(hold, context.nowMs);
  return remainingMs > 0 ? `quorum depends on the quorum device, so it must first be stable for ${neededMs} ms` : null;
}

/** Returns how long another node may need to notice that it has lost its quorum. It may still have the timeouts of the log. */
export function noticeMs(
  electorate: Electorate,
  { rideThroughMs, configured }: Pick<ViewContext, 'rideThroughMs' | 'configured'>,
): number {
  const timeoutMs = deviceTimeoutMs(electorate);
  return rideThroughMs + Math.max(0, timeoutMs - deviceTimeoutMs(configured)) + timeoutMs;
}
