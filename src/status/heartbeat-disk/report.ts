/** Describes the heartbeat disk, and the storage that could serve as one. For that, each node reports what it sees. */

import type { DiskHearing } from '../../core/links/heartbeat-disk.js';
import { compareText, sortedUnique } from '../../core/names.js';
import { forcedStopMs, patience } from '../../core/node/heartbeat-disk/isolation.js';
import { heartbeatMs } from '../../core/node/heartbeats.js';
import { type ClusterPart, hasHeartbeatDisk, type LocalNode } from '../../core/node/local-node.js';
import { problem } from '../../core/problem.js';
import type { SharedStorage, StorageReport } from '../../core/protocol/messages.js';
import { nodeName } from '../../core/state/electorate.js';
import { list } from '../../core/text.js';
import type { DiskCondition } from '../../ports/heartbeat-disk.js';
import { storageLimits } from '../../wire/codec.js';
import type { DiskCandidate, DiskReport, HeartbeatDiskStatus, NodeHeartbeatDisk, TimingLine } from '../report.js';
import type { Found } from '../warnings/found.js';
import { diskUsers, heartbeatDiskStatus, loadOf, type Reporters } from './verdict.js';

// ---- this node's report ----

/** Stays within the receivers' limits, or they would drop this node's heartbeats. */
export function storageReport(
  condition: DiskCondition | null,
  hearing: DiskHearing,
  shared: readonly SharedStorage[],
): StorageReport {
  const { pathCharacters, textCharacters } = storageLimits;
  const fitting = shared.filter(({ id, path }) => Math.max(id.length, path.length) <= pathCharacters);
  return {
    pulseDisk: condition && {
      path: condition.path.slice(0, pathCharacters),
      id: condition.id?.slice(0, 64) ?? null,
      tookMs: condition.tookMs === null ? null : Math.min(Math.max(0, condition.tookMs || 0), storageLimits.tookMs),
      problem: condition.problem?.slice(0, textCharacters) ?? null,
      hearing,
    },
    shared: fitting
      .map((each) => ({ ...each, against: each.against?.slice(0, textCharacters) ?? null }))
      // If there are too many, all nodes omit the same ones.
      .sort((a, b) => rank(a) - rank(b) || compareText(a.id, b.id))
      .slice(0, storageLimits.shared),
  };
}

function rank({ against, mayBeLocal }: SharedStorage): number {
  return (against === null ? 0 : 1) + (mayBeLocal ? 2 : 0);
}

// ---- the heartbeat disk ----

/** A node survives an agent crash during a total network outage only if a write takes less than 1.5 s. */
const slowMs = 1_000;
/** Up to this many consecutive writes pass before a node has read the echo of its pulse. */
const writesInRenewal = 5;

/** Returns the lease that survives a total network outage with such writes, and with any that cause no warning. */
export function leaseForWritesMs(tookMs: number): number {
  return heartbeatMs + writesInRenewal * Math.max(slowMs, tookMs);
}

/** Returns the times that depend on the heartbeat disk; none if this node has no disk. */
export function heartbeatDiskTimes(node: LocalNode, cluster: ClusterPart): TimingLine[] {
  if (!hasHeartbeatDisk(node)) return [];
  const { leaseMs } = cluster.times.budget;
  const slowestWrite = {
    name: 'longest write to the disk',
    valueMs: Math.round((leaseMs - heartbeatMs) / writesInRenewal),
    source: `(lease − ${heartbeatMs}) / ${writesInRenewal}: up to this, all resources survive a total network outage; warnings begin at ${slowMs} ms`,
  };
  if (node.log.committed.options.isolated === 'keep') return [slowestWrite];
  // The core counts from the last renewal of the lease, which is time 0 here.
  const forcedMs = forcedStopMs({
    ...cluster,
    isolation: { ...cluster.isolation, phase: 'stopping', late: null },
    lease: { ...cluster.lease, leaseMs, deadlineMs: leaseMs },
  });
  return [
    {
      name: 'cut off: services stop',
      valueMs: Math.round(leaseMs * patience),
      source: `lease / ${Math.round(1 / patience)}, on a node that reaches only the heartbeat disk; they start elsewhere once they have stopped`,
    },
    {
      name: 'cut off: stop by force',
      valueMs: forcedMs ?? leaseMs,
      source: `lease − ${leaseMs - (forcedMs ?? leaseMs)}, for resources that have not stopped by then`,
    },
    slowestWrite,
  ];
}

export type DiskFault = 'failed' | 'missing' | 'slow';

export function heartbeatDiskWarnings(status: HeartbeatDiskStatus | null, kind: DiskFault): Found[] {
  if (status === null) return [];
  const { nodes, isReachedByMajority } = status;
  const those = (state: NodeHeartbeatDisk['state']) => nodes.filter((each) => each.state === state);
  const named = (some: readonly NodeHeartbeatDisk[]) => list(some.map(({ node }) => node));
  const [failed] = those('failed');
  const usual = nodes.filter(({ state, id }) => id !== null && (state === 'ok' || state === 'unknown'));
  const usualNames = usual.length === 0 ? 'the other nodes' : named(usual);
  const path = (usual[0] ?? nodes.find((each) => each.path !== null))?.path;
  const misnamed = those('other').filter((each) => each.path !== path);
  const namedDisks = `${list(sortedUnique(misnamed.map((each) => each.path ?? '')))} instead of ${path}`;
  const setPath = `run 'holdfast disk set ${path}'`;
  const dropOverride = `correct or remove heartbeatDisk in holdfast.conf there, restart holdfastd, and ${setPath}`;
  const failures = [
    [
      those('failed'),
      'cannot reach the heartbeat disk',
      'cannot reach the heartbeat disk',
      `${failed?.path} ${failed?.problem}`,
    ],
    [
      misnamed,
      `is configured with a different heartbeat disk (${namedDisks})`,
      `are configured with different heartbeat disks (${namedDisks})`,
      dropOverride,
    ],
    [
      those('other').filter((each) => each.path === path),
      `does not see the same heartbeat disk as ${usualNames}`,
      `do not see the same heartbeat disk as ${usualNames}`,
      `check that ${path} is mounted there and is the same storage`,
    ],
  ] as const;
  const gaps = [[those('none'), 'has no heartbeat disk', 'have no heartbeat disk', setPath]] as const;
  const about = (some: readonly NodeHeartbeatDisk[]) => ({ subjects: some.map(({ node }) => node) });
  const warnings = [...(kind === 'failed' ? failures : gaps)].flatMap(([some, ofOne, ofMany, remedy]) => {
    if (some.length === 0) return [];
    const [fault, they] = some.length === 1 ? [ofOne, 'it'] : [ofMany, 'they'];
    const fate = isReachedByMajority
      ? `so ${they} would self-fence in a total network outage`
      : 'and the disk protects no node, because no majority is known to reach it';
    return { ...problem(`${named(some)} ${fault}, ${fate}`, remedy), ...about(some) };
  });
  if (kind !== 'slow') return warnings;
  const slow = those('ok').filter(({ tookMs }) => (tookMs ?? 0) >= slowMs);
  if (slow.length === 0) return [];
  const tookS = Math.max(...slow.map(({ tookMs }) => tookMs ?? 0)) / 1_000;
  const text = `a write to the heartbeat disk takes ${tookS.toFixed(1)} s on ${named(slow)}, so nodes may self-fence in a total network outage`;
  return [{ ...problem(text, 'find out what slows it down, or choose faster storage'), ...about(slow) }];
}

// ---- candidates ----

export function diskReport(cluster: Reporters | null): DiskReport {
  if (cluster === null) return { pulseDisk: null, candidates: [] };
  const nodes = diskUsers(cluster).flatMap((nodeId) => {
    const shared = loadOf(cluster, nodeId)?.storage?.shared;
    return shared === undefined
      ? []
      : [{ name: nodeName(cluster.electorate, nodeId), isOwn: nodeId === cluster.selfId, shared }];
  });
  const ids = sortedUnique(nodes.flatMap(({ shared }) => shared.map(({ id }) => id)));
  return {
    pulseDisk: heartbeatDiskStatus(cluster),
    candidates: ids.flatMap((id) => candidate(id, nodes)).sort(byMerit),
  };
}

interface NodeStorage {
  readonly name: string;
  readonly isOwn: boolean;
  readonly shared: readonly SharedStorage[];
}

function candidate(id: string, nodes: readonly NodeStorage[]): DiskCandidate[] {
  const seen = nodes.flatMap(({ name, isOwn, shared }) => {
    const found = shared.find((each) => each.id === id);
    return found === undefined ? [] : [{ name, isOwn, ...found }];
  });
  const first = seen.find(({ isOwn }) => isOwn) ?? seen[0];
  if (first === undefined || (seen.length === 1 && first.mayBeLocal)) return [];
  const reasons = sortedUnique(seen.flatMap(({ against }) => against ?? []));
  const against = reasons.map((reason) => {
    const there = seen.filter((each) => each.against === reason).map(({ name }) => name);
    return there.length === nodes.length ? reason : `${reason} on ${list(there)}`;
  });
  const elsewhere = seen
    .filter(({ path }) => path !== first.path)
    .map(({ name, path }) => `its path on ${name} is ${path}, but must be the same on all nodes`);
  const missingOn = nodes
    // It may have been dropped from a full list.
    .filter(({ name, shared }) => shared.length < storageLimits.shared && !seen.some((each) => each.name === name))
    .map(({ name }) => name);
  return [{ id, path: first.path, missingOn, against: [...against, ...elsewhere] }];
}

function byMerit(a: DiskCandidate, b: DiskCandidate): number {
  return a.against.length - b.against.length || a.missingOn.length - b.missingOn.length || compareText(a.id, b.id);
}
