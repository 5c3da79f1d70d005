/**
 * Bounds on the epochs that other nodes name. Each view change takes the next number, so the numbers never run out. But
 * one message could name the largest possible number, and if it were accepted, no view could follow.
 *
 * So a node advances by at most `leap` epochs at a time. A node that has missed more than that catches up in several
 * steps, one each time it is asked to enter an epoch.
 */

/** A ring that breaks every 4 s needs two years for this many views. */
const leap = 2 ** 24;
/** No cluster gets here: each step of `leap` needs a write to disk on every node. */
const lastEpoch = 2 ** 52;

export function isPossible(epoch: number): boolean {
  return epoch <= lastEpoch;
}

/** Returns the highest epoch that a node enters next. */
export function reachOf(enteredEpoch: number): number {
  return enteredEpoch + leap;
}

/**
 * Returns the epoch to assume when a message only mentions one: 0 if it is impossible, otherwise at most half a leap
 * ahead. So a candidate that was misled still asks for an epoch that the others can enter.
 */
export function believed(epoch: number, enteredEpoch: number): number {
  return isPossible(epoch) ? Math.min(epoch, enteredEpoch + leap / 2) : 0;
}

interface Epochs {
  readonly enteredEpoch: number;
  readonly enteredFor: number;
  readonly viewEpoch: number;
}

/**
 * Repairs a record with an impossible epoch, which earlier versions could store. The node falls back to an epoch that
 * is higher than any it can really have entered. It follows no leader in that epoch, so it cannot enter one epoch
 * twice.
 */
export function withPossibleEpochs<Record extends Epochs>(record: Record): Record {
  if (isPossible(record.enteredEpoch)) return record;
  // The last view had an impossible epoch. All its members must give it the same new number, which has to be higher
  // than those of all earlier views.
  const viewEpoch = isPossible(record.viewEpoch) ? record.viewEpoch : leap;
  return { ...record, viewEpoch, enteredEpoch: reachOf(viewEpoch), enteredFor: 0 };
}
