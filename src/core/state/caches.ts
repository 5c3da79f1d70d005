/** Discards what was derived from a state, when a command may have added to it. Removals leave it usable. */

import type { ClusterState, Command } from './cluster-state.js';
import { forgetReferences } from './references.js';
import { forgetPolicySize } from './settings-size.js';

/** @param type without it, anything may have changed */
export function outdateCaches(state: ClusterState, type?: Command['type']): void {
  const is = (...types: readonly Command['type'][]): boolean => type === undefined || types.includes(type);
  if (is('resource-add', 'resource-set')) forgetReferences(state.services);
  if (is('rule-set')) forgetReferences(state.rules);
  // A new electorate may rename the nodes in rules and groups.
  if (is('rule-set', 'group-set', 'fence-device-set', 'electorate')) forgetPolicySize(state);
}
