/**
 * When this node asks the others to prefer another leader (log/candidates.ts).
 *
 * A node that cannot decide asks for that only while another one can. So if all have the same bug, each leads once, and then
 * the usual leader stays. Any choice of leader is safe.
 */

import { isLive, type Peer } from '../log/membership.js';
import { type Fitness, isSound } from '../log/replica.js';
import { sometimes } from '../marks.js';
import type { BugPart } from '../protocol/bugs.js';
import { notice } from '../protocol/effects.js';
import type { Heartbeat } from '../protocol/messages.js';
import type { ClusterPart, LocalNode, Turn } from './local-node.js';
import { isWitness, reportOf } from './members.js';
import { lacksDeviceVote } from './quorum-device/vote.js';

/** A leader stays for this long after a failure. A resynchronization is quicker, and a failed round is repeated later. */
const patienceMs = 4_000;
/** A leader whose last failure is older than this is working again, and does not begin to hand over. */
const freshMs = 10_000;
/** A node has recovered after this time without a failure. */
const recoveryMs = 60_000;

/** Each completes "because …". */
const causes = {
  halted: 'its log has halted',
  diverged: 'its state has diverged',
  exceptions: 'its decisions have failed repeatedly',
  restarted: 'its previous agent has failed',
} as const;

type Cause = keyof typeof causes;

const causeOfBug: Readonly<Record<string, Cause>> = {
  manager: 'exceptions',
  command: 'exceptions',
  'fence-devices': 'exceptions',
  agent: 'restarted',
} satisfies Partial<Record<BugPart, Cause>>;

/** A newer agent may report a cause that this one does not know. */
export function describeCause(cause: string): string {
  return Object.entries(causes).find(([name]) => name === cause)?.[1] ?? 'it cannot decide';
}

export function leadsLast(node: LocalNode, cluster: ClusterPart): boolean {
  const { givesWay, standsIn } = cluster.replica.fitness;
  const isUnfit = (isWitness(cluster, cluster.selfId) && !standsIn) || lacksDeviceVote(node, cluster);
  return givesWay || isUnfit;
}

/** Returns this node's part of a heartbeat. `leadsLast` without a cause means that the quorum device's vote is missing. */
export function leadershipFieldsOf(
  node: LocalNode,
  cluster: ClusterPart,
): Pick<Heartbeat, 'leadsLast' | 'cannotDecide'> {
  const { cause } = cluster.replica.fitness;
  return {
    ...(leadsLast(node, cluster) && { leadsLast: true }),
    ...(cause !== null && !lacksDeviceVote(node, cluster) && { cannotDecide: cause }),
  };
}

/** Must be called after every event, before the heartbeat is sent. */
export function noteFitness(turn: Turn): void {
  const { cluster, nowMs } = turn;
  const { fitness, view } = cluster.replica;
  const isLeader = view?.leaderId === cluster.selfId;
  noteFailure(turn, isLeader);
  if (fitness.cause !== null && hasRecovered(turn, isLeader)) fitness.cause = null;
  fitness.standsIn = fitness.cause === null && isWitness(cluster, cluster.selfId) && isOnlyWitnessLeft(turn);
  fitness.givesWay = fitness.cause !== null && (!isLeader || nowMs - fitness.failedMs < freshMs) && hasSuccessor(turn);
}

function noteFailure(turn: Turn, isLeader: boolean): void {
  const { fitness } = turn.cluster.replica;
  const failure = lastFailure(turn);
  if (failure === null || failure.atMs <= fitness.failedMs) return;
  const { cause, atMs } = failure;
  if (atMs - fitness.failedMs > recoveryMs) fitness.failingSinceMs = atMs;
  fitness.failedMs = atMs;
  fitness.workingLeader = null;
  const isLasting = atMs - fitness.failingSinceMs >= patienceMs || (!isLeader && cause !== 'exceptions');
  if (!isLasting) return;
  if (isLeader && fitness.cause === null)
    notice(turn.effects, 'view', 'warn', `this node leads only if no other can, because ${causes[cause]}`);
  if (isLeader) sometimes('leader-unfit');
  fitness.cause = cause;
}

function lastFailure({ node, cluster: { replica }, nowMs }: Turn): { cause: Cause; atMs: number } | null {
  if (!isSound(replica)) return { cause: node.log.halt === null ? 'diverged' : 'halted', atMs: nowMs };
  let last = null;
  for (const { report, atMs } of node.bugs.recent.values()) {
    const cause = causeOfBug[report.part];
    if (cause !== undefined && (last === null || atMs > last.atMs)) last = { cause, atMs };
  }
  return last;
}

/**
 * Only a leader finds out whether its decisions still fail, and a node that took the lead back to try would keep
 * disrupting one that works. So it waits until that costs nothing: it leads anyway, or would not lead.
 */
function hasRecovered(turn: Turn, isLeader: boolean): boolean {
  const { cluster, nowMs } = turn;
  const { fitness, view } = cluster.replica;
  if (fitness.cause !== 'exceptions') return nowMs - fitness.failedMs >= recoveryMs;
  const leaderId = view?.leaderId ?? 0;
  const isWorking = isLeader || (view !== null && reportOf(cluster, leaderId)?.cannotDecide === undefined);
  const costsNothing = isLeader || (leaderId < cluster.selfId && !isWitness(cluster, leaderId));
  return workedMs(fitness, isWorking ? leaderId : null, nowMs) >= recoveryMs && costsNothing;
}

function workedMs(fitness: Fitness, leaderId: number | null, nowMs: number): number {
  if (fitness.workingLeader?.nodeId !== leaderId)
    fitness.workingLeader = leaderId === null ? null : { nodeId: leaderId, sinceMs: nowMs };
  return nowMs - (fitness.workingLeader?.sinceMs ?? nowMs);
}

/** While corosync forms a ring, it delivers nothing. So an agent is silent only if this one has been heard meanwhile. */
function otherCandidates({ cluster: { selfId }, participants }: Turn): Peer[] {
  const deliveredMs = participants.get(selfId)?.heardMs ?? 0;
  return [...participants.values()].filter(
    (peer) => peer.nodeId !== selfId && isLive(peer, selfId, deliveredMs) && peer.heartbeat?.storing !== false,
  );
}

/** An agent that has not reported yet counts, or a broken one would take the lead whenever it joins. */
function hasSuccessor(turn: Turn): boolean {
  return otherCandidates(turn).some(({ nodeId, heartbeat }) => {
    if (heartbeat === null) return true;
    const isBroken = (heartbeat.cannotDecide ?? heartbeat.isLogHalted ?? heartbeat.resyncFrom) !== undefined;
    return !isBroken && (heartbeat.leadsLast === undefined || isWitness(turn.cluster, nodeId));
  });
}

function isOnlyWitnessLeft(turn: Turn): boolean {
  const servers = otherCandidates(turn).filter(({ nodeId }) => !isWitness(turn.cluster, nodeId));
  return (
    servers.every(({ heartbeat }) => heartbeat?.leadsLast) &&
    servers.some(({ heartbeat }) => heartbeat?.cannotDecide !== undefined)
  );
}
