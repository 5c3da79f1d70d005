/** The commands with which the leader advances a power cycle. */

import type { Command } from '../../state/cluster-state.js';
import type { FenceDevice, PowerCycle, PowerStep } from '../../state/fence-devices.js';

export function enterPhase(
  nodeId: number,
  { bootId, testedLevel }: PowerCycle,
  phase: PowerStep['phase'],
): Command & { type: 'node-power' } {
  return { type: 'node-power', nodeId, bootId, phase, testedLevel };
}

/**
 * Records that the devices are valid for a machine id, or, with a `machine` of null, why their answers prove nothing.
 */
export function judge(devices: readonly FenceDevice[], machine: string | null, problem: string): Command[] {
  return devices.length === 0
    ? []
    : [{ type: 'fence-device-judged', ids: devices.map(({ id }) => id), machine, problem }];
}
