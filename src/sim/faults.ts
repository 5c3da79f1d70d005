/**
 * The faults that a random run consists of. A fault is plain data, so that a schedule of faults can be printed, shrunk
 * and replayed. `FaultInjection` injects them into a world, and repairs them all afterwards.
 */

import { openLog } from '../core/log/log.js';
import { type Command, copyState } from '../core/state/cluster-state.js';
import { isDeviceQuorum, isQuorum } from '../core/state/electorate.js';
import { protocolVersion } from '../core/versions.js';
import { divergedGroup } from './invariants/invariants.js';
import { forceQuorumCommand } from './operator.js';
import { type PlantedBug, plantedError } from './world/bugs.js';
import type { BmcBehaviour } from './world/fence-devices/bmcs.js';
import { type ForeignStore, foreignRecord } from './world/foreign-store.js';
import { type StorageName, type StorageState, storages, type UplinkState } from './world/health.js';
import type { DiskBehaviour } from './world/heartbeat-disk.js';
import { areQuorate } from './world/network/corosync.js';
import type { SimNode } from './world/node.js';
import type { NetworkOptions } from './world/options.js';
import type { OperationCall, ResourceFault } from './world/resource-faults.js';
import { Random } from './world/time.js';
import type { WatchdogFault } from './world/watchdog.js';
import type { World } from './world/world.js';

export type Fault =
  | { readonly kind: 'partition'; readonly groups: readonly (readonly number[])[] }
  | { readonly kind: 'cut'; readonly from: number; readonly to: number; readonly oneWay: boolean }
  /** One direction of the link between two nodes. */
  | { readonly kind: 'link'; readonly from: number; readonly to: number; readonly works: boolean }
  /** The network of a node, with all its links. */
  | { readonly kind: 'cable'; readonly node: number; readonly plugged: boolean }
  /** The node loses this share of all packets that it sends or receives. */
  | { readonly kind: 'loss'; readonly node: number; readonly rate: number }
  /** The node's path drops large packets and carries small ones; null: all paths do. */
  | { readonly kind: 'narrow'; readonly on: number | null; readonly narrow: boolean }
  /** The switch that connects all nodes goes down, or comes back up. Then all links are good. */
  | { readonly kind: 'switch'; readonly works: boolean }
  /** All links are good again. */
  | { readonly kind: 'heal' }
  | { readonly kind: 'network'; readonly options: Partial<NetworkOptions> }
  | { readonly kind: 'power-off'; readonly nodes: readonly number[] }
  | { readonly kind: 'power-on'; readonly nodes: readonly number[] }
  /** The host is unplugged from the network as it is, and a new one with an empty disk gets its node id. */
  | { readonly kind: 'replace'; readonly node: number }
  /** While broken, a reset that the keeper requests does not happen, and only the watchdog can reset the node. */
  | { readonly kind: 'reset-broken'; readonly node: number; readonly broken: boolean }
  | { readonly kind: 'wall-clock'; readonly node: number; readonly byMs: number }
  /** SIGKILL. `restartMs` null: the agent is not restarted. */
  | { readonly kind: 'kill-agent'; readonly node: number; readonly restartMs: number | null }
  /** SIGTERM. */
  | { readonly kind: 'end-agent'; readonly node: number; readonly restartMs: number }
  | { readonly kind: 'start-agent'; readonly node: number }
  /** The current version is installed, and a running agent is restarted. */
  | { readonly kind: 'upgrade'; readonly node: number }
  /** SIGSTOP, which also stops the keeper thread. */
  | { readonly kind: 'stop-agent'; readonly node: number }
  | { readonly kind: 'continue-agent'; readonly node: number }
  /** The event loop stalls, and the keeper thread keeps running. */
  | { readonly kind: 'stall-agent'; readonly node: number; readonly whileMs: number }
  /** The keeper thread stalls between its next check of the lease and the pet. */
  | { readonly kind: 'stall-keeper'; readonly node: number; readonly whileMs: number }
  /** `how` null: the watchdog works again. */
  | { readonly kind: 'watchdog-fails'; readonly node: number; readonly how: WatchdogFault | null }
  /** The agent restarts with another fence bound. */
  | { readonly kind: 'bound'; readonly node: number; readonly fenceBoundMs: number; readonly restartMs: number }
  /** The corosync service of the node is stopped or started. */
  | { readonly kind: 'corosync'; readonly node: number; readonly runs: boolean }
  /** SIGSTOP. */
  | { readonly kind: 'stop-corosync'; readonly node: number }
  | { readonly kind: 'continue-corosync'; readonly node: number }
  | { readonly kind: 'restart-corosync'; readonly node: number; readonly downMs: number }
  | { readonly kind: 'quorum-options'; readonly node: number; readonly options: readonly string[] }
  /** A new corosync.conf, copied to all but some nodes. Lists nodes with their votes. */
  | {
      readonly kind: 'corosync-conf';
      readonly votes: Readonly<Record<number, number>>;
      readonly deviceVotes: number;
      readonly except: readonly number[];
    }
  | { readonly kind: 'disk-hangs'; readonly node: number; readonly whileMs: number }
  | { readonly kind: 'disk-slow'; readonly node: number; readonly delayMs: number }
  | { readonly kind: 'disk-full'; readonly node: number; readonly full: boolean }
  /** `rate`: chance that a power loss during a write damages the store. */
  | { readonly kind: 'disk-torn'; readonly node: number; readonly rate: number }
  /** The store is damaged, and the agent restarts. */
  | { readonly kind: 'disk-lost'; readonly node: number; readonly restartMs: number }
  /** The node reboots with the store of another cluster; null: with none. */
  | { readonly kind: 'swap-store'; readonly node: number; readonly foreign: ForeignStore | null }
  /** The state of its agent changes without a command. */
  | { readonly kind: 'diverge'; readonly node: number }
  /** A part of these agents throws. Null: all their bugs are gone. */
  | { readonly kind: 'bug'; readonly nodes: readonly number[]; readonly bug: PlantedBug | null }
  /** The node on which quorum was forced loses power, and the operator lets the others continue their own log. */
  | { readonly kind: 'abandon-force'; readonly node: number }
  /** The nodes get a heartbeat disk, or lose it. */
  | { readonly kind: 'share-disk'; readonly shared: boolean }
  /** How the heartbeat disk behaves on one node. */
  | { readonly kind: 'pulse-disk'; readonly node: number; readonly how: keyof typeof diskBehaviours }
  /** The nodes get BMCs, which the cluster uses at once, or lose them. */
  | { readonly kind: 'give-bmcs'; readonly given: boolean }
  /** How the BMC of a node behaves. */
  | { readonly kind: 'bmc'; readonly node: number; readonly how: keyof typeof bmcBehaviours }
  /** A user validates the fence devices of a node. */
  | { readonly kind: 'test-bmc'; readonly node: number }
  /** The state of the VM storage, as seen from this node. */
  | { readonly kind: 'storage'; readonly node: number; readonly name: StorageName; readonly how: StorageState }
  /** The uplink of the bridge to which this node's VMs are connected. */
  | { readonly kind: 'uplink'; readonly node: number; readonly how: UplinkState }
  | { readonly kind: 'resource-dies'; readonly sid: string }
  /** The resource fails if it runs on this node, and cannot be stopped there until a reset or a clean-up. */
  | { readonly kind: 'resource-sticks'; readonly node: number; readonly sid: string }
  /** An operator kills what is left of such a resource. */
  | { readonly kind: 'clean-up'; readonly node: number; readonly sid: string }
  /** The node runs this many guests that Holdfast does not manage, also after a reboot. */
  | { readonly kind: 'unmanaged-guests'; readonly node: number; readonly count: number }
  /**
   * A user starts the resource there manually, or moves it there. Happens only while it is ignored, or should not run.
   */
  | { readonly kind: 'by-hand'; readonly node: number; readonly sid: string }
  | {
      readonly kind: 'resource-behaves';
      readonly sid: string;
      readonly how: ResourceFaultKind;
      /** Chance that an operation is affected. */
      readonly rate: number;
      readonly seed: number;
    }
  | { readonly kind: 'device'; readonly up: boolean }
  | { readonly kind: 'device-reach'; readonly node: number; readonly works: boolean }
  /** A user asks the agent of a node for a change. */
  | { readonly kind: 'ask'; readonly node: number; readonly command: Command }
  /** A user confirms that a node is off. Happens only if that is true. */
  | { readonly kind: 'confirm-off'; readonly node: number; readonly by: number }
  /** An operator forces quorum on this node, if the unreachable ones are really off. */
  | { readonly kind: 'force-quorum'; readonly node: number }
  /**
   * Nodes shut down cleanly, all at once, and are off for `offMs`. Null: the shutdown is cancelled, and only the agents
   * restart.
   */
  | {
      readonly kind: 'shutdown';
      readonly nodes: readonly number[];
      readonly how: 'reboot' | 'poweroff';
      readonly offMs: number | null;
    };

/**
 * Faults of a resource's operations.
 * - `half`: an operation reports failure although it worked.
 * - `hangs`: an operation times out and leaves a process that cannot be killed, so no other begins until a reset.
 * - `lies`: an operation reports the wrong outcome.
 * - `cannot-start`: only starts fail.
 * - `no-storage`: no node can start it, because its storage is missing.
 * - `one-node`: only one node can start it, because it alone has a device.
 * - `cannot-ask`: its node lacks a program, and can neither probe nor stop it.
 * - `cannot-begin`: no operation begins, for lack of file descriptors.
 * - `cannot-stop`: a node that has failed to stop it cannot stop it until it is reset.
 * - `killed`: a stop kills it while its disks do not answer, so that its last writes land late.
 */
export type ResourceFaultKind =
  | 'well'
  | 'cannot-start'
  | 'fails'
  | 'half'
  | 'slow'
  | 'hangs'
  | 'lies'
  | 'no-storage'
  | 'one-node'
  | 'cannot-ask'
  | 'cannot-begin'
  | 'cannot-stop'
  | 'killed';

/** Steps of the protocol at which a fault can strike: a message or a log entry is sent, or a BMC accepts a power-off. */
export const protocolSteps = [
  'start-view',
  'assignment',
  'node-released',
  'node-fenced',
  'node-power',
  'power-command',
] as const;
export type ProtocolStep = (typeof protocolSteps)[number];

export interface TimedFault {
  readonly atMs: number;
  readonly fault: Fault;
  /** From `atMs` on, the fault waits for this step. */
  readonly trigger?: { readonly step: ProtocolStep; readonly delayMs: number };
}

/** A node that shuts down is powered off after this time, milliseconds, whatever its agent says. */
const shutdownLimitMs = 25_000;
/** The operating system stops everything else after the agent, and then powers the node off, milliseconds. */
const offAfterMs = [0, 8_000] as const;
/** When a shutdown is cancelled, the supervisor restarts the agent after this time, milliseconds. */
const agentRestartMs = 1_000;
/** The last writes of a killed resource arrive within this time, milliseconds. */
const lateWritesMs = 120_000;
const diskBehaviours = {
  works: null,
  fails: { fails: true },
  hangs: { hangs: true },
  /** Longer than a node survives without the network. */
  slow: { writeMs: 12_000 },
  torn: { tornRate: 0.3 },
} as const satisfies Readonly<Record<string, Partial<DiskBehaviour> | null>>;
const bmcBehaviours = {
  works: null,
  silent: { silent: true },
  refuses: { refuses: true },
  slow: { lagMs: 4_000 },
  'very-slow': { lagMs: 30_000 },
  'shared-nic': { linkOutageMs: 25_000 },
} as const satisfies Readonly<Record<string, Partial<BmcBehaviour> | null>>;
/** Additional duration of a `slow` operation, milliseconds. */
const slowMs = [5_000, 40_000] as const;
/** The timeout of an operation that hangs. Every real driver has one. */
const hangMs = 240_000;

export class FaultInjection {
  /** Resources that have ever reported a wrong outcome. Holdfast promises nothing about them. */
  readonly liars = new Set<string>();
  /** When an operation on each resource last failed. */
  readonly failedMs = new Map<string, number>();
  /** Resources that no node can probe now, because the program for that is missing. */
  readonly hidden = new Set<string>();
  readonly #world: World;
  readonly #ask: (node: SimNode, command: Command) => unknown;
  /** For each resource, the boots in which an operation has left a process that cannot be killed. */
  readonly #hung = new Map<string, ReadonlySet<string>>();
  /** `bootId/sid` of resources that cannot be stopped in that boot. */
  readonly #unstoppable = new Set<string>();
  /** The repairs of `resource-sticks`. The rules may forbid a reset, so the operator has to clean up in the end. */
  readonly #cleanUps: Fault[] = [];
  #votes: Readonly<Record<number, number>> = {};

  /** @param ask sends a command to a node, and need not wait for the answer */
  constructor(world: World, ask: (node: SimNode, command: Command) => unknown) {
    this.#world = world;
    this.#ask = ask;
  }

  inject(fault: Fault): void {
    const world = this.#world;
    switch (fault.kind) {
      case 'partition':
        world.partition(fault.groups.map((group) => [...group]));
        break;
      case 'cut':
        world.setLinks([[fault.from, fault.to]], false, fault.oneWay);
        break;
      case 'link':
        world.setLinks([[fault.from, fault.to]], fault.works, true);
        break;
      case 'narrow':
        world.network.setNarrow(fault.on, fault.narrow);
        world.network.changed();
        break;
      case 'switch':
        if (fault.works) world.heal();
        else for (const { nodeId } of world.nodes) world.networkOff(nodeId);
        break;
      case 'share-disk':
        world.shareHeartbeatDisk(fault.shared);
        break;
      case 'give-bmcs':
        world.giveBmcs(fault.given);
        break;
      case 'heal':
        world.heal();
        break;
      case 'network':
        world.setNetworkOptions(fault.options);
        break;
      case 'power-off':
        for (const node of fault.nodes) world.node(node).powerOff();
        break;
      case 'power-on':
        for (const node of fault.nodes) world.node(node).powerOn();
        break;
      case 'bug':
        for (const node of fault.nodes) plant(world.node(node), fault.bug);
        break;
      case 'corosync-conf':
        this.#configure(fault);
        break;
      case 'resource-dies':
        for (const node of world.where(fault.sid)) node.setRunning(fault.sid, false);
        break;
      case 'by-hand':
        this.#startByHand(world.node(fault.node), fault.sid);
        break;
      case 'resource-behaves':
        this.#behave(fault.sid, fault.how, fault.rate, new Random(fault.seed));
        break;
      case 'device':
        world.quorumDevice.setUp(fault.up);
        break;
      case 'device-reach':
        world.quorumDevice.setReach(fault.node, fault.works);
        break;
      case 'ask':
        this.#ask(world.node(fault.node), fault.command);
        break;
      case 'confirm-off':
        this.#confirmOff(world.node(fault.node), world.node(fault.by));
        break;
      case 'shutdown':
        for (const node of fault.nodes) this.#shutDown(world.node(node), fault.how, fault.offMs);
        break;
      default:
        this.#injectInto(world.node(fault.node), fault);
        break;
    }
  }

  #injectInto(node: SimNode, fault: Extract<Fault, { node: number }>): void {
    const world = this.#world;
    switch (fault.kind) {
      case 'replace':
        if (node.boots > 0 && this.#mayLoseStore(node)) world.replace(node.nodeId);
        break;
      case 'force-quorum': {
        const command = forceQuorumCommand(world, node);
        if (command !== null) this.#ask(node, command);
        break;
      }
      case 'resource-sticks':
        this.#stick(node, fault.sid);
        this.#cleanUps.push({ ...fault, kind: 'clean-up' });
        break;
      case 'clean-up':
        if (this.#unstoppable.delete(`${node.bootId}/${fault.sid}`)) node.cleanUp(fault.sid);
        break;
      case 'unmanaged-guests':
        node.loads.unmanagedGuests = fault.count;
        node.loads.guestsSinceMs = world.nowMs;
        break;
      case 'bmc':
        world.bmcs.behave(node.name, bmcBehaviours[fault.how]);
        break;
      case 'test-bmc':
        this.#ask(node, { type: 'node-power', nodeId: node.nodeId, bootId: node.bootId, phase: 'off', testedLevel: 2 });
        break;
      case 'cable':
        if (fault.plugged) world.networkOn(node.nodeId);
        else world.networkOff(node.nodeId);
        break;
      case 'corosync':
        if (fault.runs) node.corosync.start();
        else node.corosync.kill('stopped');
        break;
      case 'loss':
        world.network.setLoss(node.nodeId, fault.rate);
        world.network.changed();
        break;
      case 'reset-broken':
        node.resetWorks = !fault.broken;
        break;
      case 'wall-clock':
        node.clock.wallSkewMs += fault.byMs;
        break;
      case 'kill-agent':
        node.killAgent(fault.restartMs);
        break;
      case 'end-agent':
        node.endAgent(fault.restartMs);
        break;
      case 'start-agent':
        node.startAgent();
        break;
      case 'upgrade':
        upgrade(node);
        break;
      case 'stop-agent':
        node.stopAgent();
        break;
      case 'continue-agent':
        node.continueAgent();
        break;
      case 'stall-agent':
        node.stallAgent(fault.whileMs);
        break;
      case 'stall-keeper':
        node.stallKeeper(fault.whileMs);
        break;
      case 'watchdog-fails':
        if (node.watchdog !== null) node.watchdog.trouble = fault.how;
        break;
      case 'bound':
        node.fenceBoundMs = fault.fenceBoundMs;
        node.killAgent(fault.restartMs);
        break;
      case 'stop-corosync':
        node.corosync.stop();
        break;
      case 'continue-corosync':
        node.corosync.advance();
        break;
      case 'restart-corosync':
        this.#restartCorosync(node, fault.downMs);
        break;
      case 'quorum-options':
        world.configure({ quorumOptions: fault.options }, [node.name]);
        break;
      case 'disk-hangs':
        node.disk.hangsUntilMs = Math.max(node.disk.hangsUntilMs, world.nowMs + fault.whileMs);
        break;
      case 'disk-slow':
        node.disk.delayMs = fault.delayMs;
        break;
      case 'disk-full':
        node.disk.full = fault.full;
        break;
      case 'disk-torn':
        if (this.#mayLoseStore(node)) node.disk.tornRate = fault.rate;
        break;
      case 'storage':
        world.supplies.setStorage(node.nodeId, fault.name, fault.how);
        break;
      case 'uplink':
        world.supplies.setUplink(node.nodeId, fault.how);
        break;
      case 'pulse-disk':
        world.setHeartbeatDisk([node.name], diskBehaviours[fault.how]);
        break;
      case 'swap-store':
        this.#swapStore(node, fault.foreign);
        break;
      case 'diverge':
        this.#diverge(node);
        break;
      case 'abandon-force':
        node.powerOff();
        world.invariants.allowFork();
        break;
      case 'disk-lost':
        if (!this.#mayLoseStore(node)) break;
        node.killAgent(fault.restartMs);
        node.disk.lose();
        break;
    }
  }

  // ---- nodes ----

  /** Only agents of this version tell logs apart, and only once their own has a node. */
  #swapStore(node: SimNode, foreign: ForeignStore | null): void {
    const { nodes, state } = this.#world;
    const canTell = ({ protocol, stored }: SimNode): boolean =>
      protocol === protocolVersion && (stored === null || Object.keys(openLog(stored).committed.nodes).length > 0);
    if (state.electorate === undefined || !this.#mayLoseStore(node) || (foreign !== null && !nodes.every(canTell)))
      return;
    const wasUp = node.up;
    node.powerOff();
    node.disk.swap(foreign && foreignRecord(foreign, state.electorate));
    if (wasUp) node.powerOn();
  }

  #diverge({ agent, name }: SimNode): void {
    if (agent === null) return;
    const { log } = agent.node;
    log.committed = copyState(log.committed);
    log.committed.groups[divergedGroup] = {
      name: divergedGroup,
      nodes: [],
      restricted: false,
      nofailback: false,
      comment: name,
    };
  }

  #restartCorosync(node: SimNode, downMs: number): void {
    const { boots } = node;
    node.corosync.kill('killed');
    this.#world.after(downMs, () => {
      if (node.up && node.boots === boots) node.corosync.start();
    });
  }

  /**
   * Copies a new corosync.conf to the nodes, and powers new nodes on. Does nothing if the nodes have no quorum without
   * the quorum device, because Holdfast never accepts such an electorate. It also does nothing if nodes without a valid
   * store have a quorum together with the device, because they would form another cluster.
   */
  #configure({ votes, deviceVotes, except }: Fault & { kind: 'corosync-conf' }): void {
    const world = this.#world;
    const listed = world.nodes.filter(({ nodeId }) => votes[nodeId] !== undefined);
    const count = (nodes: readonly SimNode[]): number =>
      nodes.reduce((sum, { nodeId }) => sum + (votes[nodeId] ?? 0), 0);
    const half = (count(listed) + deviceVotes) / 2;
    const blank = count(listed.filter(({ disk }) => !disk.isIntact));
    if (count(listed) <= half || blank + deviceVotes > half) return;
    this.#votes = votes;
    // These stores may be indispensable in the new electorate.
    for (const { disk } of world.nodes) disk.tornRate = 0;
    const nodes = listed.map(({ nodeId, name }) => ({ nodeId, name, votes: votes[nodeId] ?? 0 }));
    const on = world.nodes.filter(({ nodeId }) => !except.includes(nodeId)).map(({ name }) => name);
    world.configure({ nodes, deviceVotes }, on);
    for (const node of listed) if (node.boots === 0) node.powerOn();
  }

  /**
   * True if all other voters have a valid store, and are a quorum without this node. A cluster that has lost more than one
   * store may have to wait for ever. False while the electorate changes, because it is not clear then which quorum
   * counts.
   */
  #mayLoseStore(node: SimNode): boolean {
    const { nodes, state } = this.#world;
    const others = nodes.filter((other) => other !== node && other.disk.isIntact).map(({ nodeId }) => nodeId);
    const changes = nodes.some(({ disk }) =>
      disk.record?.entries.some(
        ({ index, command }) => index > (disk.record?.commitIndex ?? 0) && command.type === 'electorate',
      ),
    );
    const { electorate } = state;
    if (electorate === undefined || electorate.former || changes) return false;
    if (!isQuorum(electorate, others) && !isDeviceQuorum(electorate, others)) return false;
    // If the others were not a quorum by corosync.conf, the node could form a new cluster once its store is lost.
    if (!areQuorate(node.corosync.conf, others, true)) return false;
    return electorate.nodes.every(({ nodeId }) => nodeId === node.nodeId || others.includes(nodeId));
  }

  // ---- users ----

  #confirmOff(node: SimNode, by: SimNode): void {
    const record = this.#world.state.nodes[node.nodeId];
    const isThere = ({ nodeId, up }: SimNode): boolean => nodeId === node.nodeId && up;
    if (record === undefined || [node, ...this.#world.replaced].some(isThere)) return;
    this.#ask(by, { type: 'node-fenced', nodeId: node.nodeId, bootId: record.bootId, proof: 'operator' });
  }

  #shutDown(node: SimNode, how: 'reboot' | 'poweroff', offMs: number | null): void {
    const world = this.#world;
    const { boots, agent } = node;
    if (!node.up || agent === null) return;
    const off = (): void => {
      if (!node.up || node.boots !== boots) return;
      if (offMs === null) {
        if (node.agent === agent) node.killAgent(agentRestartMs);
        return;
      }
      node.powerOff();
      world.after(offMs, () => {
        if (node.boots === boots) node.powerOn();
      });
    };
    const prepared = (): void => void world.after(world.random.within(offAfterMs), off);
    agent.prepareShutdown(how).then(prepared, () => undefined);
    world.after(shutdownLimitMs, off);
  }

  /**
   * Starts a resource on that node, or moves it there. A careful user does that only if Holdfast ignores the resource
   * or has stopped it, every agent knows that, and no operation on the resource is in progress.
   */
  #startByHand(node: SimNode, sid: string): void {
    const { state, nodes, replaced, invariants } = this.#world;
    const { state: now = 'ignored', requested = 'ignored' } = state.services[sid] ?? {};
    const isLeftAlone = now === 'ignored' || (now === 'stopped' && requested !== 'started');
    const allKnow = nodes.every(
      ({ agent }) => agent === null || agent.node.log.record.commitIndex === invariants.committedIndex,
    );
    // It cannot be stopped on a host that was unplugged from the network.
    const isOutOfReach = replaced.some((host) => host.running.has(sid));
    if (node.options.isWitness) return;
    if (!node.up || !isLeftAlone || !allKnow || isOutOfReach || nodes.some((each) => each.isBusyWith(sid))) return;
    for (const other of nodes) if (other !== node) other.setRunning(sid, false);
    node.setRunning(sid, true);
  }

  // ---- resources ----

  #behave(sid: string, how: ResourceFaultKind, rate: number, random: Random): void {
    if (how === 'cannot-ask') this.hidden.add(sid);
    else this.hidden.delete(sid);
    if (how === 'well' && !this.#hung.has(sid)) {
      this.#world.setBehaviour(sid, null);
      return;
    }
    const able = random.pick(this.#world.nodes.map(({ nodeId }) => nodeId)) ?? 1;
    const drawn = (call: OperationCall): ResourceFault | null => {
      if (this.#hung.get(sid)?.has(this.#world.node(call.nodeId).bootId)) return { kind: 'unbegun' };
      if (how === 'well') return null;
      return random.chance(rate) ? this.#resourceFault(call, how, random, able) : this.#refuseStop(call);
    };
    this.#world.setBehaviour(sid, {
      fault: (call) => {
        const fault = drawn(call);
        if (fault !== null) this.failedMs.set(sid, call.atMs + (fault.kind === 'timeout' ? fault.byMs : 0));
        if (fault?.kind === 'lie') this.liars.add(sid);
        return fault;
      },
    });
  }

  #stick({ running, bootId }: SimNode, sid: string): void {
    if (!running.has(sid)) return;
    this.#unstoppable.add(`${bootId}/${sid}`);
    this.#world.setBehaviour(sid, {
      fault: (call) => {
        // Every operation fails where a stop would.
        const fault = this.#refuseStop({ ...call, operation: 'stop' });
        if (fault !== null) this.failedMs.set(sid, call.atMs);
        return fault;
      },
    });
  }

  /** The fault for a stop that has already failed in this boot of the node. */
  #refuseStop({ operation, nodeId, sid, runs }: OperationCall): ResourceFault | null {
    const isStuck = operation === 'stop' && runs && this.#unstoppable.has(`${this.#world.node(nodeId).bootId}/${sid}`);
    return isStuck ? { kind: 'fail', detail: 'simulated: it hangs in the kernel' } : null;
  }

  #resourceFault(call: OperationCall, how: ResourceFaultKind, random: Random, able: number): ResourceFault | null {
    const { operation, nodeId, sid, runs } = call;
    switch (how) {
      case 'well':
        return null;
      case 'no-storage':
        return operation === 'start' ? { kind: 'fail', permanent: true, detail: 'its storage is missing' } : null;
      case 'one-node':
        return operation === 'start' && nodeId !== able
          ? { kind: 'fail', permanent: true, detail: 'its device is missing' }
          : null;
      case 'cannot-ask':
        return { kind: 'fail', permanent: true, detail: 'its program is missing' };
      case 'cannot-begin':
        return { kind: 'unbegun' };
      case 'cannot-stop':
        if (operation === 'stop' && runs) this.#unstoppable.add(`${this.#world.node(nodeId).bootId}/${sid}`);
        return this.#refuseStop(call);
      case 'killed':
        return { kind: 'killed', waitMs: lateWritesMs };
      case 'cannot-start':
        return call.operation === 'start' ? { kind: 'fail', detail: 'you have broken it' } : null;
      case 'fails':
        return { kind: 'fail', permanent: call.operation === 'start' && random.chance(0.2) };
      case 'half':
        return { kind: 'fail', half: true };
      case 'slow':
        return { kind: 'slow', byMs: random.within(slowMs) };
      case 'hangs':
        this.#hung.set(sid, new Set(this.#hung.get(sid)).add(this.#world.node(nodeId).bootId));
        return { kind: 'timeout', byMs: hangMs };
      case 'lies':
        return { kind: 'lie', outcome: random.pick(['running', 'stopped'] as const) ?? 'stopped' };
    }
  }

  // ---- the end of all faults ----

  /**
   * Repairs everything, lists every node in corosync.conf, and finishes the upgrade. A node that a fence device has
   * powered off is left to Holdfast, and one that `needsReset` to the caller.
   */
  putRight(sids: Iterable<string>, deviceVotes: number): void {
    const world = this.#world;
    world.setNetworkOptions({ lossRate: 0, skewMs: [0, 0], orderMs: [0.2, 3] });
    for (const fault of this.#cleanUps.splice(0)) this.inject(fault);
    // What hangs in the kernel stays hung until its node is reset.
    for (const sid of sids) {
      const isStuck = [...this.#unstoppable].some((one) => one.endsWith(`/${sid}`));
      world.setBehaviour(sid, isStuck ? { fault: (call) => this.#refuseStop(call) } : null);
    }
    for (const node of world.nodes) this.#putRight(node);
    for (const node of world.replaced) node.powerOff();
    const votes = new Map(Object.entries(this.#votes).map(([nodeId, each]) => [Number(nodeId), each]));
    const nodes = world.nodeList(
      world.nodes.map(({ name }) => name),
      votes,
    );
    // As in `#configure`, the nodes must have a quorum without the device.
    const own = nodes.reduce((sum, each) => sum + each.votes, 0);
    world.configure({ nodes, deviceVotes: own > deviceVotes ? deviceVotes : 0, quorumOptions: [] });
    world.heal();
    world.quorumDevice.putRight();
  }

  #putRight(node: SimNode): void {
    this.#world.setHeartbeatDisk([node.name], null);
    this.#world.bmcs.behave(node.name, null);
    for (const name of storages) this.#world.supplies.setStorage(node.nodeId, name, 'works');
    this.#world.supplies.setUplink(node.nodeId, 'works');
    Object.assign(node.disk, { full: false, delayMs: 0, tornRate: 0 });
    node.disk.hangsUntilMs = Math.min(node.disk.hangsUntilMs, this.#world.nowMs + 5_000);
    if (node.watchdog !== null) node.watchdog.trouble = null;
    if (this.#hasToGoDown(node)) node.powerOff();
    node.resetWorks = true;
    node.bugs.clear();
    node.loads.unmanagedGuests = 0;
    node.continueAgent();
    node.corosync.advance();
    upgrade(node);
    if (!node.up) {
      if (!node.isHeldOff) node.powerOn();
      return;
    }
    node.corosync.start();
    node.startAgent();
  }

  /** True if the node is shutting down, or should have reset itself and could not. */
  #hasToGoDown(node: SimNode): boolean {
    const fenced = this.#world.state.nodes[node.nodeId]?.fencedBootIds.includes(node.bootId) === true;
    return (node.agent?.stopRequest ?? 'restart') !== 'restart' || (fenced && !node.resetWorks);
  }

  /** True if a process that an operation has left on the node hangs for ever. */
  needsReset(node: SimNode): boolean {
    return node.up && [...this.#hung.values()].some((bootIds) => bootIds.has(node.bootId));
  }
}

function plant(node: SimNode, bug: PlantedBug | null): void {
  if (bug === null) node.bugs.clear();
  // The simulator has no background tasks. holdfastd reports their exceptions in this way.
  else if (bug.part === 'background') node.agent?.noteBug('background', '', plantedError);
  else node.bugs.plant(bug);
}

function upgrade(node: SimNode): void {
  if (node.protocol === protocolVersion) return;
  node.protocol = protocolVersion;
  node.endAgent(500);
}
