/** What the checks of a change work on. */

import type { HoldfastError } from '../../core/errors.js';
import type { Claim } from '../../core/state/claim-index.js';
import type { BatchPart, ClusterState } from '../../core/state/cluster-state.js';
import type { Finding } from '../../ports/finding.js';
import type { ChangeContext } from '../changes/planned-change.js';

export type Part<Type extends BatchPart['type']> = BatchPart & { readonly type: Type };

export interface Scope {
  /** Objections become warnings. */
  readonly isForced?: boolean;
  /** A finding that Holdfast can fix on this node is no reason to refuse. */
  readonly fixes?: boolean;
  /** Receives the refusal of a part. Default: the first one is thrown. */
  readonly onRefusal?: (part: BatchPart, error: unknown) => void;
}

export interface Scene extends ChangeContext {
  readonly parts: readonly BatchPart[];
  readonly scope: Scope;
  /** Returns the state after the whole change. That takes a copy, so an ordinary addition must not call it. */
  readonly after: () => ClusterState;
  readonly warn: (...warnings: readonly string[]) => void;
  /** Refuses a part, unless the change is forced. */
  readonly object: (part: BatchPart, error: HoldfastError, warning?: string) => void;
  readonly refuse: (part: BatchPart, error: unknown) => void;
  /** To be fixed just before the change is submitted. */
  readonly fixes: Finding[];
  /** The nodes on which new resources are already running, by sid. */
  readonly found: Map<string, number>;
  /** The claims of the new and changed resources, by sid. */
  readonly claims: Map<string, readonly Claim[]>;
}

export function partsIn<Type extends BatchPart['type']>({ parts }: Scene, ...types: readonly Type[]): Part<Type>[] {
  const wanted: readonly string[] = types;
  return parts.filter((part): part is Part<Type> => wanted.includes(part.type));
}

export function changesIdentity({ changes, unset }: Part<'resource-set'>): boolean {
  return (changes.agent ?? changes.parameters ?? unset[0]) !== undefined;
}

/** Drivers and devices are slow to answer, so several parts are checked at a time. */
const concurrency = 16;

/** Checks each part, and reports the warnings and refusals in the order of the parts. */
export async function eachPart<Each extends BatchPart>(
  scene: Scene,
  parts: readonly Each[],
  check: (part: Each) => Promise<readonly string[]>,
): Promise<void> {
  for (let at = 0; at < parts.length; at += concurrency) {
    const slice = parts.slice(at, at + concurrency);
    const results = await Promise.allSettled(slice.map(check));
    for (const [offset, part] of slice.entries()) {
      const result = results[offset];
      if (result?.status === 'fulfilled') scene.warn(...result.value);
      else scene.refuse(part, result?.reason);
    }
  }
}
