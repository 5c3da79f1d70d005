/**
 * Gives the nodes of a random run fence devices, and adds device faults. The rest of the run is unchanged. Each node
 * has a validated BMC, and an unvalidated device that lies.
 */

import { blankRecord } from '../../core/log/log.js';
import type { DurableRecord } from '../../core/protocol/durable-record.js';
import { emptyState } from '../../core/state/cluster-state.js';
import type { FenceDevice } from '../../core/state/fence-devices.js';
import { protocolVersion } from '../../core/versions.js';
import type { TimedFault } from '../faults.js';
import { Random } from '../world/time.js';
import type { FuzzPlan } from './plan.js';

/** Keeps these draws independent of those of the plan and of the world. */
const powerSalt = 13 * 2 ** 32;
const deviceFaults = ['silent', 'refuses', 'slow', 'very-slow', 'shared-nic'] as const;
/** The nodes that get devices, including the spares. */
const mostNodes = 9;

export function withFenceDevices(plan: FuzzPlan): FuzzPlan {
  const random = new Random(plan.seed + powerSalt);
  const fromMs = plan.faults[0]?.atMs ?? 0;
  const added: TimedFault[] = [];
  const count = random.int(0, 4);
  for (let i = 0; i < count; i++) {
    const { nodeId: node } = random.pick(plan.nodes) ?? { nodeId: 1 };
    const atMs = random.int(fromMs, Math.max(fromMs, plan.faultsEndMs));
    const lastsMs = random.int(2_000, 3 * plan.fenceBoundMs);
    const how = random.pick(deviceFaults) ?? 'silent';
    added.push(
      { atMs, fault: { kind: 'bmc', node, how } },
      { atMs: atMs + lastsMs, fault: { kind: 'bmc', node, how: 'works' } },
    );
    if (random.chance(0.3)) added.push(...test(node, atMs, random));
  }
  const faults = [...plan.faults, ...added].filter(({ atMs }) => atMs < plan.faultsEndMs);
  return { ...plan, hasFenceDevices: true, faults: faults.sort((a, b) => a.atMs - b.atMs) };
}

/** A user evacuates a node and validates its devices. */
function test(node: number, atMs: number, random: Random): TimedFault[] {
  const maintain = (enabled: boolean): TimedFault['fault'] => ({
    kind: 'ask',
    node,
    command: { type: 'node-maintenance', nodeId: node, enabled },
  });
  const emptyMs = atMs + random.int(3_000, 20_000);
  return [
    { atMs, fault: maintain(true) },
    { atMs: emptyMs, fault: { kind: 'test-bmc', node } },
    { atMs: emptyMs + random.int(10_000, 40_000), fault: maintain(false) },
  ];
}

/** Returns what all nodes have stored at the beginning. Without hypervisors, it is a log of release 0.1.0, which has no version. */
export function recordWithDevices(areHypervisors = false): DurableRecord {
  const devices = Array.from({ length: mostNodes }, (_, i) => i + 1).flatMap((nodeId): FenceDevice[] => {
    const agent = areHypervisors ? 'libvirt' : 'fence_ipmilan';
    const common = { nodeId, agent, problem: '' };
    return [
      { ...common, id: `node${nodeId}/1`, level: 1, parameters: { ip: 'liar' }, machine: null },
      { ...common, id: `node${nodeId}/2`, level: 2, parameters: { ip: `node${nodeId}` }, machine: `machine${nodeId}` },
    ];
  });
  const fenceDevices = Object.fromEntries(devices.map((device) => [device.id, device]));
  const state = { ...emptyState(), fenceDevices, ...(areHypervisors && { clusterVersion: protocolVersion }) };
  return { ...blankRecord(false), valid: true, snapshot: { index: 1, state }, commitIndex: 1 };
}
