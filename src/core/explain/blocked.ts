/**
 * Finds the resources that cannot leave a node that is being drained, and says why. Powering the node off would kill
 * them. A resource that is already moving, or queued for a move, is not blocked.
 */

import type { ManagerInput } from '../manager/input.js';
import { isWanted, movesLive, servicesOf } from '../manager/input.js';
import { backOffLeftMs } from '../manager/planner/back-off.js';
import { queryOf } from '../manager/planner/intents.js';
import { basesOf, hostOf, membersOf, nameOf, type Round } from '../manager/round.js';
import { situationOf } from '../placement/query.js';
import { whyStuck } from '../placement/reasons.js';
import type { Problem } from '../problem.js';
import { problem } from '../problem.js';
import { isShutDown } from '../state/cluster-shutdown.js';
import type { ServiceRecord } from '../state/cluster-state.js';
import { lacksOnlyIgnored, lostRequirement } from '../state/dependencies.js';

interface Cause {
  /** A clause that could follow "because". */
  readonly reason: string;
  /** What the operator can do about it, as a clause. Absent if it resolves by itself. */
  readonly remedy?: string | undefined;
  /** A failed move is retried within this time. */
  readonly retryInS?: number;
}

export interface BlockedResource extends Cause {
  readonly sid: string;
}

/** Returns the reachable nodes that are in maintenance or about to shut down. */
export function nodesToEmpty({ members, state }: Pick<ManagerInput, 'members' | 'state'>): number[] {
  return [...members].flatMap(([nodeId, { lrm }]) =>
    state.nodes[nodeId]?.maintenance === true || lrm.leaving ? nodeId : [],
  );
}

/** Returns the blocked resources by node id. Most nodes are not being drained, and cost nothing. */
export function blockedResources(round: Round): ReadonlyMap<number, readonly BlockedResource[]> {
  const blocked = new Map<number, BlockedResource[]>(nodesToEmpty(round.input).map((nodeId) => [nodeId, []]));
  if (blocked.size === 0) return blocked;
  for (const service of servicesOf(round.input)) {
    const ofNode = service.nodeId === null ? undefined : blocked.get(service.nodeId);
    const cause = ofNode === undefined ? null : causeOf(service, round);
    if (cause !== null) ofNode?.push({ sid: service.sid, ...cause });
  }
  return blocked;
}

/** Returns why the resource cannot leave its node now; null if it can, or if the node is not being drained. */
export function whyBlocked(service: ServiceRecord, round: Round): Cause | null {
  return nodesToEmpty(round.input).includes(service.nodeId ?? 0) ? causeOf(service, round) : null;
}

function causeOf(service: ServiceRecord, round: Round): Cause | null {
  const { state } = round.input;
  const host = hostOf(round, service);
  if (host === undefined || isShutDown(state)) return null;
  switch (service.state) {
    case 'started':
    case 'freeze':
      if (state.disarm !== null) return whileDisarmed(state.disarm.phase);
      // Under this shutdown policy, the resources wait for the node to return.
      return host.lrm.mode === 'restart' ? null : whyNotMoved(service, round);
    case 'error':
      return whyErrorStays(service, round);
    case 'ignored':
      if (state.disarm !== null) return whileDisarmed(state.disarm.phase);
      return {
        reason: 'it is unmanaged and may still be running there',
        remedy: `stop it there, and run 'holdfast set ${service.sid} --state stopped'`,
      };
    default:
      return null;
  }
}

function whyNoOtherNode(resource: ServiceRecord, { placement }: Round): Cause | null {
  return whyStuck(situationOf(placement, queryOf({ cause: 'drain', resource })));
}

function whileDisarmed(phase: string): Cause {
  return { reason: `the cluster is ${phase}`, remedy: "run 'holdfast arm'" };
}

function whyNotMoved(service: ServiceRecord, round: Round): Cause | null {
  const { state } = round.input;
  const lost = lostRequirement(state, service);
  // It is about to be stopped.
  if (!isWanted(service) || (lost !== null && !lacksOnlyIgnored(state, service))) return null;
  if (lost !== null && (basesOf(service, round).length > 0 || !movesLive(service, hostOf(round, service))))
    return { reason: lost, remedy: `have Holdfast manage that again, or stop ${service.sid}` };
  const cause = whyNoOtherNode(service, round);
  const isBackingOff = (member: ServiceRecord): boolean =>
    member.state === 'started' && backOffLeftMs(member, round.input) > 0;
  const failed = [service, ...membersOf(service, round)].find(isBackingOff) ?? service;
  const isMoved = service.state === 'started' && hostOf(round, service)?.lrm.mode !== 'shutdown';
  const leftMs = isMoved ? backOffLeftMs(failed, round.input) : 0;
  if (cause !== null || leftMs === 0) return cause;
  return {
    reason: `its next move is delayed (${failed === service ? '' : `${failed.sid}: `}${failed.reason})`,
    retryInS: Math.ceil(leftMs / 1_000),
  };
}

function whyErrorStays(service: ServiceRecord, round: Round): Cause | null {
  const { sid, stopFailed, nodeId } = service;
  const { options, disarm } = round.input.state;
  const host = nameOf(round, nodeId);
  if (stopFailed && round.toReset?.nodeId === nodeId) {
    return { reason: `it cannot be stopped, so ${host} is about to reset itself` };
  }
  if (stopFailed) {
    const reason = `it is in the error state and may still be running there, since ${host} could not stop it`;
    return { reason, remedy: `stop it manually, or see 'holdfast explain ${sid}'` };
  }
  const reason = 'it is in the error state and may still be running there';
  if (!isWanted(service)) return null;
  const isTriedAgain = options.retryErrors && disarm === null && whyNoOtherNode(service, round) === null;
  return isTriedAgain
    ? { reason: `${reason} until it is retried` }
    : { reason, remedy: `run 'holdfast disable ${sid}'` };
}

export function sentenceOn({ sid, reason, remedy, retryInS }: BlockedResource, node: string): Problem {
  return remedy === undefined
    ? problem(
        `${sid} cannot leave ${node} yet, because ${reason}`,
        retryInS === undefined ? 'wait' : `wait for the next attempt within ${retryInS} s`,
      )
    : problem(`${sid} cannot leave ${node}, because ${reason}`, remedy);
}
