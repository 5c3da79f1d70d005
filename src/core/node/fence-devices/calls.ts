/** Sends one action to all fence devices of a level, and collects their answers. */

import { type FenceDevice, isHypervisor, type PowerAction, type PowerAnswer } from '../../state/fence-devices.js';
import type { Turn } from '../local-node.js';
import type { Call, Failure, PowerMemory, Round } from './memory.js';

/** The time limit for reading the power state. */
export const statusLimitMs = 20_000;
/** A BMC that shares the host's NIC is unreachable for up to 30 s after the power has changed, while the link comes back. */
export const linkOutageMs = 35_000;
/** The agent aborts a call at its limit. If it does not, the call counts as failed this much later. */
const overdueMs = 5_000;
const firstRetryMs = 5_000;
const longestRetryMs = 300_000;

export function send(
  { node, cluster: { power }, nowMs, effects }: Turn,
  action: PowerAction,
  devices: readonly FenceDevice[],
  limitMs: number,
): Round {
  const calls = devices.map((device): Call => ({ device, answer: null }));
  for (const call of calls) {
    const callId = ++power.calls;
    const { agent, parameters, nodeId } = call.device;
    // A VM is powered on only if it was running (power-on.ts). A server's failover must not wait for that reading.
    const readsFirst =
      action === 'off' && !isHypervisor(agent) && node.log.committed.nodes[nodeId]?.vmUuid !== undefined;
    power.unanswered.set(callId, call);
    effects.push({
      type: 'power',
      callId,
      device: { agent, parameters, ...(readsFirst && { readsFirst }) },
      action,
      limitMs,
    });
  }
  return { sentMs: nowMs, limitMs, calls };
}

export function onPowered(
  { unanswered, suspendedMs }: PowerMemory,
  callId: number,
  answer: PowerAnswer,
  nowMs: number,
): void {
  const call = unanswered.get(callId);
  if (call !== undefined) call.answer = answer;
  if (call !== undefined && 'power' in answer && answer.power === 'suspended')
    suspendedMs.set(call.device.nodeId, nowMs);
  unanswered.delete(callId);
}

/** Returns the devices that have not reported the wanted state; null while an answer is outstanding. */
export function failuresOf({ sentMs, limitMs, calls }: Round, wanted: 'on' | 'off', nowMs: number): Failure[] | null {
  if (nowMs - sentMs < limitMs + overdueMs && calls.some(({ answer }) => answer === null)) return null;
  return calls.flatMap(({ device, answer }): Failure[] => {
    if (answer === null) return [{ device, problem: 'is not responding: check the network path to it' }];
    if ('problem' in answer) return [{ device, problem: answer.problem }];
    return answer.power === wanted ? [] : [{ device, problem: null, power: answer.power }];
  });
}

/** Returns the failure as a clause that begins with the id of the device. */
export function describe({ device, problem, power }: Failure): string {
  return `${device.id} ${problem ?? `reports that the node is ${power}`}`;
}

/** Returns the delay after all levels have failed this many times. */
export function retryPauseMs(failedPasses: number): number {
  return Math.min(longestRetryMs, firstRetryMs * 2 ** (failedPasses - 1));
}
