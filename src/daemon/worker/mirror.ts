/**
 * Keeps a copy of the agent's node in a worker. A list of changes is one request for each, so an update has only the
 * records that differ. Records are replaced and never modified, so their identity shows that.
 */

import type { Lrm } from '../../core/lrm/lrm.js';
import { LeaderState } from '../../core/manager/leader.js';
import { ResourceIndex } from '../../core/manager/resource-index.js';
import type { LocalNode } from '../../core/node/local-node.js';
import { outdateCaches } from '../../core/state/caches.js';
import { indexClaims } from '../../core/state/claim-index.js';
import { type ClusterState, emptyState } from '../../core/state/cluster-state.js';
import type { ServiceLoad } from '../../core/state/load.js';
import { keepingTotals } from '../../core/state/settings-size.js';
import { deepCopy } from './deep-copy.js';

const collections = ['services', 'rules', 'groups'] as const;
type Collection = (typeof collections)[number];

/** Undefined stands for a removal. */
type Changes = readonly (readonly [key: string, value: unknown])[];

/** A large value that never changes. It is left out if the previous update had it. */
interface Kept {
  readonly $kept: number;
  readonly value?: object;
}

/** The keys under which a node holds such values. So do the items of its lists of entries. */
const keptKeys: readonly string[] = ['load', 'report', 'heartbeat'];

export interface MirrorUpdate {
  readonly nowMs: number;
  /** Without the parts below, and those that `copyOfNode` leaves out. */
  readonly node: unknown;
  /** The log has replaced its state as a whole, so nothing that was derived from the old one is valid. */
  readonly isNewState: boolean;
  readonly state: Omit<ClusterState, Collection>;
  readonly records: Readonly<Record<Collection | 'serviceLoads', Changes>>;
}

/** The agent's side. */
export class MirrorSource {
  readonly #sent = { services: new Sent(), rules: new Sent(), groups: new Sent(), serviceLoads: new Sent() };
  #state: ClusterState | null = null;
  #kept = new Map<object, number>();
  #lastId = 0;

  update(node: LocalNode, nowMs: number): MirrorUpdate {
    const { committed } = node.log;
    const { services: _services, rules: _rules, groups: _groups, ...state } = committed;
    const isNewState = committed !== this.#state;
    this.#state = committed;
    const changesOf = (name: Collection): Changes =>
      this.#sent[name].changes(Object.keys(committed[name]), (key) => committed[name][key]);
    const loads = node.cluster?.heartbeats.serviceLoads ?? new Map<string, ServiceLoad>();
    const records = {
      services: changesOf('services'),
      rules: changesOf('rules'),
      groups: changesOf('groups'),
      serviceLoads: this.#sent.serviceLoads.changes([...loads.keys()], (key) => loads.get(key)),
    };
    return { nowMs, node: this.#copyOfNode(node), isNewState, state, records };
  }

  /** Leaves out what the worker derives or fetches, and earlier states, which only the log's protocol needs. */
  #copyOfNode(node: LocalNode): unknown {
    const { cluster } = node;
    const recent = cluster?.replica.leadership?.recent;
    const omitted = new Set([cluster?.lrm, cluster?.manager.index, cluster?.heartbeats.serviceLoads, recent]);
    const isOmitted = (value: object): boolean =>
      typeof value === 'function' || (omitted as Set<unknown>).has(value) || collections.every((name) => name in value);
    const [before, kept] = [this.#kept, new Map<object, number>()];
    this.#kept = kept;
    return deepCopy(node, (value, key): { by: Kept | undefined } | undefined => {
      if (isOmitted(value)) return { by: undefined };
      const isEntry = key === '' && 'command' in value && 'epoch' in value && 'index' in value;
      if (!isEntry && !keptKeys.includes(key)) return undefined;
      const id = kept.get(value) ?? before.get(value) ?? ++this.#lastId;
      kept.set(value, id);
      return { by: { $kept: id, ...(!before.has(value) && { value }) } };
    });
  }
}

/** The values of a collection that the worker has. */
class Sent {
  readonly #values = new Map<string, unknown>();

  changes(keys: readonly string[], valueFor: (key: string) => unknown): Changes {
    const changed = keys.filter((key) => this.#values.get(key) !== valueFor(key));
    for (const key of changed) this.#values.set(key, valueFor(key));
    const hasLostSome = this.#values.size > keys.length;
    const removed = hasLostSome ? [...this.#values.keys()].filter((key) => valueFor(key) === undefined) : [];
    for (const key of removed) this.#values.delete(key);
    return [...changed, ...removed].map((key) => [key, valueFor(key)]);
  }
}

/** The worker's side. */
export class Mirror {
  #state = emptyState();
  readonly #index = new ResourceIndex();
  readonly #serviceLoads = new Map<string, unknown>();
  #kept = new Map<number, object | undefined>();

  /** @param fetchLrm it has a record for each resource, and is rarely needed */
  apply(update: MirrorUpdate, fetchLrm: () => Omit<Lrm, 'state'>): LocalNode {
    this.#applyToState(update);
    for (const [sid, load] of update.records.serviceLoads)
      if (load === undefined) this.#serviceLoads.delete(sid);
      else this.#serviceLoads.set(sid, load);
    const node = this.#withKept(update.node);
    Object.assign(node.log, { committed: this.#state, refused: new WeakSet() });
    const { cluster } = node;
    if (cluster === null) return node;
    const leader = LeaderState.prototype.copy.call(cluster.manager.leader);
    Object.assign(cluster.manager, { index: this.#index, leader });
    Object.assign(cluster.heartbeats, { serviceLoads: this.#serviceLoads });
    let lrm: Lrm | undefined;
    Object.defineProperty(cluster, 'lrm', { get: () => (lrm ??= { ...fetchLrm(), state: this.#state }) });
    return node;
  }

  /** The state stays the same object, as in the agent, so that the index follows only the new entries. */
  #applyToState({ isNewState, state, records }: MirrorUpdate): void {
    const { services, rules, groups } = this.#state;
    if (isNewState) this.#state = { ...state, services, rules, groups };
    for (const key of Object.keys(this.#state)) Reflect.deleteProperty(this.#state, key);
    Object.assign(this.#state, state, { services, rules, groups });
    const change = (name: Collection, key: string, value: unknown): boolean =>
      value === undefined ? Reflect.deleteProperty(this.#state[name], key) : Reflect.set(this.#state[name], key, value);
    for (const [sid, value] of records.services) keepingTotals(this.#state, sid, () => change('services', sid, value));
    for (const [sid] of records.services) indexClaims(services, sid);
    for (const name of ['rules', 'groups'] as const) for (const [key, value] of records[name]) change(name, key, value);
    outdateCaches(this.#state);
  }

  #withKept(copy: unknown): LocalNode {
    const before = this.#kept;
    this.#kept = new Map();
    return deepCopy(copy, (each) => {
      if (!('$kept' in each)) return undefined;
      const { $kept: id, value = before.get(id) } = each as Kept;
      this.#kept.set(id, value);
      return { by: value };
    }) as LocalNode;
  }
}
