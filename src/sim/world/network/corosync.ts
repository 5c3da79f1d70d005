/**
 * The simulated corosync: one process per node (`SimCorosync`), and the rings that they form (`Ring`). It provides the
 * guarantees of extended virtual synchrony. What corosync does not guarantee, such as the order of its quorum
 * notifications, is random.
 */

import type {
  ClusterConfiguration,
  ClusterEvent,
  ClusterNode,
  GroupMember,
  RingId,
  SendResult,
} from '../../../ports/cluster.js';
import type { Random, Timeline } from '../time.js';

/** The parts of corosync.conf in which nodes may differ. */
export interface CorosyncConf extends Pick<ClusterConfiguration, 'crypto'> {
  readonly nodes: readonly ClusterNode[];
  /** Absent if there are none. */
  readonly witnessIds?: readonly number[];
  /** 0: there is no quorum device. */
  readonly deviceVotes: number;
  /** Options that are enabled in the quorum section, `two_node` for example. */
  readonly quorumOptions: readonly string[];
}

/** Votes of all nodes and of the quorum device. */
export function votesIn({ nodes, deviceVotes }: Pick<CorosyncConf, 'nodes' | 'deviceVotes'>): number {
  return nodes.reduce((sum, { votes }) => sum + votes, deviceVotes);
}

/**
 * Returns whether these nodes are a quorum by that corosync.conf, as votequorum counts. The log may still have another
 * electorate.
 * @param withDevice the quorum device votes for them
 */
export function areQuorate(conf: CorosyncConf, nodeIds: readonly number[], withDevice = false): boolean {
  const nodes = conf.nodes.filter(({ nodeId }) => nodeIds.includes(nodeId));
  return votesIn({ nodes, deviceVotes: withDevice ? conf.deviceVotes : 0 }) > votesIn(conf) / 2;
}

/** The timeouts in corosync.conf, which are the same on all nodes. */
export interface CorosyncTimes {
  tokenMs: number;
  consensusMs: number;
  /** Those of the quorum device. */
  deviceTimeoutMs: number;
  deviceSyncTimeoutMs: number;
}

/** The connection of one agent, seen from corosync. */
export interface CorosyncClient {
  readonly pid: number;
  event(event: ClusterEvent): void;
}

/** Something that a ring delivers in order: a message, or the notice that an agent has joined or left. */
export type Item =
  | { readonly type: 'message'; readonly nodeId: number; readonly pid: number; readonly data: Uint8Array }
  | { readonly type: 'join' | 'leave'; readonly nodeId: number; readonly pid: number };

/** An item that has its place in the order, and has not been delivered here yet. */
interface Late {
  readonly item: Item;
  delivered: boolean;
}

/** Delay of an announcement that corosync does not order with the others. Shorter than the pause after a ring forms. */
const announceMs = [0, 40] as const;
/** Number of items that corosync accepts from its client before it has sent them. It refuses more. */
const outgoingLimit = 256;

export interface CorosyncSurroundings {
  readonly timeline: Timeline;
  readonly random: Random;
  readonly nodeId: number;
  readonly times: CorosyncTimes;
  readonly conf: CorosyncConf;
  /** Called when this process starts, stops or ends: rings may break or form. */
  readonly onChange: () => void;
  /** Called when there is something to send. */
  readonly onOutgoing: () => void;
}

/** The corosync process of one node. */
export class SimCorosync {
  readonly nodeId: number;
  /** `stopped`: by SIGSTOP. */
  state: 'down' | 'running' | 'stopped' = 'down';
  /** The host has been unplugged from the network for good, and another one may have its node id. */
  unplugged = false;
  /** It fragments its messages into large packets, because these have passed on all its links. */
  sendsLarge = false;
  ring: Ring | null = null;
  client: CorosyncClient | null = null;
  /** The group members that were last reported to the client. */
  groupView: readonly GroupMember[] = [];
  /** The nodes that came from another ring. CPG reports them as having left and joined, even if this node has not missed them. */
  readonly #mergedIds = new Set<number>();
  /** Pid of the client whose join has come back through the ring; null: none. */
  joinedPid: number | null = null;
  outgoing: Item[] = [];
  /** An event that will put `outgoing` in order is scheduled. */
  orderScheduled = false;
  readonly #world: CorosyncSurroundings;
  #conf: CorosyncConf;
  #listed: ReadonlySet<number>;
  #lastDeliveryMs = 0;
  /** Number of this process. Events that were scheduled for an earlier one do nothing. */
  #epoch = 0;
  /** Work that a stopped process does when it continues. */
  #held: (() => void)[] = [];
  /** In the order of the ring. */
  #late: Late[] = [];
  #isRingLogged = false;
  /** The node is a VM, so its agent watches the connection to the quorum device. */
  reportsDeviceConnection = false;
  /** When that connection last began or ended. */
  deviceConnectionMs = 0;
  #deviceConnections = 0;
  #isDeviceConnected = false;

  constructor(world: CorosyncSurroundings) {
    this.#world = world;
    this.nodeId = world.nodeId;
    this.#conf = world.conf;
    this.#listed = idsIn(world.conf);
  }

  // ---- its configuration ----

  get conf(): CorosyncConf {
    return this.#conf;
  }

  /** The configuration as the agent reads it. */
  get configuration(): ClusterConfiguration {
    const { nodeId: localNodeId, times } = this.#world;
    const { tokenMs, consensusMs, deviceTimeoutMs, deviceSyncTimeoutMs } = times;
    const { nodes, witnessIds, deviceVotes, quorumOptions, crypto } = this.#conf;
    return {
      localNodeId,
      clusterName: 'simulated',
      nodes,
      ...(witnessIds && { witnessIds }),
      expectedVotes: votesIn(this.#conf),
      deviceVotes,
      tokenMs,
      consensusMs,
      ...(deviceVotes > 0 && { deviceTimeoutMs, deviceSyncTimeoutMs }),
      quorumOptions,
      ...(crypto && { crypto }),
    };
  }

  /** Corosync talks to a node only if it lists that node, and itself. */
  lists(nodeId: number): boolean {
    return this.#listed.has(nodeId) && this.#listed.has(this.nodeId);
  }

  /** Changes this node's corosync.conf, and reloads it. The caller notifies the network. */
  configure(change: Partial<CorosyncConf>): void {
    this.#conf = { ...this.#conf, ...change };
    this.#listed = idsIn(this.#conf);
    if (this.state === 'down') return;
    this.#whenRunning(() => {
      this.#report({ type: 'configuration', configuration: this.configuration });
      this.announceQuorum();
    });
  }

  // ---- its connection to the quorum device ----

  setDeviceConnected(isConnected: boolean): void {
    if (isConnected === this.#isDeviceConnected) return;
    this.#isDeviceConnected = isConnected;
    if (isConnected) this.#deviceConnections++;
    this.deviceConnectionMs = this.#world.timeline.nowMs;
    if (this.reportsDeviceConnection && this.state !== 'down') this.#whenRunning(() => this.#reportDeviceConnection());
  }

  /** The device has dropped the connection, and corosync-qdevice makes a new one. */
  reconnectDevice(): void {
    const wasConnected = this.#isDeviceConnected;
    this.setDeviceConnected(false);
    this.setDeviceConnected(wasConnected);
  }

  #reportDeviceConnection(): void {
    if (!this.reportsDeviceConnection || this.#conf.deviceVotes === 0) return;
    this.#report({ type: 'device-connection', id: this.#isDeviceConnected ? `${this.#deviceConnections}` : null });
  }

  // ---- the process ----

  start(): void {
    if (this.state !== 'down') return;
    this.state = 'running';
    this.#world.onChange();
  }

  /** SIGKILL, or the node loses power. Everything in memory is lost. */
  kill(reason: string): void {
    if (this.state === 'down') return;
    const { client } = this;
    this.state = 'down';
    this.ring = null;
    this.client = null;
    this.groupView = [];
    this.joinedPid = null;
    this.outgoing = [];
    this.#held = [];
    this.#late = [];
    this.#epoch++;
    this.setDeviceConnected(false);
    client?.event({ type: 'disconnected', reason });
    this.#world.onChange();
  }

  /** SIGSTOP. */
  stop(): void {
    if (this.state !== 'running') return;
    this.state = 'stopped';
    this.#world.onChange();
  }

  /** SIGCONT. */
  advance(): void {
    if (this.state !== 'stopped') return;
    this.state = 'running';
    const held = this.#held;
    this.#held = [];
    for (const run of held) run();
    // It may deliver the client's recent messages back to it, before it notices that its ring is gone.
    if (this.ring?.whole === false && this.#world.random.chance(0.3))
      for (const item of this.outgoing.splice(0)) this.ring.cutShort(item, [this]);
    this.#world.onChange();
  }

  // ---- its client ----

  /** False: corosync does not answer now. */
  connect(client: CorosyncClient): boolean {
    if (this.state !== 'running') return false;
    this.client = client;
    this.groupView = [];
    this.#report({ type: 'configuration', configuration: this.configuration });
    // A fenced node resets itself as soon as it knows its id.
    if (this.client !== client) return true;
    this.#reportDeviceConnection();
    // The client learns of the ring either now or together with its own join. The real corosync does both.
    this.#isRingLogged = false;
    if (this.#world.random.chance(0.5)) this.#reportRing();
    this.#later(() => this.announceQuorum());
    this.#take({ type: 'join', nodeId: this.nodeId, pid: client.pid });
    return true;
  }

  /** The client closes its connection or dies. The other nodes learn of it through the ring. */
  disconnect(client: CorosyncClient): void {
    if (this.client !== client || this.state === 'down') return;
    this.client = null;
    this.groupView = [];
    // Some of the client's last messages were still in its own queue, and die with it.
    const own = this.outgoing.filter((item) => item.pid === client.pid);
    const kept = new Set(own.slice(0, this.#world.random.int(0, own.length)));
    this.outgoing = this.outgoing.filter((item) => item.pid !== client.pid || kept.has(item));
    const join = this.outgoing.findIndex((item) => item.type === 'join' && item.pid === client.pid);
    const isKnown = this.joinedPid === client.pid || join >= 0;
    if (isKnown) this.#take({ type: 'leave', nodeId: this.nodeId, pid: client.pid });
  }

  multicast(client: CorosyncClient, data: Uint8Array): SendResult {
    if (this.client !== client || this.state === 'down') return 'disconnected';
    if (this.outgoing.length >= outgoingLimit) return 'full';
    this.#take({ type: 'message', nodeId: this.nodeId, pid: client.pid, data });
    return 'sent';
  }

  #take(item: Item): void {
    this.outgoing.push(item);
    if (!this.orderScheduled) this.#world.onOutgoing();
  }

  // ---- its ring ----

  /** Delivers an item `skewMs` after it was ordered, but never before an earlier item of the same ring. */
  receive(item: Item, skewMs: number): void {
    if (this.state === 'down') return;
    const { timeline } = this.#world;
    const atMs = Math.max(timeline.nowMs + skewMs, this.#lastDeliveryMs);
    if (atMs <= timeline.nowMs && this.state === 'running') {
      this.#deliver(item);
      return;
    }
    this.#lastDeliveryMs = atMs;
    const late: Late = { item, delivered: false };
    this.#late.push(late);
    const epoch = this.#epoch;
    timeline.at(atMs, () => {
      if (this.#epoch === epoch) this.#whenRunning(() => this.#deliverLate(late));
    });
  }

  #deliverLate(late: Late): void {
    if (late.delivered) return;
    late.delivered = true;
    this.#late = this.#late.filter((other) => other !== late);
    this.#deliver(late.item);
  }

  #deliver(item: Item): void {
    const { client } = this;
    if (item.type === 'message') {
      // A client receives nothing from the group before its own join has come back.
      if (client !== null && this.joinedPid === client.pid) this.#report(item);
      return;
    }
    const { nodeId, pid } = item;
    const isOwn = nodeId === this.nodeId;
    if (isOwn && item.type === 'join' && client?.pid === pid) this.joinedPid = pid;
    if (isOwn && item.type === 'leave' && this.joinedPid === pid) this.joinedPid = null;
    if (client === null || this.joinedPid !== client.pid) return;
    this.#reportGroup();
    if (!this.#isRingLogged) this.#reportRing();
  }

  #reportRing(): void {
    const { ring } = this;
    if (ring === null) return;
    this.#isRingLogged = true;
    this.#report({ type: 'ring', ring: ring.id, members: ring.memberIds });
  }

  /** Reports to the client how the group has changed since the last report. */
  #reportGroup(): void {
    const members = this.ring?.group() ?? [];
    const has = (list: readonly GroupMember[], one: GroupMember): boolean =>
      list.some(({ nodeId, pid }) => nodeId === one.nodeId && pid === one.pid);
    const kept = this.groupView.filter((one) => has(members, one) && !this.#mergedIds.has(one.nodeId));
    this.#mergedIds.clear();
    const left = this.groupView.filter((one) => !has(kept, one));
    const joined = members.filter((one) => !has(kept, one));
    if (left.length === 0 && joined.length === 0) return;
    // CPG first reports who has left, in an event of its own.
    if (left.length > 0) this.#report({ type: 'group', members: kept, joined: [], left });
    if (joined.length > 0) this.#report({ type: 'group', members, joined, left: [] });
    this.groupView = members;
  }

  /** Delivers everything that the old ring has ordered, before a new one forms. */
  leaveRing(nextMembers: readonly SimCorosync[]): void {
    for (const late of this.#late) this.#deliverLate(late);
    for (const { nodeId, ring } of nextMembers) if (ring !== this.ring) this.#mergedIds.add(nodeId);
  }

  /** CPG reports the new ring before it delivers anything in it. The quorum service may do so earlier or later. */
  enter(ring: Ring): void {
    this.ring = ring;
    const quorum = (): void => this.announceQuorum();
    const group = (): void => {
      this.#reportRing();
      if (this.client !== null && this.joinedPid === this.client.pid) this.#reportGroup();
    };
    const [first, second] = this.#world.random.chance(0.5) ? [quorum, group] : [group, quorum];
    first();
    this.#later(() => {
      if (this.ring === ring) second();
    });
  }

  announceQuorum(): void {
    const { ring } = this;
    if (ring === null || ring.awaitsDevice) return;
    const quorate = ring.isQuorate(this);
    this.#report({ type: 'quorum', quorate, ring: ring.id, members: ring.memberIds });
  }

  #later(run: () => void): void {
    const epoch = this.#epoch;
    this.#world.timeline.after(this.#world.random.within(announceMs), () => {
      if (this.#epoch === epoch) this.#whenRunning(run);
    });
  }

  #whenRunning(run: () => void): void {
    if (this.state === 'running' && this.#held.length === 0) run();
    else this.#held.push(run);
  }

  #report(event: ClusterEvent): void {
    this.client?.event(event);
  }
}

function idsIn({ nodes }: CorosyncConf): ReadonlySet<number> {
  return new Set(nodes.map(({ nodeId }) => nodeId));
}

/** An item that was being sent when its ring broke. Only some members hold it. */
interface Tail {
  readonly item: Item;
  readonly heldBy: Set<SimCorosync>;
  readonly deliveredTo: Set<SimCorosync>;
}

/**
 * One totem membership. While the ring is whole, every member delivers the items of every member, in one order. When it
 * breaks, nothing more is ordered, and the items in flight reach only some members. Members that enter the next ring
 * together deliver the same of those items (extended virtual synchrony).
 */
export class Ring {
  readonly id: RingId;
  readonly members: readonly SimCorosync[];
  readonly memberIds: readonly number[];
  whole = true;
  /** Meaningful while the ring is not whole. */
  brokenMs = 0;
  /** Nothing is ordered before this time. */
  freeMs: number;
  /** The end of the last break that outlasted the token timeout. Real corosync gathers the same members in a new ring then. */
  regatheredMs = 0;
  /** The quorum device votes for this ring, or the members have not noticed yet that it no longer does. */
  hasDeviceVotes = false;
  /** The members that cannot reach the device. Votequorum counts its vote only on a node to which it was cast. */
  withoutDevice: readonly SimCorosync[] = [];
  /** Corosync does not report quorum in a new ring to its clients before the quorum device has decided. */
  awaitsDevice = false;
  readonly #tails: Tail[] = [];
  readonly #group = new Map<number, number>();

  constructor(seq: number, members: readonly SimCorosync[], freeMs: number) {
    this.members = members;
    this.memberIds = members.map((member) => member.nodeId).sort((a, b) => a - b);
    this.id = { nodeId: this.memberIds[0] ?? 0, seq };
    this.freeMs = freeMs;
    for (const { nodeId, joinedPid } of members) if (joinedPid !== null) this.#group.set(nodeId, joinedPid);
  }

  /** The agents that have joined by now, in the order of the ring. */
  group(): GroupMember[] {
    return [...this.#group].map(([nodeId, pid]) => ({ nodeId, pid })).sort((a, b) => a.nodeId - b.nodeId);
  }

  countsDevice(member: SimCorosync): boolean {
    return this.hasDeviceVotes && !this.withoutDevice.includes(member);
  }

  isQuorate(member: SimCorosync): boolean {
    return areQuorate(member.conf, this.memberIds, this.countsDevice(member));
  }

  order(item: Item, skewMs: () => number): void {
    this.#note(item);
    for (const member of this.members) member.receive(item, skewMs());
  }

  #note({ type, nodeId, pid }: Item): void {
    if (type === 'join') this.#group.set(nodeId, pid);
    else if (type === 'leave' && this.#group.get(nodeId) === pid) this.#group.delete(nodeId);
  }

  /** The ring breaks while this item is being sent. `heldBy` includes the sender. */
  cutShort(item: Item, heldBy: readonly SimCorosync[]): void {
    const tail: Tail = { item, heldBy: new Set(heldBy), deliveredTo: new Set() };
    this.#tails.push(tail);
    // A member that lacks an earlier item cannot deliver this one yet. A stopped one has it in a kernel buffer.
    for (const member of heldBy) {
      if (member.state !== 'running') continue;
      if (this.#tails.every((earlier) => earlier === tail || earlier.deliveredTo.has(member))) this.#give(tail, member);
    }
  }

  /** The links recover before any member has given up on the ring: everything is retransmitted. */
  heal(): void {
    for (const tail of this.#tails) for (const member of this.members) this.#give(tail, member);
    this.#tails.length = 0;
  }

  /**
   * These members enter the next ring together. An item that one of them holds is delivered by all of them. If none of
   * them holds an item, later items are delivered only if their sender is among these members.
   */
  recover(together: readonly SimCorosync[]): void {
    let gap = false;
    for (const tail of this.#tails) {
      const held = together.some((member) => tail.heldBy.has(member));
      const senderIsHere = together.some((member) => member.nodeId === tail.item.nodeId);
      if (!held) gap = true;
      else if (!gap || senderIsHere) for (const member of together) this.#give(tail, member);
    }
  }

  #give(tail: Tail, member: SimCorosync): void {
    if (tail.deliveredTo.has(member)) return;
    tail.deliveredTo.add(member);
    // Noted before it is delivered, because the member looks up the group here.
    this.#note(tail.item);
    member.receive(tail.item, 0);
  }
}
