/**
 * This node resets itself if it cannot stop a service that another node could run (core/manager/unstoppable.ts). The
 * services that can leave have left before that, as far as possible.
 */

import { hasCaughtUp } from '../../log/replica.js';
import { newRound } from '../../manager/round.js';
import { asksForReset } from '../../manager/unstoppable.js';
import { notice } from '../../protocol/effects.js';
import type { Turn } from '../local-node.js';
import { managerInput } from '../manager-turn.js';

/**
 * A service that has not left by then does not hold up the reset. The trouble that keeps one service from stopping often
 * keeps the others from moving, for example if the storage of this node hangs.
 */
const movingMs = 120_000;
const checkGapMs = 1_000;

export function resetIfUnstoppable({ node, cluster, nowMs, effects }: Turn): void {
  const { selfId, lrm, unstoppable } = cluster;
  const isCheckDue = nowMs - unstoppable.lookedMs >= checkGapMs;
  if (isCheckDue) unstoppable.lookedMs = nowMs;
  else if (unstoppable.due === null) return;
  const isStuck = hasCaughtUp(cluster.replica) && node.shutdown === null && lrm.mine.some(asksForReset);
  if (!isStuck) {
    unstoppable.due = null;
    return;
  }
  if (unstoppable.isResetting || !isCheckDue) return;
  const next = newRound(managerInput(node, cluster, nowMs)).toReset;
  if (next?.nodeId !== selfId) {
    unstoppable.due = null;
    return;
  }
  if (unstoppable.due?.sid !== next.sid) {
    // The reset waits for the next look at least, so that the disk has time to store why it happens.
    unstoppable.due = { sid: next.sid, atMs: nowMs };
    effects.push({ type: 'last-words' });
    return;
  }
  const isPatient = nowMs - unstoppable.due.atMs < movingMs;
  // The others are about to leave.
  if (isPatient && lrm.mine.some(({ state }) => state !== 'error')) return;
  const reason = `${next.sid} cannot be stopped here, and another node can run it`;
  notice(effects, 'watchdog', 'error', `${reason}: resetting this node`, { sid: next.sid });
  effects.push({ type: 'watchdog-reset', reason });
  unstoppable.isResetting = true;
}
