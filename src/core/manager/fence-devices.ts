/**
 * Decides whether the fence devices may power off a lost node (§2.7). They may as long as no member hears anything from
 * it. A healthy node is heard through its pulses, even while corosync re-forms its ring or is stopped there.
 */

import { neededSilenceMs } from '../fencing/takeover.js';
import { isShutDown, tookPart } from '../state/cluster-shutdown.js';
import { type ClusterState, type NodeRecord, provedDead, selfFences } from '../state/cluster-state.js';
import { hasDevice, isQuorum } from '../state/electorate.js';
import { provingLevels } from '../state/fence-devices.js';
import type { ManagerInput } from './input.js';
import type { ResourceIndex } from './resource-index.js';

/** A device gets this long to power a node off or on. Some BMCs need 30 s or more; a slower one would never beat the watchdog. */
export const powerLimitMs = 60_000;
/** Members report every second. */
const freshMs = 1_500;
/** The minimum time limit, since a device may not answer at once. */
export const leastLimitMs = 2_000;

/**
 * `silent`: no member hears anything from the node. `heard`: some may, or have not reported yet. `settled`: it is back
 * or proved dead, runs nothing, or has to be left alone.
 */
export type Presence = 'silent' | 'heard' | 'settled';

/** @param isHolder the node may still be running a resource */
export function presenceOf(node: NodeRecord, isHolder: boolean, input: ManagerInput): Presence {
  const { nodeId, bootId } = node;
  const { state, members, newcomers, unheard, silences, fenceSilenceMs } = input;
  if (members.has(nodeId) || newcomers.has(nodeId) || unheard.has(nodeId) || node.state === 'online') return 'settled';
  // An operator has stopped its agent, and its resources keep running without it.
  if (node.isEnded === true || !isHolder || provedDead(state, nodeId, bootId) || state.disarm?.phase === 'disarmed')
    return 'settled';
  // It may be off on purpose, or booting, and a power cycle ends with powering it on.
  if (isShutDown(state) || (tookPart(state, nodeId, bootId) && !node.isSuspended)) return 'settled';
  const reports = silences.get(nodeId) ?? [];
  if (input.inRing.includes(nodeId)) return 'heard';
  if (unheard.size > 0 || reports.length < members.size + newcomers.size) return 'heard';
  const isSilent = reports.every(
    ({ ageMs = 0, silenceMs, unheardMs = 0 }) =>
      // A leader that has just lost the others does not know what they hear now.
      ageMs < freshMs && silenceMs >= fenceSilenceMs && unheardMs >= fenceSilenceMs,
  );
  return isSilent ? 'silent' : 'heard';
}

/** A node that was found off has been silent for longer. If a member has heard it since, its device has misread it. */
const foundOffSilenceMs = 2_000;

/** True if the node's devices have found it off, and nothing contradicts them. */
export function isFoundOff(node: NodeRecord, isHolder: boolean, input: ManagerInput): boolean {
  if (!input.foundOffBootIds?.includes(node.bootId)) return false;
  // The members report no silence of a node that holds nothing.
  if (!isHolder) return holdsUpSearch(node, input.state, input.index) && !input.inRing.includes(node.nodeId);
  return presenceOf(node, isHolder, { ...input, fenceSilenceMs: foundOffSilenceMs }) === 'silent';
}

/**
 * True if a vanished VM waits for this lost node (services/adoption.ts), and its devices are to say whether it is off. That
 * proof ends with a power-on unless the node is in maintenance, and an idle node may be off on purpose.
 */
export function holdsUpSearch(node: NodeRecord, state: ClusterState, { pending }: ResourceIndex): boolean {
  if (!node.maintenance || node.state === 'online' || provedDead(state, node.nodeId, node.bootId)) return false;
  return [...pending].some((sid) => state.services[sid]?.hasVanished === true);
}

/**
 * Returns how long a device may take to power the node off now, in milliseconds; null if it must not be powered off.
 * Near the end of its lease the node is about to self-fence, and a late power-off would hit its next boot. A view that
 * needs a quorum device begins only after that, so there power fencing is allowed for as long as it can shorten the
 * wait.
 */
export function powerFencingLimitMs(node: NodeRecord, input: ManagerInput): number | null {
  const { state, electorate, members, silences, leaseMsOf } = input;
  const isPossible = provingLevels(state, node.nodeId, node.bootId).length > 0;
  if (!isPossible) return null;
  if (!selfFences(node)) return powerLimitMs;
  const silenceMs = Math.max(0, ...(silences.get(node.nodeId) ?? []).map((report) => report.silenceMs));
  const needsDevice = hasDevice(electorate) && !isQuorum(electorate, members.keys());
  const endMs = needsDevice ? neededSilenceMs(electorate, node.fenceBoundMs) : leaseMsOf(node);
  const leftMs = Math.min(powerLimitMs, endMs - silenceMs);
  return leftMs < leastLimitMs ? null : leftMs;
}
