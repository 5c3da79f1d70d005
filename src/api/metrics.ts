/**
 * The metrics for Prometheus, in its text format (https://prometheus.io/docs/instrumenting/exposition_formats/). None has
 * a label for single resources, so ten thousand of them make no more time series than one.
 */

import type { NodeHeartbeatDisk, StatusSummary } from '../status/report.js';

export const metricsMediaType = 'text/plain; version=0.0.4; charset=utf-8';

type Metric = readonly [
  /** The names of counters, and of no others, end with `_total`. */
  name: string,
  help: string,
  /** Returns the value, or one for each value of the label. `nowMs` is the wall clock. */
  read: (status: StatusSummary, nowMs: number) => number | boolean | Readonly<Record<string, number>>,
  label?: string,
];

const metrics: readonly Metric[] = [
  ['holdfast_build_info', 'Version of this agent.', ({ version }) => ({ [version]: 1 }), 'version'],
  ['holdfast_updated_timestamp_seconds', 'Time at which these values were read.', (_, nowMs) => nowMs / 1_000],
  ['holdfast_warnings', "Number of warnings in 'holdfast status' on this node.", ({ warnings }) => warnings.length],
  [
    'holdfast_unacknowledged_incidents',
    'Failures in the cluster that nobody has acknowledged, at most 20.',
    ({ incidents }) => incidents.length,
  ],

  // The cluster.
  ['holdfast_quorate', 'Whether this node belongs to a part of the cluster with quorum.', (s) => s.cluster.quorate],
  ['holdfast_votes', 'Votes in the part of the cluster that this node belongs to.', (s) => s.cluster.votes],
  ['holdfast_quorum_votes', 'Votes that are needed for quorum.', (s) => s.cluster.quorumVotes],
  [
    'holdfast_leader',
    'Whether this node leads the cluster. The leader is the first to know the states of nodes and resources.',
    ({ leader, local }) => leader !== null && leader === local.name,
  ],
  ['holdfast_disarmed', 'Whether fencing and recovery are suspended.', ({ disarm }) => disarm !== null],
  ['holdfast_nodes', 'Nodes by state.', ({ states }) => states.nodes, 'state'],
  ['holdfast_resources', 'Resources by state.', ({ states }) => states.resources, 'state'],

  // The protection of this node.
  [
    'holdfast_protected',
    'Whether this node has a validated watchdog that works. Absent on a witness.',
    ({ protection }) => (protection === 'not needed (witness)' ? {} : protection.startsWith('protected')),
  ],
  ['holdfast_watchdog_armed', 'Whether the watchdog is armed.', ({ watchdog }) => watchdog.state === 'armed'],
  [
    'holdfast_watchdog_last_pet_timestamp_seconds',
    'Time of the last pet of the watchdog.',
    ({ watchdog: { lastPetAgoMs } }, nowMs) => (lastPetAgoMs === null ? {} : (nowMs - lastPetAgoMs) / 1_000),
  ],
  [
    'holdfast_watchdog_worst_lateness_seconds',
    'Longest delay of a pet since the agent started.',
    ({ watchdog }) => watchdog.worstLatenessMs / 1_000,
  ],
  ['holdfast_lease_seconds', 'Length of a new lease.', ({ lease }) => lease.leaseMs / 1_000],
  [
    'holdfast_lease_remaining_seconds',
    'Time until the lease ends if it is not renewed. A node with an armed watchdog is then reset.',
    ({ lease }) => lease.remainingMs / 1_000,
  ],
  [
    'holdfast_pulse_disk_reached',
    'Whether this node reaches the pulse disk that most nodes see. Absent if no node has one.',
    (status) => (status.pulseDisk === null ? {} : ownDisk(status)?.state === 'ok'),
  ],
  [
    'holdfast_pulse_disk_round_seconds',
    'Time that the last write to the pulse disk and the reading after it have taken.',
    (status) => {
      const tookMs = ownDisk(status)?.tookMs ?? null;
      return tookMs === null ? {} : tookMs / 1_000;
    },
  ],

  [
    'holdfast_fence_devices_usable',
    'Whether this node could use each fence device now: it is validated, and answers.',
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
    'Storages and networks of virtual machines that this node has been unable to use for half a minute.',
    ({ lostSupplies, local }) => lostSupplies.filter(({ node }) => node === local.name).length,
  ],
  [
    'holdfast_loss_homeless_resources',
    'Resources that no other node could take if this node failed now.',
    ({ losses }) => Object.fromEntries(losses.map(({ node, nowhere }) => [node, nowhere.length])),
    'node',
  ],
  [
    'holdfast_loss_cramped_resources',
    'Resources that would find too little memory elsewhere if this node failed now.',
    ({ losses }) => Object.fromEntries(losses.map(({ node, lackingMemory }) => [node, lackingMemory.length])),
    'node',
  ],

  // Events since the agent started. The sum over all nodes is right, because each event is counted on one of them.
  [
    'holdfast_operations_total',
    'Operations on resources that ended on this node.',
    ({ counts }) => counts.operations,
    'operation',
  ],
  [
    'holdfast_operation_failures_total',
    'Operations on resources that failed on this node.',
    ({ counts }) => counts.failures,
    'operation',
  ],
  [
    'holdfast_resource_transitions_total',
    'Decisions of this node, as the leader, to put a resource into this state.',
    ({ counts }) => counts.transitions,
    'state',
  ],
  [
    'holdfast_fences_total',
    'Nodes that this node, as the leader, declared fenced, by the proof: takeover time, reboot, word of the operator, or fence device.',
    ({ counts }) => counts.fences,
    'proof',
  ],
];

export function metricsText(status: StatusSummary, nowMs: number = Date.now()): string {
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

function ownDisk({ pulseDisk, local }: StatusSummary): NodeHeartbeatDisk | undefined {
  return pulseDisk?.nodes.find(({ node }) => node === local.name);
}

function escaped(labelValue: string): string {
  return labelValue.replace(/[\\"]/g, '\\$&').replaceAll('\n', '\\n');
}
