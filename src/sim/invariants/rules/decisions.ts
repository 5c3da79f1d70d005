/** Checks that a healthy quorum can commit, whatever happens to the other nodes. It sends requests as a user would. */

import type { Message } from '../../../core/protocol/messages.js';
import type { Command } from '../../../core/state/cluster-state.js';
import { isQuorum } from '../../../core/state/electorate.js';
import type { Fault } from '../../faults.js';
import type { World } from '../../world/world.js';
import { type Conditions, type Group, linkOf } from '../conditions.js';
import type { Pleas } from '../excuses.js';
import { divergedGroup } from '../invariants.js';
import { deviceMs, newViewMs } from '../promises.js';
import type { Verdict } from '../verdict.js';
import { isWarnedOf } from './status.js';

/** It is committed like any other command, and changes nothing because there is no such group. */
const probe: Command = { type: 'group-remove', name: 'probe' };
const probeEveryMs = 10_000;
/** A probe has succeeded if anything is committed within this time, or within the time that corosync needs for a new ring. */
const answerMs = 4_000;
/** With a quorum device, a commit also waits for the write of every member, unless that takes longer than this. */
const slowestWriteMs = 5_000;
/** More than a third of the probes in this time have to succeed. */
const windowMs = 90_000;
/** The agents need up to this time to notice that large packets are lost, and to make corosync use small ones. */
const adaptMs = 60_000;
/** A new agent needs up to this time to find its bad links and to leave the ring. */
const noticeMs = 30_000;

export class DecisionChecker {
  readonly #world: World;
  readonly #conditions: Conditions;
  readonly #verdict: Verdict;
  #probesHealthy: boolean;
  #unpluggedMs = Number.NEGATIVE_INFINITY;
  #committedMs = Number.NEGATIVE_INFINITY;
  #probes: { readonly atMs: number; readonly pleas: Pleas; isAnswered: boolean }[] = [];

  constructor(world: World, conditions: Conditions, verdict: Verdict) {
    this.#world = world;
    this.#conditions = conditions;
    this.#verdict = verdict;
    this.#probesHealthy = world.seed % 2 === 0;
  }

  /** From now on the log has to quiesce, so a cluster of healthy nodes is left alone. */
  noteRepair(): void {
    this.#probesHealthy = false;
  }

  noteFault(fault: Fault): void {
    if (fault.kind === 'cable' && !fault.plugged) this.#unpluggedMs = this.#world.nowMs;
  }

  /** What a quorum has decided stands. A halted log takes the state of any member that is ahead, so it proves nothing. */
  noteMessage(message: Message): void {
    if (message.type !== 'state-transfer' || !(divergedGroup in message.snapshot.state.groups)) return;
    const { nodes, state } = this.#world;
    if (state.electorate === undefined || nodes.some(({ agent }) => agent?.node.log.halt)) return;
    const agreeing = nodes.flatMap(({ nodeId, agent, commitIndex }) => {
      const isInView = agent?.node.cluster?.replica.view?.epoch === message.epoch;
      const isRight = isInView && !(divergedGroup in agent.node.log.committed.groups);
      return isRight && commitIndex === message.snapshot.index ? nodeId : [];
    });
    if (!isQuorum(state.electorate, agreeing)) return;
    const text = `a diverged state is sent to replace the one on which these nodes agree: ${this.#conditions.names(agreeing)}`;
    this.#verdict.alarm('state-differs', text);
  }

  noteCommit(): void {
    this.#committedMs = this.#world.nowMs;
    const last = this.#probes.at(-1);
    if (last?.isAnswered !== false) return;
    const { nowMs, times, nodes } = this.#world;
    const writesMs = nodes.map(({ disk }) => disk.delayMs).filter((delayMs) => delayMs <= slowestWriteMs);
    const writeMs = deviceMs(this.#world) > 0 ? Math.max(0, ...writesMs) : 0;
    last.isAnswered = nowMs - last.atMs <= Math.max(answerMs + writeMs, times.tokenMs + times.consensusMs);
  }

  check(): void {
    const world = this.#world;
    const { nowMs } = world;
    if (nowMs - (this.#probes.at(-1)?.atMs ?? 0) < probeEveryMs) return;
    this.#probes = this.#probes.filter(({ atMs }) => nowMs - atMs <= windowMs);
    this.#checkProbes();
    const groups = this.#conditions.healthyQuorums(0);
    const [group] = groups;
    // A node that has left the ring is healthy, but has no vote.
    if (group === undefined || this.#waitsForDevice(group.filter((id) => !this.#conditions.aside.hasHeld(id)))) return;
    // A probe might wake a manager that has overlooked something. So half of the runs leave a cluster of healthy nodes alone.
    if (group.length === world.state.electorate?.nodes.length && !this.#probesHealthy) return;
    this.#probes.push({ atMs: nowMs, pleas: this.#pleas(group, groups), isAnswered: false });
    // A node that has left the ring is healthy, but cannot send requests. Nor can one whose log has forked.
    const senders = world.nodes.filter(
      ({ nodeId, corosync, hasLosingFork }) =>
        corosync.state === 'running' && !hasLosingFork && groups.some((each) => each.includes(nodeId)),
    );
    for (const { nodeId } of senders.slice(-2)) world.request(nodeId, probe).catch(() => undefined);
  }

  /**
   * A view that needs the quorum device begins only when the absent nodes must have lost its vote. A frozen agent is absent too.
   * A new agent cannot know whether the vote was lost before it started, so it waits again if that view has not begun.
   */
  #waitsForDevice(group: Group): boolean {
    const world = this.#world;
    const { frozen } = this.#conditions;
    const waitMs = newViewMs(world) + deviceMs(world);
    const hasJustFrozen = world.nodes.some(({ nodeId }) => frozen.hasHeld(nodeId) && !frozen.hasHeld(nodeId, waitMs));
    const rings = group.flatMap((nodeId) => world.node(nodeId).corosync.ring ?? []);
    const formedMs = Math.max(0, ...rings.flatMap(({ freeMs, regatheredMs }) => [freeMs, regatheredMs]));
    const areAllNew = group.every((nodeId) => world.nowMs - world.node(nodeId).agentSinceMs < waitMs);
    const isWaitingAgain = areAllNew && this.#committedMs < formedMs;
    return this.#conditions.needsDevice(group) && (world.nowMs - formedMs < waitMs || hasJustFrozen || isWaitingAgain);
  }

  #checkProbes(): void {
    const conditions = this.#conditions;
    const [group] = conditions.healthyQuorums(windowMs);
    if (group === undefined || this.#probes.length < windowMs / probeEveryMs - 1) return;
    this.#verdict.exercised.add('undecided');
    const failed = this.#probes.filter(({ isAnswered }) => !isAnswered);
    const isTooMany = ({ length }: readonly unknown[]): boolean => length >= (2 * this.#probes.length) / 3;
    if (!isTooMany(failed)) return;
    if (!isTooMany(failed.filter(({ pleas }) => !this.#verdict.isExcused(pleas)))) return;
    const text = `${failed.length} of ${this.#probes.length} changes in ${windowMs / 1_000} s were not committed, although these nodes are healthy: ${conditions.names(group)}`;
    this.#verdict.alarm('undecided', text);
  }

  /** Returns the excuses for a probe that is sent now. */
  #pleas(group: Group, groups: readonly Group[]): Pleas {
    const { nowMs, network, times } = this.#world;
    return {
      'conf-differs': !groups.some((each) => this.#conditions.isConfigured(each)),
      'operator-sets-log-aside': this.#conditions.isContested(group),
      'log-may-be-stale': this.#conditions.mayBeStale(group),
      'ring-forming': nowMs - this.#unpluggedMs < times.tokenMs + times.consensusMs,
      'large-packets': nowMs - network.narrowedMs < adaptMs,
      'ring-disturbed': this.#isDisturbed(group),
      'lossy-pair': this.#world.state.electorate?.nodes.length === 2 && this.#hasBadLink(group, () => true),
      'blocked-pulses': network.options.blocksPulses && this.#hasBadLink(group, () => true),
    };
  }

  #isDisturbed(group: Group): boolean {
    return this.#hasBadLink(group, (nodeId) => {
      const { agent, agentIsStuck, agentSinceMs } = this.#world.node(nodeId);
      if (agent !== null) return agentIsStuck || this.#world.nowMs - agentSinceMs < noticeMs;
      return this.#conditions.present.heldWithin(nodeId, noticeMs) || isWarnedOf(this.#world, nodeId, group);
    });
  }

  /** True if corosync runs on such a node outside the group, and reaches a part of the group or loses packets. */
  #hasBadLink(group: Group, isMeant: (nodeId: number) => boolean): boolean {
    const conditions = this.#conditions;
    return this.#world.nodes.some(({ nodeId, corosync }) => {
      if (group.includes(nodeId) || corosync.state !== 'running' || !isMeant(nodeId)) return false;
      const isGood = (id: number): boolean => conditions.linked.hasHeld(linkOf(id, nodeId), probeEveryMs);
      return group.some((id) => conditions.carries(id, nodeId)) && !group.every(isGood);
    });
  }
}
