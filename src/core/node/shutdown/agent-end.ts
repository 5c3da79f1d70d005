/**
 * The exit of an agent that an operator has stopped. The resources here keep running, and do not fail over until an
 * agent is back.
 *
 * Nothing would pet an armed watchdog any more, so it is released. But the others conclude from waiting alone that a
 * lost node was reset (§2.4), and would start its resources a second time. So they first have to stop relying on that:
 *
 * 1. The heartbeats report that no watchdog protects this node. The leader commits that.
 * 2. Once corosync has delivered such a heartbeat, this node requests a no-op entry in the log. The leader that orders
 *    that entry has seen the heartbeat. So every decision based on older heartbeats precedes the entry, such as marking
 *    the node protected again if it was unprotected a moment ago.
 * 3. When that entry is committed and the node still counts as unprotected, the watchdog is released. The log must also
 *    record everything that runs here as running, or another node could start it.
 * 4. The agent stays for as long as other nodes need its vote (staying.ts). This comes last, so that agents which are
 *    stopped together do not wait for each other's watchdogs.
 *
 * No step has a time limit, because an earlier exit would reset this node or another one.
 */

import { isCounting, leaveUnguarded } from '../../fencing/watchdog-control.js';
import { committedAfter } from '../../log/log.js';
import { needsProtection, strays } from '../../lrm/report.js';
import { problem } from '../../problem.js';
import { notice } from '../../protocol/effects.js';
import { isFenced } from '../../state/cluster-state.js';
import type { AgentEnd, ClusterPart, LocalNode, Turn } from '../local-node.js';
import { stallOf } from '../progress.js';
import { hasProbed, runsNothing } from './shutdown.js';
import { whyStopWaits } from './staying.js';

/**
 * A commit takes milliseconds, or a few seconds during a change of leader. This node keeps its lease meanwhile, so only
 * the operator has to wait, and is told why after this time.
 */
const usualMs = 30_000;
/** A request that was lost is repeated after this time. */
const repeatMs = 1_000;

export function onEnd({ node, cluster: { lease, watchdog }, nowMs }: Turn): void {
  if (node.end !== null) return;
  node.end = {
    sinceMs: nowMs,
    firstSeq: lease.nextSeq,
    requestedMs: null,
    searchedIndex: node.log.record.commitIndex,
    isConfirmed: false,
    hasLeftWatchdog: false,
    laterIncarnations: null,
    isNeeded: false,
    delay: null,
    isPrepared: false,
  };
  watchdog.isGivenUp = true;
}

/** Continues the preparation. It is called after every event. */
export function prepareEnd(turn: Turn): void {
  const { node, cluster, nowMs } = turn;
  const { end } = node;
  if (end === null || end.isPrepared) return;
  // Corosync delivers heartbeats to all agents in the same order, so they agree on who was stopped first.
  if (cluster.lease.deliveredSeq >= end.firstSeq) {
    end.laterIncarnations ??= [...cluster.peers.values()].flatMap(({ heartbeat }) =>
      heartbeat === null || heartbeat.lrm.isEnded ? [] : heartbeat.incarnation,
    );
  }
  const isLate = nowMs - end.sinceMs >= usualMs;
  end.hasLeftWatchdog ||= leaveWatchdog(turn, end) || (isLate && !isCounting(cluster.watchdog));
  if (!end.hasLeftWatchdog) {
    if (isLate) end.delay = stillArmed;
    return;
  }
  // Only that delivery shows that no node has just been lost.
  if (end.laterIncarnations === null && cluster.connected && !isLate) return;
  end.delay = whyStopWaits(node, cluster);
  end.isNeeded = end.delay !== null;
  end.isPrepared = !end.isNeeded;
}

const stillArmed = problem(
  'this agent is delaying its exit, because the watchdog would reset this node until the cluster has recorded that it is unprotected, and what it runs',
  "see 'holdfast status' for what keeps the cluster from committing, or this node from probing its resources, or run 'systemctl start holdfast' to replace this agent",
);

/** Releases the watchdog if that is safe by now. Returns true if it is. */
function leaveWatchdog(turn: Turn, end: AgentEnd): boolean {
  const { node, cluster, effects } = turn;
  const { watchdog, lrm } = cluster;
  if (watchdog.state !== 'idle' && (!runsNothing(node) || needsProtection(lrm))) {
    confirm(turn, end);
    const isRecorded = hasProbed(node, cluster) && strays(lrm).length === 0;
    if (!end.isConfirmed || !isRecorded || !isKnownUnprotected(node, cluster)) return false;
    const text =
      'the agent was stopped: the resources on this node keep running, and will not fail over until the agent is back';
    notice(effects, 'watchdog', 'warn', text);
  }
  leaveUnguarded(watchdog, effects);
  return true;
}

/** Requests the no-op entry, and checks whether it is committed. */
function confirm({ node, cluster, nowMs, effects }: Turn, end: AgentEnd): void {
  const { log, options } = node;
  const requestId = `${options.incarnation}-end`;
  const committed = committedAfter(log.record, end.searchedIndex) ?? [];
  if (committed.some(({ origin }) => origin?.requestId === requestId)) end.isConfirmed = true;
  end.searchedIndex = log.record.commitIndex;
  const isDue = nowMs - (end.requestedMs ?? Number.NEGATIVE_INFINITY) >= repeatMs;
  if (end.isConfirmed || !isDue || cluster.lease.deliveredSeq < end.firstSeq || stallOf(node, cluster) !== null) return;
  end.requestedMs = nowMs;
  effects.push({
    type: 'send',
    message: { type: 'request', requestId, command: { type: 'options-set', changes: {} } },
  });
}

function isKnownUnprotected({ log, options }: LocalNode, { selfId }: ClusterPart): boolean {
  const own = log.committed.nodes[selfId];
  return own?.bootId === options.bootId && own.unprotected && !isFenced(log.committed, selfId, options.bootId);
}
