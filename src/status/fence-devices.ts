/** Describes the fence devices for the status and its warnings. */

import { type Budget, estimatedLeaseMs } from '../core/fencing/budget.js';
import { neededSilenceMs } from '../core/fencing/takeover.js';
import { pulseMs } from '../core/links/links.js';
import { leastLimitMs } from '../core/manager/fence-devices.js';
import { deviceProblems } from '../core/node/fence-devices/checks.js';
import { requiredSilenceMs } from '../core/node/fence-devices/hearing.js';
import type { ClusterPart, LocalNode } from '../core/node/local-node.js';
import { problem } from '../core/problem.js';
import { isDeviceSecret } from '../core/secrets.js';
import type { NodeRecord } from '../core/state/cluster-state.js';
import { hasDevice, nodeName } from '../core/state/electorate.js';
import { type FenceDevice, machineOf, provingLevels } from '../core/state/fence-devices.js';
import { list } from '../core/text.js';
import { deviceWaitMs, newRingMs } from './quorum-device.js';
import { withMarkedRemedy } from './remedies.js';
import type { FenceDeviceStatus, TimingLine } from './report.js';
import type { Found } from './warnings/found.js';

export function fenceDeviceStatus({ log }: LocalNode, cluster: ClusterPart | null): FenceDeviceStatus[] {
  const { fenceDevices = {}, nodes } = log.committed;
  const failures = cluster === null ? [] : failuresOf(cluster);
  return Object.values(fenceDevices)
    .sort((a, b) => a.nodeId - b.nodeId || a.level - b.level || (a.id < b.id ? -1 : 1))
    .map((device) => {
      const record = nodes[device.nodeId];
      return {
        id: device.id,
        node: record?.name ?? `node id ${device.nodeId}`,
        level: device.level,
        agent: device.agent,
        parameters: shownParameters(device),
        ...verdictOn(device, record?.bootId ?? ''),
        failures: failures.flatMap(({ id, node, problem }) => (id === device.id ? { node, problem } : [])),
      };
    });
}

function verdictOn({ machine, problem }: FenceDevice, bootId: string): Pick<FenceDeviceStatus, 'state' | 'problem'> {
  if (machine === null) return problem === '' ? { state: 'new', problem: null } : { state: 'doubted', problem };
  if (machine === machineOf(bootId)) return { state: 'validated', problem: null };
  return { state: 'doubted', problem: 'it was validated for the previous host with this node id' };
}

function shownParameters({ parameters }: FenceDevice): Record<string, string | null> {
  return Object.fromEntries(
    Object.entries(parameters).map(([name, value]) => [name, isDeviceSecret(name, value) ? null : value]),
  );
}

function failuresOf(cluster: ClusterPart): { readonly id: string; readonly node: string; readonly problem: string }[] {
  const { selfId, peers, electorate } = cluster;
  const others = [...peers.values()].flatMap(({ nodeId, load }) =>
    nodeId === selfId ? [] : (load?.fenceProblems ?? []).map((each) => ({ ...each, nodeId })),
  );
  const own = deviceProblems(cluster).map((each) => ({ ...each, nodeId: selfId }));
  return [...own, ...others].map(({ nodeId, ...each }) => ({ ...each, node: nodeName(electorate, nodeId) }));
}

export function unvalidatedDeviceWarning(devices: readonly FenceDeviceStatus[]): Found | null {
  const untried = devices.filter(({ state }) => state === 'new');
  const nodes = [...new Set(untried.map(({ node }) => node))];
  if (nodes.length === 0) return null;
  const cause = `the fence devices of ${list(nodes)} are not used, because they have not been validated`;
  const remedy = `run 'holdfast fence validate ${nodes.length === 1 ? nodes[0] : '--all'}'`;
  return { ...problem(cause, remedy), subjects: untried.map(({ id }) => id) };
}

export function failedDeviceWarnings(devices: readonly FenceDeviceStatus[]): Found[] {
  return devices.flatMap(({ id, node, problem: doubt, failures }) => {
    const [first] = failures;
    const users = list(failures.map((each) => each.node));
    const remedy = `fix that, then run 'holdfast fence validate ${node}'`;
    const found = [
      doubt !== null && problem(`the fence device ${id} is not used, because ${doubt}`, remedy),
      first && withMarkedRemedy(`${users} cannot use the fence device ${id}, because it ${first.problem}`),
    ];
    return found.flatMap((each) => (each ? { ...each, subjects: [id] } : []));
  });
}

/** The power state is read twice, and the result must be committed. */
const proofMs = 2_000;

/** The bound and the silence are those in force, unless others are being considered. */
function powerTimes(
  node: LocalNode,
  cluster: ClusterPart,
  { fenceBoundMs }: Pick<Budget, 'fenceBoundMs'> = cluster.times.budget,
  silenceMs = requiredSilenceMs(node, cluster),
) {
  const [ringMs, waitMs] = [newRingMs(cluster), deviceWaitMs(cluster)];
  // With a quorum device, the silence counts only from its vote.
  const isFromVote = hasDevice(cluster.electorate);
  const powerOffMs = isFromVote ? ringMs + Math.max(silenceMs, waitMs) : Math.max(silenceMs, ringMs);
  const [end, endMs] =
    waitMs > 0
      ? (['takeover wait', neededSilenceMs(cluster.electorate, fenceBoundMs)] as const)
      : (['lease', estimatedLeaseMs(cluster.times.budgetInput, fenceBoundMs)] as const);
  // The lease counts from the last grant, which may be a pulse older than the loss.
  const isTooLate = pulseMs + powerOffMs - (isFromVote ? ringMs : 0) > endMs - leastLimitMs;
  return { silenceMs, ringMs, waitMs, isFromVote, powerOffMs, end, endMs, isTooLate };
}

function hasValidatedDevice(node: LocalNode, cluster: ClusterPart): boolean {
  return fenceDeviceStatus(node, cluster).some(({ state }) => state === 'validated');
}

/** True if a lost node may be about to self-fence before its validated devices are due to power it off. */
export function outrunsDevices(node: LocalNode, cluster: ClusterPart, budget: Budget, silenceMs: number): boolean {
  return powerTimes(node, cluster, budget, silenceMs).isTooLate && hasValidatedDevice(node, cluster);
}

/** Returns the silence after which a node that runs resources may be powered off; null if no device would do that. */
export function poweredOffAfterMs(node: LocalNode, cluster: ClusterPart): number | null {
  const { powerOffMs, isTooLate } = powerTimes(node, cluster);
  return hasValidatedDevice(node, cluster) && !isTooLate ? powerOffMs : null;
}

/** See `fenceDeviceMs` in `FailoverTimes`. */
export function powerFencingMs(node: LocalNode, cluster: ClusterPart, record: NodeRecord): number | null {
  const levels = provingLevels(node.log.committed, record.nodeId, record.bootId);
  const failing = levels.length === 0 ? [] : failuresOf(cluster).map(({ id }) => id);
  if (!levels.some((devices) => devices.every(({ id }) => !failing.includes(id)))) return null;
  const { powerOffMs, isTooLate } = powerTimes(node, cluster, record);
  return isTooLate && !record.unprotected ? null : powerOffMs + proofMs;
}

/** Returns the timing lines for power fencing; none if this cluster has no validated device. */
export function fenceTimes(node: LocalNode, cluster: ClusterPart): TimingLine[] {
  if (!hasValidatedDevice(node, cluster)) return [];
  const { silenceMs, ringMs, waitMs, isFromVote, powerOffMs, end, endMs, isTooLate } = powerTimes(node, cluster);
  const source = isFromVote
    ? `the vote of the quorum device (${ringMs}) + the larger of fence-silence (${silenceMs}) and the wait for a new view (${waitMs})`
    : `the larger of fence-silence (${silenceMs}) and token + consensus (${ringMs})`;
  const only = isTooLate ? `; only for nodes without an armed watchdog, since the ${end} (${endMs}) ends too soon` : '';
  return [
    {
      name: 'fence device: switched off',
      valueMs: powerOffMs,
      source: `${source}, after a lost node's last sign of life${only}`,
    },
    {
      name: 'fence device: takeover',
      valueMs: powerOffMs + proofMs,
      source: `+ ${proofMs}, plus the time that the device takes; if it fails, the takeover wait applies${only}`,
    },
  ];
}
