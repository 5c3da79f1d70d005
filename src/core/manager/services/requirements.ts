/**
 * The manager's part in `requires`: it stops the dependants of a resource that is down or about to be, and restarts
 * them when it is ready. The nodes enforce the order of the operations themselves (lrm/order.ts).
 */

import { typeOf } from '../../names.js';
import { nodeForStart } from '../../placement/placement.js';
import type { ServiceRecord } from '../../state/cluster-state.js';
import { firstFinding, waitsFor } from '../../state/dependencies.js';
import { mayRun, seeksNode } from '../../state/service-states.js';
import type { Round } from '../round.js';
import { isKnownToBeStopped } from './probes.js';

/** `after` waits this long for a resource that finds no node. In a cold start, its node may still be booting. */
const noNodePatienceMs = 300_000;

/**
 * Returns why the resource has to stop for the time being, as a clause that could follow "because"; null if it need
 * not.
 */
export function interruptedRequirement(resource: ServiceRecord, round: Round): string | null {
  const { services } = round.state;
  // Usually nothing is interrupted. Which interruption counts depends on the dependant, but that does not.
  const test = (sid: string): string | null => (services[sid] ? interruptionOf(services[sid], false, round) : null);
  if (resource.requires.every((sid) => firstFinding(round.state, sid, test, round.interrupted) === null)) return null;
  // The loop also visits what it adds to the map: each resource, and whether all on the path to it share one node.
  const all = new Map([[resource, true]]);
  for (const [dependant, isOnOneNode] of all) {
    for (const sid of dependant.requires) {
      const required = services[sid];
      if (required === undefined) continue;
      const isLocal = isOnOneNode && required.nodeId === resource.nodeId;
      const what = interruptionOf(required, isLocal, round);
      if (what !== null) return `it requires ${required.sid}, which ${what}`;
      if (!all.has(required)) all.set(required, isLocal);
    }
  }
  return null;
}

/** @param isLocal it shares a node with the dependant. That node deals with its own crashes and its own shutdown. */
function interruptionOf(required: ServiceRecord, isLocal: boolean, round: Round): string | null {
  const { sid, state, hasVanished } = required;
  const host = round.hostOf(required);
  if (isLocal && (state === 'started' || state === 'freeze')) return null;
  const isWaiting = mayRun(state) && state !== 'relocate' && round.held.get(sid)?.role === 'dependant';
  if (isWaiting) return 'has to be stopped or restarted';
  switch (state) {
    case 'started':
    case 'freeze':
      if (round.down.has(sid)) return 'is down';
      return state === 'freeze' && host === undefined ? `is waiting for ${round.nameOf(required.nodeId)}` : null;
    case 'relocate':
      return `is moving to ${round.nameOf(required.targetId)}`;
    case 'request_stop':
      return hasVanished ? null : 'is being stopped';
    case 'fence':
      // After an interrupted migration, it may be running on the target.
      return required.targetBootId === null ? 'was on a lost node' : null;
    case 'recovery':
    case 'stopped':
    case 'request_start':
    case 'request_start_balance': {
      const mayBeUp =
        hasVanished || round.strays.has(sid) || (state !== 'recovery' && !isKnownToBeStopped(required, round));
      return mayBeUp ? null : 'is not running';
    }
    default:
      return null;
  }
}

/** Returns why the resource must not be started yet, as a clause that could follow "because"; null if it may be. */
export function whyOrderWaits(resource: ServiceRecord, round: Round): string | null {
  return whyPredecessorsWait(resource, round) ?? whyBootWaits(resource, round);
}

export function whyPredecessorsWait(resource: ServiceRecord, round: Round): string | null {
  const { state } = round;
  const waits =
    waitsFor(state, resource, (other) => findsNoNode(other, round)) ??
    round.lostRequirement(resource) ??
    interruptedRequirement(resource, round);
  if (waits !== null) return waits;
  const unready = [...resource.requires, ...resource.after].find((sid) => round.warmingUp.has(sid));
  if (unready !== undefined) return `it starts after ${unready}, whose health probe or start delay is pending`;
  const unsettled = resource.requires.find((sid) => round.decided.has(sid) || round.down.has(sid));
  return unsettled === undefined ? null : `it requires ${unsettled}, which is not running yet`;
}

export function whyBootWaits(resource: ServiceRecord, round: Round): string | null {
  const { maxBooting } = round.state.options;
  if (maxBooting === 0 || typeOf(resource.sid) !== 'vm') return null;
  return round.booting.size < maxBooting ? null : `other VMs are booting, and max-booting is ${maxBooting}`;
}

function findsNoNode(resource: ServiceRecord, round: Round): boolean {
  if (!seeksNode(resource.state) || round.ageMs(resource) < noNodePatienceMs) return false;
  return nodeForStart(round.placement, resource.sid) === null;
}
