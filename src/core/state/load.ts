/** Measured load. Nodes report it with their heartbeats, and placement uses it. It is not replicated. */

export const bytesPerMiB = 1024 * 1024;

/** The huge pages of one size. */
export interface HugePagePool {
  readonly pageKiB: number;
  /** It serves the VMs that name no size. */
  readonly isDefault: boolean;
  readonly bytes: number;
  readonly freeBytes: number;
  /** The kernel or a libvirt hook may add pages when a VM starts. */
  readonly canGrow: boolean;
}

export interface NodeLoad {
  /** Total capacity of the node. */
  readonly cpus: number;
  readonly memoryBytes: number;
  /** In use, by managed resources or anything else. */
  readonly usedCpus: number;
  readonly usedMemoryBytes: number;
  /** `usedMemoryBytes` includes them in full. Absent if there are none. */
  readonly hugePages?: readonly HugePagePool[];
}

export interface ServiceLoad {
  /** Upper limits for the resource; 0 if unknown. */
  readonly maxCpus: number;
  readonly maxMemoryBytes: number;
  /** In use now. */
  readonly cpus: number;
  readonly memoryBytes: number;
}
