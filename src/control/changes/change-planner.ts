/** Plans and previews requested changes, each by its row in table.ts. It submits nothing, and so may run in a worker. */

import { HoldfastError } from '../../core/errors.js';
import { objectionIn, type Preview, previewCommands } from '../../core/explain/preview.js';
import { mayGoDown } from '../../core/log/usable-votes.js';
import { typeOf } from '../../core/names.js';
import { attendanceOf } from '../../core/node/attendance.js';
import { livesOutside } from '../../core/node/heartbeat-disk/exchange.js';
import type { Problem } from '../../core/problem.js';
import type { ClusterState, Command } from '../../core/state/cluster-state.js';
import type { ResourceDriver } from '../../ports/resource-driver.js';
import { warningsAfter } from '../../status/blocked.js';
import {
  type InspectedAgent,
  isWitnessNode,
  managerInputOf,
  nodeNamesOf,
  obstaclesOf,
  refuseIfClosed,
} from '../controlled-agent.js';
import { testMigrationLinks } from '../migration-links.js';
import { withClaims } from '../review/claims.js';
import { interruptions } from '../review/interruptions.js';
import { harmsOf, refusalFor } from '../review/outages.js';
import { review } from '../review/review.js';
import type { ErrorAnswer, Failure } from './change-list.js';
import { previewDigest, refuseOutdated } from './consent.js';
import { Draft } from './draft.js';
import type { HostAccess, PlannedChange, RowContext } from './planned-change.js';
import { readsOf } from './reads.js';
import { stackNamed } from './stacks.js';
import { type ChangePath, changeTable, type Mutation } from './table.js';
import { changesNothing } from './unchanged.js';

/** The answers that a list of changes would get if made in sequence, up to the first refusal. */
export interface Rehearsal {
  /** The warnings about each accepted change. */
  readonly warnings: readonly (readonly string[])[];
  /** The refusal of the next change; null if all would be accepted. */
  readonly refusal: Failure | null;
}

/** The combined result of several changes. Those that would be refused are left out. */
export interface ListPreview extends Preview {
  readonly refusals: readonly Refusal[];
}

export interface Refusal extends Failure {
  /** The position of the change in the list, from 0. */
  readonly at: number;
}

export interface PlanningPorts {
  readonly agent: InspectedAgent;
  readonly drivers: ReadonlyMap<string, ResourceDriver>;
  readonly hosts: HostAccess;
  /** Returns why a change is not Holdfast's to make; null if it is. Absent if all are. */
  readonly veto?: ((change: PlannedChange) => Problem | null) | undefined;
}

export class ChangePlanner {
  readonly #agent: InspectedAgent;
  readonly #ports: PlanningPorts;

  constructor(ports: PlanningPorts) {
    this.#agent = ports.agent;
    this.#ports = ports;
  }

  /** Checks a change, and returns its command. @param isReal false for a dry run, which must not fix anything */
  async plan(mutation: Mutation, isReal = true): Promise<PlannedChange> {
    if (mutation.path !== '/v1/force-quorum') refuseIfClosed(this.#agent);
    const change = await this.#plan(mutation, this.contextFor(this.#state, isReal));
    const [harm] = change.unchanged ? [] : await harmsOf(this.contextFor(this.#state), [change.command]);
    if (harm !== undefined && !change.isForced) throw refusalFor(harm);
    return harm === undefined ? change : { ...change, warnings: [...change.warnings, harm.text] };
  }

  /** Checks changes that are about to be made in this order, and returns the command or the refusal of each. */
  async planAll(mutations: readonly Mutation[]): Promise<(PlannedChange | ErrorAnswer)[]> {
    const { accepted, refusals } = await this.#tryInOrder(mutations, 'skip', true);
    const results: (PlannedChange | ErrorAnswer)[] = [];
    for (const [at, change] of accepted) results[at] = change;
    for (const { at, ...error } of refusals) results[at] = { error };
    return results;
  }

  /** Returns warnings about what commands that are not committed yet will do to resources that they do not name. */
  async sideEffectsOf(commands: readonly Command[]): Promise<string[]> {
    const input = managerInputOf(this.#agent);
    const staying = commands.flatMap((each) => (each.type === 'node-maintenance' ? warningsAfter(input, each) : []));
    return [...interruptions(input, commands), ...staying];
  }

  /** Returns the combined effect of several changes, without making them. Rejects with HF_NO_QUORUM. */
  async previewAll(mutations: readonly Mutation[]): Promise<ListPreview> {
    const { accepted: byPosition, refusals } = await this.#tryInOrder(mutations, 'skip');
    const accepted = [...byPosition.values()];
    const made = accepted.filter(({ unchanged }) => !unchanged);
    const steps = [made.map(({ command }) => command), made.flatMap(({ then }) => then ?? [])];
    const found = new Map(made.flatMap((change) => [...(change.found ?? [])]));
    const sourceIds = made.flatMap(({ command }) => sourceOfMigration(this.#state, command) ?? []);
    const untested = await testMigrationLinks(this.#agent, this.#ports.hosts, sourceIds);
    const own = accepted.length === 1 ? accepted[0]?.preview : undefined;
    const preview = own ?? previewCommands(managerInputOf(this.#agent), steps, found);
    const warnings = [...accepted.flatMap((change) => change.warnings), ...untested];
    const unchanged = made.length === 0 && refusals.length === 0 && ({ unchanged: true } as const);
    const alsoAgreed = made.flatMap((change) => change.alsoAgreed ?? []);
    const digest = previewDigest(preview, alsoAgreed);
    return { ...preview, ...unchanged, warnings: distinct([...warnings, ...preview.warnings]), digest, refusals };
  }

  /** Returns the effect of a change, without making it. Rejects if the change would be refused. */
  async preview(mutation: Mutation): Promise<Preview> {
    const { refusals, ...preview } = await this.previewAll([mutation]);
    const [refusal] = refusals;
    if (refusal !== undefined) throw new HoldfastError(refusal.code, refusal.message);
    return preview;
  }

  /** Rejects unless a change still has the effect that was confirmed. It comes before `plan`, which may fix things. */
  async confirm(mutation: Mutation, digest: string): Promise<void> {
    refuseOutdated(await this.preview(mutation), digest);
  }

  /** The same for a list, before `planAll`. */
  async confirmAll(mutations: readonly Mutation[], digest: string): Promise<void> {
    refuseOutdated(await this.previewAll(mutations), digest);
  }

  /** Tries out a list of changes without making them. Rejects with HF_NO_QUORUM. */
  async rehearse(mutations: readonly Mutation[]): Promise<Rehearsal> {
    const { accepted, refusals } = await this.#tryInOrder(mutations, 'stop');
    const [first] = refusals;
    const refusal = first === undefined ? null : { code: first.code, message: first.message };
    const before = [...accepted].filter(([at]) => first === undefined || at < first.at);
    return { warnings: before.map(([, { warnings }]) => distinct(warnings)), refusal };
  }

  /** Returns the changes that would be accepted, by their position, and the refusals of the others. */
  async #tryInOrder(mutations: readonly Mutation[], onRefusal: 'skip' | 'stop', isReal = false) {
    refuseIfClosed(this.#agent);
    const harmful = new Map<number, Refusal>();
    for (;;) {
      const remaining = [...mutations.entries()].filter(([at]) => !harmful.has(at));
      const { accepted, refusals } = await this.#planInOrder(remaining, onRefusal, isReal);
      const dropped = await this.#dropHarmful(accepted);
      for (const refusal of dropped) harmful.set(refusal.at, refusal);
      // The others were planned on top of a change that is not made, and are planned again without it.
      if (dropped.length === 0 || onRefusal === 'stop')
        return { accepted, refusals: [...refusals, ...harmful.values()].sort((a, b) => a.at - b.at) };
    }
  }

  /** Plans each change against the state that the accepted ones before it would leave. */
  async #planInOrder(mutations: readonly (readonly [number, Mutation])[], onRefusal: 'skip' | 'stop', isReal: boolean) {
    const accepted = new Map<number, PlannedChange>();
    const refusals: Refusal[] = [];
    const draft = new Draft(this.#state);
    const objectionTo = (sid: string, nodeId: number) => draft.objectionTo(managerInputOf(this.#agent), sid, nodeId);
    for (const [at, mutation] of mutations) {
      try {
        if (refusals.length >= maxSuggestions) refuseUnknown(draft.state, mutation);
        const change = await this.#plan(mutation, { ...this.contextFor(draft.state, isReal), draft, objectionTo });
        if (!change.unchanged) draft.accept(change.command);
        accepted.set(at, change);
      } catch (error) {
        if (!(error instanceof HoldfastError)) throw error;
        refusals.push({ at, code: error.code, message: error.message });
        if (onRefusal === 'stop') break;
      }
    }
    return { accepted, refusals };
  }

  /** One forecast serves the whole list. Returns the refusals of the changes that it has removed. */
  async #dropHarmful(accepted: Map<number, PlannedChange>): Promise<Refusal[]> {
    const made = [...accepted].filter(([, { unchanged }]) => !unchanged);
    const commands = made.map(([, { command }]) => command);
    const refusals: Refusal[] = [];
    for (const harm of await harmsOf(this.contextFor(this.#state), commands)) {
      const [at = 0, change] = made[harm.at] ?? [];
      const { code, message } = refusalFor(harm);
      if (change?.isForced) accepted.set(at, { ...change, warnings: [...change.warnings, harm.text] });
      else if (accepted.delete(at)) refusals.push({ at, code, message });
    }
    return refusals;
  }

  /** Real changes and dry runs share this planning, so both are refused with the same error. */
  async #plan<Path extends ChangePath>(
    { path, name, body }: Mutation<Path>,
    context: RowContext,
  ): Promise<PlannedChange> {
    const planned = await changeTable[path].plan(context, name, body);
    const isNone = planned.then === undefined && changesNothing(context.state, planned.command);
    const reads = context.isReal && { reads: readsOf(path, context.state, planned.command) };
    const change: PlannedChange = { ...planned, ...reads, ...(isNone && { unchanged: true }) };
    const refusal = this.vetoOf(change) ?? this.#agent.whyTooNew(change.command);
    if (refusal !== null) throw new HoldfastError('HF_CONFLICT', refusal);
    // An addition has been reviewed before anything was fixed for it.
    if (change.unchanged || change.command.type === 'resource-add') return change;
    const { warnings, claims } = await review(context, change.command, { isForced: change.isForced === true });
    const command = withClaims(context.state, change.command, claims);
    return { ...change, command, warnings: [...change.warnings, ...warnings] };
  }

  get #state(): ClusterState {
    return this.#agent.node.log.committed;
  }

  vetoOf(change: PlannedChange): Problem | null {
    return this.#ports.veto?.(change) ?? null;
  }

  contextFor(state: ClusterState, isReal = false): RowContext {
    const { cluster } = this.#agent.node;
    const peers = cluster?.peers;
    return {
      agent: this.#agent,
      state,
      nodeNames: nodeNamesOf(this.#agent),
      drivers: this.#ports.drivers,
      lrmOf: (nodeId) => peers?.get(nodeId)?.heartbeat?.lrm ?? null,
      obstaclesOf: (nodeId, sid) => obstaclesOf(this.#agent, nodeId, sid),
      objectionTo: (sid, nodeId) => objectionIn(managerInputOf(this.#agent), state, sid, nodeId),
      livesOutside: (nodeId) => cluster !== null && livesOutside(cluster, nodeId, managerInputOf(this.#agent).nowMs),
      fenceDevices: this.#agent.fenceDevices,
      mayGoDown: (nodeIds) =>
        cluster?.replica.view ? mayGoDown(attendanceOf(this.#agent.node, cluster), nodeIds) : null,
      selfId: cluster?.selfId ?? null,
      isWitness: (nodeId) => isWitnessNode(this.#agent, nodeId),
      checks: this.#agent.checks,
      hosts: this.#ports.hosts,
      isReal,
    };
  }
}

function sourceOfMigration({ services }: ClusterState, command: Command): number | null {
  const vm = command.type === 'resource-move' && command.kind === 'migrate' ? services[command.sid] : undefined;
  return vm?.running && typeOf(vm.sid) === 'vm' ? vm.nodeId : null;
}

/** Each search for a similar name visits all resources, so a list gets only so many. */
const maxSuggestions = 20;

/** @throws HF_NOT_FOUND, without a suggestion, for a full name that no resource has */
function refuseUnknown({ services }: ClusterState, { path, name }: Mutation): void {
  if (path.includes('{sid}') && name.includes(':') && stackNamed(name) === null && !Object.hasOwn(services, name))
    throw new HoldfastError('HF_NOT_FOUND', `there is no resource ${name}: 'holdfast config' lists all resources`);
}

export function distinct(warnings: readonly string[]): string[] {
  return [...new Set(warnings)];
}
