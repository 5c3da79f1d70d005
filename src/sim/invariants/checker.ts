/** The checker of a random run. It passes what happens in the world on to the checks, which share one verdict. */

import type { Entry, Message } from '../../core/protocol/messages.js';
import type { ApplyResult, ServiceRecord } from '../../core/state/cluster-state.js';
import { installedCopies } from '../by-hand.js';
import type { FaultInjection } from '../fault-injection.js';
import type { Fault } from '../faults.js';
import type { SimIncidents } from '../world/incidents.js';
import type { SimNode } from '../world/node.js';
import type { BegunOperation, Reset, TruthChange } from '../world/options.js';
import type { World } from '../world/world.js';
import { Conditions } from './conditions.js';
import type { Pleas } from './excuses.js';
import { OutageHistory } from './failover/history.js';
import type { Rule, Violation } from './invariants.js';
import type { Lies } from './lies.js';
import { deviceMs, newViewMs } from './promises.js';
import { BackOffChecker } from './rules/back-off.js';
import { ClaimChecker } from './rules/claims.js';
import { DataChecker } from './rules/data.js';
import { DecisionChecker } from './rules/decisions.js';
import { DefinitionChecker } from './rules/definitions.js';
import { DegradedNodeChecker } from './rules/degraded-nodes.js';
import { DoubleRunChecker } from './rules/double-runs.js';
import { EvacuationChecker } from './rules/evacuations.js';
import { FailoverChecker } from './rules/failover.js';
import { PowerChecker } from './rules/fence-devices.js';
import { KeptCopyChecker } from './rules/kept-copies.js';
import { LostChangeChecker } from './rules/lost-changes.js';
import { MemoryOrderChecker } from './rules/memory-order.js';
import type { RulesInForce } from './rules/placement.js';
import { PlacementChecker, rulesInForce } from './rules/placement.js';
import { ResetChecker } from './rules/resets.js';
import { RestartChecker } from './rules/restarts.js';
import { RebootChecker } from './rules/rolling-reboot.js';
import { ServiceChecker } from './rules/services.js';
import { checkStopTime } from './rules/stop-times.js';
import { StopChecker } from './rules/stops.js';
import { TargetChecker } from './rules/targets.js';
import { WorkloadChecker } from './rules/workloads.js';
import { UnseenCopies } from './unseen-copies.js';
import { Verdict } from './verdict.js';

/** A resource that ran on a node this recently may be found there. That is not a placement. */
const foundMs = 30_000;
/** An ordinary view change delays a commit by less than this. */
const commitMs = 5_000;

/**
 * Rules that a resource may break if it reports a wrong state. A node that believes it stopped releases its watchdog, and one
 * that claims to run on two nodes looks like a second copy.
 */
const brokenByLies: ReadonlySet<Rule> = new Set<Rule>([
  'runs-twice',
  'no-second-copy',
  'outlives-bound',
  'disarmed',
  'fenced-alive',
]);

export class Checker {
  readonly verdict: Verdict;
  readonly power: PowerChecker;
  readonly workloads: WorkloadChecker;
  readonly changes: LostChangeChecker;
  readonly rollingReboot: RebootChecker;
  readonly #world: World;
  readonly #lies: Lies;
  readonly #conditions: Conditions;
  readonly #unseen: UnseenCopies;
  readonly #placement: PlacementChecker;
  readonly #resets: ResetChecker;
  readonly #decisions: DecisionChecker;
  readonly #definitions: DefinitionChecker;
  readonly #history: OutageHistory;
  readonly #failover: FailoverChecker;
  readonly #degraded: DegradedNodeChecker;
  readonly #evacuations: EvacuationChecker;
  readonly #doubleRuns: DoubleRunChecker;
  readonly #stops: StopChecker;
  readonly #targets: TargetChecker;
  readonly #data: DataChecker;
  readonly #services: ServiceChecker;
  readonly #claims: ClaimChecker;
  readonly #keptCopies: KeptCopyChecker;
  readonly #restarts: RestartChecker;
  readonly #backOff: BackOffChecker;
  readonly #memoryOrder: MemoryOrderChecker;
  /** The rules in force, and the entries after which they were derived. */
  #known: { readonly key: string; readonly rules: RulesInForce } | null = null;
  /** All resources before the newest entry. */
  #before: Readonly<Record<string, ServiceRecord>> = {};
  /** The epoch of the newest view that has begun. */
  #epoch = 0;
  /** The last time since the repair at which the newest log was not lost. */
  #logKeptMs = 0;
  /** By index, when a leader last sent a new entry. */
  readonly #sentMs = new Map<number, number>();
  /** Time at which each `sid/nodeId` ended last. */
  readonly #endedMs = new Map<string, number>();

  /** @param incidents by node id, for the nodes that record them */
  constructor(
    world: World,
    { lies, hidden, failedMs }: Pick<FaultInjection, 'lies' | 'hidden' | 'failedMs'>,
    incidents: ReadonlyMap<number, SimIncidents> = new Map(),
  ) {
    const verdict = new Verdict(() => world.nowMs);
    const conditions = new Conditions(world);
    this.verdict = verdict;
    this.changes = new LostChangeChecker(world, verdict);
    this.power = new PowerChecker(world, conditions, verdict);
    this.workloads = new WorkloadChecker(world, conditions, verdict, (sid) => this.pleasOf(sid));
    this.#world = world;
    this.#lies = lies;
    this.#conditions = conditions;
    this.#unseen = new UnseenCopies(world, hidden);
    this.#placement = new PlacementChecker(
      (text, sid) => verdict.alarm('rule-broken', text, { 'lying-resource': lies.has(sid) }),
      (sid, nodeId) => this.#wasFoundOn(sid, nodeId),
    );
    this.#resets = new ResetChecker(world, conditions, verdict, { failedMs, endedMs: this.#endedMs });
    this.#decisions = new DecisionChecker(world, conditions, verdict);
    this.#definitions = new DefinitionChecker(world, conditions, verdict);
    this.#history = new OutageHistory(world, conditions, failedMs);
    this.#failover = new FailoverChecker(world, conditions, this.#history, verdict);
    this.#degraded = new DegradedNodeChecker(world, conditions, this.#history, verdict);
    this.#evacuations = new EvacuationChecker(world, verdict);
    this.#doubleRuns = new DoubleRunChecker(world, conditions, verdict, incidents, (sid) => this.pleasOf(sid));
    this.#data = new DataChecker(world, verdict, (sid) => this.pleasOf(sid));
    this.#services = new ServiceChecker(world, verdict, (sid) => this.pleasOf(sid));
    this.#claims = new ClaimChecker(world, verdict, (sid) => this.pleasOf(sid));
    this.#keptCopies = new KeptCopyChecker(world, verdict, (sid) => this.pleasOf(sid));
    this.#restarts = new RestartChecker(world, conditions, verdict, incidents);
    this.#backOff = new BackOffChecker(world, verdict);
    this.#memoryOrder = new MemoryOrderChecker(world, conditions, verdict, failedMs);
    this.#targets = new TargetChecker(world, conditions, verdict);
    this.rollingReboot = new RebootChecker(world, conditions, verdict, (sid) => this.pleasOf(sid));
    this.#stops = new StopChecker(world, conditions, verdict, failedMs, (sid) => this.pleasOf(sid), this.rollingReboot);
  }

  /** Call this every two seconds. */
  check(): void {
    this.#conditions.sample();
    this.#noteSplit();
    this.#lies.sample();
    this.rollingReboot.sample();
    this.#evacuations.sample();
    this.#targets.sample();
    this.#stops.sample(this.#rules);
    this.#definitions.sample();
    this.#decisions.check();
    this.#checkOutages();
    this.#doubleRuns.check();
    this.#restarts.check();
    this.power.check();
    this.workloads.check();
  }

  /** Call this when the fault has happened. */
  noteFault(fault: Fault): void {
    this.#conditions.noteFault(fault);
    this.rollingReboot.sample();
    this.#targets.sample();
    this.#decisions.noteFault(fault);
    this.#failover.noteFault(fault);
    this.#checkOutages();
    this.#backOff.noteFault(fault);
    this.#restarts.noteFault(fault);
    this.#keptCopies.noteFault(fault);
    this.power.noteFault(fault);
    this.#doubleRuns.noteFault(fault);
    this.changes.watchDisks();
  }

  #checkOutages(): void {
    this.#history.sample();
    this.#failover.check();
    this.#degraded.check();
  }

  noteRepair(): void {
    this.noteFault({ kind: 'heal' });
    this.#decisions.noteRepair();
    this.#logKeptMs = this.#world.nowMs;
  }

  noteViolation({ rule, text, sids = [] }: Violation): void {
    const areAll = (holds: (sid: string) => boolean): boolean => sids.length > 0 && sids.every(holds);
    const isStartedTwice = (sid: string): boolean =>
      this.#world.resources.secondCopies.has(sid) || installedCopies(this.#world, sid).length > 0;
    this.#noteSplit();
    this.verdict.alarm(rule, text, {
      'lying-resource': brokenByLies.has(rule) && areAll((sid) => this.#lies.has(sid)),
      'started-twice': rule === 'runs-twice' && areAll(isStartedTwice),
      'started-unseen': rule === 'runs-twice' && areAll((sid) => this.#unseen.has(sid)),
    });
  }

  /** If both sides of a forced quorum are up and have no path to each other, there is no true log to judge by any more. */
  #noteSplit(): void {
    const { invariants, nodes, network, pulseDisk } = this.#world;
    if (!invariants.hasForked) return;
    const forcedIndexOf = ({ stored }: SimNode): number => stored?.snapshot.state.forcedIndex ?? 0;
    const up = nodes.filter((node) => node.up);
    const newest = Math.max(...up.map(forcedIndexOf));
    const [forced, lost] = [
      up.filter((node) => forcedIndexOf(node) === newest),
      up.filter((node) => forcedIndexOf(node) < newest),
    ];
    const hear = (a: number, b: number): boolean =>
      (network.isLinked(a, b) && network.isLinked(b, a)) || pulseDisk?.connects(a, b) === true;
    if (lost.length > 0 && !forced.some((one) => lost.some((other) => hear(one.nodeId, other.nodeId))))
      this.verdict.lasting['forced-split'] = true;
  }

  noteCommit(entry: Entry, result: ApplyResult): void {
    const { state } = this.#world;
    const { command } = entry;
    const before = 'sid' in command ? this.#before[command.sid] : undefined;
    this.#conditions.noteCommit(entry);
    this.#decisions.noteCommit();
    if (!result.ok) return;
    this.#noteProof(entry);
    this.rollingReboot.noteCommit(entry);
    this.#definitions.noteCommit(entry);
    this.#doubleRuns.noteCommit(entry);
    this.power.noteCommit(entry);
    this.#data.noteCommit(entry);
    this.#services.noteCommit(entry);
    this.#claims.noteCommit(entry);
    this.#resets.noteCommit(entry);
    this.#keptCopies.noteCommit(entry);
    this.#unseen.noteCommit(entry, before);
    if (command.type === 'service-state' && Object.keys(state.rules).length > 0)
      this.verdict.exercised.add('rule-broken');
    this.#placement.committed(entry, state);
    const isStale = entry.epoch < this.#epoch && this.#world.nowMs - (this.#sentMs.get(entry.index) ?? 0) > commitMs;
    this.#evacuations.committed(entry, before, isStale);
    this.#targets.committed(entry, before, this.#rules, { ...this.pleasOf(before?.sid ?? ''), 'stale-move': isStale });
    this.workloads.noteCommit(entry, this.#before);
    this.#backOff.noteCommit(entry, this.#before, this.#rules);
    this.#memoryOrder.noteCommit(entry, this.#rules, (sid) => this.pleasOf(sid));
    this.#stops.committed(entry, before, this.#rules, isStale);
    this.#stops.sample(this.#rules);
    this.#before = { ...state.services };
  }

  noteOperation(begun: BegunOperation): void {
    this.#lies.noteOperation(begun);
    this.#doubleRuns.noteOperation(begun);
    this.workloads.noteOperation(begun);
    this.#stops.noteOperation(begun);
    this.#restarts.noteOperation(begun);
    checkStopTime(this.#world, this.verdict, begun);
  }

  noteMessage(message: Message): void {
    this.#conditions.noteMessage(message);
    this.#decisions.noteMessage(message);
    this.#resets.checkFencedBoots();
    if (message.type === 'append') for (const { index } of message.entries) this.#sentMs.set(index, this.#world.nowMs);
    if (message.type === 'start-view') this.#epoch = Math.max(this.#epoch, message.epoch);
  }

  noteReset(reset: Reset): void {
    this.#evacuations.noteReset(reset);
    this.#resets.noteReset(reset);
  }

  noteTruth(change: TruthChange): void {
    const { sid, nodeId, runs } = change;
    this.#definitions.noteTruth(change);
    this.workloads.noteTruth(change);
    this.#doubleRuns.noteTruth(change);
    this.#data.noteTruth(change);
    this.#services.noteTruth(change);
    this.#claims.noteTruth(change);
    this.#restarts.noteTruth(change);
    if (runs) return;
    this.#stops.sample(this.#rules);
    this.#endedMs.set(`${sid}/${nodeId}`, this.#world.nowMs);
    this.#unseen.noteEnd(sid, nodeId);
  }

  /** True if only an operator can get the cluster going again, and the agents have had time to show otherwise. */
  needsForcedQuorum(): boolean {
    const world = this.#world;
    if (!this.#conditions.hasLostLog()) this.#logKeptMs = world.nowMs;
    const isStuck = world.nowMs - this.#logKeptMs > 2 * newViewMs(world) + deviceMs(world);
    return this.verdict.isExcused({ 'operator-forces-quorum': isStuck });
  }

  /** Returns the excuses that cover everything about a resource. */
  pleasOf(sid: string): Pleas {
    return { 'lying-resource': this.#lies.has(sid), 'started-unseen': this.#unseen.has(sid) };
  }

  get #rules(): RulesInForce {
    const { state } = this.#world;
    const key = `${state.configurationIndex} ${state.forcedIndex} ${Object.keys(state.nodes)}`;
    if (this.#known?.key !== key) this.#known = { key, rules: rulesInForce(state, this.#world) };
    return this.#known.rules;
  }

  #noteProof({ command }: Entry): void {
    if (command.type === 'node-fenced') this.verdict.proofs.add(command.proof);
    if (command.type !== 'node-released') return;
    this.verdict.proofs.add(this.#world.node(command.nodeId).agent?.stopRequest === null ? 'hand-over' : 'shutdown');
  }

  /** A resource that was found running on a node was not placed there. */
  #wasFoundOn(sid: string, nodeId: number): boolean {
    const endedMs = this.#endedMs.get(`${sid}/${nodeId}`) ?? Number.NEGATIVE_INFINITY;
    return this.#world.node(nodeId).running.has(sid) || this.#world.nowMs - endedMs < foundMs;
  }
}
