/** What the storage scenario needs besides a cluster. `npm run guests` and `npm run hosts` provide it. */

import type { Cluster } from '../runner/cluster.js';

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
  readonly lab: Cluster;
  readonly volumes: readonly Volume[];
  readonly observer: Observer;
  /** How long a start, a migration or a boot may take. Holdfast's own waits are added to it. */
  readonly patienceMs: number;
  /** Drops all packets between these nodes and the storage, until `heal`. They still reach each other. */
  cutStorage(nodes: readonly number[]): Promise<void>;
  beforePowerLoss?(node: number): Promise<void>;
  afterPowerLoss?(node: number): Promise<void>;
  afterBoot?(node: number): Promise<void>;
}
