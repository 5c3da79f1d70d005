/**
 * Decides about nodes: which are online, which are lost, and which are proved dead.
 *
 * A node that is lost with resources goes through three steps:
 *
 * 1. It leaves the view and becomes `unknown`. Its resources are left as they are, because it may come back in time.
 * 2. It has had no grant from any member for a whole lease. It becomes `fence`, since it cannot resume where it left
 *    off, and its resources wait in the state `fence`.
 * 3. Enough members have waited for the takeover time (§2.4). It is declared fenced, and its resources are recovered on
 *    other nodes.
 */

import { mayDeclareFenced, untilTakeoverMs } from '../fencing/takeover.js';
import { sometimes } from '../marks.js';
import type { Heartbeat } from '../protocol/messages.js';
import { isMentioned } from '../state/apply/nodes.js';
import type { ClusterState, Command, NodeRecord, ServiceRecord } from '../state/cluster-state.js';
import { holdersOf, isFenced, isSameHost, isWaitedFor, provedDead, selfFences } from '../state/cluster-state.js';
import { isVoter, nodeName } from '../state/electorate.js';
import { mayRun } from '../state/service-states.js';
import { covers } from '../state/withdrawal.js';
import { isFoundOff, powerFencingLimitMs, presenceOf } from './fence-devices.js';
import type { ManagerInput } from './input.js';

/** A node that was removed from corosync's node list is remembered for this long, as in Proxmox VE. */
const forgetGoneMs = 3_600_000;

export function decideNodes(input: ManagerInput): Command[] {
  return [...presentNodes(input), ...absentNodes(input)];
}

/** A watchdog that its agent has not armed may still be counting with the longer timeout of an earlier one. */
function boundToRegister(known: NodeRecord | undefined, { bootId, fenceBoundMs, lrm }: Heartbeat): number {
  return known?.bootId !== bootId || lrm.active || lrm.empty
    ? fenceBoundMs
    : Math.max(known.fenceBoundMs, fenceBoundMs);
}

function presentNodes(input: ManagerInput): Command[] {
  const { state, electorate, members } = input;
  return [...members].flatMap(([nodeId, heartbeat]): Command[] => {
    const { bootId } = heartbeat;
    const known = state.nodes[nodeId];
    const fenceBoundMs = boundToRegister(known, heartbeat);
    // A node may join before the electorate in force names it. Rules refer to nodes by name, so it keeps the name that
    // it had before; a new node waits until it has one.
    const name = isVoter(electorate, nodeId) ? nodeName(electorate, nodeId) : known?.name;
    if (name === undefined) return [];
    const { vmUuid } = heartbeat;
    const up: Command = {
      type: 'node-up',
      nodeId,
      name,
      bootId,
      fenceBoundMs,
      ...(vmUuid !== undefined && { vmUuid }),
    };
    if (known === undefined) return [up];
    // This boot was declared fenced, so the node resets itself or waits for a reboot.
    if (isFenced(state, nodeId, bootId)) return [];
    if (known.bootId !== bootId) {
      const proof: Command = { type: 'node-fenced', nodeId, bootId: known.bootId, proof: 'reboot' };
      const isProof = isSameHost(known.bootId, bootId) && !isFenced(state, nodeId, known.bootId);
      const isIdleWitness = input.witnessIds.includes(nodeId) && !isMentioned(state, nodeId);
      return isProof && !isIdleWitness ? [proof, up] : [up];
    }
    if (heartbeat.lrm.released) {
      const isNew = known.releasedBootId !== bootId && knowsAllManaged(heartbeat, state);
      return isNew ? [{ type: 'node-released', nodeId, bootId }] : [];
    }
    if (known.state !== 'online' || known.fenceBoundMs !== fenceBoundMs || known.vmUuid !== vmUuid) return [up];
    const isEnded = heartbeat.lrm.isEnded === true && state.fenceDevices !== undefined;
    if (heartbeat.lrm.exposed && (!known.unprotected || (isEnded && known.isEnded !== true)))
      return [{ type: 'node-unprotected', nodeId, bootId, ...(isEnded ? { isEnded } : {}) }];
    return isProtectedAgain(known, heartbeat, input) ? [{ type: 'node-protected', nodeId, bootId }] : [];
  });
}

/**
 * True if the node knows every managed resource. Its report that it runs nothing does not cover a resource that was
 * added later, which may have been left running there.
 */
function knowsAllManaged({ commitIndex }: Heartbeat, { services }: ClusterState): boolean {
  return Object.values(services).every(({ state, addedIndex }) => state === 'ignored' || addedIndex <= commitIndex);
}

/**
 * True if the node's withdrawal proves this boot dead: it covers every resource that may be there according to the log. The
 * others wait at the start gate. If it covers only some, these are released one by one (services/services.ts).
 */
function hasReleasedAll(
  { nodeId, bootId }: NodeRecord,
  isHolder: boolean,
  { state, withdrawn }: ManagerInput,
): boolean {
  const withdrawal = withdrawn.get(nodeId);
  if (withdrawal?.bootId !== bootId || provedDead(state, nodeId, bootId)) return false;
  const isThere = (resource: ServiceRecord): boolean =>
    resource.hasVanished ||
    (mayRun(resource.state) && resource.nodeId === nodeId) ||
    (resource.targetId === nodeId && resource.targetBootId !== null);
  const there = Object.values(state.services).filter(isThere);
  // The search for a vanished resource also waits for a node that holds nothing.
  return (isHolder || there.some(({ hasVanished }) => hasVanished)) && there.every((each) => covers(withdrawal, each));
}

/** True if the node no longer runs anything without its watchdog, and knows that the cluster is armed. */
function isProtectedAgain(known: NodeRecord, { lrm, commitIndex }: Heartbeat, { state }: ManagerInput): boolean {
  if (!known.unprotected || lrm.exposed || state.disarm !== null || commitIndex < state.armedIndex) return false;
  return lrm.mode !== 'disarm' && (lrm.active || (lrm.empty && hasProbedAll(state, commitIndex)));
}

/**
 * True if the node has probed every resource that the disarm left alone. Until then it reports being empty even if it
 * runs one of them.
 */
function hasProbedAll({ services }: ClusterState, commitIndex: number): boolean {
  return Object.values(services).every(
    ({ requested, state, addedIndex }) => requested === 'ignored' || (state !== 'ignored' && addedIndex <= commitIndex),
  );
}

function absentNodes(input: ManagerInput): Command[] {
  const absent = Object.values(input.state.nodes).filter(
    (node) => !input.members.has(node.nodeId) && !input.unheard.has(node.nodeId),
  );
  // Finding the holders takes milliseconds with 10 000 resources, and matters only until a node is proved dead.
  const isDead = ({ nodeId, bootId }: NodeRecord): boolean => provedDead(input.state, nodeId, bootId);
  const holders = absent.every(isDead) ? new Set() : holdersOf(input.state);
  const isReplaced = (nodeId: number): boolean => input.newcomers.has(nodeId) && isWaitedFor(input.state, nodeId);
  const isHolder = (node: NodeRecord): boolean =>
    (holders.has(node.nodeId) || isReplaced(node.nodeId)) && !isDead(node);
  const isNext = absent.some((node) => isHolder(node) && isNextToBeFenced(node, input));
  return absent.flatMap((node): Command[] => {
    const next = absentNode(node, isHolder(node), input);
    if (next?.type === 'node-fenced' && isNext && !isOverdue(node, input)) return [];
    return next === null ? [] : [next];
  });
}

/**
 * Nodes that are lost at the same time sent their last heartbeats up to this far apart. They are still declared fenced
 * together, so that all their resources are recovered in order of priority.
 */
const togetherMs = 2_000;

/** True if the node will be declared fenced within the next two seconds. Others wait for it. */
function isNextToBeFenced(node: NodeRecord, input: ManagerInput): boolean {
  if (!selfFences(node)) return false;
  const untilMs = untilTakeoverMs(input.electorate, input.silences.get(node.nodeId) ?? [], node.fenceBoundMs);
  return untilMs !== null && untilMs > 0 && untilMs <= togetherMs;
}

/** True if the node has already waited for others long enough. */
function isOverdue({ nodeId, fenceBoundMs }: NodeRecord, { electorate, silences }: ManagerInput): boolean {
  return mayDeclareFenced(electorate, silences.get(nodeId) ?? [], fenceBoundMs + togetherMs);
}

/** @param isHolder it may still be running a resource */
function absentNode(node: NodeRecord, isHolder: boolean, input: ManagerInput): Command | null {
  const { nodeId, bootId } = node;
  if (node.state === 'online') return { type: 'node-state', nodeId, state: 'unknown' };
  if (hasReleasedAll(node, isHolder, input)) return { type: 'node-released', nodeId, bootId };
  if (node.power === undefined && isFoundOff(node, isHolder, input))
    return { type: 'node-fenced', nodeId, bootId, proof: 'found-off' };
  if (!isHolder) return withoutResources(node, input);
  const suspicion = input.suspicions?.get(bootId);
  if (suspicion === 'suspended') {
    sometimes('found-suspended');
    return { type: 'node-suspended', nodeId, bootId };
  }
  const mayBePowerFenced = node.power === undefined && powerFencingLimitMs(node, input) !== null;
  if (mayBePowerFenced && presenceOf(node, isHolder, input) === 'silent')
    return { type: 'node-power', nodeId, bootId, phase: 'off', testedLevel: null };
  // Nothing resets it in time. It has to come back or be powered off, or the operator has to confirm that it is off.
  if (!selfFences(node)) return null;
  const reports = input.silences.get(nodeId) ?? [];
  const isDue = suspicion === undefined && mayDeclareFenced(input.electorate, reports, node.fenceBoundMs);
  if (!awaitsWithdrawal(node, isDue, input) && isDue) {
    sometimes('taken-over');
    return { type: 'node-fenced', nodeId, bootId, proof: 'takeover' };
  }
  const hasFailed = input.failedReadings?.get(bootId);
  if (hasFailed !== undefined && hasFailed !== (node.hasFailedReading ?? false))
    return { type: 'node-reading', nodeId, bootId, hasFailed };
  const hasLostLease = reports.length > 0 && reports.every((report) => report.silenceMs >= input.leaseMsOf(node));
  return hasLostLease && node.state === 'unknown' ? { type: 'node-state', nodeId, state: 'fence' } : null;
}

/** A node needs two writes to the heartbeat disk, and two reads, to withdraw from a new view. */
const withdrawalMs = 4_000;

/**
 * True if the node has handed over to an earlier view, which could not commit that, and is about to do so again. Fencing it
 * would cost it a reset.
 */
function awaitsWithdrawal({ nodeId, bootId }: NodeRecord, isDue: boolean, input: ManagerInput): boolean {
  const { withdrawn, onceWithdrawnBootIds, isolatedIds, leader, nowMs } = input;
  if (!onceWithdrawnBootIds?.includes(bootId) || !isolatedIds?.includes(nodeId)) return false;
  return leader.inOffice.ageMs(`withdrawal of ${nodeId}`, isDue, nowMs) < withdrawalMs && !withdrawn.has(nodeId);
}

/** A node that is no longer in corosync's node list is `gone`, and an hour later it is forgotten. */
function withoutResources({ nodeId, bootId, state }: NodeRecord, input: ManagerInput): Command | null {
  const { electorate, leader, nowMs } = input;
  if (isVoter(electorate, nodeId)) return null;
  if (state !== 'gone') return { type: 'node-state', nodeId, state: 'gone' };
  const goneMs = leader.inOffice.ageMs(`gone ${nodeId}`, bootId, nowMs);
  return goneMs >= forgetGoneMs && !isMentioned(input.state, nodeId) ? { type: 'node-forget', nodeId } : null;
}
