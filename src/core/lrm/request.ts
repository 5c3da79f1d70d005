/**
 * How far this node has got with what the manager asks of it. Each new `uid` in the log is a new request, which
 * inherits nothing from the last one.
 */

import type { LrmResult } from '../protocol/messages.js';
import type { Outcome } from './evidence.js';

/**
 * - `done`: its stop or move was carried out, whatever the result.
 * - `start-failed`: all attempts have failed. `unable`: they would always fail on this node.
 * - `stop-failed`: it, or a dependant, cannot be stopped.
 * - `spared`: it was due to be killed because its storage was hung, but the storage recovered first.
 * - `busy`: it was due to be stopped for a move, but has a job such as a backup. It is still stopped if everything has to be.
 * - `unanswered`: for too long, no operation could begin, or its condition could not be determined.
 */
export type Phase = 'pending' | 'done' | 'start-failed' | 'unable' | 'stop-failed' | 'spared' | 'busy' | 'unanswered';
type Failure = Exclude<Phase, 'pending' | 'done'>;

/** The phases that may follow each one. Any other news changes nothing, so a request that was given up stays so. */
const successors: Readonly<Record<Phase, readonly Phase[]>> = {
  pending: ['done', 'start-failed', 'unable', 'stop-failed', 'spared', 'busy', 'unanswered'],
  done: ['stop-failed', 'spared', 'unanswered'],
  'start-failed': ['stop-failed', 'unanswered'],
  unable: ['stop-failed', 'unanswered'],
  'stop-failed': [],
  spared: ['stop-failed'],
  busy: ['stop-failed', 'unanswered'],
  unanswered: ['stop-failed'],
};

export interface LocalRequest {
  readonly uid: number;
  phase: Phase;
  /** Why this node has given up; null in `pending` and `done`. */
  failure: string | null;
  /** Attempts to start it. */
  attempts: number;
  /** Why the last one has failed; null if it has not. The resource's `detail` is replaced by the stop that follows. */
  startFailure: string | null;
  /** Nothing is tried before its time. */
  backOff: BackOff | null;
  /** What its last start or stop said that it waits for on its storage; null if nothing. */
  storageWait: string | null;
  /** What its next operation waits for, see order.ts; null if nothing. */
  blocker: Blocker | null;
  /** Since when a start or a stop has been due; null if none is. */
  dueSinceMs: number | null;
  /** When this node stops waiting for the target of a move; null if it is not waiting yet. */
  giveUpMs: number | null;
  /** The first and the last of consecutive operations that have proved nothing; null if the last one has. */
  inconclusive: { readonly sinceMs: number; readonly lastMs: number } | null;
  /** The last monitor after a failed stop; null if there was none that counts. */
  recheck: { readonly atMs: number; readonly outcome: Outcome['outcome'] } | null;
  /** What the manager is told about the way in which it has stopped or left. */
  ending: Pick<LrmResult, 'wasForced' | 'isWitnessed' | 'isHalted'>;
}

export interface BackOff {
  /** `last-writes`: it was killed, and counts as stopped only after that time. */
  readonly cause: 'failure' | 'storage' | 'last-writes' | 'no-answer';
  readonly untilMs: number;
}

/** Another resource that an operation has to wait for. */
export interface Blocker {
  readonly sid: string;
  /** A requirement has to be ready, and a dependant has to be stopped. */
  readonly role: 'requirement' | 'dependant';
}

/** Most shortages of memory, file descriptors or workers end much sooner. */
const answerTimeoutMs = 120_000;

export function newRequest(uid: number): LocalRequest {
  return {
    uid,
    phase: 'pending',
    failure: null,
    attempts: 0,
    startFailure: null,
    backOff: null,
    storageWait: null,
    blocker: null,
    dueSinceMs: null,
    giveUpMs: null,
    inconclusive: null,
    recheck: null,
    ending: {},
  };
}

export function finish(request: LocalRequest): void {
  if (successors[request.phase].includes('done')) request.phase = 'done';
}

export function giveUp(request: LocalRequest, phase: Failure, failure: string): void {
  if (!successors[request.phase].includes(phase)) return;
  request.phase = phase;
  request.failure = failure;
}

/** True if this node tries no further stop. A failed start does not keep it from stopping what is left. */
export function hasGivenUpStopping({ phase }: LocalRequest): boolean {
  return phase === 'stop-failed' || phase === 'spared' || phase === 'unanswered';
}

export function isUnanswered({ inconclusive }: LocalRequest): boolean {
  return inconclusive !== null && inconclusive.lastMs - inconclusive.sinceMs >= answerTimeoutMs;
}

/** Returns the back-off that has not ended yet, if any. */
export function backOffAt({ backOff }: LocalRequest, nowMs: number): BackOff | null {
  return backOff !== null && nowMs < backOff.untilMs ? backOff : null;
}
