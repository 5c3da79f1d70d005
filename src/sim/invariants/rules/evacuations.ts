/**
 * Checks how Holdfast treats degraded nodes, which are up but have lost their VM storage or network. It must never make
 * things worse. What the nodes can use is taken from the world, and not from their reports.
 */

import type { Entry } from '../../../core/protocol/messages.js';
import type { ServiceRecord } from '../../../core/state/cluster-state.js';
import { isFloatingIp, needsStorageAndNetwork, storageOf, storages } from '../../world/health.js';
import { areQuorate } from '../../world/network/corosync.js';
import type { Reset } from '../../world/options.js';
import type { World } from '../../world/world.js';
import { matesOf } from '../eligibility.js';
import type { Pleas } from '../excuses.js';
import { Spans } from '../spans.js';
import type { Verdict } from '../verdict.js';
import { breachAt, rulesInForce } from './placement.js';

/** Holdfast waits for 30 s, and the nodes report every ten seconds. */
const [soonestMs, noticedMs, freshMs] = [25_000, 60_000, 15_000];
/** A floating IP leaves once three polls have found no carrier, which takes ten seconds. That may be two after a sample. */
const soonestWithoutCarrierMs = 8_000;
/**
 * Storage counts as hung after 20 s, and the next report may come 10 s later. A shorter outage may never be reported.
 */
const reportedMs = 30_000;
/** A node's next report names a new resource among the victims of a known fault. */
const reportGapMs = 12_000;
/** holdfast-health(7): a network that is back is detected within 5 s, and reported within 2 s. The last sample may be 2 s old. */
const recoveryReportedMs = 9_000;

interface Move {
  readonly sid: string;
  readonly nodeId: number;
  readonly targetId: number;
  readonly mates: readonly string[];
  readonly isLive: boolean;
  /** The move as a clause. */
  readonly what: string;
  readonly pleas: Pleas;
}

export class EvacuationChecker {
  readonly #world: World;
  readonly #verdict: Verdict;
  /** By node and by storage or network, the last time at which a fault had lasted for `soonestMs`. */
  readonly #lastedMs = new Map<string, number>();
  /** The same, if the other nodes could know of the fault. */
  readonly #knownMs = new Map<string, number>();
  /** The targets that an operator has chosen, until the resources have come to rest again. */
  readonly #chosenIds = new Map<string, number>();
  /** A node watches only the storage and the networks that some resource needs. Also by sid, since when it exists. */
  readonly #needed: Spans<string>;
  /** By node id, when it was last seen paused. */
  readonly #pausedMs = new Map<number, number>();

  constructor(world: World, verdict: Verdict) {
    this.#world = world;
    this.#verdict = verdict;
    this.#needed = new Spans(world);
  }

  #violate(text: string, pleas: Pleas = {}): void {
    this.#verdict.alarm('harmful-rescue', text, pleas);
  }

  /** Call this every two seconds. */
  sample(): void {
    for (const { nodeId, isPaused } of this.#world.nodes) if (isPaused) this.#pausedMs.set(nodeId, this.#world.nowMs);
    const needs = Object.keys(this.#world.state.services).flatMap(needsOf);
    for (const name of [...storages, 'uplink', 'carrier']) this.#needed.note(name, needs.includes(name));
    for (const sid of Object.keys(this.#world.state.services)) this.#needed.note(sid, true);
    for (const { nodeId } of this.#world.nodes) {
      if (this.#world.supplies.withoutCarrierMs(nodeId) >= soonestWithoutCarrierMs)
        this.#lastedMs.set(`${nodeId} carrier`, this.#world.nowMs);
      for (const [name, forMs] of this.#outages(nodeId)) {
        if (forMs < soonestMs) continue;
        this.#lastedMs.set(`${nodeId} ${name}`, this.#world.nowMs);
        const isKnown = name === 'uplink' ? !this.#seemsWell(nodeId, name) : forMs > reportedMs;
        if (isKnown) this.#knownMs.set(`${nodeId} ${name}`, this.#world.nowMs);
      }
    }
  }

  /**
   * @param before the resource before the entry
   * @param isStale a later view commits the entry, perhaps after minutes without a quorum
   */
  committed({ command }: Entry, before: ServiceRecord | undefined, isStale: boolean): void {
    const { state } = this.#world;
    if (command.type !== 'service-state' || before === undefined) return;
    const { sid, targetId, nodeId, state: next } = command;
    if (before.order !== null && before.order.nodeId === targetId) this.#chosenIds.set(sid, targetId);
    else this.#chosenIds.delete(sid);
    if (targetId === null || nodeId === null || (next !== 'migrate' && next !== 'relocate')) return;
    const what = `${sid} leaves node ${nodeId} for node ${targetId}`;
    const mates = matesOf(sid, rulesInForce(state));
    const pleas = { 'stale-move': isStale };
    const move = { sid, nodeId, targetId, mates, what, pleas, isLive: command.memo.rescue !== 'kill' };
    if (command.memo.rescue === undefined) {
      // If it is there already, an operator has migrated it, and the entry only records that.
      const isThere = this.#world.where(sid).some((each) => each.nodeId === targetId);
      if (!isThere) this.#checkTarget(move);
      return;
    }
    this.#verdict.exercised.add('harmful-rescue');
    this.#checkHealth(move);
    const isCutOff = [sid, ...mates].some(isFloatingIp) && this.#age(this.#lastedMs, nodeId, 'carrier') < noticedMs;
    if (before.rescue !== undefined && !isCutOff)
      this.#violate(`${what}, and had to leave another node within the last hour`);
    const moving = Object.values(state.services).filter(
      (each) => each.rescue !== undefined && (each.state === 'migrate' || each.state === 'relocate'),
    );
    const others = moving.filter((each) => each.sid !== sid && !mates.includes(each.sid));
    if (others.length >= state.options.maxWorkers) this.#violate(`${what}, while ${others.length} others are moving`);
  }

  /** No move may target a node that has long been without storage or a network. An operator is only warned of the latter. */
  #checkTarget({ sid, nodeId, targetId, mates, what, pleas }: Move): void {
    const { services } = this.#world.state;
    const isChosen = [sid, ...mates].some(
      (each) => (services[each]?.order?.nodeId ?? this.#chosenIds.get(each)) === targetId,
    );
    // A move that cannot be put off rests on the last reports, in which its own node may still have no network.
    const seemsLost = (name: string): boolean =>
      this.#age(this.#lastedMs, nodeId, name) < recoveryReportedMs && this.#mustLeave([sid, ...mates], nodeId);
    for (const name of this.#longLost(sid, targetId)) {
      if (isChosen && isNetwork(name)) continue;
      // What is down anyway loses nothing on a node that may not know yet.
      if (this.#world.where(sid).length === 0 && !this.#mustKnow(sid, targetId, name)) continue;
      this.#violate(`${what}, which has no ${name}`, {
        ...pleas,
        'storage-not-mounted': this.#isProvided(sid, targetId, name),
        'no-network-anywhere': isNetwork(name) && (this.#outages(nodeId).has(name) || seemsLost(name)),
        'mute-switch': this.#seemsWell(targetId, name),
      });
    }
  }

  /** True if the node is in maintenance or going down, or a strict rule bans one of these resources from it. */
  #mustLeave(sids: readonly string[], nodeId: number): boolean {
    const { state } = this.#world;
    if (state.nodes[nodeId]?.maintenance === true || this.#world.node(nodeId).agent?.stopRequest != null) return true;
    const rules = rulesInForce(state);
    return sids.some((sid) => breachAt(state, rules, sid, nodeId) !== null);
  }

  /** True if the node has watched that storage or network for long enough, and has reported since the resource was added. */
  #mustKnow(sid: string, nodeId: number, name: string): boolean {
    // No time has passed for a paused node.
    const hasWatched = (id: number): boolean =>
      this.#world.nowMs - Math.max(this.#world.node(id).agentSinceMs, this.#pausedMs.get(id) ?? 0) >= noticedMs;
    // A network that every node may have lost prevents no start, so another member must have had the time to find it.
    const members = this.#world.node(nodeId).corosync.ring?.members ?? [];
    const isCompared = !isNetwork(name) || members.some((each) => each.nodeId !== nodeId && hasWatched(each.nodeId));
    return (
      hasWatched(nodeId) &&
      isCompared &&
      this.#needed.hasHeld(name, noticedMs) &&
      this.#needed.hasHeld(sid, reportGapMs)
    );
  }

  /** True if it is storage, and the VM depends on a resource that might mount it and does not run on that node yet. */
  #isProvided(sid: string, nodeId: number, name: string): boolean {
    const { requires = [], after = [] } = this.#world.state.services[sid] ?? {};
    const mayProvide = (other: string): boolean =>
      !needsStorageAndNetwork(other) && !this.#world.node(nodeId).running.has(other);
    return !isNetwork(name) && [...requires, ...after].some(mayProvide);
  }

  /** Returns what the resource needs and the node has lacked for so long that the others must know. */
  #longLost(sid: string, nodeId: number): string[] {
    const outages = this.#outages(nodeId);
    return needsOf(sid).filter((name) => (outages.get(name) ?? 0) >= noticedMs);
  }

  /** Compares the move with what its two nodes can use. */
  #checkHealth({ sid, nodeId, targetId, mates, what, pleas, isLive }: Move): void {
    const needs = needsOf(sid);
    const here = this.#outages(nodeId);
    const there = this.#longLost(sid, targetId);
    const lost = needs.filter((name) => here.has(name));
    const isUnseen = (names: readonly string[]): Pleas => ({
      ...pleas,
      'mute-switch': names.some((name) => this.#seemsWell(targetId, name)),
      'storage-not-mounted': names.every((name) => this.#isProvided(sid, targetId, name)),
    });
    if (lost.length > 0 && lost.every((name) => there.includes(name)))
      this.#violate(`${what}, which has lost the same`, isUnseen(lost));
    for (const name of there)
      if (!lost.includes(name)) this.#violate(`${what}, which has no ${name}`, isUnseen([name]));
    // The nodes that are last to report the end of an outage only seem to be degraded.
    const over = needs.filter((name) => !here.has(name) && this.#age(this.#lastedMs, nodeId, name) < noticedMs);
    const isBack = (name: string): boolean =>
      !this.#outages(targetId).has(name) && this.#age(this.#knownMs, targetId, name) < freshMs;
    const isStale = over.length > 0 && over.every(isBack);
    // A colocated resource may be the reason to move.
    if (isStale && lost.length === 0 && mates.length === 0)
      this.#violate(`${what}, where ${over[0]} has only just come back, too`, pleas);
    const supplies = [sid, ...mates].flatMap((each) => [storageOf(each), 'uplink', ...needsOf(each)]);
    const hasFault = supplies.some((name) => this.#age(this.#lastedMs, nodeId, name) < noticedMs);
    if (!hasFault) this.#violate(`${what}, where nothing was wrong`, pleas);
    if (isLive && this.#hangsMs(nodeId, sid) >= noticedMs) {
      this.#violate(`${what} live, although its storage hangs`, pleas);
    }
  }

  /** A node may be reset for a resource that it cannot stop, but not if that costs the others their quorum. */
  noteReset({ nodeId, node, why, forSid }: Reset): void {
    if (forSid === null) return;
    const others = this.#world.nodes.filter((each) => each.nodeId !== nodeId && each.up);
    const [first] = others;
    const ids = others.map((each) => each.nodeId);
    const hasVote = this.#world.quorumDevice.mayVoteFor(others.map(({ corosync }) => corosync));
    if (first !== undefined && areQuorate(first.corosync.conf, ids, hasVote)) return;
    const isCounted = others.every(({ corosync }) => corosync.ring?.countsDevice(corosync));
    this.#violate(`${node} is reset (${why}), and the others have no quorum without it`, {
      'device-loss-unseen': first !== undefined && isCounted && areQuorate(first.corosync.conf, ids, true),
    });
  }

  /** Returns how long the node has been without each storage or network that it lacks, milliseconds. */
  #outages(nodeId: number): ReadonlyMap<string, number> {
    const { supplies, nowMs } = this.#world;
    const all = [
      ...storages.map((name) => [name, supplies.storage(nodeId, name).badSinceMs] as const),
      ['uplink', supplies.uplink(nodeId).badSinceMs] as const,
      ['carrier', supplies.carrier(nodeId).badSinceMs] as const,
    ];
    return new Map(all.flatMap(([name, sinceMs]) => (sinceMs === null ? [] : [[name, nowMs - sinceMs] as const])));
  }

  /** Only two nodes that hear each other can prove that the switch forwards nothing for a third one. */
  #seemsWell(targetId: number, name: string): boolean {
    const { supplies, nowMs } = this.#world;
    const { state, sinceMs, badSinceMs } = supplies.uplink(targetId);
    // A cable that is pulled from a mute port needs the usual time to be noticed.
    const wasMute = state === 'unplugged' && badSinceMs !== sinceMs && nowMs - sinceMs < noticedMs;
    if (name !== 'uplink' || !(state === 'mute' || wasMute)) return false;
    const members = this.#world.node(targetId).corosync.ring?.members ?? [];
    const isHeard = ({ nodeId }: { readonly nodeId: number }): boolean =>
      supplies.uplink(nodeId).state === 'works' && this.#world.node(nodeId).agent !== null;
    return members.filter(isHeard).length < 2;
  }

  #age(timesMs: ReadonlyMap<string, number>, nodeId: number, name: string): number {
    return this.#world.nowMs - (timesMs.get(`${nodeId} ${name}`) ?? Number.NEGATIVE_INFINITY);
  }

  #hangsMs(nodeId: number, sid: string): number {
    if (!needsStorageAndNetwork(sid)) return 0;
    const { state, sinceMs } = this.#world.supplies.storage(nodeId, storageOf(sid));
    return state === 'hangs' || state === 'sticks' ? this.#world.nowMs - sinceMs : 0;
  }
}

function needsOf(sid: string): string[] {
  if (isFloatingIp(sid)) return ['carrier'];
  return needsStorageAndNetwork(sid) ? [storageOf(sid), 'uplink'] : [];
}

function isNetwork(name: string): boolean {
  return name === 'uplink' || name === 'carrier';
}
