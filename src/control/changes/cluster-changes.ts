/** Commits and previews requested changes. A worker plans each one (change-planner.ts), and the agent submits it. */

import { noEffect, type Preview } from '../../core/explain/preview.js';
import type { ForwardedRequest } from '../../core/protocol/messages.js';
import type { ResourceDriver } from '../../ports/resource-driver.js';
import { type ControlledAgent, clusterOf, managerInputOf } from '../controlled-agent.js';
import { Guests } from '../guests.js';
import { finishRetry } from '../retry.js';
import { createWork } from '../work.js';
import { inPlace, submitWithWarnings, type Workers } from '../workers.js';
import { type ErrorAnswer, failed, inRounds } from './change-list.js';
import { ChangePlanner, distinct, type ListPreview, type PlanningPorts, type Rehearsal } from './change-planner.js';
import { previewDigest, refuseOutdated } from './consent.js';
import { forcedQuorumPlan } from './forced-quorum.js';
import { InFlight } from './in-flight.js';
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
  /** The cluster was already as requested, so nothing was committed. Absent otherwise. */
  readonly unchanged?: true;
}

export interface ChangeOptions extends Partial<Pick<PlanningPorts, 'veto' | 'hosts'>> {
  /** Default: the work is done in place. */
  readonly workers?: Workers;
}

/** Changes that are in progress together share disk writes and messages. */
const maxAtOnce = 50;

/** Forcing quorum has no forecast. What the user agrees to is in the request: the nodes that are off. */
const unforecast: Preview = { ...noEffect, digest: previewDigest(noEffect) };

/** A `signal` ends the work on a request, unless its command has been submitted. */
export class ClusterChanges {
  readonly #agent: ControlledAgent;
  readonly #workers: Workers;
  /** Only for what must not depend on a worker, and takes no time. */
  readonly #planner: ChangePlanner;
  readonly #inFlight: InFlight;
  readonly guests: Guests;

  constructor(agent: ControlledAgent, drivers: ReadonlyMap<string, ResourceDriver>, options: ChangeOptions = {}) {
    const { veto, hosts = noHosts } = options;
    const ports = { agent, drivers, hosts, veto };
    this.guests = new Guests(agent, drivers, hosts);
    this.#agent = agent;
    this.#inFlight = new InFlight(agent);
    this.#planner = new ChangePlanner(ports);
    this.#workers = options.workers ?? inPlace(createWork(ports));
  }

  /**
   * Resolves when the change is committed. Rejects with HF_OUTCOME_UNKNOWN if it may still be.
   * @param user who requests it, for the log
   * @param digest that of the preview which the user has confirmed. Rejects with HF_PREVIEW_OUTDATED if it no longer holds.
   */
  async mutate(mutation: Mutation, user?: string, signal?: AbortSignal, digest?: string): Promise<Committed> {
    const here = () => this.#commit(mutation, user ?? null, signal, digest);
    if (mutation.path !== '/v1/resources') return here();
    return this.guests.add(
      mutation.body,
      { user: user ?? null, isDryRun: false, ...(digest !== undefined && { digest }) },
      here,
    );
  }

  /** Carries out what another node has forwarded. */
  async serve(request: Exclude<ForwardedRequest, { kind: 'record' }>): Promise<unknown> {
    if (request.kind === 'guests') return this.guests.here();
    const mutation = parseMutation('/v1/resources', '', JSON.parse(request.body));
    return request.isDryRun
      ? this.#previewOne(mutation)
      : this.#commit(mutation, request.user, undefined, request.digest);
  }

  async #commit(mutation: Mutation, user: string | null, signal?: AbortSignal, digest?: string): Promise<Committed> {
    // A change that is about to be committed may alter the effect. Without quorum, none is.
    if (digest !== undefined && mutation.path !== '/v1/force-quorum') await this.#inFlight.now()?.();
    const earlier = this.#inFlight.now();
    let submitted = await this.#submit(mutation, user, signal, digest);
    if (submitted.change.unchanged && earlier !== null)
      submitted = await earlier().then(() => this.#submit(mutation, user, signal, digest));
    const { change, committed, sideEffects } = submitted;
    return withWarnings(await this.#finish(change, await committed, user), sideEffects);
  }

  /**
   * Makes changes to existing resources in this order, and returns the result of each. They are checked together, as in
   * their preview. The last one that is made has the warnings about their side effects.
   * @param digest see `mutate`; none of the changes is made if it no longer holds
   */
  async mutateAll(
    mutations: readonly Mutation[],
    user: string,
    signal?: AbortSignal,
    digest?: string,
  ): Promise<(Committed | ErrorAnswer)[]> {
    await this.#inFlight.now()?.();
    const { committed, sideEffects } = await this.#workers.run('change', signal, async (work) => {
      if (digest !== undefined) await work.confirmAll(mutations, digest);
      const planned = await work.planAll(mutations);
      const commands = planned.flatMap((each) => ('error' in each || each.unchanged ? [] : each.command));
      return submitWithWarnings(work, commands, () => this.#commitAll(planned, user, signal));
    });
    const results = await committed;
    const last = results.findLast((each) => !('error' in each || each.unchanged));
    return results.map((each) => (each === last && !('error' in each) ? withWarnings(each, sideEffects) : each));
  }

  async #commitAll(planned: readonly (PlannedChange | ErrorAnswer)[], user: string, signal: AbortSignal | undefined) {
    const commit = async (change: PlannedChange) => this.#finish(change, await this.#request(change, user), user);
    const accepted = planned.filter((each): each is PlannedChange => !('error' in each));
    const made = await inRounds<PlannedChange, Committed>(accepted, {
      size: maxAtOnce,
      make: (round) => Promise.all(round.map((change) => commit(change).catch(failed))),
      nameOf: ({ subject }) => subject,
      signal,
    });
    return planned.flatMap((each) => ('error' in each ? each : made.splice(0, 1)));
  }

  async #request({ command, unchanged }: PlannedChange, user: string | null): Promise<number> {
    return unchanged
      ? this.#agent.node.log.record.commitIndex
      : this.#inFlight.track(this.#agent.request(command, user));
  }

  /** @param first the log index of the change's command */
  async #finish(change: PlannedChange, first: number, user: string | null): Promise<Committed> {
    const { subject, comigrated, unchanged, then, warnings } = change;
    const index = then === undefined ? first : await finishRetry(this.#agent, subject, then, user);
    return { index, subject, comigrated, ...(unchanged && { unchanged }), warnings: distinct(warnings) };
  }

  async #submit(mutation: Mutation, user: string | null, signal: AbortSignal | undefined, digest: string | undefined) {
    // This is the last resort of a broken cluster, so it depends on as little as possible.
    if (mutation.path === '/v1/force-quorum') {
      const change = await this.#planner.plan(mutation);
      if (digest !== undefined) refuseOutdated(unforecast, digest);
      return { change, committed: this.#agent.request(change.command, user), sideEffects: [] };
    }
    return this.#workers.run('change', signal, async (work) => {
      if (digest !== undefined) await work.confirm(mutation, digest);
      // Whether the node is still heard has to be decided from what the agent knows now, and not from a copy.
      const planner = mutation.path === '/v1/nodes/{node}/confirm-off' ? this.#planner : work;
      const change = await planner.plan(mutation);
      const submit = () => this.#request(change, user);
      if (change.unchanged) return { change, committed: submit(), sideEffects: [] };
      return { change, ...(await submitWithWarnings(work, [change.command], submit)) };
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
      return { ...unforecast, warnings: forcedQuorumPlan(this.#agent.node, clusterOf(this.#agent), nowMs).risks };
    }
    const here = () => this.#previewOne(mutation, signal);
    return mutation.path === '/v1/resources'
      ? this.guests.add(mutation.body, { user: null, isDryRun: true }, here)
      : here();
  }

  #previewOne(mutation: Mutation, signal?: AbortSignal): Promise<Preview> {
    return this.#workers.run('preview', signal, async (work) => work.preview(mutation));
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

function withWarnings(committed: Committed, more: readonly string[]): Committed {
  return { ...committed, warnings: distinct([...committed.warnings, ...more]) };
}
