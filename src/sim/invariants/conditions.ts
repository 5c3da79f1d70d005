/**
 * The condition of nodes and links over time: which nodes are healthy, which reach each other, and for how long. All of
 * it comes from the simulated hosts and the true log, never from what an agent believes.
 */

import { isLeaseOnly } from '../../core/node/local-node.js';
import type { Entry, Message } from '../../core/protocol/messages.js';
import { isHeldByOther } from '../../core/state/cluster-state.js';
import { isDeviceQuorum, isDeviceQuorumWithout, isQuorum, isVoter, votersOf } from '../../core/state/electorate.js';
import { versionNeededBy, versionOfState } from '../../core/state/needed-version.js';
import type { Fault } from '../faults.js';
import { areQuorate } from '../world/network/corosync.js';
import type { SimNode } from '../world/node.js';
import type { World } from '../world/world.js';
import { Spans } from './spans.js';

/** Pulses and heartbeats are sure to get through if a node loses at most this share of its packets. */
const harmlessLoss = 0.1;
/** Corosync needs a fast network. If it orders fewer than 20 messages a second, its queues are full. */
const slowOrderMs = 50;
/** A disk that needs longer for a write counts as broken. */
const slowDiskMs = 500;
/** After a gap, a node needs a proof of quorum, and its partner's echo of a later heartbeat. */
const confirmMs = 3_000;

/** Node ids, in ascending order. */
export type Group = readonly number[];

export class Conditions {
  readonly healthy: Spans<number>;
  /** It is healthy, except perhaps for a slow disk or an exception. Those may delay decisions, but must cost no lease. */
  readonly sound: Spans<number>;
  /** Its agent and its corosync run, however badly. Others may form a view with it. */
  readonly present: Spans<number>;
  /** It is present, but its agent is frozen. */
  readonly frozen: Spans<number>;
  /** Its agent keeps its corosync stopped. */
  readonly aside: Spans<number>;
  /** The heartbeat disk works there. */
  readonly onDisk: Spans<number>;
  /** The quorum device votes for its partition. */
  readonly voted: Spans<number>;
  /** By `linkOf`: the link is good in both directions. */
  readonly linked: Spans<string>;
  /** By `linkOf`: both are in one ring that delivers. */
  readonly inRing: Spans<string>;
  /** By `linkOf`: both are healthy, and have been in one ring since a view began with both. */
  readonly #together: Spans<string>;
  /** The quorum device votes for its partition, and that makes a quorum. */
  readonly #quorate: Spans<number>;
  /** It is healthy, except for restarts of its agent that no other node has seen, and that were too short for a gap. */
  readonly #holding: Spans<number>;
  /** Its corosync has reported a ring without other nodes. */
  readonly #alone: Spans<number>;
  /** By `nodeId otherId`, see `knows`. */
  readonly #knowing: Spans<string>;
  /** The links whose ends have been in one ring since a view began with both. */
  readonly #viewed = new Set<string>();
  /** By node, the last view that has begun with it. */
  readonly #views = new Map<number, { readonly epoch: number; readonly bootIds: readonly string[] }>();
  readonly #world: World;
  /** The nodes that have stored the view of the last commit, or were asked to store a later one. Null before the first commit. */
  #lastView: Set<number> | null = null;
  /** By node, until when a slow write to the heartbeat disk may still be in flight. */
  readonly #slowUntilMs = new Map<number, number>();
  /** The protocol version that the true log needs, up to this many entries. */
  readonly #log = { version: 1, length: 0 };

  constructor(world: World) {
    this.#world = world;
    this.#log.version = versionOfState(world.state);
    this.healthy = new Spans(world);
    this.sound = new Spans(world);
    this.present = new Spans(world);
    this.frozen = new Spans(world);
    this.aside = new Spans(world);
    this.onDisk = new Spans(world);
    this.voted = new Spans(world);
    this.linked = new Spans(world);
    this.inRing = new Spans(world);
    this.#together = new Spans(world);
    this.#quorate = new Spans(world);
    this.#holding = new Spans(world);
    this.#alone = new Spans(world);
    this.#knowing = new Spans(world);
  }

  /** Call this at least every two seconds. */
  sample(): void {
    const { nodes, trueLog, quorumDevice } = this.#world;
    for (const { command } of trueLog.slice(this.#log.length))
      this.#log.version = Math.max(this.#log.version, versionNeededBy(command));
    this.#log.length = trueLog.length;
    for (const node of nodes) {
      const { nodeId, agent, corosync } = node;
      this.healthy.note(nodeId, this.#isHealthy(node));
      this.healthy.restart(nodeId, node.agentSinceMs);
      this.#noteHolding(node);
      this.sound.note(nodeId, this.#isSound(node) || (node.isRestarting && this.sound.hasHeld(nodeId)));
      this.sound.restart(nodeId, node.servedSinceMs);
      this.present.note(nodeId, agent !== null && corosync.state === 'running');
      this.frozen.note(nodeId, this.present.hasHeld(nodeId) && node.agentIsStuck);
      this.aside.note(nodeId, node.aside !== null);
      this.onDisk.note(nodeId, this.#isOnDisk(node));
      this.voted.note(nodeId, quorumDevice.votesFor(corosync));
      this.#quorate.note(nodeId, this.voted.hasHeld(nodeId) && this.#isInQuorateRing(node));
      for (const other of nodes) {
        this.#knowing.note(`${nodeId} ${other.nodeId}`, this.#knowsNow(nodeId, other));
        if (other.nodeId <= nodeId) continue;
        const [link, isLinked] = [linkOf(nodeId, other.nodeId), this.#areLinked(node, other)];
        this.linked.note(link, isLinked);
        const isInRing = corosync.ring?.whole === true && corosync.ring === other.corosync.ring;
        this.inRing.note(link, isInRing);
        if (corosync.ring !== other.corosync.ring) this.#viewed.delete(link);
        this.#together.note(
          link,
          isInRing && this.#viewed.has(link) && this.#isHealthy(node) && this.#isHealthy(other),
        );
      }
    }
  }

  #noteHolding(node: SimNode): void {
    const { nodeId, agent, agentSinceMs, corosync } = node;
    const { ring } = corosync;
    this.#alone.note(nodeId, ring?.whole === true && ring.members.length === 1 && !ring.awaitsDevice);
    const { times } = this.#world;
    // The last agent has had time to hear of that ring, and the next one has time for a proof.
    const downMs = this.present.ageMs(nodeId);
    const passesHoldOn = downMs <= times.tokenMs && this.#alone.hasHeld(nodeId, downMs + 2_000);
    this.#holding.note(nodeId, this.#isHealthy(node) || (agent === null && passesHoldOn));
    if (!passesHoldOn) this.#holding.restart(nodeId, agentSinceMs);
    // A VM cannot tell a new connection to the device from a pause.
    if (corosync.reportsDeviceConnection) this.#holding.restart(nodeId, corosync.deviceConnectionMs + confirmMs);
  }

  noteCommit({ epoch }: Entry): void {
    const storing = [...this.#world.nodes, ...this.#world.replaced].filter(
      ({ disk }) => (disk.record?.viewEpoch ?? 0) >= epoch,
    );
    this.#lastView = new Set(storing.map(({ nodeId }) => nodeId));
  }

  noteMessage(message: Message): void {
    if (message.type !== 'start-view') return;
    const memberIds = message.members.map(({ nodeId }) => nodeId);
    for (const a of memberIds) for (const b of memberIds) this.#viewed.add(linkOf(a, b));
    const view = { epoch: message.epoch, bootIds: memberIds.map((nodeId) => this.#world.node(nodeId).bootId) };
    for (const nodeId of memberIds) {
      this.#views.set(nodeId, view);
      this.#lastView?.add(nodeId);
    }
  }

  /** Call this after each fault. It may be over before the next sample. */
  noteFault(fault: Fault): void {
    this.sample();
    const lastsMs = 'whileMs' in fault ? fault.whileMs : 'restartMs' in fault ? (fault.restartMs ?? 0) : 0;
    if (sparesNode.has(fault.kind)) return;
    if (!sparesLease.has(fault.kind))
      for (const nodeId of nodesHitBy(fault)) this.sound.restart(nodeId, this.#world.nowMs + lastsMs);
    for (const nodeId of nodesHitBy(fault)) this.healthy.restart(nodeId, this.#world.nowMs + lastsMs);
    if (fault.kind !== 'kill-agent' && fault.kind !== 'end-agent')
      for (const nodeId of nodesHitBy(fault)) this.#holding.restart(nodeId, this.#world.nowMs + lastsMs);
  }

  /** Returns the quorums whose nodes have been healthy and have reached each other for this long, the largest first. */
  healthyQuorums(forMs: number, health = this.healthy): Group[] {
    return this.quorums(
      (nodeId) => health.hasHeld(nodeId, forMs),
      (link) => this.linked.hasHeld(link, forMs),
      (nodeId) => this.voted.hasHeld(nodeId, forMs),
    );
  }

  /** Returns the quorums of the true log whose nodes all count and whose links are all good, the largest first. */
  quorums(
    counts: (nodeId: number) => boolean,
    isGood: (link: string) => boolean,
    hasVote: (nodeId: number) => boolean,
  ): Group[] {
    const { state, nodes } = this.#world;
    const { electorate } = state;
    if (electorate === undefined) return [];
    let groups: Group[] = [[]];
    for (const { nodeId } of nodes.filter((node) => isVoter(electorate, node.nodeId) && counts(node.nodeId))) {
      const joinable = groups.filter((group) => group.every((other) => isGood(linkOf(other, nodeId))));
      groups = [...groups, ...joinable.map((group) => [...group, nodeId])];
    }
    const isQuorate = (group: Group): boolean =>
      isQuorum(electorate, group) || (group.length > 0 && isDeviceQuorum(electorate, group) && group.every(hasVote));
    return groups.filter(isQuorate).sort((a, b) => b.length - a.length);
  }

  needsDevice(group: Group): boolean {
    const { electorate } = this.#world.state;
    return electorate !== undefined && !isQuorum(electorate, group);
  }

  /**
   * Corosync uses its own configuration, which may have changed while the log could not follow. It forms no stable ring of nodes
   * whose configurations list different nodes.
   */
  isConfigured(group: Group): boolean {
    const confs = group.map((nodeId) => this.#world.node(nodeId).corosync.conf);
    const isQuorate =
      this.#world.state.electorate?.isForced === true ||
      confs.every((conf) => areQuorate(conf, group, this.needsDevice(group)));
    return isQuorate && new Set(confs.map(({ nodes }) => JSON.stringify(nodes))).size === 1;
  }

  /**
   * True if the group cannot know that it has the newest log: it needs the quorum device, which stores nothing, and it has
   * neither all members of the last view, nor a node that has had quorum ever since the last view of a node that is absent now.
   */
  mayBeStale(group: Group): boolean {
    if (!this.needsDevice(group)) return false;
    const { state, invariants, nodes } = this.#world;
    // An agent that only renews leases can neither say how new its log is, nor notice a gap.
    const isMute = ({ agent }: SimNode): boolean => agent !== null && isLeaseOnly(agent.node);
    if (nodes.some(isMute)) return true;
    const { electorate = { nodes: [], expectedVotes: 0 } } = state;
    const absent = votersOf(electorate).filter(({ nodeId }) => !group.includes(nodeId));
    const hasLastView = this.#lastView !== null && [...this.#lastView].every((nodeId) => group.includes(nodeId));
    if (hasLastView || !isDeviceQuorumWithout(electorate, group)) return false;
    const newest = Math.max(...group.map((nodeId) => this.#world.node(nodeId).commitIndex));
    const isUnbroken = (nodeId: number): boolean =>
      absent.every((other) => {
        const apartMs = this.#together.ageMs(linkOf(nodeId, other.nodeId));
        return this.#holding.hasHeld(nodeId, apartMs) && this.#quorate.hasHeld(nodeId, apartMs);
      });
    return newest < invariants.committedIndex || !group.some(isUnbroken);
  }

  /** True if the group has booted beside the log of an abandoned force, and so cannot tell which side has worked last. */
  isContested(group: Group): boolean {
    const { nodes, state } = this.#world;
    const isNewBoot = (nodeId: number): boolean => state.nodes[nodeId]?.bootId !== this.#world.node(nodeId).bootId;
    const isRival = ({ hasOtherLog, disk, agent }: SimNode): boolean =>
      hasOtherLog && disk.swapped !== 'foreign' && agent !== null;
    // The force has removed it, and it may begin to work with its own quorum at any moment.
    const isRemoved = ({ nodeId, agent }: SimNode): boolean =>
      state.forcedIndex !== undefined &&
      agent !== null &&
      this.#quorate.hasHeld(nodeId) &&
      group.every((id) => !this.#world.node(id).corosync.conf.nodes.some((each) => each.nodeId === nodeId));
    return group.every(isNewBoot) && nodes.some((node) => isRival(node) || isRemoved(node));
  }

  /** True if all nodes run, and those that have kept their stores cannot know that they have the newest log. */
  hasLostLog(): boolean {
    const { nodes, state } = this.#world;
    const intact = nodes.flatMap(({ nodeId, disk, hasLostStore }) =>
      disk.record?.valid && !hasLostStore ? nodeId : [],
    );
    if (state.electorate === undefined || !nodes.every(({ nodeId }) => this.present.hasHeld(nodeId))) return false;
    const isEnough = isQuorum(state.electorate, intact) || isDeviceQuorum(state.electorate, intact);
    return intact.length < nodes.length && (!isEnough || this.mayBeStale(intact));
  }

  /**
   * True if, for this long, the node's last view has included the other node or left it behind. It knows nothing of a
   * later view (§2.6).
   */
  knows(nodeId: number, other: SimNode, forMs: number): boolean {
    return this.#knowsNow(nodeId, other) && this.#knowing.hasHeld(`${nodeId} ${other.nodeId}`, forMs);
  }

  #knowsNow(nodeId: number, { nodeId: otherId, bootId }: SimNode): boolean {
    const { epoch = 0, bootIds = [] } = this.#views.get(nodeId) ?? {};
    return bootIds.includes(bootId) || epoch > (this.#views.get(otherId)?.epoch ?? 0);
  }

  /** True if some packets pass between the two nodes in both directions, even if many are lost. */
  carries(a: number, b: number): boolean {
    return this.#world.network.isLinked(a, b) && this.#world.network.isLinked(b, a);
  }

  /** True if the agent of the node has some path to that of the other one, however bad. */
  mayBeHeard(node: SimNode, byId: number): boolean {
    const { network, pulseDisk } = this.#world;
    if (node.agent === null || node.corosync.unplugged) return false;
    return network.isLinked(node.nodeId, byId) || pulseDisk?.connects(node.nodeId, byId) === true;
  }

  names(group: Group): string {
    return group.map((nodeId) => this.#world.node(nodeId).name).join(' ');
  }

  #isHealthy(node: SimNode): boolean {
    return this.#isSound(node) && this.#writes(node) && !node.hasBug;
  }

  #isSound(node: SimNode): boolean {
    const { agent, agentIsStuck, corosync, watchdog, disk, hasLostStore, protocol } = node;
    if (agent === null || agentIsStuck || agent.stopRequest !== null || hasLostStore || node.hasOtherLog) return false;
    const isInOrder = (corosync.state === 'running' || node.aside !== null) && corosync.conf.quorumOptions.length === 0;
    const isNewcomer = isHeldByOther(this.#world.state, node.nodeId, node.bootId);
    const votes = disk.record?.valid === true && protocol >= this.#log.version && !isNewcomer;
    const isProtected = node.options.isWitness === true || (watchdog !== null && watchdog.trouble === null);
    return isInOrder && votes && !disk.full && disk.hangsUntilMs <= this.#world.nowMs && isProtected;
  }

  /** A ring that has delivered nothing for longer than a new one needs to form proves no quorum. */
  #isInQuorateRing({ corosync: { ring, conf } }: SimNode): boolean {
    const { nowMs, times } = this.#world;
    const formsMs = times.tokenMs + times.consensusMs + times.deviceSyncTimeoutMs;
    if (ring === null || (!ring.whole && nowMs - ring.brokenMs > formsMs)) return false;
    return areQuorate(
      conf,
      ring.members.map(({ nodeId }) => nodeId),
      true,
    );
  }

  #writes({ disk }: SimNode): boolean {
    return !disk.full && disk.delayMs <= slowDiskMs && disk.hangsUntilMs <= this.#world.nowMs;
  }

  /** Unlike `onDisk`, this includes a disk that is slow or tears writes, over which the others may still hear the node. */
  mayBeOnDisk({ nodeId, options }: SimNode): boolean {
    const behaviour = options.isWitness ? undefined : this.#world.pulseDisk?.behaviourOn(nodeId);
    return behaviour !== undefined && !behaviour.fails && !behaviour.hangs;
  }

  #isOnDisk({ nodeId, agent, options }: SimNode): boolean {
    const { pulseDisk, nowMs } = this.#world;
    if (pulseDisk === null || agent === null || options.isWitness) return false;
    const { fails, hangs, writeMs, tornRate } = pulseDisk.behaviourOn(nodeId);
    if (writeMs > slowDiskMs) this.#slowUntilMs.set(nodeId, nowMs + writeMs);
    return !fails && !hangs && nowMs >= (this.#slowUntilMs.get(nodeId) ?? 0) && tornRate === 0;
  }

  #areLinked(a: SimNode, b: SimNode): boolean {
    const { network } = this.#world;
    const loss = Math.max(network.lossOf(a.nodeId), network.lossOf(b.nodeId));
    const isFast = network.options.orderMs[1] <= slowOrderMs;
    const areListed = a.corosync.lists(b.nodeId) && b.corosync.lists(a.nodeId);
    return this.carries(a.nodeId, b.nodeId) && isFast && loss <= harmlessLoss && areListed;
  }
}

/** Faults that name a node and leave its health alone. Each has a condition of its own, or none. */
const sparesNode: ReadonlySet<Fault['kind']> = new Set<Fault['kind']>([
  'apply',
  'ask',
  'bmc',
  'by-hand',
  'cable',
  'confirm-off',
  'device-reach',
  'force-quorum',
  'loss',
  'migration-blocker',
  'ok-to-stop',
  'pulse-disk',
  'reboot-hook',
  'request',
  'storage',
  'test-bmc',
  'unfit',
  'unmanaged-guests',
  'uplink',
  'wall-clock',
]);

const sparesLease: ReadonlySet<Fault['kind']> = new Set<Fault['kind']>(['bug', 'disk-slow', 'diverge']);

export function nodesHitBy(fault: Fault): readonly number[] {
  return 'nodes' in fault ? fault.nodes : 'node' in fault && !isRequest(fault) ? [fault.node] : [];
}

export function isRequest({ kind }: Fault): boolean {
  return kind === 'ask' || kind === 'request' || kind === 'apply';
}

export function linkOf(a: number, b: number): string {
  return a < b ? `${a}/${b}` : `${b}/${a}`;
}
