/** Checks a change of the cluster options. */

import { textsOf } from '../../core/problem.js';
import type { ClusterOptions } from '../../core/state/settings.js';
import { boundRisks } from '../../status/fence-bound.js';
import { type PlannedChange, planned, type RowContext } from './planned-change.js';

export function planOptions({ agent: { node }, state }: RowContext, changes: Partial<ClusterOptions>): PlannedChange {
  const changesTimes = changes.fenceBoundS !== undefined || changes.fenceSilenceS !== undefined;
  const risks =
    changesTimes && node.cluster !== null ? boundRisks(node, node.cluster, { ...state.options, ...changes }) : [];
  return planned('', { type: 'options-set', changes }, textsOf(risks));
}
