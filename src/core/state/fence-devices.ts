/** Fence devices switch the power of a node's machine (§2.7). The log has these records of them. */

/** A BMC or an outlet, and how to reach it. */
export interface FenceDevice {
  /** `NODE/NUMBER`, for instance `node3/1`. */
  readonly id: string;
  readonly nodeId: number;
  /** The devices of the lowest level are used first. All devices of a level switch the machine off together. */
  readonly level: number;
  /** The fence agent, for instance `fence_ipmilan`. */
  readonly agent: string;
  readonly parameters: Readonly<Record<string, string>>;
  /** The machine that it was seen to switch off and on, as in its boot ids; null: what it says proves nothing. */
  readonly machine: string | null;
  /** The reason why it proves nothing, as a clause about "it"; empty if it was never validated. */
  readonly problem: string;
}

/** The machine of a node is switched off and on again. The log has this, so that a new leader can finish it. */
export interface PowerCycle {
  /** The boot that is to end. No later one may be switched off. */
  readonly bootId: string;
  /** `undo`: like `on`, but a power-off has failed or may still land, so the return of the node does not end the cycle at once. */
  readonly phase: 'off' | 'on' | 'undo';
  /** The level that an operator validates; null: the node is lost, and its services wait for this. */
  readonly testedLevel: number | null;
}

/** The record of a device in the log before it is judged. */
export type DeviceSettings = Omit<FenceDevice, 'machine' | 'problem'>;

/** The next step of a power cycle. `done` ends it. */
export interface PowerStep extends Omit<PowerCycle, 'phase'> {
  readonly nodeId: number;
  readonly phase: PowerCycle['phase'] | 'done';
}

export type PowerAction = 'on' | 'off' | 'status';

/**
 * The state that a device has read back after an action. With a problem, nothing is known: the machine may have been switched all the
 * same. The problem is a clause about the device, with its remedy.
 */
export type PowerAnswer = { readonly power: 'on' | 'off' } | { readonly problem: string };

interface Devices {
  readonly fenceDevices?: Readonly<Record<string, FenceDevice>>;
}

/** Returns the part of a boot id that names the machine, see `isSameMachine`; null if it names none. */
export function machineOf(bootId: string): string | null {
  return bootId.slice(0, Math.max(0, bootId.indexOf('.'))) || null;
}

/** Returns the devices of a node, those of the lowest level first. */
export function devicesOf({ fenceDevices = {} }: Devices, nodeId: number): FenceDevice[] {
  const devices = Object.values(fenceDevices).filter((device) => device.nodeId === nodeId);
  return devices.sort((a, b) => a.level - b.level || (a.id < b.id ? -1 : 1));
}

/** Returns the devices of a node by level, the lowest first. */
export function levelsOf(state: Devices, nodeId: number): FenceDevice[][] {
  const levels = new Map<number, FenceDevice[]>();
  for (const device of devicesOf(state, nodeId))
    levels.set(device.level, [...(levels.get(device.level) ?? []), device]);
  return [...levels.values()];
}

/** Returns the levels of devices whose word proves that this boot of the node is off. */
export function provingLevels(state: Devices, nodeId: number, bootId: string): FenceDevice[][] {
  const machine = machineOf(bootId);
  return levelsOf(state, nodeId).filter((devices) =>
    devices.every((each) => each.machine !== null && each.machine === machine),
  );
}

/** Parameters that do not decide which machine a device switches. */
const credentials: ReadonlySet<string> = new Set(['username', 'login', 'password', 'passwd', 'cipher', 'privlvl']);

/** True if the changed device switches the same machine as before, so that it need not be validated again. */
export function switchesTheSame(
  old: FenceDevice,
  device: Pick<FenceDevice, 'nodeId' | 'level' | 'agent' | 'parameters'>,
): boolean {
  const names = new Set([...Object.keys(old.parameters), ...Object.keys(device.parameters)]);
  const isSame = (name: string): boolean => credentials.has(name) || old.parameters[name] === device.parameters[name];
  const { nodeId, level, agent } = device;
  return old.nodeId === nodeId && old.level === level && old.agent === agent && [...names].every(isSame);
}
