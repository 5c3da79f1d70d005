/** Warns of a corosync.conf or a key that differs between the nodes. Either goes unnoticed until corosync restarts. */

import type { ClusterPart } from '../core/node/local-node.js';
import { memberIds } from '../core/node/members.js';
import { type Problem, problem } from '../core/problem.js';
import { nodeName } from '../core/state/electorate.js';
import { list, plural } from '../core/text.js';

const sync = "run 'holdfast cluster sync' on a node that has the right one";

export function confWarning(cluster: ClusterPart): Problem | null {
  const groups = new Map<string, { readonly version: number; readonly names: string[] }>();
  for (const nodeId of memberIds(cluster)) {
    const conf = cluster.peers.get(nodeId)?.load?.conf;
    if (conf === undefined) continue;
    const group = groups.get(conf.digest) ?? { version: conf.version, names: [] };
    groups.set(conf.digest, group);
    group.names.push(nodeName(cluster.electorate, nodeId));
  }
  if (groups.size < 2) return null;
  const all = [...groups.values()];
  const each = all.map(({ version, names }) => `version ${version} on ${list(names)}`).join('; ');
  const isSameVersion = new Set(all.map(({ version }) => version)).size === 1;
  const harm = isSameVersion ? 'may not rejoin' : 'refuses to start with an older version';
  return problem(`corosync.conf differs between the nodes (${each}), and a restarted corosync ${harm}`, sync);
}

/** @param nodeIds the nodes whose direct heartbeats are signed with another key */
export function keyWarning({ electorate }: ClusterPart, nodeIds: readonly number[]): Problem | null {
  if (nodeIds.length === 0) return null;
  const who = `${list(nodeIds.map((nodeId) => nodeName(electorate, nodeId)))} ${plural(nodeIds.length, 'has', 'have')}`;
  const harm =
    'so direct heartbeats and the heartbeat disk do not work between them, and a restarted corosync cannot rejoin';
  return problem(`${who} another corosync key than this node, ${harm}`, sync);
}
