/** Commits and previews requested changes. A worker plans each one (change-planner.ts), and the agent submits it. */

import { HoldfastError } from '../../core/errors.js';
import { noEffect, type Preview } from '../../core/explain/preview.js';
import type { ForwardedRequest } from '../../core/protocol/messages.js';
import type { ResourceDriver } from '../../ports/resource-driver.js';
import { type ControlledAgent, clusterOf, managerInputOf } from '../controlled-agent.js';
import { Guests } from '../guests.js';
import { finishRetry } from '../retry.js';
import { createWork } from '../work.js';
import { inPlace, submitWithWarnings, type Workers } from '../workers.js';
import { ChangePlanner, distinct, type ListPreview, type PlanningPorts, type Rehearsal } from './change-planner.js';
import { forcedQuorumPlan } from './forced-quorum.js';
import { noHosts, type PlannedChange } from './planned-change.js';
import { type Mutation, parseMutation } from './table.js';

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

export interface ChangeOptions extends Partial<Pick<PlanningPorts, 'veto' | 'hosts'>> {
  /** Default: the work is done in place. */
  readonly workers?: Workers;
}

/** A `signal` ends the work on a request, unless its command has been submitted. */
export class ClusterChanges {
  readonly #agent: ControlledAgent;
  readonly #workers: Workers;
  /** Only for what must not depend on a worker, and takes no time. */
  readonly #planner: ChangePlanner;
  readonly guests: Guests;

  constructor(agent: ControlledAgent, drivers: ReadonlyMap<string, ResourceDriver>, options: ChangeOptions = {}) {
    const { veto, hosts = noHosts } = options;
    const ports = { agent, drivers, hosts, veto };
    this.guests = new Guests(agent, drivers, hosts);
    this.#agent = agent;
    this.#planner = new ChangePlanner(ports);
    this.#workers = options.workers ?? inPlace(createWork(ports));
  }

  /**
   * Resolves when the change is committed. Rejects with HF_OUTCOME_UNKNOWN if it may still be.
   * @param user who requests it, for the log
   */
  async mutate(mutation: Mutation, user?: string, signal?: AbortSignal): Promise<Committed> {
    const here = () => this.#commit(mutation, user ?? null, signal);
    if (mutation.path !== '/v1/resources') return here();
    return this.guests.add(mutation.body, { user: user ?? null, isDryRun: false }, here);
  }

  /** Carries out what another node has forwarded. */
  async serve(request: ForwardedRequest): Promise<unknown> {
    if (request.kind === 'guests') return this.guests.here();
    const mutation = parseMutation('/v1/resources', '', JSON.parse(request.body));
    return request.isDryRun ? this.#previewOne(mutation) : this.#commit(mutation, request.user);
  }

  async #commit(mutation: Mutation, user: string | null, signal?: AbortSignal): Promise<Committed> {
    const { change, committed, sideEffects } = await this.#submit(mutation, user, signal);
    const { subject, comigrated, unchanged, then } = change;
    const first = await committed;
    const index = then === undefined ? first : await finishRetry(this.#agent, subject, then, user);
    const warnings = distinct([...change.warnings, ...sideEffects]);
    return { index, subject, comigrated, ...(unchanged && { unchanged }), warnings };
  }

  async #submit(mutation: Mutation, user: string | null, signal: AbortSignal | undefined) {
    // This is the last resort of a broken cluster, so it depends on as little as possible.
    if (mutation.path === '/v1/force-quorum') {
      const change = await this.#planner.plan(mutation);
      return { change, committed: this.#agent.request(change.command, user), sideEffects: [] };
    }
    return this.#workers.run('change', signal, async (work) => {
      // Whether the node is still heard has to be decided from what the agent knows now, and not from a copy.
      const planner = mutation.path === '/v1/nodes/{node}/confirm-off' ? this.#planner : work;
      const change = await planner.plan(mutation);
      if (change.unchanged) return { change, committed: this.#agent.node.log.record.commitIndex, sideEffects: [] };
      return { change, ...(await submitWithWarnings(this.#agent, work, change.command, user)) };
    });
  }

  /** Checks a change that is about to be made, and returns its command. */
  plan(mutation: Mutation): Promise<PlannedChange> {
    return this.#workers.run('change', undefined, async (work) => work.plan(mutation));
  }

  /** Returns the effect of a change, without making it. Rejects if the change would be refused. */
  async preview(mutation: Mutation, signal?: AbortSignal): Promise<Preview> {
    if (mutation.path === '/v1/force-quorum') {
      await this.#planner.plan(mutation, false);
      const { nowMs } = managerInputOf(this.#agent);
      return { ...noEffect, warnings: forcedQuorumPlan(this.#agent.node, clusterOf(this.#agent), nowMs).risks };
    }
    const here = () => this.#previewOne(mutation, signal);
    return mutation.path === '/v1/resources'
      ? this.guests.add(mutation.body, { user: null, isDryRun: true }, here)
      : here();
  }

  async #previewOne(mutation: Mutation, signal?: AbortSignal): Promise<Preview> {
    const { refusals, ...preview } = await this.previewAll([mutation], signal);
    const [refusal] = refusals;
    if (refusal !== undefined) throw new HoldfastError(refusal.code, refusal.message);
    return preview;
  }

  /** Returns the combined effect of several changes, without making them. Rejects with HF_NO_QUORUM. */
  previewAll(mutations: readonly Mutation[], signal?: AbortSignal): Promise<ListPreview> {
    return this.#workers.run('preview', signal, async (work) => work.previewAll(mutations));
  }

  /** Tries out a list of changes without making them. Rejects with HF_NO_QUORUM. */
  rehearse(mutations: readonly Mutation[], signal?: AbortSignal): Promise<Rehearsal> {
    return this.#workers.run('preview', signal, async (work) => work.rehearse(mutations));
  }
}
