/** What the storage scenario needs from a lab. `npm run guests` and `npm run hosts` implement it. */

import type { Agents } from '../agents.js';

export const volumeBytes = 32 * 1024 * 1024;

/** A raw disk on one kind of shared storage. Each gets one VM. */
export interface Volume {
  /** The name of the VM, and of its column in the results, such as `nfs4`. */
  readonly name: string;
  /** The `type` of libvirt's `<disk>`. */
  readonly type: 'file' | 'block' | 'network';
  /** Its `<source>`, and `<auth>` if it needs one. */
  readonly source: string;
  /** Creates the volume with `volumeBytes`: `bootSector`, then only zeros. Replaces one that exists. */
  create(bootSector: Buffer): Promise<void>;
  /** Returns its first `bytes`, read on the storage server and not through a node. */
  read(bytes: number): Promise<Buffer>;
}

/** Where the VMs' serial ports send UDP datagrams. Neither `isolate` nor `cutStorage` may block them. */
export interface Observer {
  /** An address of the lab that all nodes reach. The last byte of a node's own address there is its number. */
  readonly address: string;
  /** Runs the command that follows it in the network namespace with that address, such as `nsenter --net -t 123`. */
  readonly enter: readonly string[];
}

/** Three or more nodes, called node1, node2, ..., that form a cluster and can migrate VMs. */
export interface StorageCluster {
  readonly agents: Agents;
  readonly volumes: readonly Volume[];
  readonly observer: Observer;
  /** How long a start, a migration or a boot may take. Holdfast's own waits are added to it. */
  readonly patienceMs: number;
  /** Runs a shell script on a node as root, and returns its output. Rejects if it fails. */
  shell(node: number, script: string): Promise<string>;
  /** Cuts the power. The node closes no connection. */
  powerOff(node: number): Promise<void>;
  /** Powers a node on unless it is on, and resolves when `shell` works there. */
  boot(node: number): Promise<void>;
  /** Runs `systemctl reboot`, and resolves when the old system has ended. */
  reboot(node: number): Promise<void>;
  /** Crashes the kernel. Absent if the nodes have none of their own. */
  panic?(node: number): Promise<void>;
  /** Drops all packets between this node and the others. It still reaches the storage. */
  isolate(node: number): Promise<void>;
  /** Drops all packets between these nodes and the storage. They still reach each other. */
  cutStorage(nodes: readonly number[]): Promise<void>;
  /** Ends `isolate` and `cutStorage`. */
  heal(): Promise<void>;
}
