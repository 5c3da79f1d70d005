/** Which resources should run, and where they could, by the true log and the rules as the user wrote them. */

import type { ClusterState, NodeRecord, ServiceRecord } from '../../core/state/cluster-state.js';
import { seeksNode } from '../../core/state/service-states.js';
import { defaultCapacity } from '../world/load-meter.js';
import { breachAt, isAt, type RulesInForce } from './rules/placement.js';

export function shouldRun(state: ClusterState, service: ServiceRecord): boolean {
  if (service.requested !== 'started' || service.removing) return false;
  return service.requires.every((sid) => {
    const other = state.services[sid];
    return other !== undefined && other.state !== 'error' && shouldRun(state, other);
  });
}

/** True if it would run, but for a requirement that is left to an operator. It is then neither stopped nor started. */
export function runsOnIgnored(state: ClusterState, service: ServiceRecord): boolean {
  const isMet = (other: ServiceRecord | undefined): boolean =>
    other !== undefined &&
    !other.removing &&
    (other.requested === 'ignored' || (other.state !== 'error' && runsOnIgnored(state, other)));
  return (
    service.requested === 'started' && !service.removing && service.requires.every((sid) => isMet(state.services[sid]))
  );
}

/** True if the operator has chosen to deal with this error. */
export function waitsForOperator(
  { options }: ClusterState,
  { state, stopFailed, onStopFailure }: ServiceRecord,
): boolean {
  return state === 'error' && (!options.retryErrors || (stopFailed && onStopFailure === 'error'));
}

/** True if it should run, and no operator has taken that out of Holdfast's hands. */
export function isManagedToRun(state: ClusterState, service: ServiceRecord): boolean {
  const isActive = state.disarm === null && state.shutdown === undefined;
  return isActive && shouldRun(state, service) && !waitsForOperator(state, service);
}

/** Returns all that the resource requires, directly or through another one. */
export function requirementsOf({ services }: ClusterState, service: ServiceRecord): ServiceRecord[] {
  // The loop also visits what it adds to the set.
  const all = new Set(service.requires);
  for (const sid of all) for (const required of services[sid]?.requires ?? []) all.add(required);
  return [...all].flatMap((sid) => services[sid] ?? []);
}

/** Returns the nodes that could start the resource now; none while it waits for one that starts before it. */
export function freeNodes(state: ClusterState, rules: RulesInForce, service: ServiceRecord): NodeRecord[] {
  const waits = [...service.requires, ...service.after].some((sid) => {
    const other = state.services[sid];
    const migratesElsewhere = other?.state === 'migrate' && !matesOf(service.sid, rules).includes(sid);
    const runs = migratesElsewhere || (other?.state === 'started' && other.running);
    return other !== undefined && !runs && shouldRun(state, other);
  });
  return waits || predecessorsOf(state, service).length > 0
    ? []
    : Object.values(state.nodes).filter(
        ({ nodeId }) => couldTake(state, rules, service.sid, nodeId) && !mayBeReserved(state, service, nodeId),
      );
}

/** True if the node's memory may be kept for a resource of no lower priority, which only waits until what starts before it is ready. */
function mayBeReserved(state: ClusterState, service: ServiceRecord, nodeId: number): boolean {
  const all = Object.values(state.services);
  const isInLine = (each: ServiceRecord | undefined): boolean => {
    if (each === undefined || each === service || !seeksNode(each.state)) return false;
    const earlier = [...each.requires, ...each.after].map((sid) => state.services[sid]);
    return earlier.length > 0 && earlier.every((other) => other?.running === true || isInLine(other));
  };
  const isNext = (each: ServiceRecord): boolean => each.priority >= service.priority && isInLine(each);
  return (
    all.some(isNext) &&
    !fitsInMemory(
      state,
      all.filter((each) => each === service || isAt(each, nodeId) || isNext(each)),
    )
  );
}

/** Returns the removed or changed resources that may be the same workload as one that has yet to run. */
export function predecessorsOf(state: ClusterState, service: ServiceRecord): ServiceRecord[] {
  const { uid, addedIndex, replaces = [], agent, hasRun } = service;
  const mayBeReplaced = ({ removal, agent: its }: ServiceRecord): boolean =>
    its === agent || (removal === undefined ? uid === addedIndex : [addedIndex, ...replaces].includes(removal.index));
  const isInTheWay = (other: ServiceRecord): boolean =>
    other.removing
      ? mayBeReplaced(other)
      : other.pendingChange !== undefined && other.requested !== 'ignored' && other.agent === agent;
  return hasRun ? [] : Object.values(state.services).filter(isInTheWay);
}

/** True if the rules allow the resource on that node, together with all its colocated resources. */
export function couldTake(state: ClusterState, rules: RulesInForce, sid: string, nodeId: number): boolean {
  if (rules.idleIds.includes(nodeId)) return false;
  const mates = matesOf(sid, rules);
  const isElsewhere = (mate: string): boolean =>
    Object.values(state.nodes).some((node) => node.nodeId !== nodeId && isAt(state.services[mate], node.nodeId));
  const isNeeded = (each: string): boolean => state.services[each]?.requested === 'started';
  const isAllowed = (each: string): boolean =>
    !(rules.isUnfit(each, nodeId) && isNeeded(each)) &&
    breachAt(state, rules, each, nodeId) === null &&
    !isMateOfOther(state, rules, each, nodeId);
  const isThere = (service: ServiceRecord): boolean =>
    isAt(service, nodeId) || service.sid === sid || (mates.includes(service.sid) && shouldRun(state, service));
  return (
    !mates.some(isElsewhere) &&
    [sid, ...mates].every(isAllowed) &&
    fitsInMemory(state, Object.values(state.services).filter(isThere))
  );
}

/** True if one node can run all of these resources. In a random run, all nodes are alike. */
export function fitsInMemory({ options }: ClusterState, services: readonly ServiceRecord[]): boolean {
  const fits = (inHugePages: boolean): boolean =>
    services
      .filter(({ definition }) => definition.includes('<hugepages') === inHugePages)
      .reduce((sum, { memoryMiB }) => sum + memoryMiB * 2 ** 20, 0) <= defaultCapacity.memoryBytes;
  return options.overcommit || (fits(false) && fits(true));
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

/** Returns the resource and its mates. */
export function membersOf({ services }: ClusterState, rules: RulesInForce, service: ServiceRecord): ServiceRecord[] {
  return [service, ...matesOf(service.sid, rules).flatMap((sid) => services[sid] ?? [])];
}

/** Returns the state as if the resource were on no node. */
export function without(state: ClusterState, sid: string): ClusterState {
  const service = state.services[sid];
  if (service === undefined) return state;
  return { ...state, services: { ...state.services, [sid]: { ...service, state: 'request_start', targetId: null } } };
}
