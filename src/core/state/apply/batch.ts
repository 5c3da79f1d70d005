/**
 * Applies several changes of the configuration as one entry of the log: all of them, or none.
 *
 * A single command checks limits and references against the whole state. For thousands of commands that would block the
 * agent for seconds, so a batch is checked once, at its end. Its parts may therefore come in any order.
 */

import { outdateCaches } from '../caches.js';
import { indexClaims } from '../claim-index.js';
import { refuseConflict } from '../claims.js';
import {
  type ApplyResult,
  type BatchPart,
  type ClusterState,
  copyState,
  done,
  limits,
  refuse,
  type ServiceRecord,
} from '../cluster-state.js';
import { firstCycle } from '../dependencies.js';
import { tracksReplacements } from '../needed-version.js';
import { dependantsOf } from '../references.js';
import { keepingTotals, refuseGrowth } from '../settings-size.js';
import { removeDevice, setDevice } from './fence-devices.js';
import { noSuchGroup, setChannels, setOptions } from './policies.js';
import { alreadyExists, changedResource, newResource, noSuchResource, removalOf, waitsForItself } from './resources.js';

export function applyBatch(state: ClusterState, parts: readonly BatchPart[], index: number): ApplyResult {
  const draft = copyState(state);
  for (const part of parts) {
    const result = applyPart(draft, part, index);
    if (!result.ok) return result;
  }
  const refusal =
    refuseCounts(draft) ??
    refuseGrowth(state, draft) ??
    refuseReferences(state, draft) ??
    refuseConflicts(draft, parts) ??
    keepingTotals(draft, null, () => orderRemovals(state, draft, parts, index));
  if (refusal !== null) return refusal;
  if (tracksReplacements(state)) linkReplacements(draft, parts, index);
  for (const field of ['fenceDevices', 'channels'] as const) if (draft[field] === undefined) delete state[field];
  Object.assign(state, draft);
  return done;
}

/** Applies one part, without the checks that need the whole batch. */
export function applyPart(state: ClusterState, part: BatchPart, index: number): ApplyResult {
  const result = keepingTotals(state, null, () => dispatch(state, part, index));
  outdateCaches(state, part.type);
  if ('claims' in part) indexClaims(state.services, part.sid);
  return result;
}

function dispatch(state: ClusterState, part: BatchPart, index: number): ApplyResult {
  switch (part.type) {
    case 'resource-add':
      if (state.services[part.sid] !== undefined) return alreadyExists(state, part.sid);
      state.services[part.sid] = newResource(state, part, index);
      return done;
    case 'resource-set': {
      const changed = changedResource(state, part, index);
      if ('ok' in changed) return changed;
      state.services[part.sid] = part.changes.definition === undefined ? changed : { ...changed, definedIndex: index };
      return done;
    }
    case 'resource-remove': {
      const service = state.services[part.sid];
      if (service === undefined) return noSuchResource(part.sid);
      state.services[part.sid] = { ...service, removing: true, stopFailed: false };
      return done;
    }
    case 'group-set':
      state.groups[part.group.name] = part.group;
      return done;
    case 'group-remove':
      delete state.groups[part.name];
      return done;
    case 'rule-set':
      state.rules[part.rule.id] = part.rule;
      return done;
    case 'rule-remove':
      delete state.rules[part.id];
      return done;
    case 'options-set':
      return setOptions(state, part.changes);
    case 'channels-set':
      return setChannels(state, part.channels);
    case 'fence-device-set':
      return setDevice(state, part.device, part.mode);
    case 'fence-device-remove':
      return removeDevice(state, part.id);
  }
}

/** Records what has to wait for each removed resource, and what that has to wait for. */
function orderRemovals(
  before: ClusterState,
  after: ClusterState,
  parts: readonly BatchPart[],
  index: number,
): ApplyResult | null {
  const sids = parts.flatMap((part) => (part.type === 'resource-remove' ? part.sid : []));
  if (sids.length === 0) return null;
  for (const sid of sids) {
    const [old, removed] = [before.services[sid], after.services[sid]];
    const remaining = dependantsOf(before, sid).filter((each) => after.services[each.sid]?.removing === false);
    const removal = old?.removing === false ? removalOf(before, old, remaining, index) : undefined;
    if (removed === undefined || removal === undefined) continue;
    after.services[sid] = { ...removed, removal };
    for (const dependant of removal.dependants.flatMap((each) => after.services[each] ?? [])) {
      const requires = [...new Set([...dependant.requires, sid])];
      if (requires.length > limits.dependencies) return stopFirst(dependant.sid, sid);
      after.services[dependant.sid] = { ...dependant, requires };
    }
  }
  const cycle = firstCycle(after);
  const at = cycle?.findLastIndex((sid) => sids.includes(sid)) ?? 0;
  return cycle === null ? null : stopFirst(cycle[at - 1] ?? '', cycle[at] ?? '');
}

/**
 * What a batch adds or redefines may be a renamed resource that it removes. If that one had not run yet, its successor
 * inherits what it was waiting for.
 */
function linkReplacements({ services }: ClusterState, parts: readonly BatchPart[], index: number): void {
  const removed = parts.flatMap((part) => (part.type === 'resource-remove' ? (services[part.sid] ?? []) : []));
  if (removed.length === 0) return;
  const all = Object.values(services);
  const pending = new Set(all.flatMap(({ removal }) => removal?.index ?? []));
  const inherited = new Set([index, ...removed.flatMap(({ replaces = [] }) => replaces)]);
  const changed = new Set(parts.flatMap((part) => (part.type === 'resource-set' ? part.sid : [])));
  const isRedefined = ({ sid, addedIndex, pendingChange }: ServiceRecord): boolean =>
    addedIndex === index || (pendingChange !== undefined && changed.has(sid));
  for (const service of all.filter(isRedefined)) {
    const replaces = [...new Set([...inherited, ...(service.replaces ?? [])])].filter((each) => pending.has(each));
    services[service.sid] = { ...service, replaces };
  }
}

function stopFirst(dependant: string, sid: string): ApplyResult {
  return refuse('HF_CONFLICT', `${sid} cannot be replaced while ${dependant} runs on it: stop ${dependant} first`);
}

function refuseConflicts(after: ClusterState, parts: readonly BatchPart[]): ApplyResult | null {
  for (const part of parts) {
    const resource = 'claims' in part ? after.services[part.sid] : undefined;
    const refusal = resource && refuseConflict(after, resource);
    if (refusal) return refusal;
  }
  return null;
}

function refuseCounts(state: ClusterState): ApplyResult | null {
  for (const [kind, name] of [
    ['services', 'resources'],
    ['groups', 'groups'],
    ['rules', 'rules'],
  ] as const) {
    if (Object.keys(state[kind]).length > limits[kind])
      return refuse('HF_CONFLICT', `a cluster can have at most ${limits[kind]} ${name}: remove some`);
  }
  return null;
}

/** Refuses only what the batch causes. The state may already name a resource that has gone. */
function refuseReferences(before: ClusterState, after: ClusterState): ApplyResult | null {
  const isThere = (service: ServiceRecord | undefined): boolean => service !== undefined && !service.removing;
  for (const service of Object.values(after.services)) {
    const { sid, group, requires, after: predecessors, removing } = service;
    if (group !== null && after.groups[group] === undefined) return noSuchGroup(group);
    if (removing) continue;
    const old = before.services[sid];
    const wasMissing = (other: string): boolean =>
      !isThere(before.services[other]) && (old?.requires.includes(other) || old?.after.includes(other)) === true;
    const missing = [...requires, ...predecessors].find((each) => !isThere(after.services[each]) && !wasMissing(each));
    if (missing !== undefined)
      return refuse('HF_NOT_FOUND', `${sid} would depend on ${missing}, which would not exist: remove that dependency`);
  }
  const cycle = firstCycle(after);
  return cycle === null ? null : waitsForItself(cycle);
}
