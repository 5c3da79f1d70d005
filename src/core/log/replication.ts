/**
 * Normal operation in a view (§3): its members adopt the leader's log, the leader orders commands, the members store
 * them, and what a quorum has stored in this view is committed. Heartbeats repeat the content of messages that may have
 * been lost.
 *
 * A command is committed in `onAck`, and nowhere else.
 */

import { assert, type ErrorCode } from '../errors.js';
import { contain } from '../protocol/bugs.js';
import { type Effect, notice } from '../protocol/effects.js';
import type {
  Ack,
  Append,
  Commit,
  Entry,
  Heartbeat,
  Message,
  Refusal,
  Request,
  StartView,
} from '../protocol/messages.js';
import { newRequestId } from '../protocol/origin.js';
import { apply } from '../state/apply/apply.js';
import type { ApplyResult, Command } from '../state/cluster-state.js';
import { deviceValue, type Electorate, isDeviceQuorum, isQuorum, nodeName, quorumValue } from '../state/electorate.js';
import { mayPropose } from '../state/proposers.js';
import { touchedBy } from '../state/touched.js';
import { oldestVersion } from '../versions.js';
import { adopt, setAside } from './archiving.js';
import { whyTooNew } from './compatibility.js';
import { storingIds } from './device-views.js';
import { isSuperseded } from './forced-quorum.js';
import { amend, append, commitTo, flawOf, follows, isOutdated, lastIndex, withAllEntries } from './log.js';
import { admits, noRecentChanges, noteOrdered, noteRefused, type RecentChanges } from './recent-changes.js';
import { refuseMessage } from './refusing.js';
import {
  deviceCounts,
  electorateOf,
  enterPhase,
  isSound,
  type Leadership,
  leads,
  noteEpoch,
  type Replica,
  type ViewContext,
} from './replica.js';
import { save } from './saving.js';

/** Maximum number of uncommitted commands. It bounds memory and message size. */
const outstandingLimit = 1_024;

/**
 * A view begins. This node takes part if the view counts it as a member and if it has entered the epoch for its leader.
 */
export function onStartView(
  replica: Replica,
  fromId: number,
  message: StartView,
  context: ViewContext,
  effects: Effect[],
): void {
  const { log } = replica;
  const included = message.members.some((m) => m.nodeId === replica.selfId && m.incarnation === replica.incarnation);
  const entered = message.epoch === log.record.enteredEpoch && fromId === log.record.enteredFor;
  if (!context.participants.has(fromId) || !entered || message.epoch === replica.begunEpoch) return;
  replica.begunEpoch = message.epoch;
  const transfer = { ...message, viewEpoch: message.epoch };
  const flaw = flawOf(log.record, transfer);
  if (flaw !== null) {
    replica.view = null;
    replica.distrusted.add(fromId);
    if (included) replica.refusedView = { epoch: message.epoch, flaw, storedBy: new Set() };
    refuseMessage(replica, fromId, `it wants to start a view, but its log ${flaw}`, context, effects);
    return;
  }
  if (!included) return;
  if (!adopt(log, transfer, effects)) {
    replica.view = null;
    return;
  }
  // In a new cluster no node can have forgotten anything, and with a forced quorum it no longer matters.
  if (message.bootstrap) amend(log, { valid: true, lost: false });
  const baseIndex = lastIndex(log.record);
  const { epoch, members } = message;
  replica.view = { epoch, leaderId: fromId, members, baseIndex, isEstablished: false, storedBy: new Map() };
  replica.grantees = message.members;
  replica.waitingFor = null;
  replica.force = null;
  replica.refusals = 0;
  advance(replica, message.commitIndex, effects);
  save(replica, effects);
  const electorate = electorateOf(replica, context);
  const names = message.members.map((member) => nodeName(electorate, member.nodeId));
  const leader = nodeName(electorate, fromId);
  notice(effects, 'view', 'info', `view ${message.epoch}: ${leader} leads ${names.join(', ')}`, {
    epoch: message.epoch,
    leader,
    members: names.join(' '),
  });
}

/** All members receive a request. Only the leader orders it. */
export function onRequest(
  replica: Replica,
  fromId: number,
  { requestId, command }: Request,
  context: ViewContext,
  effects: Effect[],
): void {
  if (replica.view?.leaderId !== replica.selfId) return;
  if (!mayPropose('user', command)) {
    refuseMessage(replica, fromId, `only the leader decides on the command ${command.type}`, context, effects);
    return;
  }
  const recent = replica.leadership?.phase === 'active' ? recentChangesOf(replica.leadership) : null;
  const answer = (code: ErrorCode, message: string): void => {
    if (recent !== null) noteRefused(recent, command);
    effects.push({ type: 'send', message: { type: 'refusal', to: fromId, requestId, code, message } });
  };
  const tooNew = whyTooNew(replica, context.participants, command);
  if (tooNew !== null) {
    answer('HF_CONFLICT', tooNew);
    return;
  }
  if (recent !== null && !admits(recent, fromId, command, context.nowMs)) {
    answer('HF_PREVIEW_OUTDATED', 'nothing was changed, because another change has come first');
    return;
  }
  if (propose(replica, [{ command, origin: { nodeId: fromId, requestId } }], context, effects)) return;
  const isReady = leads(replica) && isSound(replica);
  const why = isReady ? 'too many changes are in progress' : 'the leader is not ready';
  answer(isReady ? 'HF_BUSY' : 'HF_NO_QUORUM', `${why}, so nothing was changed: try again`);
}

function recentChangesOf(leadership: Leadership): RecentChanges {
  leadership.recent ??= noRecentChanges(leadership.baseIndex);
  return leadership.recent;
}

/** The leader has refused a request of this node. */
export function onRefusal(replica: Replica, fromId: number, message: Refusal, effects: Effect[]): void {
  if (message.to !== replica.selfId || fromId !== replica.view?.leaderId) return;
  refuse(message.requestId, message.code, message.message, effects);
}

export function refuse(requestId: string, code: ErrorCode, message: string, effects: Effect[]): void {
  effects.push({ type: 'refused', requestId, code, message });
}

type Proposal = Pick<Entry, 'command' | 'origin'>;

/**
 * Orders commands. Returns false and does nothing if this node does not lead or has too many commands in flight.
 *
 * A command that is too new for the cluster, or that throws, is dropped, so that it does not block the others, which may
 * be a failover.
 */
export function propose(
  replica: Replica,
  proposals: readonly Proposal[],
  context: ViewContext,
  effects: Effect[],
): boolean {
  const { leadership } = replica;
  if (leadership === null || leadership.phase !== 'active' || !context.quorate || !isSound(replica)) return false;
  const readable = proposals.filter(({ command }) => whyTooNew(replica, context.participants, command) === null);
  if (readable.length === 0) return false;
  const outstanding = leadership.nextIndex - 1 - replica.log.record.commitIndex;
  if (outstanding + readable.length > outstandingLimit) return false;
  for (const { command, origin } of readable) {
    const proposer = origin === null ? 'leader' : 'user';
    assert(mayPropose(proposer, command), `${command.type} was proposed as a command of the ${proposer}`);
  }
  const commands: Proposal[] = [];
  for (const proposal of readable) {
    const index = leadership.nextIndex + commands.length;
    const command = withoutBasis(proposal.command);
    if (passesTrial(replica, leadership, command, index, context.nowMs, effects)) {
      commands.push({ ...proposal, command });
      if (proposal.origin !== null) noteOrdered(recentChangesOf(leadership), proposal.command, index);
    } else if (proposal.origin !== null) {
      noteRefused(recentChangesOf(leadership), proposal.command);
      const { nodeId: to, requestId } = proposal.origin;
      const message = "nothing was changed, because this change triggers a bug in Holdfast: see 'holdfast status'";
      effects.push({ type: 'send', message: { type: 'refusal', to, requestId, code: 'HF_INTERNAL', message } });
    }
  }
  // A request that was refused here needs no other answer.
  if (commands.length === 0) return readable.some(({ origin }) => origin !== null);
  const entries = commands.map(({ command, origin }, i) => ({
    index: leadership.nextIndex + i,
    epoch: leadership.epoch,
    command,
    origin,
    wallMs: context.wallMs,
  }));
  leadership.nextIndex += entries.length;
  if (leadership.undeliveredSinceMs === 0) leadership.undeliveredSinceMs = context.nowMs;
  const { commitIndex } = replica.log.record;
  const message: Message = { type: 'append', epoch: leadership.epoch, entries, commitIndex };
  effects.push({ type: 'send', message });
  return true;
}

function withoutBasis(command: Command): Command {
  if (command.basis === undefined) return command;
  const { basis: _, ...logged } = command;
  return logged;
}

/** Applies a command to the leader's copy of the state. Once it is in the log, an exception would halt every node. */
function passesTrial(
  { log, bugs }: Replica,
  leadership: Leadership,
  command: Command,
  index: number,
  nowMs: number,
  effects: Effect[],
): boolean {
  // A new copy lacks the commands in flight, so it is replaced as soon as there are none.
  const nextIndex = lastIndex(log.record) + 1;
  if (leadership.trial?.base !== log.committed || (leadership.trial.nextIndex !== index && nextIndex === index))
    leadership.trial = { state: withAllEntries(log), base: log.committed, nextIndex };
  const { trial } = leadership;
  trial.nextIndex++;
  if (contain({ bugs, nowMs, effects }, 'command', command.type, () => apply(trial.state, command, index))) return true;
  leadership.trial = undefined;
  return false;
}

/** Every member, including the leader, appends the commands to its log and stores them. `onSaved` acknowledges them. */
export function onAppend(replica: Replica, fromId: number, message: Append, effects: Effect[]): void {
  const { log, view, leadership } = replica;
  if (view === null || message.epoch !== view.epoch || fromId !== view.leaderId) return;
  if (message.epoch !== log.record.enteredEpoch) return;
  const isFarBehind = log.halt !== null && lastIndex(log.record) - log.record.commitIndex > outstandingLimit;
  if (isFarBehind || !follows(log.record, message.entries)) {
    // A message from the leader was lost, or a halted log keeps growing. The next view brings what is missing.
    replica.view = null;
    return;
  }
  append(log, message.entries);
  if (leadership !== null && leadership.nextIndex === lastIndex(log.record) + 1) leadership.undeliveredSinceMs = 0;
  advance(replica, message.commitIndex, effects);
  save(replica, effects);
}

/**
 * Commits what a quorum has stored in this view.
 *
 * Only acknowledgements of this view count, also for entries that are older than the view. Nodes mark their log with
 * the epoch of the view in which they stored it, and a view change takes the log with the highest epoch. So what a
 * quorum has stored in this view is in the log of every later view. What a quorum has stored only in an earlier view is
 * not safe yet: a node that was in a view in between may have another log, with a higher epoch, and lead the next view
 * with that.
 */
export function onAck(replica: Replica, fromId: number, message: Ack, context: ViewContext, effects: Effect[]): void {
  const { leadership } = replica;
  if (message.valid) noteRefusedView(replica, fromId, message.epoch, context, effects);
  noteStoredView(replica, fromId, message, context);
  if (leadership === null || leadership.epoch !== message.epoch) return;
  if (leadership.phase !== 'starting' && leadership.phase !== 'active') return;
  if (message.index >= leadership.nextIndex || !leadership.members.some(({ nodeId }) => nodeId === fromId)) {
    refuseMessage(replica, fromId, 'it acknowledges entries that it cannot have', context, effects);
    return;
  }
  const acks = message.valid ? leadership.acks : leadership.uncounted;
  acks.set(fromId, Math.max(message.index, acks.get(fromId) ?? 0));
  const stored = storedIndex(electorateOf(replica, context), leadership, context);
  if (stored === undefined || stored < leadership.baseIndex) return;
  if (leadership.phase === 'starting') enterPhase(leadership, 'active', context.nowMs);
  else if (stored <= replica.log.record.commitIndex) return;
  effects.push({ type: 'send', message: { type: 'commit', epoch: leadership.epoch, commitIndex: stored } });
  advance(replica, stored, effects);
}

/** The leader's first `commit` says that the view is established. It may be lost, so members also count for themselves. */
function noteStoredView(replica: Replica, fromId: number, ack: Ack, context: ViewContext): void {
  const { view } = replica;
  if (view === null || view.isEstablished || ack.epoch !== view.epoch) return;
  view.storedBy.set(fromId, ack.valid);
  const counting = [...view.storedBy].flatMap(([nodeId, counts]) => (counts ? nodeId : []));
  view.isEstablished =
    isQuorum(electorateOf(replica, context), counting) || view.members.every(({ nodeId }) => view.storedBy.has(nodeId));
}

/**
 * This node has refused the log of a view. If a quorum has stored it, this node's own log is the wrong one. It is set
 * aside, because the others place resources by a different log.
 */
function noteRefusedView(
  replica: Replica,
  fromId: number,
  epoch: number,
  context: ViewContext,
  effects: Effect[],
): void {
  const { refusedView, log, storing } = replica;
  if (refusedView === null || refusedView.epoch !== epoch) return;
  refusedView.storedBy.add(fromId);
  const isStored = isQuorum(log.electorate ?? context.configured, refusedView.storedBy);
  if (!isStored || !storing) return;
  notice(effects, 'store', 'error', `a quorum has stored the log of view ${epoch}, which ${refusedView.flaw}`);
  replica.refusedView = null;
  setAside(replica, 'diverged', effects);
}

/**
 * Returns the index up to which a quorum has stored the log. If that quorum needs the votes of a quorum device, every
 * member that is able to must have stored it. The device stores nothing, so any member may have to start the next view
 * alone, even one whose store was lost and that counts again by then.
 */
export function storedIndex(electorate: Electorate, leadership: Leadership, context: ViewContext): number | undefined {
  const { acks, uncounted } = leadership;
  const byNodes = quorumValue(electorate, acks);
  if (!deviceCounts(electorate, context) || !isDeviceQuorum(electorate, acks.keys())) return byNodes;
  const withDevice = deviceValue(electorate, storingIds(leadership), new Map([...uncounted, ...acks]));
  return withDevice === undefined ? byNodes : Math.max(withDevice, byNodes ?? 0);
}

export function onCommit(replica: Replica, fromId: number, message: Commit, effects: Effect[]): void {
  if (replica.view === null || message.epoch !== replica.view.epoch || fromId !== replica.view.leaderId) return;
  replica.view.isEstablished = true;
  advance(replica, message.commitIndex, effects);
  if (!isOutdated(replica.log)) return;
  // A leader of the previous release has not finished its own upgrade. It would wait for an hour, and admit an older agent
  // meanwhile, which would drive this one out.
  const command = { type: 'cluster-version', version: oldestVersion } as const;
  effects.push({
    type: 'send',
    message: { type: 'request', requestId: newRequestId(replica.incarnation, 0, null), command },
  });
}

/** Recovers from a heartbeat the content of an `ack` or a `commit` that may have been lost. */
export function onRepeated(
  replica: Replica,
  fromId: number,
  heartbeat: Heartbeat,
  context: ViewContext,
  effects: Effect[],
): void {
  noteEpoch(replica, heartbeat.enteredEpoch);
  // A view of the forced quorum may have the same epoch as one that was begun with the old log.
  if (heartbeat.stored !== null && !isSuperseded(replica)) onAck(replica, fromId, heartbeat.stored, context, effects);
  const { view, log } = replica;
  if (view === null || fromId !== view.leaderId || heartbeat.epoch !== view.epoch) return;
  // The leader has sent everything that it has stored. If it is not here, a message was lost, and the next view brings
  // it.
  const leaderIndex = heartbeat.stored?.epoch === view.epoch ? heartbeat.stored.index : 0;
  if (Math.max(leaderIndex, heartbeat.commitIndex) > lastIndex(log.record)) replica.view = null;
  else advance(replica, heartbeat.commitIndex, effects);
}

/**
 * Applies what is committed. A node whose store was lost becomes valid again here: once the log that its view began with
 * is committed, it has everything that it can have helped to commit.
 */
function advance(replica: Replica, commitIndex: number, effects: Effect[]): void {
  const { log, view } = replica;
  commitTo(log, commitIndex, (entry: Entry, result: ApplyResult) =>
    effects.push({ type: 'applied', entry, result, touched: touchedBy(entry.command, log.committed) }),
  );
  if (!log.record.valid && log.record.viewEpoch === view?.epoch && log.record.commitIndex >= view.baseIndex) {
    amend(log, { valid: true, lost: false });
    save(replica, effects);
  }
}
