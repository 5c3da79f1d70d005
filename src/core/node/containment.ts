/** How a node keeps its lease and its watchdog after a bug that only a restart repairs (protocol/bugs.ts). */

import { renewalLateMs } from '../fencing/lease.js';
import { controlWatchdog, isCounting, isUnarmed, noteGuard } from '../fencing/watchdog-control.js';
import { hasCaughtUp } from '../log/replica.js';
import { sometimes } from '../marks.js';
import { contain, containmentOf } from '../protocol/bugs.js';
import { isLrmBroken, type Turn } from './local-node.js';
import { isHolder } from './members.js';
import type { Acting } from './memory.js';
import { prepareEnd } from './shutdown/agent-end.js';
import { isEnding } from './shutdown/shutdown.js';
import { whyShutdownWaits } from './shutdown/staying.js';
import { isBoundKnown } from './standing.js';
import { effectiveMsOf } from './times.js';

/** Runs work that reads or changes the state of the LRM. Returns false if the LRM is broken, now or since earlier. */
export function withLrm(turn: Turn, run: (turn: Turn) => void): boolean {
  return !isLrmBroken(turn.node) && contain(turn, 'lrm', '', run);
}

/** Stands in for `act`. Whatever may be running here stays protected, and nothing is started or stopped. */
export function actWithoutLrm(turn: Turn): void {
  const { node, cluster } = turn;
  sometimes('lrm-broken');
  guardWithoutLrm(turn, isCounting(cluster.watchdog) || isHolder(node, cluster, cluster.selfId));
  if (!isEnding(node)) prepareEnd(turn);
}

/** @param mayRun a resource may be running here */
export function guardWithoutLrm({ node, cluster, nowMs, effects }: Turn, mayRun: boolean): void {
  const { watchdog, lease, times, replica } = cluster;
  const acting: Acting = cluster.acting;
  acting.standing = 'detached';
  if (isEnding(node) || node.end?.isPrepared) return;
  const disarmed = node.log.committed.disarm?.phase === 'disarmed';
  const need = {
    effectiveMs: effectiveMsOf(times),
    leaseMs: lease.leaseMs,
    leaseDeadlineMs: lease.deadlineMs,
    needed: !disarmed && mayRun,
    mayArm: cluster.refusal === null && isBoundKnown(node, cluster) && cluster.isolation.phase !== 'withdrawn',
    certain: disarmed && hasCaughtUp(replica),
    disarmed,
    nowMs,
  };
  controlWatchdog(watchdog, need, effects);
  noteGuard(watchdog, need.needed, nowMs);
}

/** Restarts the agent, but only at a moment when the next one will get a lease in time. */
export function restartIfBroken({ node, cluster, nowMs, effects }: Turn): void {
  if (node.bugs.broken.size === 0 || node.end !== null) return;
  const { watchdog, lease, progress } = cluster;
  const isWorking = nowMs - lease.echoedMs < renewalLateMs && progress.stalledMs < renewalLateMs;
  const isSafe = watchdog.state === 'armed' ? isWorking : isUnarmed(watchdog);
  // No new agent follows in a shutdown, which can only finish with the LRM or without the agent.
  if (node.shutdown === null ? !isSafe : !isLrmBroken(node) || whyShutdownWaits(node, cluster, nowMs) !== null) return;
  for (const [part, { message }] of node.bugs.broken) {
    const { name, restartAfterMs = 0 } = containmentOf(part);
    if (nowMs - node.options.startedMs < restartAfterMs) continue;
    effects.push({ type: 'restart', reason: `${name} has failed: ${message}`, record: null });
    return;
  }
}
