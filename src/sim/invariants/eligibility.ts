/** Which resources should run, and where they could, by the true log and the rules as the user wrote them. */

import type { ClusterState, NodeRecord, ServiceRecord } from '../../core/state/cluster-state.js';
import { breachAt, isAt, type RulesInForce } from './placement.js';

export function shouldRun(state: ClusterState, service: ServiceRecord): boolean {
  if (service.requested !== 'started' || service.removing) return false;
  return service.requires.every((sid) => {
    const other = state.services[sid];
    return other !== undefined && other.state !== 'error' && shouldRun(state, other);
  });
}

/** True if the operator has chosen to deal with this error. */
export function waitsForOperator(
  { options }: ClusterState,
  { state, stopFailed, onStopFailure }: ServiceRecord,
): boolean {
  return state === 'error' && (!options.retryErrors || (stopFailed && onStopFailure === 'error'));
}

/** Returns the nodes that could start the resource now; none while it waits for one that starts before it. */
export function freeNodes(state: ClusterState, rules: RulesInForce, service: ServiceRecord): NodeRecord[] {
  const waits = [...service.requires, ...service.after].some((sid) => {
    const other = state.services[sid];
    return other !== undefined && !(other.state === 'started' && other.running) && shouldRun(state, other);
  });
  return waits ? [] : Object.values(state.nodes).filter(({ nodeId }) => couldTake(state, rules, service.sid, nodeId));
}

/** True if the rules allow the resource on that node, together with all its mates. */
export function couldTake(state: ClusterState, rules: RulesInForce, sid: string, nodeId: number): boolean {
  if (rules.idleIds.includes(nodeId)) return false;
  const mates = matesOf(sid, rules);
  const isElsewhere = (mate: string): boolean =>
    Object.values(state.nodes).some((node) => node.nodeId !== nodeId && isAt(state.services[mate], node.nodeId));
  const isAllowed = (each: string): boolean =>
    breachAt(state, rules, each, nodeId) === null && !isMateOfOther(state, rules, each, nodeId);
  return !mates.some(isElsewhere) && [sid, ...mates].every(isAllowed);
}

/** True if a resource on that node has to run together with another one, which a rule keeps apart from this one. */
function isMateOfOther(state: ClusterState, rules: RulesInForce, sid: string, nodeId: number): boolean {
  const others = rules.apart.flatMap(({ resources }) => (resources.includes(sid) ? resources : []));
  const mates = others.flatMap((other) => (other === sid ? [] : matesOf(other, rules)));
  return mates.some((mate) => isAt(state.services[mate], nodeId));
}

/** Returns the resources that rules keep together with this one, directly or through another resource. */
export function matesOf(sid: string, { together }: RulesInForce): string[] {
  // The loop also visits what it adds to the set.
  const all = new Set([sid]);
  for (const each of all) {
    for (const { resources } of together) if (resources.includes(each)) for (const mate of resources) all.add(mate);
  }
  return [...all].filter((each) => each !== sid);
}

export function without(state: ClusterState, sid: string): ClusterState {
  const { [sid]: _, ...services } = state.services;
  return { ...state, services };
}
