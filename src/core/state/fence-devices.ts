/** Fence devices control a node's power (§2.7). These are their records in the log. */

/** A BMC, a PDU outlet or the hypervisor of a node that is a VM, and how to reach it. */
export interface FenceDevice {
  /** `NODE/NUMBER`, for instance `node3/1`. */
  readonly id: string;
  readonly nodeId: number;
  /** The devices of the lowest level are used first. All devices of a level power the node off together. */
  readonly level: number;
  /** The fence agent, for instance `fence_ipmilan`, or one of `hypervisorAgents`. */
  readonly agent: string;
  readonly parameters: Readonly<Record<string, string>>;
  /**
   * The machine id of the host that it was seen to power-cycle, as in its boot ids; null if its answers prove nothing.
   */
  readonly machine: string | null;
  /** The reason why it proves nothing, as a clause about "it"; empty if it was never validated. */
  readonly problem: string;
}

/** A node is powered off and on again. The log records this, so that a new leader can finish it. */
export interface PowerCycle {
  /** The boot to be ended. No later one may be powered off. */
  readonly bootId: string;
  /** `undo`: like `on`, but a power-off has failed or may still land, so the return of the node does not end the cycle at once. */
  readonly phase: 'off' | 'on' | 'undo';
  /** The level that an operator is validating; null if the node is lost, and its resources are waiting for this. */
  readonly testedLevel: number | null;
}

/** A device's record in the log, without the result of its validation. */
export type DeviceSettings = Omit<FenceDevice, 'machine' | 'problem'>;

/** The next step of a power cycle. `done` ends it. */
export interface PowerStep extends Omit<PowerCycle, 'phase'> {
  readonly nodeId: number;
  readonly phase: PowerCycle['phase'] | 'done';
}

export type PowerAction = 'on' | 'off' | 'status';

/** `suspended`: a VM that is paused or saved. It runs nothing now, and its boot has not ended. */
export type PowerState = 'on' | 'off' | 'suspended';

export interface PowerTarget extends Pick<FenceDevice, 'agent' | 'parameters'> {
  /** The power state is read before the command. A fence agent's exit status does not tell whether it had to act. */
  readonly readsFirst?: true;
}

export interface PowerReading {
  readonly power: PowerState;
  /** The reading just before a power-off, if one was asked for, was `on`. */
  readonly wasOn?: true;
  /** The host that a hypervisor has the VM on. */
  readonly host?: string;
  /** Why the next power cycle would fail, although this reading is true. A clause about the device, with its remedy. */
  readonly flaw?: string;
}

/**
 * The state that a device has read back after an action. With a problem, nothing is known: the action may still have
 * taken effect. The problem is a clause about the device, with its remedy.
 */
export type PowerAnswer = PowerReading | { readonly problem: string };

/** The devices that can tell a suspended node from one that is off. They never power a suspended node on. */
export const hypervisorAgents = ['libvirt', 'proxmox-ve'] as const;
export type HypervisorAgent = (typeof hypervisorAgents)[number];

export function isHypervisor(agent: string): agent is HypervisorAgent {
  return hypervisorAgents.some((each) => each === agent);
}

interface Devices {
  readonly fenceDevices?: Readonly<Record<string, FenceDevice>>;
}

/** Returns the machine id in a boot id, see `isSameHost`; null if it has none. */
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

/** Returns the levels of devices whose report proves that this boot of the node is off. */
export function provingLevels(state: Devices, nodeId: number, bootId: string): FenceDevice[][] {
  const machine = machineOf(bootId);
  return levelsOf(state, nodeId).filter((devices) =>
    devices.every((each) => each.machine !== null && each.machine === machine),
  );
}

/** Returns the validated hypervisors of this boot of the node. */
export function hypervisorsOf(state: Devices, nodeId: number, bootId: string): FenceDevice[] {
  return provingLevels(state, nodeId, bootId)
    .flat()
    .filter(({ agent }) => isHypervisor(agent));
}

/** Parameters that do not affect which host a device controls. */
const credentials: ReadonlySet<string> = new Set([
  ...['username', 'login', 'password', 'passwd', 'cipher', 'privlvl'],
  ...['private_key', 'known_hosts', 'fingerprint', 'certificate'],
]);

/** True if the changed device controls the same host as before, so that it need not be validated again. */
export function controlsSameHost(
  old: FenceDevice,
  device: Pick<FenceDevice, 'nodeId' | 'level' | 'agent' | 'parameters'>,
): boolean {
  const names = new Set([...Object.keys(old.parameters), ...Object.keys(device.parameters)]);
  const isSame = (name: string): boolean => credentials.has(name) || old.parameters[name] === device.parameters[name];
  const { nodeId, level, agent } = device;
  return old.nodeId === nodeId && old.level === level && old.agent === agent && [...names].every(isSame);
}

/** The parameters that together identify a device's target, each with its old name. */
const addresses = [
  ['ip', 'ipaddr'],
  ['ipport'],
  ['plug', 'port'],
  ['systems_uri', 'systems-uri'],
  ['target'],
  ['uuid'],
];

export function addressOf(parameters: DeviceSettings['parameters']): string {
  return JSON.stringify(addresses.map((names) => names.map((name) => parameters[name] ?? '').join('')));
}
