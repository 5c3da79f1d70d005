/**
 * The calls into this folder from the code that handles ticks, pulses and heartbeats. An exception in one of them costs
 * what a device that does not answer does.
 *
 * Invariant: what has thrown may have been a sign of life, so every node counts as heard at that moment (`doubtMs`).
 */

import { noteBug } from '../../protocol/bugs.js';
import type { ClusterPart, LocalNode } from '../local-node.js';
import { nodesToPing } from './pings.js';

/** Returns `otherwise` if `run` throws. That must be the answer which powers no node off. */
export function withFenceDevices<T>(
  node: LocalNode,
  cluster: ClusterPart,
  nowMs: number,
  run: (node: LocalNode, cluster: ClusterPart, nowMs: number) => T,
  otherwise: T,
): T {
  const { bugs } = node;
  try {
    bugs.failpoint?.('fence-devices', 'silences');
    return run(node, cluster, nowMs);
  } catch (error) {
    cluster.hearing.doubtMs = nowMs;
    noteBug({ bugs, nowMs, effects: bugs.notices }, 'fence-devices', 'silences', error);
    return otherwise;
  }
}

/** Runs a part of the bookkeeping of who was heard. */
export function noteHearing(
  node: LocalNode,
  cluster: ClusterPart,
  nowMs: number,
  run: (node: LocalNode, cluster: ClusterPart, nowMs: number) => void,
): void {
  withFenceDevices(node, cluster, nowMs, run, undefined);
}

export function isPinging(node: LocalNode, cluster: ClusterPart, nowMs: number): boolean {
  return withFenceDevices(node, cluster, nowMs, nodesToPing, []).length > 0;
}
