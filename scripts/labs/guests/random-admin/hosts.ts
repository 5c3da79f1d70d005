/** What the random administrator needs of a cluster, real or simulated. Nodes are numbered from 1. */

import type { CheckReport } from '../../../../src/control/resource-check.js';
import type { Preview } from '../../../../src/core/explain/preview.js';
import { childOf, devicesOf } from '../../../../src/host/drivers/libvirt/domain.js';
import { parseXml } from '../../../../src/host/os/xml.js';
import type { StatusReport } from '../../../../src/status/report.js';

/** What is on a node, read without asking Holdfast or libvirt. */
export interface HostView {
  /** The XML of the persistent domains. */
  readonly defined: readonly string[];
  /** The names of those with the autostart flag. */
  readonly autostart: readonly string[];
  /** The live XML of the domains whose CPUs run. */
  readonly running: readonly string[];
  /** The UUID of each QEMU process, paused or not. */
  readonly processes: readonly string[];
  /** libvirt's records of snapshots, as `DOMAIN/SNAPSHOT`. */
  readonly snapshots: readonly string[];
}

export const obstructions = ['ssh stopped', 'ports closed', 'serial device missing'] as const;
export type Obstruction = (typeof obstructions)[number];

/** What only hosts with a real libvirt offer. */
export interface RealHosts {
  /** Writes a file that all nodes see, and returns its path. */
  share(name: string, content: string): string;
  /** Returns the path of an empty medium or qcow2 disk, on shared storage or the node's own; null if the node is off. */
  createImage(node: number, name: string, isShared: boolean): Promise<string | null>;
  check(node: number, sid: string): Promise<CheckReport>;
  /** Returns null if the change is refused. */
  preview(node: number, path: string, body: object): Promise<Preview | null>;
  /** Returns the XML of a disk that is a volume of a pool, and of a serial device, both of which every node has. */
  createDevices(name: string): Promise<string>;
  /** Keeps VMs from arriving on the node, at least some. Returns what repairs it. */
  obstruct(node: number, how: Obstruction): Promise<() => Promise<unknown>>;
  /** Counts a kind of forecast that was compared with libvirt. */
  count(kind: string): void;
}

export interface Hosts {
  readonly nodes: readonly number[];
  readonly real?: RealHosts;
  nowMs(): number;
  sleep(ms: number): Promise<void>;
  /** A node that is off has nothing. */
  view(node: number): HostView;
  /** The definitions that the node's agent has reported as discarded. */
  discarded(node: number): readonly string[];
  /** Returns the path of a new disk image on shared storage. Its guest shuts down when it is asked to. */
  createDisk(name: string): Promise<string>;
  /** Returns the output, or null if virsh has failed. */
  virsh(node: number, ...args: readonly string[]): Promise<string | null>;
  define(node: number, xml: string): Promise<boolean>;
  /** Asks an agent for a change. Returns false if it was refused. */
  change(node: number, path: string, body: object): Promise<boolean>;
  status(node: number): Promise<StatusReport | null>;
  /** What `holdfast config --definition` prints. */
  definition(node: number, sid: string): Promise<string | null>;
  /** The size with which the cluster counts a resource. */
  size(node: number, sid: string): Promise<Size | null>;
  /** These three return as soon as the fault has begun. */
  restartAgent(node: number, isKilled: boolean): Promise<void>;
  reboot(node: number): Promise<void>;
  powerOff(node: number): Promise<void>;
  /** Waits until the node is up, after any of them. */
  boot(node: number): Promise<void>;
}

export interface Size {
  readonly cpus: number;
  readonly memoryMiB: number;
}

export const mediumDrive = 'hda';

/** The parts of a definition that the administrator changes. */
export interface Facts {
  readonly uuid: string;
  readonly name: string;
  readonly memoryKiB: number;
  readonly cpus: number;
  readonly vda: string | null;
  readonly vdb: string | null;
  readonly medium: string | null;
}

export function factsOf(xml: string): Facts {
  const root = parseXml(xml);
  const text = (name: string): string => childOf(root, name)?.text.trim() ?? '';
  const fileOf = (target: string): string | null => {
    const disk = devicesOf(root).find((each) => childOf(each, 'target')?.attributes.get('dev') === target);
    return childOf(disk, 'source')?.attributes.get('file') ?? null;
  };
  return {
    uuid: text('uuid'),
    name: text('name'),
    memoryKiB: Number(text('memory')),
    cpus: Number(text('vcpu')) || 1,
    vda: fileOf('vda'),
    vdb: fileOf('vdb'),
    medium: fileOf(mediumDrive),
  };
}

/** Returns the files of a VM's disks and media. */
export function filesOf(xml: string): string[] {
  const disks = devicesOf(parseXml(xml)).filter(({ name }) => name === 'disk');
  return disks.flatMap((disk) => childOf(disk, 'source')?.attributes.get('file') ?? []);
}

export function writableOf(xml: string): string[] {
  return filesOf(xml).filter((file) => file !== factsOf(xml).medium);
}

export function diskXml(file: string, target: string): string {
  const driver = "<driver name='qemu' type='qcow2' cache='none' error_policy='stop' rerror_policy='stop'/>";
  return `<disk type='file' device='disk'>${driver}<source file='${file}'/><target dev='${target}' bus='virtio'/></disk>`;
}
