/** What all trials share: the settled world, a user's view of it, and what truly happens meanwhile. */

import { LocalControl } from '../../../control/local-control.js';
import { HoldfastError } from '../../../core/errors.js';
import type { Command, ServiceRecord } from '../../../core/state/cluster-state.js';
import type { Fault } from '../../faults.js';
import type { Verdict } from '../../invariants/verdict.js';
import type { SimNode } from '../../world/node.js';
import type { TruthChange } from '../../world/options.js';
import { reportsOf } from '../../world/reports.js';
import type { World } from '../../world/world.js';
import { bystanders } from './draw.js';

export interface Run {
  readonly world: World;
  readonly verdict: Verdict;
  /** Lets time pass under the eyes of the checker. Resolves with false if the run is over. */
  readonly pass: (ms: number) => Promise<boolean>;
  readonly inject: (fault: Fault) => void;
  /** True if the resource may misbehave in a way that no agent knows of. */
  readonly isErratic: (sid: string) => boolean;
  /** The names of the nodes that have rebooted for a rolling reboot so far. */
  readonly reboots: readonly string[];
  /** Each start of a resource so far, and each end of a live migration. */
  readonly arrivals: readonly TruthChange[];
}

/** As often as `--wait` polls. */
export const pollMs = 300;
/** Longer than the wait for probes, and than the interval of monitors and of reports. */
const quietMs = 22_000;
/** Under `max-booting`, the next VM may start this much later. */
const bootingMs = 30_000;

/** By sid, the name of the node on which it truly runs. */
export type Places = ReadonlyMap<string, string>;

export class Stage {
  readonly run: Run;
  readonly world: World;
  /** The resources that ran when `watch` was last called, and have been seen down since. */
  readonly interrupted = new Set<string>();
  /** False once the run has been cut short. What has not happened by then proves nothing. */
  isOpen = true;
  /** False once a trial has brought about one of the `conditions`. */
  isHealthy = true;
  /** A node whose agent a condition has stopped for good, with the number of resets until then. */
  #abandoned: { readonly nodeId: number; readonly resets: number } | null = null;
  #watched: Places = new Map();

  constructor(run: Run) {
    this.run = run;
    this.world = run.world;
  }

  get upNodes(): SimNode[] {
    return this.world.nodes.filter(({ agent }) => agent !== null);
  }

  controlOf(node: SimNode): LocalControl | null {
    return node.agent && new LocalControl(node.agent, node.drivers, reportsOf(node, node.agent));
  }

  places(): Places {
    return new Map(this.world.nodes.flatMap(({ name, running }) => [...running].map((sid) => [sid, name] as const)));
  }

  /** Returns the present places. */
  watch(): Places {
    this.interrupted.clear();
    this.#watched = this.places();
    return this.#watched;
  }

  /** With `nowayout`, such a node is reset after ten minutes. That is no effect of a change, so it ends the trials. */
  abandon({ nodeId, options }: SimNode): void {
    if (options.nowayout) this.#abandoned = { nodeId, resets: this.world.resets.length };
  }

  get #hasLostAbandoned(): boolean {
    const node = this.#abandoned;
    return node !== null && this.world.resets.slice(node.resets).some(({ nodeId }) => nodeId === node.nodeId);
  }

  async step(): Promise<boolean> {
    this.isOpen = (await this.run.pass(pollMs)) && !this.#hasLostAbandoned;
    for (const sid of this.#watched.keys()) if (this.world.where(sid).length === 0) this.interrupted.add(sid);
    return this.isOpen;
  }

  /** Lets time pass while an agent works on a request. Resolves with null if it refuses, or does not answer. */
  async answerTo<Answer>(request: Promise<Answer>): Promise<Answer | null> {
    let isPending = true;
    const answer = request
      .catch((error: unknown) => (error instanceof HoldfastError ? null : Promise.reject(error)))
      .finally(() => {
        isPending = false;
      });
    await Promise.race([answer, new Promise(setImmediate)]);
    for (let left = 200; isPending && left > 0 && (await this.step()); left--);
    return isPending ? null : answer;
  }

  /** Resolves with the log index, or null if the command is refused or not committed in time. */
  async commit(node: SimNode, command: Command): Promise<number | null> {
    let index: number | null | undefined;
    const note = (answer: number | null): void => {
      index = answer;
    };
    this.world.request(node.name, command).then(note, () => note(null));
    for (let left = 100; index === undefined && left > 0 && (await this.step()); left--);
    return index ?? null;
  }

  /**
   * Resolves with true once no resource has changed for a while.
   * @param isDue false as long as something else is expected
   */
  async settle(limitMs: number, isDue: () => boolean = () => true, onStep?: () => void): Promise<boolean> {
    const { world } = this;
    const untilMs = world.nowMs + limitMs;
    let last = { records: [] as readonly unknown[], sinceMs: world.nowMs };
    while (world.nowMs < untilMs && (await this.step())) {
      onStep?.();
      const records = Object.values(world.state.services);
      const isSame = records.length === last.records.length && records.every((each, at) => each === last.records[at]);
      // A node that is back takes resources only when its power cycle has ended, so a failback may still be to come.
      const isCycling = Object.values(world.state.nodes).some(({ state, power }) => power && state === 'online');
      if (!isSame || isCycling || records.some((each) => this.#isBusy(each))) last = { records, sinceMs: world.nowMs };
      const neededMs = quietMs + (world.state.options.maxBooting > 0 ? bootingMs : 0);
      if (world.nowMs - last.sinceMs >= neededMs && isDue()) return true;
    }
    return false;
  }

  #isBusy({ sid, state, running }: ServiceRecord): boolean {
    const { resources, nowMs } = this.world;
    if (state !== 'started') return state === 'migrate' || state === 'relocate' || state === 'request_stop';
    return !resources.neverGetsReady(sid) && !(running && (bystanders.includes(sid) || resources.isReady(sid, nowMs)));
  }

  /** False if something may happen by itself, such as the retry of a failed operation, which is no effect of a trial. */
  get isPredictable(): boolean {
    const { state, resources, supplies, nowMs } = this.world;
    const isOnProbation = (sid: string): boolean =>
      this.upNodes
        .map(({ nodeId }) => supplies.healthyForMs(sid, nodeId))
        .some((healthyMs) => healthyMs > 0 && healthyMs < Math.min(nowMs, probationMs));
    // Only the leader knows when the wait for one in `after` ends.
    const isDown = (sid: string): boolean => this.world.where(sid).length === 0;
    return (
      Object.values(state.services).every(
        ({ sid, state: now, after, failedMoves, rescue, removing }) =>
          !(now === 'request_start' && after.some(isDown)) &&
          now !== 'error' &&
          failedMoves === 0 &&
          (rescue === undefined || !this.isHealthy) &&
          !removing &&
          !this.run.isErratic(sid) &&
          !isOnProbation(sid),
      ) && resources.unfit.every(({ isReported }) => isReported)
    );
  }
}

/** After a fault of its storage or network, a node is avoided for this long. */
const probationMs = 630_000;

export function pick<Item>(items: readonly Item[], number: number): Item | undefined {
  return items[number % items.length];
}

export function describePlace(node: string | null | undefined): string {
  return node == null ? 'nowhere' : `on ${node}`;
}
