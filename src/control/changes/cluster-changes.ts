/** Commits and previews requested changes. Each is planned by its row in table.ts, and then submitted to the log. */

import { setImmediate } from 'node:timers/promises';
import { type ErrorCode, HoldfastError } from '../../core/errors.js';
import { noEffect, objectionIn, type Preview, previewSteps } from '../../core/explain/preview.js';
import { mayGoDown } from '../../core/log/usable-votes.js';
import { attendanceOf } from '../../core/node/attendance.js';
import { livesOutside } from '../../core/node/heartbeat-disk/exchange.js';
import type { Problem } from '../../core/problem.js';
import type { ForwardedRequest } from '../../core/protocol/messages.js';
import type { ClusterState } from '../../core/state/cluster-state.js';
import type { ResourceDriver } from '../../ports/resource-driver.js';
import { warningsAfter } from '../../status/blocked.js';
import {
  type ControlledAgent,
  clusterOf,
  isWitnessNode,
  managerInputOf,
  nodeNamesOf,
  obstaclesOf,
  refuseIfClosed,
} from '../controlled-agent.js';
import { Guests } from '../guests.js';
import { finishRetry } from '../retry.js';
import { interruptions } from '../review/interruptions.js';
import { review } from '../review/review.js';
import { unhurried } from '../unhurried.js';
import { Draft } from './draft.js';
import { forcedQuorumPlan } from './forced-quorum.js';
import { type HostAccess, noHosts, type PlannedChange, type RowContext } from './planned-change.js';
import { type ChangePath, changeTable, type Mutation, parseMutation } from './table.js';

export interface Committed {
  /** Log index of the command. */
  readonly index: number;
  /** The full name of what was changed; empty for the cluster itself. */
  readonly subject: string;
  readonly warnings: readonly string[];
  /** Resources that move too, because a rule keeps them together with the moved one. */
  readonly comigrated: readonly string[];
  /** Set if the added object already existed, with the same settings. */
  readonly unchanged?: true;
}

/** The answers that a list of changes would get if made in sequence, up to the first refusal. */
export interface Rehearsal {
  /** The warnings about each accepted change. */
  readonly warnings: readonly (readonly string[])[];
  /** The refusal of the next change; null if all would be accepted. */
  readonly refusal: { readonly code: ErrorCode; readonly message: string } | null;
}

/** The combined result of several changes. Those that would be refused are left out. */
export interface ListPreview extends Preview {
  readonly refusals: readonly Refusal[];
}

export interface Refusal {
  /** The position of the change in the list, from 0. */
  readonly at: number;
  readonly code: ErrorCode;
  readonly message: string;
}

/** Returns why a change is not Holdfast's to make; null if it is. */
export type Veto = (change: PlannedChange, state: ClusterState) => Problem | null;

export class ClusterChanges {
  readonly #agent: ControlledAgent;
  readonly #drivers: ReadonlyMap<string, ResourceDriver>;
  readonly #veto: Veto | undefined;
  readonly #hosts: HostAccess;
  readonly guests: Guests;

  constructor(agent: ControlledAgent, drivers: ReadonlyMap<string, ResourceDriver>, veto?: Veto, hosts = noHosts) {
    this.#hosts = hosts;
    this.guests = new Guests(agent, drivers, hosts);
    this.#veto = veto;
    this.#agent = agent;
    this.#drivers = drivers;
  }

  /**
   * Resolves when the change is committed. Rejects with HF_OUTCOME_UNKNOWN if it may still be.
   * @param user who requests it, for the log
   */
  async mutate(mutation: Mutation, user?: string): Promise<Committed> {
    const here = () => this.#commit(mutation, user);
    if (mutation.path !== '/v1/resources') return here();
    return this.guests.add(mutation.body, { user: user ?? null, isDryRun: false }, here);
  }

  /** Carries out what another node has forwarded. */
  async serve(request: ForwardedRequest): Promise<unknown> {
    if (request.kind === 'guests') return this.guests.here();
    const mutation = parseMutation('/v1/resources', '', JSON.parse(request.body));
    return request.isDryRun ? this.#previewOne(mutation) : this.#commit(mutation, request.user ?? undefined);
  }

  async #commit(mutation: Mutation, user: string | undefined): Promise<Committed> {
    const { command, then, warnings, found: _, ...answer } = await this.plan(mutation);
    const staying = command.type === 'node-maintenance' ? warningsAfter(managerInputOf(this.#agent), command) : [];
    if (answer.unchanged) return { index: this.#agent.node.log.record.commitIndex, ...answer, warnings };
    const stops = interruptions(managerInputOf(this.#agent), [command]);
    const by = user ?? null;
    const first = await this.#agent.request(command, by);
    const index = then === undefined ? first : await finishRetry(this.#agent, answer.subject, then, by);
    return { index, ...answer, warnings: distinct([...warnings, ...(await stops), ...staying]) };
  }

  /** Checks a change that is about to be made, and returns its command. */
  async plan(mutation: Mutation): Promise<PlannedChange> {
    if (mutation.path !== '/v1/force-quorum') refuseIfClosed(this.#agent);
    return this.#plan(mutation, this.contextFor(this.#state, true));
  }

  /** Returns the effect of a change, without making it. Rejects if the change would be refused. */
  async preview(mutation: Mutation): Promise<Preview> {
    if (mutation.path === '/v1/force-quorum') {
      await this.#plan(mutation, this.contextFor(this.#state));
      const { risks: warnings } = forcedQuorumPlan(
        this.#agent.node,
        clusterOf(this.#agent),
        managerInputOf(this.#agent).nowMs,
      );
      return { ...noEffect, warnings };
    }
    const here = () => this.#previewOne(mutation);
    return mutation.path === '/v1/resources'
      ? this.guests.add(mutation.body, { user: null, isDryRun: true }, here)
      : here();
  }

  async #previewOne(mutation: Mutation): Promise<Preview> {
    refuseIfClosed(this.#agent);
    const { refusals, ...preview } = await this.previewAll([mutation]);
    const [refusal] = refusals;
    if (refusal !== undefined) throw new HoldfastError(refusal.code, refusal.message);
    return preview;
  }

  /** Returns the combined effect of several changes, without making them. Rejects with HF_NO_QUORUM. */
  async previewAll(mutations: readonly Mutation[]): Promise<ListPreview> {
    const { accepted, refusals } = await this.#tryInOrder(mutations, 'skip');
    const made = accepted.filter(({ unchanged }) => !unchanged);
    const steps = [made.map(({ command }) => command), made.flatMap(({ then }) => then ?? [])];
    const found = new Map(made.flatMap((change) => [...(change.found ?? [])]));
    const preview = await unhurried(previewSteps(managerInputOf(this.#agent), steps, found));
    const warnings = accepted.flatMap((change) => change.warnings);
    const stops = await interruptions(managerInputOf(this.#agent), steps[0] ?? [], preview);
    return { ...preview, warnings: distinct([...warnings, ...stops, ...preview.warnings]), refusals };
  }

  /** Tries out a list of changes without making them. Rejects with HF_NO_QUORUM. */
  async rehearse(mutations: readonly Mutation[]): Promise<Rehearsal> {
    const { accepted, refusals } = await this.#tryInOrder(mutations, 'stop');
    const [first] = refusals;
    const refusal = first === undefined ? null : { code: first.code, message: first.message };
    return { warnings: accepted.map(({ warnings }) => distinct(warnings)), refusal };
  }

  /** Plans each change against the state that the accepted ones before it would leave. */
  async #tryInOrder(mutations: readonly Mutation[], onRefusal: 'skip' | 'stop') {
    refuseIfClosed(this.#agent);
    const accepted: PlannedChange[] = [];
    const refusals: Refusal[] = [];
    const draft = new Draft(this.#state);
    for (const [at, mutation] of mutations.entries()) {
      try {
        const change = await this.#plan(mutation, { ...this.contextFor(draft.state), draft });
        if (!change.unchanged) draft.accept(change.command);
        accepted.push(change);
      } catch (error) {
        if (!(error instanceof HoldfastError)) throw error;
        refusals.push({ at, code: error.code, message: error.message });
        if (onRefusal === 'stop') break;
      }
      // A long list takes a while, and must not delay heartbeats.
      if (mutations.length > 1) await setImmediate();
    }
    return { accepted, refusals };
  }

  /** Real changes and dry runs share this planning, so both are refused with the same error. */
  async #plan<Path extends ChangePath>(
    { path, name, body }: Mutation<Path>,
    context: RowContext,
  ): Promise<PlannedChange> {
    const { isForced = false, ...change } = await changeTable[path].plan(context, name, body);
    const refusal = this.vetoOf(change, context.state) ?? this.#agent.whyTooNew(change.command);
    if (refusal !== null) throw new HoldfastError('HF_CONFLICT', refusal);
    // An addition has been reviewed before anything was fixed for it.
    if (change.unchanged || change.command.type === 'resource-add') return change;
    const { warnings } = await review(context, change.command, { isForced });
    return { ...change, warnings: [...change.warnings, ...warnings] };
  }

  get #state(): ClusterState {
    return this.#agent.node.log.committed;
  }

  vetoOf(change: PlannedChange, state: ClusterState): Problem | null {
    return this.#veto?.(change, state) ?? null;
  }

  contextFor(state: ClusterState, isReal = false): RowContext {
    const { cluster } = this.#agent.node;
    const peers = cluster?.peers;
    return {
      agent: this.#agent,
      state,
      nodeNames: nodeNamesOf(this.#agent),
      drivers: this.#drivers,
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
      hosts: this.#hosts,
      isReal,
    };
  }
}

function distinct(warnings: readonly string[]): string[] {
  return [...new Set(warnings)];
}
