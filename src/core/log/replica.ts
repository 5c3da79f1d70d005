import { assert } from '../errors.js';
import { type Bugs, newBugs } from '../protocol/bugs.js';
import type { DurableRecord } from '../protocol/durable-record.js';
import type { Ack, DoViewChange, Entry, ViewMember } from '../protocol/messages.js';
import type { ClusterState } from '../state/cluster-state.js';
import { type Electorate, hasDevice, sameVoters } from '../state/electorate.js';
import type { Lineage, Overruled, Provisional } from '../state/lineage.js';
import { protocolVersion } from '../versions.js';
import { believed } from './epochs.js';
import type { Log } from './log.js';
import type { Peers, RingVote } from './membership.js';
import { newQuorumHold, type QuorumHold, suspendHold } from './quorum-hold.js';
import type { RecentChanges } from './recent-changes.js';

/**
 * One node's part in log replication (§3). This file holds its state. The protocol is in view-change.ts (how a node
 * becomes the leader), replication.ts (how commands are stored and committed) and saving.ts (the disk).
 *
 * Every node, including the leader, handles its own messages only when corosync delivers them back to it. So all
 * members see the same messages in the same order.
 */
export interface Replica {
  readonly selfId: number;
  readonly incarnation: string;
  /** The newest protocol version that this agent speaks. */
  readonly protocol: number;
  /** The version that each node last announced, even if it is unreachable now. */
  readonly protocols: Map<number, number>;
  readonly log: Log;
  readonly hold: QuorumHold;
  /**
   * The disk works. While it does not, this node enters no epoch and acknowledges nothing, but it stays in its view.
   */
  storing: boolean;
  /** The record that was last submitted to the disk. */
  lastSave: DurableRecord;
  /** When `lastSave` last had the present commit index. */
  commitSavedMs: number;
  /** Since when a write has been outstanding; 0 if none is. */
  unsavedSinceMs: number;
  /** How long the last write took if that was slow; otherwise 0. */
  slowSaveMs: number;
  /** When a failed or slow save is repeated; 0 if the last one was neither. */
  retrySaveMs: number;
  /** The view that this node is in; null if it is in none. It manages its resources only in a view. */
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
  /** When it last began to enter one. */
  enteredMs: number;
  /** The highest epoch that this node has heard of. */
  highestEpoch: number;
  /** Not null while this node leads, or tries to. */
  leadership: Leadership | null;
  /** Reachable agents that have sent an impossible log for a view. They are skipped as leaders. */
  readonly distrusted: Set<number>;
  /** Reachable agents that claimed to have the newest log, and did not deliver it. See `countingAnswers`. */
  readonly undelivered: Set<number>;
  /**
   * The last epoch whose view has begun, with or without this node. A view begins only once: if its leader could begin
   * it again, it could undo what was committed in it, and its members would have different logs.
   */
  begunEpoch: number;
  /** The last view whose log was refused here, and the nodes that have stored it anyway. */
  refusedView: { readonly epoch: number; readonly flaw: string; readonly storedBy: Set<number> } | null;
  /** When each kind of refusal was last logged for each node, see `refuseMessage`. */
  readonly complaintMs: Map<string, number>;
  /** Number of consecutive attempts by this node to lead that were refused. */
  refusals: number;
  /** When a new view was last begun for an agent that had answered too late for the previous one; 0 if never. */
  lateAnswerMs: number;
  /** Why there is no view, as a sentence for the operator; null if there is a view or the reason is unknown. */
  waitingFor: string | null;
  /** When this node last had no quorum. */
  quorateSinceMs: number;
  /** Not null while an operator's request to force quorum is pending. */
  force: Force | null;
  /** The latest forced quorum that any node has reported, and that node. */
  lastForced: NonNullable<DurableRecord['lastForced']>;
  /** When this agent was last asked to take part in a forced quorum; null if never. */
  forceAskedMs: number | null;
  overruled: Overruled | undefined;
  /** See `Lineage`. */
  provisional: Provisional | undefined;
  /** The cache of `lineageOf`, and what it was derived from. */
  announced: { readonly record: DurableRecord; readonly lastForced: object; readonly lineage: Lineage } | null;
  /** The nodes whose last message showed another log than this one, see lineage.ts. */
  readonly conflicts: Map<number, Conflict>;
  /** The nodes outside corosync.conf that have missed a forced quorum, each with its last sign of work, if any. */
  readonly removed: Map<number, Pick<Conflict, 'heardMs' | 'activeUntilMs'> | null>;
  readonly resync: Resync;
  readonly fitness: Fitness;
  readonly bugs: Bugs;
}

export interface Conflict {
  readonly nodeId: number;
  readonly kind: 'foreign' | 'overruled' | 'contested';
  readonly lineage: Lineage;
  /** Only a heartbeat shows that it has none. */
  readonly mayHaveView: boolean;
  /** Since when it has said that it runs nothing by its forced log; null if it does not. Pulses and disk slots say that too. */
  readonly idleSinceMs: number | null;
  /** Until then it may be running resources by a forced log. */
  readonly activeUntilMs: number;
  readonly heardMs: number;
}

/** Owned by resync.ts. */
export interface Resync {
  /** The committed state at the last tick, and since when it has been the same. */
  own: { readonly state: ClusterState; readonly index: number; readonly sinceMs: number; digest: number | null } | null;
  /** The member whose state this node has asked for. */
  source: { readonly nodeId: number; readonly hasDiverged: boolean } | null;
  /** When this node may next send its state, and retry a halted entry. */
  sendAtMs: number;
  retryAtMs: number;
}

/** Whether this node can decide. Owned by node/leads-last.ts. */
export interface Fitness {
  /** Why it cannot; null if it can. */
  cause: string | null;
  /** The last failure, and the first of those that have led up to it. */
  failedMs: number;
  failingSinceMs: number;
  /** The present leader, while it reports no failure. */
  workingLeader: { readonly nodeId: number; readonly sinceMs: number } | null;
  /** It cannot decide, and another node can. */
  givesWay: boolean;
  /** It is a witness, and no server can decide. */
  standsIn: boolean;
}

export interface Force {
  /** The nodes that the operator has confirmed to be off. */
  readonly offIds: readonly number[];
  readonly origin: Entry['origin'];
  readonly untilMs: number;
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
 * The phases of a leadership, each with those that may follow. It can also end in any phase, and a new one may begin
 * with a higher epoch: when quorum is lost, when a member leaves or a node joins, when another candidate asks for a
 * higher epoch, or when a phase times out.
 */
const phases: Readonly<Record<Phase, readonly Phase[]>> = {
  /** All live agents were asked to enter the epoch. The answers of a quorum are needed. */
  changing: ['fetching', 'starting'],
  /** Another node has the newest log, and was asked for it. */
  fetching: ['starting'],
  /** The view has begun. A quorum has to store the log that it starts with. */
  starting: ['active'],
  /** The log that the view started with is committed. The leader accepts new commands. */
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
  /** Those of them that led only if no other could, when they were asked. */
  readonly askedLastIds: readonly number[];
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
  /** Since when this leader's commands have been in flight without being delivered back to it; 0 if none are. */
  undeliveredSinceMs: number;
  /** The state before `nextIndex`, on which commands are tried, and the committed state that it was copied from. */
  trial?: { readonly state: ClusterState; readonly base: ClusterState; nextIndex: number } | undefined;
  /** What the requests in this view have changed. Absent until there is a command to order. */
  recent?: RecentChanges;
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
  /** The reachable agents that can read the log, including this one. No others count for views, commits or leases. */
  readonly participants: Peers;
  /** The nodes from which this agent has received a pulse. */
  readonly pulseSenders: Pick<ReadonlySet<number>, 'has'>;
  /** The ring in which messages are delivered has quorum, according to corosync or an operator. */
  readonly quorate: boolean;
  readonly vote: RingVote;
  readonly nowMs: number;
  readonly wallMs: number;
}

export function newReplica(
  selfId: number,
  incarnation: string,
  log: Log,
  protocol = protocolVersion,
  bugs = newBugs(),
): Replica {
  return {
    selfId,
    incarnation,
    protocol,
    protocols: new Map(),
    log,
    hold: newQuorumHold(),
    storing: true,
    lastSave: log.record,
    commitSavedMs: 0,
    unsavedSinceMs: 0,
    slowSaveMs: 0,
    retrySaveMs: 0,
    view: null,
    // An older view may have members that the others have long declared fenced.
    grantees: log.record.lastView?.epoch === log.record.viewEpoch ? log.record.lastView.members : [],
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
    forceAskedMs: null,
    overruled: log.record.overruled,
    provisional: undefined,
    announced: null,
    conflicts: new Map(),
    removed: new Map(),
    resync: { own: null, source: null, sendAtMs: 0, retryAtMs: 0 },
    fitness: {
      cause: null,
      failedMs: Number.NEGATIVE_INFINITY,
      failingSinceMs: 0,
      workingLeader: null,
      givesWay: false,
      standsIn: false,
    },
    bugs,
  };
}

/** Records that another node has named this epoch. If this node leads the next view, it asks for a higher one. */
export function noteEpoch(replica: Replica, epoch: number): void {
  replica.highestEpoch = Math.max(replica.highestEpoch, believed(epoch, replica.log.record.enteredEpoch));
}

/** True if this node is in a view and knows every decision of the earlier views that will ever be committed. */
export function hasCaughtUp(replica: Replica): boolean {
  const { view, log } = replica;
  return view?.isEstablished === true && log.record.commitIndex >= view.baseIndex && isSound(replica);
}

/** False while this node's state is known to be stale or wrong. Nothing may be decided or started by it then. */
export function isSound({ log, resync }: Replica): boolean {
  return log.halt === null && resync.source === null;
}

export function leads(replica: Replica): boolean {
  return replica.leadership?.phase === 'active';
}

/**
 * True if this node leads and all its proposals are committed. Only then may the manager run, or it would decide
 * without knowing the effects of its own last commands.
 */
export function isSettledLeader(replica: Replica): boolean {
  const { leadership, view } = replica;
  return (
    leadership?.phase === 'active' &&
    view?.epoch === leadership.epoch &&
    isSound(replica) &&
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
