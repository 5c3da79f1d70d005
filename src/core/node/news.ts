/** Tells news from routine. After news, all periodic work is due (periodic-work.ts). */

import { isHeld } from '../fencing/lease.js';
import { awakeOf } from '../lrm/lrm.js';
import type { Effect } from '../protocol/effects.js';
import type { Heartbeat, LrmReport } from '../protocol/messages.js';
import type { ClusterPart, NodeEvent, Turn } from './local-node.js';

/** Must be called before the event is handled. An outcome is news only if something follows from it. */
export function isNews(cluster: ClusterPart, event: NodeEvent, nowMs: number): boolean {
  if (event.type === 'message' && event.message.type === 'heartbeat')
    return !isRepetition(cluster, event.fromId, event.message, nowMs);
  return event.type === 'report' ? !cluster.quiet.isIdle : event.type !== 'outcome';
}

/** True if this turn has done more than a healthy cluster does every second, or has news for the other nodes. */
export function hasMadeNews({ cluster, effects }: Turn): boolean {
  return cluster.heartbeats.isDue || !effects.every(isRoutine);
}

function isRoutine(effect: Effect): boolean {
  if (effect.type === 'operate') return effect.operation === 'monitor';
  return (
    effect.type === 'send' ||
    effect.type === 'pulse' ||
    effect.type === 'disk-pulse' ||
    effect.type === 'watchdog-extend'
  );
}

/** For whom a change of the field is news. With `none`, the next tick is soon enough, or the code below decides. */
type Audience = 'all' | 'leader' | 'none';

const heartbeatFields = audiencesOf<Heartbeat>({
  ...{ type: 'none', seq: 'none', echoes: 'none', silences: 'none', load: 'none', lrm: 'none', stored: 'none' },
  ...{ incarnation: 'all', bootId: 'all', protocol: 'all', vmUuid: 'all', logVersion: 'all', protection: 'all' },
  ...{ epoch: 'all', enteredEpoch: 'all', storing: 'all', leadsLast: 'all', cannotDecide: 'all' },
  ...{ fenceBoundMs: 'all', electorate: 'all', configured: 'all', deviceIsVoting: 'all', commitIndex: 'leader' },
  ...{ digest: 'none', resyncFrom: 'none', isLogHalted: 'none', bugs: 'none', slowSaveMs: 'none', resetFor: 'none' },
  ...{ apart: 'none', wantsNewView: 'none', lastActive: 'none' },
  ...{
    clusterId: 'none',
    hosts: 'none',
    forcedIndex: 'none',
    provisional: 'none',
    overruled: 'none',
    contests: 'none',
  },
});

const reportFields = audiencesOf<LrmReport>({
  // The two lists are equal only if both are absent, as they nearly always are.
  ...{ leaving: 'all', isEnded: 'all', copies: 'all', confirmed: 'all' },
  ...{ revision: 'leader', probedThrough: 'leader', lookedThrough: 'leader', canRun: 'leader', active: 'leader' },
  ...{ exposed: 'leader', mode: 'leader', empty: 'leader', released: 'leader' },
  // The revision stands for the lists.
  ...{ results: 'none', strays: 'none', remains: 'none', unseen: 'none', down: 'none', held: 'none' },
  ...{ warmingUp: 'none', probesOverdue: 'none', storageWaits: 'none', outOfTime: 'none', migratesLive: 'none' },
  ...{ overdue: 'none', crashing: 'none', looking: 'none', awaitsReboot: 'none' },
});

/** The compiler demands a decision for each new field. */
function audiencesOf<Fields>(audiences: Readonly<Record<keyof Fields, Audience>>) {
  const names = Object.keys(audiences) as (keyof Fields)[];
  const agreeOn = (audience: Audience) => {
    const compared = names.filter((name) => audiences[name] === audience);
    return (a: Fields, b: Fields): boolean => compared.every((name) => a[name] === b[name]);
  };
  return { areSameForAll: agreeOn('all'), areSameForLeader: agreeOn('leader') };
}

/** Most heartbeats have nothing new for this node. While it has no lease, any echo may be the awaited one. */
function isRepetition(cluster: ClusterPart, fromId: number, next: Heartbeat, nowMs: number): boolean {
  const last = cluster.peers.get(fromId)?.heartbeat ?? null;
  const isLoadRoutine = next.load === null || cluster.quiet.isIdle;
  return (
    last !== null &&
    // Only the leader places resources by their load, and fences a silent node.
    (cluster.replica.leadership === null || (isLoadRoutine && next.silences.length === 0)) &&
    (isHeld(cluster.lease, nowMs) || next.echoes.length === 0) &&
    heartbeatFields.areSameForAll(next, last) &&
    reportFields.areSameForAll(next.lrm, last.lrm) &&
    next.resetFor?.length === last.resetFor?.length &&
    (isSameForLeader(next, last) || isForLeader(cluster, fromId))
  );
}

function isSameForLeader(a: Heartbeat, b: Heartbeat): boolean {
  return (
    heartbeatFields.areSameForLeader(a, b) &&
    reportFields.areSameForLeader(a.lrm, b.lrm) &&
    a.stored?.index === b.stored?.index &&
    JSON.stringify(a.lrm.looking) === JSON.stringify(b.lrm.looking)
  );
}

/**
 * Does only the leader need this node's acknowledgements and resource reports? The source of a move also waits for the
 * target's report.
 */
function isForLeader({ replica, lrm }: ClusterPart, fromId: number): boolean {
  const { view, leadership } = replica;
  const follows = view !== null && leadership === null && fromId !== view.leaderId;
  return follows && !awakeOf(lrm).some(({ state }) => state === 'migrate');
}
