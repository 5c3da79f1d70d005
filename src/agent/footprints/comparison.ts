/** Compares this node with the footprint of a resource, for a check and before a start. */

import type { ClusterState } from '../../core/state/cluster-state.js';
import type { DataRefusal } from '../../core/state/data-evidence.js';
import { type Finding, preventsStart } from '../../ports/finding.js';
import type { Depth, Difference, ObservedResource, Observer } from '../../ports/observer.js';
import { effectOf, findingsOn } from './differences.js';

/** Where a resource's footprint comes from. */
export interface Origin {
  readonly node: string;
  /** It is this node, or there is none. */
  readonly isHere: boolean;
}

export function originOf(nodes: ClusterState['nodes'], { lastRun }: ObservedResource, selfId: number): Origin {
  const { nodeId = selfId } = lastRun ?? {};
  return { node: (nodeId !== selfId && nodes[nodeId]?.name) || 'the node that has it', isHere: nodeId === selfId };
}

export async function differenceFindings(
  observer: Observer,
  resource: ObservedResource,
  origin: Origin,
  depth: Depth,
): Promise<Finding[]> {
  const differences = await observer.differencesFrom(resource, depth, origin.isHere);
  return findingsOn(resource, differences, origin.node, async (each) => observer.provide?.(resource, each));
}

/** Gives this node what it can get of the footprint. Returns why the resource must not start here; null if it may. */
export async function prepareStart(
  observer: Observer,
  resource: ObservedResource,
  origin: Origin,
): Promise<DataRefusal | null> {
  const differences = await observer.differencesFrom(resource, 'urgent', origin.isHere);
  const refusalFor = (lasting: readonly Difference[]): Finding | undefined =>
    findingsOn(resource, lasting, origin.node, async () => undefined).find(preventsStart);
  const refusal = refusalFor(differences);
  if (refusal !== undefined) return { ...refusal, isPending: false };
  for (const { supply, ...difference } of differences) {
    if (supply === undefined) continue;
    const failure = await observer.provide?.(resource, { ...difference, supply }).catch((error: Error) => error);
    if (failure instanceof Error && effectOf(resource, difference) !== 'differs')
      return { text: failure.message, isPending: false };
  }
  return null;
}
