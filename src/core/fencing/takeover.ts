import { deviceTimeoutMs, type Electorate, isQuorum, meetsEveryQuorum } from '../state/electorate.js';
import { takeoverMs } from './budget.js';

/** A member's report of the time since its last grant to a node outside the view, by its own clock. */
export interface SilenceReport {
  readonly fromId: number;
  readonly silenceMs: number;
  /** With a quorum device: the silence since the node has left the sender's ring. */
  readonly acrossRingsMs?: number;
  /** Time since the report arrived. */
  readonly ageMs?: number;
  /** Time since it last heard the node on any path. */
  readonly unheardMs?: number;
  /**
   * The sender lacks the quorum device's vote, or has not stored the view, so its next agent would resume granting
   * leases to the members of an earlier one.
   */
  readonly isDisregarded?: boolean;
}

/**
 * Decides whether a lost node may be declared fenced because enough others have waited (§2.4).
 *
 * The lost node can have survived only as long as a quorum granted it leases. The members that have waited must
 * therefore intersect every possible quorum. Whichever quorum it was, one of its nodes has then granted nothing for the
 * takeover time, so the last lease has expired and the watchdog has reset the node.
 *
 * `reports` must come from members of the current view and must have been sent in it. Otherwise a member could have
 * granted another lease after its report. `fenceBoundMs` is the bound of the lost node.
 */
export function mayDeclareFenced(
  electorate: Electorate,
  reports: readonly SilenceReport[],
  fenceBoundMs: number,
): boolean {
  return areEnoughSilent(electorate, reports, neededSilenceMs(electorate, fenceBoundMs));
}

/**
 * Returns how long a node with this bound must have gone without a grant.
 *
 * A quorum device requires a longer wait. Take two nodes and a device: node 1 is isolated but has the device's vote, so
 * it holds a lease that node 2 never granted. When the device gives its vote to node 2, node 2 may have granted nothing
 * for an hour already, and yet node 1 is alive. So with a device, silence counts only while the reporting node has held
 * quorum, and the device's timeouts are added: for that long, both nodes may believe that they have its vote.
 */
export function neededSilenceMs(electorate: Electorate, fenceBoundMs: number): number {
  return takeoverMs(fenceBoundMs + deviceTimeoutMs(electorate));
}

/**
 * Returns the minimum time until `mayDeclareFenced` allows the declaration, if the silence continues. Null if too few
 * members report, however long they wait.
 */
export function untilTakeoverMs(
  electorate: Electorate,
  reports: readonly SilenceReport[],
  fenceBoundMs: number,
): number | null {
  const longestFirst = reports
    .flatMap(({ silenceMs, acrossRingsMs = 0 }) => [silenceMs, acrossRingsMs])
    .sort((a, b) => b - a);
  const reached = longestFirst.find((silenceMs) => areEnoughSilent(electorate, reports, silenceMs));
  return reached === undefined ? null : Math.max(0, neededSilenceMs(electorate, fenceBoundMs) - reached);
}

/**
 * Do the members that report at least this much silence intersect every possible quorum?
 *
 * With a quorum device, `silenceMs` restarts with every ring, because the lost node may have had the device's vote in
 * between. That does not matter if the members are a quorum without the device: one of them is then in every ring in
 * which the lost node could get a lease. So `acrossRingsMs` counts for them, and other nodes may come and go meanwhile.
 */
function areEnoughSilent(electorate: Electorate, reports: readonly SilenceReport[], forMs: number): boolean {
  const idsOf = (isSilent: (report: SilenceReport) => boolean): number[] =>
    reports.filter((report) => isSilent(report) && !report.isDisregarded).map((report) => report.fromId);
  const silentIds = idsOf(({ silenceMs }) => silenceMs >= forMs);
  const apartIds = idsOf(({ silenceMs, acrossRingsMs = 0 }) => Math.max(silenceMs, acrossRingsMs) >= forMs);
  return meetsEveryQuorum(electorate, silentIds) || isQuorum(electorate, apartIds);
}
