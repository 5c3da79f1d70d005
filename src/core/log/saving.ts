/**
 * Persists the log. A node reports that it has entered an epoch, or stored an entry, only after the disk has confirmed
 * the write. If it did so earlier and lost power, it could enter the same epoch for a second leader, or a committed
 * entry could be lost.
 */

import { sometimes } from '../marks.js';
import type { DurableRecord } from '../protocol/durable-record.js';
import { type Effect, notice } from '../protocol/effects.js';
import type { DoViewChange } from '../protocol/messages.js';
import { lineageOf } from './lineage.js';
import { amend, isBlank, lastIndex } from './log.js';
import { confirmedIn, giveUpHold } from './quorum-hold.js';
import type { Replica, ViewContext } from './replica.js';

const saveRetryMs = 5_000;
/** A disk that has not answered for this long counts as failed until it answers. */
export const saveLimitMs = 5_000;

/** A healthy disk needs milliseconds. */
const slowSaveMs = 1_000;
/** A slow disk is measured again after this time, because an idle cluster writes nothing. */
const remeasureMs = 30_000;

export function save(replica: Replica, effects: Effect[]): void {
  const { log, view } = replica;
  if (view !== null && log.record.lastView?.epoch !== view.epoch)
    amend(log, { lastView: { epoch: view.epoch, members: view.members } });
  replica.lastSave = replica.log.record;
  effects.push({ type: 'save', record: replica.lastSave });
}

/**
 * While commands keep coming, the save of the next one stores the commit index anyway. A slow disk waits longer, or it
 * would still be writing the index of each command when the next one comes.
 */
function commitDelayMs({ slowSaveMs }: Replica): number {
  return 500 + 2 * slowSaveMs;
}

/**
 * Stores that the last entries are committed. The log does not depend on that. But an agent that is restarted without
 * a quorum does: it would otherwise undo the last change, such as the choice of a heartbeat disk.
 */
export function saveCommitIndex(replica: Replica, nowMs: number, effects: Effect[]): void {
  if (replica.lastSave.commitIndex === replica.log.record.commitIndex) replica.commitSavedMs = nowMs;
  else if (replica.storing && nowMs - replica.commitSavedMs >= commitDelayMs(replica)) save(replica, effects);
}

/**
 * Detects a hung disk. It returns no error, but this node has to report to the others that it cannot store anything.
 */
export function watchSaves(replica: Replica, nowMs: number, effects: Effect[]): void {
  const saving = effects.some((effect) => effect.type === 'save');
  if (replica.unsavedSinceMs === 0 && saving) replica.unsavedSinceMs = nowMs;
  if (!replica.storing || !isOverdue(replica, nowMs)) return;
  sometimes('disk-overdue');
  replica.storing = false;
  notice(
    effects,
    'store',
    'error',
    `the disk has not confirmed a write for ${saveLimitMs} ms: this node acknowledges nothing until it does`,
  );
}

function isOverdue({ unsavedSinceMs }: Replica, nowMs: number): boolean {
  return unsavedSinceMs !== 0 && nowMs - unsavedSinceMs > saveLimitMs;
}

/** Well within the time for which a candidate waits for answers. */
const lateAnswerMs = 300;

/** Returns the epoch whose candidate is kept waiting by this node's disk, and has to learn that from a heartbeat; otherwise 0. */
export function delayedEpoch({ entering, enteredMs }: Replica, nowMs: number): number {
  return nowMs - enteredMs >= lateAnswerMs ? entering : 0;
}

export function retrySave(replica: Replica, context: ViewContext, effects: Effect[]): void {
  if (replica.retrySaveMs === 0 || context.nowMs < replica.retrySaveMs) return;
  replica.retrySaveMs = 0;
  save(replica, effects);
}

/** The record is on disk, so its content may now be acknowledged. */
export function onSaved(replica: Replica, record: DurableRecord, nowMs: number, effects: Effect[]): void {
  const tookMs = replica.unsavedSinceMs === 0 ? 0 : nowMs - replica.unsavedSinceMs;
  replica.slowSaveMs = tookMs < slowSaveMs ? 0 : tookMs;
  if (replica.slowSaveMs > 0) replica.retrySaveMs = nowMs + remeasureMs;
  // Only a write that completes in time shows that the disk works again. Otherwise a slow disk would keep changing the
  // node's role.
  if (!replica.storing && isOverdue(replica, nowMs)) replica.retrySaveMs = nowMs;
  else {
    if (!replica.storing) notice(effects, 'store', 'info', 'the disk works again');
    replica.storing = true;
  }
  replica.unsavedSinceMs = record === replica.lastSave ? 0 : nowMs;
  if (replica.entering !== 0 && record.enteredEpoch === replica.entering) {
    const message = doViewChange(replica, record.enteredEpoch, record.enteredFor, record, true);
    effects.push({ type: 'send', message });
    replica.answer = { message, atMs: nowMs };
    replica.entering = 0;
  }
  const { view } = replica;
  if (view !== null && record.viewEpoch === view.epoch && record.enteredEpoch === view.epoch) {
    replica.stored = { type: 'ack', epoch: view.epoch, index: lastIndex(record), valid: record.valid };
    effects.push({ type: 'send', message: replica.stored });
  }
}

/** The record could not be written. A candidate that waits for this node is notified, and can continue without it. */
export function onSaveFailed(replica: Replica, detail: string, nowMs: number, effects: Effect[]): void {
  if (replica.storing) {
    notice(
      effects,
      'store',
      'error',
      `the log cannot be stored (${detail}): this node acknowledges nothing until it can`,
    );
  }
  replica.storing = false;
  replica.unsavedSinceMs = 0;
  replica.slowSaveMs = 0;
  replica.retrySaveMs = nowMs + saveRetryMs;
  if (replica.entering !== 0) {
    const { record } = replica.log;
    effects.push({ type: 'send', message: doViewChange(replica, replica.entering, record.enteredFor, record, false) });
    replica.entering = 0;
  }
}

/** Answers a candidate. `record` is what is on disk if `entered` is true. */
export function doViewChange(
  replica: Replica,
  epoch: number,
  to: number,
  record: DurableRecord,
  entered: boolean,
): DoViewChange {
  // A candidate starts no view without its own store, so its answer to itself enables no commit.
  if (!entered && !replica.storing && to !== replica.selfId)
    giveUpHold(replica.hold, Math.max(epoch, record.enteredEpoch));
  const confirmedIds = confirmedIn(replica.hold, record.viewEpoch);
  const { sinceMs, provedMs } = replica.hold;
  return {
    type: 'do-view-change',
    epoch,
    to,
    incarnation: replica.incarnation,
    protocol: replica.protocol,
    entered,
    storing: replica.storing,
    enteredEpoch: record.enteredEpoch,
    viewEpoch: record.viewEpoch,
    ...(record.storingIds && { storingIds: record.storingIds }),
    ...lineageOf(replica),
    lastIndex: lastIndex(record),
    commitIndex: record.commitIndex,
    valid: record.valid,
    blank: isBlank(record),
    electorate: replica.log.electorate,
    unbrokenEpoch: replica.hold.unbrokenEpoch,
    ...(confirmedIds.length > 0 && { confirmedIds }),
    ...(sinceMs !== null && { heldMs: Math.max(0, Math.floor(provedMs - sinceMs)) }),
  };
}
