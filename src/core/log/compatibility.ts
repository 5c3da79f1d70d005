/**
 * Mixed protocol versions in one cluster (§7): which agents take part, and what may be put into the log.
 *
 * Invariant: every participant can read the log. `whyTooNew` keeps out a command that a participant could not read, and
 * `isTooOld` keeps out an agent that cannot read what is there.
 */

import type { Versioned } from '../protocol/messages.js';
import { type Command, holdersOf, provedDead } from '../state/cluster-state.js';
import { nodeName } from '../state/electorate.js';
import { needOf, versionOfState } from '../state/needed-version.js';
import { list } from '../text.js';
import { oldestVersion, releaseOf } from '../versions.js';
import type { Peers } from './membership.js';
import type { Replica } from './replica.js';

/** Agents of release 0.1.0 do not announce theirs, which is 2 at most. */
export function protocolOf({ protocol = 2 }: Versioned): number {
  return protocol;
}

/** Returns the version that the newest log among this node and its peers needs. This node may have been away. */
export function requiredVersion({ log, conflicts }: Replica, peers: Peers): number {
  let version = log.version;
  for (const { nodeId, heartbeat } of peers.values())
    if (!conflicts.has(nodeId)) version = Math.max(version, heartbeat?.logVersion ?? 1);
  return version;
}

/** An agent never excludes one of its own version, so no claim by a peer can break up a cluster of equal agents. */
function isBelowRequired(replica: Replica, peers: Peers, protocol: number): boolean {
  return protocol < replica.protocol && protocol < Math.max(oldestVersion, requiredVersion(replica, peers));
}

export function isTooOld(replica: Replica, peers: Peers, nodeId: number): boolean {
  const heartbeat = peers.get(nodeId)?.heartbeat;
  return heartbeat != null && isBelowRequired(replica, peers, protocolOf(heartbeat));
}

/**
 * Returns the nodes whose agents are older than `oldestVersion` while no log is known to exclude them. The cluster is then
 * still theirs. They take this agent for a member: they may wait for it to lead, or need its echo for their leases.
 */
export function incumbents(replica: Replica, peers: Peers): number[] {
  if (replica.log.version >= oldestVersion || requiredVersion(replica, peers) >= oldestVersion) return [];
  return [...peers.keys()].filter((nodeId) => isTooOld(replica, peers, nodeId));
}

/** True if the agent cannot read this log, or has another one (lineage.ts). */
export function isExcluded(replica: Replica, peers: Peers, nodeId: number): boolean {
  return replica.conflicts.has(nodeId) || isTooOld(replica, peers, nodeId);
}

/** Returns the peers that are not excluded. For views and leases, the others are treated as if they were off. */
export function participants(replica: Replica, peers: Peers): Peers {
  let readers = peers;
  for (const nodeId of peers.keys()) {
    if (!isExcluded(replica, peers, nodeId)) continue;
    if (readers === peers) readers = new Map(peers);
    readers.delete(nodeId);
  }
  return readers;
}

/**
 * May the sender of this view-change message take part? The message can overtake the first heartbeat of an agent that
 * has just joined, so it carries the version too.
 */
export function takesPart(replica: Replica, peers: Peers, fromId: number, message: Versioned): boolean {
  const peer = peers.get(fromId);
  if (peer === undefined) return false;
  return peer.heartbeat !== null || !isBelowRequired(replica, peers, protocolOf(message));
}

/**
 * Returns the nodes whose agent may be older than this version, and that exclusion would harm: the reachable ones, and
 * those that may still run resources and would self-fence. An agent that this one has never heard may be of any
 * version.
 */
function olderNodes({ log, protocols }: Replica, peers: Peers, version: number): number[] {
  const { committed } = log;
  const nodeIds = new Set([...peers.keys(), ...Object.values(committed.nodes).map(({ nodeId }) => nodeId)]);
  return [...nodeIds].filter((nodeId) => {
    const protocol = protocols.get(nodeId);
    if (protocol !== undefined && protocol >= version) return false;
    if (protocol !== undefined && peers.has(nodeId)) return true;
    return !provedDead(committed, nodeId, committed.nodes[nodeId]?.bootId ?? null) && holdersOf(committed).has(nodeId);
  });
}

/**
 * The single guard for all proposals: user requests, dry runs, and the leader's own. Returns why the command may not be
 * put into the log yet, as a sentence with the remedy; null if it may.
 */
export function whyTooNew(replica: Replica, peers: Peers, command: Command): string | null {
  const { version, feature } = needOf(command);
  if (version <= Math.max(oldestVersion, versionOfState(replica.log.committed))) return null;
  const isRaise = command.type === 'cluster-version';
  if (isRaise && version > replica.protocol)
    return `this agent does not support ${feature}: upgrade Holdfast on this node first`;
  // The decision to raise the version has already taken unreachable nodes into account.
  const older = olderNodes(replica, peers, version).filter((nodeId) => !isRaise || peers.has(nodeId));
  if (older.length > 0) {
    const electorate = replica.log.electorate ?? { nodes: [], expectedVotes: 0 };
    const names = list(older.map((nodeId) => nodeName(electorate, nodeId)));
    const [sure, it] = older.length === 1 ? ['runs', 'it'] : ['run', 'them'];
    const runs = older.every((nodeId) => replica.protocols.has(nodeId)) ? sure : 'may run';
    return `${names} ${runs} an older version of Holdfast, which does not support ${feature}: upgrade ${it} to ${releaseOf(version)} or later first`;
  }
  return isRaise
    ? null
    : `${feature} needs cluster version ${version}, and the upgrade is not finished: run 'holdfast upgrade finish' first`;
}
