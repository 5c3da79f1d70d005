/** Holdfast's policies that are more aggressive than Proxmox VE's. They are off until the operator turns them on. */

import { type Problem, problem } from '../core/problem.js';
import type { ClusterState, Command } from '../core/state/cluster-state.js';
import { proxmoxDefaults } from '../core/state/defaults.js';
import { freezeLimitOf, isFreezeLimitChosen } from '../core/state/freeze-limit.js';
import { resourceSettings } from '../core/state/settings.js';
import { list } from '../core/text.js';
import { guestsIn } from './cluster-view.js';

/** Returns the commands that turn these policies off. A freeze limit that the operator has chosen stays. */
export function keepPolicies(state: ClusterState): Command[] {
  const changes = proxmoxDefaults;
  const differing = guestsIn(state).filter((guest) =>
    Object.entries(changes).some(([name, value]) => Reflect.get(guest, name) !== value),
  );
  return [
    ...differing.map(({ sid }): Command => ({ type: 'resource-set', sid, changes, unset: [] })),
    ...(isFreezeLimitChosen(state) ? [] : [{ type: 'options-set', changes: { freezeLimitS: 0 } } as const]),
  ];
}

/** Names the policies that are on, each with what turns it off. */
export function policiesInForce(state: ClusterState, limitS = freezeLimitOf(state)): Problem[] {
  const having = (name: keyof typeof proxmoxDefaults, effect: string): Problem[] => {
    const sids = guestsIn(state).flatMap((guest) => (guest[name] === proxmoxDefaults[name] ? [] : guest.sid));
    const remedy = `'holdfast set SID --${resourceSettings[name].flag} ${proxmoxDefaults[name]}' turns that off`;
    return sids.length === 0 ? [] : [problem(effect.replace('%', list(sids)), remedy)];
  };
  const failover = `the guests of a node that does not return from a reboot fail over after ${limitS} s`;
  return [
    ...(limitS === null ? [] : [problem(failover, "'holdfast options freeze-limit=0' turns that off")]),
    ...having('onMigrateFailure', 'maintenance restarts % elsewhere if live migration fails'),
    ...having('onStopFailure', 'a failed stop of % resets the node'),
  ];
}
