/**
 * Watches the lost nodes that are VMs through their hypervisors (§2.7). A VM that is paused or saved keeps what was left of
 * its lease, however long the others wait, and writes again as soon as it is resumed.
 *
 * Invariant: the takeover time proves such a node dead only if this leader has seen it off, or running for all of that
 * time, or cannot ask its hypervisor. Once it is seen suspended, the log records that, so that no later leader waits it out either.
 */

import { takeoverMs } from '../../fencing/budget.js';
import type { Suspicion } from '../../manager/input.js';
import { sometimes } from '../../marks.js';
import { hasThrown } from '../../protocol/bugs.js';
import type { NodeRecord } from '../../state/cluster-state.js';
import { hypervisorsOf } from '../../state/fence-devices.js';
import { awaitedNodes } from '../heartbeats.js';
import type { ClusterPart, LocalNode, Turn } from '../local-node.js';
import { failuresOf, send, statusLimitMs } from './calls.js';
import type { Watch } from './memory.js';

/** A shorter pause may go unseen. The node resets itself three watchdog periods before its bound, which covers some. */
const watchMs = 2_000;

/** A busy hypervisor must not count as unreachable, and a dead one must not delay the takeover. */
function limitMs(fenceBoundMs: number): number {
  return Math.min(statusLimitMs, Math.floor(fenceBoundMs / 3));
}

function lostVms(node: LocalNode, cluster: ClusterPart): NodeRecord[] {
  const { committed } = node.log;
  if (committed.fenceDevices === undefined || cluster.replica.leadership === null) return [];
  return awaitedNodes(node, cluster)
    .flatMap((nodeId) => committed.nodes[nodeId] ?? [])
    .filter(({ nodeId, bootId }) => hypervisorsOf(committed, nodeId, bootId).length > 0);
}

/** Called after every event. */
export function watchLostVms(turn: Turn): void {
  const { node, cluster, nowMs } = turn;
  const { watches } = cluster.power;
  const lost = lostVms(node, cluster).filter(({ isSuspended }) => !isSuspended);
  for (const bootId of watches.keys()) if (!lost.some((each) => each.bootId === bootId)) watches.delete(bootId);
  for (const { nodeId, bootId, fenceBoundMs } of lost) {
    const watch = watches.get(bootId) ?? { round: null, nextMs: nowMs, found: null };
    watches.set(bootId, watch);
    if (watch.round !== null) noteAnswers(watch, nowMs);
    else if (nowMs >= watch.nextMs && watch.found?.kind !== 'suspended' && watch.found?.kind !== 'off')
      watch.round = send(turn, 'status', hypervisorsOf(node.log.committed, nodeId, bootId), limitMs(fenceBoundMs));
  }
}

function noteAnswers(watch: Watch, nowMs: number): void {
  const { round, found } = watch;
  const failures = round && failuresOf(round, 'on', nowMs);
  if (round === null || failures === null) return;
  Object.assign(watch, { round: null, nextMs: nowMs + watchMs });
  if (failures.some(({ power }) => power === 'suspended')) {
    sometimes('found-suspended');
    watch.found = { kind: 'suspended' };
  } else if (failures.length === round.calls.length)
    watch.found = { kind: failures.every(({ power }) => power === 'off') ? 'off' : 'unreachable' };
  else watch.found = { kind: 'running', fromMs: found?.kind === 'running' ? found.fromMs : nowMs, toMs: round.sentMs };
}

export function suspicionsOf(node: LocalNode, cluster: ClusterPart): Map<string, Suspicion> {
  const suspicions = new Map<string, Suspicion>();
  // No reading will come, as if the hypervisor were unreachable.
  const isBroken = hasThrown(node.bugs, 'fence-devices', 'hypervisors');
  for (const { bootId, fenceBoundMs } of lostVms(node, cluster)) {
    const found = cluster.power.watches.get(bootId)?.found;
    const isUnwatched =
      found == null || (found.kind === 'running' && found.toMs - found.fromMs < takeoverMs(fenceBoundMs));
    if (found?.kind === 'suspended') suspicions.set(bootId, 'suspended');
    else if (isUnwatched && !isBroken) suspicions.set(bootId, 'unwatched');
  }
  return suspicions;
}
