/** One simulated node: power, clock, watchdog, disk, corosync, the production agent, and what truly runs on it. */

import { noHosts } from '../../control/changes/planned-change.js';
import { lineageOf } from '../../core/log/lineage.js';
import { isIsolated } from '../../core/node/heartbeat-disk/isolation.js';
import { type AsideMemory, isLrmBroken } from '../../core/node/local-node.js';
import type { DurableRecord } from '../../core/protocol/durable-record.js';
import { protocolVersion } from '../../core/versions.js';
import type { ResourceDriver } from '../../ports/resource-driver.js';
import type { Machine } from '../invariants/invariants.js';
import type { HostedAgent, ProcessState } from './agent.js';
import { AgentWiring, type Process } from './agent-wiring.js';
import { PlantedBugs } from './bugs.js';
import { defaultCapacity, SimLoadMeter } from './load-meter.js';
import { SimCorosync } from './network/corosync.js';
import type { SimPulses } from './network/pulses.js';
import { checkArrival } from './node-checks.js';
import type { NodeDefaults, SimNodeOptions, TruthChange } from './options.js';
import type { Truth } from './resources.js';
import { SimRebootHost } from './rolling-reboot.js';
import { SelfResets } from './self-resets.js';
import { SimDisk } from './store.js';
import type { Surroundings } from './surroundings.js';
import { HostTimeline, VirtualClock } from './time.js';
import { SimWatchdogDevice } from './watchdog.js';

/** Corosync's client considers an event loop stuck if it handles no event for this long (host/corosync/cluster.ts). */
const stuckMs = 10_000;

/** Until the agent of a resumed node sees that its connection to the quorum device has ended. */
const reconnectMs = 2_000;

export class SimNode implements Machine {
  /** Those of its last agent. */
  drivers: ReadonlyMap<string, ResourceDriver> = new Map();
  /** How its agent asks the other hosts. */
  hosts = noHosts;
  readonly nodeId: number;
  readonly name: string;
  readonly options: SimNodeOptions;
  /** How many hosts had this node id before. */
  readonly #generation: number;
  readonly corosync: SimCorosync;
  readonly disk: SimDisk;
  readonly loads: SimLoadMeter;
  readonly bugs = new PlantedBugs();
  readonly rebootHost = new SimRebootHost();
  /** Null: the node has none. */
  readonly watchdog: SimWatchdogDevice | null;
  up = false;
  boots = 0;
  /** A fence device has powered the node off, so it does not boot by itself. */
  isHeldOff = false;
  /** The agent of this boot has asked systemd for a power-off. */
  hasAskedForPowerOff = false;
  /** The bound that the next agent is configured with. */
  fenceBoundMs: number;
  /** The protocol version of the next agent that starts here. Changing it is an upgrade or a downgrade. */
  protocol: number;
  /** The longest bound of any agent in this boot. The node must be reset within it when it loses quorum. */
  longestBoundMs: number;
  /**
   * Since when the node has been unable to reach a quorum, whether or not that was noticed; null: it can, or is off.
   */
  cutSinceMs: number | null = null;
  /** The node had time to act on the log up to this index before it last lost quorum. */
  cutIndex = 0;
  /** Time at which the current agent, or the last one, was started. */
  agentSinceMs = 0;
  /** The same, but a restart after a bug does not count. */
  servedSinceMs = 0;
  /** The agent has hit a bug, and the next one has not started yet. */
  isRestarting = false;
  #upSinceMs = 0;
  /** False: a reset that the keeper requests does not happen, so the watchdog has to do it. */
  resetWorks = true;
  /** Its agent is being given a message that is meant to be refused. */
  expectsRefusal = false;
  clock: VirtualClock;
  readonly #world: Surroundings<SimNode>;
  readonly #timers: HostTimeline;
  /** When the last pause in this boot ended. */
  #resumedMs = Number.NEGATIVE_INFINITY;
  /** What the pause has stopped, and was not stopped before. */
  #paused = { agent: false, corosync: false };
  #wasSaved = false;
  readonly #running = new Set<string>();
  readonly #byHand = new Set<string>();
  readonly #busyUntilMs = new Map<string, number>();
  #stops = {
    unstopped: new Set<string>(),
    obstructed: new Set<string>(),
    stuckSinceMs: new Map<string, number>(),
  };
  readonly writesUntilMs = new Map<string, number>();
  #process: Process | null = null;
  readonly #selfResets = new SelfResets();
  readonly #wiring: AgentWiring;

  constructor(world: Surroundings<SimNode>, options: SimNodeOptions, defaults: NodeDefaults) {
    this.#world = world;
    this.#timers = new HostTimeline(world.timeline);
    this.options = options;
    this.#generation = defaults.generation ?? 0;
    this.nodeId = options.nodeId;
    this.name = options.name;
    this.fenceBoundMs = options.fenceBoundMs ?? defaults.fenceBoundMs;
    this.longestBoundMs = this.fenceBoundMs;
    this.protocol = options.protocol ?? protocolVersion;
    if (options.hasOkToStop) this.rebootHost.refusal = null;
    this.clock = this.#newClock();
    this.disk = new SimDisk(defaults.record);
    this.loads = new SimLoadMeter(
      world.loads,
      this.#running,
      options.load ?? defaultCapacity,
      (sid) => world.invariants.oracle.services[sid]?.definition,
    );
    this.watchdog = options.hasNoWatchdog ? null : this.#newWatchdog();
    this.corosync = new SimCorosync({
      timeline: world.timeline,
      random: world.random,
      nodeId: this.nodeId,
      times: world.times,
      conf: defaults.conf,
      onChange: () => world.network.changed(),
      onOutgoing: () => world.network.outgoing(this.corosync),
    });
    this.corosync.reportsDeviceConnection = options.isVm === true;
    world.network.add(this.corosync);
    this.#wiring = new AgentWiring(world, this, {
      timers: this.#timers,
      selfResets: this.#selfResets,
      busyUntilMs: this.#busyUntilMs,
      truth: this.#truth,
      stops: () => this.#stops,
      keeper: () => this.#process?.keeper ?? null,
      restart: (state) => this.#restart(state),
    });
  }

  #newClock(): VirtualClock {
    const { random } = this.#world;
    const ppm = this.options.clockPpm ?? random.int(-500, 500);
    return new VirtualClock(this.#timers, random.int(5_000, 1_000_000), ppm);
  }

  #newWatchdog(): SimWatchdogDevice {
    const { kappa = 1, isKappaLogged = kappa, minTimeoutS = 1, maxTimeoutS = 0, nowayout = false } = this.options;
    const facts = { kappa, isKappaLogged, minTimeoutS, maxTimeoutS, nowayout };
    return new SimWatchdogDevice(this.#timers, facts, () => this.reset('watchdog'));
  }

  // ---- its state ----

  get bootId(): string {
    return `machine${this.nodeId}${'b'.repeat(this.#generation)}.boot${this.boots}`;
  }

  /** The resources that truly run here. */
  get running(): ReadonlySet<string> {
    return this.#running;
  }

  get isWatchdogArmed(): boolean {
    return this.watchdog?.isArmed ?? false;
  }

  get hasWatchdogRefused(): boolean {
    return this.watchdog?.hasRefused ?? false;
  }

  get stored(): DurableRecord | null {
    return this.disk.record;
  }

  get commitIndex(): number {
    return (this.agent?.node.log.record ?? this.stored)?.commitIndex ?? 0;
  }

  /** Its store has another cluster's log, or that of a forced quorum which the cluster has abandoned. */
  get hasOtherLog(): boolean {
    const forcedIndex = this.stored?.snapshot.state.forcedIndex ?? 0;
    return this.disk.swapped === 'foreign' || forcedIndex > (this.#world.invariants.oracle.forcedIndex ?? 0);
  }

  /** Users have changed its log, but the cluster has continued with one that was forced before. */
  get hasLosingFork(): boolean {
    const replica = this.agent?.node.cluster?.replica;
    const { contests = false, forcedIndex = 0 } = replica === undefined ? {} : lineageOf(replica);
    return contests && forcedIndex < (this.#world.invariants.oracle.forcedIndex ?? 0);
  }

  /** An exception is planted here, or has broken the LRM of the running agent. */
  get hasBug(): boolean {
    return !this.bugs.isEmpty || (this.agent !== null && isLrmBroken(this.agent.node));
  }

  get hasLostStore(): boolean {
    return this.disk.damaged || this.disk.swapped !== null || this.disk.record?.lost === true;
  }

  /** The running resources that were started with `setRunning`, so not by Holdfast. */
  get runningByHand(): ReadonlySet<string> {
    return this.#byHand;
  }

  get stopsAll(): boolean {
    const cluster = this.agent?.node.cluster ?? null;
    return cluster !== null && isIsolated(cluster);
  }

  /** True while an operation on this resource is in progress here. */
  isBusyWith(sid: string): boolean {
    return (this.#busyUntilMs.get(sid) ?? 0) > this.#world.timeline.nowMs;
  }

  /** The number of resources for which the driver has no usable answer. */
  get stuckCount(): number {
    return this.#stops.stuckSinceMs.size;
  }

  hasFailedToStop(sid: string): boolean {
    return this.#stops.unstopped.has(sid);
  }

  /** Null: no agent is running. */
  get agent(): HostedAgent | null {
    return this.#process?.agent ?? null;
  }

  /** Null: no agent is running. */
  get pulses(): SimPulses | null {
    return this.#process?.pulses ?? null;
  }

  /** True if the agent was stopped by a signal, or its event loop is stalled. */
  get agentIsStuck(): boolean {
    const state = this.#process?.state;
    return state !== undefined && (state.stopped || state.stalledUntilMs > this.#world.timeline.nowMs);
  }

  /** The callback never runs if the agent exits first. */
  whenAgentResumes(run: () => void): void {
    this.#process?.state.deliver(run);
  }

  /** The record on its disk while its own agent keeps corosync stopped; null at other times. */
  get aside(): AsideMemory | null {
    return this.up && this.corosync.state === 'down' ? this.#wiring.aside : null;
  }

  /** The generation of the host that gets this node id next. */
  get nextGeneration(): number {
    return this.#generation + 1;
  }

  // ---- power ----

  /** Corosync starts a random time later, and then the agent. */
  powerOn(): void {
    if (this.up) return;
    const { random, bootMs } = this.#world;
    const timeline = this.#timers;
    this.up = true;
    this.#resumedMs = Number.NEGATIVE_INFINITY;
    this.boots++;
    this.isHeldOff = false;
    this.hasAskedForPowerOff = false;
    this.#selfResets.cause = { forSid: null };
    this.#stops = { unstopped: new Set(), obstructed: new Set(), stuckSinceMs: new Map() };
    this.#upSinceMs = this.#world.timeline.nowMs;
    const wallSkewMs = this.clock.wallSkewMs;
    this.clock = this.#newClock();
    this.clock.wallSkewMs = wallSkewMs;
    this.longestBoundMs = this.fenceBoundMs;
    this.#busyUntilMs.clear();
    this.writesUntilMs.clear();
    this.#wiring.onBoot();
    this.rebootHost.onBoot();
    if (this.options.needsReboot && this.boots === 1) this.rebootHost.need = 'a newer kernel is installed';
    const { boots } = this;
    const agentMs = random.within(bootMs);
    const ifSame = (run: () => void) => (): void => {
      if (this.up && this.boots === boots) run();
    };
    timeline.after(
      random.next() * agentMs,
      ifSame(() => this.corosync.start()),
    );
    timeline.after(
      agentMs,
      ifSame(() => this.startAgent()),
    );
  }

  /** Cuts the power. */
  powerOff(): void {
    if (!this.up) return;
    const { random, network } = this.#world;
    this.up = false;
    this.isRestarting = false;
    this.#timers.resume();
    this.#endProcess();
    this.disk.cutOff(random, true);
    this.watchdog?.stop();
    this.corosync.kill('power off');
    for (const sid of [...this.#running]) this.#setRunning(sid, false, 'died');
    network.changed();
  }

  /** Stops the whole node with its clocks and its watchdog, as a hypervisor does with a VM. */
  pause(isSaved = false): void {
    if (!this.up || this.isPaused) return;
    this.#wasSaved = isSaved;
    // Only a VM can be paused, also in a plan that has not declared it as one.
    this.corosync.reportsDeviceConnection = true;
    this.#paused = { agent: this.#process?.state.stopped === false, corosync: this.corosync.state === 'running' };
    this.#timers.pause();
    this.stopAgent();
    this.corosync.stop();
    this.#world.onView();
  }

  resume(): void {
    if (!this.isPaused) return;
    const pausedMs = this.#timers.resume();
    this.#resumedMs = this.#timers.nowMs;
    for (const ends of [this.#busyUntilMs, this.writesUntilMs])
      for (const [sid, atMs] of ends) if (atMs > this.#resumedMs - pausedMs) ends.set(sid, atMs + pausedMs);
    if (this.watchdog !== null) this.watchdog.petMs += pausedMs;
    const state = this.#process?.state;
    if (state !== undefined) state.stalledUntilMs += pausedMs;
    if (this.#paused.corosync) this.corosync.advance();
    if (this.#paused.agent) this.continueAgent();
    // The others have had time for a ring without it, and the device votes for that only after dropping this node.
    if (pausedMs >= this.#world.times.tokenMs) this.#timers.after(reconnectMs, () => this.corosync.reconnectDevice());
    this.#world.onView();
  }

  get isPaused(): boolean {
    return this.#timers.isPaused;
  }

  get isSaved(): boolean {
    return this.isPaused && this.#wasSaved;
  }

  get isDelayed(): boolean {
    return this.isPaused || this.#timers.nowMs - this.#resumedMs <= this.longestBoundMs;
  }

  holdOff(): void {
    this.powerOff();
    this.isHeldOff = true;
  }

  reset(why: string): void {
    if (!this.up) return;
    const { timeline, random, offAfterResetMs, onReset } = this.#world;
    const sincePetMs = this.watchdog === null ? 0 : timeline.nowMs - this.watchdog.petMs;
    const { nodeId, name, bootId } = this;
    const unstopped = [...this.#stops.unstopped];
    const resources = {
      ran: [...this.#running],
      unstopped,
      stuckSinceMs: this.#stops.stuckSinceMs,
      ...this.#selfResets.cause,
    };
    this.powerOff();
    onReset({ atMs: timeline.nowMs, node: name, nodeId, bootId, sincePetMs, why, ...resources });
    const { boots } = this;
    if (offAfterResetMs === null) return;
    timeline.after(random.within(offAfterResetMs), () => {
      if (!this.isHeldOff && this.boots === boots) this.powerOn();
    });
  }

  // ---- the agent ----

  startAgent(): void {
    if (!this.up || this.#process !== null) return;
    if (this.isPaused) {
      this.#startLater(0);
      return;
    }
    this.agentSinceMs = this.#world.timeline.nowMs;
    if (!this.isRestarting) this.servedSinceMs = this.agentSinceMs;
    this.isRestarting = false;
    this.longestBoundMs = Math.max(this.longestBoundMs, this.fenceBoundMs);
    this.#process = this.#wiring.newProcess();
    this.#process.agent.start();
    this.#world.settle();
  }

  /** SIGKILL. `restartAfterMs` null: the agent stays down until `startAgent`. */
  killAgent(restartAfterMs: number | null = null): void {
    if (this.#process === null) return;
    this.#endProcess();
    this.disk.cutOff(this.#world.random, false);
    if (restartAfterMs !== null) this.#startLater(restartAfterMs);
  }

  #startLater(delayMs: number): void {
    const { boots } = this;
    this.#timers.after(delayMs, () => {
      if (this.boots === boots) this.startAgent();
    });
  }

  #endProcess(): void {
    const process = this.#process;
    if (process === null) return;
    this.#process = null;
    process.state.end();
    process.keeper?.die();
    process.cluster.die();
    this.#world.onView();
  }

  /** SIGTERM. The agent exits by itself, or after the four seconds that holdfastd allows it. */
  endAgent(restartAfterMs: number | null = null): void {
    const process = this.#process;
    if (process === null) return;
    const ended = (): void => {
      if (this.#process === process) this.killAgent(restartAfterMs);
    };
    process.state.deliver(() => {
      process.agent
        .stop()
        .then(() => process.agent.handOver())
        .then(ended, ended);
      this.#timers.after(4_000, ended);
    });
  }

  /**
   * Shuts the node down cleanly: the agent prepares the shutdown according to the shutdown policy, then the power goes
   * off. After `reboot` the node is back after `offMs`. If a resource cannot be stopped, the agent exits and the
   * watchdog resets the node, if it is armed.
   */
  shutDown(kind: 'reboot' | 'poweroff', offMs = 5_000): void {
    const process = this.#process;
    const { timeline } = this.#world;
    const { boots } = this;
    const off = (): void => {
      if (this.boots !== boots) return;
      this.powerOff();
      if (kind === 'reboot') timeline.after(offMs, () => this.boots === boots && this.powerOn());
    };
    if (process === null) off();
    else
      process.state.deliver(() => {
        const prepared = process.agent.prepareShutdown(kind);
        const fail = (): unknown => this.#process === process && (this.isWatchdogArmed ? this.endAgent() : off());
        prepared.then(() => process.agent.stop()).then(off, fail);
      });
  }

  powerOffForAgent(): void {
    this.hasAskedForPowerOff = true;
    this.shutDown('poweroff');
  }

  rebootForAgent(): void {
    this.shutDown('reboot', this.options.rebootMs);
  }

  /** SIGSTOP, which also stops the keeper thread. */
  stopAgent(): void {
    if (this.#process !== null) this.#process.state.stopped = true;
  }

  continueAgent(): void {
    const process = this.#process;
    if (process === null || !process.state.stopped) return;
    process.state.stopped = false;
    process.keeper?.advance();
    process.state.catchUp();
  }

  /** Stalls the agent's event loop for this long. The keeper thread and corosync keep running. */
  stallAgent(whileMs: number): void {
    const process = this.#process;
    // Nothing happens on a paused node, and the stall would outlast its timer.
    if (process === null || this.isPaused) return;
    const timeline = this.#timers;
    const { state, cluster } = process;
    state.stalledUntilMs = Math.max(state.stalledUntilMs, timeline.nowMs + whileMs);
    timeline.after(whileMs, () => state.catchUp());
    timeline.after(stuckMs, () => {
      if (state.alive && state.stalledUntilMs > timeline.nowMs && state.hasWaiting) cluster.leave();
    });
  }

  /** Stalls the keeper thread for this long between its next check of the lease and the pet. */
  stallKeeper(whileMs: number): void {
    this.#process?.keeper?.stallBeforePet(whileMs);
  }

  /** As in holdfastd, the agent hands over the watchdog and exits, and its supervisor starts the next one. */
  #restart(state: ProcessState): void {
    const { restartAgentMs, timeline, random } = this.#world;
    this.isRestarting = true;
    timeline.after(0, () => {
      if (state.alive) this.endAgent(restartAgentMs === null ? null : random.within(restartAgentMs));
    });
  }

  // ---- resources ----

  readonly #truth: Truth = {
    setRunning: (sid, runs) => this.#setRunning(sid, runs, runs ? 'started' : 'stopped'),
    migrate: (sid, targetNode, targetBootId) => this.#migrate(sid, targetNode, targetBootId),
  };

  /** Starts or stops a resource behind Holdfast's back: by hand, or because it crashed. */
  setRunning(sid: string, runs: boolean): void {
    this.#setRunning(sid, runs, 'set');
  }

  cleanUp(sid: string): void {
    this.setRunning(sid, false);
    this.#selfResets.cleanedMs.set(sid, this.#world.timeline.nowMs);
  }

  #setRunning(sid: string, runs: boolean, why: TruthChange['why']): void {
    if (this.#running.has(sid) === runs) return;
    const { timeline, onTruth, invariants, resources } = this.#world;
    if (runs) this.#running.add(sid);
    else this.#running.delete(sid);
    if (runs && why === 'set') this.#byHand.add(sid);
    else this.#byHand.delete(sid);
    if (!runs && resources.secondCopies.get(sid) === this.bootId) resources.secondCopies.delete(sid);
    if (runs) this.#selfResets.cleanedMs.delete(sid);
    if (runs) invariants.begins(sid, this);
    if (runs) resources.disks.services.noteStart(sid, this.nodeId, timeline.nowMs);
    onTruth({ atMs: timeline.nowMs, sid, node: this.name, nodeId: this.nodeId, runs, why });
    // Containers are systemd units, and systemd reports their changes. For a VM, the driver reports only a start.
    const process = this.#process;
    if (why === 'set' && (sid.startsWith('ct:') || (runs && sid.startsWith('vm:')))) {
      process?.state.deliver(() => process.agent.dispatch({ type: 'changed', sid }));
    }
  }

  /** The boot id, or null while the node is still booting, so that no migration could reach its libvirt. */
  get readyBootId(): string | null {
    return this.isWatchdogArmed || this.#world.timeline.nowMs - this.#upSinceMs >= shortestBootMs ? this.bootId : null;
  }

  /** Moves a running resource instantaneously. Returns why that is not possible, or null. */
  #migrate(sid: string, targetNode: string, targetBootId: string | null): string | null {
    const { network, nodeByName } = this.#world;
    const target = nodeByName(targetNode);
    if (target === undefined || !target.up || target.isPaused || target.bootId !== targetBootId)
      return `${targetNode} is not there`;
    const linked = network.isLinked(this.nodeId, target.nodeId) && network.isLinked(target.nodeId, this.nodeId);
    if (!linked || this.corosync.unplugged) return `${targetNode} is unreachable`;
    if (sid === this.#world.drbd?.sid) return `${targetNode} is not DRBD's primary`;
    if (target.running.has(sid)) return `${sid} is already running on ${targetNode}`;
    this.#setRunning(sid, false, 'migrated');
    target.#setRunning(sid, true, 'migrated');
    checkArrival(this.#world.invariants, target, sid);
    return null;
  }
}

/** The protocol assumes that no node gets from a reset to a running libvirt sooner (src/core/README.md, §2.4). */
const shortestBootMs = 5_000;
