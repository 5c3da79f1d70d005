/**
 * Builds manager_status and lrm_status, from which Proxmox VE's GUI, API and `ha-manager status` answer.
 *
 * They contain only Proxmox VE's own words for states, because `pve-ha-crm` fails on any other in every round. And no
 * entry has a `uid`, because a `pve-ha-lrm` that still runs somewhere carries out those that have one.
 */

import { isFenced, type ServiceRecord } from '../../core/state/cluster-state.js';
import { type ClusterView, guestsIn, type Host, hostOf } from '../cluster-view.js';
import type { Snapshot } from '../files/snapshot.js';

function nodeState({ state }: ClusterView, { nodeId }: Host): string {
  const node = state.nodes[nodeId];
  if (node === undefined || isFenced(state, nodeId, node.bootId) || node.releasedBootId === node.bootId)
    return 'unknown';
  return node.state === 'online' && node.maintenance ? 'maintenance' : node.state;
}

function nodesOf(view: ClusterView) {
  const inMaintenance = view.hosts.filter(({ nodeId }) => view.state.nodes[nodeId]?.maintenance);
  return {
    node_status: Object.fromEntries(view.hosts.map((host) => [host.name, nodeState(view, host)])),
    node_request: Object.fromEntries(inMaintenance.map(({ name }) => [name, { maintenance: 1 }])),
  };
}

/** A guest that was added as stopped may be running until its node has checked. */
function shownState({ state, bootId }: ServiceRecord): ServiceRecord['state'] {
  return state === 'stopped' && bootId !== null ? 'request_stop' : state;
}

export function managerStatusOf(view: ClusterView, { guests }: Snapshot): object {
  const { disarm } = view.state;
  const services = guestsIn(view.state).flatMap((service) => {
    const { sid, running, nodeId, targetId } = service;
    const state = shownState(service);
    const node = hostOf(view, nodeId)?.name ?? guests.get(sid)?.node;
    if (state === 'ignored' || node === undefined) return [];
    const target = hostOf(view, targetId)?.name;
    return [[sid, { node, state, ...(running && { running: 1 }), ...(target !== undefined && { target }) }]];
  });
  return {
    holdfast: 1,
    master_node: view.self.name,
    ...nodesOf(view),
    service_status: Object.fromEntries(services),
    ...(disarm !== null && { disarm: { mode: disarm.mode, state: disarm.phase } }),
  };
}

/**
 * Returns the status from which `pve-ha-crm` starts after a give-back. It adopts each guest that is missing here where
 * its file is. It would never restart one whose entry has no `uid`.
 */
export function finalManagerStatus(view: ClusterView): object {
  return { master_node: view.self.name, ...nodesOf(view), service_status: {} };
}

/** The GUI shows the states `active` and `maintenance` as "watchdog active". */
export function lrmStatusOf({ state, self, standing, isShuttingDown }: ClusterView): object {
  const isInMaintenance = state.nodes[self.nodeId]?.maintenance === true;
  const usual = isInMaintenance ? 'maintenance' : 'active';
  const mode = state.disarm?.phase === 'disarmed' ? 'disarm' : isShuttingDown ? 'shutdown' : usual;
  return { state: standing === 'active' ? usual : 'wait_for_agent_lock', mode, results: {} };
}

export function withTimestamp(status: object): string {
  return JSON.stringify({ ...status, timestamp: Math.floor(Date.now() / 1_000) });
}
