/**
 * Runs the plan of a random run: first safety under faults, then liveness when everything is repaired. If a rule is
 * broken, `shrink` looks for a shorter schedule that breaks the same rule.
 */

import { isDeepStrictEqual } from 'node:util';
import { takeoverMs } from '../../core/fencing/budget.js';
import type { Entry } from '../../core/log/messages.js';
import type { Command, ServiceRecord } from '../../core/state/cluster-state.js';
import { mayRun } from '../../core/state/service-states.js';
import { FaultInjection, type TimedFault } from '../faults.js';
import { HealthJudge } from '../invariants/health.js';
import type { Violation } from '../invariants/invariants.js';
import { PlacementJudge } from '../invariants/placement.js';
import { RescueJudge } from '../invariants/rescues.js';
import { ShotJudge } from '../invariants/shots.js';
import type { SimNode } from '../world/node.js';
import type { Reset, WorldOptions } from '../world/options.js';
import { World } from '../world/world.js';
import { Settling } from './liveness.js';
import type { FuzzPlan } from './plan.js';
import { recordWithDevices } from './power-faults.js';

export interface FuzzViolation {
  readonly atMs: number;
  /**
   * `rule-broken`: a service was placed against a strict rule. `answer-lost`: a user was told of a commit that is not
   * in the log. `reset-healthy`: a healthy node was reset though it reached a quorum. `undecided`: healthy nodes
   * had no leader most of the time. `shot-alive`: a fence device was used against a node that others hear, or without a quorum. `harmful-rescue`: a service
   * left a node, or a node was reset, in a way that makes things worse (invariants/rescues.ts). `stays-off`: a service that some node could run does not run five minutes after the
   * last fault has ended. `liveness`: the cluster does not settle.
   */
  readonly rule:
    | Violation['rule']
    | 'rule-broken'
    | 'answer-lost'
    | 'reset-healthy'
    | 'undecided'
    | 'shot-alive'
    | 'harmful-rescue'
    | 'stays-off'
    | 'liveness';
  readonly text: string;
}

export interface FuzzOutcome {
  /** The first violation; null: there was none. */
  readonly violation: FuzzViolation | null;
  readonly simulatedMs: number;
  readonly commits: number;
  readonly declarations: number;
  readonly resets: number;
}

/** The run checks for violations, and for liveness in the end, at this interval. */
const sliceMs = 2_000;
/** A node that has entered a view has found and reported everything that runs on it after this time, milliseconds. */
const reportMs = 5_000;
/** A service that ran on a node this recently may be found there. That is not a placement. */
const foundMs = 30_000;

/** @param options settings of the world in which the plan is run */
export async function runPlan(plan: FuzzPlan, options: Pick<WorldOptions, 'log' | 'codec'> = {}): Promise<FuzzOutcome> {
  const run = new FuzzRun(plan, options);
  await run.underFaults();
  await run.afterwards();
  return run.outcome();
}

class FuzzRun {
  readonly #plan: FuzzPlan;
  readonly #world: World;
  readonly #injection: FaultInjection;
  readonly #judge: PlacementJudge;
  readonly #health: HealthJudge;
  readonly #shots: ShotJudge;
  readonly #rescues: RescueJudge;
  /** Services that were last placed while they ran on another node by hand, where Holdfast could not see them. */
  readonly #unseen = new Set<string>();
  /** `sid/nodeId` of services that were removed and left running there. */
  readonly #left = new Set<string>();
  /** All services before the newest entry. */
  #before: Readonly<Record<string, ServiceRecord>> = {};
  /** The view of the newest entry. */
  #view = { epoch: 0, sinceMs: 0 };
  /** Time at which each `sid/nodeId` ended last. */
  readonly #endedMs = new Map<string, number>();
  #violation: FuzzViolation | null = null;

  constructor(plan: FuzzPlan, options: Pick<WorldOptions, 'log' | 'codec'>) {
    this.#plan = plan;
    this.#world = new World({
      ...options,
      seed: plan.seed,
      nodes: [...plan.nodes, ...plan.spares.map((nodeId) => ({ nodeId, name: `node${nodeId}`, isSpare: true }))],
      fenceBoundMs: plan.fenceBoundMs,
      deviceVotes: plan.deviceVotes,
      network: plan.network,
      hasPulseDisk: plan.hasPulseDisk ?? false,
      watchesSupplies: plan.hasSupplies ?? false,
      ...(plan.hasFenceDevices ? { initial: recordWithDevices() } : {}),
      resources: () => ({ migrateMs: plan.migrateMs }),
      offAfterResetMs: [2_000, 20_000],
      observer: {
        violation: (violation) => this.#onViolation(violation),
        committed: (entry) => {
          this.#noteView(entry);
          this.#noteLeft(entry);
          this.#noteUnseen(entry);
          this.#judge.committed(entry, this.#world.state);
          const changed = 'sid' in entry.command ? this.#before[entry.command.sid] : undefined;
          this.#rescues.committed(entry, changed, this.#world.state);
          this.#before = { ...this.#world.state.services };
        },
        reset: (reset) => {
          this.#rescues.noteReset(reset);
          if (!this.#isForUnstoppable(reset)) this.#health.noteReset(reset);
        },
        shot: (shot) => this.#shots.noteShot(shot),
        truth: ({ sid, nodeId, runs }) => {
          if (runs) return;
          this.#endedMs.set(`${sid}/${nodeId}`, this.#world.nowMs);
          this.#left.delete(`${sid}/${nodeId}`);
        },
      },
    });
    this.#injection = new FaultInjection(this.#world, (node, command) => this.#ask(node, command));
    this.#judge = new PlacementJudge(
      (text) => this.#violate('rule-broken', text),
      (sid, nodeId) => this.#wasFoundOn(sid, nodeId),
    );
    this.#shots = new ShotJudge(this.#world, (text) => this.#violate('shot-alive', text));
    this.#rescues = new RescueJudge(this.#world, (text) => this.#violate('harmful-rescue', text));
    this.#health = new HealthJudge(this.#world, (rule, text) => this.#violate(rule, text));
    for (const { atMs, fault } of plan.faults) {
      this.#world.at(atMs, () => {
        this.#injection.inject(fault);
        this.#health.noteFault(fault);
      });
    }
  }

  outcome(): FuzzOutcome {
    const { nowMs, invariants, declarations, resets } = this.#world;
    return {
      violation: this.#violation,
      simulatedMs: nowMs,
      commits: invariants.committedIndex,
      declarations: declarations.length,
      resets: resets.length,
    };
  }

  async underFaults(): Promise<void> {
    await this.#runUntil(this.#plan.faultsEndMs);
  }

  async afterwards(): Promise<void> {
    if (this.#violation !== null) return;
    const world = this.#world;
    this.#injection.putRight(this.#plan.sids, this.#plan.deviceVotes);
    const longestBoundMs = Math.max(...world.nodes.map(({ longestBoundMs }) => longestBoundMs));
    const excuses = { liars: this.#injection.liars, unseen: this.#unseen };
    const settling = new Settling(world, excuses, (node, command) => this.#ask(node, command));
    const untilMs = world.nowMs + settleLimitMs(longestBoundMs);
    const onByMs = world.nowMs + longestOffMs;
    while (this.#violation === null && !settling.isDone) {
      const off = world.nowMs >= onByMs ? settling.off : [];
      if (off.length > 0) this.#violate('stays-off', off.join('; '));
      if (world.nowMs >= untilMs) {
        this.#violate('liveness', settling.problems.join('; '));
        return;
      }
      await world.runFor(sliceMs);
      this.#health.look();
      this.#rescues.look();
      settling.look();
    }
    for (const text of settling.differences()) this.#violate('state-differs', text);
  }

  async #runUntil(untilMs: number): Promise<void> {
    const world = this.#world;
    while (world.nowMs < untilMs && this.#violation === null) {
      await world.run(Math.min(untilMs, world.nowMs + sliceMs));
      this.#health.look();
      this.#rescues.look();
    }
  }

  /**
   * An ignored service is left running when it is removed, and Holdfast forgets where it was. When the resource is
   * added again, it counts as started by hand there. A node that is out of reach then cannot report it.
   */
  #noteLeft({ command }: Entry): void {
    if (command.type !== 'service-forget' || this.#before[command.sid]?.state !== 'ignored') return;
    for (const { nodeId, running } of this.#world.nodes) {
      if (running.has(command.sid)) this.#left.add(`${command.sid}/${nodeId}`);
    }
  }

  /**
   * Notes whether a service was placed while it ran by hand on another node, where Holdfast could not see it. There are
   * three such cases. The other node is not in the view. Or it has just entered the view, and the service is recovered
   * from a lost node, which does not wait for reports. Or the node lacks the program that could tell.
   *
   * Two kinds of services keep their earlier note: one that only moves, because Holdfast does not look for it then, and
   * one that already runs on two nodes, because it can be adopted on only one of them.
   */
  #noteUnseen({ command, epoch }: Entry): void {
    if (command.type !== 'service-state' || command.state !== 'started') return;
    const { sid, nodeId } = command;
    const before = this.#before[sid];
    if (before !== undefined && mayRun(before.state)) return;
    const isReported = before?.state !== 'recovery' || this.#world.nowMs - this.#view.sinceMs >= reportMs;
    const host = nodeId === null ? null : this.#world.node(nodeId);
    // A machine that was taken out of the network is out of reach as well.
    const isUnseen = [...this.#world.nodes, ...this.#world.replaced].some(
      (node) =>
        node !== host &&
        (node.runningByHand.has(sid) || this.#left.has(`${sid}/${node.nodeId}`)) &&
        (!isReported || this.#injection.hidden.has(sid) || node.agent?.node.cluster?.replica.view?.epoch !== epoch),
    );
    const places = this.#world.where(sid);
    const isTwice = places.length > 1 && places.some((node) => node.nodeId === nodeId);
    if (isUnseen) this.#unseen.add(sid);
    else if (!isTwice) this.#unseen.delete(sid);
  }

  /** True if the node has reset itself because it could not stop a service, and that is no mistake. */
  #isForUnstoppable({ why, nodeId }: Reset): boolean {
    const { state } = this.#world;
    const isStuck = Object.values(state.services).some((each) => each.stopFailed && each.nodeId === nodeId);
    // The reset that it has asked for did not work.
    if (why === 'watchdog' && !this.#world.node(nodeId).resetWorks && isStuck) return true;
    const [, sid = ''] = /^(\S+) cannot be stopped here/.exec(why) ?? [];
    return this.#injection.troubled.has(sid) || sid.startsWith('fa:') || this.#world.supplies.hasStuck(sid);
  }

  #noteView({ epoch }: Entry): void {
    if (epoch !== this.#view.epoch) this.#view = { epoch, sinceMs: this.#world.nowMs };
  }

  /**
   * A service that was found running on a node was not placed there. A liar may run anywhere, so it always counts as
   * found.
   */
  #wasFoundOn(sid: string, nodeId: number): boolean {
    if (this.#injection.liars.has(sid)) return true;
    if (this.#world.node(nodeId).running.has(sid)) return true;
    const endedMs = this.#endedMs.get(`${sid}/${nodeId}`);
    return endedMs !== undefined && this.#world.nowMs - endedMs < foundMs;
  }

  #violate(rule: FuzzViolation['rule'], text: string): void {
    this.#violation ??= { atMs: this.#world.nowMs, rule, text };
  }

  #onViolation({ rule, text }: Violation): void {
    const named = this.#plan.sids.filter((sid) => text.split(/[\s;,]/).includes(sid));
    const ofLiars = named.length > 0 && named.every((sid) => this.#injection.liars.has(sid));
    if (ofLiars && excusedForLiars.has(rule)) return;
    if (rule === 'runs-twice' && named.length > 0 && named.every((sid) => this.#unseen.has(sid))) return;
    this.#violate(rule, text);
  }

  /** Asks for a change, and checks that the log has what the answer says. True: the change was committed. */
  #ask(node: SimNode, command: Command): Promise<boolean> {
    const { invariants } = this.#world;
    return this.#world.request(node.name, command).then(
      (index) => {
        const entry = invariants.trueLog[index - invariants.baseIndex - 1];
        if (entry !== undefined && isDeepStrictEqual(entry.command, command)) return true;
        this.#violate(
          'answer-lost',
          `${node.name} answered that ${command.type} is entry ${index}, but that entry is another one`,
        );
        return false;
      },
      () => false,
    );
  }
}

/**
 * Rules that a resource may break if it reports that it is stopped while it runs. All that Holdfast promises then is
 * that it keeps working itself, and that all other resources are safe.
 */
const excusedForLiars: ReadonlySet<Violation['rule']> = new Set<Violation['rule']>([
  'runs-twice',
  // If it claims to run on two nodes, no agent can tell that from a second copy.
  'no-second-copy',
  'outlives-bound',
  'disarmed',
  'fenced-alive',
]);

/** The longest time from the repair until every service runs that some node could run. */
const longestOffMs = 300_000;

/**
 * Longest time from the repair until everything has settled. A node that has lost quorum is reset within the bound, is
 * off for 20 s, and boots. Its services are taken over after the takeover time. A change of the electorate may be under
 * way, and one more may follow; each takes the takeover time. Starts, stops and their repetitions take five minutes at
 * most, with the pauses after failures.
 */
function settleLimitMs(fenceBoundMs: number): number {
  return fenceBoundMs + 25_000 + 3 * takeoverMs(fenceBoundMs) + longestOffMs;
}

export interface Shrunk {
  readonly plan: FuzzPlan;
  readonly violation: FuzzViolation;
  /** How often the plan was run. */
  readonly runs: number;
}

const runsLimit = 400;

/**
 * Looks for a shorter schedule that breaks the same rule, by leaving out faults as long as it still does.
 * @param proceed asked before each run; false ends the search with the shortest schedule found so far
 */
export async function shrink(
  plan: FuzzPlan,
  violation: FuzzViolation,
  proceed: () => boolean = () => true,
): Promise<Shrunk> {
  let best = { ...cutAfter(plan, violation), violation };
  let runs = 0;
  const attempt = async (faults: readonly TimedFault[]): Promise<boolean> => {
    runs++;
    const shorter = { ...best.plan, faults };
    const found = sameRule(await runPlan(shorter), violation);
    if (found !== null) best = { plan: shorter, violation: found };
    return found !== null;
  };
  if (sameRule(await runPlan(best.plan), violation) === null) best = { plan, violation };
  let size = Math.ceil(best.plan.faults.length / 2);
  while (size >= 1 && runs < runsLimit && proceed()) {
    let removed = false;
    for (let from = 0; from < best.plan.faults.length && runs < runsLimit && proceed(); ) {
      const { faults } = best.plan;
      const without = faults.filter((_, i) => i < from || i >= from + size);
      if (await attempt(without)) removed = true;
      else from += size;
    }
    if (!removed) size = size === 1 ? 0 : Math.ceil(size / 2);
  }
  return { ...best, runs };
}

/** Faults after the violation cannot have caused it. */
function cutAfter(plan: FuzzPlan, { atMs }: FuzzViolation): { readonly plan: FuzzPlan } {
  return { plan: { ...plan, faults: plan.faults.filter((each) => each.atMs <= atMs) } };
}

function sameRule({ violation }: FuzzOutcome, { rule }: FuzzViolation): FuzzViolation | null {
  return violation !== null && violation.rule === rule ? violation : null;
}
