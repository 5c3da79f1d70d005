/**
 * The Prometheus metrics, in its text format (https://prometheus.io/docs/instrumenting/exposition_formats/). Only
 * resources with a fault are named, and only so many, so the number of time series does not grow with the cluster.
 */

import type { ReplicaStatus } from '../status/drbd.js';
import { meaningOf } from '../status/protection.js';
import type { NodeHeartbeatDisk, StatusSummary } from '../status/report.js';
import type { ResourceFaults } from '../status/resource-faults.js';

export const metricsMediaType = 'text/plain; version=0.0.4; charset=utf-8';

export type MetricsInput = StatusSummary & {
  readonly faults?: ResourceFaults;
  /** By node, the share of its last direct heartbeats that have not arrived here. */
  readonly linkLoss?: Readonly<Record<string, number>>;
};

const mostNamed = 200;

type Metric = readonly [
  /** The names of counters, and of no others, end with `_total`. */
  name: string,
  help: string,
  /** Returns the value, or one for each value of the label. `nowMs` is the wall clock. */
  read: (status: MetricsInput, nowMs: number) => number | boolean | Readonly<Record<string, number>>,
  label?: string,
];

const metrics: readonly Metric[] = [
  ['holdfast_build_info', 'Version of this agent.', ({ version }) => ({ [version]: 1 }), 'version'],
  ['holdfast_updated_timestamp_seconds', 'Time at which these values were read.', (_, nowMs) => nowMs / 1_000],
  ['holdfast_warnings', "Number of warnings in 'holdfast status' on this node.", ({ warnings }) => warnings.length],
  [
    'holdfast_warning',
    'Number of these warnings with each code. Absent for a code that has none.',
    ({ warnings }) => countsByCode(warnings),
    'code',
  ],
  ['holdfast_muted_warning', 'The same for the muted warnings.', (s) => countsByCode(s.mutedWarnings), 'code'],
  [
    'holdfast_unacknowledged_incidents',
    'Unacknowledged failures in the cluster, at most 20.',
    ({ incidents }) => incidents.length,
  ],

  // The cluster.
  ['holdfast_quorate', 'Whether this node is in a quorate partition.', (s) => s.cluster.quorate],
  ['holdfast_votes', "Votes in this node's partition.", (s) => s.cluster.votes],
  ['holdfast_quorum_votes', 'Votes needed for quorum.', (s) => s.cluster.quorumVotes],
  [
    'holdfast_leader',
    'Whether this node is the leader, which is the first to know the states of nodes and resources.',
    ({ leader, local }) => leader !== null && leader === local.name,
  ],
  ['holdfast_disarmed', 'Whether fencing and recovery are suspended.', ({ disarm }) => disarm !== null],
  ['holdfast_nodes', 'Nodes by state.', ({ states }) => states.nodes, 'state'],
  ['holdfast_resources', 'Resources by state.', ({ states }) => states.resources, 'state'],

  // Individual resources.
  [
    'holdfast_resources_down',
    'Resources that should run and are not known to. Absent without quorum.',
    ({ faults }) => faults?.down?.length ?? {},
  ],
  [
    'holdfast_resource_down',
    `1 for each resource that should run and is not known to, at most ${mostNamed}.`,
    ({ faults }) => named(faults?.down),
    'sid',
  ],
  [
    'holdfast_resource_stray',
    '1 for each resource that runs on this node although it is assigned to another one.',
    ({ faults }) => named(faults?.stray),
    'sid',
  ],
  [
    'holdfast_resource_duplicate_timestamp_seconds',
    'Time at which a second copy of the resource was last found on this node, or on a node that was declared fenced.',
    ({ counts }) => Object.fromEntries(Object.entries(counts.duplicates ?? {}).map(([sid, ms]) => [sid, ms / 1_000])),
    'sid',
  ],

  // The DRBD replicas of this node.
  [
    'holdfast_drbd_current',
    "Whether this node's DRBD replica of the resource has all data, so that it may be promoted.",
    (status) => ownReplicas(status, ({ state }) => state === 'current'),
    'sid',
  ],
  [
    'holdfast_drbd_connected',
    'Whether it is connected to its peer.',
    (status) => ownReplicas(status, ({ connection }) => connection === 'Connected'),
    'sid',
  ],
  [
    'holdfast_drbd_frozen',
    'Whether DRBD holds back its I/O.',
    (status) => ownReplicas(status, ({ isFrozen, isPrimary }) => isFrozen && isPrimary),
    'sid',
  ],
  [
    'holdfast_drbd_resync_ratio',
    'Progress of its resync, from 0 to 1. Absent unless it is the target of one.',
    (status) => ownReplicas(status, ({ resyncPercent }) => (resyncPercent === null ? null : resyncPercent / 100)),
    'sid',
  ],

  // The protection of this node.
  [
    'holdfast_protected',
    'Whether this node has a validated, working watchdog. Absent on a witness.',
    ({ protection }) => (meaningOf(protection).kind === 'not-needed' ? {} : meaningOf(protection).kind === 'protected'),
  ],
  ['holdfast_watchdog_armed', 'Whether the watchdog is armed.', ({ watchdog }) => watchdog.state === 'armed'],
  [
    'holdfast_watchdog_last_pet_timestamp_seconds',
    'Time at which the watchdog was last petted.',
    ({ watchdog: { lastPetAgoMs } }, nowMs) => (lastPetAgoMs === null ? {} : (nowMs - lastPetAgoMs) / 1_000),
  ],
  [
    'holdfast_watchdog_worst_lateness_seconds',
    'Longest delay in petting the watchdog since the agent started.',
    ({ watchdog }) => watchdog.worstLatenessMs / 1_000,
  ],
  ['holdfast_lease_seconds', 'Length of a new lease.', ({ lease }) => lease.leaseMs / 1_000],
  [
    'holdfast_lease_remaining_seconds',
    'Time until the lease expires unless it is renewed. A node with an armed watchdog then self-fences.',
    ({ lease }) => lease.remainingMs / 1_000,
  ],
  [
    'holdfast_pulse_disk_reached',
    'Whether this node reaches the heartbeat disk that most nodes see. Absent if no node has one.',
    (status) => (status.pulseDisk === null ? {} : ownDisk(status)?.state === 'ok'),
  ],
  [
    'holdfast_pulse_disk_round_seconds',
    'Duration of the last write to the heartbeat disk, plus the read that followed.',
    (status) => {
      const tookMs = ownDisk(status)?.tookMs ?? null;
      return tookMs === null ? {} : tookMs / 1_000;
    },
  ],

  [
    'holdfast_fence_devices_usable',
    'Whether this node could use each fence device now: it is validated and responding.',
    ({ fenceDevices, local }) =>
      Object.fromEntries(
        fenceDevices.map(({ id, state, failures }) => [
          id,
          Number(state === 'validated' && !failures.some(({ node }) => node === local.name)),
        ]),
      ),
    'device',
  ],

  [
    'holdfast_lost_supplies',
    'Storage locations and networks that this node has lost.',
    ({ lostSupplies, local }) => lostSupplies.filter(({ node }) => node === local.name).length,
  ],
  [
    'holdfast_loss_homeless_resources',
    'Resources that would have no failover target if this node failed now.',
    ({ losses }) => Object.fromEntries(losses.map(({ node, nowhere }) => [node, nowhere.length])),
    'node',
  ],
  [
    'holdfast_loss_cramped_resources',
    'Resources that would have no failover target with enough memory if this node failed now.',
    ({ losses }) => Object.fromEntries(losses.map(({ node, lackingMemory }) => [node, lackingMemory.length])),
    'node',
  ],

  // What comes before a reset.
  ['holdfast_start_time_seconds', 'Time at which this agent started.', ({ counts }) => counts.startedMs / 1_000],
  [
    'holdfast_near_misses_total',
    'Near misses of this node since its agent started, by kind. An unplanned restart is counted by the next agent.',
    ({ counts }) => counts.nearMisses,
    'kind',
  ],
  [
    'holdfast_link_loss_ratio',
    'Share of the last direct heartbeats from each other node that have not arrived here.',
    ({ linkLoss = {} }) => linkLoss,
    'node',
  ],
  [
    'holdfast_leader_changes_total',
    'Changes of the leader that this node has seen.',
    (s) => s.counts.views.leaderChanges,
  ],
  [
    'holdfast_membership_changes_total',
    'How often this node has seen agents leave or join the cluster.',
    ({ counts }) => counts.views.membershipChanges,
  ],
  ['holdfast_store_writes_total', "Writes of the log to this node's disk.", ({ counts }) => counts.store.writes],
  ['holdfast_store_write_seconds_total', 'Time that these writes have taken.', (s) => s.counts.store.totalMs / 1_000],

  // Events since the agent started. Each is counted on one node only, so the sum over all nodes is correct.
  [
    'holdfast_operations_total',
    'Resource operations that finished on this node.',
    ({ counts }) => counts.operations,
    'operation',
  ],
  [
    'holdfast_operation_failures_total',
    'Resource operations that failed on this node.',
    ({ counts }) => counts.failures,
    'operation',
  ],
  [
    'holdfast_resource_transitions_total',
    'Transitions of a resource into this state that this node decided as the leader.',
    ({ counts }) => counts.transitions,
    'state',
  ],
  [
    'holdfast_fences_total',
    'Nodes that this node declared fenced as the leader, by proof: takeover time, reboot, operator confirmation, or a fence device that powered it off or found it off.',
    ({ counts }) => counts.fences,
    'proof',
  ],
];

export function metricsText(status: MetricsInput, nowMs: number = Date.now()): string {
  const lines = metrics.flatMap(([name, help, read, label]) => {
    const value = read(status, nowMs);
    const samples =
      typeof value === 'object'
        ? Object.entries(value).map(([key, each]) => `${name}{${label}="${escaped(key)}"} ${each}`)
        : [`${name} ${Number(value)}`];
    return [`# HELP ${name} ${help}`, `# TYPE ${name} ${name.endsWith('_total') ? 'counter' : 'gauge'}`, ...samples];
  });
  return `${lines.join('\n')}\n`;
}

function countsByCode(warnings: StatusSummary['warnings']): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const { code } of warnings) counts[code] = (counts[code] ?? 0) + 1;
  return counts;
}

function named(sids: readonly string[] | null | undefined): Record<string, number> {
  return Object.fromEntries((sids ?? []).slice(0, mostNamed).map((sid) => [sid, 1]));
}

function ownReplicas(
  { drbd = [], local }: StatusSummary,
  read: (replica: ReplicaStatus) => number | boolean | null,
): Record<string, number> {
  const samples = drbd.slice(0, mostNamed).flatMap(({ sid, replicas }) => {
    const own = replicas.find(({ node }) => node === local.name);
    const value = own === undefined ? null : read(own);
    return value === null ? [] : [[sid, Number(value)] as const];
  });
  return Object.fromEntries(samples);
}

function ownDisk({ pulseDisk, local }: StatusSummary): NodeHeartbeatDisk | undefined {
  return pulseDisk?.nodes.find(({ node }) => node === local.name);
}

function escaped(labelValue: string): string {
  return labelValue.replace(/[\\"]/g, '\\$&').replaceAll('\n', '\\n');
}
