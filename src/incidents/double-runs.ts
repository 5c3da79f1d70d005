/**
 * The wording for a boot that has outlived its fencing (agent/double-runs.ts). The loss of the node says
 * that it did. If resources may have run twice, that is an incident of its own, because the loss may be acknowledged by
 * then, or be part of an outage.
 */

import { sortedUnique } from '../core/names.js';
import type { FencingProof } from '../core/state/cluster-state.js';
import { durationText, list, plural } from '../core/text.js';

export interface DoubleRun {
  /** By which the boot was declared fenced. */
  readonly proof: string;
  /** It was still running this long afterwards. */
  readonly afterMs: number;
  /** Its resources that had been started elsewhere by then. */
  readonly sids: readonly string[];
}

/** A record with a longer text is invalid. */
const longestText = 600;

/** How a proof can be wrong. A reboot cannot. */
const likelyCauses: Readonly<Record<Exclude<FencingProof, 'reboot'>, string>> = {
  takeover: 'it was paused, as a VM can be, or its watchdog failed to reset it',
  device: 'its fence devices reported a power-off that did not happen, or that only suspended it',
  'found-off': 'its fence devices reported it as off while it was running or suspended',
  operator: "it was not off when an operator confirmed that with 'holdfast confirm-off' or 'holdfast force-quorum'",
};

export function likelyCause(proof: string): string {
  const cause = Object.entries(likelyCauses).find(([each]) => each === proof)?.[1];
  return `the likely cause is that ${cause ?? 'the proof was wrong'}`;
}

/** The id of the incident begins with this. */
export const doubleRunPrefix = 'twice-';

/** Returns one clause. Without resources, it claims no double run. */
export function doubleRunText(node: string | null, { afterMs, sids }: Omit<DoubleRun, 'proof'>): string {
  const fact = `${node} was still running ${durationText(afterMs)} after it was declared fenced`;
  if (sids.length === 0) return fact;
  return `${fact}, so ${list(sids)} may have run twice: check ${plural(sids.length, 'its', 'their')} data`;
}

/** Returns the fields of the record that name the resources. */
export function withResources(node: string | null, run: DoubleRun, more: readonly string[]) {
  const doubleRun = { proof: run.proof, afterMs: run.afterMs, sids: [...sortedUnique([...run.sids, ...more])] };
  return { doubleRun, text: doubleRunText(node, doubleRun).slice(0, longestText) };
}
