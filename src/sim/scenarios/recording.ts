/** Turns the cluster of a scenario into the beginning of a recording, which the page can continue. */

import type { ClusterState, Command, ServiceRecord } from '../../core/state/cluster-state.js';
import { settingsOf } from '../../core/state/settings.js';
import { type Recording, startingWith } from '../recording.js';
import type { Scenario } from './run.js';

/** The scenario's commands are left out, because in the page it is the user who acts. */
export function recordingOf({ nodes, initial, loads }: Scenario): Recording {
  // The nodes of a recording are numbered from 1.
  const idOf = (nodeId: number | null): number => nodes.findIndex((node) => node.nodeId === nodeId) + 1;
  const commands: Command[] = [
    { type: 'options-set', changes: initial.options },
    ...Object.values(initial.nodes).flatMap(({ nodeId, maintenance }): Command[] =>
      maintenance ? [{ type: 'node-maintenance', nodeId: idOf(nodeId), enabled: true }] : [],
    ),
    ...Object.values(initial.groups).map((group): Command => ({ type: 'group-set', group, mode: 'add' })),
    ...Object.values(initial.rules).map((rule): Command => ({ type: 'rule-set', rule, mode: 'add' })),
    ...dependenciesFirst(initial).map((service): Command => {
      const { sid, nodeId, requested } = service;
      const own = { agent: '', parameters: {}, definition: '', requested };
      return { type: 'resource-add', sid, nodeId: idOf(nodeId) || null, ...own, ...settingsOf(service) };
    }),
  ];
  const capacities = nodes.map(({ load: { cpus, memoryBytes } }) => ({ cpus, memoryBytes }));
  const names = nodes.map(({ name }) => name);
  const isWeighed = initial.options.scheduler !== 'basic';
  return { ...startingWith(1, names, commands), capacities, ...(isWeighed && { loads: Object.fromEntries(loads) }) };
}

/** Returns a note on each thing that a recording cannot begin with. */
export function omissionsOf({ initial, locks }: Scenario): string[] {
  const failed = Object.values(initial.services).filter(({ state }) => state === 'error');
  return [
    ...failed.map(
      ({ sid }) => `manager_status: ${sid} is in error, but begins without it: make its starts fail in the page`,
    ),
    ...[...locks.keys()].map((sid) => `service_config: ${sid} is locked, but the page has no locks`),
  ];
}

function dependenciesFirst({ services }: ClusterState): ServiceRecord[] {
  const ordered = new Set<ServiceRecord>();
  const visit = (service: ServiceRecord | undefined): void => {
    if (service === undefined || ordered.has(service)) return;
    for (const sid of [...service.requires, ...service.after]) visit(services[sid]);
    ordered.add(service);
  };
  Object.values(services).forEach(visit);
  return [...ordered];
}
