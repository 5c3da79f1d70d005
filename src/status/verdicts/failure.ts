/** Decides from the cluster status what happens if a node fails now, and after how long. Every display uses this. */

import { consequenceOf } from '../../core/log/usable-votes.js';
import { typeOf } from '../../core/names.js';
import { durationText, list } from '../../core/text.js';
import { meaningOf } from '../protection.js';
import type { FailureVerdict, NodeStatus, StatusReport } from '../report.js';
import { isShutDownOnPurpose } from '../running.js';
import { onlyReplicasOn } from './power-off.js';

type Facts = Omit<FailureVerdict, 'outcome' | 'text'>;
type Fate = readonly [FailureVerdict['outcome'], string];

export function ifNodeFails(report: StatusReport, node: NodeStatus): FailureVerdict {
  const { name, failover, protection } = node;
  const { nowhere = [], lackingMemory = [] } = report.losses.find((loss) => loss.node === name) ?? {};
  const fenceMs = fenceMsOf(node);
  const hasVms = report.services.some((service) => service.node === name && typeOf(service.sid) === 'vm');
  const locks = hasVms ? slowLocks([node]) : [];
  const facts: Facts = {
    afterMs: fenceMs === null ? null : longestWaitMs(fenceMs, locks),
    fenceMs,
    isByDevice: failover?.fenceDeviceMs != null,
    watchdogMs: failover?.watchdogMs ?? null,
    isUnproved: meaningOf(protection).kind === 'unprotected',
    locks,
    stranded: [...nowhere, ...lackingMemory],
    onlyReplicas: onlyReplicasOn(report, name).map(({ sid }) => sid),
  };
  const { maxBooting } = report.options;
  const queue = hasVms && maxBooting > 0 ? [`VMs wait for their turn to boot (max-booting is ${maxBooting})`] : [];
  // Until the disarm is complete, the watchdogs are still armed.
  const reset = report.disarm?.phase === 'disarming' && report.cluster.quorate ? quorumFate(report, node) : null;
  const [outcome, text] = reset ?? clusterFate(report) ?? quorumFate(report, node) ?? nodeFate(node, facts, queue);
  return { outcome, text, ...facts, afterMs: outcome === 'failover' ? facts.afterMs : null };
}

/** Returns what holds for the failure of any node; null if that depends on the node. */
export function clusterFate(report: StatusReport): Fate | null {
  const { cluster, proxmox, disarm, nodes } = report;
  if (!cluster.connected) return ['unknown', 'the agent cannot reach corosync'];
  if (!cluster.quorate) return ['suspended', 'this node has no quorum, so nothing can fail over'];
  if (proxmox !== undefined && proxmox !== 'holdfast') return ['unknown', 'Holdfast is not in charge'];
  if (isShutDownOnPurpose(report)) return ['suspended', 'the cluster is shut down, so nothing fails over'];
  if (disarm !== null) return ['suspended', 'the cluster is disarmed, so nothing fails over'];
  return nodes.filter(({ state }) => state !== 'gone').length < 2
    ? ['suspended', 'the cluster has only one node']
    : null;
}

/** Returns null unless the quorum ends with the node. */
function quorumFate({ nodes }: StatusReport, { name, quorumLeft, othersKeepLeases }: NodeStatus): Fate | null {
  if (quorumLeft !== 'none') return null;
  const consequence = consequenceOf({ keepsLeases: othersKeepLeases === true }, 'the other nodes');
  if (othersKeepLeases) return ['no-commit', consequence];
  const spared = nodes.flatMap((each) =>
    each.name !== name && each.unprotected && each.services > 0 ? each.name : [],
  );
  const exception = spared.length === 0 ? '' : `, except on ${list(spared)}, which no watchdog would reset`;
  return ['no-quorum', consequence + exception];
}

function nodeFate({ quorumLeft, failover, services }: NodeStatus, facts: Facts, delays: readonly string[]): Fate {
  const { fenceMs, stranded, onlyReplicas } = facts;
  if (failover === undefined || quorumLeft === null) return ['unknown', 'the agent is too old to tell'];
  const served = onlyReplicas.filter((sid) => !stranded.includes(sid));
  const drbd = served.length === 0 ? [] : [`the only current DRBD replica of ${list(served)} is lost`];
  if (services === 0) return ['idle', ['it has no resources that would fail over', ...drbd].join('; ')];
  if (fenceMs === null) return ['unfenced', "nothing can fence it, so a failover waits for 'holdfast confirm-off'"];
  const clauses = [
    `its ${startText(facts)}`,
    ...delays,
    ...facts.locks.map(lockText),
    ...(stranded.length === 0 ? [] : [`no other node can take ${list(stranded)}`]),
    ...drbd,
  ];
  return ['failover', clauses.join('; ')];
}

/** Says when resources start elsewhere, without the wait for locks. */
export function startText({ fenceMs, isByDevice, watchdogMs }: Pick<Facts, 'fenceMs' | 'isByDevice' | 'watchdogMs'>) {
  const start = `resources start elsewhere after ${durationText(fenceMs ?? 0)}`;
  if (!isByDevice) return start;
  const fallback = watchdogMs === null ? '' : `, or after ${durationText(watchdogMs)} if it fails too`;
  return `${start} plus the time that the fence device takes${fallback}`;
}

export function lockText({ place, ms }: Facts['locks'][number]): string {
  const end = ms === null ? 'has rebooted' : `has been down for ${durationText(ms)}`;
  return `VMs on ${place} may wait for their NFS locks until the node ${end}`;
}

/** Returns null if a lock lasts until the node has rebooted. */
export function longestWaitMs(fenceMs: number, locks: Facts['locks']): number | null {
  return locks.some(({ ms }) => ms === null) ? null : Math.max(fenceMs, ...locks.map(({ ms }) => ms ?? 0));
}

function fenceMsOf({ failover }: NodeStatus): number | null {
  return failover?.fenceDeviceMs ?? failover?.watchdogMs ?? null;
}

/** Returns the NFS mounts on which the locks of one of these nodes outlast its fencing. */
export function slowLocks(nodes: readonly NodeStatus[]): Facts['locks'] {
  const slow = new Map<string, number>();
  for (const node of nodes) {
    for (const { name, locks } of node.storage ?? []) {
      const lockMs = locks === undefined ? 0 : (locks.leaseS ?? Number.POSITIVE_INFINITY) * 1_000;
      if (lockMs > Math.max(fenceMsOf(node) ?? 0, slow.get(name) ?? 0)) slow.set(name, lockMs);
    }
  }
  return [...slow].map(([place, ms]) => ({ place, ms: Number.isFinite(ms) ? ms : null }));
}

/** The verdict in a few words, for a table. */
export function outlookOf({ outcome, afterMs, isByDevice, stranded }: FailureVerdict): string {
  const others = {
    unknown: 'unknown',
    suspended: 'no failover',
    'no-quorum': 'all resources stop',
    'no-commit': 'no failover',
    idle: 'nothing to fail over',
    unfenced: 'no failover until it is confirmed off',
  };
  if (outcome !== 'failover') return others[outcome];
  const when =
    afterMs === null ? 'once its NFS locks are free' : `after ${isByDevice ? 'about ' : ''}${durationText(afterMs)}`;
  return `failover ${when}${stranded.length === 0 ? '' : `, except for ${list(stranded)}`}`;
}
