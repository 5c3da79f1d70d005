/** The links between nodes, the rings that totem forms over them, and the quorum device that votes for one ring. */

import type { NetworkOptions } from '../options.js';
import type { Random, Range, SimEvent, Timeline } from '../time.js';
import { type CorosyncTimes, Ring, type SimCorosync } from './corosync.js';

/** The members of a new ring synchronise for this long, milliseconds, before the ring orders anything. */
const syncMs = 50;
/** Time until two rings notice that they reach each other again, milliseconds. */
const mergeMs = [100, 600] as const;
/** A loss is noticed after token + consensus and this, milliseconds. */
const lossJitterMs = [0, 300] as const;
/**
 * While links are not transitive or a node loses packets, a ring lasts for `standMs` milliseconds, and then there is
 * none for `silentMs`. The real corosync does the same, though with different times in each run: it delivers in 0 to 35
 * % of the time, for 0.5 to 9 s, and is silent for 4 to 100 s (measured).
 */
const standMs = [500, 9_000] as const;
const silentMs = [4_000, 40_000] as const;
/** Corosync tolerates a loss of 10 % of the packets, but usually not of 20 % (measured). */
const bearableLoss = 0.15;
/** The MTU of all NICs, and the size that passes where large packets are lost. */
export const mtuBytes = 9_000;
const smallBytes = 1_500;
/** Chance that a sender's queued items were in flight when its ring broke. Otherwise it sends them in the next ring. */
const cutShortRate = 0.5;

export interface NetworkSurroundings {
  readonly timeline: Timeline;
  readonly random: Random;
  readonly times: CorosyncTimes;
  /** Called when the reachability between nodes may have changed. */
  readonly onReach: () => void;
}

export class SimNetwork {
  readonly options: { -readonly [Key in keyof NetworkOptions]: NetworkOptions[Key] };
  readonly corosyncs: SimCorosync[] = [];
  readonly #world: NetworkSurroundings;
  /** `from/to` of each broken link. */
  readonly #cuts = new Set<string>();
  #ringSeq = 0;
  /** The share of packets that a node loses, in each direction. */
  readonly #losses = new Map<number, number>();
  /** The nodes whose links lose large packets. */
  readonly #narrow = new Set<number>();
  /** When a node was last added to them. */
  narrowedMs = Number.NEGATIVE_INFINITY;
  /** Since when a corosync has been down. */
  readonly #downMs = new Map<SimCorosync, number>();
  /** Set while rings do not settle. */
  #flap: SimEvent | null = null;
  #stands = false;

  constructor(world: NetworkSurroundings, options: NetworkOptions) {
    this.#world = world;
    this.options = { ...options };
  }

  add(corosync: SimCorosync): void {
    this.corosyncs.push(corosync);
  }

  // ---- links ----

  /** Call `changed` when all links are set. */
  setLink(from: number, to: number, works: boolean): void {
    if (from === to) return;
    if (works) this.#cuts.delete(`${from}/${to}`);
    else this.#cuts.add(`${from}/${to}`);
  }

  isLinked(from: number, to: number): boolean {
    return this.#cuts.size === 0 || !this.#cuts.has(`${from}/${to}`);
  }

  /** Makes a node lose this share of all packets that it sends or receives, 0 to 1. Call `changed` afterwards. */
  setLoss(nodeId: number, rate: number): void {
    if (rate === 0) this.#losses.delete(nodeId);
    else this.#losses.set(nodeId, rate);
  }

  lossOf(nodeId: number): number {
    return this.#losses.get(nodeId) ?? 0;
  }

  /**
   * Makes all links of a node lose large packets, or lets them pass again; null: the links of all nodes. Call `changed`
   * afterwards.
   *
   * Corosync knows that large packets have passed, and keeps sending them. So it forms no stable ring until one
   * corosync has been away and comes back.
   */
  setNarrow(nodeId: number | null, isNarrow: boolean): void {
    if (isNarrow && this.#narrow.size === 0) {
      for (const corosync of this.corosyncs) corosync.sendsLarge = corosync.state !== 'down';
    }
    for (const id of nodeId === null ? this.corosyncs.map((corosync) => corosync.nodeId) : [nodeId]) {
      if (isNarrow) this.#narrow.add(id);
      else this.#narrow.delete(id);
    }
    if (isNarrow) this.narrowedMs = this.#world.timeline.nowMs;
  }

  isNarrow(a: number, b: number): boolean {
    return this.#narrow.has(a) || this.#narrow.has(b);
  }

  /** Decides whether one datagram arrives. */
  passes(from: number, to: number, bytes = 0): boolean {
    if (!this.isLinked(from, to) || (bytes > smallBytes && this.isNarrow(from, to))) return false;
    if (this.#losses.size === 0) return true;
    const { random } = this.#world;
    return !random.chance(this.lossOf(from)) && !random.chance(this.lossOf(to));
  }

  /** True if the two can be in one ring: both run, list each other in corosync.conf, and are linked both ways. */
  reaches(a: SimCorosync, b: SimCorosync): boolean {
    if (a.state !== 'running' || b.state !== 'running') return false;
    if (a === b) return true;
    if (a.unplugged || b.unplugged) return false;
    const areLinked = this.isLinked(a.nodeId, b.nodeId) && this.isLinked(b.nodeId, a.nodeId);
    return areLinked && a.lists(b.nodeId) && b.lists(a.nodeId);
  }

  // ---- rings ----

  /** Call this whenever links, processes or nodelists have changed. */
  changed(): void {
    const { timeline, random, times, onReach } = this.#world;
    this.#noteStarts();
    for (const ring of this.rings()) this.#check(ring);
    timeline.after(random.within(mergeMs), () => this.#reform());
    timeline.after(times.tokenMs + times.consensusMs + random.within(lossJitterMs), () => this.#reform());
    onReach();
  }

  /** A corosync begins with small packets, and so do all others that have noticed its absence, which takes half a token. */
  #noteStarts(): void {
    const { timeline, times } = this.#world;
    for (const corosync of this.corosyncs) {
      const sinceMs = this.#downMs.get(corosync);
      if (corosync.state === 'down') this.#downMs.set(corosync, sinceMs ?? timeline.nowMs);
      if (corosync.state !== 'running' || sinceMs === undefined) continue;
      this.#downMs.delete(corosync);
      const isNoticed = timeline.nowMs - sinceMs >= times.tokenMs / 2;
      for (const other of this.corosyncs) {
        if (other === corosync || (isNoticed && this.reaches(corosync, other))) other.sendsLarge = false;
      }
    }
  }

  rings(): Set<Ring> {
    return new Set(this.corosyncs.flatMap(({ ring }) => ring ?? []));
  }

  #check(ring: Ring): void {
    const whole =
      !this.#isSilent(ring) &&
      ring.members.every((a) => a.ring === ring && ring.members.every((b) => this.reaches(a, b)));
    if (ring.whole === whole) return;
    ring.whole = whole;
    const { timeline, times } = this.#world;
    if (whole) {
      if (timeline.nowMs - ring.brokenMs > times.tokenMs) ring.regatheredMs = timeline.nowMs;
      ring.heal();
      for (const member of ring.members) this.outgoing(member);
    } else {
      ring.brokenMs = timeline.nowMs;
      this.#break(ring);
    }
  }

  /** True while there can be no ring, because one of the members, or a node that they reach, has a bad link. */
  #isSilent(ring: Ring): boolean {
    return !this.#stands && ring.members.some((member) => this.#hasFault(member));
  }

  /**
   * Corosync expects that a node reaches all others or none. A ring cannot settle if two nodes that both reach this one
   * do not reach each other, or if one of them loses too many packets.
   */
  #hasFault(corosync: SimCorosync): boolean {
    const reachableIds = this.#reachableFrom(corosync);
    if (reachableIds.length < 2) return false;
    return (
      reachableIds.some(({ nodeId }) => this.lossOf(nodeId) > bearableLoss) ||
      this.#losesLarge(reachableIds) ||
      reachableIds.some((a) => reachableIds.some((b) => !this.reaches(a, b)))
    );
  }

  #losesLarge(members: readonly SimCorosync[]): boolean {
    if (this.#narrow.size === 0) return false;
    return members.some((a) => a.sendsLarge && members.some((b) => a !== b && this.isNarrow(a.nodeId, b.nodeId)));
  }

  /** All nodes that this one reaches, directly or through others. */
  #reachableFrom(corosync: SimCorosync): SimCorosync[] {
    const found = [corosync];
    for (const one of found) {
      for (const other of this.corosyncs) if (this.reaches(one, other) && !found.includes(other)) found.push(other);
    }
    return found;
  }

  /** Items that are being sent at this moment reach a random part of the members that their sender still reaches. */
  #break(ring: Ring): void {
    const { random } = this.#world;
    for (const sender of ring.members) {
      if (sender.state !== 'running' || sender.ring !== ring || sender.outgoing.length === 0) continue;
      if (!random.chance(cutShortRate)) continue;
      const items = sender.outgoing.splice(0, random.int(1, sender.outgoing.length));
      for (const item of items) {
        const heldBy = ring.members.filter((member) => member === sender || this.#mayGet(sender, member, ring));
        ring.cutShort(item, heldBy);
      }
    }
  }

  #mayGet(sender: SimCorosync, member: SimCorosync, ring: Ring): boolean {
    const alive = member.state !== 'down' && member.ring === ring;
    return (
      alive &&
      (this.isLinked(sender.nodeId, member.nodeId) || this.#world.random.chance(0.3)) &&
      this.#world.random.chance(0.8)
    );
  }

  #reform(): void {
    const groups = this.#groups();
    for (const group of groups) {
      const [first] = group;
      const ring = first?.ring ?? null;
      const same =
        ring !== null && ring.members.length === group.length && group.every((member) => member.ring === ring);
      if (!same && !group.some((member) => this.#waitsForToken(member.ring))) this.#form(group);
    }
  }

  /** True while the ring is broken, but no member can have noticed. */
  #waitsForToken(ring: Ring | null): boolean {
    const { timeline, times } = this.#world;
    return ring !== null && !ring.whole && timeline.nowMs - ring.brokenMs < times.tokenMs + times.consensusMs;
  }

  /**
   * Groups in which every node reaches every other. Where rings do not settle, the groups are random, and there are
   * none for most of the time.
   */
  #groups(): SimCorosync[][] {
    const { timeline, random } = this.#world;
    let order = this.corosyncs.filter(({ state }) => state === 'running');
    if (order.some((corosync) => this.#hasFault(corosync))) {
      this.#flap ??= timeline.after(random.within(this.#stands ? standMs : silentMs), () => {
        this.#flap = null;
        this.#stands = !this.#stands;
        for (const ring of this.rings()) this.#check(ring);
        this.#reform();
      });
      if (!this.#stands) order = order.filter((corosync) => !this.#hasFault(corosync));
      shuffle(order, random);
    }
    const groups: SimCorosync[][] = [];
    for (const corosync of order) {
      const group = groups.find((members) => members.every((member) => this.reaches(member, corosync)));
      if (group === undefined) groups.push([corosync]);
      else group.push(corosync);
    }
    return groups;
  }

  #form(members: readonly SimCorosync[]): void {
    const { timeline } = this.#world;
    for (const old of new Set(members.flatMap(({ ring }) => ring ?? []))) {
      old.recover(members.filter((member) => member.ring === old));
      if (old.whole) old.brokenMs = timeline.nowMs;
      old.whole = false;
    }
    // The new ring starts with the group of the old one, which is known only when everything was delivered.
    for (const member of members) member.leaveRing(members);
    const freeMs = timeline.nowMs + syncMs;
    const ring = new Ring(++this.#ringSeq * 4, members, freeMs);
    ring.awaitsDevice = members.some(({ conf }) => conf.deviceVotes > 0);
    for (const member of members) member.enter(ring);
    for (const member of members) this.outgoing(member);
    this.#world.onReach();
  }

  /** Call this when a member has something to send. */
  outgoing(corosync: SimCorosync): void {
    const { timeline, random } = this.#world;
    const { ring } = corosync;
    if (corosync.orderScheduled || corosync.outgoing.length === 0) return;
    if (ring === null || !ring.whole || corosync.state !== 'running') return;
    corosync.orderScheduled = true;
    const atMs = Math.max(timeline.nowMs, ring.freeMs) + random.within(this.options.orderMs);
    timeline.at(atMs, () => this.#order(corosync, ring));
  }

  #order(corosync: SimCorosync, ring: Ring): void {
    corosync.orderScheduled = false;
    if (corosync.ring !== ring || !ring.whole) {
      this.outgoing(corosync);
      return;
    }
    const items = corosync.outgoing;
    corosync.outgoing = [];
    const { skewMs } = this.options;
    const { random } = this.#world;
    const skew = skewMs[1] === 0 ? (): number => 0 : (): number => random.within(skewMs);
    for (const item of items) ring.order(item, skew);
  }
}

function shuffle<T>(list: T[], random: Random): void {
  for (let i = list.length - 1; i > 0; i--) {
    const j = random.int(0, i);
    const [a, b] = [list[i], list[j]];
    if (a !== undefined && b !== undefined) [list[i], list[j]] = [b, a];
  }
}

export interface DeviceSurroundings {
  readonly timeline: Timeline;
  readonly random: Random;
  readonly times: CorosyncTimes;
  /** Time that the device needs to decide. */
  readonly decideMs: Range;
  readonly rings: () => Iterable<Ring>;
  /** Called when the nodes that reach the device may have changed. */
  readonly onReach: () => void;
  /** Called when a ring has gained or lost the votes. */
  readonly onVotes: () => void;
}

/**
 * A quorum device with the ffsplit algorithm, for the nodes whose corosync.conf gives it votes. It votes for one ring:
 * the one with the most nodes that reach the device, or the one with the lowest node id among several such rings. The
 * ring that had its votes before may keep counting them for a while, so two rings can be quorate at once.
 */
export class SimQuorumDevice {
  up = true;
  /** Nodes that cannot reach it. */
  readonly #cutOff = new Set<number>();
  readonly #takingBack = new Set<Ring>();
  readonly #world: DeviceSurroundings;
  #generation = 0;

  constructor(world: DeviceSurroundings) {
    this.#world = world;
  }

  setUp(up: boolean): void {
    this.up = up;
    this.#world.onReach();
  }

  setReach(nodeId: number, works: boolean): void {
    if (works) this.#cutOff.delete(nodeId);
    else this.#cutOff.add(nodeId);
    this.#world.onReach();
  }

  /** Clears all faults of the device. */
  putRight(): void {
    this.#cutOff.clear();
    this.setUp(true);
  }

  /** True if the device could vote for a ring of these nodes. */
  mayVoteFor(nodes: readonly SimCorosync[]): boolean {
    return this.up && nodes.some((node) => this.#isReachedBy(node));
  }

  /** True if the device votes for the ring of this node, or is about to. */
  votesFor(node: SimCorosync): boolean {
    const isRival = (ring: Ring): boolean => ring.hasDeviceVotes && !ring.members.includes(node);
    return this.mayVoteFor([node]) && ![...this.#world.rings()].some(isRival);
  }

  #isReachedBy({ nodeId, conf, unplugged }: SimCorosync): boolean {
    return conf.deviceVotes > 0 && !unplugged && !this.#cutOff.has(nodeId);
  }

  /** Call this when rings have changed, or the nodes that reach the device. */
  reconsider(): void {
    const generation = ++this.#generation;
    const { timeline, random, decideMs } = this.#world;
    const rings = [...this.#world.rings()];
    for (const member of rings.flatMap(({ members }) => members))
      member.setDeviceConnected(member.state !== 'down' && this.mayVoteFor([member]));
    const best = this.#best();
    for (const ring of rings) if (ring !== best && ring.hasDeviceVotes) this.#takeBack(ring);
    if (!rings.some((ring) => ring.awaitsDevice) && (best === undefined || this.#isAnnounced(best))) return;
    timeline.after(random.within(decideMs), () => {
      if (this.#generation === generation) this.#decide(best);
    });
  }

  #takeBack(ring: Ring): void {
    if (this.#takingBack.has(ring)) return;
    this.#takingBack.add(ring);
    const { timeline, random, times } = this.#world;
    // Votequorum may keep counting the votes for a while after the device has withdrawn them.
    timeline.after(random.within([0, times.deviceTimeoutMs + times.deviceSyncTimeoutMs]), () => {
      this.#takingBack.delete(ring);
      if (this.#best() !== ring) this.#announce(ring, false);
    });
  }

  #decide(best: Ring | undefined): void {
    for (const ring of this.#world.rings()) {
      const isAsked = ring.awaitsDevice || (ring === best && !this.#isAnnounced(ring));
      ring.awaitsDevice = false;
      if (isAsked) this.#announce(ring, ring === best);
    }
  }

  /** True if exactly those members count the vote that reach the device. */
  #isAnnounced({ hasDeviceVotes, members, withoutDevice }: Ring): boolean {
    return hasDeviceVotes && members.every((member) => withoutDevice.includes(member) !== this.#isReachedBy(member));
  }

  #announce(ring: Ring, hasVotes: boolean): void {
    ring.hasDeviceVotes = hasVotes;
    ring.withoutDevice = ring.members.filter((member) => !this.#isReachedBy(member));
    for (const member of ring.members) if (member.ring === ring) member.announceQuorum();
    this.#world.onVotes();
  }

  #best(): Ring | undefined {
    const reach = (ring: Ring): number => ring.members.filter((member) => this.#isReachedBy(member)).length;
    const whole = [...this.#world.rings()].filter((ring) => this.up && ring.whole && reach(ring) > 0);
    return whole.sort((a, b) => reach(b) - reach(a) || a.id.nodeId - b.id.nodeId)[0];
  }
}
