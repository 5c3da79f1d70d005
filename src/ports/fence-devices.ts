/** Fence devices: BMCs, PDU outlets and hypervisors that control the power of nodes (§2.7). */

import type { FenceDevice, PowerAction, PowerAnswer, PowerTarget } from '../core/state/fence-devices.js';

export type { PowerAction, PowerAnswer, PowerTarget };
export type PoweredBy = Pick<FenceDevice, 'agent' | 'parameters'>;

export interface ExaminedDevice {
  /** The parameters that the user has typed, with the defaults that are needed. */
  readonly parameters: Readonly<Record<string, string>>;
  /** Sentences. */
  readonly warnings: readonly string[];
}

export interface FenceDevices {
  /** Validates the user's input, without contacting the device. Rejects with HF_ARGUMENT or HF_AGENT. */
  examine(device: PoweredBy): Promise<ExaminedDevice>;
  /** Never rejects. After `limitMs`, it gives up and sends nothing more to the device. */
  run(device: PowerTarget, action: PowerAction, limitMs: number): Promise<PowerAnswer>;
}
