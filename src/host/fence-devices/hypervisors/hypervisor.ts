/** What all hypervisors have in common as fence devices: the order of the commands that power a VM off or on. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { PowerAction, PowerReading } from '../../../core/state/fence-devices.js';
import type { Parameters } from '../agents.js';

/** Its message is a clause about the device, with the remedy. */
export class DeviceProblem extends Error {}

/** `saved`: the VM has no process, and its next start would resume it. */
export type VmState = 'running' | 'paused' | 'saved' | 'off';

export interface VmReading {
  readonly state: VmState;
  readonly host: string;
  /** See `PowerReading`. */
  readonly flaw?: string;
}

/** One VM, for the time of one action. The methods reject with a DeviceProblem, and send nothing after the deadline. */
export interface Vm {
  read(): Promise<VmReading>;
  /** Ends its process at once. */
  kill(found: VmReading): Promise<void>;
  discardSavedState(found: VmReading): Promise<void>;
  start(found: VmReading): Promise<void>;
  close?(): Promise<void>;
}

export interface Hypervisor {
  /** Returns the parameters as they are stored. @throws HF_AGENT */
  examine(typed: Parameters): Parameters;
  /** @param deadlineMs by `performance.now()` */
  open(parameters: Parameters, deadlineMs: number): Promise<Vm>;
}

const powerOf = { running: 'on', paused: 'suspended', saved: 'suspended', off: 'off' } as const;
export const pollMs = 300;

/** Returns the state that was read last. Only a reading proves anything: a hypervisor may accept a command, and fail later. */
export async function perform(vm: Vm, action: PowerAction): Promise<PowerReading> {
  let found = await vm.read();
  if (action === 'off') found = await powerOff(vm, found);
  // Starting a VM that is paused or saved would resume it.
  else if (action === 'on' && found.state === 'off') found = await change(vm, found, () => vm.start(found));
  return { power: powerOf[found.state], host: found.host, ...(found.flaw !== undefined && { flaw: found.flaw }) };
}

/** A VM that was being saved may be saved by the time that it is killed, so each state gets its own command. */
async function powerOff(vm: Vm, found: VmReading): Promise<VmReading> {
  if (found.state === 'off') return found;
  const command = () => (found.state === 'saved' ? vm.discardSavedState(found) : vm.kill(found));
  return powerOff(vm, await change(vm, found, command));
}

/** Resolves when the state has changed. A command that was refused counts only if it has not. */
async function change(vm: Vm, before: VmReading, command: () => Promise<void>): Promise<VmReading> {
  const refusal = await command().then(
    () => null,
    (error: unknown) => ({ error }),
  );
  for (;;) {
    const found = await vm.read();
    if (found.state !== before.state || found.host !== before.host) return found;
    if (refusal !== null) throw refusal.error;
    await sleep(pollMs);
  }
}

/** @throws DeviceProblem if the time is over */
export function timeLeftMs(deadlineMs: number): number {
  const leftMs = Math.floor(deadlineMs - performance.now());
  if (leftMs <= 0) throw new DeviceProblem('did not finish in time: check the load on the hypervisor, and its log');
  return leftMs;
}
