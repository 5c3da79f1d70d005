/** The ways to lose a node. Each works on every kind of cluster, and its resources must fail over. */

import type { Cluster } from './cluster.js';

export const nodeFaults = {
  'power-loss': { text: 'loses power', strike: (cluster, node) => cluster.powerOff(node) },
  'link-cut': { text: 'neither receives nor sends', strike: (cluster, node) => cluster.cut(node) },
  isolation: { text: 'reaches no other node', strike: (cluster, node) => cluster.isolate(node) },
  panic: { text: 'has a kernel panic', strike: async (cluster, node) => cluster.panic?.(node) },
} as const satisfies Record<string, { text: string; strike: (cluster: Cluster, node: number) => Promise<void> }>;

/** Ends any of them. */
export async function repair(cluster: Cluster, node: number): Promise<void> {
  await cluster.heal();
  await cluster.boot(node);
}
