/**
 * This node resets itself if it cannot stop a resource that another node could run (manager/unstoppable.ts). As far as
 * possible, it is drained first, and the resource is monitored once more.
 */

import { hasCaughtUp } from '../../log/replica.js';
import { isFoundEnded } from '../../lrm/local-resource.js';
import { awakeOf, hastenMonitor, operationOf } from '../../lrm/lrm.js';
import { prospectOf } from '../../manager/health/evacuation.js';
import { lacksStorage } from '../../manager/health/faults.js';
import { Round } from '../../manager/round.js';
import { asksForReset, type Presence } from '../../manager/unstoppable.js';
import { sometimes } from '../../marks.js';
import { notice } from '../../protocol/effects.js';
import type { ServiceRecord } from '../../state/cluster-state.js';
import type { ClusterPart, Turn } from '../local-node.js';
import { managerInput } from '../manager-turn.js';

/**
 * Failed moves are retried for this long. The fault that keeps one resource from stopping, such as hung storage, often
 * keeps the others from moving. A first attempt has the timeouts of its resource, unless it has stalled without storage.
 */
const movingMs = 120_000;
/**
 * A VM whose storage only fails may still keep its RAM contents, so its migration has this long to show progress. One on
 * hung storage can neither migrate nor shut down, so the reset does not wait for it.
 */
const lastChanceMs = 30_000;
/** The next queued move begins within this time after the last. */
const moveGapMs = 15_000;
/** The last monitor before the reset is no older than this. Two checks may be two heartbeats apart. */
const recheckMs = 2_500;
const checkGapMs = 1_000;

export function resetIfUnstoppable({ node, cluster, nowMs, effects }: Turn): void {
  const { selfId, lrm, unstoppable } = cluster;
  // The view lists a lost node until the next ring forms. Only a fresh delivery shows that the ring is still whole.
  const deliveredMs = cluster.heartbeats.heardMs.get(selfId) ?? 0;
  // With a hung libvirt each monitor takes 20 s, so its result must not grow stale between two checks.
  const recheckedMs = (unstoppable.due && lrm.resources.get(unstoppable.due.sid)?.request.recheck?.atMs) ?? 0;
  const hasNewResult = recheckedMs > unstoppable.checkedMs && deliveredMs > recheckedMs;
  const isCheckDue = hasNewResult || deliveredMs - unstoppable.checkedMs >= checkGapMs;
  if (isCheckDue) unstoppable.checkedMs = nowMs;
  else if (unstoppable.due === null) return;
  const isStuck = hasCaughtUp(cluster.replica) && node.shutdown === null && awakeOf(lrm).some(asksForReset);
  if (!isStuck) {
    unstoppable.due = null;
    return;
  }
  if (unstoppable.isResetting || !isCheckDue) return;
  const input = managerInput(node, cluster, nowMs);
  const next = new Round(input).toReset;
  const [local, service] = [lrm.resources.get(next?.sid ?? ''), input.state.services[next?.sid ?? '']];
  // The round knows only what corosync has delivered, and this node may know better.
  const isOver = local === undefined || service === undefined || isFoundEnded(local, service);
  if (next?.nodeId !== selfId || isOver || cluster.heartbeats.report?.otherGuests !== 0) {
    unstoppable.due = null;
    return;
  }
  if (unstoppable.due?.sid !== next.sid) {
    // The reset waits at least for the next check, so that its reason has time to reach the disk.
    unstoppable.due = { sid: next.sid, atMs: nowMs };
    unstoppable.firstMoves.clear();
    effects.push({ type: 'last-words' });
    hastenMonitor(lrm, local);
    return;
  }
  noteMoves(cluster, input, nowMs);
  const waitedMs = nowMs - unstoppable.due.atMs;
  const isAboutToLeave = (resource: ServiceRecord): boolean => {
    const prospect = prospectOf(resource, input);
    if (resource.state === 'error' || prospect === 'none') return false;
    return waitedMs < (prospect === null ? movingMs : lastChanceMs) || nowMs - unstoppable.movedMs < moveGapMs;
  };
  if ([...lrm.mine.values()].some(isAboutToLeave)) return;
  if (local.request.recheck === null || nowMs - local.request.recheck.atMs > recheckMs) {
    hastenMonitor(lrm, local);
    return;
  }
  sometimes('self-reset');
  const reason = `${next.sid} cannot be stopped here, and another node can run it`;
  notice(effects, 'watchdog', 'error', `${reason}: resetting this node`, { sid: next.sid });
  effects.push({ type: 'watchdog-reset', reason });
  unstoppable.isResetting = true;
}

function noteMoves({ lrm, unstoppable }: ClusterPart, input: Presence, nowMs: number): void {
  const { firstMoves } = unstoppable;
  for (const resource of lrm.mine.values()) {
    const { sid, uid, state, nodeId } = resource;
    const local = lrm.resources.get(sid);
    if (local === undefined || (state !== 'migrate' && state !== 'relocate')) continue;
    if (prospectOf(resource, input) === 'none') continue;
    const first = firstMoves.get(sid) ?? { uid, progress: null };
    firstMoves.set(sid, { uid: first.uid, progress: local.progress });
    // libvirt hangs with the storage, and then this migration would hold up every VM here until its timeout.
    const mayBeKilled = input.state.options.uselessNodes === 'all' && lacksStorage(input.loads, { sid, nodeId });
    const isStalled = local.awaitsJob || (mayBeKilled && first.progress === local.progress);
    const operation = operationOf(lrm, local);
    const isUnderWay =
      operation === 'stop' || (operation === 'migrate' && local.moveDeadline !== 'passed' && !isStalled);
    // Stalled migrations may hold all workers.
    const awaitsWorker = !mayBeKilled && local.queuedSinceMs !== null;
    if ((isUnderWay || awaitsWorker) && first.uid === uid) unstoppable.movedMs = nowMs;
  }
}
