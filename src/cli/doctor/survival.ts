/** Says what the cluster would survive in its present state, and how long each recovery would take. */

import { consequenceOf } from '../../core/log/usable-votes.js';
import { lastingS } from '../../core/manager/health/faults.js';
import { patience } from '../../core/node/heartbeat-disk/isolation.js';
import { durationText, list, plural } from '../../core/text.js';
import type { NodeStatus, StatusReport } from '../../status/report.js';
import { type Facts, type Finding, linksOf, rulesOutGood } from './checks.js';
import { slowLocks } from './nfs-locks.js';

export interface Outlook extends Finding {
  readonly survives: 'yes' | 'partly' | 'no' | 'unknown';
  /** The longest time until resources start elsewhere, if all works as it does now; null if they do not, or it is unknown. */
  readonly recoveryMs: number | null;
}

type Verdict = readonly [survives: Outlook['survives'], text: string, recoveryMs?: number];
type Judge = (status: StatusReport, facts: Facts, findings: readonly Finding[]) => Verdict;

const judges: Readonly<Record<string, Judge>> = {
  'node-failure': nodeFailure,
  'switch-failure': switchFailure,
  'storage-failure': storageFailure,
};

export const outlooks: readonly string[] = Object.keys(judges);

/** Never above a note: whatever causes a "no" has its own finding, which sets the exit code. */
export function survival(facts: Facts, findings: readonly Finding[]): Outlook[] {
  return Object.entries(judges).map(([check, judge]) => {
    const [survives, text, recoveryMs = null] = verdictOf(judge, facts, findings);
    return { check, level: survives === 'yes' ? 'good' : 'note', text, remedy: null, nodes: [], survives, recoveryMs };
  });
}

function verdictOf(judge: Judge, facts: Facts, findings: readonly Finding[]): Verdict {
  const { status } = facts;
  if (status === null) return ['unknown', 'the agent does not answer'];
  if (!status.cluster.connected) return ['unknown', 'the agent cannot reach corosync'];
  if (!status.cluster.quorate) return ['no', 'this node has no quorum, so nothing can fail over'];
  if (status.proxmox !== undefined && status.proxmox !== 'holdfast') return ['unknown', 'Holdfast is not in charge'];
  if (status.shutdown !== undefined) return ['unknown', 'the cluster is shut down, or not fully started'];
  if (status.disarm !== null) return ['no', 'the cluster is disarmed, so nothing fails over'];
  if (status.nodes.filter(({ state }) => state !== 'gone').length < 2) return ['no', 'the cluster has only one node'];
  return judge(status, facts, findings);
}

const isPresent = ({ state, mode }: NodeStatus): boolean => mode !== null && ['online', 'maintenance'].includes(state);
const named = (nodes: readonly NodeStatus[]): string => list(nodes.map(({ name }) => name));

function nodeFailure({ nodes, losses }: StatusReport): Verdict {
  const present = nodes.filter(isPresent);
  const needed = present.filter(({ quorumLeft }) => quorumLeft === 'none');
  if (needed.length > 0) {
    const keepsLeases = needed.every(({ othersKeepLeases }) => othersKeepLeases);
    const worst = needed.filter(({ othersKeepLeases = false }) => othersKeepLeases === keepsLeases);
    const who = worst.length === present.length ? 'any node' : worst.map(({ name }) => name).join(' or ');
    return ['no', `if ${who} fails, ${consequenceOf({ keepsLeases })}`];
  }
  const hosts = present.filter(({ isWitness }) => !isWitness);
  if (hosts.filter(({ state }) => state === 'online').length < 2)
    return ['no', 'no other node could take the resources'];
  if (hosts.some(({ failover }) => failover === undefined)) return ['unknown', 'the agent is too old to tell'];
  const timeOf = ({ failover }: NodeStatus): number | null => failover?.fenceDeviceMs ?? failover?.watchdogMs ?? null;
  const unfenced = hosts.filter((node) => timeOf(node) === null);
  if (unfenced.length > 0) {
    return ['no', `nothing can fence ${named(unfenced)}, so a failover waits for 'holdfast confirm-off'`];
  }
  const locks = slowLocks(hosts);
  const times = [failoverText(hosts), ...[...locks].map(lockText)].join('; ');
  const unprotected = hosts.filter(({ protection }) => protection?.startsWith('UNPROTECTED'));
  if (unprotected.length > 0) {
    const are = plural(unprotected.length, 'is', 'are');
    return ['no', `${named(unprotected)} ${are} not protected by a watchdog; with one, ${times}`];
  }
  const recoveryMs = Math.max(...hosts.map((node) => timeOf(node) ?? 0), ...locks.values());
  const recovery = Number.isFinite(recoveryMs) ? ([recoveryMs] as const) : ([] as const);
  const left = losses.flatMap(({ nowhere, lackingMemory }) => [...nowhere, ...lackingMemory]);
  if (left.length === 0) return [recovery.length === 0 ? 'partly' : 'yes', times, ...recovery];
  return ['partly', `${times}, but no other node can take ${list(left)}`, ...recovery];
}

function lockText([place, lockMs]: readonly [string, number]): string {
  const end = Number.isFinite(lockMs) ? `has been down for ${durationText(lockMs)}` : 'has rebooted';
  return `VMs on ${place} may wait for their NFS locks until the node ${end}`;
}

function failoverText(hosts: readonly NodeStatus[]): string {
  const longest = (some: readonly NodeStatus[], by: 'watchdogMs' | 'fenceDeviceMs'): string =>
    durationText(Math.max(...some.map(({ failover }) => failover?.[by] ?? 0)));
  const fast = hosts.filter(({ failover }) => failover?.fenceDeviceMs != null);
  const slow = hosts.filter((node) => !fast.includes(node));
  const start = 'resources start elsewhere after';
  if (fast.length === 0) return `${start} ${longest(slow, 'watchdogMs')}`;
  const fenced = `${start} ${longest(fast, 'fenceDeviceMs')} plus the time that the fence device takes`;
  if (slow.length > 0) return `${fenced}, and those of ${named(slow)} after ${longest(slow, 'watchdogMs')}`;
  if (fast.some(({ failover }) => failover?.watchdogMs === null)) return fenced;
  return `${fenced}, or after ${longest(fast, 'watchdogMs')} if it fails too`;
}

function switchFailure(
  { nodes, pulseDisk, lease, options }: StatusReport,
  facts: Facts,
  findings: readonly Finding[],
): Verdict {
  const isSound = (name: string): boolean => !findings.some((each) => each.check === name && rulesOutGood(each));
  const hasSpareLink = linksOf(facts) > 1 && isSound('links');
  const spare = 'corosync continues on its other link without interruption, if that uses another switch';
  const reset = `self-fence after ${durationText(lease.leaseMs)}`;
  const present = nodes.filter(isPresent).map(({ name }) => name);
  const without = (pulseDisk?.nodes ?? []).flatMap(({ node, state }) =>
    state !== 'ok' && present.includes(node) ? node : [],
  );
  if (pulseDisk?.isReachedByMajority && without.length === 0 && isSound('disk')) {
    const kept = 'the heartbeat disk keeps all resources running, even if all links fail';
    if (options.isolated === 'keep') return ['yes', `${kept}; an isolated node keeps its resources`, 0];
    return [
      'yes',
      `${kept}; an isolated node hands its resources over after ${durationText(lease.leaseMs * patience)}`,
      0,
    ];
  }
  if (hasSpareLink) return ['yes', `${spare}; if all links fail, nodes with resources may ${reset}`, 0];
  if (pulseDisk === null) return ['no', `all nodes with resources ${reset}, unless the network is back by then`];
  if (pulseDisk.isReachedByMajority && without.length > 0) {
    return ['partly', `the heartbeat disk does not protect ${list(without)}, which would ${reset}`];
  }
  return ['no', `the heartbeat disk cannot be relied on, so all nodes with resources may ${reset}`];
}

/** Failing storage is detected within 20 s, and the fault then has to last. */
const evacuationMs = (20 + lastingS) * 1_000;
/** Measured, see holdfast-figures(7). Most of it is waiting for the storage, and then for writes in flight. */
const restartMs = 360_000;

function storageFailure({ nodes, services, options }: StatusReport): Verdict {
  if (!services.some(({ sid }) => sid.startsWith('vm:'))) {
    return ['unknown', 'only the storage of VMs is monitored, and there are none'];
  }
  const hosts = nodes.filter((node) => isPresent(node) && !node.isWitness);
  const places = [...new Set(hosts.flatMap(({ storage = [] }) => storage.map(({ name }) => name)))];
  if (places.length === 0) return ['unknown', "no node reports that it monitors the VMs' storage"];
  if (options.uselessNodes === 'tell') return ['no', 'VMs stay on a node that has lost its storage (on-degraded=warn)'];
  const isUsable = (place: string) => (node: NodeStatus) =>
    node.storage?.some(({ name, state }) => name === place && state === 'ok');
  const single = places.filter((place) => hosts.filter(isUsable(place)).length < 2);
  if (single.length > 0) {
    return [single.length < places.length ? 'partly' : 'no', `fewer than two nodes are known to reach ${list(single)}`];
  }
  const moved = `a VM that pauses on an I/O error is live-migrated after about ${durationText(evacuationMs)}`;
  const stuck = 'one with hung storage or unflushed writes';
  if (options.uselessNodes === 'move') {
    return ['partly', `${moved}; ${stuck} waits for the storage (on-degraded=migrate)`, evacuationMs];
  }
  return ['yes', `${moved}; ${stuck} is restarted elsewhere after about ${durationText(restartMs)}`, restartMs];
}
