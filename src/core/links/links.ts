/**
 * The links between the nodes, as the agents themselves measure them.
 *
 * Once a second, every agent sends every other one a pulse: a direct heartbeat that bypasses corosync. A pulse carries
 * what a lease needs (§2.5), and reports which links are bad. So all agents know the same bad links, including those
 * between two other nodes.
 */

import type { Activity } from '../state/activity.js';
import type { Lineage } from '../state/lineage.js';
import { type LargePackets, noteArrival, type PacketGossip, type Paths } from './paths.js';

/** What one agent sends to another directly. */
export interface Pulse extends Lineage, PacketGossip, Activity {
  readonly incarnation: string;
  readonly bootId: string;
  /** Counts the pulses of this incarnation, from 1. Gaps show the receiver how many were lost. */
  readonly number: number;
  /** Numbered together with the heartbeats. The receiver grants a lease for it, as for a heartbeat (§2.1). */
  readonly seq: number;
  /** Version of the electorate in the sender's log; empty if its log has none. */
  readonly electorate: string;
  /** The newest heartbeat or pulse of the receiver for which the sender has granted a lease; null if there is none. */
  readonly echo: { readonly incarnation: string; readonly seq: number } | null;
  /** The sender's heartbeat with this number is still current (node/quiet.ts). */
  readonly currentSeq?: number;
  /** The sender needs no heartbeat repeated. */
  readonly isIdle?: true;
  /** According to the sender's log, the receiver is one of the nodes that should leave the ring. */
  readonly isOdd?: boolean;
  /** It is sent between two pulses, only as a sign of life (node/fence-devices/pings.ts). Absent from a pulse. */
  readonly ping?: 'request' | 'reply';
  /** The sender's own report first. The others are relayed from nodes whose link to the receiver is bad. */
  readonly reports: readonly LinkReport[];
}

/** One node's report on its links. */
export interface LinkReport {
  readonly nodeId: number;
  /** Age of the report when the pulse was sent, milliseconds. */
  readonly ageMs: number;
  /** Corosync runs on the node, as far as its agent knows. */
  readonly inRing: boolean;
  /**
   * The node holds a lease. If not, it is about to be reset, or runs nothing. Outside the ring, the lease counts only
   * if the agent itself stopped corosync: such a node rejoins on its own when it may.
   */
  readonly hasLease: boolean;
  /**
   * Its store is lost, cannot be written or is of another cluster, or its corosync hangs or lists a node that the log
   * lacks, so its vote may help no view. Absent if not.
   */
  readonly cannotVote?: true;
  /** Its votes in its own corosync.conf, while its log has other ones. Absent otherwise. */
  readonly newVotes?: number;
  /** Number of resources that run there. */
  readonly services: number;
  /**
   * The nodes from which some of the last 32 pulses are missing here, and how many. 32: the node is not heard at all.
   */
  readonly missing: readonly MissingPulses[];
  /** Absent from agents that send no MTU probes. */
  readonly large?: LargePackets;
}

export interface MissingPulses {
  readonly nodeId: number;
  readonly pulses: number;
  /** The newest pulses have all arrived, so the loss may be over. Absent if not. */
  readonly isRecovering?: true;
}

export const pulseMs = 1_000;
/** If a node has sent nothing for longer, a pulse is missing. */
export const overdueMs = 1_250;
/** The number of most recent pulses that are tracked for each node. */
export const countedPulses = 32;
/** A node that is silent for this long counts as not heard at all. Three lost pulses in a row do not matter. */
const silentMs = 4_500;
/**
 * A link on which this many of the last 32 pulses are missing is bad. Corosync tolerates 10 % packet loss but not 20 %
 * (measured). This limit lies between the two.
 */
export const badPulses = 5;
/**
 * An outage that has ended does not make a link bad, however long it was. But a flapping link is bad, so from now on
 * one more missing pulse is enough.
 */
const afterOutage = ~((2 ** (badPulses - 1) - 1) << 1);
/** After the second outage in a row, the link stays bad until that outage has left the window of tracked pulses. */
const afterFlap = ~((2 ** badPulses - 1) << 1);
/** Fewer missing pulses than this are not reported. */
export const reportedPulses = 3;
/** The bits of the newest pulses. If these have arrived, the link is not losing packets now. */
const newestPulses = 0b1111;
/** A report that is older than this is stale. */
const reportLifeMs = 5_000;

interface HeardNode {
  readonly incarnation: string;
  /** The highest number that has arrived. */
  newest: number;
  /** One bit for each of the last 32 pulses, the newest in bit 0. 1: it has arrived. */
  arrived: number;
  atMs: number;
  /** It says that this node should leave the ring. */
  saysExcluded: boolean;
}

export interface Links {
  /** When this agent started. */
  readonly startedMs: number;
  readonly heard: Map<number, HeardNode>;
  /** The newest report of each node, and when it was made, by this node's clock. */
  readonly reports: Map<number, { readonly report: LinkReport; readonly madeMs: number }>;
  readonly paths: Paths;
  /**
   * The nodes outside corosync.conf that have missed a forced quorum, and have sent a pulse since this node last sent
   * its own.
   */
  readonly outdatedIds: Set<number>;
  /** The current MTU problem and when it began. `logged` is the text that was logged last. */
  readonly largeProblem: { text: string; sinceMs: number; logged: string };
  /** Number of pulses sent to each node. */
  sent: number;
  sentMs: number;
}

export function newLinks(startedMs: number): Links {
  return {
    startedMs,
    heard: new Map(),
    reports: new Map(),
    paths: new Map(),
    outdatedIds: new Set(),
    largeProblem: { text: '', sinceMs: startedMs, logged: '' },
    sent: 0,
    sentMs: Number.NEGATIVE_INFINITY,
  };
}

/** Records a pulse that has just arrived, and returns true if it is its sender's newest. Reports of unknown nodes are ignored. */
export function hear(
  links: Links,
  fromId: number,
  pulse: Pulse,
  isKnown: (nodeId: number) => boolean,
  nowMs: number,
): boolean {
  noteArrival(links.paths, fromId, pulse);
  const known = links.heard.get(fromId);
  let isNewest = true;
  if (known === undefined || known.incarnation !== pulse.incarnation) {
    // Earlier pulses were sent before this agent started, or by an agent that is gone. They do not count as missing.
    const { incarnation, number: newest, isOdd: saysExcluded = false } = pulse;
    links.heard.set(fromId, { incarnation, newest, arrived: ~0, atMs: nowMs, saysExcluded });
  } else {
    const steps = pulse.number - known.newest;
    isNewest = steps > 0;
    // If none was lost, the link is not to blame for a silence: one of the two agents had no CPU time.
    if (nowMs - known.atMs > silentMs && steps !== 1)
      known.arrived = zerosIn(known.arrived) >= badPulses - 1 ? afterFlap : afterOutage;
    else if (steps > 0) known.arrived = steps >= countedPulses ? 1 : (known.arrived << steps) | 1;
    else if (steps > -countedPulses) known.arrived |= 1 << -steps;
    known.newest = Math.max(known.newest, pulse.number);
    known.atMs = nowMs;
    if (isNewest) known.saysExcluded = pulse.isOdd ?? false;
  }
  // The age of its reports is unknown if the pulse was delayed.
  if (!isNewest) return false;
  for (const report of pulse.reports) {
    if (!isKnown(report.nodeId)) continue;
    const madeMs = nowMs - report.ageMs;
    const present = links.reports.get(report.nodeId);
    if (madeMs <= (present?.madeMs ?? Number.NEGATIVE_INFINITY)) continue;
    links.reports.set(report.nodeId, { report, madeMs });
  }
  return true;
}

/** Returns which of these nodes' pulses are missing here, for this node's own report. Some of the nodes may be off. */
export function missingHere(links: Links, nodeIds: readonly number[], nowMs: number): LinkReport['missing'] {
  const missing: MissingPulses[] = [];
  for (const nodeId of nodeIds) {
    const pulses = missingPulses(links, nodeId, nowMs);
    if (pulses < reportedPulses) continue;
    const arrived = pulses === countedPulses ? 0 : (links.heard.get(nodeId)?.arrived ?? 0);
    missing.push(
      (arrived & newestPulses) === newestPulses ? { isRecovering: true, nodeId, pulses } : { nodeId, pulses },
    );
  }
  return missing;
}

/** True if pulses are being lost now, in either direction, between this node and one of those. */
export function isLosingPulses(reports: readonly LinkReport[], selfId: number, otherIds: readonly number[]): boolean {
  const isLink = (a: number, b: number): boolean => a === selfId && otherIds.includes(b);
  return reports.some(({ nodeId: byId, missing }) =>
    missing.some(({ nodeId, isRecovering }) => !isRecovering && (isLink(byId, nodeId) || isLink(nodeId, byId))),
  );
}

/** True if another node says that this one should leave the ring. */
export function isExcludedByOthers({ heard }: Links, nowMs: number): boolean {
  for (const { saysExcluded, atMs } of heard.values()) if (saysExcluded && nowMs - atMs <= silentMs) return true;
  return false;
}

/** Returns how many of the node's last 32 pulses are missing here. */
export function missingPulses({ heard, startedMs }: Links, nodeId: number, nowMs: number): number {
  const node = heard.get(nodeId);
  if (nowMs - (node?.atMs ?? startedMs) > silentMs) return countedPulses;
  return zerosIn(node?.arrived ?? ~0);
}

function zerosIn(arrived: number): number {
  let zeros = 0;
  for (let bits = ~arrived; bits !== 0; bits &= bits - 1) zeros++;
  return zeros;
}

/** Returns the reports that are still current. `own` is this node's report. */
export function presentReports(links: Links, own: LinkReport, nowMs: number): LinkReport[] {
  const present = [own];
  for (const { report, madeMs } of links.reports.values()) {
    const ageMs = nowMs - madeMs;
    if (ageMs <= reportLifeMs) present.push({ ...report, ageMs });
  }
  return present;
}

/** Without limits, the pulses of an overloaded cluster would grow until they caused the loss that they report. */
const mostRelayed = { reports: 4, missing: 32 } as const;

/**
 * Returns a function for the reports in a pulse to one node: this node's own, and some that the receiver may not get
 * directly. If there are many, the senders share them, and each takes others with every pulse.
 * @param number of the pulse
 */
export function reportsToSend(present: readonly LinkReport[], number: number): (toId: number) => LinkReport[] {
  const own = present[0];
  if (own === undefined) return () => [];
  const longest = present.reduce((most, { missing }) => Math.max(most, missing.length), 0);
  if (longest === 0) return () => [own];
  const others = present.slice(1);
  const room = Math.min(mostRelayed.reports, Math.ceil(mostRelayed.missing / longest));
  const turn = own.nodeId * (reportLifeMs / pulseMs - 1) + number;
  const missedBy = new Map(others.map(({ nodeId, missing }) => [nodeId, new Set(missing.map((each) => each.nodeId))]));
  others.sort((a, b) => a.nodeId - b.nodeId);
  return (toId) => {
    const missed = missedBy.get(toId);
    const wanted = others.filter(({ nodeId }) => !missed || missed.has(nodeId) || missedBy.get(nodeId)?.has(toId));
    if (wanted.length <= room) return [own, ...wanted];
    const first = (turn * room) % wanted.length;
    return [own, ...wanted.concat(wanted).slice(first, first + room)];
  };
}

/** A link between two nodes that are both alive. */
export interface BadLink {
  /** The lower node id. */
  readonly a: number;
  readonly b: number;
  /** How many of the last 32 pulses are missing, in the worse direction. */
  readonly pulses: number;
}

/**
 * Returns the bad links between live nodes. A node is live if it has a current report.
 * @param leastPulses the minimum number of missing pulses for a link to be listed
 */
export function badLinks(reports: readonly LinkReport[], leastPulses = badPulses): BadLink[] {
  if (reports.every(({ missing }) => missing.length === 0)) return [];
  const ids = reports.map(({ nodeId }) => nodeId).sort((a, b) => a - b);
  const rankOf = new Map(ids.map((nodeId, rank) => [nodeId, rank]));
  // A table, because all 496 links of 32 nodes may seem bad at once, when their hosts have no CPU time to spare.
  const worst = new Uint8Array(ids.length ** 2);
  for (const { nodeId, missing } of reports) {
    const own = rankOf.get(nodeId) ?? 0;
    for (const { nodeId: otherId, pulses } of missing) {
      const other = rankOf.get(otherId);
      if (pulses < leastPulses || other === undefined) continue;
      const cell = Math.min(own, other) * ids.length + Math.max(own, other);
      worst[cell] = Math.max(worst[cell] ?? 0, pulses);
    }
  }
  const links: BadLink[] = [];
  worst.forEach((pulses, cell) => {
    if (pulses > 0) links.push({ a: ids[Math.floor(cell / ids.length)] ?? 0, b: ids[cell % ids.length] ?? 0, pulses });
  });
  return links;
}

/**
 * Returns the bad links that no dead node explains. The last report of a node that has lost power stays current for a
 * moment after it counts as not heard, so a silent link needs reports that were made during the silence.
 */
export function provenBadLinks(reports: readonly LinkReport[]): BadLink[] {
  const isAlive = (id: number): boolean =>
    reports.some(({ nodeId, ageMs }) => nodeId === id && ageMs < silentMs - pulseMs);
  return badLinks(reports).filter(({ a, b, pulses }) => pulses < countedPulses || (isAlive(a) && isAlive(b)));
}
