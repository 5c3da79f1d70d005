/**
 * This node resets itself if it cannot stop a resource that another node could run (manager/unstoppable.ts). As far as
 * possible, it is drained first.
 */

import { hasCaughtUp } from '../../log/replica.js';
import { newRound } from '../../manager/round.js';
import { asksForReset } from '../../manager/unstoppable.js';
import { notice } from '../../protocol/effects.js';
import type { Turn } from '../local-node.js';
import { managerInput } from '../manager-turn.js';

/**
 * A resource that has not left by then does not delay the reset. The fault that keeps one resource from stopping, such
 * as hung storage, often keeps the others from moving.
 */
const movingMs = 120_000;
const checkGapMs = 1_000;

export function resetIfUnstoppable({ node, cluster, nowMs, effects }: Turn): void {
  const { selfId, lrm, unstoppable } = cluster;
  // The view lists a lost node until the next ring forms. Only a fresh delivery shows that the ring is still whole.
  const isCheckDue = (cluster.heartbeats.heardMs.get(selfId) ?? 0) - unstoppable.checkedMs >= checkGapMs;
  if (isCheckDue) unstoppable.checkedMs = nowMs;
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
    // The reset waits at least for the next check, so that its reason has time to reach the disk.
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
