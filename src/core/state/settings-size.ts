/** Keeps the settings of the cluster small enough for one message. */

import type { ApplyResult, ClusterState, Group, Rule, ServiceRecord } from './cluster-state.js';
import { limits, refuse } from './cluster-state.js';
import type { ResourceSettings } from './settings.js';

/**
 * Refuses a change that replaces `removed` characters of settings with `added` ones if the total would be too large.
 */
export function refuseTooLarge(state: ClusterState, removed: number, added: number): ApplyResult | null {
  if (added <= removed || isFarFromLimit(state, added)) return null;
  return sizeOfSettings(state) - removed + added <= limits.settingsSize ? null : tooLarge;
}

/** The same for a change that has been applied to a copy. */
export function refuseGrowth(before: ClusterState, after: ClusterState): ApplyResult | null {
  const size = sizeOfSettings(after);
  return size <= limits.settingsSize || size <= sizeOfSettings(before) ? null : tooLarge;
}

/** TPM state grows unasked, so it leaves a quarter free: after a refused edit, a failover would start an old definition. */
export function hasRoomForTpm(state: ClusterState, sid: string, { length }: string): boolean {
  const growth = length - (state.services[sid]?.tpm?.data.length ?? 0);
  return growth <= 0 || (length <= limits.tpmState && growth <= roomForState(state));
}

/** The same for the state of a VM that its definition holds. Returns the length that the definition may reach. */
export function roomForDefinition(state: ClusterState, sid: string): number {
  return (state.services[sid]?.definition.length ?? 0) + roomForState(state);
}

function roomForState(state: ClusterState): number {
  return 0.75 * limits.settingsSize - sizeOfSettings(state);
}

const tooLarge = refuse(
  'HF_CONFLICT',
  `definitions, TPM states, parameters, comments, rules and groups together may not exceed ${limits.settingsSize} characters: shorten or remove some`,
);

interface Totals {
  count: number;
  size: number;
}

/** Counting all resources for each addition would make it slower the more there are. `apply` keeps these current. */
const knownTotals = new WeakMap<ClusterState['services'], Totals>();

/** @param needsCount false if only the size is compared with its limit */
export function totalsOf({ services }: ClusterState, needsCount = true): Readonly<Totals> {
  let totals = knownTotals.get(services);
  // Replicas have to agree on every refusal, so none may depend on what was counted earlier.
  if (
    totals === undefined ||
    (needsCount && totals.count > 0.995 * limits.services) ||
    totals.size > 0.5 * limits.settingsSize
  ) {
    const all = Object.values(services);
    totals = { count: all.length, size: all.reduce((sum, resource) => sum + sizeOfResource(resource), 0) };
    knownTotals.set(services, totals);
  }
  return totals;
}

/** @param sid the only resource that the change touches; null if it may be any */
export function keepingTotals<Result>({ services }: ClusterState, sid: string | null, change: () => Result): Result {
  const before = sid === null ? undefined : services[sid];
  try {
    return change();
  } finally {
    const totals = knownTotals.get(services);
    const after = sid === null ? undefined : services[sid];
    if (totals === undefined || after === undefined) knownTotals.delete(services);
    else {
      totals.count += Number(before === undefined);
      totals.size += sizeOfResource(after) - (before === undefined ? 0 : sizeOfResource(before));
    }
  }
}

/** At least the size of the rules, groups and fence devices. Without it, each change of a resource would visit them all. */
const knownPolicySizes = new WeakMap<ClusterState['rules'], number>();

export function forgetPolicySize({ rules }: ClusterState): void {
  knownPolicySizes.delete(rules);
}

function isFarFromLimit(state: ClusterState, added: number): boolean {
  const policies = knownPolicySizes.get(state.rules) ?? sizeOfPolicies(state);
  knownPolicySizes.set(state.rules, policies);
  return totalsOf(state, false).size + policies + added <= 0.5 * limits.settingsSize;
}

function sizeOfSettings(state: ClusterState): number {
  return totalsOf(state, false).size + sizeOfPolicies(state);
}

function sizeOfPolicies({ rules, groups, fenceDevices = {} }: ClusterState): number {
  let size = 0;
  for (const rule of Object.values(rules)) size += sizeOfRule(rule);
  for (const group of Object.values(groups)) size += sizeOfGroup(group);
  for (const { parameters } of Object.values(fenceDevices)) size += sizeOfParameters(parameters);
  return size;
}

type Sized = Pick<ResourceSettings, 'parameters' | 'definition' | 'probe' | 'comment' | 'requires' | 'after'> &
  Pick<ServiceRecord, 'diskLocations' | 'footprint' | 'claims' | 'tpm' | 'pendingChange'>;

export function sizeOfResource(resource: Sized): number {
  const { parameters, definition, probe, comment, requires, after, diskLocations, footprint, tpm } = resource;
  return (
    (diskLocations === undefined ? 0 : JSON.stringify(diskLocations).length) +
    (footprint === undefined ? 0 : JSON.stringify(footprint).length) +
    sizeOfClaims(resource) +
    sizeOfClaims(resource.pendingChange ?? {}) +
    sizeOfParameters(parameters) +
    sizeOfParameters(resource.pendingChange?.parameters ?? {}) +
    definition.length +
    (tpm?.data.length ?? 0) +
    probe.length +
    comment.length +
    lengthOf(requires) +
    lengthOf(after)
  );
}

function sizeOfClaims({ claims = [] }: Pick<ServiceRecord, 'claims'>): number {
  return claims.reduce((sum, { id, name = '', parents = [] }) => sum + id.length + name.length + lengthOf(parents), 0);
}

export function sizeOfParameters(parameters: Readonly<Record<string, string>>): number {
  let size = 0;
  for (const name in parameters) size += name.length + (parameters[name]?.length ?? 0);
  return size;
}

export function sizeOfRule(rule: Rule): number {
  const nodes = rule.type === 'node-affinity' ? lengthOf(rule.nodes.map(({ name }) => name)) : 0;
  return rule.id.length + rule.comment.length + lengthOf(rule.resources) + nodes;
}

export function sizeOfGroup({ name, comment, nodes }: Group): number {
  return name.length + comment.length + lengthOf(nodes.map((node) => node.name));
}

function lengthOf(texts: readonly string[]): number {
  return texts.reduce((sum, text) => sum + text.length, 0);
}
