/** Measured load. Nodes report it with their heartbeats, and placement uses it. It is not replicated. */

export interface NodeLoad {
  /** Total capacity of the node. */
  readonly cpus: number;
  readonly memoryBytes: number;
  /** In use, by managed resources or anything else. */
  readonly usedCpus: number;
  readonly usedMemoryBytes: number;
}

export interface ServiceLoad {
  /** Upper limits for the resource; 0 if unknown. */
  readonly maxCpus: number;
  readonly maxMemoryBytes: number;
  /** In use now. */
  readonly cpus: number;
  readonly memoryBytes: number;
}
