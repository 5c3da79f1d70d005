/** Checks that no healthy node is reset while it reaches a quorum of healthy nodes, over the network or the heartbeat disk. */

import { isHeld } from '../../../core/fencing/lease.js';
import type { Entry } from '../../../core/protocol/messages.js';
import type { ServiceRecord } from '../../../core/state/cluster-state.js';
import type { SimNode } from '../../world/node.js';
import type { Reset } from '../../world/options.js';
import type { World } from '../../world/world.js';
import { type Conditions, type Group, linkOf } from '../conditions.js';
import type { Pleas } from '../excuses.js';
import { leaseMs, mostLeftOut, newViewMs } from '../promises.js';
import type { Verdict } from '../verdict.js';
import { isWarnedOf } from './status.js';

/** The longest time between two samples of the conditions. */
const sampleMs = 2_000;
/** A node that has left the ring needs this long to see that it is needed, to start its corosync, and to get a lease. */
const returnMs = 25_000;

/** A node that is about to reset itself notices a change on its host within this time. */
const noticedMs = 4_000;

/** A node counts its unmanaged guests at least this often. */
const countedMs = 15_000;

/** A node gives up on a driver that has not answered for this long. */
const unansweredMs = 120_000;

/** A failed operation may keep a node from proving that it is idle for this long. */
const unprovenMs = 300_000;

/** A probe that has thrown is repeated, and answers, within this time. */
const reprobedMs = 7_000;

/** A request for more time needs this long to be answered over the heartbeat disk. */
const answerMs = 2_500;

interface History {
  /** By sid, when an operation last went wrong. */
  readonly failedMs: ReadonlyMap<string, number>;
  /** By `sid/nodeId`, when it last stopped running there. */
  readonly endedMs: ReadonlyMap<string, number>;
}

export class ResetChecker {
  readonly #world: World;
  readonly #conditions: Conditions;
  readonly #history: History;
  readonly #verdict: Verdict;
  /** The boots that were fenced by waiting, although they could have handed over. */
  readonly #needlesslyFenced = new Set<string>();
  /** The boots that had no armed watchdog when they were fenced, and knew of their unmanaged guests. */
  readonly #fencedIdle = new Set<string>();
  /** The boots that have outlived their fencing by waiting. */
  readonly #outliving = new Set<string>();
  /** By boot, when its driver last threw while its agent had never got an answer about some resource. */
  readonly #unprobedMs = new Map<string, number>();

  constructor(world: World, conditions: Conditions, verdict: Verdict, history: History) {
    this.#history = history;
    this.#world = world;
    this.#conditions = conditions;
    this.#verdict = verdict;
  }

  /** A withdrawal covers only the resources that its node knows of, and whose probes answer. */
  noteCommit({ command }: Entry): void {
    if (command.type !== 'node-fenced' || command.proof !== 'takeover') return;
    const { nodeId, bootId } = command;
    const { state } = this.#world;
    const node = this.#world.nodes.find((each) => each.bootId === bootId);
    if (node?.up && !node.isDelayed) this.#outliving.add(bootId);
    if (node?.up && !node.isWatchdogArmed && node.loads.haveGuestsRun) this.#fencedIdle.add(bootId);
    if (node === undefined || this.#diskQuorumWith(nodeId) === undefined) return;
    const isUncovered = ({ sid, nodeId: hostId, targetId, addedIndex }: ServiceRecord): boolean =>
      [hostId, targetId].includes(nodeId) && (addedIndex > node.commitIndex || this.#hasJustFailed(sid));
    if (!Object.values(state.services).some(isUncovered)) this.#needlesslyFenced.add(bootId);
  }

  /** Call this often: a fenced boot soon resets itself. */
  checkFencedBoots(): void {
    if (this.#outliving.size === 0) return;
    this.#checkLeases();
    for (const { bootId, agent, bugs } of this.#world.nodes) {
      const resources = bugs.has('driver') ? [...(agent?.node.cluster?.lrm.resources.values() ?? [])] : [];
      if (resources.some(({ lastKnown }) => lastKnown === null)) this.#unprobedMs.set(bootId, this.#world.nowMs);
    }
  }

  /**
   * A fenced boot gets no lease, or it could arm its watchdog and act on its old log. Alone with a quorum device, it cannot
   * know of its fencing, so this holds only while it reaches all other nodes.
   */
  #checkLeases(): void {
    const { nodes, state } = this.#world;
    const { healthy, linked } = this.#conditions;
    for (const { nodeId, name, bootId, agent, clock, longestBoundMs } of nodes) {
      const lease = agent?.node.cluster?.lease;
      if (!this.#outliving.has(bootId) || lease === undefined || !isHeld(lease, clock.bootMs())) continue;
      const objects = ({ nodeId: id }: SimNode): boolean =>
        id === nodeId || (healthy.hasHeld(id, longestBoundMs) && linked.hasHeld(linkOf(id, nodeId), longestBoundMs));
      if (state.nodes[nodeId]?.fencedBootIds.includes(bootId) && nodes.every(objects))
        this.#verdict.alarm('fenced-alive', `${name} holds a lease in a boot that was declared fenced`);
    }
  }

  /** The conditions must still be those from before the reset. */
  noteReset(reset: Reset): void {
    const { nodeId, bootId } = reset;
    // It was unplugged from the network, and another host has its node id now.
    if (this.#world.node(nodeId).bootId !== bootId) return;
    this.#verdict.exercised.add('reset-healthy');
    // A leader that commits its own fencing is reset before it informs any other node, so the entry may be only in a
    // store.
    const hasDeclaration = ({ disk }: SimNode): boolean =>
      disk.record?.entries.some(({ command }) => command.type === 'node-fenced' && command.bootId === bootId) === true;
    const { state, nodes } = this.#world;
    const isFenced = state.nodes[nodeId]?.fencedBootIds.includes(bootId) === true || nodes.some(hasDeclaration);
    const { unmanagedGuests, guestsSinceMs } = this.#world.node(nodeId).loads;
    const hasGuests = unmanagedGuests > 0 && reset.atMs - guestsSinceMs > countedMs;
    const mayRunSome = reset.ran.length + (reset.stuckSinceMs?.size ?? 0) > 0;
    const isEmpty = reset.ran.every((sid) => state.services[sid]?.bootId !== bootId) && (mayRunSome || !hasGuests);
    const pleas: Pleas = {
      unstoppable: reset.forSid !== null && reset.unstopped.includes(reset.forSid),
      'fenced-while-empty': isFenced && isEmpty && !this.#needlesslyFenced.has(bootId),
    };
    if (hasGuests && !mayRunSome) this.#checkFenced(reset);
    this.#checkVoluntary(reset);
    this.#checkNetwork(reset, pleas);
    this.#checkDisk(reset, pleas);
    this.#conditions.healthy.note(nodeId, false);
    this.#conditions.sound.note(nodeId, false);
  }

  /** A reset for its fencing alone only makes an idle node usable again, which is not worth its unmanaged guests. */
  #checkFenced({ node, nodeId, bootId, atMs }: Reset): void {
    // After a failed operation or an exception, it may be unable to prove that it is idle.
    const hasFailure = [...this.#history.failedMs.keys()].some((sid) => this.#hasJustFailed(sid));
    const hasThrown = atMs - (this.#unprobedMs.get(bootId) ?? Number.NEGATIVE_INFINITY) < reprobedMs;
    if (!this.#fencedIdle.has(bootId) || hasFailure || hasThrown || this.#world.node(nodeId).hasBug) return;
    this.#verdict.alarm(
      'reset-avoidable',
      `${node} was fenced while it ran nothing, and its reset kills unmanaged guests`,
    );
  }

  #hasJustFailed(sid: string): boolean {
    const { nowMs, resources } = this.#world;
    const isRecent = nowMs - (this.#history.failedMs.get(sid) ?? Number.NEGATIVE_INFINITY) < unprovenMs;
    return isRecent || (this.#history.failedMs.has(sid) && [...resources.pending].some((each) => each.sid === sid));
  }

  #checkVoluntary({ node, forSid, voluntary }: Reset): void {
    if (voluntary === undefined) return;
    const alarm = (harm: string) =>
      this.#verdict.alarm('reset-avoidable', `${node} resets itself for ${forSid}, ${harm}`);
    if (voluntary.guestsMs > noticedMs) alarm('and kills unmanaged guests');
    if (voluntary.cleanMs > noticedMs) alarm('which an operator has cleaned up');
  }

  #checkNetwork({ nodeId, node, why }: Reset, pleas: Pleas): void {
    const conditions = this.#conditions;
    // The lease is shorter than the bound, so it could have been renewed all the time.
    const groups = conditions.healthyQuorums(this.#world.node(nodeId).longestBoundMs, conditions.sound);
    const own = groups.filter((group) => group.includes(nodeId));
    const [largest] = own;
    if (largest === undefined) return;
    const configured = own.filter((group) => conditions.isConfigured(group));
    const best = configured.find((group) =>
      group.every((id) => id === nodeId || !conditions.aside.heldWithin(id, returnMs)),
    );
    const text = `${node} is reset (${why}), although these nodes are healthy and reach each other: ${conditions.names(largest)}`;
    this.#verdict.alarm('reset-healthy', text, {
      ...pleas,
      'conf-differs': configured.length === 0,
      'partner-left-ring': best === undefined,
      ...this.#rivals(nodeId, best ?? largest),
      'blocked-pulses': this.#world.network.options.blocksPulses,
    });
  }

  /** If a link is broken, there are several groups of nodes that all reach each other, and one of two healthy nodes has to go. */
  #rivals(nodeId: number, own: Group): Pleas {
    const world = this.#world;
    const conditions = this.#conditions;
    const { present, linked, aside, voted } = conditions;
    const { longestBoundMs } = world.node(nodeId);
    const graceMs = (aside.heldWithin(nodeId, returnMs) ? returnMs : sampleMs) + newViewMs(world);
    const exists = (counts: (id: number) => boolean, isGood: (link: string) => boolean): boolean =>
      conditions
        .quorums(counts, isGood, (id) => voted.heldWithin(id, graceMs))
        .some((group) => !group.includes(nodeId) && group.length >= own.length);
    const wasPresent = (id: number): boolean => present.heldWithin(id, graceMs);
    const wasLinked = (link: string): boolean => linked.heldWithin(link, graceMs);
    const isAgentless = (id: number): boolean => {
      const { agent, corosync } = world.node(id);
      // A lone node needs corosync for its lease, and cannot distinguish lost large packets from the wait for the
      // device.
      const isBad =
        !linked.hasHeld(linkOf(id, nodeId), longestBoundMs) || (own.length === 1 && world.network.isNarrow(id, nodeId));
      const isShown = (): boolean => present.heldWithin(id, longestBoundMs) || isWarnedOf(world, id, own);
      return agent === null && corosync.state === 'running' && isBad && isShown();
    };
    return {
      'equal-rival': exists(
        (id) => present.hasHeld(id),
        (link) => linked.hasHeld(link),
      ),
      'recent-rival': exists(wasPresent, wasLinked),
      'agentless-rival': exists((id) => wasPresent(id) || isAgentless(id), wasLinked),
    };
  }

  /**
   * Whatever the network does, no node is reset while it shares the heartbeat disk with a quorum of healthy nodes. If the others
   * form a view without it, it hands over its resources. That takes a leader with the disk, and the lowest present node leads.
   */
  #checkDisk({ nodeId, node, why, ran, stuckSinceMs = new Map(), atMs }: Reset, pleas: Pleas): void {
    const group = this.#diskQuorumWith(nodeId);
    if (group === undefined) return;
    const isGivenUp = ([sid, sinceMs]: readonly [string, number]): boolean => {
      const resource = this.#world.state.services[sid];
      const mayRunHere = ran.includes(sid) || resource?.nodeId === nodeId || resource?.targetId === nodeId;
      return sinceMs === Number.NEGATIVE_INFINITY || (mayRunHere && atMs - sinceMs >= unansweredMs);
    };
    const justEnded = Object.keys(this.#world.state.services).filter(
      (sid) => atMs - (this.#history.endedMs.get(`${sid}/${nodeId}`) ?? Number.NEGATIVE_INFINITY) < answerMs,
    );
    const text = `${node} is reset (${why}), although these healthy nodes share a disk: ${this.#conditions.names(group)}`;
    this.#verdict.alarm('reset-healthy', text, {
      ...pleas,
      unstoppable: pleas.unstoppable === true || [...stuckSinceMs].some(isGivenUp),
      'holds-back-failover': [ran, [...ran, ...justEnded]].some((running) =>
        this.#holdsBackFailover(nodeId, running, [...stuckSinceMs.keys()]),
      ),
    });
  }

  /** @param stuck the resources that the node has not been able to stop or to probe */
  #holdsBackFailover(nodeId: number, ran: readonly string[], stuck: readonly string[]): boolean {
    const left = new Set([...ran, ...stuck]);
    const { services } = this.#world.state;
    const own = Object.values(services).filter((service) => service.nodeId === nodeId);
    const hasForeign = ran.some((sid) => !own.some((service) => service.sid === sid));
    const isAllOrNothing = left.size > mostLeftOut || hasForeign;
    return (
      left.size > 0 && isAllOrNothing && own.some(({ sid, requested }) => requested === 'started' && !left.has(sid))
    );
  }

  /** Returns the healthy quorum with which the node has shared the heartbeat disk for a whole bound. */
  #diskQuorumWith(nodeId: number): Group | undefined {
    const conditions = this.#conditions;
    const { healthy, onDisk, present } = conditions;
    const { longestBoundMs } = this.#world.node(nodeId);
    const hasDisk = (id: number): boolean =>
      onDisk.hasHeld(id, longestBoundMs) &&
      healthy.hasHeld(id, longestBoundMs) &&
      conditions.knows(id, this.#world.node(nodeId), leaseMs(longestBoundMs));
    const quorumOf = (counts: (id: number) => boolean): Group | undefined =>
      conditions.quorums(
        counts,
        () => true,
        () => false,
      )[0];
    const group = quorumOf(hasDisk);
    if (group === undefined || !group.includes(nodeId)) return undefined;
    const lowestId = Math.min(...group.filter((id) => id !== nodeId));
    const mayLead = ({ nodeId: id }: SimNode): boolean => id < lowestId || !this.#reachesAll(lowestId, nodeId);
    const lacksDisk = ({ nodeId: id }: SimNode): boolean =>
      present.heldWithin(id, longestBoundMs) && !onDisk.hasHeld(id, longestBoundMs);
    if (this.#world.nodes.some((each) => lacksDisk(each) && mayLead(each))) return undefined;
    return group;
  }

  /** True if `lowestId` has reached all present nodes but the one that is reset, so none above it has led. */
  #reachesAll(lowestId: number, nodeId: number): boolean {
    const { present, linked } = this.#conditions;
    const { longestBoundMs } = this.#world.node(nodeId);
    return this.#world.nodes.every(
      ({ nodeId: id }) =>
        [nodeId, lowestId].includes(id) ||
        !present.heldWithin(id, longestBoundMs) ||
        linked.hasHeld(linkOf(id, lowestId), longestBoundMs),
    );
  }
}
