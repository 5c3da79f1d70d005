/** Lists what Holdfast does differently from Proxmox VE's HA manager, for this cluster's own guests and options. */

import { type Problem, problem } from '../core/problem.js';
import { freezeLimitOf, isFreezeLimitChosen } from '../core/state/freeze-limit.js';
import { list } from '../core/text.js';
import type { ClusterView } from './cluster-view.js';
import type { Guest, Snapshot } from './files/snapshot.js';
import { policiesInForce } from './policies.js';
import { isReplicated, localVolumes, missingData } from './preconditions/guest-data.js';

export function differences(view: ClusterView, files: Snapshot): Problem[] {
  const { state } = view;
  const { options, services, fenceDevices = {} } = state;
  const guests = files.resources.resources.flatMap(({ sid, state: requested }) =>
    requested === 'ignored' ? [] : (files.guests.get(sid) ?? []),
  );
  const about = (concerns: (guest: Guest) => boolean, text: string, remedy?: string): Problem[] => {
    const sids = guests.filter(concerns).map(({ sid }) => sid);
    return sids.length === 0 ? [] : [problem(`${list(sids)}: ${text}`, remedy)];
  };
  const lacksNode = (guest: Guest): boolean =>
    localVolumes(guest).length > 0 && files.nodes.some((node) => missingData(guest, node) !== null);
  // A take-over turns the default limit off.
  const isLimitKept = files.isTakenOver || isFreezeLimitChosen(state);
  const ofOptions = [
    options.retryErrors && problem('a guest in error is retried', "'holdfast options retry-errors=0' turns that off"),
    options.uselessNodes !== 'tell' &&
      problem(
        'VMs leave a node that has lost their storage or bridge',
        "'holdfast options on-degraded=warn' turns that off",
      ),
    (files.datacenter.options.shutdownPolicy ?? options.shutdownPolicy) === 'migrate' &&
      problem('a VM that cannot migrate off a node that shuts down is stopped after about two minutes'),
    Object.keys(fenceDevices).length > 0 && problem('a lost node is powered off by its fence devices'),
  ];
  return [
    ...policiesInForce(state, isLimitKept ? freezeLimitOf(state) : null),
    ...about(
      lacksNode,
      'no migration or failover goes to a node without the local volumes',
      "set a guest to 'ignored' to migrate it there",
    ),
    ...about(isReplicated, 'a node that shuts down sends the newest data first, or else the guest waits for it'),
    ...about(
      ({ sid }) => sid.startsWith('ct:'),
      'a shutdown that takes over 60 s ends with a forced stop, not in error',
    ),
    ...about(
      ({ sid }) => services[sid]?.maxCrashes !== 0,
      'repeated crashes delay the restart, and lead to another node',
      "'holdfast set SID --max-crashes 0' keeps it on its node",
    ),
    ...(guests.length === 0 ? [] : ofOptions.filter((each) => each !== false)),
  ];
}
