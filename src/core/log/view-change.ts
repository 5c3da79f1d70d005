/**
 * View changes: one node becomes the leader, and begins a view with the others (§3).
 *
 * 1. `considerView`: the candidate (candidates.ts) begins a view change when it does not lead yet, or when the members
 *    of its view have changed.
 * 2. `startViewChange`: it asks all live agents to enter a new epoch.
 * 3. `onStartViewChange`: an agent enters the epoch and answers once that is on disk (saving.ts).
 * 4. `finishViewChange`: a quorum has answered. If another node has the newest log, `onFetch` and `onLogPart` fetch it.
 * 5. `startView`: the view begins with that log. Once a quorum has stored it, the leader accepts commands
 *    (replication.ts).
 *
 * No committed entry is lost in the process. A quorum has stored it, so at least one of the nodes that answer has it,
 * and the view starts with the newest log among them.
 */

import { assert } from '../errors.js';
import { sometimes } from '../marks.js';
import type { Effect } from '../protocol/effects.js';
import type {
  DoViewChange,
  Entry,
  Fetch,
  Heartbeat,
  LogPart,
  StartView,
  StartViewChange,
} from '../protocol/messages.js';
import type { Command } from '../state/cluster-state.js';
import { type Electorate, hasDevice, isDeviceQuorum, isQuorum, namesOf } from '../state/electorate.js';
import { areForeign } from '../state/lineage.js';
import { oldestVersion } from '../versions.js';
import { adopt } from './archiving.js';
import { isCandidate, whyNotFollow } from './candidates.js';
import { takesPart } from './compatibility.js';
import { deviceWait, hasChangedRole, viewRecordOf, whyNotWithDevice } from './device-views.js';
import { reachOf } from './epochs.js';
import {
  forcedLog,
  forceQuorum,
  isListening,
  sinceLastForce,
  type ViewLog,
  waitingFor,
  whyAwaitRemoved,
  whyNotForce,
  whySuperseded,
} from './forced-quorum.js';
import { lineageOf, whyInConflict } from './lineage.js';
import { enterEpoch, entriesAfter, flawOf, isOutdated, type LogTransfer, lastIndex } from './log.js';
import { livePeers, type Peer } from './membership.js';
import { refuseMessage } from './refusing.js';
import {
  type Answers,
  deviceCounts,
  electorateOf,
  enterPhase,
  type Leadership,
  noteEpoch,
  type Replica,
  type ViewContext,
} from './replica.js';
import { doViewChange, retrySave, save, saveCommitIndex, saveLimitMs, watchSaves } from './saving.js';

/** An answer takes a few milliseconds and one disk write. The view starts without the answers that take longer. */
const answerWaitMs = 1_000;
/** The same, for a while after an answer has come too late. A slow agent is worth waiting for. */
const slowAnswerWaitMs = 2_500;
/** A leadership that stays longer in any phase but `active` has lost a message, and starts over. */
const phaseLimitMs = 3_000;
/** The same while a disk is writing, perhaps behind an earlier write. Starting over would only queue another one. */
const writingLimitMs = 2 * saveLimitMs + 1_000;
/** A refused candidate asks again at once, and after each further refusal it waits this much longer. */
const refusedGapMs = 100;
/** A member may take this long to confirm that it is in the view. After that, a new view is begun for it. */
const adoptWaitMs = 2_000;
/** A live agent that has not answered is asked again after this time. */
const askAgainMs = 10_000;

/** Begins or continues a view change if one is due. It is called after every event. */
export function considerView(replica: Replica, context: ViewContext, effects: Effect[]): void {
  retrySave(replica, context, effects);
  saveCommitIndex(replica, context.nowMs, effects);
  watchSaves(replica, context.nowMs, effects);
  repeatAnswer(replica, context.nowMs, effects);
  for (const doubted of [replica.distrusted, replica.undelivered])
    for (const nodeId of doubted) if (!context.participants.has(nodeId)) doubted.delete(nodeId);
  if (!context.quorate) {
    replica.quorateSinceMs = context.nowMs;
    if (replica.leadership?.phase !== 'active') replica.leadership = null;
    return;
  }
  const { leadership } = replica;
  if (!isCandidate(replica, context)) {
    // A candidate that was superseded follows from now on. While it counts as a leader, it sees no progress
    // (node/progress.ts).
    if (leadership?.phase === 'changing' && context.nowMs - leadership.phaseSinceMs > phaseLimitMs)
      replica.leadership = null;
    // Only the candidate knows what is missing. This node may have been one for a moment.
    if (replica.leadership === null) replica.waitingFor = null;
    return;
  }
  if (leadership === null || needsNewView(replica, leadership, context)) {
    startViewChange(replica, context, effects);
  } else if (leadership.phase === 'changing') {
    finishViewChange(replica, leadership, context, effects);
  }
}

/**
 * Resends the answer to a candidate while this node is not in its view. If the answer was lost, the view has begun
 * without this node, whose lease would expire before it is asked again.
 */
function repeatAnswer(replica: Replica, nowMs: number, effects: Effect[]): void {
  const { answer, view, log } = replica;
  if (answer === null || nowMs - answer.atMs < adoptWaitMs) return;
  const { message } = answer;
  const isOpen = message.epoch === log.record.enteredEpoch && view?.epoch !== message.epoch;
  replica.answer = isOpen ? { message, atMs: nowMs } : null;
  if (isOpen) effects.push({ type: 'send', message });
}

function needsNewView(replica: Replica, leadership: Leadership, context: ViewContext): boolean {
  const inPhaseMs = context.nowMs - leadership.phaseSinceMs;
  const live = livePeers(context.participants, replica.selfId, context.nowMs);
  if (leadership.phase !== 'active') {
    const someoneNew = live.some((peer) => !leadership.asked.includes(peer.nodeId));
    // A node that took another candidate for a better one has not answered, and may follow this one now.
    const isReranked = lastIdsOf(live).join() !== leadership.askedLastIds.join();
    const again = leadership.phase === 'changing' && (someoneNew || isReranked || leadership.refused);
    const limitMs = live.some((peer) => isWriting(peer, leadership)) ? writingLimitMs : phaseLimitMs;
    return inPhaseMs > limitMs || (again && inPhaseMs >= (replica.refusals - 1) * refusedGapMs);
  }
  const { undeliveredSinceMs } = leadership;
  if (undeliveredSinceMs > 0 && context.nowMs - undeliveredSinceMs > phaseLimitMs) return true;
  const electorate = electorateOf(replica, context);
  if (hasDevice(electorate) && inPhaseMs > adoptWaitMs && hasChangedRole(leadership, electorate, context)) return true;
  const gone = leadership.members.some((member) => !live.some((peer) => peer.nodeId === member.nodeId));
  return gone || leadership.hasLateAnswer || live.some((peer) => belongsInNewView(peer, leadership, inPhaseMs));
}

function lastIdsOf(peers: readonly Peer[]): number[] {
  return peers.flatMap(({ nodeId, heartbeat }) => (heartbeat?.leadsLast ? nodeId : []));
}

/** True if this peer has received the message of this phase, and will reply when its disk has confirmed the write. */
function isWriting({ nodeId, heartbeat }: Peer, leadership: Leadership): boolean {
  const { phase, epoch, askedAgents, answers, acks, uncounted } = leadership;
  if (heartbeat?.storing !== true || !askedAgents.includes(heartbeat.incarnation)) return false;
  if (phase === 'changing') return heartbeat.enteredEpoch === epoch && !answers.has(nodeId);
  return phase === 'starting' && heartbeat.epoch === epoch && !acks.has(nodeId) && !uncounted.has(nodeId);
}

/** Is this live peer missing from the view, so that a new one has to include it? */
function belongsInNewView(peer: Peer, leadership: Leadership, inPhaseMs: number): boolean {
  const member = leadership.members.find((candidate) => candidate.nodeId === peer.nodeId);
  if (member === undefined) {
    // The agent that was asked may have entered the epoch and ended. Its successor gets no lease outside the view.
    const isNewAgent = peer.incarnation !== null && !leadership.askedAgents.includes(peer.incarnation);
    if (isNewAgent || !leadership.asked.includes(peer.nodeId)) return true;
    // A node with a hung disk may never answer, and must not disrupt the others with constant view changes. But if the
    // node has not entered the epoch, the request was probably lost. It is asked again before its lease expires.
    const notEntered = peer.heartbeat !== null && peer.heartbeat.enteredEpoch < leadership.epoch;
    return inPhaseMs > (notEntered ? adoptWaitMs : askAgainMs);
  }
  const isOther = peer.incarnation !== null && peer.incarnation !== member.incarnation;
  const lags = peer.heartbeat !== null && peer.heartbeat.epoch !== leadership.epoch;
  return (isOther || lags) && inPhaseMs > adoptWaitMs;
}

function startViewChange(replica: Replica, context: ViewContext, effects: Effect[]): void {
  const peers = livePeers(context.participants, replica.selfId, context.nowMs);
  const live = peers.map((peer) => peer.nodeId);
  if (replica.force === null && isListening(replica, peers, context)) return;
  const obstacle =
    replica.force === null
      ? (whySuperseded(replica, context) ??
        whyInConflict(replica, live, context) ??
        whyAwaitRemoved(replica, peers, context) ??
        whyNotAsk(replica, live, context))
      : null;
  if (obstacle !== null) {
    replica.leadership = null;
    replica.waitingFor = obstacle;
    return;
  }
  if (replica.leadership?.phase === 'fetching') replica.undelivered.add(replica.leadership.sourceId);
  const epoch = Math.max(replica.highestEpoch, replica.log.record.enteredEpoch) + 1;
  replica.highestEpoch = epoch;
  replica.leadership = {
    epoch,
    phase: 'changing',
    phaseSinceMs: context.nowMs,
    answers: new Map(),
    refused: false,
    sourceId: 0,
    hasLateAnswer: false,
    asked: live,
    askedAgents: peers.flatMap((peer) => peer.incarnation ?? []),
    askedLastIds: lastIdsOf(peers),
    members: [],
    baseIndex: 0,
    acks: new Map(),
    uncounted: new Map(),
    nextIndex: 0,
    undeliveredSinceMs: 0,
  };
  sometimes('view-change-begun');
  const { protocol } = replica;
  effects.push({ type: 'send', message: { type: 'start-view-change', epoch, protocol, ...lineageOf(replica) } });
}

/**
 * Returns why a view change cannot succeed now, as a sentence for the operator, or null if it can. This node's
 * electorate may be outdated. So it also proceeds if the live agents are a quorum under corosync's configuration, and
 * their logs then decide.
 */
function whyNotAsk(replica: Replica, live: readonly number[], context: ViewContext): string | null {
  const electorate = electorateOf(replica, context);
  if (isQuorum(electorate, live) || isQuorum(context.configured, live)) return null;
  if (!deviceCounts(electorate, context) || !isDeviceQuorum(electorate, live)) {
    const absent = namesOf(electorate, (nodeId) => !live.includes(nodeId));
    return `the running agents have too few votes for a quorum: ${waitingFor(absent)}`;
  }
  const hasLastView = replica.log.record.storingIds?.every((nodeId) => live.includes(nodeId)) ?? false;
  return hasLastView ? null : deviceWait(replica.hold, electorate, live, live, context);
}

/** A candidate asks this node to enter an epoch. The answer is sent in `onSaved`, or here if the epoch is not new. */
export function onStartViewChange(
  replica: Replica,
  fromId: number,
  message: StartViewChange,
  context: ViewContext,
  effects: Effect[],
): void {
  if (!takesPart(replica, context.participants, fromId, message)) return;
  const why = whyNotFollow(replica, fromId, message, context);
  if (why !== null) {
    refuseMessage(replica, fromId, `it wants to lead, but ${why}`, context, effects, 'info');
    return;
  }
  noteEpoch(replica, message.epoch);
  const { enteredEpoch } = replica.log.record;
  if (message.epoch > enteredEpoch && (replica.leadership?.epoch ?? 0) < message.epoch) replica.leadership = null;
  const isFar = message.epoch > reachOf(enteredEpoch);
  if (isFar) {
    // This node catches up by one step, in which it follows no leader. The candidate will ask again.
    enterEpoch(replica.log, reachOf(enteredEpoch), 0);
    save(replica, effects);
  }
  if (isFar || message.epoch <= enteredEpoch) {
    effects.push({ type: 'send', message: doViewChange(replica, message.epoch, fromId, replica.log.record, false) });
    return;
  }
  enterEpoch(replica.log, message.epoch, fromId);
  replica.entering = message.epoch;
  replica.enteredMs = context.nowMs;
  // A hung disk returns no error, and a view that is forced or depends on a quorum device needs an answer.
  if (!replica.storing && (replica.force !== null || hasDevice(electorateOf(replica, context))))
    effects.push({ type: 'send', message: doViewChange(replica, message.epoch, fromId, replica.log.record, false) });
  save(replica, effects);
}

export function onDoViewChange(
  replica: Replica,
  fromId: number,
  message: DoViewChange,
  context: ViewContext,
  effects: Effect[],
): void {
  // An agent that cannot read the log answers as well.
  if (!takesPart(replica, context.participants, fromId, message)) return;
  noteEpoch(replica, message.enteredEpoch);
  const { leadership } = replica;
  // Two candidates may have asked for the same epoch. Answers to the other one do not count for this node.
  if (leadership === null || leadership.epoch !== message.epoch || message.to !== replica.selfId) return;
  if (message.viewEpoch > message.enteredEpoch || message.commitIndex > message.lastIndex) {
    refuseMessage(replica, fromId, 'it claims a log that is newer than possible', context, effects);
    return;
  }
  if (leadership.phase !== 'changing') {
    const isMember = leadership.answers.has(fromId) || leadership.members.some(({ nodeId }) => nodeId === fromId);
    if (message.entered && !isMember) onLateAnswer(replica, leadership, context.nowMs);
    return;
  }
  if (!message.entered && message.storing && message.enteredEpoch >= leadership.epoch) {
    // It has entered the epoch for another candidate. This node will ask for a higher one.
    if (!leadership.refused) replica.refusals++;
    leadership.refused = true;
    return;
  }
  leadership.answers.set(fromId, message);
  finishViewChange(replica, leadership, context, effects);
}

/**
 * An agent has entered the epoch, but the view has begun without it. A new view includes it at once. If the agent is
 * always slow, that happens only once per `askAgainMs`, to avoid endless view changes.
 */
function onLateAnswer(replica: Replica, leadership: Leadership, nowMs: number): void {
  if (replica.lateAnswerMs !== 0 && nowMs - replica.lateAnswerMs <= askAgainMs) return;
  replica.lateAnswerMs = nowMs;
  leadership.hasLateAnswer = true;
}

/** Starts the view if the answers allow it. Until then it waits, and `waitingFor` says for what. */
function finishViewChange(replica: Replica, leadership: Leadership, context: ViewContext, effects: Effect[]): void {
  const answered = leadership.asked.every(
    (nodeId) => leadership.answers.has(nodeId) || !context.participants.has(nodeId),
  );
  const someoneIsSlow = replica.lateAnswerMs !== 0 && context.nowMs - replica.lateAnswerMs <= askAgainMs;
  const waitMs = someoneIsSlow ? slowAnswerWaitMs : answerWaitMs;
  if (!answered && context.nowMs - leadership.phaseSinceMs < waitMs) return;
  if (!leadership.answers.get(replica.selfId)?.entered) return;
  // A candidate with an empty log may be answered from two clusters before their heartbeats show which one it joins.
  const replies = [...leadership.answers.values()];
  if (replies.some((a) => replies.some((b) => areForeign(a, b)))) return;
  const entered = sinceLastForce([...leadership.answers].filter(([, reply]) => reply.entered));
  const { force } = replica;
  const whyNot = (answers: Answers): string | null =>
    force === null
      ? whyNotStart(replica, leadership, answers, context)
      : whyNotForce(replica, force, leadership, context);
  const valid = force === null ? countingAnswers(replica, entered, context) : entered;
  // Every quorum has all committed entries, so a node that does not deliver its log is not needed if there are others.
  const delivering = valid.filter(([nodeId]) => !replica.undelivered.has(nodeId));
  const counting = whyNot(delivering) === null ? delivering : valid;
  const obstacle = whyNot(counting);
  if (obstacle !== null) {
    replica.waitingFor = obstacle;
    return;
  }
  const [sourceId] = newest(replica.selfId, counting);
  if (sourceId === replica.selfId) {
    startView(replica, leadership, context, effects);
  } else {
    enterPhase(leadership, 'fetching', context.nowMs);
    sometimes('log-fetched');
    leadership.sourceId = sourceId;
    const afterIndex = replica.log.record.commitIndex;
    effects.push({ type: 'send', message: { type: 'fetch', epoch: leadership.epoch, from: sourceId, afterIndex } });
  }
}

/**
 * Returns the answers that count towards the quorum. A node whose store was lost may have acknowledged entries that it
 * no longer has. If it counted, a committed entry could be missing from every log among the answers. Only in a new
 * cluster do all nodes count, because there is nothing to lose yet.
 */
function countingAnswers(replica: Replica, entered: Answers, context: ViewContext): Answers {
  return isBootstrap(replica, entered, context) ? entered : entered.filter(([, reply]) => reply.valid);
}

/**
 * Is this a new cluster? It is if every voting node has answered and none has ever stored a command. The first
 * electorate may be stored already, because a first view may have ended early.
 */
function isBootstrap(replica: Replica, entered: Answers, context: ViewContext): boolean {
  if (entered.length === 0) return false;
  const electorate = newest(replica.selfId, entered)[1].electorate ?? context.configured;
  const blank = new Set(entered.filter(([, reply]) => reply.blank).map(([nodeId]) => nodeId));
  return electorate.nodes.every((node) => node.votes === 0 || blank.has(node.nodeId));
}

/**
 * Returns why the view may not start yet, as a sentence for the operator, or null if it may. The answers are counted
 * under the electorate of the newest log among them.
 */
function whyNotStart(replica: Replica, leadership: Leadership, counting: Answers, context: ViewContext): string | null {
  // Only a store that was set aside is empty and knows of an overruling. Its corosync.conf may still lack the other side.
  if (counting.length === 0 && replica.log.record.lost && replica.log.record.overruled !== undefined)
    return 'this node has set its forked log aside, and reaches no node of the other side: copy corosync.conf from there, and restart corosync';
  if (counting.length === 0) return explainNoQuorum(electorateOf(replica, context), leadership.answers);
  const conflict = whySuperseded(replica, context) ?? whyInConflict(replica, [...leadership.answers.keys()], context);
  if (conflict !== null) return conflict;
  const electorate = newest(replica.selfId, counting)[1].electorate ?? context.configured;
  const nodeIds = counting.map(([nodeId]) => nodeId);
  if (isQuorum(electorate, nodeIds)) return null;
  const byDevice = deviceCounts(electorate, context) && isDeviceQuorum(electorate, nodeIds);
  if (!byDevice) return explainNoQuorum(electorate, leadership.answers);
  return whyNotWithDevice(replica.hold, electorate, leadership, counting, context);
}

function explainNoQuorum(electorate: Electorate, answers: ReadonlyMap<number, DoViewChange>): string {
  const names = (wanted: (reply: DoViewChange | undefined) => boolean): string =>
    namesOf(electorate, (nodeId) => wanted(answers.get(nodeId)));
  const broken = names((reply) => reply !== undefined && !reply.storing);
  if (broken !== '') return `${broken} cannot store the log, and the others have too few votes`;
  const unknowing = [...answers.values()].every((reply) => !reply.valid);
  const absent = names((reply) => reply === undefined);
  if (unknowing && absent !== '')
    return `a new cluster starts only when all its nodes are online: ${waitingFor(absent)} with --empty-store if no node has a configuration`;
  const lost = names((reply) => reply !== undefined && !reply.valid);
  const force = unknowing ? `${forceQuorum} with --empty-store, and see holdfast-store(7)` : forceQuorum;
  const remedy = absent === '' ? force : waitingFor(absent);
  if (lost !== '') return `the store of ${lost} was lost, and the others have too few votes: ${remedy}`;
  return absent === '' ? `quorum depends on a quorum device that is not voting: bring it back, or ${remedy}` : remedy;
}

/** Returns the answer with the newest log: of the latest view, and among those the longest. */
function newest(selfId: number, replies: Answers): Answers[number] {
  const rank = ([nodeId, reply]: Answers[number]): readonly number[] => [
    reply.viewEpoch,
    reply.lastIndex,
    // Among equal logs, our own saves a transfer.
    nodeId === selfId ? 1 : 0,
  ];
  const [best] = [...replies].sort((a, b) => compare(rank(b), rank(a)));
  assert(best !== undefined, 'a view change ends without any answer');
  return best;
}

function compare(a: readonly number[], b: readonly number[]): number {
  for (const [i, value] of a.entries()) if (value !== b[i]) return value - (b[i] ?? 0);
  return 0;
}

/** Sends the new leader what it lacks of this node's log. */
export function onFetch(replica: Replica, fromId: number, message: Fetch, effects: Effect[]): void {
  const { record } = replica.log;
  if (message.from !== replica.selfId || message.epoch !== record.enteredEpoch || fromId !== record.enteredFor) return;
  const needsSnapshot = message.afterIndex < record.snapshot.index;
  const part: LogPart = {
    type: 'log-part',
    epoch: message.epoch,
    snapshot: needsSnapshot ? record.snapshot : null,
    entries: entriesAfter(record, needsSnapshot ? record.snapshot.index : message.afterIndex),
    commitIndex: record.commitIndex,
  };
  effects.push({ type: 'send', message: part });
}

/** The newest log has arrived. The view can start with it. */
export function onLogPart(
  replica: Replica,
  fromId: number,
  message: LogPart,
  context: ViewContext,
  effects: Effect[],
): void {
  const { leadership, log } = replica;
  if (leadership === null || leadership.phase !== 'fetching' || leadership.epoch !== message.epoch) return;
  const source = leadership.answers.get(fromId);
  if (source === undefined || fromId !== leadership.sourceId) return;
  const afterIndex = message.snapshot?.index ?? (message.entries[0]?.index ?? log.record.commitIndex + 1) - 1;
  const { snapshot, entries } = message;
  const transfer: LogTransfer = {
    viewEpoch: source.viewEpoch,
    storingIds: source.storingIds,
    snapshot,
    afterIndex,
    entries,
  };
  const flaw = flawOf(log.record, transfer);
  if (flaw !== null) refuseMessage(replica, fromId, `its log ${flaw}`, context, effects);
  if (flaw !== null || !adopt(log, transfer, effects)) return;
  startView(replica, leadership, context, effects);
}

/** Begins the view. Its members include agents that do not count towards the quorum. */
function startView(replica: Replica, leadership: Leadership, context: ViewContext, effects: Effect[]): void {
  const { force } = replica;
  const replies = [...leadership.answers];
  const entered = replies.filter(([, reply]) => reply.entered);
  const admitted = [...replies, ...stillWriting(leadership, context)];
  if (admitted.length > replies.length) sometimes('view-without-answer');
  const oldest = Math.min(...admitted.map(([, { commitIndex }]) => commitIndex));
  const log =
    force === null ? viewLog(replica, leadership, oldest, context) : forcedLog(replica, force, leadership, context);
  enterPhase(leadership, 'starting', context.nowMs);
  leadership.members = admitted
    .map(([nodeId, { incarnation }]) => ({ nodeId, incarnation }))
    .sort((a, b) => a.nodeId - b.nodeId);
  leadership.baseIndex = log.afterIndex + log.entries.length;
  leadership.nextIndex = leadership.baseIndex + 1;
  const view: StartView = {
    type: 'start-view',
    epoch: leadership.epoch,
    members: leadership.members,
    ...viewRecordOf(replica, leadership, context),
    bootstrap: force !== null || isBootstrap(replica, entered, context),
    ...log,
  };
  effects.push({ type: 'send', message: view });
}

/**
 * Returns the agents that have entered the epoch, and whose disk has not confirmed that yet. They become members, so a
 * slow disk costs no lease. Their acknowledgements and their silence count only once they have stored the view.
 */
function stillWriting({ epoch, answers }: Leadership, { participants }: ViewContext): (readonly [number, Heartbeat])[] {
  return [...participants.values()].flatMap(({ nodeId, heartbeat }) =>
    heartbeat?.enteredEpoch === epoch && !answers.has(nodeId) ? [[nodeId, heartbeat] as const] : [],
  );
}

/** Returns what the member with the oldest commit index lacks. */
function viewLog(replica: Replica, { epoch }: Leadership, oldest: number, context: ViewContext): ViewLog {
  const { record } = replica.log;
  const needsSnapshot = oldest < record.snapshot.index;
  const afterIndex = needsSnapshot ? record.snapshot.index : oldest;
  return {
    snapshot: needsSnapshot ? record.snapshot : null,
    afterIndex,
    entries: [...entriesAfter(record, afterIndex), ...firstEntries(replica, epoch, context)],
    commitIndex: record.commitIndex,
  };
}

/**
 * A log without an electorate is new, and its first entry is the electorate of corosync's configuration. A log of an old
 * release is raised to `oldestVersion`. No node acts before it has applied these entries.
 */
function firstEntries({ log }: Replica, epoch: number, { configured, wallMs }: ViewContext): Entry[] {
  const index = lastIndex(log.record) + 1;
  const commands: Command[] = [];
  if (log.electorate === null)
    commands.push({ type: 'electorate', electorate: { ...configured, version: `${epoch}.${index}`, former: null } });
  if (isOutdated(log)) commands.push({ type: 'cluster-version', version: oldestVersion });
  return commands.map((command, i) => ({ index: index + i, epoch, command, origin: null, wallMs }));
}
