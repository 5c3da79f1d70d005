/**
 * Compares the replicas of a view by a digest of their state, and resynchronizes one that has diverged or whose log is
 * halted. It keeps its entries and its vote, and only replaces its committed state with that of another member.
 */

import { sometimes } from '../marks.js';
import { contain, noteBug } from '../protocol/bugs.js';
import { type Effect, notice } from '../protocol/effects.js';
import type { Heartbeat, StateTransfer } from '../protocol/messages.js';
import { copyState } from '../state/cluster-state.js';
import { digestOf } from '../state/digest.js';
import { isQuorum, nodeName, votersOf } from '../state/electorate.js';
import { archive } from './archiving.js';
import { installSnapshot, lastIndex, snapshotOf, withAllEntries } from './log.js';
import type { Peers } from './membership.js';
import { electorateOf, type Replica, type ViewContext } from './replica.js';
import { save } from './saving.js';

/** The digest is computed only when nothing has been committed for this long, so that it delays no failover. */
const quietMs = 900;
/** The interval between two transfers, which may have megabytes, and between two attempts at a halted entry. */
const retryMs = 5_000;

/** Returns this node's part of a heartbeat. */
export function resyncFieldsOf(replica: Replica): Pick<Heartbeat, 'digest' | 'resyncFrom' | 'isLogHalted'> {
  const { log } = replica;
  const { source } = replica.resync;
  const digest = currentDigest(replica);
  return {
    ...(digest !== null && { digest }),
    ...(source !== null && { resyncFrom: source.nodeId }),
    ...(log.halt !== null && { isLogHalted: true }),
  };
}

function currentDigest({ log, resync: { own } }: Replica): number | null {
  return own?.state === log.committed && own.index === log.record.commitIndex ? own.digest : null;
}

function updateDigest({ log, resync }: Replica, nowMs: number): void {
  const { commitIndex } = log.record;
  if (resync.own?.state !== log.committed || resync.own.index !== commitIndex)
    resync.own = { state: log.committed, index: commitIndex, sinceMs: nowMs, digest: null };
  if (nowMs - resync.own.sinceMs >= quietMs) resync.own.digest ??= digestOf(log.committed);
}

/** Returns the members of the view that can be compared with this node now, grouped by their state. */
export function replicaGroups(replica: Replica, peers: Peers): number[][] {
  const { view, log, protocol, selfId } = replica;
  const digest = currentDigest(replica);
  if (view === null || digest === null) return [];
  const groups = new Map([[digest, [selfId]]]);
  for (const { nodeId, heartbeat } of peers.values()) {
    if (nodeId === selfId || heartbeat?.digest === undefined || heartbeat.epoch !== view.epoch) continue;
    // Another version may have other settings.
    if (heartbeat.commitIndex !== log.record.commitIndex || heartbeat.protocol !== protocol) continue;
    groups.set(heartbeat.digest, [...(groups.get(heartbeat.digest) ?? []), nodeId]);
  }
  return [...groups.values()];
}

/** Must be called once a second. */
export function considerResync(replica: Replica, context: ViewContext, effects: Effect[]): void {
  const { log, view, resync, bugs, selfId } = replica;
  const { nowMs, participants } = context;
  if (log.halt !== null && nowMs >= resync.retryAtMs) {
    noteBug({ bugs, nowMs, effects }, 'entry', `entry ${log.record.commitIndex + 1}`, log.halt.error);
    log.halt.isRetryDue = true;
    resync.retryAtMs = nowMs + retryMs;
  }
  contain({ bugs, nowMs, effects }, 'reporting', 'digest', () => updateDigest(replica, nowMs));
  if (view === null) {
    resync.source = null;
    return;
  }
  const members = [...participants.values()].filter(({ heartbeat }) => heartbeat?.epoch === view.epoch);
  const sound = members.filter(({ heartbeat }) => heartbeat?.resyncFrom === undefined);
  // A divergence stays proved when later commits make the digests incomparable.
  if (!resync.source?.hasDiverged || !sound.some(({ nodeId }) => nodeId === resync.source?.nodeId)) {
    const ahead = sound.find(({ heartbeat }) => (heartbeat?.commitIndex ?? 0) > log.record.commitIndex);
    const nodeId = log.halt === null ? betterReplica(replica, context) : ahead?.nodeId;
    resync.source = nodeId === undefined ? null : { nodeId, hasDiverged: log.halt === null };
  }
  const isAsked = members.some(({ heartbeat }) => heartbeat?.resyncFrom === selfId);
  if (!isAsked || resync.source !== null || nowMs < resync.sendAtMs) return;
  resync.sendAtMs = nowMs + retryMs;
  const snapshot = snapshotOf(log, log.record.commitIndex, copyState(log.committed));
  effects.push({ type: 'send', message: { type: 'state-transfer', epoch: view.epoch, snapshot } });
}

/**
 * Returns a member whose state replaces this node's. The state of a quorum is right. If all voters have reported and no
 * quorum agrees, the leader's is, because the resources were placed by it.
 */
function betterReplica(replica: Replica, context: ViewContext): number | undefined {
  const digest = currentDigest(replica);
  if ([...context.participants.values()].every(({ heartbeat }) => heartbeat?.digest === digest)) return undefined;
  const groups = replicaGroups(replica, context.participants);
  if (groups.length < 2) return undefined;
  const electorate = electorateOf(replica, context);
  const haveAllReported = votersOf(electorate).every(
    ({ nodeId, votes }) => votes === 0 || groups.flat().includes(nodeId),
  );
  const right =
    groups.find((group) => isQuorum(electorate, group)) ??
    groups.find((group) => haveAllReported && group.includes(replica.view?.leaderId ?? 0));
  return right?.includes(replica.selfId) ? undefined : right?.[0];
}

export function onStateTransfer(
  replica: Replica,
  fromId: number,
  { epoch, snapshot }: StateTransfer,
  context: ViewContext,
  effects: Effect[],
): void {
  const { log, view, resync } = replica;
  const { source } = resync;
  if (source?.nodeId !== fromId || epoch !== view?.epoch || epoch !== log.record.enteredEpoch) return;
  if (snapshot.index < log.record.commitIndex || snapshot.index > lastIndex(log.record)) return;
  sometimes('replica-resynchronized');
  const before = { ...log };
  installSnapshot(log, snapshot);
  if (source.hasDiverged) archive(before, 'diverged', withAllEntries(log), effects);
  save(replica, effects);
  resync.source = null;
  const why = source.hasDiverged ? 'the state of this node had diverged' : 'the log of this node was halted';
  notice(effects, 'store', 'warn', `${why}: it was resynchronized from ${nodeName(context.configured, fromId)}`);
}
