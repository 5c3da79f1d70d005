/** The DRBD replicas of all resources, from the record in the log and the nodes' reports. */

import { loadsOf } from '../core/log/membership.js';
import type { ClusterPart } from '../core/node/local-node.js';
import { isInView } from '../core/node/members.js';
import { type Problem, problem } from '../core/problem.js';
import type { ClusterState, ServiceRecord } from '../core/state/cluster-state.js';
import {
  currentIdsOf,
  type DrbdConnection,
  type DrbdDisk,
  isAcceptable,
  type ReplicaState,
  remedyForReplica,
  replicaStateOf,
  wordsForReplica,
} from '../core/state/drbd.js';
import { nodeName } from '../core/state/electorate.js';
import { resourcesIn } from './listing.js';
import type { Found } from './warnings/found.js';

export interface DrbdStatus {
  readonly sid: string;
  /** Its DRBD resources. */
  readonly names: readonly string[];
  readonly replicas: readonly ReplicaStatus[];
}

export interface ReplicaStatus {
  readonly node: string;
  /** Only a `current` one may be promoted. */
  readonly state: ReplicaState;
  /** As DRBD names it. Null if the node has not reported, as is the connection. */
  readonly disk: DrbdDisk | null;
  readonly connection: DrbdConnection | null;
  readonly isPrimary: boolean;
  /** DRBD holds back all I/O. */
  readonly isFrozen: boolean;
  /** Null unless it is the target of a resync. */
  readonly resyncPercent: number | null;
}

/** Returns those that have a record. The others were added a moment ago, and say what their start waits for. */
export function drbdStatus(
  state: ClusterState,
  cluster: ClusterPart,
  nowMs: number,
  services: readonly ServiceRecord[] = resourcesIn(state),
): DrbdStatus[] {
  const recorded = services.filter(({ drbd }) => drbd !== undefined).sort((a, b) => (a.sid < b.sid ? -1 : 1));
  const loads = recorded.length === 0 ? null : loadsOf(cluster.peers, nowMs);
  return recorded.map((service) => {
    const { sid, drbd: record } = service;
    const replicas = (record?.nodeIds ?? []).map((nodeId): ReplicaStatus => {
      const isPresent = nodeId === cluster.selfId || isInView(cluster, nodeId);
      const report = isPresent ? loads?.get(nodeId)?.drbd?.find((each) => each.sid === sid) : undefined;
      const found = replicaStateOf(record, currentIdsOf(state, service), nodeId, report);
      return {
        node: nodeName(cluster.electorate, nodeId),
        state: found,
        disk: report?.disk ?? null,
        connection: report?.connection ?? null,
        isPrimary: report?.isPrimary ?? false,
        isFrozen: report?.isFrozen ?? false,
        resyncPercent: found === 'resyncing' ? (report?.resyncPercent ?? null) : null,
      };
    });
    return { sid, names: record?.names ?? [], replicas };
  });
}

/**
 * Returns at most one warning for each resource.
 * @param isDown those for resources that cannot work; otherwise for those that only cannot fail over
 */
export function drbdWarnings(all: readonly DrbdStatus[], isDown: boolean): Found[] {
  return all.flatMap((status) => {
    const outage = outageOf(status);
    const found = isDown ? outage : outage === null && weaknessOf(status);
    return found ? { ...found, subjects: [status.sid] } : [];
  });
}

function outageOf({ sid, replicas }: DrbdStatus): Problem | null {
  const frozen = replicas.find(({ isFrozen, isPrimary }) => isFrozen && isPrimary);
  if (frozen?.state === 'diskless') {
    const cause = `DRBD has frozen the I/O of ${sid} on ${frozen.node}, which has lost its disk and its peer`;
    return problem(cause, `restore the replication link, or reset ${frozen.node}`);
  }
  if (frozen !== undefined) {
    const cause = `DRBD has frozen the I/O of ${sid} on ${frozen.node}, which may not write without its peer yet`;
    if (frozen.state === 'unconfirmed') {
      const accept = `holdfast drbd accept ${sid} ${frozen.node}`;
      return problem(cause, `restore the replication link, or if its peer is lost for good, run '${accept}'`);
    }
    return problem(cause, `restore the replication link or the quorum, or see 'journalctl -t holdfast' there`);
  }
  if (replicas.some(({ state, isPrimary }) => state === 'current' || isPrimary)) return null;
  const survivor = replicas.find(({ disk, connection }) => disk && isAcceptable(disk) && connection !== 'Connected');
  if (survivor === undefined) return null;
  const accept = `holdfast drbd accept ${sid} ${survivor.node}`;
  const cause = `${sid} cannot start, because ${clauseOn(survivor)}`;
  return problem(cause, `bring back its peer, or if that is lost for good, run '${accept}'`);
}

function weaknessOf({ sid, names, replicas }: DrbdStatus): Problem | null {
  const exposed = `${sid} cannot fail over, because`;
  const alone = replicas.find(({ connection, disk }) => connection === 'StandAlone' && disk !== 'Down');
  if (alone !== undefined) {
    const remedy = `run 'drbdadm connect ${names.join(' ')}' there, and after a split brain see holdfast-drbd(7)`;
    return problem(`${exposed} DRBD on ${alone.node} is StandAlone`, remedy);
  }
  const weak = replicas.find(({ state }) => state !== 'current');
  const other = replicas.find(({ state }) => state === 'current');
  if (weak?.isPrimary && weak.state === 'diskless' && other !== undefined)
    return problem(
      `${sid} depends on the replication link, because ${clauseOn(weak)}`,
      `run 'holdfast relocate ${sid} ${other.node}'`,
    );
  if (weak?.disk === null) return problem(`${exposed} ${clauseOn(weak)}`, `bring back ${weak.node}`);
  const isConnected = replicas.every(({ connection }) => connection === 'Connected');
  if (weak !== undefined && (isConnected || weak.state === 'down' || weak.state === 'diskless'))
    return problem(`${exposed} ${clauseOn(weak)}`, remedyForReplica(weak.state, weak.node, names) ?? 'wait');
  if (isConnected) return null;
  const link = 'check the replication link';
  if (weak === undefined) return problem(`the DRBD replicas of ${sid} are not connected`, link);
  return problem(`${exposed} ${clauseOn(weak)} and not connected`, link);
}

function clauseOn({ node, state, resyncPercent }: ReplicaStatus): string {
  return `its DRBD replica on ${node} ${wordsForReplica(state, resyncPercent)}`;
}
