/** Turns the difference between a document and the cluster into the parts of one batch. It changes nothing. */

import { isDeepStrictEqual } from 'node:util';
import { HoldfastError } from '../../core/errors.js';
import { nearestName } from '../../core/names.js';
import type { Problem } from '../../core/problem.js';
import { applyPart } from '../../core/state/apply/batch.js';
import { waitsForItself } from '../../core/state/apply/resources.js';
import {
  type ApplyResult,
  type BatchPart,
  type ClusterState,
  copyState,
  noChannels,
} from '../../core/state/cluster-state.js';
import { firstCycle } from '../../core/state/dependencies.js';
import { isFreezeLimitChosen, unsetFreezeLimitOf } from '../../core/state/freeze-limit.js';
import { defaultOptions } from '../../core/state/settings.js';
import type { FenceAdd } from '../changes/bodies.js';
import { fencedNode } from '../changes/fence-devices.js';
import type { RowContext } from '../changes/planned-change.js';
import { newGroup, newRule } from '../changes/policies.js';
import { type DocumentErrors, KeyError, type Path } from './document.js';
import { AgentNames, isSame, type PlannedResource, planResource } from './plan-resource.js';
import type { Wanted, WantedResource } from './read.js';
import { withStacks } from './stacks.js';

export interface PlanOptions {
  /** Remove or reset what the document lacks. */
  readonly prune: boolean;
  /** Replace a definition although it was edited after the document was written. */
  readonly force: boolean;
  /** Returns why a part is not Holdfast's to make; null if it is. */
  readonly veto: (part: BatchPart) => Problem | null;
}

/** Drivers ask systemd or libvirt about each resource, so several are planned at a time. */
const concurrency = 16;

export class Plan {
  readonly parts: BatchPart[] = [];
  readonly warnings: string[] = [];
  /** The names of the items that only the cluster has, unless they are pruned. */
  readonly unlisted: string[] = [];
  /** What changes in each definition, by sid. */
  readonly summaries = new Map<string, string>();
  /** The state with all parts applied. */
  readonly after: ClusterState;
  readonly #context: RowContext;
  readonly #options: PlanOptions;
  readonly #errors: DocumentErrors;
  /** Where each part is in the document. */
  readonly paths = new Map<BatchPart, Path>();

  constructor(context: RowContext, options: PlanOptions, errors: DocumentErrors) {
    this.#context = context;
    this.#options = options;
    this.#errors = errors;
    this.after = copyState(context.state);
  }

  async make(wanted: Wanted): Promise<void> {
    this.#planSettings(wanted);
    await this.#planDevices(wanted);
    this.#planPolicies(wanted);
    await this.#planResources(wanted);
    this.#pruneResources(wanted);
    // A resource that was refused would be reported again as missing.
    if (this.#errors.all.length === 0) this.#checkReferences(wanted);
  }

  #add(path: Path, part: BatchPart): void {
    this.#errors.attempt(path, () => {
      const refusal = this.#options.veto(part);
      if (refusal !== null) throw new HoldfastError('HF_CONFLICT', refusal);
      throwIfRefused(applyPart(this.after, part, Number.MAX_SAFE_INTEGER));
      this.parts.push(part);
      this.paths.set(part, path);
    });
  }

  /** Returns the names to remove. */
  #pruned(present: object | undefined, wanted: ReadonlyMap<string, unknown>): string[] {
    const names = Object.keys(present ?? {}).filter((name) => !wanted.has(name));
    if (this.#options.prune) return names;
    this.unlisted.push(...names);
    return [];
  }

  #planSettings(wanted: Wanted): void {
    const { state } = this.#context;
    const { channels: present = noChannels } = state;
    const { prune } = this.#options;
    const base = prune ? defaultOptions : state.options;
    const unsetLimit = {
      freezeLimitS: unsetFreezeLimitOf(wanted.options.shutdownPolicy ?? base.shutdownPolicy),
    };
    // A limit that was never set changes with the policy, so the file's is compared with what it would become.
    const options = { ...state.options, ...(!isFreezeLimitChosen(state) && unsetLimit) };
    const all = Object.entries({ ...(prune && { ...defaultOptions, ...unsetLimit }), ...wanted.options });
    const changes = Object.fromEntries(all.filter(([name, value]) => value !== Reflect.get(options, name)));
    if (Object.keys(changes).length > 0) this.#add(['options'], { type: 'options-set', changes });
    const channels = { ...(prune ? noChannels : present), ...wanted.channels };
    if (!isDeepStrictEqual(channels, { ...present })) this.#add(['notify'], { type: 'channels-set', channels });
  }

  async #planDevices({ devices }: Wanted): Promise<void> {
    const { state } = this.#context;
    for (const id of this.#pruned(state.fenceDevices, devices)) this.#add([], { type: 'fence-device-remove', id });
    for (const [id, device] of devices) {
      const path = ['fence-devices', id];
      await this.#planDevice(path, id, device).catch((error) => this.#errors.add(path, error));
    }
  }

  async #planDevice(path: Path, id: string, { node, level, agent, parameters: typed }: FenceAdd): Promise<void> {
    const { state, fenceDevices } = this.#context;
    const { nodeId } = fencedNode(this.#context, node);
    const known = state.fenceDevices?.[id];
    const isKnown = (parameters: object): boolean =>
      known?.nodeId === nodeId &&
      known.level === level &&
      known.agent === agent &&
      isSame(known.parameters, parameters);
    if (isKnown(typed)) return;
    const { parameters, warnings } = await fenceDevices.examine({ agent, parameters: typed });
    if (isKnown(parameters)) return;
    this.warnings.push(...warnings);
    const device = { id, nodeId, level, agent, parameters };
    this.#add(path, { type: 'fence-device-set', device, mode: known === undefined ? 'add' : 'set' });
  }

  #planPolicies({ groups, rules }: Wanted): void {
    const { state } = this.#context;
    for (const name of this.#pruned(state.groups, groups)) this.#add([], { type: 'group-remove', name });
    for (const [name, options] of groups) {
      this.#errors.attempt(['groups', name], () => {
        const [known, group] = [state.groups[name], newGroup(name, options)];
        if (isSame(known, group)) return;
        this.#add(['groups', name], { type: 'group-set', group, mode: known === undefined ? 'add' : 'set' });
      });
    }
    for (const id of this.#pruned(state.rules, rules)) this.#add([], { type: 'rule-remove', id });
    for (const [id, options] of rules) {
      this.#errors.attempt(['rules', id], () => {
        const [known, rule] = [state.rules[id], newRule(this.#context, options)];
        if (!isSame(known, rule))
          this.#add(['rules', id], { type: 'rule-set', rule, mode: known === undefined ? 'add' : 'set' });
      });
    }
  }

  async #planResources({ resources: listed }: Wanted): Promise<void> {
    const remaining = Object.values(this.#context.state.services).filter(
      ({ sid, removing }) => !removing && (listed.has(sid) || !this.#options.prune),
    );
    const resources = [...withStacks(listed, remaining, this.#errors).values()];
    const agents = new AgentNames();
    for (let at = 0; at < resources.length && !this.#errors.isFull; at += concurrency) {
      const slice = resources.slice(at, at + concurrency);
      const results = await Promise.allSettled(
        slice.map((each) => planResource(this.#context, each, agents, this.#options.force)),
      );
      for (const [offset, result] of results.entries()) {
        const path = ['resources', slice[offset]?.sid ?? ''];
        if (result.status === 'rejected') this.#errors.add(path, result.reason);
        else this.#errors.attempt(path, () => result.value && this.#addResource(path, result.value));
      }
    }
  }

  #addResource(path: Path, { part, warnings, summary }: PlannedResource): void {
    if (summary !== undefined && 'sid' in part) this.summaries.set(part.sid, summary);
    this.warnings.push(...warnings);
    this.#add(path, part);
  }

  #pruneResources({ resources }: Wanted): void {
    for (const { sid, group, removing } of Object.values(this.#context.state.services)) {
      if (resources.has(sid)) continue;
      if (!this.#options.prune) {
        if (!removing) this.unlisted.push(sid);
        continue;
      }
      // It remains in the state until it has stopped.
      if (group !== null && this.after.groups[group] === undefined)
        this.#add([], { type: 'resource-set', sid, changes: { group: null }, unset: [] });
      if (!removing) this.#add([], { type: 'resource-remove', sid, purge: false });
    }
  }

  /** The log checks the same, but cannot say where in the document the fault is. */
  #checkReferences({ resources }: Wanted): void {
    for (const resource of resources.values())
      this.#errors.attempt(['resources', resource.sid], () => this.#checkReferencesOf(resource));
    const cycle = firstCycle(this.after);
    if (cycle === null) return;
    const listed = cycle.find((sid) => resources.has(sid)) ?? '';
    this.#errors.attempt(['resources', listed], () => throwIfRefused(waitsForItself(cycle)));
  }

  #checkReferencesOf({ sid, settings }: WantedResource): void {
    const { groups, services } = this.after;
    const remedy = (name: string, known: object): string => {
      const near = nearestName(
        name,
        Object.keys(known).filter((each) => each !== name && each !== sid),
      );
      return near === undefined ? 'add it to the file' : `did you mean ${near}?`;
    };
    const { group = null } = settings;
    if (group !== null && groups[group] === undefined)
      throw new KeyError(['group'], 'HF_NOT_FOUND', `there is no group ${group}: ${remedy(group, groups)}`);
    for (const key of ['requires', 'after'] as const) {
      const missing = settings[key]?.find((other) => services[other]?.removing !== false);
      if (missing === undefined) continue;
      const text = `${sid} cannot depend on ${missing}, because there would be no such resource`;
      throw new KeyError([key], 'HF_NOT_FOUND', `${text}: ${remedy(missing, services)}`);
    }
  }
}

export function throwIfRefused(result: ApplyResult): void {
  if (!result.ok) throw new HoldfastError(result.code, result.message);
}
