/**
 * Selects the nodes that have to leave corosync's ring so that the others can form one.
 *
 * Corosync expects a node to reach all others or none. If one link is broken, the ring keeps re-forming, and hardly
 * ever delivers a message. A ring is stable only if all its members reach each other, so one end of each bad link has
 * to leave. All agents select from the same reports, and so they select the same nodes.
 */

import { type Electorate, isDeviceQuorum, isQuorum, type Votes } from '../state/electorate.js';
import { type BadLink, badLinks, type LinkReport, reportedPulses } from './links.js';

/** The search gives up after this many steps. No node leaves then, and none loses its lease (§2.5). */
const maxSteps = 5_000;

/**
 * Returns the nodes that should leave; empty if there is no bad link, or if the others would have no quorum.
 *
 * If possible, the remaining nodes are a quorum without those whose vote helps no view, because only then can they
 * commit. For the same reason, they should also be a quorum by new votes in corosync.conf that the log still lacks.
 *
 * As few nodes as possible leave. Nodes without a lease cost nothing, because their resources are lost anyway.
 * On a tie, the nodes that miss pulses on more links leave, even if not all of these are bad yet: a node that loses
 * packets does so on all its links. Further tie-breakers, in order: having left already, more missing pulses, fewer
 * resources, a higher id.
 *
 * A node outside the ring that still holds a lease wants to rejoin in time. So it is considered like the others, and
 * another node may have to leave in its place.
 * @param returningId a node outside the ring that is considered even without a lease
 */
export function nodesToExclude(reports: readonly LinkReport[], electorate: Electorate, returningId?: number): number[] {
  const inRing = reports.filter((report) => isConsidered(report) || report.nodeId === returningId);
  const links = badLinks(inRing);
  if (links.length === 0) return [];
  const costs = costsOf(inRing, links);
  const cheapest = (mayLeave: Search['mayLeave']): number[] | null => {
    const search: Search = { mayLeave, costs, best: null, steps: 0 };
    leave(search, links, []);
    return search.steps > maxSteps || search.best === null ? null : [...search.best.nodeIds].sort((a, b) => a - b);
  };
  const configured = withNewVotes(electorate, reports);
  const keepingQuorumOf = (voters: readonly LinkReport[]): number[] | null => {
    const byLog: Search['mayLeave'] = (gone) => areEnough(electorate, idsWithout(voters, gone));
    if (configured === null) return cheapest(byLog);
    return cheapest((gone) => byLog(gone) && areEnough(configured, idsWithout(inRing, gone))) ?? cheapest(byLog);
  };
  const able = inRing.filter(({ cannotVote }) => !cannotVote);
  return (able.length < inRing.length ? keepingQuorumOf(able) : null) ?? keepingQuorumOf(inRing) ?? [];
}

/** Returns the nodes that should leave, and those outside the ring that should stay there. */
export function unwantedIds(reports: readonly LinkReport[], electorate: Electorate): number[] {
  const outside = reports.filter((report) => !isConsidered(report)).map(({ nodeId }) => nodeId);
  const stayOut = outside.filter((nodeId) => nodesToExclude(reports, electorate, nodeId).includes(nodeId));
  return [...nodesToExclude(reports, electorate), ...stayOut];
}

function isConsidered({ inRing, hasLease }: LinkReport): boolean {
  return inRing || hasLease;
}

function idsWithout(reports: readonly LinkReport[], gone: readonly number[]): number[] {
  return reports.map(({ nodeId }) => nodeId).filter((nodeId) => !gone.includes(nodeId));
}

/**
 * Returns the votes that corosync counts, or null if they are those of the log. They come from the reports, because
 * all agents have to select the same nodes even if their files differ.
 */
function withNewVotes(electorate: Electorate, reports: readonly LinkReport[]): Votes | null {
  if (reports.every(({ newVotes }) => newVotes === undefined)) return null;
  const nodes = electorate.nodes.map((node) => ({
    ...node,
    votes: reports.find(({ nodeId }) => nodeId === node.nodeId)?.newVotes ?? node.votes,
  }));
  const deviceVotes = electorate.deviceVotes ?? 0;
  return { nodes, deviceVotes, expectedVotes: nodes.reduce((sum, { votes }) => sum + votes, deviceVotes) };
}

/**
 * True if these nodes would be a quorum without the others. The vote of a quorum device is assumed, but not for a
 * single node: two nodes cannot tell which of them loses the packets, and the healthy one might leave.
 */
export function areEnough(electorate: Electorate, nodeIds: readonly number[]): boolean {
  return isQuorum(electorate, nodeIds) || (nodeIds.length > 1 && isDeviceQuorum(electorate, nodeIds));
}

type Cost = readonly number[];

interface Search {
  /** True if the others have a quorum without these nodes. */
  readonly mayLeave: (nodeIds: readonly number[]) => boolean;
  readonly costs: ReadonlyMap<number, Cost>;
  best: { readonly nodeIds: readonly number[]; readonly cost: Cost } | null;
  steps: number;
}

/** Missing pulses are compared in steps of this size, because a difference of one or two is noise. */
const similarPulses = 12;

function costsOf(reports: readonly LinkReport[], links: readonly BadLink[]): Map<number, Cost> {
  const missingAt = sumsByEnd(links, ({ pulses }) => pulses);
  const lossyAt = sumsByEnd(badLinks(reports, reportedPulses), () => 1);
  return new Map(
    reports.map(({ nodeId, hasLease, inRing, services }) => {
      const lossyLinks = lossyAt.get(nodeId) ?? 0;
      const missing = Math.floor((missingAt.get(nodeId) ?? 0) / similarPulses);
      return [nodeId, [hasLease ? 1 : 0, 1, -lossyLinks, inRing ? 1 : 0, -missing, services, -nodeId]];
    }),
  );
}

function sumsByEnd(links: readonly BadLink[], amountOf: (link: BadLink) => number): Map<number, number> {
  const sums = new Map<number, number>();
  for (const link of links) {
    sums.set(link.a, (sums.get(link.a) ?? 0) + amountOf(link));
    sums.set(link.b, (sums.get(link.b) ?? 0) + amountOf(link));
  }
  return sums;
}

/**
 * Takes the end of the first remaining link that has more bad links: either it leaves, or the other ends of all its links
 * do. So the search is short even if all links are bad, as they seem to be to overloaded nodes.
 */
function leave(search: Search, links: readonly BadLink[], gone: readonly number[]): void {
  if (++search.steps > maxSteps || !search.mayLeave(gone)) return;
  const cost = totalCost(search.costs, gone);
  // Only these two parts of the cost can never decrease when more nodes leave.
  if (search.best !== null && compareCosts(cost.slice(0, 2), search.best.cost.slice(0, 2)) > 0) return;
  const [link] = links;
  if (link === undefined) {
    if (search.best === null || compareCosts(cost, search.best.cost) < 0) search.best = { nodeIds: gone, cost };
    return;
  }
  const endsOf = (id: number): number[] =>
    links.filter(({ a, b }) => a === id || b === id).map(({ a, b }) => (a === id ? b : a));
  const nodeId = endsOf(link.a).length >= endsOf(link.b).length ? link.a : link.b;
  for (const ids of [[nodeId], endsOf(nodeId)]) {
    const others = links.filter(({ a, b }) => !ids.includes(a) && !ids.includes(b));
    leave(search, others, [...gone, ...ids]);
  }
}

function totalCost(costs: Search['costs'], nodeIds: readonly number[]): Cost {
  const total = [0, 0, 0, 0, 0, 0, 0];
  for (const nodeId of nodeIds)
    for (const [i, part] of (costs.get(nodeId) ?? []).entries()) total[i] = (total[i] ?? 0) + part;
  return total;
}

function compareCosts(a: Cost, b: Cost): number {
  for (const [i, part] of a.entries()) if (part !== b[i]) return part - (b[i] ?? 0);
  return 0;
}
