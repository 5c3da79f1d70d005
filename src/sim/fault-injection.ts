/** Injects the faults of faults.ts into a world, and repairs them all afterwards. */

import { openLog } from '../core/log/log.js';
import { type Command, copyState, type ServiceRecord } from '../core/state/cluster-state.js';
import { isDeviceQuorum, isQuorum } from '../core/state/electorate.js';
import { bytesPerMiB } from '../core/state/load.js';
import { hasBoundedProbeWait } from '../core/state/probes.js';
import { tpmClaimUidOf } from '../core/state/tpm.js';
import { protocolVersion } from '../core/versions.js';
import {
  changeNode,
  die,
  install,
  installService,
  leaveParts,
  startByHand,
  startSecondCopy,
  stopUnchosenCopies,
  swapDisk,
  vanish,
} from './by-hand.js';
import { bmcBehaviours, diskBehaviours, type Fault, newNameOf, nodesIn, type ResourceFaultKind } from './faults.js';
import { matesOf } from './invariants/eligibility.js';
import { divergedGroup } from './invariants/invariants.js';
import { Lies } from './invariants/lies.js';
import { rulesInForce } from './invariants/rules/placement.js';
import { forceQuorumCommand, stopService } from './operator.js';
import { Watchers } from './reads.js';
import { commandsFor } from './requests.js';
import { age } from './world/aging.js';
import { sendBadMessage } from './world/bad-messages.js';
import { type PlantedBug, plantedError, type Trap } from './world/bugs.js';
import { type ForeignStore, foreignRecord } from './world/foreign-store.js';
import { storages } from './world/health.js';
import { areQuorate } from './world/network/corosync.js';
import type { SimNode } from './world/node.js';
import type { OperationCall, ResourceFault } from './world/resource-faults.js';
import type { Unfitness } from './world/resources.js';
import { Random } from './world/time.js';
import type { World } from './world/world.js';

/** A node that shuts down is powered off after this time, milliseconds, whatever its agent says. */
const shutdownLimitMs = 25_000;
/** The operating system stops everything else after the agent, and then powers the node off, milliseconds. */
const offAfterMs = [0, 8_000] as const;
/** When a shutdown is cancelled, the supervisor restarts the agent after this time, milliseconds. */
const agentRestartMs = 1_000;
/** The last writes of a killed resource arrive within this time, milliseconds. */
const lateWritesMs = 120_000;
/** Additional duration of a `slow` operation, milliseconds. */
const slowMs = [5_000, 40_000] as const;
/** The timeout of an operation that hangs. Every real driver has one. */
const hangMs = 240_000;
/** A request that takes two commands sends the second one after this time. */
const secondStepMs = 2_000;

/** A paused node runs no command. */
const needsRunningHost: ReadonlySet<Fault['kind']> = new Set<Fault['kind']>([
  'bound',
  'continue-agent',
  'continue-corosync',
  'corosync',
  'disk-lost',
  'end-agent',
  'kill-agent',
  'restart-corosync',
  'stop-service',
]);

export class FaultInjection {
  readonly lies: Lies;
  /** When an operation on each resource last failed, other than the probe of a node that has nothing to do with it. */
  readonly failedMs = new Map<string, number>();
  /** Resources that no node can probe now, because the program for that is missing. */
  readonly hidden = new Set<string>();
  readonly #world: World;
  readonly #watchers: Watchers;
  readonly #ask: (node: SimNode, command: Command) => unknown;
  /** For each resource, the boots in which an operation has left a process that cannot be killed. */
  readonly #hung = new Map<string, ReadonlySet<string>>();
  /** `bootId/sid` of resources that cannot be stopped in that boot. */
  readonly #unstoppable = new Set<string>();
  /** A resource that dies just after its second copy was stopped looks like one whose monitor is not local. */
  readonly #died = new Set<string>();
  /** The repairs of `resource-sticks`. The rules may forbid a reset, so the operator has to clean up in the end. */
  readonly #cleanUps: Fault[] = [];
  /** The resources that have been given a fault. A fault may add one that the plan does not list. */
  readonly #misbehaving = new Set<string>();
  #votes: Readonly<Record<number, number>> = {};

  /** @param ask sends a command to a node, and need not wait for the answer */
  constructor(world: World, ask: (node: SimNode, command: Command) => unknown) {
    this.#world = world;
    this.#watchers = new Watchers(world);
    this.#ask = (node, command) => {
      this.#watchers.preview(command);
      return ask(node, command);
    };
    this.lies = new Lies(world);
  }

  inject(fault: Fault): void {
    const world = this.#world;
    if (!nodesIn(fault).every((nodeId) => world.nodes.some((node) => node.nodeId === nodeId))) return;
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
      case 'bad-entry': {
        const entry = world.trueLog.findLast(({ command }) => command.type === fault.type);
        if (entry) for (const node of world.nodes) plant(node, { part: 'entry', subject: String(entry.index) });
        break;
      }
      case 'corosync-conf':
        this.#configure(fault);
        break;
      case 'resource-dies':
        this.#died.add(fault.sid);
        die(world, fault.sid, fault.isRebooting === true);
        break;
      case 'supervised-crash':
        for (const { bootId } of world.where(fault.sid)) world.resources.supervisor.crash(bootId, fault, world.nowMs);
        break;
      case 'guest-reboots':
        if (world.where(fault.sid).length > 0) world.resources.reboot(fault.sid, fault.forMs, world.nowMs);
        break;
      case 'left-over':
        leaveParts(world, world.node(fault.on), fault.sid);
        break;
      case 'bad-message':
        sendBadMessage(world.node(fault.by), world.nodes, fault.what);
        break;
      case 'by-hand':
        startByHand(world, world.node(fault.node), fault.sid);
        break;
      case 'second-copy':
        startSecondCopy(world, world.node(fault.on), fault.sid);
        break;
      case 'installed':
        install(
          world,
          fault.on.map((nodeId) => world.node(nodeId)),
          fault.sid,
        );
        break;
      case 'vanish':
        this.#died.add(fault.sid);
        vanish(world, fault.on === null ? null : world.node(fault.on), fault.sid);
        break;
      case 'load':
        setLoad(world, fault);
        break;
      case 'disk-location':
        swapDisk(world, fault.sid, fault.on, fault.place);
        break;
      case 'service':
        installService(world, fault);
        break;
      case 'node-differs':
        changeNode(world, fault);
        break;
      case 'edit-definition': {
        const [host] = world.where(fault.sid);
        if (host !== undefined && !host.isPaused)
          world.resources.definitions?.edit(fault.sid, [host.nodeId], fault.isTooLong);
        break;
      }
      case 'tpm':
        this.#storeTpm(world.node(fault.on), fault.sid, fault.data);
        break;
      case 'age':
        for (const node of world.nodes) age(node, fault.byMs);
        break;
      case 'watch':
        this.#watchers.watch(fault.on, fault.whileMs);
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
    if (node.isPaused && needsRunningHost.has(fault.kind)) return;
    switch (fault.kind) {
      case 'pause':
        node.pause(fault.isSaved);
        break;
      case 'resume':
        node.resume();
        break;
      case 'replace':
        if (node.boots > 0 && this.#mayLoseStore(node)) world.replace(node.nodeId);
        break;
      case 'force-quorum': {
        const command = forceQuorumCommand(world, node);
        if (command !== null) this.#ask(node, command);
        break;
      }
      case 'request':
      case 'apply':
        void commandsFor(node, fault).then(([first, then]) => {
          if (first !== undefined) this.#ask(node, first);
          if (then !== undefined) world.after(secondStepMs, () => void this.#ask(node, then));
        });
        break;
      case 'drbd':
        world.drbd?.inject(node.nodeId, fault.what);
        break;
      case 'unfit':
        world.resources.unfit.push({ nodeId: node.nodeId, sid: fault.sid, isReported: fault.isReported });
        break;
      case 'migration-blocker': {
        const [host = node] = world.where(fault.sid);
        world.after(fault.whileMs, world.resources.block(fault.sid, host.nodeId, fault.isLasting, fault.isJob));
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
      case 'reboot-hook': {
        const upgrades = fault.how === 'restarts-agent' && { onStart: () => node.endAgent(agentRestartMs) };
        node.rebootHost.hooks[fault.hook] = { tookMs: fault.tookMs, fails: fault.how === 'fails', ...upgrades };
        break;
      }
      case 'ok-to-stop':
        if (node.options.hasOkToStop) node.rebootHost.refusal = fault.agrees ? null : 'a replica is recovering';
        break;
      case 'bmc':
        world.bmcs.behave(node.name, bmcBehaviours[fault.how]);
        break;
      case 'test-bmc':
        this.#ask(node, {
          type: 'node-power',
          nodeId: node.nodeId,
          bootId: node.bootId,
          phase: 'off',
          testedLevel: fault.level ?? 2,
        });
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
      case 'stop-service':
        stopService(world, node, fault.restartMs);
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
        break;
      case 'disk-lost':
        if (!this.#mayLoseStore(node)) break;
        node.killAgent(fault.restartMs);
        node.disk.lose();
        break;
    }
  }

  // ---- nodes ----

  /** Agents tell logs apart only once their own has a node. */
  #swapStore(node: SimNode, foreign: ForeignStore | null): void {
    const { nodes, state } = this.#world;
    const canTell = ({ stored }: SimNode): boolean =>
      stored === null || Object.keys(openLog(stored).committed.nodes).length > 0;
    if (state.electorate === undefined || !this.#mayLoseStore(node) || (foreign !== null && !nodes.every(canTell)))
      return;
    const wasUp = node.up;
    node.powerOff();
    node.disk.swap(foreign && foreignRecord(foreign, state.electorate), foreign?.isSolitary);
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
  #configure({ votes, deviceVotes, except, renamed = [] }: Fault & { kind: 'corosync-conf' }): void {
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
    const nodes = listed.map(({ nodeId, name }) => ({
      nodeId,
      name: renamed.includes(nodeId) ? newNameOf(name) : name,
      votes: votes[nodeId] ?? 0,
    }));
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
    if (!node.up || node.isPaused || agent === null) return;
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

  #storeTpm(node: SimNode, sid: string, data: string): void {
    const service = node.agent?.node.log.committed.services[sid];
    if (service === undefined) return;
    const claimUid = node.running.has(sid) ? tpmClaimUidOf(service, node.nodeId) : null;
    this.#ask(node, { type: 'service-tpm-changed', sid, tpm: { id: sid, data, nodeId: node.nodeId }, claimUid });
  }

  // ---- resources ----

  #behave(sid: string, how: ResourceFaultKind, rate: number, random: Random): void {
    this.#misbehaving.add(sid);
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
        if (fault !== null && !isBystander(this.#world.state.services[sid], call))
          this.failedMs.set(sid, call.atMs + (fault.kind === 'timeout' ? fault.byMs : 0));
        if (fault?.kind === 'lie') this.lies.note(sid, call.nodeId);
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
      case 'locked':
        return operation === 'start' ? { kind: 'locked' } : null;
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
    world.resources.disks.repair();
    if (!keepsUnfit(world)) world.resources.unfit.length = 0;
    world.setNetworkOptions({ lossRate: 0, skewMs: [0, 0], orderMs: [0.2, 3] });
    for (const fault of this.#cleanUps.splice(0)) this.inject(fault);
    // What hangs in the kernel stays hung until its node is reset.
    for (const sid of new Set([...sids, ...this.#misbehaving])) {
      const isStuck = [...this.#unstoppable].some((one) => one.endsWith(`/${sid}`));
      world.setBehaviour(sid, isStuck ? { fault: (call) => this.#refuseStop(call) } : null);
    }
    for (const node of world.nodes) this.#putRight(node);
    for (const node of world.replaced) node.powerOff();
    stopUnchosenCopies(world);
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
    world.drbd?.putRight();
    world.resources.definitions?.putRight();
  }

  /** True if an agent has had a reason to leave further copies to the operator. */
  #isOnlyReported(sid: string): boolean {
    const hasSaidSo = ({ agent }: SimNode): boolean =>
      agent?.node.cluster?.lrm.duplicates.notNodeLocal.has(sid) === true;
    return (this.#died.has(sid) || this.failedMs.has(sid)) && this.#world.nodes.some(hasSaidSo);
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
    for (const [sid, bootId] of this.#world.resources.secondCopies) {
      if (bootId !== node.bootId) continue;
      if (this.#unstoppable.delete(`${bootId}/${sid}`) || this.#isOnlyReported(sid)) node.cleanUp(sid);
    }
    node.resetWorks = true;
    node.bugs.clear();
    node.rebootHost.putRight();
    node.loads.unmanagedGuests = 0;
    node.resume();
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

/** A node stays unfit for good if each set has one that is fit, and nothing else restricts where it may run. */
function keepsUnfit({ state, resources: { unfit }, nodes, witnessIds, drbd }: World): boolean {
  const rules = rulesInForce(state);
  const isFree =
    drbd === null &&
    rules.allowed.size + rules.apart.length === 0 &&
    Object.values(state.services).every(({ memoryMiB }) => memoryMiB === 0);
  const hasFitNode = ({ sid }: Unfitness): boolean => {
    const members = [sid, ...matesOf(sid, rules)];
    const isFit = ({ nodeId }: SimNode): boolean =>
      !unfit.some((each) => each.nodeId === nodeId && members.includes(each.sid));
    return nodes.some((node) => !witnessIds.includes(node.nodeId) && isFit(node));
  };
  return isFree && state.options.retryErrors && unfit.every(hasFitNode);
}

function setLoad(world: World, { sid, cpus, memoryShare }: Fault & { kind: 'load' }): void {
  const maxMemoryBytes = (world.state.services[sid]?.memoryMiB ?? 0) * bytesPerMiB;
  world.setServiceLoad(sid, { cpus, maxCpus: Math.ceil(cpus), memoryBytes: maxMemoryBytes * memoryShare });
}

function plant(node: SimNode, bug: PlantedBug | Trap | null): void {
  if (bug !== null && 'reads' in bug) {
    if (node.agent?.node.cluster != null) node.bugs.setTrap(node.agent.node, bug);
  } else if (bug === null) node.bugs.clear();
  // The simulator has no background tasks. holdfastd reports their exceptions in this way.
  else if (bug.part === 'background') node.agent?.noteBug('background', '', plantedError);
  else node.bugs.plant(bug);
}

function upgrade(node: SimNode): void {
  if (node.protocol === protocolVersion) return;
  node.protocol = protocolVersion;
  node.endAgent(500);
}

/**
 * True if the call is a probe whose failure must hold up nothing. Only a start that is no failover waits until every
 * node knows that the resource is not running there.
 */
function isBystander(service: ServiceRecord | undefined, { operation, runs, nodeId }: OperationCall): boolean {
  const isAwaited = service?.state === 'request_start' && !hasBoundedProbeWait(service);
  return operation === 'monitor' && !runs && !isAwaited && ![service?.nodeId, service?.targetId].includes(nodeId);
}
