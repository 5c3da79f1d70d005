/** The settings `requires` and `after`: they delay the start of a resource, and `requires` also stops it. */

import type { ClusterState, ServiceRecord } from './cluster-state.js';
import { seeksNode } from './service-states.js';

/** Returns a path from `sid` through its new dependencies back to itself, or null if there is none. */
export function cycleThrough(
  state: ClusterState,
  sid: string,
  dependencies: readonly string[],
): readonly string[] | null {
  const cameFrom = new Map<string, string>();
  const open = dependencies.map((at) => ({ at, from: sid }));
  for (let next = open.pop(); next !== undefined; next = open.pop()) {
    const { at, from } = next;
    if (at === sid) return [...wayTo(from, sid, cameFrom), sid];
    if (cameFrom.has(at)) continue;
    cameFrom.set(at, from);
    const service = state.services[at];
    if (service !== undefined)
      for (const on of [...service.requires, ...service.after]) open.push({ at: on, from: at });
  }
  return null;
}

/** Returns a path from a resource through its dependencies back to itself; null if the state has none. */
export function firstCycle(state: ClusterState): readonly string[] | null {
  const { services } = state;
  const dependenciesOf = (sid: string): string[] => [
    ...(services[sid]?.requires ?? []),
    ...(services[sid]?.after ?? []),
  ];
  const finished = new Set<string>();
  // A chain may be longer than the call stack allows. A resource is on the current path while it is in here.
  const unvisited = new Map<string, string[]>();
  for (const start in services) {
    const path = [start];
    for (let sid = path.at(-1); sid !== undefined; sid = path.at(-1)) {
      const open = unvisited.get(sid) ?? (finished.has(sid) ? [] : dependenciesOf(sid));
      unvisited.set(sid, open);
      const next = open.pop();
      if (next === undefined) {
        finished.add(sid);
        unvisited.delete(sid);
        path.pop();
      } else if (unvisited.has(next)) return [...path.slice(path.indexOf(next)), next];
      else path.push(next);
    }
  }
  return null;
}

function wayTo(last: string, sid: string, cameFrom: ReadonlyMap<string, string>): string[] {
  const backwards: string[] = [];
  for (let at = last; at !== sid; at = cameFrom.get(at) ?? sid) backwards.push(at);
  return [sid, ...backwards.reverse()];
}

/**
 * Returns why the resource must not be started yet, as a clause that could follow "because"; null if it may be started.
 * @param isStuck true for a resource that finds no node, for which `after` does not wait
 */
export function waitsFor(
  state: ClusterState,
  service: ServiceRecord,
  isStuck: (other: ServiceRecord) => boolean = () => false,
): string | null {
  for (const sid of service.requires) {
    const other = state.services[sid];
    const isRunning = other?.state === 'migrate' || (other?.state === 'started' && other.running);
    if (!isRunning) return `it requires ${sid}, which is not running yet`;
  }
  for (const sid of service.after) {
    const other = state.services[sid];
    if (other !== undefined && isStarting(state, other) && !isStuck(other))
      return `it starts after ${sid}, which is still starting`;
  }
  return null;
}

/** A resource with a missing requirement will not start now, so nothing waits for it. */
function isStarting(state: ClusterState, service: ServiceRecord): boolean {
  if (service.requested !== 'started' || service.removing || lostRequirement(state, service) !== null) return false;
  const now = service.state;
  // A resource that is requested to run is stopped only to be started again.
  const restarts = now === 'request_stop' || now === 'stopped';
  return restarts || seeksNode(now) || (now === 'started' && !service.running);
}

/**
 * Returns why the resource has to stop, as a clause that could follow "because". Returns null if all its direct and
 * indirect requirements are requested to run. They need not be running yet.
 */
export function lostRequirement(
  state: ClusterState,
  service: ServiceRecord,
  known: Findings = new Map(),
): string | null {
  for (const first of [...service.requires].reverse()) {
    const problem = firstFinding(state, first, (sid) => obstacleTo(state, sid), known);
    if (problem !== null) return obstacleTo(state, first) ?? `it requires ${first}, which cannot run: ${problem}`;
  }
  return null;
}

/** True if nothing keeps the resource from running but requirements that an operator has left unmanaged. */
export function lacksOnlyIgnored(state: ClusterState, { requires }: ServiceRecord): boolean {
  const isIgnored = (sid: string): boolean =>
    state.services[sid]?.requested === 'ignored' && !state.services[sid].removing;
  const known: Findings = new Map();
  return requires.every(
    (sid) => firstFinding(state, sid, (each) => (isIgnored(each) ? null : obstacleTo(state, each)), known) === null,
  );
}

/** Results of `firstFinding`, by sid. They are valid for one test, and only until the state changes. */
export type Findings = Map<string, string | null>;

/**
 * Returns the first result of the test that is not null, for the resource or any of its direct and indirect
 * requirements. Callers that share `known` walk a long chain once, and not once for each of its links.
 */
export function firstFinding(
  { services }: ClusterState,
  start: string,
  test: (sid: string) => string | null,
  known: Findings,
): string | null {
  // A chain may be longer than the call stack allows.
  const path = known.has(start) ? [] : [start];
  for (let sid = path.at(-1); sid !== undefined; sid = path.at(-1)) {
    const own = test(sid);
    known.set(sid, own);
    const next = own === null ? services[sid]?.requires.findLast((on) => known.get(on) !== null) : undefined;
    if (next !== undefined && !known.has(next)) path.push(next);
    else {
      if (next !== undefined) known.set(sid, known.get(next) ?? null);
      path.pop();
    }
  }
  return known.get(start) ?? null;
}

function obstacleTo(state: ClusterState, sid: string): string | null {
  const service = state.services[sid];
  if (service === undefined) return `it requires ${sid}, which does not exist`;
  if (service.removing) return `it requires ${sid}, which is being removed`;
  if (service.requested === 'ignored') return `it requires ${sid}, which is not managed`;
  if (service.isRestarting) return `it requires ${sid}, which is being restarted`;
  if (service.requested !== 'started') return `it requires ${sid}, which is not requested to run`;
  return service.state === 'error' ? `it requires ${sid}, which is in the error state` : null;
}

/** A requirement has the priority of its most important dependant, which cannot run without it. */
export function prioritiesOf(
  services: readonly ServiceRecord[],
  state: ClusterState,
): (service: ServiceRecord) => number {
  const inherited = new Map<string, number>();
  // The most important dependants come first, so that no requirement is visited twice.
  const dependants = services.filter(({ requires }) => requires.length > 0).sort((a, b) => b.priority - a.priority);
  for (const { requires, priority } of dependants) {
    const open = [...requires];
    for (let sid = open.pop(); sid !== undefined; sid = open.pop()) {
      const required = state.services[sid];
      if (required === undefined || inherited.has(sid)) continue;
      inherited.set(sid, Math.max(required.priority, priority));
      open.push(...required.requires);
    }
  }
  return ({ sid, priority }) => inherited.get(sid) ?? priority;
}

/** Returns the direct and indirect requirements of the resource. */
export function allRequirementsOf(state: ClusterState, service: ServiceRecord): ServiceRecord[] {
  return reachedFrom(state, service, ({ requires }) => requires);
}

/** Returns everything that the resource requires or starts after, directly or indirectly. */
export function allPredecessorsOf(state: ClusterState, service: ServiceRecord): ServiceRecord[] {
  return reachedFrom(state, service, ({ requires, after }) => [...requires, ...after]);
}

/**
 * Returns the length of the longest chain of resources that stop after each of these, and after each of their
 * predecessors.
 */
export function levelsBelow({ services }: ClusterState, from: readonly ServiceRecord[]): Map<string, number> {
  const levels = new Map<string, number>();
  // A chain may be longer than the call stack allows.
  const open = [...from];
  for (let service = open.at(-1); service !== undefined; service = open.at(-1)) {
    const below = [...service.requires, ...service.after].flatMap((sid) => services[sid] ?? []);
    const unknown = below.filter(({ sid }) => !levels.has(sid));
    if (unknown.length === 0) {
      levels.set(service.sid, Math.max(0, ...below.map(({ sid }) => 1 + (levels.get(sid) ?? 0))));
      open.pop();
    } else open.push(...unknown);
  }
  return levels;
}

function reachedFrom(
  { services }: ClusterState,
  service: ServiceRecord,
  next: (from: ServiceRecord) => readonly string[],
): ServiceRecord[] {
  // The loop also visits what it adds to the set.
  const all = new Set([service]);
  for (const from of all) for (const sid of next(from)) all.add(services[sid] ?? service);
  return [...all].slice(1);
}

export function levelInStack(state: ClusterState | null | undefined, { requires, stack }: ServiceRecord): number {
  return requires.filter((sid) => state?.services[sid]?.stack === stack).length;
}
