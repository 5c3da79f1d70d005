/**
 * The end of an agent that an operator has stopped. What runs here goes on, and no other node takes it over until an agent
 * is back.
 *
 * Nobody would pet an armed watchdog any more, so it is released. But the others conclude from their own waiting that a
 * lost node was reset (§2.4), and would start its services a second time. So they have to give up that conclusion first:
 *
 * 1. The heartbeats say that no watchdog protects this node. The leader commits that.
 * 2. Once corosync has delivered such a heartbeat, this node requests an entry in the log that changes nothing. Whoever
 *    orders that entry knows the heartbeat. So what was decided by older heartbeats stands before the entry: it may be that
 *    the node is protected again, if it was unprotected a moment ago.
 * 3. When that entry is committed and the node still counts as unprotected, the watchdog is released. The log also has to say
 *    of everything that runs here that it does, or another node could start it.
 *
 * If this takes too long, the watchdog stays armed.
 */

import { isCounting, leaveUnguarded } from '../../fencing/watchdog-control.js';
import { committedAfter } from '../../log/log.js';
import { needsProtection, strays } from '../../lrm/report.js';
import { notice } from '../../protocol/effects.js';
import { isFenced } from '../../state/cluster-state.js';
import type { AgentEnd, ClusterPart, LocalNode, Turn } from '../local-node.js';
import { stallOf } from '../progress.js';
import { hasProbed, runsNothing } from './shutdown.js';

/**
 * Committing takes milliseconds, and some seconds while the leader changes. This node keeps its lease meanwhile, so only
 * the operator has to wait.
 */
const longestMs = 30_000;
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
    isPrepared: false,
  };
  watchdog.isGivenUp = true;
}

/** Continues the preparation. It is called after every event. */
export function prepareEnd(turn: Turn): void {
  const { node, cluster, nowMs, effects } = turn;
  const { end } = node;
  const { watchdog, lrm } = cluster;
  if (end === null || end.isPrepared) return;
  if (watchdog.state === 'idle' || (runsNothing(node) && !needsProtection(lrm))) {
    end.isPrepared = true;
    leaveUnguarded(watchdog, effects);
    return;
  }
  confirm(turn, end);
  const isRecorded = hasProbed(node, cluster) && strays(lrm).length === 0;
  if (end.isConfirmed && isRecorded && isKnownUnprotected(node, cluster)) {
    end.isPrepared = true;
    leaveUnguarded(watchdog, effects);
    const text =
      'the agent was stopped: what runs here goes on, and no other node takes it over until the agent is back';
    notice(effects, 'watchdog', 'warn', text);
  } else if (nowMs - end.sinceMs >= longestMs) {
    end.isPrepared = true;
    // The watchdog does reset this node, so the others may rely on it again.
    watchdog.isGivenUp = false;
    if (!isCounting(watchdog)) return;
    const text = `the watchdog cannot be released: the cluster has not stored within ${longestMs / 1_000} s that this node is unprotected, and what runs here`;
    notice(effects, 'watchdog', 'error', text);
  }
}

/** Requests the entry that changes nothing, and looks whether it is committed. */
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
