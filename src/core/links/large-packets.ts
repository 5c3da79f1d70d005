/**
 * Decides what to do about links that lose large packets (an MTU mismatch), and words the warning.
 *
 * Corosync fragments its messages into packets as large as the NICs allow. While such packets are lost, it retransmits
 * them and delivers nothing. It discovers a smaller size on its own, but with encryption that takes up to an hour. When
 * a link comes up, however, corosync starts over with small packets on all nodes. So one node restarts its corosync
 * (§2.5).
 */

import type { Problem } from '../problem.js';
import { problem } from '../problem.js';
import { type Electorate, isQuorum, nodeName } from '../state/electorate.js';
import { list } from '../text.js';
import type { LinkReport } from './links.js';
import type { LostSize } from './paths.js';

/**
 * Returns the node that has to restart its corosync, because corosync delivers nothing and large packets are lost; null
 * if there is none. All agents select from the same reports. The nodes take turns, since corosync starts over on all
 * nodes only with knet 1.25 or later; before that, it does so on the restarted node alone.
 */
export function nodeToRestart(reports: readonly LinkReport[], electorate: Electorate): number | null {
  if (!reports.some(({ inRing, large }) => inRing && large?.isStuck)) return null;
  const pairs = pairsOf(reports.filter(({ inRing }) => inRing));
  const ids = reports.flatMap(({ nodeId, inRing }) => (inRing ? [nodeId] : []));
  const candidates = reports.flatMap(({ nodeId, inRing, services, large }) => {
    const links = pairs.filter((pair) => pair.includes(nodeId)).length;
    if (!inRing || large === undefined || links === 0) return [];
    // Without a quorum, the others form no view without this node, and keep granting it a lease.
    const isSafe =
      large.mayRestart ||
      !isQuorum(
        electorate,
        ids.filter((id) => id !== nodeId),
      );
    return isSafe ? [{ nodeId, rank: [large.restarts, -links, services, -nodeId] }] : [];
  });
  const [first] = candidates.sort((x, y) => compare(x.rank, y.rank));
  return first?.nodeId ?? null;
}

function compare(x: readonly number[], y: readonly number[]): number {
  const at = x.findIndex((value, i) => value !== y[i]);
  return at < 0 ? 0 : (x[at] ?? 0) - (y[at] ?? 0);
}

/** The ends of all links between these nodes that lose large packets, the lower id first. */
function pairsOf(reports: readonly LinkReport[]): (readonly [number, number])[] {
  const alive = new Set(reports.map(({ nodeId }) => nodeId));
  const pairs = new Map<string, readonly [number, number]>();
  for (const { nodeId, large } of reports) {
    for (const { nodeId: otherId } of large?.lost ?? []) {
      if (!alive.has(otherId)) continue;
      const pair = [Math.min(nodeId, otherId), Math.max(nodeId, otherId)] as const;
      pairs.set(pair.join('-'), pair);
    }
  }
  return [...pairs.values()];
}

/** Reports between which nodes large packets are lost, and the remedy: one sentence for each size. */
export function largePacketProblems(reports: readonly LinkReport[], electorate: Electorate): Problem[] {
  if (!reports.some(({ large }) => large?.lost.length)) return [];
  const lost = reports.flatMap(({ large }) => large?.lost ?? []);
  return [...new Set(lost.map(({ bytes }) => bytes))]
    .sort((a, b) => b - a)
    .flatMap((bytes) => {
      const isThis = (each: LostSize): boolean => each.bytes === bytes;
      const pairs = pairsOf(
        reports.map((report) =>
          report.large === undefined
            ? report
            : { ...report, large: { ...report.large, lost: report.large.lost.filter(isThis) } },
        ),
      );
      const passes = Math.min(...lost.filter(isThis).map((each) => each.passes));
      return pairs.length === 0 ? [] : [sentence(bytes, passes, placeOf(pairs, electorate))];
    });
}

function placeOf(pairs: readonly (readonly [number, number])[], electorate: Electorate): string {
  const nodeIds = [...new Set(pairs.flat())].sort((a, b) => a - b);
  const names = (ids: readonly number[]): string => list(ids.map((nodeId) => nodeName(electorate, nodeId)));
  const common = nodeIds.filter((nodeId) => pairs.every((pair) => pair.includes(nodeId)));
  if (pairs.length === 1 || common.length !== 1) return `between ${names(nodeIds)}`;
  return `between ${names(common)} and the other nodes (${names(nodeIds.filter((nodeId) => !common.includes(nodeId)))})`;
}

function sentence(bytes: number, passes: number, place: string): Problem {
  const known = passes === 0 ? 'smaller ones pass' : `those of ${passes} bytes pass`;
  const remedy =
    passes === 0
      ? 'set the same MTU on all their NICs, and on the switches between them'
      : `set the MTU of their NICs to ${passes}, or make all NICs and switches accept ${bytes}`;
  return problem(
    `packets of ${bytes} bytes are lost ${place} and ${known}, so corosync may fail to deliver messages`,
    remedy,
  );
}
