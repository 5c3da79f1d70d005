/**
 * The electorate: which nodes vote, with how many votes, and what makes a quorum. The arithmetic is that of corosync's
 * votequorum. §3 explains changes of the electorate, and why a quorum that needs the vote of a quorum device must do
 * more.
 */

export interface Voter {
  readonly nodeId: number;
  readonly name: string;
  readonly votes: number;
}

export interface Votes {
  readonly nodes: readonly Voter[];
  /** The votes of all nodes and of the quorum device. */
  readonly expectedVotes: number;
  /** The votes of the quorum device; absent if there is none. */
  readonly deviceVotes?: number;
  /** The time that the device may need to move its vote from one partition to another, in milliseconds. */
  readonly deviceTimeoutMs?: number;
}

/**
 * The electorate in the log. While it changes, a quorum must be a quorum of the new electorate and of the former one.
 */
export interface Electorate extends Votes {
  /** A name that no other electorate in this log ever had. Absent if the log has no electorate yet. */
  readonly version?: string;
  /** The former electorate, while a change is in progress. */
  readonly former?: Votes | null;
  /** An operator has chosen these votes, so they count even where corosync sees no quorum. Absent if not. */
  readonly isForced?: true;
}

/** The sets of votes that must each have a quorum: the electorate, and the former one during a change. */
function sides(electorate: Electorate): readonly Votes[] {
  return electorate.former ? [electorate, electorate.former] : [electorate];
}

/** More than half of the expected votes. */
export function quorumVotes(votes: Votes): number {
  return Math.floor(votes.expectedVotes / 2) + 1;
}

export function votesOf(votes: Votes, nodeIds: readonly number[]): number {
  return votes.nodes.reduce((sum, node) => (nodeIds.includes(node.nodeId) ? sum + node.votes : sum), 0);
}

/** True if these nodes are a quorum without the help of a quorum device. */
export function isQuorum(electorate: Electorate, nodeIds: Iterable<number>): boolean {
  const ids = [...nodeIds];
  return sides(electorate).every((side) => votesOf(side, ids) >= quorumVotes(side));
}

export function hasDevice(electorate: Electorate): boolean {
  return (electorate.deviceVotes ?? 0) > 0 || (electorate.former?.deviceVotes ?? 0) > 0;
}

/** True if these nodes and the quorum device together are a quorum. */
export function isDeviceQuorum(electorate: Electorate, nodeIds: Iterable<number>): boolean {
  const ids = [...nodeIds];
  return hasDevice(electorate) && sides(electorate).every((side) => sufficeWithDevice(side, ids));
}

function sufficeWithDevice(side: Votes, nodeIds: readonly number[]): boolean {
  return votesOf(side, nodeIds) + (side.deviceVotes ?? 0) >= quorumVotes(side);
}

/** True if the other nodes and the device could commit. They may know only one side of a change. */
export function isDeviceQuorumWithout(electorate: Electorate, nodeIds: readonly number[]): boolean {
  return sides(electorate).some((side) => {
    const otherIds = side.nodes.flatMap(({ nodeId }) => (nodeIds.includes(nodeId) ? [] : nodeId));
    return otherIds.length > 0 && sufficeWithDevice(side, otherIds);
  });
}

/**
 * Returns how long the quorum device may need to withdraw its vote from a node, in milliseconds; 0 without a device.
 */
export function deviceTimeoutMs(electorate: Electorate): number {
  return Math.max(...sides(electorate).map((side) => ((side.deviceVotes ?? 0) > 0 ? (side.deviceTimeoutMs ?? 0) : 0)));
}

/**
 * True if every quorum of nodes includes at least one of these nodes (§2.4): the other nodes have too few votes for a
 * quorum. Quorums that need the device's vote are excluded by waiting, see fencing/takeover.ts.
 */
export function meetsEveryQuorum(electorate: Electorate, nodeIds: Iterable<number>): boolean {
  const ids = [...nodeIds];
  return sides(electorate).every(
    // A quorum device may have more votes than all nodes together, but every quorum includes at least one node.
    (side) => votesOf(side, ids) > Math.max(0, side.expectedVotes - (side.deviceVotes ?? 0) - quorumVotes(side)),
  );
}

/** Returns the highest value that a quorum of nodes has reached, or undefined if there is none. */
export function quorumValue(electorate: Electorate, reached: ReadonlyMap<number, number>): number | undefined {
  if (!electorate.former) return quorumValueOf(electorate, reached);
  return leastOf(sides(electorate).map((side) => quorumValueOf(side, reached)));
}

function quorumValueOf(side: Votes, reached: ReadonlyMap<number, number>): number | undefined {
  let highest: number | undefined;
  for (const { nodeId } of side.nodes) {
    const value = reached.get(nodeId);
    if (value === undefined || (highest !== undefined && value <= highest)) continue;
    if (votesAt(side, reached, value) >= quorumVotes(side)) highest = value;
  }
  return highest;
}

/** Returns the votes of the nodes that have reached the value. */
function votesAt({ nodes }: Votes, reached: ReadonlyMap<number, number>, value: number): number {
  let votes = 0;
  for (const node of nodes) if ((reached.get(node.nodeId) ?? Number.NEGATIVE_INFINITY) >= value) votes += node.votes;
  return votes;
}

/**
 * Returns the value that all of these nodes have reached, if they are a quorum together with the quorum device. The
 * device remembers nothing, so the next quorum might not include any node that has reached the value unless all of them
 * have (§3).
 */
export function deviceValue(
  electorate: Electorate,
  nodeIds: readonly number[],
  reached: ReadonlyMap<number, number>,
): number | undefined {
  if (!isDeviceQuorum(electorate, nodeIds)) return undefined;
  return leastOf(nodeIds.map((nodeId) => reached.get(nodeId)));
}

/** Returns undefined if one of the values is. */
function leastOf(values: readonly (number | undefined)[]): number | undefined {
  return values.reduce((least, value) =>
    least === undefined || value === undefined ? undefined : Math.min(least, value),
  );
}

/** True if both have the same nodes with the same votes, and a quorum device with the same votes. */
export function sameVoters(a: Votes, b: Votes): boolean {
  if (a === b) return true;
  const sameDevice = (a.deviceVotes ?? 0) === (b.deviceVotes ?? 0);
  if (!sameDevice || a.expectedVotes !== b.expectedVotes || a.nodes.length !== b.nodes.length) return false;
  return a.nodes.every(({ nodeId, votes }) => b.nodes.some((node) => node.nodeId === nodeId && node.votes === votes));
}

/** True if the timeouts of the device are the same as well. */
export function sameVotes(a: Votes, b: Votes): boolean {
  return sameVoters(a, b) && ((a.deviceVotes ?? 0) === 0 || (a.deviceTimeoutMs ?? 0) === (b.deviceTimeoutMs ?? 0));
}

/** Every heartbeat has one. */
const fingerprints = new WeakMap<Votes, string>();

/** Returns the votes as one line of text, which is equal if and only if `sameVotes` is true. */
export function fingerprint(votes: Votes): string {
  const known = fingerprints.get(votes);
  if (known !== undefined) return known;
  const { nodes, expectedVotes, deviceVotes = 0, deviceTimeoutMs: timeoutMs = 0 } = votes;
  const voters = [...nodes].sort((a, b) => a.nodeId - b.nodeId).map((node) => `${node.nodeId}:${node.votes}`);
  const device = deviceVotes > 0 ? ` device ${deviceVotes}/${timeoutMs}` : '';
  const text = `${voters.join(',')} of ${expectedVotes}${device}`;
  fingerprints.set(votes, text);
  return text;
}

/** True if the node is in the electorate, or in the former one while it changes. */
export function isVoter(electorate: Electorate, nodeId: number): boolean {
  return sides(electorate).some((side) => side.nodes.some((node) => node.nodeId === nodeId));
}

/** Returns the nodes of the electorate, and of the former one while it changes. */
export function votersOf({ nodes, former }: Electorate): readonly Voter[] {
  if (!former) return nodes;
  return [...nodes, ...former.nodes.filter(({ nodeId }) => !nodes.some((node) => node.nodeId === nodeId))];
}

export function nodeName(electorate: Electorate, nodeId: number): string {
  const isIt = (node: Voter): boolean => node.nodeId === nodeId;
  const known = electorate.nodes.find(isIt) ?? electorate.former?.nodes.find(isIt);
  return known?.name ?? `node id ${nodeId}`;
}

/** Returns the names of these voters, as one string. */
export function namesOf(electorate: Electorate, wanted: (nodeId: number) => boolean): string {
  return votersOf(electorate)
    .filter((node) => wanted(node.nodeId))
    .map((node) => node.name)
    .join(', ');
}
