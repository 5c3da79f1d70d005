/** Checks a change of the cluster options. */

import { textsOf } from '../../core/problem.js';
import type { ClusterOptions } from '../../core/state/settings.js';
import { boundRisks } from '../../status/fence-bound.js';
import { type PlannedChange, planned, type RowContext } from './planned-change.js';

export function planOptions(context: RowContext, changes: Partial<ClusterOptions>): PlannedChange {
  return planned('', { type: 'options-set', changes }, optionWarnings(context, changes));
}

export function optionWarnings({ agent: { node }, state }: RowContext, changes: Partial<ClusterOptions>): string[] {
  const affectsBound = (changes.fenceBoundS ?? changes.fenceSilenceS ?? changes.heartbeatDisk) !== undefined;
  if (!affectsBound || node.cluster === null) return [];
  return textsOf(boundRisks(node, node.cluster, { ...state.options, ...changes }));
}
