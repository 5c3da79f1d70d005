/**
 * Watches the lost nodes that are VMs through their hypervisors (§2.7). A VM that is paused or saved keeps what was left of
 * its lease, however long the others wait, and writes again as soon as it is resumed.
 *
 * Invariant: the takeover time proves such a node dead only if this leader has seen it off, first saw it running
 * that long ago, or has never reached its hypervisor. The log records a suspension, so that no later leader waits it out
 * either. It also records a failed reading, which saves the next leader one. That leader always makes one of its own,
 * because it may reach a hypervisor that its predecessor could not.
 */

import { takeoverMs } from '../../fencing/budget.js';
import type { Suspicion } from '../../manager/input.js';
import { hasThrown } from '../../protocol/bugs.js';
import { type NodeRecord, selfFences } from '../../state/cluster-state.js';
import { hypervisorsOf } from '../../state/fence-devices.js';
import { awaitedNodes } from '../heartbeats.js';
import type { ClusterPart, LocalNode, Turn } from '../local-node.js';
import { failuresOf, send, statusLimitMs } from './calls.js';
import { isNextLeader } from './found-off.js';
import { hearsQuorum, lastHeardMs } from './hearing.js';
import type { Round, Watch } from './memory.js';

/** A shorter pause may go unseen. The node resets itself three watchdog periods before its bound, which covers some. */
const watchMs = 2_000;

/** A hypervisor that has never answered counts as unreachable after this many readings. */
const maxFailures = 2;

/** A busy hypervisor must not count as unreachable, and a dead one must not delay the takeover. */
function limitMs(fenceBoundMs: number): number {
  return Math.min(statusLimitMs, Math.floor(fenceBoundMs / 4));
}

/** Only a view that needs a quorum device takes longer to begin. */
const slowViewMs = 10_000;
/** A node that gets no view by then is probably the isolated one. */
const longestViewMs = 300_000;

/** True if it has a hypervisor, and waiting could still prove it dead. */
function isWatchable({ log }: LocalNode, record: NodeRecord): boolean {
  return selfFences(record) && hypervisorsOf(log.committed, record.nodeId, record.bootId).length > 0;
}

function lostVms(node: LocalNode, cluster: ClusterPart): NodeRecord[] {
  const { committed } = node.log;
  if (committed.fenceDevices === undefined || cluster.replica.leadership === null) return [];
  return awaitedNodes(node, cluster)
    .flatMap((nodeId) => committed.nodes[nodeId] ?? [])
    .filter((record) => isWatchable(node, record));
}

/** Returns the VMs that the next view will find lost. Its leader begins to watch them now, or it would wait twice. */
function silentVms(turn: Turn): NodeRecord[] {
  const { node, cluster, nowMs } = turn;
  const silent = Object.values(node.log.committed.nodes).filter((record) => {
    const heardMs = record.nodeId === cluster.selfId ? nowMs : lastHeardMs(cluster, record.nodeId);
    const isSilent = heardMs > 0 && nowMs - heardMs >= slowViewMs && nowMs - heardMs < longestViewMs;
    return isSilent && record.state === 'online' && isWatchable(node, record);
  });
  return silent.length > 0 && hearsQuorum(cluster, nowMs) && isNextLeader(turn) ? silent : [];
}

/** Called after every event. */
export function watchLostVms(turn: Turn): void {
  const { node, cluster, nowMs } = turn;
  const { watches } = cluster.power;
  const lost = [...new Set([...lostVms(node, cluster), ...silentVms(turn)])];
  for (const bootId of watches.keys()) if (!lost.some((each) => each.bootId === bootId)) watches.delete(bootId);
  for (const { nodeId, bootId, fenceBoundMs, hasFailedReading } of lost) {
    const watch = watches.get(bootId) ?? { round: null, nextMs: nowMs, final: null, running: null, failures: 0 };
    watches.set(bootId, watch);
    // A new leader may commit the entries of its predecessor only after it has begun to watch.
    if (hasFailedReading) watch.failures ||= 1;
    // The reading before the view may be the only one: a host that shuts down saves its guests.
    if ((cluster.power.suspendedMs.get(nodeId) ?? 0) > lastHeardMs(cluster, nodeId)) watch.final = 'suspended';
    if (watch.final !== null) continue;
    if (watch.round !== null) noteAnswers(watch, watch.round, nowMs);
    else if (nowMs >= watch.nextMs)
      watch.round = send(turn, 'status', hypervisorsOf(node.log.committed, nodeId, bootId), limitMs(fenceBoundMs));
  }
}

function noteAnswers(watch: Watch, round: Round, nowMs: number): void {
  const failures = failuresOf(round, 'on', nowMs);
  if (failures === null) return;
  Object.assign(watch, { round: null, nextMs: nowMs + watchMs });
  if (failures.some(({ power }) => power === 'suspended')) watch.final = 'suspended';
  else if (failures.length < round.calls.length) watch.running ??= { fromMs: nowMs, toMs: nowMs };
  else if (failures.every(({ power }) => power === 'off')) watch.final = 'off';
  else watch.failures++;
  // It may have been resumed just before it was first seen running, so a later failure does not shorten the wait.
  if (watch.running !== null) watch.running.toMs = failures.length === 0 ? round.sentMs : nowMs;
}

export function suspicionsOf(node: LocalNode, cluster: ClusterPart): Map<string, Suspicion> {
  const suspicions = new Map<string, Suspicion>();
  // No reading will come, as if the hypervisor were unreachable.
  const isBroken = hasThrown(node.bugs, 'fence-devices', 'hypervisors');
  for (const { bootId, fenceBoundMs } of lostVms(node, cluster)) {
    const { final = null, running = null, failures = 0 } = cluster.power.watches.get(bootId) ?? {};
    const isUnreachable = failures >= maxFailures;
    const isCleared = running === null ? isUnreachable : running.toMs - running.fromMs >= takeoverMs(fenceBoundMs);
    if (final === 'suspended') suspicions.set(bootId, 'suspended');
    else if (final === null && !isCleared && !isBroken) suspicions.set(bootId, 'unwatched');
  }
  return suspicions;
}

/** Returns what the next leader should know, by boot id. Once the hypervisor has answered, failures no longer count. */
export function failedReadingsOf(node: LocalNode, cluster: ClusterPart): Map<string, boolean> {
  const failed = new Map<string, boolean>();
  for (const { bootId } of lostVms(node, cluster)) {
    const watch = cluster.power.watches.get(bootId);
    if (watch === undefined) continue;
    const hasAnswered = watch.running !== null || watch.final !== null;
    failed.set(bootId, !hasAnswered && watch.failures > 0);
  }
  return failed;
}
