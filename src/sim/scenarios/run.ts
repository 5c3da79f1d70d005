/** Runs a scenario: carries out its commands in a simulated cluster, logs what happens, and reports how it ends. */

import { describe } from '../../agent/sentences.js';
import { HoldfastError } from '../../core/errors.js';
import { whyWaiting } from '../../core/explain/explanation.js';
import { blankRecord } from '../../core/log/log.js';
import { isWanted } from '../../core/manager/input.js';
import { Round } from '../../core/manager/round.js';
import { managerInput } from '../../core/node/manager-turn.js';
import type { Entry } from '../../core/protocol/messages.js';
import type { ApplyResult, ClusterState, Command, ServiceRecord } from '../../core/state/cluster-state.js';
import type { ServiceLoad } from '../../core/state/load.js';
import { SimIncidents } from '../world/incidents.js';
import type { Capacity } from '../world/load-meter.js';
import type { LogLine, TruthChange } from '../world/options.js';
import type { OperationCall, ResourceFault } from '../world/resource-faults.js';
import { World } from '../world/world.js';
import type { ScenarioCommand } from './commands.js';
import { fenceBoundMs, initialIndex, roundS } from './initial.js';

export interface Scenario {
  /** Name of the directory. */
  readonly name: string;
  /** Sorted by name. */
  readonly nodes: readonly ScenarioNode[];
  /** The state that every node has stored at the beginning. */
  readonly initial: ClusterState;
  /** The resources in manager_status. This is the manager's view until a node leads. */
  readonly noted: ReadonlyMap<string, { readonly node: string | null; readonly state: string }>;
  /** One list is carried out every 100 s, or less often if there are more than ten nodes. An empty list is a pause. */
  readonly commands: readonly (readonly ScenarioCommand[])[];
  /** Load of each resource. */
  readonly loads: ReadonlyMap<string, ServiceLoad>;
  /** Lock of each guest that has one. */
  readonly locks: ReadonlyMap<string, string>;
  /** Things in the files that Holdfast ignores, reads differently or does not find, one sentence each. */
  readonly notes: readonly string[];
}

export interface ScenarioNode {
  readonly nodeId: number;
  readonly name: string;
  readonly load: Capacity;
  /** The node is on from the beginning. */
  readonly on: boolean;
  /** Resources that already run on the node after its first boot. */
  readonly running: readonly string[];
}

/** How a simulation ends. */
export interface ScenarioOutcome {
  /** Simulated seconds. */
  readonly end: number;
  /** The manager's view, without ignored resources. If no node has ever led, it is that of manager_status. */
  readonly services: Readonly<Record<string, ScenarioService>>;
  /** Nodes whose resources were recovered elsewhere, in the order in which the nodes were proved to run nothing. */
  readonly fenced: readonly string[];
  /** Nodes that were reset by their watchdog or keeper, in order. They stay off until a command powers them on. */
  readonly reset: readonly string[];
  /** Broken invariants, one sentence each. */
  readonly violations: readonly string[];
  /** If no node has ever led: resources that are configured and not in manager_status. */
  readonly unmanaged: Readonly<Record<string, ScenarioService>>;
  /** The notes of the scenario. */
  readonly notes: readonly string[];
}

export interface ScenarioService {
  /** The node that the resource is assigned to; null: none. */
  readonly node: string | null;
  readonly state: string;
  /** The nodes on which it truly runs. */
  readonly running: readonly string[];
  /** Why the resource is not running although it should be, or is in error. Absent if all is well. */
  readonly reason?: string;
}

/** A line of the log of a simulation. */
export interface SimulationLine {
  readonly level: 'info' | 'warn' | 'error' | 'fatal';
  /** Simulated seconds. */
  readonly second: number;
  /** `node1/manager`, `node1/agent`, `node1/guests`, `hardware`, `commands`, `scenario`. */
  readonly source: string;
  readonly text: string;
}

export interface SimulationOptions {
  /** The same seed gives the same sequence of events. Default 1. */
  readonly seed?: number;
  /** True: the simulation ends earlier if nothing changes any more, see `quietS`. */
  readonly endsWhenQuiet?: boolean;
  readonly log?: (line: SimulationLine) => void;
}

/** Runs a scenario to its end. */
export async function simulate(scenario: Scenario, options: SimulationOptions = {}): Promise<ScenarioOutcome> {
  return new Simulation(scenario, options).run();
}

const roundsPerList = 5;
/** The simulation ends this long after the last command, at the next time at which a list of commands would be due. */
const endAfterS = 500;
/** Longer than any pause between two changes in test/scenarios, the longest of which is 120 s. */
const quietS = 200;
const longestS = 10_000;
/** A request that was refused for lack of quorum is retried after this time. */
const askAgainMs = 1_000;
/**
 * As in Proxmox VE, a recovered guest loses the lock that its dead node has left. Only this lock stays, because it
 * means that the guest was never complete.
 */
const keptLock = 'create';

class Simulation {
  readonly #scenario: Scenario;
  readonly #world: World;
  readonly #log: (line: SimulationLine) => void;
  readonly #locks: Map<string, string>;
  readonly #proofs: Proof[] = [];
  /** Resources that are being recovered, with the proof that their node runs nothing. */
  readonly #recovered = new Map<string, Proof>();
  readonly #booted = new Set<string>();
  readonly #endsWhenQuiet: boolean;
  /** Time of the last command, commit, reset, start or stop. */
  #changedS = 0;
  #over = false;

  constructor(scenario: Scenario, { seed = 1, endsWhenQuiet = false, log = () => undefined }: SimulationOptions) {
    this.#scenario = scenario;
    this.#endsWhenQuiet = endsWhenQuiet;
    this.#log = log;
    this.#locks = new Map(scenario.locks);
    this.#world = new World({
      seed,
      fenceBoundMs,
      initial: {
        ...blankRecord(false),
        valid: true,
        snapshot: { index: initialIndex, state: scenario.initial },
        commitIndex: initialIndex,
      },
      nodes: scenario.nodes.map(({ nodeId, name, load }) => ({
        nodeId,
        name,
        load,
        startsPoweredOff: true,
        incidents: new SimIncidents().open,
      })),
      // Nodes that are powered on together boot at the same speed, so that no race decides where resources start.
      bootMs: [0, 0],
      resources: () => ({
        fault: (call) => this.#faultOfLock(call),
      }),
      log: (line) => this.#onAgentLine(line),
      observer: {
        committed: (entry, result) => this.#onCommitted(entry, result),
        truth: (change) => this.#onTruth(change),
        reset: ({ node, why }) => {
          this.#changedS = this.#nowS;
          this.#say('warn', 'hardware', `${node} was reset (${why}) and is off`);
        },
        violation: ({ rule, text }) => this.#say('fatal', 'scenario', `violation (${rule}): ${text}`),
      },
    });
    for (const [sid, load] of scenario.loads) this.#world.setServiceLoad(sid, load);
  }

  async run(): Promise<ScenarioOutcome> {
    for (const note of this.#scenario.notes) this.#say('warn', 'scenario', note);
    for (const { name, on } of this.#scenario.nodes) if (on) this.#powerOn(name);
    await this.#giveCommands();
    this.#over = true;
    return this.#outcome();
  }

  get #nowS(): number {
    return this.#world.nowMs / 1_000;
  }

  /** Carries out the lists of commands at the same times as Proxmox VE's simulator, which counts rounds. */
  async #giveCommands(): Promise<void> {
    const lists = [...this.#scenario.commands];
    const passS = roundS(this.#scenario.nodes.length);
    let lastS = 0;
    let notBeforeS = 0;
    for (let round = 0; this.#nowS < longestS; ) {
      await this.#world.run((this.#nowS + passS) * 1_000);
      if (this.#endsWhenQuiet && lists.length === 0 && this.#nowS - this.#changedS > quietS) return;
      if (this.#nowS < notBeforeS) continue;
      if (round++ % roundsPerList !== 0) continue;
      const list = lists.shift();
      if (list === undefined && this.#nowS - lastS > endAfterS) return;
      for (const command of list ?? []) {
        lastS = this.#nowS;
        this.#changedS = lastS;
        if (command.type === 'delay') notBeforeS = this.#nowS + command.seconds;
        this.#give(command);
      }
    }
  }

  #outcome(): ScenarioOutcome {
    const { resets, violations } = this.#world;
    const { noted } = this.#scenario;
    const tracked = this.#tracked();
    const unmanaged = new Map(this.#wasManaged ? [] : [...tracked].filter(([sid]) => !noted.has(sid)));
    return {
      end: Math.round(this.#nowS),
      services: this.#shown(this.#wasManaged ? tracked : noted),
      fenced: inOrder(this.#proofs.filter(({ gaveAway }) => gaveAway)),
      reset: inOrder(resets),
      violations: violations.map(({ rule, text }) => `${rule}: ${text}`),
      unmanaged: this.#shown(unmanaged),
      notes: this.#scenario.notes,
    };
  }

  #shown(view: Scenario['noted']): ScenarioOutcome['services'] {
    const reasonOf = reasonsIn(this.#world);
    const services: Record<string, ScenarioService> = {};
    for (const [sid, seen] of [...view].sort(([a], [b]) => (a < b ? -1 : 1))) {
      const running = this.#world.where(sid).map(({ name }) => name);
      const record = this.#world.state.services[sid];
      const reason = record === undefined ? null : reasonOf(record);
      services[sid] = { ...seen, running, ...(reason === null ? {} : { reason }) };
    }
    return services;
  }

  get #wasManaged(): boolean {
    return this.#world.trueLog.length > 0;
  }

  #tracked(): Scenario['noted'] {
    const tracked = Object.values(this.#world.state.services).filter(({ state }) => state !== 'ignored');
    return new Map(
      tracked.map(({ sid, nodeId, state }) => [sid, { node: nodeId === null ? null : this.#nameOf(nodeId), state }]),
    );
  }

  // ---- commands ----

  #give(command: ScenarioCommand): void {
    this.#say('info', 'commands', command.text);
    switch (command.type) {
      case 'delay':
        return;
      case 'power':
        if (command.on) this.#powerOn(command.node);
        else this.#world.node(command.node).powerOff();
        return;
      case 'network':
        if (command.on) this.#world.networkOn(command.node);
        else this.#world.networkOff(command.node);
        return;
      case 'shutdown':
        this.#shutDown(command.node, command.kind);
        return;
      case 'pause':
      case 'resume':
        this.#world.node(command.node)[command.type]();
        return;
      case 'restart-agent':
        this.#say('info', 'hardware', `the agent of ${command.node} restarts`);
        this.#world.node(command.node).endAgent(restartAgentMs);
        return;
      case 'store':
        this.#say('info', 'hardware', `the store of ${command.node} ${command.works ? 'works' : 'cannot be written'}`);
        this.#world.node(command.node).disk.full = !command.works;
        return;
      case 'request':
        this.#ask(command.text, command.command);
        // Proxmox VE's `delete` also gives up a resource that cannot be stopped. Holdfast has to be told twice for that.
        if (command.command.type === 'resource-remove' && this.#world.state.services[command.command.sid]?.stopFailed)
          this.#ask(command.text, command.command);
        return;
      case 'add':
        if (command.runs) this.#world.node(command.node).setRunning(command.sid, true);
        this.#ask(command.text, command.command);
        return;
      case 'lock':
        if (command.lock === null) this.#locks.delete(command.sid);
        else this.#locks.set(command.sid, command.lock);
        return;
      case 'move-by-hand':
        this.#moveByHand(command.sid, command.node);
        return;
      case 'use':
        this.#world.setServiceLoad(command.sid, command.load);
        return;
      case 'nothing':
        this.#say('info', 'scenario', `this command does nothing, because ${command.why}`);
        return;
    }
  }

  #powerOn(name: string): void {
    const node = this.#world.node(name);
    this.#world.networkOn(name);
    if (node.up) return;
    node.powerOn();
    if (this.#booted.has(name)) return;
    this.#booted.add(name);
    const { running = [] } = this.#scenario.nodes.find((each) => each.name === name) ?? {};
    for (const sid of running) node.setRunning(sid, true);
  }

  /**
   * Shuts a node down as an operating system does: first the agent prepares the shutdown, and then the node goes down,
   * even if the agent could not prepare it.
   */
  #shutDown(name: string, kind: 'reboot' | 'poweroff'): void {
    const node = this.#world.node(name);
    const { agent, bootId } = node;
    const goDown = (text: string): void => {
      if (!node.up || node.bootId !== bootId) return;
      this.#say('info', 'hardware', text);
      // The rest of the system takes a moment to stop. Until then, corosync's ring is whole, and a failover can begin.
      this.#world.after(1_000, () => {
        if (node.bootId !== bootId) return;
        node.powerOff();
        if (kind === 'reboot') this.#powerOn(name);
      });
    };
    if (agent === null) {
      goDown(`${name} shuts down without an agent`);
      return;
    }
    agent.prepareShutdown(kind).then(
      () => goDown(`${name} shuts down (${kind}) and runs nothing any more`),
      (error: Error) =>
        goDown(`${name} shuts down (${kind}), although its agent could not prepare it: ${error.message}`),
    );
  }

  /**
   * Asks the leader, or any agent, for a change. Repeats the request while there is no quorum, or if the outcome is
   * unknown.
   */
  #ask(text: string, command: Command): void {
    const node = this.#world.leader() ?? this.#world.nodes.find(({ agent }) => agent !== null);
    const request =
      node === undefined
        ? Promise.reject(new HoldfastError('HF_NO_QUORUM', 'nothing was changed, because no agent is running'))
        : this.#world.request(node.name, command);
    request.then(
      () => undefined,
      (error: unknown) => {
        if (this.#over) return;
        const answer = error instanceof Error ? error.message : String(error);
        const again = error instanceof HoldfastError && askedAgain.has(error.code);
        if (!again) this.#say('error', 'commands', `${text}: ${answer}`);
        else this.#world.after(askAgainMs, () => this.#ask(text, command));
      },
    );
  }

  #moveByHand(sid: string, target: string): void {
    const sources = this.#world.where(sid);
    for (const node of sources) node.setRunning(sid, false);
    if (sources.length > 0) this.#world.node(target).setRunning(sid, true);
    else this.#say('info', 'scenario', `${sid} is not moved, because it is not running`);
  }

  /** A locked guest can be neither started, moved nor stopped. */
  #faultOfLock({ sid, operation, runs }: OperationCall): ResourceFault | null {
    const lock = this.#locks.get(sid);
    const hinders = operation === 'stop' ? runs : operation !== 'monitor';
    return lock !== undefined && hinders ? { kind: 'fail', detail: `${sid} is locked (${lock})` } : null;
  }

  // ---- events ----

  #onCommitted({ command, index }: Entry, result: ApplyResult): void {
    this.#changedS = this.#nowS;
    const manager = `${this.#world.leader()?.name ?? 'cluster'}/manager`;
    if (!result.ok) {
      this.#say('warn', manager, `${command.type} was refused: ${result.message}`);
      return;
    }
    this.#say(
      isBad(command) ? 'warn' : 'info',
      manager,
      describe(command, (nodeId) => this.#nameOf(nodeId)),
    );
    if (command.type === 'node-fenced' || command.type === 'node-released') this.#noteProof(command, index);
    if (command.type === 'service-state' && command.state === 'started') this.#onStarted(command.sid, command.nodeId);
  }

  /** Records that a node was proved to run nothing, if its resources need to be recovered. */
  #noteProof(command: Command & { type: 'node-fenced' | 'node-released' }, index: number): void {
    const { nodeId, bootId } = command;
    const wereThere = Object.values(this.#world.state.services).filter((service) =>
      command.type === 'node-released'
        ? service.uid === index && service.nodeId === nodeId
        : service.state === 'fence' &&
          ((service.nodeId === nodeId && service.bootId === bootId) ||
            (service.targetId === nodeId && service.targetBootId === bootId)),
    );
    if (wereThere.length === 0) return;
    const proof: Proof = { atMs: this.#world.nowMs, node: this.#nameOf(nodeId), nodeId, gaveAway: true };
    // The node is already back, and may get all of its resources back.
    if (command.type === 'node-fenced' && command.proof === 'reboot') proof.gaveAway = false;
    this.#proofs.push(proof);
    for (const { sid } of wereThere) this.#recovered.set(sid, proof);
  }

  /** A recovered resource has started: the lock that its dead node has left is removed. */
  #onStarted(sid: string, nodeId: number | null): void {
    const proof = this.#recovered.get(sid);
    if (proof === undefined) return;
    this.#recovered.delete(sid);
    if (proof.nodeId !== nodeId) proof.gaveAway = true;
    const lock = this.#locks.get(sid);
    if (lock === undefined || lock === keptLock) return;
    this.#locks.delete(sid);
    this.#say('info', 'scenario', `${sid} was recovered, so its lock (${lock}) is removed`);
  }

  #onTruth({ sid, node, runs, why }: TruthChange): void {
    this.#changedS = this.#nowS;
    this.#say('info', `${node}/guests`, `${sid} ${runs ? 'runs' : 'no longer runs'} (${why})`);
  }

  /** Every agent logs every commit. These lines are left out, because `#onCommitted` logs each commit once. */
  #onAgentLine({ level, node, text, detail }: LogLine): void {
    if ('command' in detail) return;
    this.#say(level, `${node}/agent`, text);
  }

  #nameOf(nodeId: number | null): string {
    return this.#scenario.nodes.find((node) => node.nodeId === nodeId)?.name ?? `node ${nodeId}`;
  }

  #say(level: SimulationLine['level'], source: string, text: string): void {
    this.#log({ level, second: Math.floor(this.#nowS), source, text });
  }
}

interface Happening {
  readonly atMs: number;
  readonly node: string;
}

/** The proof that a node no longer runs any of its resources. */
interface Proof extends Happening {
  readonly nodeId: number;
  /** Some of its resources were started on other nodes. */
  gaveAway: boolean;
}

/** Events of several nodes with one cause happen within two heartbeats, in random order. */
const togetherMs = 2_000;

/** Names of the nodes in the order of the events. Events with one cause are sorted by name. */
function inOrder(happenings: readonly Happening[]): string[] {
  const groups: Happening[][] = [];
  for (const happening of happenings) {
    const group = groups.at(-1);
    const first = group?.[0];
    if (group !== undefined && first !== undefined && happening.atMs - first.atMs <= togetherMs) group.push(happening);
    else groups.push([happening]);
  }
  return groups.flatMap((group) => group.map(({ node }) => node).sort());
}

const askedAgain: ReadonlySet<string> = new Set(['HF_NO_QUORUM', 'HF_OUTCOME_UNKNOWN']);
/** Time until the supervisor restarts an agent. */
const restartAgentMs = 1_000;

function isBad(command: Command): boolean {
  return command.type === 'node-fenced' || command.type === 'node-state';
}

const noLeader = 'there is no leader, so nothing is started: power on and connect more than half of the nodes';

/** Returns a function that says why a resource is not running, as the leader sees it; null if all is well. */
export function reasonsIn(world: World): (service: ServiceRecord) => string | null {
  const round = roundOfLeader(world);
  return (service) => {
    if (service.state === 'error') return service.reason;
    if (!isWanted(service) || world.where(service.sid).length > 0) return null;
    if (round === null) return noLeader;
    return whyWaiting(service, round) ?? whatItsNodeSays(world, service) ?? service.reason;
  };
}

function roundOfLeader(world: World): Round | null {
  const leader = world.leader();
  const node = leader?.agent?.node;
  if (leader === null || !node?.cluster) return null;
  return new Round(managerInput(node, node.cluster, leader.clock.bootMs()));
}

/** Returns what the resource's node reports about a start that is failing or in progress. */
function whatItsNodeSays(world: World, { sid, nodeId }: ServiceRecord): string | null {
  const host = world.nodes.find((node) => node.nodeId === nodeId);
  const local = host?.agent?.node.cluster?.lrm.resources.get(sid);
  return local?.request.startFailure || local?.detail || null;
}
