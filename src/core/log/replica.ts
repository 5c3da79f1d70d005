import { assert } from '../errors.js';
import type { DurableRecord } from '../protocol/durable-record.js';
import type { Ack, DoViewChange, Entry, ViewMember } from '../protocol/messages.js';
import { type Electorate, hasDevice, sameVoters } from '../state/electorate.js';
import { protocolVersion } from '../versions.js';
import { believed } from './epochs.js';
import type { Log } from './log.js';
import type { Peers, RingVote } from './membership.js';
import { newQuorumHold, type QuorumHold, suspendHold } from './quorum-hold.js';

/**
 * One node's part in the replication of the log (§3). This file holds its state. The protocol is in view-change.ts (how
 * a node becomes the leader), replication.ts (how commands are stored and committed) and saving.ts (the disk).
 *
 * A node handles its own messages only when corosync delivers them back to it, the leader too. So all members see the
 * same messages in the same order.
 */
export interface Replica {
  readonly selfId: number;
  readonly incarnation: string;
  /** The newest protocol version that this agent speaks. */
  readonly protocol: number;
  /** The version that each node has announced last, also if it is unreachable now. */
  readonly protocols: Map<number, number>;
  readonly log: Log;
  readonly hold: QuorumHold;
  /**
   * The disk works. While it does not, this node enters no epoch and acknowledges nothing, but it stays in its view.
   */
  storing: boolean;
  /** The record that was last given to the disk. */
  lastSave: DurableRecord | null;
  /** Since when the disk owes an answer; 0 if it does not. */
  unsavedSinceMs: number;
  /** Time at which a failed save is repeated; 0 if none has failed. */
  retrySaveMs: number;
  /** The view that this node is in; null if it is in none. It looks after its services only in a view. */
  view: AdoptedView | null;
  /**
   * The members of the last view that this node was in. It grants them leases until another view begins, even after it
   * has lost quorum and left the view (§2.5).
   */
  grantees: readonly ViewMember[];
  /** The last acknowledgement that was sent. Heartbeats repeat it. */
  stored: Ack | null;
  /** The answer to the last candidate, until this node is in its view. It may have been lost. */
  answer: { readonly message: DoViewChange; readonly atMs: number } | null;
  /** The epoch that this node is entering. Its candidate is answered once that is on disk. 0 if there is none. */
  entering: number;
  /** The time at which it last began to enter one. */
  enteredMs: number;
  /** The highest epoch that this node has heard of. */
  highestEpoch: number;
  /** Not null while this node leads, or tries to. */
  leadership: Leadership | null;
  /** Agents in reach that have sent the log of a view that is impossible. They are passed over as leaders. */
  readonly distrusted: Set<number>;
  /** Agents in reach that said that they have the newest log, and did not deliver it. See `countingAnswers`. */
  readonly undelivered: Set<number>;
  /**
   * The last epoch whose view has begun, with or without this node. A view begins once: if its leader could begin it again,
   * it could take back what was committed in it, and its members would have different logs.
   */
  begunEpoch: number;
  /** The last view whose log was refused here, and the nodes that have stored it all the same. */
  refusedView: { readonly epoch: number; readonly flaw: string; readonly storedBy: Set<number> } | null;
  /** Time of the last complaint of each kind about the messages of each node, see `refuseMessage`. */
  readonly complaintMs: Map<string, number>;
  /** Number of attempts of this node to lead that were refused in a row. */
  refusals: number;
  /** Time of the last new view for an agent whose answer had come too late for the view before; 0 if there was none. */
  lateAnswerMs: number;
  /** The reason why there is no view, as a sentence for people; null if there is a view or nothing is known. */
  waitingFor: string | null;
  /** The last time at which this node had no quorum. */
  quorateSinceMs: number;
  /** Not null while an operator's request to force quorum is open. */
  force: Force | null;
  /** The latest forced quorum that any node has told of, and that node. */
  lastForced: NonNullable<DurableRecord['lastForced']>;
}

export interface Force {
  /** The nodes that the operator has confirmed to be off. */
  readonly offIds: readonly number[];
  readonly origin: Entry['origin'];
  readonly untilMs: number;
}

/** The last view that this node was in. A restarted agent goes on granting leases to its members while there is no view. */
export interface LastView {
  readonly epoch: number;
  readonly members: readonly ViewMember[];
}

export interface AdoptedView {
  readonly epoch: number;
  readonly leaderId: number;
  readonly members: readonly ViewMember[];
  /** Last index of the log that the view started with. Once it is committed, this node knows all earlier decisions. */
  readonly baseIndex: number;
  /** A quorum has stored the view. Before that, a later view may still commit entries of an earlier one that this log lacks. */
  isEstablished: boolean;
  /** The members that are known to have stored the view, and whether each counts towards a quorum. */
  readonly storedBy: Map<number, boolean>;
}

export type Phase = 'changing' | 'fetching' | 'starting' | 'active';

/**
 * The phases of a leadership, each with those that may follow. In every phase it can also end, and a new one may begin
 * with a higher epoch: when quorum is lost, when a member is gone or a node has come, when another candidate asks for a
 * higher epoch, or when a phase takes too long.
 */
const phases: Readonly<Record<Phase, readonly Phase[]>> = {
  /** All live agents were asked to enter the epoch. The answers of a quorum are needed. */
  changing: ['fetching', 'starting'],
  /** Another node has the newest log, and was asked for it. */
  fetching: ['starting'],
  /** The view has begun. A quorum has to store the log that it starts with. */
  starting: ['active'],
  /** The log that the view started with is committed. The leader takes new commands. */
  active: [],
};

export interface Leadership {
  readonly epoch: number;
  phase: Phase;
  phaseSinceMs: number;
  /** The nodes that were asked to enter the epoch. */
  readonly asked: readonly number[];
  /** Their incarnations. An agent that was restarted since may have the epoch on its disk, but will not answer. */
  readonly askedAgents: readonly string[];
  readonly answers: Map<number, DoViewChange>;
  /** Some node has already entered this epoch or a higher one for another candidate. */
  refused: boolean;
  /** The node that was asked for the newest log; 0 if there is none. */
  sourceId: number;
  /** An answer came after the view had begun without its sender. */
  hasLateAnswer: boolean;
  members: readonly ViewMember[];
  /** Last index of the log that the view starts with. Valid from `starting` on. */
  baseIndex: number;
  /** For each node, the last index that it has acknowledged in this view. */
  readonly acks: Map<number, number>;
  /** The same for nodes whose store was lost, and which do not count towards a quorum yet. */
  readonly uncounted: Map<number, number>;
  /** Index of the next command. */
  nextIndex: number;
  /** Since when commands of this leader have been on their way without being delivered back to it; 0 if none are. */
  undeliveredSinceMs: number;
}

/** Answers to a candidate, each with the id of its sender. */
export type Answers = readonly (readonly [number, DoViewChange])[];

export function enterPhase(leadership: Leadership, phase: Phase, nowMs: number): void {
  assert(phases[leadership.phase].includes(phase), `a leadership goes from ${leadership.phase} to ${phase}`);
  leadership.phase = phase;
  leadership.phaseSinceMs = nowMs;
}

/** Facts from the rest of the core that the protocol needs, at the time of an event. */
export interface ViewContext {
  /** The votes in corosync's configuration. */
  readonly configured: Electorate;
  /** Longest time that corosync needs to form a new ring and to get the vote of a quorum device. */
  readonly rideThroughMs: number;
  /** The reachable agents that can read the log, this one included. Nobody else counts for views, commits or leases. */
  readonly participants: Peers;
  /** The ring in which messages are delivered has quorum, by corosync's word or an operator's. */
  readonly quorate: boolean;
  readonly vote: RingVote;
  readonly nowMs: number;
  readonly wallMs: number;
}

/** @param lastView the last view of this node, as far as the agent before this one has stored it */
export function newReplica(
  selfId: number,
  incarnation: string,
  log: Log,
  lastView: LastView | null = null,
  protocol = protocolVersion,
): Replica {
  return {
    selfId,
    incarnation,
    protocol,
    protocols: new Map(),
    log,
    hold: newQuorumHold(),
    storing: true,
    lastSave: null,
    unsavedSinceMs: 0,
    retrySaveMs: 0,
    view: null,
    // An older view may have members that the others have long declared fenced.
    grantees: lastView?.epoch === log.record.viewEpoch ? lastView.members : [],
    stored: null,
    answer: null,
    entering: 0,
    enteredMs: 0,
    highestEpoch: log.record.enteredEpoch,
    leadership: null,
    distrusted: new Set(),
    undelivered: new Set(),
    begunEpoch: 0,
    refusedView: null,
    complaintMs: new Map(),
    refusals: 0,
    lateAnswerMs: 0,
    waitingFor: null,
    quorateSinceMs: 0,
    force: null,
    lastForced: log.record.lastForced ?? { index: 0, nodeId: selfId },
  };
}

/** Notes that another node speaks of this epoch. If this node leads the next view, it asks for a higher one. */
export function noteEpoch(replica: Replica, epoch: number): void {
  replica.highestEpoch = Math.max(replica.highestEpoch, believed(epoch, replica.log.record.enteredEpoch));
}

/** True if this node is in a view and knows every decision of the earlier views that will ever be committed. */
export function hasCaughtUp({ view, log }: Replica): boolean {
  return view?.isEstablished === true && log.record.commitIndex >= view.baseIndex;
}

export function leads(replica: Replica): boolean {
  return replica.leadership?.phase === 'active';
}

/**
 * True if this node leads and everything that it has ordered is committed. Only then may the manager decide: it would
 * otherwise decide without knowing what its own last commands have changed.
 */
export function isSettledLeader(replica: Replica): boolean {
  const { leadership, view } = replica;
  return (
    leadership?.phase === 'active' &&
    view?.epoch === leadership.epoch &&
    leadership.nextIndex === replica.log.record.commitIndex + 1
  );
}

/** The electorate in force: the one in the log, or corosync's configuration until the log has one. */
export function electorateOf(replica: Replica, context: ViewContext): Electorate {
  return replica.log.electorate ?? context.configured;
}

/**
 * May the votes of the quorum device be counted now? They may if it votes for this ring, because it votes for one ring only,
 * whatever nodes corosync.conf lists. If corosync counts the same votes as the log, its quorum is enough: no other ring has one.
 */
export function deviceCounts(electorate: Electorate, { vote, configured }: ViewContext): boolean {
  if (vote === 'none' || !hasDevice(electorate)) return false;
  return vote === 'device' || (!electorate.former && sameVoters(electorate, configured));
}

/** Must be called when this node has certainly lost quorum, or another quorum was forced. */
export function leaveView(replica: Replica): void {
  replica.view = null;
  replica.leadership = null;
  suspendHold(replica.hold);
}
