/**
 * The option `freeze-limit`, whose default depends on the shutdown policy.
 *
 * The limit is meant for a node that does not return from a reboot. An operator who chooses the policy `freeze` is working
 * on the node, and wants its resources back there, however long that takes. So that policy has no limit unless one is set.
 */

import type { ClusterState } from './cluster-state.js';
import { hasSafeDefaults } from './needed-version.js';
import { type ClusterOptions, defaultOptions } from './settings.js';

/** Returns how long a frozen resource waits for its node before it fails over, in seconds; null for no limit. */
export function freezeLimitOf(state: ClusterState): number | null {
  const { shutdownPolicy, freezeLimitS } = state.options;
  const limitS = isFreezeLimitChosen(state) ? freezeLimitS : unsetFreezeLimitOf(shutdownPolicy);
  return limitS > 0 ? limitS : null;
}

/** Below cluster version 6 the state does not record it, and the usual value stands for "never set". */
export function isFreezeLimitChosen(state: ClusterState): boolean {
  if (hasSafeDefaults(state)) return state.isFreezeLimitSet === true;
  return state.options.freezeLimitS !== defaultOptions.freezeLimitS;
}

/** Records that the limit was chosen, or else lets it follow the policy, so that the option shows the limit in force. */
export function settleFreezeLimit(state: ClusterState, isChosen: boolean): void {
  if (!hasSafeDefaults(state)) return;
  if (isChosen) state.isFreezeLimitSet = true;
  else state.options = { ...state.options, freezeLimitS: unsetFreezeLimitOf(state.options.shutdownPolicy) };
}

/** Returns the limit under this policy until the operator sets one. */
export function unsetFreezeLimitOf(policy: ClusterOptions['shutdownPolicy']): number {
  return policy === 'freeze' ? 0 : defaultOptions.freezeLimitS;
}
