/** Runs the plan of a random run: first under faults, then after the repair until the cluster has settled, and then its trials. */

import { isDeepStrictEqual } from 'node:util';
import { listenToMarks, type Mark } from '../../core/marks.js';
import type { Entry } from '../../core/protocol/messages.js';
import type { Command } from '../../core/state/cluster-state.js';
import { FaultInjection } from '../fault-injection.js';
import type { Fault } from '../faults.js';
import { Checker } from '../invariants/checker.js';
import { type Excuse, excuseIn } from '../invariants/excuses.js';
import { bootingMs, deviceMs, takeoverMs } from '../invariants/promises.js';
import type { FuzzRule, FuzzViolation, Proof } from '../invariants/verdict.js';
import { SimIncidents } from '../world/incidents.js';
import { defaultCapacity } from '../world/load-meter.js';
import type { SimNode } from '../world/node.js';
import type { TruthChange, WorldOptions } from '../world/options.js';
import { namesSanDisk } from '../world/san.js';
import { World } from '../world/world.js';
import { recordWithDevices } from './fence-device-faults.js';
import { Settling } from './liveness.js';
import type { FuzzPlan } from './plan.js';
import { RebootOperator } from './rolling-reboot-operator.js';
import { runTrials } from './trials/trials.js';
import { Triggers } from './triggers.js';

export interface FuzzOutcome {
  /** The first violation; null: there was none. */
  readonly violation: FuzzViolation | null;
  readonly simulatedMs: number;
  readonly commits: number;
  readonly declarations: number;
  readonly resets: number;
  readonly excuses: readonly Excuse[];
  readonly proofs: readonly Proof[];
  readonly marks: readonly Mark[];
  /** The rules that have had something to check. */
  readonly rules: readonly FuzzRule[];
}

/** What a search watches, to tell which states a run reaches and when. */
export type RunEvent =
  | { readonly type: 'fault'; readonly fault: Fault }
  | { readonly type: 'commit'; readonly entry: Entry }
  | { readonly type: 'mark'; readonly name: Mark }
  | { readonly type: 'excuse'; readonly name: Excuse }
  | { readonly type: 'check' };

export interface RunOptions extends Pick<WorldOptions, 'log' | 'codec'> {
  readonly watch?: (event: RunEvent, world: World) => void;
  /** The run is broken off at this time, even if its faults are not over. */
  readonly untilMs?: number;
}

/** The checker samples the world at this interval, and after each fault. */
const sliceMs = 2_000;
/** A node that has caught up reports its archives within this time. */
const reportMs = 10_000;
/** The longest time from the repair until every resource that some node could run is running. */
const longestOffMs = 300_000;

/** Run one plan at a time, because the marks of the core have one listener. */
export async function runPlan(plan: FuzzPlan, options: RunOptions = {}): Promise<FuzzOutcome> {
  const run = new FuzzRun(plan, options);
  listenToMarks((name) => run.noteMark(name));
  try {
    await run.underFaults();
    await run.afterwards();
    await run.trials();
  } finally {
    listenToMarks(null);
  }
  return run.outcome();
}

export async function violationOf(plan: FuzzPlan): Promise<FuzzViolation | null> {
  return (await runPlan(plan)).violation;
}

class FuzzRun {
  readonly #plan: FuzzPlan;
  readonly #world: World;
  readonly #injection: FaultInjection;
  readonly #triggers: Triggers;
  readonly #checker: Checker;
  readonly #watch: (event: RunEvent) => void;
  readonly #untilMs: number;
  readonly #marks = new Set<Mark>();
  readonly #arrivals: TruthChange[] = [];
  /** The log index is no count, because a forced quorum skips ahead. */
  #commits = 0;

  constructor(plan: FuzzPlan, { watch, untilMs = Number.POSITIVE_INFINITY, ...options }: RunOptions) {
    this.#untilMs = untilMs;
    this.#plan = plan;
    this.#watch = (event) => watch?.(event, this.#world);
    const nodeIds = [...plan.nodes.map(({ nodeId }) => nodeId), ...plan.spares];
    const incidents = new Map(nodeIds.map((nodeId) => [nodeId, new SimIncidents()]));
    this.#world = new World({
      ...options,
      ...plan.times,
      seed: plan.seed,
      nodes: [
        ...plan.nodes,
        ...plan.spares.map((nodeId) => ({
          nodeId,
          name: `node${nodeId}`,
          isSpare: true,
          load: plan.nodes[0]?.load ?? defaultCapacity,
        })),
      ].map((node) => ({ ...node, incidents: (incidents.get(node.nodeId) ?? new SimIncidents()).open })),
      fenceBoundMs: plan.fenceBoundMs,
      deviceVotes: plan.deviceVotes,
      network: plan.network,
      hasPulseDisk: plan.hasPulseDisk ?? false,
      hasChecks:
        namesSanDisk(JSON.stringify(plan.faults)) ||
        Object.values(plan.trials?.traits ?? {}).some((each) => each.refusesMigration || each.unmigratableToId) ||
        plan.faults.some(
          ({ fault }) =>
            ['disk-location', 'service'].includes(fault.kind) || (fault.kind === 'unfit' && fault.isReported),
        ),
      hasEdits: plan.faults.some(({ fault }) => fault.kind === 'edit-definition'),
      drbd: plan.drbd,
      monitorsHealth: plan.hasSupplies ?? false,
      ...(plan.hasFenceDevices ? { initial: recordWithDevices(plan.hasHypervisors) } : {}),
      resources: () => ({ migrateMs: plan.migrateMs, ...plan.behaviour }),
      // The delay in the unit, and the start of Node.
      restartAgentMs: [400, 1_200],
      offAfterResetMs: [2_000, 20_000],
      observer: {
        violation: (violation) => this.#checker.noteViolation(violation),
        committed: (entry, result) => {
          this.#commits++;
          this.#checker.noteCommit(entry, result);
          if (result.ok) this.#watch({ type: 'commit', entry });
        },
        reset: (reset) => this.#checker.noteReset(reset),
        rollingReboot: (event) => this.#checker.rollingReboot.noteEvent(event),
        truth: (change) => {
          if (change.runs) this.#arrivals.push(change);
          this.#checker.noteTruth(change);
        },
        operation: (begun) => this.#checker.noteOperation(begun),
        sent: (message) => {
          this.#checker.noteMessage(message);
          this.#triggers.noteMessage(message);
        },
        shot: (shot) => {
          this.#checker.power.notePowerOff(shot);
          this.#triggers.noteStep('power-command');
        },
        poweredOn: (command) => this.#checker.power.notePowerOn(command),
      },
    });
    this.#injection = new FaultInjection(this.#world, (node, command) => this.#ask(node, command));
    this.#checker = new Checker(this.#world, this.#injection, incidents);
    this.#triggers = new Triggers(this.#world, plan.faults, (fault) => this.#inject(fault));
  }

  noteMark(name: Mark): void {
    this.#marks.add(name);
    this.#triggers.noteStep(name);
    this.#watch({ type: 'mark', name });
  }

  outcome(): FuzzOutcome {
    const { nowMs, invariants, declarations, resets } = this.#world;
    const { violation, excuses, proofs, exercised } = this.#checker.verdict;
    return {
      violation,
      simulatedMs: nowMs,
      commits: this.#commits,
      declarations: declarations.length,
      resets: resets.length,
      excuses: [...excuses],
      proofs: [...proofs],
      marks: [...this.#marks],
      rules: [...new Set([...invariants.exercised, ...exercised])],
    };
  }

  async underFaults(): Promise<void> {
    const { faultsEndMs } = this.#plan;
    while (this.#world.nowMs < faultsEndMs && this.#isOpen) {
      await this.#world.run(Math.min(faultsEndMs, this.#world.nowMs + sliceMs));
      this.#check();
    }
  }

  async afterwards(): Promise<void> {
    const world = this.#world;
    const checker = this.#checker;
    const { verdict } = checker;
    if (!this.#isOpen) return;
    this.#repair();
    const ask = (node: SimNode, command: Command): Promise<void> => this.#ask(node, command);
    const settling = new Settling({ world, verdict, pleasOf: (sid) => checker.pleasOf(sid), ask });
    const operator = new RebootOperator(world, verdict, ask);
    const onMs = bootQueueMs(world) + longestOffMs + 2 * deviceMs(world);
    const limitMs = bootQueueMs(world) + this.#settleLimitMs();
    while (this.#isOpen && !settling.isDone && world.nowMs < operator.advancedMs + limitMs) {
      if (world.nowMs >= operator.advancedMs + onMs) settling.checkAllRun();
      for (const node of world.nodes)
        if (checker.power.needsOperator(node) || isOffByRequest(world, node)) node.powerOn();
      for (const node of world.nodes) if (asksForReboot(node)) node.shutDown('reboot');
      if (checker.needsForcedQuorum()) this.#inject({ kind: 'force-quorum', node: world.nodes[0]?.nodeId ?? 1 });
      await world.runFor(sliceMs);
      this.#check();
      operator.check();
      settling.check();
    }
    if (!this.#isOpen) return;
    checker.rollingReboot.conclude();
    settling.conclude();
    if (verdict.violation === null && checker.changes.unreported !== null) await world.runFor(reportMs);
    const { unreported } = checker.changes;
    if (unreported !== null) verdict.alarm('change-lost', unreported);
  }

  async trials(): Promise<void> {
    const { trials } = this.#plan;
    const [world, checker] = [this.#world, this.#checker];
    if (trials === undefined || !this.#isOpen) return;
    let checkedMs = world.nowMs;
    const pass = async (ms: number): Promise<boolean> => {
      for (let leftMs = ms; leftMs > 0 && this.#isOpen; leftMs -= sliceMs) {
        await world.runFor(Math.min(leftMs, sliceMs));
        if (world.nowMs - checkedMs < sliceMs) continue;
        checkedMs = world.nowMs;
        this.#check();
      }
      return this.#isOpen;
    };
    const isErratic = (sid: string): boolean =>
      sid.startsWith('fa:') || world.resources.hasFault(sid) || excuseIn(checker.pleasOf(sid)) !== undefined;
    const history = { reboots: checker.rollingReboot.reboots, arrivals: this.#arrivals };
    await runTrials(
      { world, verdict: checker.verdict, pass, inject: (fault) => this.#inject(fault), isErratic, ...history },
      trials,
    );
  }

  get #isOpen(): boolean {
    return this.#checker.verdict.violation === null && this.#world.nowMs < this.#untilMs;
  }

  #check(): void {
    this.#checker.check();
    for (const name of this.#checker.verdict.excuses) this.#watch({ type: 'excuse', name });
    this.#watch({ type: 'check' });
  }

  #inject(fault: Fault): void {
    this.#watch({ type: 'fault', fault });
    this.#injection.inject(fault);
    this.#checker.noteFault(fault);
  }

  #repair(): void {
    const world = this.#world;
    this.#triggers.disarm();
    for (const node of world.nodes) {
      if (this.#checker.verdict.isExcused({ 'operator-resets-hung-node': this.#injection.needsReset(node) }))
        node.powerOff();
    }
    this.#injection.putRight(this.#plan.sids, this.#plan.deviceVotes);
    this.#checker.noteRepair();
  }

  /**
   * Longest time from the repair until everything has settled. A node that has lost quorum is reset within the bound,
   * is off for 20 s, and boots. Its resources fail over after the takeover time. A change of the electorate may be in
   * progress, and one more may follow; each takes the takeover time. Starts, stops and their retries take five minutes
   * at most, including the back-off after failures.
   */
  #settleLimitMs(): number {
    const boundMs = Math.max(...this.#world.nodes.map(({ longestBoundMs }) => longestBoundMs));
    const bootMs = 25_000 + (this.#plan.times?.bootMs[1] ?? 0);
    return boundMs + bootMs + 3 * Math.max(boundMs + 1_100, takeoverMs(this.#world)) + longestOffMs;
  }

  /** Requests a change, and checks that the log agrees with the answer. */
  async #ask(node: SimNode, command: Command): Promise<void> {
    const { invariants } = this.#world;
    const { verdict } = this.#checker;
    const index = await this.#world.request(node.name, command).catch(() => null);
    if (index === null) return;
    this.#checker.changes.noteAcknowledged(command, index);
    verdict.exercised.add('answer-lost');
    const entry: Entry | undefined = invariants.trueLog[index - invariants.baseIndex - 1];
    if (isDeepStrictEqual(entry?.command, command)) return;
    verdict.alarm(
      'answer-lost',
      `${node.name} answered that ${command.type} is entry ${index}, but that entry is another one`,
    );
  }
}

/** Under `max-booting`, the VMs may all have to take their turns. */
function bootQueueMs({ state: { options, services } }: World): number {
  const vms = Object.keys(services).filter((sid) => sid.startsWith('vm:')).length;
  return options.maxBooting === 0 ? 0 : Math.ceil(vms / options.maxBooting) * bootingMs;
}

function asksForReboot({ agent }: SimNode): boolean {
  return agent?.node.cluster?.fencedBoot.phase === 'awaiting-reboot' && agent.node.shutdown === null;
}

/** A node that is late in powering off for a cluster shutdown is powered on like the others, whether it could commit or not. */
function isOffByRequest({ trueLog }: World, { up, isHeldOff, hasAskedForPowerOff }: SimNode): boolean {
  if (up || isHeldOff || !hasAskedForPowerOff) return false;
  return trueLog.some(({ command }) => command.type === 'cluster-shutdown' && command.powersOff);
}
