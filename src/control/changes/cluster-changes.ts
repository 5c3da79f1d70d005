/** Commits and previews requested changes. A worker plans each one (change-planner.ts), and the agent submits it. */

import { noEffect, type Preview } from '../../core/explain/preview.js';
import type { ForwardedRequest } from '../../core/protocol/messages.js';
import type { ResourceDriver } from '../../ports/resource-driver.js';
import { type ControlledAgent, clusterOf, managerInputOf } from '../controlled-agent.js';
import { Guests } from '../guests.js';
import { finishRetry } from '../retry.js';
import { createWork } from '../work.js';
import { inPlace, submitWithWarnings, type Workers } from '../workers.js';
import { type Attempt, Outdated, untilCurrent } from './attempts.js';
import { type ErrorAnswer, failed, inRounds } from './change-list.js';
import { ChangePlanner, distinct, type ListPreview, type PlanningPorts, type Rehearsal } from './change-planner.js';
import { previewDigest, previewOutdated, refuseOutdated } from './consent.js';
import { forcedQuorumPlan } from './forced-quorum.js';
import { InFlight } from './in-flight.js';
import { noHosts, type PlannedChange } from './planned-change.js';
import { everything, joined } from './reads.js';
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
    // This is the last resort of a broken cluster, so it depends on as little as possible.
    if (mutation.path === '/v1/force-quorum') {
      const change = await this.#planner.plan(mutation);
      if (digest !== undefined) refuseOutdated(unforecast, digest);
      return this.#finish(change, await this.#agent.request(change.command, user), user);
    }
    // A change that is about to be committed may alter the effect.
    if (digest !== undefined) await this.#inFlight.now()?.();
    const { change, index, sideEffects } = await untilCurrent(this.#agent, signal, async (begin) => {
      const submit = () => this.#submit(mutation, user, begin, signal, digest);
      const earlier = this.#inFlight.now();
      let submitted = await submit();
      if (submitted.change.unchanged && earlier !== null) submitted = await earlier().then(submit);
      return { ...submitted, index: await submitted.committed };
    });
    return withWarnings(await this.#finish(change, index, user), sideEffects);
  }

  #submit(mutation: Mutation, user: string | null, begin: () => Attempt, signal?: AbortSignal, digest?: string) {
    return this.#workers.run('change', signal, async (work) => {
      const attempt = begin();
      if (digest !== undefined) await work.confirm(mutation, digest);
      // Whether the node is still heard has to be decided from what the agent knows now, and not from a copy.
      const planner = mutation.path === '/v1/nodes/{node}/confirm-off' ? this.#planner : work;
      const change = await planner.plan(mutation);
      const submit = () => this.#request(change, () => attempt.submit(change.command, readsIn(change), user));
      if (change.unchanged) return { change, committed: submit(), sideEffects: [] };
      return { change, ...(await submitWithWarnings(work, [change.command], submit)) };
    });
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
    const results: (Committed | ErrorAnswer)[] = [];
    const sideEffects: string[] = [];
    const commitRest = async (begin: () => Attempt): Promise<void> => {
      // The digest is that of the whole list, so it says nothing about a part.
      if (digest !== undefined && results.length > 0) throw previewOutdated();
      const rest = mutations.slice(results.length);
      const submitted = await this.#workers.run('change', signal, async (work) => {
        const attempt = begin();
        if (digest !== undefined) await work.confirmAll(rest, digest);
        const planned = await work.planAll(rest);
        const commands = planned.flatMap((each) => ('error' in each || each.unchanged ? [] : each.command));
        return submitWithWarnings(work, commands, () => this.#commitAll(planned, user, attempt, signal));
      });
      const answered = await submitted.committed;
      const isComplete = answered.length === rest.length;
      if (isComplete || answered.some(mayBeMade)) {
        results.push(...answered);
        sideEffects.push(...submitted.sideEffects);
      }
      if (!isComplete) throw new Outdated();
    };
    await untilCurrent(this.#agent, signal, commitRest).catch((error: unknown) => {
      if (results.length === 0) throw error;
      results.push(...mutations.slice(results.length).map(() => failed(error)));
    });
    const last = results.findLast(isMade);
    return results.map((each) => (each === last && !('error' in each) ? withWarnings(each, sideEffects) : each));
  }

  /** Returns the results up to the first change that is outdated. The leader then refuses all later ones too. */
  async #commitAll(
    planned: readonly (PlannedChange | ErrorAnswer)[],
    user: string,
    attempt: Attempt,
    signal: AbortSignal | undefined,
  ): Promise<(Committed | ErrorAnswer)[]> {
    const accepted = planned.filter((each): each is PlannedChange => !('error' in each));
    const first = accepted.find(({ unchanged }) => !unchanged);
    const outdated = new Set<PlannedChange | ErrorAnswer>();
    const commit = async (change: PlannedChange): Promise<Committed | ErrorAnswer> => {
      // The first one stands for the whole list, so that a list which is outdated from the start is not made in part.
      const reads = change === first ? joined(...accepted.map(readsIn)) : readsIn(change);
      try {
        const index = await this.#request(change, () => attempt.submitListed(change.command, reads, user));
        return await this.#finish(change, index, user);
      } catch (error) {
        if (error instanceof Outdated) outdated.add(change);
        return failed(error);
      }
    };
    const made = await inRounds<PlannedChange, Committed>(accepted, {
      size: maxAtOnce,
      make: async (round) =>
        outdated.size > 0 ? round.map(() => failed(new Outdated())) : Promise.all(round.map(commit)),
      nameOf: ({ subject }) => subject,
      signal,
    });
    const results = planned.flatMap((each) => ('error' in each ? each : made.splice(0, 1)));
    const at = planned.findIndex((each) => outdated.has(each));
    // An answer may have been lost, and what may have been made is never submitted again.
    return at < 0 || results.slice(at).some(mayBeMade) ? results : results.slice(0, at);
  }

  async #request({ unchanged }: PlannedChange, submit: () => Promise<number>): Promise<number> {
    return unchanged ? this.#agent.node.log.record.commitIndex : this.#inFlight.track(submit());
  }

  /** @param first the log index of the change's command */
  async #finish(change: PlannedChange, first: number, user: string | null): Promise<Committed> {
    const { subject, comigrated, unchanged, then, warnings } = change;
    const index = then === undefined ? first : await finishRetry(this.#agent, change, then, user);
    return { index, subject, comigrated, ...(unchanged && { unchanged }), warnings: distinct(warnings) };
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

function readsIn({ reads }: PlannedChange): readonly string[] {
  return reads ?? everything;
}

function isMade(result: Committed | ErrorAnswer): boolean {
  return !('error' in result || result.unchanged);
}

function mayBeMade(result: Committed | ErrorAnswer): boolean {
  return 'error' in result ? result.error.code === 'HF_OUTCOME_UNKNOWN' : !result.unchanged;
}

function withWarnings(committed: Committed, more: readonly string[]): Committed {
  return { ...committed, warnings: distinct([...committed.warnings, ...more]) };
}
