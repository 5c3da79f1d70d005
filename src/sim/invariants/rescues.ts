/**
 * Judges how Holdfast treats nodes that live but have lost the storage or the network of their guests. It must never make things
 * worse. What the nodes can use is taken from the world, and not from their reports.
 */

import type { Entry } from '../../core/log/messages.js';
import type { ClusterState, ServiceRecord } from '../../core/state/cluster-state.js';
import { areQuorate } from '../world/corosync.js';
import type { Reset } from '../world/options.js';
import { needsSupplies, storageOf, storages } from '../world/supplies.js';
import type { World } from '../world/world.js';
import { breachAt, rulesInForce } from './placement.js';

/** Holdfast waits for 30 s, and the nodes report every ten seconds. */
const [soonestMs, noticedMs, freshMs] = [25_000, 60_000, 15_000];
/** Storage counts as silent after 20 s, and the next report may come 10 s later. A shorter outage may never be reported. */
const reportedMs = 30_000;

interface Move {
  readonly sid: string;
  readonly nodeId: number;
  readonly targetId: number;
  readonly mates: readonly string[];
  readonly isLive: boolean;
  /** The move as a clause. */
  readonly what: string;
}

export class RescueJudge {
  readonly #world: World;
  readonly #violate: (text: string) => void;
  /** By node and supply, the last time at which a trouble had lasted for `soonestMs`. */
  readonly #lastedMs = new Map<string, number>();
  /** The same, if the other nodes could know of the trouble. */
  readonly #knownMs = new Map<string, number>();

  constructor(world: World, violate: (text: string) => void) {
    this.#world = world;
    this.#violate = violate;
  }

  /** Call this every two seconds. */
  look(): void {
    for (const { nodeId } of this.#world.nodes) {
      for (const [name, forMs] of this.#troubles(nodeId)) {
        if (forMs < soonestMs) continue;
        this.#lastedMs.set(`${nodeId} ${name}`, this.#world.nowMs);
        const isKnown = name === 'uplink' ? !this.#seemsWell(nodeId, name) : forMs > reportedMs;
        if (isKnown) this.#knownMs.set(`${nodeId} ${name}`, this.#world.nowMs);
      }
    }
  }

  /** @param before the service before the entry */
  committed({ command, epoch }: Entry, before: ServiceRecord | undefined, state: ClusterState): void {
    if (command.type !== 'service-state' || before === undefined) return;
    const { sid, targetId, nodeId, state: next } = command;
    if (targetId === null || nodeId === null || (next !== 'migrate' && next !== 'relocate')) return;
    const what = `${sid} leaves node ${nodeId} for node ${targetId}`;
    const mates = matesOf(sid, state);
    // A later view may commit the decision after minutes without a quorum. The world of now says nothing about it.
    const isRecent = this.#world.nodes.some(({ agent }) => agent?.node.cluster?.replica.view?.epoch === epoch);
    const move = { sid, nodeId, targetId, mates, what, isLive: command.memo.rescue !== 'kill' };
    if (command.memo.rescue === undefined) {
      if (isRecent && mates.length === 0 && this.#couldStay(before, state)) this.#judgeTarget(move);
      return;
    }
    if (isRecent) this.#judgeSupplies(move);
    if (before.rescue !== undefined) this.#violate(`${what}, and had to leave another node within the last hour`);
    const moving = Object.values(state.services).filter(
      (each) => each.rescue !== undefined && (each.state === 'migrate' || each.state === 'relocate'),
    );
    const others = moving.filter((each) => each.sid !== sid && !mates.includes(each.sid));
    if (others.length >= state.options.maxWorkers) this.#violate(`${what}, while ${others.length} others are moving`);
  }

  /** True if the service runs, and neither a user, nor a strict rule, nor the end of its node makes it leave. */
  #couldStay({ sid, nodeId, running, order }: ServiceRecord, state: ClusterState): boolean {
    if (!running || order !== null || nodeId === null || state.nodes[nodeId]?.maintenance !== false) return false;
    const mayBeReset = Object.values(state.services).some((each) => each.nodeId === nodeId && each.stopFailed);
    const goesOn = this.#world.node(nodeId).agent?.node.shutdown === null && !mayBeReset;
    return goesOn && breachAt(state, rulesInForce(state), sid, nodeId) === null;
  }

  /** A failback or a balancing move can wait, so it must not lead to a node that has long been without a supply. */
  #judgeTarget({ sid, nodeId, targetId, what }: Move): void {
    // A network that no node has is no reason to avoid one.
    const hasOwnNetwork = this.#world.supplies.uplink(nodeId).state === 'works';
    const [lost] = this.#longLost(sid, targetId).filter((name) => name !== 'uplink' || hasOwnNetwork);
    if (lost !== undefined) this.#violate(`${what}, which has no ${lost}, although it could stay`);
  }

  /** Returns what the service needs and the node has lacked for so long that the others must know. */
  #longLost(sid: string, nodeId: number): string[] {
    const troubles = this.#troubles(nodeId);
    return needsOf(sid).filter((name) => (troubles.get(name) ?? 0) >= noticedMs && !this.#seemsWell(nodeId, name));
  }

  /** Compares the move with what its two nodes can use. */
  #judgeSupplies({ sid, nodeId, targetId, mates, what, isLive }: Move): void {
    const needs = needsOf(sid);
    const here = this.#troubles(nodeId);
    const there = this.#longLost(sid, targetId);
    const lost = needs.filter((name) => here.has(name));
    if (lost.length > 0 && lost.every((name) => there.includes(name)))
      this.#violate(`${what}, which has lost the same`);
    const worse = there.find((name) => !lost.includes(name));
    if (worse !== undefined) this.#violate(`${what}, which has no ${worse}`);
    // The nodes that report the end of an outage last only seem to be useless.
    const over = needs.filter((name) => !here.has(name) && this.#age(this.#lastedMs, nodeId, name) < noticedMs);
    const isBack = (name: string): boolean =>
      !this.#troubles(targetId).has(name) && this.#age(this.#knownMs, targetId, name) < freshMs;
    const isOldNews = over.length > 0 && over.every(isBack);
    // A mate may be the reason to move.
    if (isOldNews && lost.length === 0 && mates.length === 0)
      this.#violate(`${what}, where ${over[0]} has only just come back, too`);
    const supplies = [sid, ...mates].flatMap((each) => [storageOf(each), 'uplink']);
    const isTroubled = supplies.some((name) => this.#age(this.#lastedMs, nodeId, name) < noticedMs);
    if (!isTroubled) this.#violate(`${what}, where nothing was wrong`);
    if (isLive && this.#hangsMs(nodeId, sid) >= noticedMs) {
      this.#violate(`${what} live, although its storage hangs`);
    }
  }

  /** A node may be reset for a service that it cannot stop, but not if the others lose their quorum by that. */
  noteReset({ nodeId, node, why }: Reset): void {
    if (!why.includes('cannot be stopped here')) return;
    const others = this.#world.nodes.filter((each) => each.nodeId !== nodeId && each.up);
    const [first] = others;
    const ids = others.map((each) => each.nodeId);
    if (first !== undefined && (first.corosync.conf.deviceVotes > 0 || areQuorate(first.corosync.conf, ids))) return;
    this.#violate(`${node} is reset (${why}), and the others have no quorum without it`);
  }

  /** Returns for how long the node has had to do without each supply that it lacks, milliseconds. */
  #troubles(nodeId: number): ReadonlyMap<string, number> {
    const { supplies, nowMs } = this.#world;
    const all = [
      ...storages.map((name) => [name, supplies.storage(nodeId, name).badSinceMs] as const),
      ['uplink', supplies.uplink(nodeId).badSinceMs] as const,
    ];
    return new Map(all.flatMap(([name, sinceMs]) => (sinceMs === null ? [] : [[name, nowMs - sinceMs] as const])));
  }

  /** Only two nodes that hear each other can tell that the switch forwards nothing for a third one. */
  #seemsWell(targetId: number, name: string): boolean {
    const { supplies } = this.#world;
    if (name !== 'uplink' || supplies.uplink(targetId).state !== 'mute') return false;
    const view = this.#world.node(targetId).agent?.node.cluster?.replica.view;
    const isHeard = ({ nodeId }: { readonly nodeId: number }): boolean => supplies.uplink(nodeId).state === 'works';
    return (view?.members ?? []).filter(isHeard).length < 2;
  }

  #age(timesMs: ReadonlyMap<string, number>, nodeId: number, name: string): number {
    return this.#world.nowMs - (timesMs.get(`${nodeId} ${name}`) ?? Number.NEGATIVE_INFINITY);
  }

  #hangsMs(nodeId: number, sid: string): number {
    if (!needsSupplies(sid)) return 0;
    const { state, sinceMs } = this.#world.supplies.storage(nodeId, storageOf(sid));
    return state === 'hangs' || state === 'sticks' ? this.#world.nowMs - sinceMs : 0;
  }
}

function needsOf(sid: string): string[] {
  return needsSupplies(sid) ? [storageOf(sid), 'uplink'] : [];
}

/** Returns the services that rules keep together with this one, also by way of another service. */
function matesOf(sid: string, state: ClusterState): string[] {
  const { together } = rulesInForce(state);
  // The loop also visits what it adds to the set.
  const all = new Set([sid]);
  for (const each of all) {
    for (const { resources } of together) if (resources.includes(each)) for (const mate of resources) all.add(mate);
  }
  return [...all].filter((each) => each !== sid);
}
