/**
 * What a node does when it learns that its own boot was declared fenced. It starts nothing more in that boot.
 *
 * If it may be running a resource, it resets itself at once: the others may be running that too. If its probes have found
 * nothing, a reset only serves to make it usable again, which is not worth the unmanaged guests that it would kill. Such a
 * node stays up, keeps voting, and asks for a reboot.
 */

import { isCounting, releaseWatchdog } from '../fencing/watchdog-control.js';
import { mayBeHere } from '../lrm/lrm.js';
import { allStopped } from '../lrm/report.js';
import { sometimes } from '../marks.js';
import { type Problem, problem } from '../problem.js';
import { notice } from '../protocol/effects.js';
import { isFenced, type ServiceRecord } from '../state/cluster-state.js';
import { mayRun } from '../state/service-states.js';
import { type ClusterPart, isLrmBroken, type Turn } from './local-node.js';
import type { FencedBoot } from './memory.js';

/** The time that a node without an armed watchdog gets to probe the resources, and to count its guests. */
const proofMs = 30_000;

export function resetIfFenced(turn: Turn): void {
  const { node, cluster, nowMs, effects } = turn;
  const fenced: FencedBoot = cluster.fencedBoot;
  if (fenced.phase === 'resetting' || !isFenced(node.log.committed, cluster.selfId, node.options.bootId)) return;
  cluster.watchdog.declaredFenced = true;
  fenced.sinceMs ??= nowMs;
  if (fenced.phase === 'probing') {
    fenced.phase = nextPhase(turn, nowMs - fenced.sinceMs >= proofMs);
    announce(turn);
  }
  // It gets no lease any more.
  if (fenced.phase === 'awaiting-reboot') releaseWatchdog(cluster.watchdog, effects);
}

/** True if this boot was declared fenced, and has not proved that it runs nothing. */
export function mayBeReset({ watchdog, fencedBoot }: ClusterPart): boolean {
  return watchdog.declaredFenced && fencedBoot.phase !== 'awaiting-reboot';
}

function nextPhase({ node, cluster }: Turn, isOverdue: boolean): FencedBoot['phase'] {
  const { lrm, watchdog, heartbeats, isolation } = cluster;
  // It cannot repeat the proof, and has started nothing since.
  if (isLrmBroken(node) && node.options.awaitedReboot === true) return 'awaiting-reboot';
  const guests = heartbeats.report?.otherGuests;
  // The log has recorded such a resource as running here unmanaged, so no other node starts it.
  const isLeftHere = (sid: string): boolean => {
    const resource = node.log.committed.services[sid];
    return resource !== undefined && !mayRun(resource.state) && mayBeHere(lrm, resource);
  };
  const excused = [...lrm.present].filter((sid) => lrm.unknown.has(sid) || isLeftHere(sid)).length;
  // An ignored resource is not probed, and counts among the guests only if it is a VM or a container.
  const mayRunUnmanaged = ({ sid, state }: ServiceRecord): boolean =>
    isLeftHere(sid) && (state === 'ignored' || lrm.present.has(sid));
  const killsNothing = guests === 0 && !Object.values(node.log.committed.services).some(mayRunUnmanaged);
  if (killsNothing || isLrmBroken(node) || !allStopped(lrm, isolation.areMovesOver, excused)) return 'resetting';
  // The node waits for no probe of a resource that its watchdog may be guarding, and for one of its own only to spare guests.
  const mayBeRunning = (sid: string): boolean => isCounting(watchdog) || (lrm.mine.has(sid) && guests === undefined);
  if ([...lrm.unknown].some(mayBeRunning)) return 'resetting';
  const isBehind = lrm.index < node.log.record.commitIndex;
  if (!isOverdue) return lrm.unknown.size > 0 || isBehind || guests === undefined ? 'probing' : 'awaiting-reboot';
  // A probe without a result is no evidence against a resource that was last seen stopped.
  const isUnproved = (sid: string): boolean => lrm.resources.get(sid)?.lastKnown !== 'stopped';
  return isBehind || [...lrm.unknown].some(isUnproved) ? 'resetting' : 'awaiting-reboot';
}

function announce({ cluster, effects }: Turn): void {
  sometimes('fenced-boot-alive');
  if (cluster.fencedBoot.phase === 'resetting') {
    const reason = 'this boot was declared fenced, so other nodes may be running its resources';
    notice(effects, 'watchdog', 'error', `${reason}: resetting this node`);
    effects.push({ type: 'last-words' }, { type: 'watchdog-reset', reason });
  } else if (cluster.fencedBoot.phase === 'awaiting-reboot') {
    notice(effects, 'node', 'error', rebootRequest('this node').text);
  }
}

export function rebootRequest(name: string): Problem {
  const text = `${name} was declared fenced, and takes no resources in this boot. It runs none, so it has not reset itself`;
  return problem(text, 'stop or move its unmanaged guests, and reboot it');
}
