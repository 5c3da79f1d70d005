/** Connects each new agent of a simulated node to its ports and to the checks, as daemon/holdfastd.ts does on a host. */

import { Inquiries } from '../../agent/inquiries.js';
import type { AgentPorts } from '../../agent/ports.js';
import { precheckAnswers } from '../../agent/prechecks.js';
import { surveyHere } from '../../agent/rolling-reboot/survey.js';
import { type HostAccess, noHosts } from '../../control/changes/planned-change.js';
import { blankRecord } from '../../core/log/log.js';
import type { AsideMemory, NodeOptions } from '../../core/node/local-node.js';
import type { DurableRecord } from '../../core/protocol/durable-record.js';
import type { HostQuestion } from '../../core/protocol/messages.js';
import type { ResourceDriver } from '../../ports/resource-driver.js';
import type { NoteContent } from '../../ports/successor-note.js';
import { agentLog, HostedAgent, ProcessState } from './agent.js';
import type { PlantedBugs } from './bugs.js';
import { SimDiskPort, SimDiskProcess } from './heartbeat-disk.js';
import type { SimLoadMeter } from './load-meter.js';
import { SimCluster } from './network/cluster.js';
import type { SimCorosync } from './network/corosync.js';
import { SimPulses, simCorosyncService } from './network/pulses.js';
import type { CheckedNode } from './node-checks.js';
import { checkFailure, checkFencedBoot, checkLogLine, checkStart } from './node-checks.js';
import type { LogLine, SimNodeOptions } from './options.js';
import type { SimOperation } from './resource-faults.js';
import { type DriverSurroundings, migratesLive, simDrivers, type Truth } from './resources.js';
import type { SimRebootHost } from './rolling-reboot.js';
import type { SelfResets } from './self-resets.js';
import { type SimDisk, SimStore } from './store.js';
import type { Surroundings } from './surroundings.js';
import type { HostTimeline } from './time.js';
import { SimKeeper, type SimWatchdogDevice } from './watchdog.js';

/** From the request to power off or reboot until systemd stops the agent. */
const systemdMs = 200;

export interface Process {
  readonly pid: number;
  readonly state: ProcessState;
  readonly agent: HostedAgent;
  readonly cluster: SimCluster;
  readonly pulses: SimPulses;
  readonly keeper: SimKeeper | null;
}

/** The node as its agents see it. `SimNode` is one. */
interface Host extends CheckedNode {
  readonly options: SimNodeOptions;
  readonly boots: number;
  readonly fenceBoundMs: number;
  readonly watchdog: SimWatchdogDevice | null;
  readonly bugs: PlantedBugs;
  readonly disk: SimDisk;
  readonly corosync: SimCorosync;
  readonly loads: SimLoadMeter;
  readonly rebootHost: SimRebootHost;
  readonly pulses: SimPulses | null;
  readonly readyBootId: string | null;
  readonly writesUntilMs: Map<string, number>;
  longestBoundMs: number;
  drivers: ReadonlyMap<string, ResourceDriver>;
  hosts: HostAccess;
  reset(why: string): void;
  powerOffForAgent(): void;
  rebootForAgent(): void;
}

/** What the node shows only to its agents. */
interface Inside {
  readonly timers: HostTimeline;
  readonly selfResets: SelfResets;
  readonly busyUntilMs: Map<string, number>;
  readonly truth: Truth;
  readonly stops: () => Pick<DriverSurroundings, 'unstopped' | 'obstructed' | 'stuckSinceMs'>;
  readonly keeper: () => SimKeeper | null;
  readonly restart: (state: ProcessState) => void;
}

export class AgentWiring {
  readonly #world: Surroundings<Host>;
  readonly #host: Host;
  readonly #inside: Inside;
  /** Null: no agent of this boot has had a heartbeat disk yet. */
  #diskProcess: SimDiskProcess | null = null;
  /** What is stored while the agent keeps corosync stopped. */
  aside: AsideMemory | null = null;
  #agentStarts = 0;
  #successorNote: NoteContent | null = null;

  constructor(world: Surroundings<Host>, host: Host, inside: Inside) {
    this.#world = world;
    this.#host = host;
    this.#inside = inside;
  }

  onBoot(): void {
    this.#diskProcess = null;
  }

  /**
   * The process keeps running when an agent exits. The next agent gets a new one only if there is another disk by then.
   */
  #presentDiskProcess(): SimDiskProcess | null {
    const { random, pulseDisk } = this.#world;
    const disk = this.#host.options.isWitness ? null : pulseDisk();
    if (disk === null || this.#diskProcess?.disk === disk) return disk && this.#diskProcess;
    const isPlugged = (): boolean => !this.#host.corosync.unplugged && pulseDisk() === disk;
    return new SimDiskProcess({ timeline: this.#inside.timers, random, disk, nodeId: this.#host.nodeId, isPlugged });
  }

  /** False if no simulated host has anything to say. The question would only shift the timing of the run. */
  #isWorthAsking(question: HostQuestion): boolean {
    if (question.kind !== 'precheck') return question.kind === 'reboot';
    const { resources, invariants, nodeById } = this.#world;
    if (question.checked !== undefined) return resources.hasChecks;
    const nodes = Object.values(invariants.oracle.nodes).flatMap(({ nodeId }) => nodeById(nodeId) ?? []);
    return question.sought?.some(({ sid }) => nodes.some(({ running }) => running.has(sid))) ?? true;
  }

  newProcess(): Process {
    this.#agentStarts++;
    this.#diskProcess = this.#presentDiskProcess();
    const { timeline, random, settle, network } = this.#world;
    const pid = this.#world.nextPid();
    const state = new ProcessState(() => timeline.nowMs, settle);
    const cluster = new SimCluster({
      timeline,
      random,
      corosync: this.#host.corosync,
      pid,
      lossRate: () => network.options.lossRate,
      isAlive: () => state.alive,
      deliver: state.deliver,
      isFree: () => state.isFree,
    });
    const pulses = new SimPulses({
      timeline,
      random,
      network,
      nodeId: this.#host.nodeId,
      portOf: (nodeId) => this.#world.nodeById(nodeId)?.pulses ?? null,
      deliver: (run) => this.#timer(state, run),
      isPlugged: () => !this.#host.corosync.unplugged,
    });
    const keeper = this.#host.watchdog === null ? null : this.#newKeeper(this.#host.watchdog, state);
    // As in daemon/watchdog.ts, an agent takes over a parked watchdog at its start. The agent may have requested a
    // reset before the thread gets to this.
    if (this.#host.watchdog?.isParked) keeper?.release().catch(() => undefined);
    const agent: HostedAgent = new HostedAgent(
      this.#nodeOptions(),
      this.#load(),
      this.#ports(cluster, pulses, keeper, state),
      (error) => {
        checkFailure(this.#world.invariants, this.#host, error);
        this.#inside.restart(state);
      },
      {
        settle,
        onMember: () => this.#world.onView(),
        onLog: (hosted, before) => this.#onLog(hosted, before),
        onForceRequest: () => this.#world.invariants.forceRequested(),
        hasPlantedBugs: () => !this.#host.bugs.isEmpty,
        onStale: (what) =>
          this.#world.invariants.violate('derived-stale', `${this.#host.name} relies on ${what}, which is out of date`),
      },
    );
    return { pid, state, cluster, pulses, keeper, agent };
  }

  #nodeOptions(): NodeOptions {
    const { kappa = 1, isKappaLogged = kappa, minTimeoutS = 1, maxTimeoutS = 0, entriesKept } = this.#host.options;
    const active = this.#host.watchdog?.isRunning === true && !this.#host.watchdog.isParked;
    return {
      incarnation: `${this.#host.bootId}.${this.#agentStarts}`,
      bootId: this.#host.bootId,
      protocol: this.#host.protocol,
      startedMs: this.#host.clock.bootMs(),
      fenceBoundMs: this.#host.options.followsBoundOption ? null : this.#host.fenceBoundMs,
      watchdog: this.#host.watchdog === null ? null : { kappa: isKappaLogged, minTimeoutS, maxTimeoutS, active },
      protectionLabel: this.#host.watchdog === null ? 'UNPROTECTED (no watchdog)' : 'protected',
      ...(this.#host.options.isVm && { vmUuid: `vm-of-node${this.#host.options.nodeId}` }),
      refusal: this.#host.watchdog === null ? 'there is no watchdog' : null,
      migratesLive: this.#world.resourceTypes.filter(migratesLive),
      aside: this.aside,
      failpoint: this.#host.bugs.failpoint,
      ...(entriesKept !== undefined && { entriesKept }),
      pulseDisk: this.#diskProcess && (this.#host.options.followsDiskOption ? { followsOption: true } : {}),
      selfResets: this.#inside.selfResets.remembered(this.#host.clock.bootMs(), this.#world.timeline.nowMs),
    };
  }

  #load(): DurableRecord {
    const loaded = this.#host.disk.load();
    return loaded.outcome === 'loaded' ? loaded.record : blankRecord(loaded.outcome === 'damaged');
  }

  #ports(cluster: SimCluster, pulses: SimPulses, keeper: SimKeeper | null, state: ProcessState): AgentPorts {
    const { random, resources, supplies, drbd, resourceTypes, codec, invariants } = this.#world;
    const timeline = this.#inside.timers;
    const {
      clock,
      boots,
      options: { saveMs = this.#world.saveMs },
    } = this.#host;
    const inLoop = {
      bootMs: () => clock.bootMs(),
      wallMs: () => clock.wallMs(),
      after: (delayMs: number, run: () => void) => clock.after(delayMs, () => this.#timer(state, run)),
    };
    const misuse = (text: string): void => invariants.violate('agent-failed', `${this.#host.name}: ${text}`);
    const isAlive = (): boolean => state.alive;
    const drivers = simDrivers(resourceTypes, {
      timeline,
      random,
      resources,
      supplies,
      drbd,
      nodeId: this.#host.nodeId,
      node: this.#host.name,
      bootId: this.#host.bootId,
      nodeIdOf: (name) => this.#world.nodeByName(name)?.nodeId ?? null,
      busyUntilMs: this.#inside.busyUntilMs,
      writesUntilMs: this.#host.writesUntilMs,
      ...this.#inside.stops(),
      isRunning: (sid) => this.#host.running.has(sid),
      hasAgent: (node) => this.#world.nodeByName(node)?.agent != null,
      bootIdOf: (node) => this.#world.nodeByName(node)?.readyBootId ?? null,
      truth: () => (this.#host.up && this.#host.boots === boots ? this.#inside.truth : null),
      failpoint: this.#host.bugs.failpoint,
      onOperation: (operation, sid, limitMs) => this.#onOperation(operation, sid, limitMs),
      isAlive,
      deliver: state.deliver,
      settle: this.#world.settle,
    });
    this.#host.drivers = drivers;
    const { nodeId, bootId } = this.#host;
    const inBoot = (delayMs: number, run: () => void): void =>
      void timeline.after(delayMs, () => this.#host.up && this.#host.boots === boots && run());
    const rebootHost = this.#host.rebootHost.portFor({
      after: inBoot,
      deliver: state.deliver,
      reboot: () => inBoot(systemdMs, () => this.#host.rebootForAgent()),
      tell: (what) => this.#world.onRollingReboot({ nodeId, bootId, what }),
    });
    const precheck = precheckAnswers({
      drivers,
      clock: inLoop,
      self: () => ({ selfId: nodeId, isWitness: this.#host.options.isWitness === true }),
      services: () => this.#host.agent?.node.log.committed.services ?? {},
      check: async (resource) => (await this.#host.agent?.checks.of(resource)) ?? [],
      compare: async (resource, depth) => (await this.#host.agent?.checks.differencesFrom(resource, depth)) ?? [],
    });
    const examine = async (question: HostQuestion) => {
      this.#world.settle();
      if (question.kind === 'reboot') return surveyHere(rebootHost, this.#host.name, inLoop);
      return question.kind === 'precheck' ? precheck(question) : [];
    };
    const inquiries = new Inquiries({ clock: inLoop, incarnation: `${bootId}.${this.#agentStarts}`, examine });
    const askHosts: HostAccess['askHosts'] = async (question) =>
      this.#isWorthAsking(question) ? inquiries.ask(question) : [];
    this.#host.hosts = { ...noHosts, askHosts };
    const { wallMs } = inLoop;
    const store = new SimStore({
      timeline,
      random,
      disk: this.#host.disk,
      saveMs,
      wallMs,
      isAlive,
      deliver: state.deliver,
      misuse,
    });
    const viewer = { nodeId: this.#host.nodeId, clock, senders: this.#world.beaconSenders };
    return {
      clock: inLoop,
      ...(this.#world.monitorsHealth && {
        storageWatch: supplies.storageWatch(viewer),
        guestNetworks: supplies.guestNetworks(viewer),
      }),
      cluster,
      pulses,
      pulseDisk:
        this.#diskProcess &&
        new SimDiskPort(this.#diskProcess, {
          nodeId: this.#host.nodeId,
          deliver: (run) => this.#timer(state, run),
        }),
      corosync: simCorosyncService(this.#host.corosync, this.#world, {
        isUp: () => this.#host.up && this.#host.boots === boots,
        remember: (memory) => {
          this.aside = memory;
        },
        deliver: state.deliver,
      }),
      store,
      archives: store,
      noteArchive: (incident) => this.#host.disk.incidents.set(incident.archive, incident),
      watchdog: keeper,
      fenceDevices: this.#world.bmcs.portFor(this.#host.name, state.deliver),
      drivers,
      inquiries,
      migrationLinks: { advance: () => resources.migrationLinksOf(nodeId) },
      ...(drbd && { drbd: drbd.portFor(this.#host.nodeId, state.deliver) }),
      loads: this.#host.loads,
      ...(this.#host.options.incidents === undefined ? {} : { incidents: this.#host.options.incidents(inLoop) }),
      log: agentLog((level, detail, text) => this.#log(level, detail, text)),
      restart: () => this.#inside.restart(state),
      lastWords: async () => undefined,
      successorNote: {
        read: () => this.#successorNote,
        write: (content) => {
          this.#successorNote = content;
        },
      },
      powerOff: async () =>
        void timeline.after(systemdMs, () => this.#host.boots === boots && this.#host.powerOffForAgent()),
      rebootHost,
      codec: codec.forVersion(this.#host.protocol),
      ...this.#world.portsOf?.({
        nodeId: this.#host.nodeId,
        bootId: this.#host.bootId,
        isAlive,
        deliver: state.deliver,
      }),
    };
  }

  #timer(state: ProcessState, run: () => void): void {
    if (state.isFree) run();
    else state.deliver(run);
  }

  #newKeeper(device: SimWatchdogDevice, state: ProcessState): SimKeeper {
    const { random, invariants } = this.#world;
    const timeline = this.#inside.timers;
    return new SimKeeper({
      timeline,
      random,
      clock: this.#host.clock,
      device,
      mayRun: () => state.alive && !state.stopped,
      deliver: state.deliver,
      requestReset: (reason) => {
        this.#inside.selfResets.onRequest(
          this.#host.agent?.node,
          this.#host.loads,
          this.#host.clock.bootMs(),
          timeline.nowMs,
        );
        if (this.#host.resetWorks) this.#host.reset(reason);
        return this.#host.resetWorks;
      },
      onExpired: () => this.#host.agent?.dispatch({ type: 'watchdog', event: { type: 'expired' } }),
      onRelease: () => invariants.releases(this.#host, this.#host.agent?.releasingIndex ?? this.#host.commitIndex),
    });
  }

  #onLog(agent: HostedAgent, before: DurableRecord): void {
    const { log, cluster } = agent.node;
    const { invariants, timeline, onView } = this.#world;
    invariants.committed(this.#host, before, log.record, log.committed);
    // The agent is in the middle of an event, and enters the view in it.
    if (before.viewEpoch !== log.record.viewEpoch) timeline.after(0, onView);
    this.#host.longestBoundMs = Math.max(this.#host.longestBoundMs, cluster?.times.boundMs ?? 0);
    checkFencedBoot(this.#world, this.#host, agent);
  }

  #onOperation(operation: SimOperation, sid: string, limitMs: number): void {
    const { invariants, onOperation } = this.#world;
    onOperation({ nodeId: this.#host.nodeId, sid, operation, limitMs });
    if (operation === 'monitor') return;
    this.#host.agent?.observe();
    invariants.operates(this.#host, operation, sid, this.#host.commitIndex);
    if (operation === 'start') checkStart(invariants, this.#host, this.#inside.keeper(), sid);
  }

  #log(level: LogLine['level'], detail: object, text: string): void {
    const { timeline, onLog, invariants } = this.#world;
    checkLogLine(invariants, this.#host, { level, detail, text });
    onLog({ atMs: timeline.nowMs, nodeId: this.#host.nodeId, node: this.#host.name, level, text, detail });
  }
}
