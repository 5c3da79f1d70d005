/** Asks the fence devices for the power state now, for `holdfast fence check`. */

import { HoldfastError } from '../core/errors.js';
import { misreading } from '../core/node/fence-devices/checks.js';
import { isInView } from '../core/node/members.js';
import type { FenceDevice, PowerState } from '../core/state/fence-devices.js';
import type { ControlledAgent } from './controlled-agent.js';
import { knownNode } from './known-nodes.js';

export interface CheckedDevice {
  readonly id: string;
  readonly node: string;
  /** Null if the device has not answered. */
  readonly power: PowerState | null;
  /** The host that the node's VM is on. Absent unless the device is a hypervisor. */
  readonly host?: string;
  /** A clause about the device; null if it works. */
  readonly problem: string | null;
}

/** A working device needs a fraction of this. */
const answerMs = 10_000;
/** Each call is a process. */
const atOnce = 16;

/**
 * @param node only its devices; null for all
 * @param isLocal the other nodes are not told to check too, so nothing enters the log
 */
export async function checkFenceDevices(
  agent: ControlledAgent,
  node: string | null,
  isLocal = false,
): Promise<CheckedDevice[]> {
  const state = agent.node.log.committed;
  const nodeId = node === null ? null : knownNode(state, node).nodeId;
  const devices = Object.values(state.fenceDevices ?? {}).filter((each) => nodeId === null || each.nodeId === nodeId);
  const checked: CheckedDevice[] = [];
  for (let at = 0; at < devices.length; at += atOnce)
    checked.push(...(await Promise.all(devices.slice(at, at + atOnce).map((device) => ask(agent, device)))));
  // The status shows what each node has found. Without a quorum, they check by their own schedule.
  if (devices.length > 0 && !isLocal) await agent.request({ type: 'fence-devices-check' }, null).catch(ignoreRefusal);
  return checked.sort((a, b) => (a.id < b.id ? -1 : 1));
}

async function ask(
  { fenceDevices, node: { log, cluster } }: ControlledAgent,
  device: FenceDevice,
): Promise<CheckedDevice> {
  const { id, nodeId } = device;
  const node = log.committed.nodes[nodeId]?.name ?? `node id ${nodeId}`;
  const answer = await fenceDevices.run(device, 'status', answerMs);
  if ('problem' in answer) return { id, node, power: null, problem: answer.problem };
  const isWrong = answer.power === 'off' && cluster !== null && isInView(cluster, nodeId);
  const { power, host } = answer;
  return { id, node, power, ...(host !== undefined && { host }), problem: isWrong ? misreading(node) : null };
}

function ignoreRefusal(error: unknown): void {
  if (!(error instanceof HoldfastError)) throw error;
}
