/** What an isolated node reports over the heartbeat disk, and what the manager accepts as a proof (§2.6). */

import type { ServiceRecord } from './cluster-state.js';

/** A boot that runs nothing, and starts nothing before it is in a later view than this one. */
export interface Withdrawal {
  readonly bootId: string;
  readonly epoch: number;
  /** It covers the resources that were added up to this log index. */
  readonly commitIndex: number;
  /** It also covers those up to this later index, except for these. */
  readonly unprobed?: { readonly sids: readonly string[]; readonly commitIndex: number };
}

/** True if the node knew of the resource, and has found it stopped. */
export function covers(withdrawal: Withdrawal, { sid, addedIndex }: ServiceRecord): boolean {
  const { commitIndex, sids } = withdrawal.unprobed ?? { commitIndex: withdrawal.commitIndex, sids: [] };
  return addedIndex <= commitIndex && !sids.some((each) => each === sid);
}
