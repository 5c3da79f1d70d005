/** Checks a request to force quorum, and lists the risks that the operator would accept (core/log/forced-quorum.ts). */

import { HoldfastError } from '../../core/errors.js';
import { isSuperseded } from '../../core/log/forced-quorum.js';
import { isOverruled, rivalRemovedIds } from '../../core/log/lineage.js';
import { changedMsOf, entriesAfter, withAllEntries } from '../../core/log/log.js';
import { sortedUnique } from '../../core/names.js';
import { livesOutside } from '../../core/node/heartbeat-disk/exchange.js';
import type { ClusterPart, LocalNode } from '../../core/node/local-node.js';
import { stalledAfterMs, stallOf } from '../../core/node/progress.js';
import { isMentioned } from '../../core/state/apply/nodes.js';
import { configuredResources, labelOf } from '../../core/state/configured.js';
import { hasDevice, isDeviceQuorumWithout, nodeName, votersOf } from '../../core/state/electorate.js';
import { list, plural } from '../../core/text.js';
import { forceObstacle, noIntactStore, onlyWitnesses, presentPeers } from '../../status/store.js';
import { type PlannedChange, planned } from './planned-change.js';

/** What it would mean to force quorum now. */
export interface ForcedQuorumPlan {
  /** The nodes that would continue. */
  readonly present: readonly string[];
  /** The nodes that the operator must confirm to be powered off. */
  readonly off: readonly string[];
  /** Sentences. */
  readonly risks: readonly string[];
  /** Null if no present node has an intact store. */
  readonly log?: {
    /** In this node's log. */
    readonly resources: number;
    /** The time of its last entry; null if that is not known. */
    readonly writtenMs: number | null;
    /** The present nodes that have committed more. */
    readonly newerOn: readonly string[];
  } | null;
}

/** @throws HF_CONFLICT, HF_BUSY, HF_NO_QUORUM */
export function forcedQuorumPlan(node: LocalNode, cluster: ClusterPart, nowMs: number): ForcedQuorumPlan {
  const { presentIds, offIds } = attendance(node, cluster, nowMs);
  const [present, off] = [namesOf(cluster, presentIds), namesOf(cluster, offIds)];
  const log = forceObstacle(cluster, nowMs) === noIntactStore ? null : logSummary(node, cluster, presentIds);
  return { present, off, risks: risksOf(node, cluster, presentIds, off, log === null), log };
}

function logSummary({ log }: LocalNode, cluster: ClusterPart, presentIds: readonly number[]) {
  const { record } = log;
  const isAhead = (nodeId: number): boolean =>
    (cluster.peers.get(nodeId)?.heartbeat?.commitIndex ?? 0) > record.commitIndex;
  return {
    resources: configuredResources(withAllEntries(log)).length,
    writtenMs: record.entries.at(-1)?.wallMs ?? (changedMsOf(log) || null),
    newerOn: namesOf(cluster, presentIds.filter(isAhead)),
  };
}

/** @param off the nodes that the operator has confirmed. Another one may have been lost since. */
export function planForcedQuorum(
  node: LocalNode,
  cluster: ClusterPart,
  off: readonly string[],
  nowMs: number,
  acceptsEmptyStore = false,
): PlannedChange {
  const { offIds } = attendance(node, cluster, nowMs);
  if (!acceptsEmptyStore && forceObstacle(cluster, nowMs) === noIntactStore)
    throw new HoldfastError(
      'HF_CONFLICT',
      `${noIntactStore.text}, or add --empty-store if the cluster is new or all stores are gone`,
    );
  const names = namesOf(cluster, offIds);
  if (sortedUnique(off).join() !== names.join()) {
    const text = `the unreachable nodes are ${list(names) || 'none'}, but ${list(off) || 'none'} was confirmed to be off`;
    throw new HoldfastError('HF_CONFLICT', `${text}: run 'holdfast force-quorum' again`);
  }
  return planned('', { type: 'quorum-forced', offIds });
}

function attendance(node: LocalNode, cluster: ClusterPart, nowMs: number) {
  const { committed } = node.log;
  const { replica, configured, electorate } = cluster;
  refuseUnlessStuck(node, cluster);
  if (forceObstacle(cluster, nowMs) === onlyWitnesses) throw new HoldfastError('HF_CONFLICT', onlyWitnesses.text);
  const present = presentPeers(cluster, nowMs);
  if (!present.some(({ heartbeat }) => heartbeat?.storing))
    throw new HoldfastError('HF_CONFLICT', "no reachable node can store the log: repair this node's disk first");
  const presentIds = present.map(({ nodeId }) => nodeId);
  const holders = Object.values(committed.nodes).filter(({ nodeId }) => isMentioned(committed, nodeId));
  const knownIds = new Set([...configured.nodes, ...votersOf(electorate), ...holders].map(({ nodeId }) => nodeId));
  const offIds = [...knownIds].filter((nodeId) => !presentIds.includes(nodeId));
  const ringIds = node.membership.quorum?.members ?? [];
  const alive = [
    ...offIds.filter((nodeId) => ringIds.includes(nodeId) || livesOutside(cluster, nodeId, nowMs)),
    ...rivalRemovedIds(replica, nowMs).filter((nodeId) => !knownIds.has(nodeId)),
  ];
  if (isSuperseded(replica) && alive.includes(replica.lastForced.nodeId)) {
    const name = list(namesOf(cluster, [replica.lastForced.nodeId]));
    const text = `quorum was already forced without this node, and ${name} is running`;
    throw new HoldfastError(
      'HF_CONFLICT',
      `${text}: connect this node to it, or wipe this node if it was removed there`,
    );
  }
  if (alive.length > 0) {
    const text = `${list(namesOf(cluster, alive))} ${plural(alive.length, 'is', 'are')} outside the cluster, but still up and possibly running resources`;
    throw new HoldfastError('HF_CONFLICT', `${text}: run 'holdfast doctor' there, or power it off`);
  }
  return { presentIds, offIds };
}

function refuseUnlessStuck(node: LocalNode, cluster: ClusterPart): void {
  if (!cluster.connected)
    throw new HoldfastError('HF_NO_QUORUM', "corosync is not running on this node: run 'systemctl start corosync'");
  const stall = stallOf(node, cluster);
  if (stall === null || stall.cause === 'no-device-vote') {
    const remedy = "if nodes have only just failed, try again in 15 s; for a lost node, see 'holdfast confirm-off'";
    throw new HoldfastError('HF_CONFLICT', `the cluster is working, as far as this node knows: ${remedy}`);
  }
  if (cluster.progress.stalledMs < stalledAfterMs) {
    const text = `the cluster may still be forming: try again in ${Math.ceil((stalledAfterMs - cluster.progress.stalledMs) / 1_000)} s`;
    throw new HoldfastError('HF_BUSY', text);
  }
}

function namesOf({ configured, electorate }: ClusterPart, nodeIds: readonly number[]): string[] {
  const nodes = [...configured.nodes, ...votersOf(electorate)];
  return sortedUnique(nodeIds.map((nodeId) => nodeName({ nodes, expectedVotes: 0 }, nodeId)));
}

function risksOf(
  { log }: LocalNode,
  cluster: ClusterPart,
  presentIds: readonly number[],
  off: readonly string[],
  isEmpty: boolean,
) {
  const { electorate, configuration } = cluster;
  const present = list(namesOf(cluster, presentIds));
  const [halting] = log.halt === null ? [] : entriesAfter(log.record, log.record.commitIndex);
  const losses = [
    isEmpty
      ? 'this begins a new cluster without any configuration, which nodes with the old store do not join'
      : `the cluster continues with the newest log on ${present}, and later configuration changes are lost: a node that has them archives its log when it returns`,
    ...(halting === undefined
      ? []
      : [
          `the log is halted, and this drops entry ${halting.index}, which cannot be applied (${labelOf(halting.command)})`,
        ]),
  ];
  if (off.length === 0 && isOverruled(cluster.replica))
    return [
      'if a node that has overruled this log is still running, resources run twice and can destroy their data',
      ...losses,
    ];
  if (off.length === 0) return losses;
  const absent = list(off);
  const couldDecide = isDeviceQuorumWithout(electorate, presentIds);
  const risks = [
    `if ${off.length === 1 ? absent : `any of ${absent}`} is still running, resources run twice and can destroy their data`,
    hasDevice(electorate) &&
      configuration.deviceIsVoting !== true &&
      `the quorum device does not vote for ${present}, and may be voting for ${absent}`,
    ...losses,
    couldDecide &&
      `${absent} could form a quorum without ${present} and start everything again: before you power a node on, make sure that it can reach a running agent on ${present}`,
    couldDecide &&
      !isEmpty &&
      `a majority that continues without hearing of the forced quorum overrules it, and ${present} then ${plural(presentIds.length, 'starts', 'start')} nothing`,
  ];
  return risks.filter((risk) => risk !== false);
}
