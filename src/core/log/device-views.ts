/**
 * Views that need the vote of a quorum device (§3). The device votes and stores nothing, so two successive quorums need not
 * share a node, and stricter conditions apply.
 */

import { deviceTimeoutMs, type Electorate, namesOf } from '../state/electorate.js';
import { heldMs, type QuorumHold } from './quorum-hold.js';
import type { ViewContext } from './replica.js';

/** The answers of the agents to a candidate, by node id. */
interface Answered {
  /** They have entered the epoch. */
  readonly enteredIds: readonly number[];
  /** Their stores are intact, too, and they form a quorum together with the device. */
  readonly countingIds: readonly number[];
  /** Those of them that have had quorum without a gap since their last view. */
  readonly unbrokenIds: readonly number[];
}

/** Returns why the view may not start yet, as a sentence for people, or null if it may. */
export function whyNotWithDevice(
  hold: QuorumHold,
  electorate: Electorate,
  { enteredIds, countingIds, unbrokenIds }: Answered,
  context: ViewContext,
): string | null {
  // Any agent in reach may be the only one that has the newest log.
  if (![...context.participants.keys()].every((nodeId) => enteredIds.includes(nodeId)))
    return 'the quorum needs the vote of the quorum device: every agent in reach has to answer';
  const absent = namesOf(electorate, (nodeId) => !enteredIds.includes(nodeId));
  const lost = namesOf(electorate, (nodeId) => enteredIds.includes(nodeId) && !countingIds.includes(nodeId));
  if (unbrokenIds.length > 0 || (absent === '' && lost === ''))
    return deviceWait(hold, electorate, enteredIds, unbrokenIds, context);
  return absent === ''
    ? `the store of ${lost} was lost, and may have been newer than the others: restore a copy, see holdfastd(8)`
    : `the quorum needs the vote of the quorum device, and another node may have a newer log: waiting for ${absent}`;
}

/**
 * A view that needs the vote of a quorum device starts only when every node outside it must have noticed that it has no
 * quorum, or that its proofs of quorum are missing (quorum-hold.ts). Without the wait, the device's vote could move back to a
 * node that has not noticed anything. That node would start a view without what this view has committed.
 *
 * A node has noticed it if it has been apart for long enough from one of these witnesses, which have had quorum all the time.
 * Otherwise this partition has to hold quorum for so long. That may take longer than the leases last: a node that comes back
 * has no view yet, and grants none.
 * @param inReach the nodes that are in the view
 */
export function deviceWait(
  hold: QuorumHold,
  electorate: Electorate,
  inReach: readonly number[],
  witnessIds: readonly number[],
  context: ViewContext,
): string | null {
  const neededMs = context.rideThroughMs + deviceTimeoutMs(electorate);
  const reports = witnessIds.flatMap((nodeId) => context.participants.get(nodeId)?.heartbeat?.apart ?? []);
  const hasNoticed = (nodeId: number): boolean =>
    inReach.includes(nodeId) || reports.some((report) => report.nodeId === nodeId && report.ms >= neededMs);
  if (hold.sinceMs !== null && electorate.nodes.every(({ nodeId }) => hasNoticed(nodeId))) return null;
  const remainingMs = neededMs - heldMs(hold, context.nowMs);
  return remainingMs > 0
    ? `the quorum needs the vote of the quorum device, so it has to last for ${neededMs} ms first`
    : null;
}
