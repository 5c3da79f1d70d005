/**
 * A node of an idle cluster _rests_: between two load reports, it only renews its lease and monitors its resources.
 *
 * Invariant: only what becomes due by time alone, while all is well, waits for the next full tick. Leases, the watchdog
 * and the LRM never wait, and neither does a manager that waits for something.
 */

import { revisionOf } from '../lrm/report.js';
import type { Effect } from '../protocol/effects.js';
import { act, watchLease } from './acting.js';
import { withLrm } from './containment.js';
import { isPinging } from './fence-devices/contained.js';
import { sendHeartbeat } from './heartbeats.js';
import type { NodeEvent, Turn } from './local-node.js';
import { isManagerWaiting } from './manager-turn.js';
import { noteProgress } from './progress.js';
import { haveAllSaidIdle } from './quiet.js';

/** The short timers that an event has started are over by then. */
const restAfterMs = 12_000;
/** A new load report, every 10 s, normally ends the rest sooner. */
const longestRestMs = 11_000;

/** Follows up a routine event if this node rests. Returns false if all the work after an event has to be done. */
export function keepResting(turn: Turn, event: NodeEvent): boolean {
  const { cluster, nowMs } = turn;
  const { heartbeats, lrm } = cluster;
  const isTick = event.type === 'tick';
  if (isTick && (heartbeats.report !== heartbeats.last.report || nowMs - cluster.fullTickMs >= longestRestMs))
    return false;
  if (!isResting(turn)) return false;
  // It comes just before a tick.
  if (event.type === 'report') return true;
  const { revision } = lrm;
  if (isTick) {
    noteProgress(turn);
    watchLease(turn);
  }
  if (!withLrm(turn, act) || !isRoutine(turn) || revisionOf(lrm) !== revision) return false;
  return !isTick || withLrm(turn, () => sendHeartbeat(turn, true));
}

function isResting(turn: Turn): boolean {
  const { node, cluster, nowMs } = turn;
  const { jobs, powerOns } = cluster.power;
  return (
    nowMs - cluster.busyMs > restAfterMs &&
    haveAllSaidIdle(cluster) &&
    isRoutine(turn) &&
    jobs.size + powerOns.size + node.bugs.recent.size + node.bugs.broken.size === 0 &&
    !isManagerWaiting(cluster) &&
    !isPinging(node, cluster, nowMs)
  );
}

/** True if this turn has done only what a healthy cluster does every second, and has no news for the other nodes. */
export function isRoutine({ cluster, effects }: Turn): boolean {
  return !cluster.heartbeats.isDue && effects.every(isRoutineEffect);
}

function isRoutineEffect(effect: Effect): boolean {
  if (effect.type === 'operate') return effect.operation === 'monitor';
  return (
    effect.type === 'send' ||
    effect.type === 'pulse' ||
    effect.type === 'disk-pulse' ||
    effect.type === 'watchdog-extend'
  );
}
