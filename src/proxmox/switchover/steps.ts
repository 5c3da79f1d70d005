/**
 * The take-over from Proxmox VE's HA manager, and the give-back. The operator's wish is one file in /etc/pve. Each step
 * follows from that and from what is observed, never from what was done before. So any node can continue after any
 * interruption, and the direction can change at any time.
 *
 * At no time can both managers act: Holdfast starts nothing unless Proxmox VE's is locked out, and lifts the lock only
 * when it has let go of every guest.
 *
 *     take-over    each node: stop pve-ha-lrm ─► pve-ha-crm ─► watchdog-mux
 *                  leader:    lock them out
 *                  each node: restart the agent, with its watchdog
 *                  leader:    adopt the guests (bridge/bridge.ts)
 *
 *     give-back    leader:    release the guests ─► lift the lock
 *                  each node: restart the agent, without its watchdog ─► start the daemons
 */

import type { ProxmoxStage } from '../../core/protocol/messages.js';
import type { Command } from '../../core/state/cluster-state.js';
import { releaseAll } from '../bridge/configuration.js';
import { type ClusterView, guestsIn } from '../cluster-view.js';
import type { Snapshot } from '../files/snapshot.js';
import type { Marker } from '../host.js';

/** In the order in which they are stopped. */
export const daemons = ['pve-ha-lrm', 'pve-ha-crm', 'watchdog-mux'] as const;
export type Daemon = (typeof daemons)[number];

export interface NodeFacts {
  readonly marker: Marker;
  /** This agent was started with its watchdog and the drivers for guests. */
  readonly isManaging: boolean;
  /** Those that are stopped and masked. */
  readonly stoppedDaemons: ReadonlySet<Daemon>;
  /** The agent can exit without a reset. */
  readonly isWatchdogIdle: boolean;
}

export type NodeStep =
  | { readonly type: 'mark'; readonly marker: Marker }
  | { readonly type: 'restart'; readonly marker: Marker }
  | { readonly type: 'stop'; readonly daemon: Daemon }
  /** Unmasks and starts the daemons, and then removes the marker. */
  | { readonly type: 'restore' };

export function stageOf({ marker, isManaging, stoppedDaemons }: NodeFacts): ProxmoxStage {
  if (isManaging) return 'managing';
  if (marker === null) return 'observing';
  if (stoppedDaemons.size === daemons.length) return 'daemons-stopped';
  return stoppedDaemons.has('pve-ha-lrm') ? 'lrm-stopped' : 'switching';
}

const withoutLrm: readonly (ProxmoxStage | undefined)[] = ['lrm-stopped', 'daemons-stopped', 'managing'];
const withoutDaemons: readonly (ProxmoxStage | undefined)[] = ['daemons-stopped', 'managing'];

/** Returns null if this node has nothing to do now. */
export function nodeStep(node: NodeFacts, view: ClusterView, files: Snapshot): NodeStep | null {
  if (!view.isCurrent || view.isShuttingDown) return null;
  return files.isTakenOver ? towardsHoldfast(node, view, files) : towardsProxmox(node, view, files);
}

function towardsHoldfast(node: NodeFacts, { hosts }: ClusterView, { isLockedOut }: Snapshot): NodeStep | null {
  if (node.marker === null) return { type: 'mark', marker: 'switching' };
  const daemon = daemons.find((each) => !node.stoppedDaemons.has(each));
  // An LRM releases its watchdog only when a CRM has frozen its guests. And a CRM would fence a node whose LRM just died.
  const isNeeded = !isLockedOut && !hosts.every(({ report }) => withoutLrm.includes(report?.stage));
  if (daemon !== undefined) return daemon === 'pve-ha-crm' && isNeeded ? null : { type: 'stop', daemon };
  return isLockedOut && !node.isManaging ? { type: 'restart', marker: 'managing' } : null;
}

function towardsProxmox(node: NodeFacts, { state }: ClusterView, { isLockedOut }: Snapshot): NodeStep | null {
  if (node.isManaging) {
    const isFree = node.isWatchdogIdle && Object.keys(state.services).length === 0;
    return isFree ? { type: 'restart', marker: 'switching' } : null;
  }
  return node.marker === null || isLockedOut ? null : { type: 'restore' };
}

export type LeaderStep =
  | { readonly type: 'lock-out' }
  | { readonly type: 'submit'; readonly commands: readonly Command[] }
  | { readonly type: 'lift-lock' };

/** Returns null if the leader has nothing to do now. */
export function leaderStep(view: ClusterView, files: Snapshot): LeaderStep | null {
  if (!view.isLeader) return null;
  const { hosts, state } = view;
  const guests = guestsIn(state);
  if (files.isTakenOver) {
    if (files.isLockedOut)
      return hosts.every(({ name }) => files.lockedOutNodes.has(name)) ? null : { type: 'lock-out' };
    // A daemon that holds a lock would keep renewing whatever has its name. If Holdfast has guests, they were all stopped.
    const areStopped = guests.length > 0 || hosts.every(({ report }) => withoutDaemons.includes(report?.stage));
    return areStopped ? { type: 'lock-out' } : null;
  }
  const submit = (commands: readonly Command[]): LeaderStep | null =>
    commands.length === 0 ? null : { type: 'submit', commands };
  // The log forgets a guest only when no unreachable node may be running it. Proxmox VE would recover it at once.
  if (guests.length > 0) return submit([...releaseAll(state, guests), ...thaw(view)]);
  if (state.disarm !== null) return submit([{ type: 'arm' }]);
  if (files.isLockedOut || files.lockedOutNodes.size > 0) return { type: 'lift-lock' };
  // Proxmox VE has taken these over with the lock, and Holdfast's status would keep showing them.
  const inMaintenance = Object.values(state.nodes).filter(({ maintenance }) => maintenance);
  return submit(inMaintenance.map(({ nodeId }) => ({ type: 'node-maintenance', nodeId, enabled: false })));
}

/** A frozen guest is let go only by a disarm in the mode `ignore`. */
function thaw({ state }: ClusterView): Command[] {
  if (state.disarm?.mode === 'ignore' || !guestsIn(state).some((guest) => guest.state === 'freeze')) return [];
  return [state.disarm === null ? { type: 'disarm', mode: 'ignore' } : { type: 'arm' }];
}
