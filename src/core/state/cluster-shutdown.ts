/** The shutdown of the whole cluster, as the log records it (§9). apply/cluster-shutdown.ts has its commands. */

export interface ShutdownSettings {
  /** Each node that was online at the request powers itself off at the end. Witnesses stay on. */
  readonly powersOff: boolean;
  /** The cluster starts again without an operator, once its nodes have rebooted. */
  readonly autoStart: boolean;
  /** Stops are forced so that they end within this time; null if each may take its own timeout. */
  readonly deadlineS: number | null;
  /** In the next start, a resource waits this long for its node before it starts on another one. */
  readonly nodeWaitS: number;
}

export const shutdownPhases = ['stopping', 'stopped', 'starting'] as const;

export interface ClusterShutdown extends ShutdownSettings {
  /** `stopped`: nothing is left to wait for. A resource that cannot be stopped may still be running. */
  readonly phase: (typeof shutdownPhases)[number];
  /** Log index of the last `cluster-shutdown` or `cluster-start`. */
  readonly index: number;
  /** The boots that took part in the shutdown. While the cluster starts, only those of nodes that are not back yet. */
  readonly boots: readonly { readonly nodeId: number; readonly bootId: string }[];
}

interface State {
  readonly shutdown?: ClusterShutdown;
}

/** A server may need several minutes to boot. */
export const defaultNodeWaitS = 600;
export const longestShutdownWaitS = 86_400;

/** True from the request until the next start: nothing starts or moves, and no node is powered off or on for fencing. */
export function isShutDown({ shutdown }: State): boolean {
  return shutdown !== undefined && shutdown.phase !== 'starting';
}

export function tookPart({ shutdown }: State, nodeId: number, bootId: string): boolean {
  return shutdown?.boots.some((each) => each.nodeId === nodeId && each.bootId === bootId) ?? false;
}

export const shutDownReason = 'the cluster was shut down';
export const startFirst = "run 'holdfast cluster start' first";
