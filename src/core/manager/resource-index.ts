/**
 * What the manager has to know about all resources, kept up to date one commit at a time, so that a round need not look
 * at those that are at rest (agenda.ts). It is derived from the committed state alone, and the simulator checks that.
 */

import { compareSids } from '../names.js';
import { compileRules } from '../placement/compiled-rules.js';
import { type CompiledRules, hasOwnRules } from '../placement/rules.js';
import type { Tally } from '../placement/tallies.js';
import type { Entry } from '../protocol/messages.js';
import type { ClusterState, ServiceRecord } from '../state/cluster-state.js';

type Sids = Set<string>;
const none: ReadonlySet<string> = new Set();

export class ResourceIndex {
  /** The ids of all resources, in the order in which the manager processes them. */
  order: string[] = [];
  rules: CompiledRules = { sets: new Map(), dropped: [], warnings: [] };
  /** The resources that are not at rest. */
  readonly pending: Sids = new Set();
  /** The managed resources at rest, by node and by the boot in which they run. Stopped ones have no boot. */
  readonly resting = new Map<number, Map<string | null, Sids>>();
  /** What the running resources at rest use, and those that it has yet to count again. See planner/context.ts. */
  readonly tallies = new Map<number, Tally>();
  readonly untallied: Sids = new Set();
  /** What has changed since the manager last took note; `all` if it may concern any resource. */
  changed: Sids | 'all' = 'all';
  /** The log index of the state. */
  logIndex = -1;
  private state: ClusterState | null = null;
  private readonly records = new Map<string, ServiceRecord>();
  private readonly dependants = new Map<string, Sids>();
  /** The resources that have an effect on the compiled rules, whatever those name. */
  private readonly ruled: Sids = new Set();
  private named: ReadonlySet<string> = none;
  /** What the rules were compiled from; null if they have to be compiled again. */
  private rulesKey: string | null = null;
  private configurationIndex = -1;

  /** @param since the entries that were committed since `logIndex`; null if they are not known */
  follow(state: ClusterState, logIndex: number, since: readonly Pick<Entry, 'command'>[] | null): this {
    if (state === this.state && logIndex === this.logIndex) return this;
    const commands = state === this.state ? since?.map(({ command }) => command) : undefined;
    if (commands?.every((command) => 'sid' in command)) {
      for (const { sid, type } of commands) {
        if (type === 'resource-remove' && this.named.has(sid)) this.rulesKey = null;
        // A removal also changes the resources that require it.
        const others = type === 'resource-remove' || type === 'service-forget' ? this.dependantsOf(sid) : none;
        for (const each of [sid, ...others]) this.update(each, state.services[each]);
      }
    } else this.followAll(state);
    this.compile(state);
    this.state = state;
    this.logIndex = logIndex;
    this.configurationIndex = state.configurationIndex;
    return this;
  }

  /** Returns the resources that require this one directly. */
  dependantsOf(sid: string): ReadonlySet<string> {
    return this.dependants.get(sid) ?? none;
  }

  /** Returns the records of these resources, in the order in which the manager processes them. */
  sorted({ services }: ClusterState, sids: ReadonlySet<string>): ServiceRecord[] {
    const isMany = sids.size > this.order.length / 32;
    const order = isMany ? this.order.filter((sid) => sids.has(sid)) : [...sids].sort(compareSids);
    return order.map((sid) => services[sid]).filter((resource) => resource !== undefined);
  }

  private followAll(state: ClusterState): void {
    this.changed = 'all';
    if (state !== this.state || state.configurationIndex !== this.configurationIndex) this.rulesKey = null;
    const sids = Object.keys(state.services);
    const isSame = sids.length === this.records.size && sids.every((sid) => this.records.has(sid));
    if (!isSame) {
      this.order = sids.sort(compareSids);
      for (const sid of this.records.keys()) if (state.services[sid] === undefined) this.replace(sid, undefined);
    }
    for (const sid of sids) this.replace(sid, state.services[sid]);
  }

  private update(sid: string, resource: ServiceRecord | undefined): void {
    if (resource === undefined && this.records.has(sid)) this.order.splice(positionOf(this.order, sid), 1);
    if (resource !== undefined && !this.records.has(sid)) this.order.splice(positionOf(this.order, sid), 0, sid);
    this.replace(sid, resource);
  }

  private replace(sid: string, resource: ServiceRecord | undefined): void {
    const before = this.records.get(sid);
    if (before === resource) return;
    if (before !== undefined) this.enter(before, 'delete');
    this.tallies.get(before?.nodeId ?? 0)?.set(sid, null);
    if (resource !== undefined) this.enter(resource, 'add');
    const comesOrGoes = before === undefined || resource === undefined;
    if (ruleKeyOf(before) !== ruleKeyOf(resource) || (comesOrGoes && this.named.has(sid))) this.rulesKey = null;
    this.untallied.add(sid);
    // What it used to require may have been waiting for it.
    if (this.changed !== 'all') for (const each of [sid, ...(before?.requires ?? [])]) this.changed.add(each);
  }

  private enter(resource: ServiceRecord, how: 'add' | 'delete'): void {
    const { sid, nodeId, bootId, state, requires } = resource;
    if (how === 'add') this.records.set(sid, resource);
    else this.records.delete(sid);
    if (hasOwnRules(resource)) this.ruled[how](sid);
    for (const required of requires) change(this.dependants, required, how, sid);
    if (!isAtRest(resource)) this.pending[how](sid);
    else if (nodeId !== null && state !== 'ignored') {
      const boots = this.resting.get(nodeId) ?? new Map<string | null, Sids>();
      change(boots, bootId, how, sid);
      if (boots.size > 0) this.resting.set(nodeId, boots);
      else this.resting.delete(nodeId);
    }
  }

  private compile(state: ClusterState): void {
    const nodeNames = Object.values(state.nodes).map(({ name }) => name);
    const key = nodeNames.join(' ');
    if (key === this.rulesKey) return;
    const rules = Object.values(state.rules);
    this.named = new Set(rules.flatMap(({ resources }) => resources));
    const services = this.sorted(state, new Set([...this.ruled, ...this.named]));
    const before = this.rules.sets;
    this.rules = compileRules({ rules, groups: Object.values(state.groups), services, nodeNames });
    this.rulesKey = key;
    if (this.changed !== 'all') for (const sid of [...before.keys(), ...this.rules.sets.keys()]) this.changed.add(sid);
  }
}

/** Returns the part of the manager's input that is derived from a state for which no index is kept. */
export function indexed(state: ClusterState): { readonly index: ResourceIndex; readonly rules: CompiledRules } {
  const index = new ResourceIndex().follow(state, 0, null);
  return { index, rules: index.rules };
}

/** True if it is as requested, so that its own record calls for no decision, however much time passes. */
export function isAtRest(resource: ServiceRecord): boolean {
  const { state, requested, running, order, removing, bootId, rescue } = resource;
  if (order !== null || removing) return false;
  if (state === 'started') return running && requested === 'started' && rescue === undefined;
  if (state === 'stopped')
    return bootId === null && !resource.pendingChange && (requested === 'stopped' || requested === 'disabled');
  return state === 'ignored' && requested === 'ignored';
}

function ruleKeyOf(resource: ServiceRecord | undefined): string {
  return resource && hasOwnRules(resource) ? `${resource.group} ${resource.failback} ${resource.stack}` : '';
}

function change<Key>(sets: Map<Key, Sids>, key: Key, how: 'add' | 'delete', sid: string): void {
  const sids = sets.get(key) ?? new Set();
  sids[how](sid);
  if (sids.size > 0) sets.set(key, sids);
  else sets.delete(key);
}

function positionOf(order: readonly string[], sid: string): number {
  let [low, high] = [0, order.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareSids(order[middle] ?? sid, sid) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
