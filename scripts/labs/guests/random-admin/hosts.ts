/** What the random administrator needs of a cluster, real or simulated. Nodes are numbered from 1. */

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
}

export interface Hosts {
  readonly nodes: readonly number[];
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
  /** These three return as soon as the fault has begun. */
  restartAgent(node: number, isKilled: boolean): Promise<void>;
  reboot(node: number): Promise<void>;
  powerOff(node: number): Promise<void>;
  /** Waits until the node is up, after any of them. */
  boot(node: number): Promise<void>;
}

/** The parts of a definition that the administrator changes. */
export interface Facts {
  readonly uuid: string;
  readonly name: string;
  readonly memoryKiB: number;
  readonly vda: string | null;
  readonly vdb: string | null;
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
    vda: fileOf('vda'),
    vdb: fileOf('vdb'),
  };
}

export function diskXml(file: string, target: string): string {
  const driver = "<driver name='qemu' type='qcow2' cache='none' error_policy='stop' rerror_policy='stop'/>";
  return `<disk type='file' device='disk'>${driver}<source file='${file}'/><target dev='${target}' bus='virtio'/></disk>`;
}
