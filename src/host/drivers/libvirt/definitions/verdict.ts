/** Compares the copy of a VM's definition on this node with the cluster's, and with what both were when they last agreed. */

import type { Custody } from '../../../../ports/resource-driver.js';
import type { Baseline } from './ledger.js';

export type Verdict =
  /** It matches the cluster's definition. */
  | 'current'
  /** It is unedited, and the cluster has a newer definition. */
  | 'outdated'
  /** It is the cluster's definition, edited. */
  | 'edited'
  /** It was edited, but meanwhile the cluster's definition has changed, or the VM has run elsewhere without the edit. */
  | 'stale'
  /** It differs, and this node does not know where it came from. */
  | 'foreign';

/** Digests of definitions. */
export interface Comparison {
  /** The copy as libvirt returns it. */
  readonly local: string;
  /** The copy as the cluster would store it. */
  readonly storable: string;
  readonly cluster: string;
}

/** An edit can follow another before the first is committed, but not so many. */
const ancestorsKept = 8;

export function verdictOn(
  { local, storable, cluster }: Comparison,
  baseline: Baseline | null,
  custody: Custody,
): Verdict {
  if (storable === cluster || (baseline?.local === local && baseline.cluster === cluster)) return 'current';
  if (baseline === null) return 'foreign';
  const isBasedOnCluster = baseline.cluster === cluster || baseline.ancestors.includes(cluster);
  const isValid = isBasedOnCluster && !isOverruled(baseline, custody);
  if (baseline.local !== local || !baseline.isStored) return isValid ? 'edited' : 'stale';
  // Only the owner changes the definition, so one of its own delayed requests must have reverted it.
  return isValid && custody.role === 'owner' ? 'edited' : 'outdated';
}

function isOverruled({ index }: Baseline, { ranElsewhereIndex, definedIndex = 0 }: Custody): boolean {
  return Math.max(ranElsewhereIndex, definedIndex) > index;
}

/** Returns the baseline of a copy that is `current` or `edited`. */
export function nextBaseline(
  { local, storable, cluster }: Comparison,
  before: Baseline | null,
  verdict: 'current' | 'edited',
  custody: Custody,
): Baseline {
  const { index } = custody;
  const kept = before !== null && !isOverruled(before, custody) ? before : { ancestors: [], cluster, index };
  const own = verdict === 'current' ? cluster : storable;
  const ancestors = [...new Set([...kept.ancestors, kept.cluster])].filter((each) => each !== own);
  return {
    local,
    cluster: own,
    isStored: own === cluster,
    ancestors: ancestors.slice(-ancestorsKept),
    index: kept.index,
  };
}
