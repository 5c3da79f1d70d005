/**
 * The shutdown of this agent, or of the whole node.
 *
 * When only the agent exits, its resources keep running under the armed watchdog, and the next agent adopts them.
 *
 * When the node is about to go down, the shutdown policy decides what happens to its resources (`lrmMode`):
 * 1. The resources are moved away or stopped.
 * 2. Once nothing runs here, the node reports that it has released them. The leader commits that, and the others may
 *    start them without waiting for the takeover time.
 * 3. The watchdog is released, and the agent is notified that the node can go down.
 *
 * If a resource cannot be stopped, the node goes down with the watchdog armed.
 */

import { isCounting, releaseWatchdog } from '../../fencing/watchdog-control.js';
import type { LocalResource } from '../../lrm/local-resource.js';
import { cannotStop } from '../../lrm/local-resource.js';
import { allStopped, needsProtection, strays } from '../../lrm/report.js';
import { sometimes } from '../../marks.js';
import { type Effect, notice } from '../../protocol/effects.js';
import type { LrmMode } from '../../protocol/messages.js';
import { isShutDown } from '../../state/cluster-shutdown.js';
import type { ServiceRecord } from '../../state/cluster-state.js';
import type { ClusterOptions } from '../../state/settings.js';
import {
  type ClusterPart,
  isLrmBroken,
  type LocalNode,
  type Shutdown,
  type ShutdownKind,
  type Turn,
} from '../local-node.js';
import { memberIds } from '../members.js';
import { isAlone, longestStayMs, whyShutdownWaits } from './staying.js';

/**
 * The limit for the log to record that nothing runs here any more. Beyond it, the other nodes evidently cannot commit,
 * perhaps because too many of them are down, and waiting longer does not help them.
 */
const unheardMs = 30_000;
/** Time for the other nodes to take what was stopped here, if something else cannot be stopped. */
const handOverMs = 10_000;
/** Time for the manager to adopt what was started here by hand, which is then stopped or moved like any resource. */
const adoptionMs = 30_000;

export function onShutdown({ node, cluster, nowMs, effects }: Turn, kind: ShutdownKind): void {
  if (node.shutdown !== null && node.shutdown.kind !== 'restart') return;
  node.shutdown = {
    kind,
    sinceMs: nowMs,
    aloneSinceMs: null,
    stoppedSinceMs: null,
    doneSinceMs: null,
    stuckSinceMs: null,
    prepared: false,
  };
  if (kind === 'restart') {
    endAgent(node, cluster, effects);
    return;
  }
  const what = isShutDown(node.log.committed) ? 'the whole cluster is shut down' : sentences[lrmMode(node, cluster)];
  sometimes('shutdown-announced');
  notice(effects, 'node', 'info', `this node is about to go down (${kind}): ${what}`, { kind });
}

const sentences: Readonly<Record<LrmMode, string>> = {
  active: 'its resources keep running',
  maintenance: 'its resources will be moved to other nodes',
  shutdown: 'its resources will be stopped, and started on other nodes',
  restart: 'its resources will be stopped, and restarted when it is back',
  disarm: 'its resources are left alone, because the cluster is disarmed',
};

/** The watchdog is released only if nothing runs here. */
function endAgent(node: LocalNode, { lrm, watchdog }: ClusterPart, effects: Effect[]): void {
  if (!isCounting(watchdog)) return;
  if (runsNothing(node) && !needsProtection(lrm)) {
    releaseWatchdog(watchdog, effects);
    return;
  }
  const text =
    'resources keep running without an agent: the watchdog stays armed, and resets this node unless an agent starts in time';
  notice(effects, 'watchdog', 'warn', text);
}

/** True once the agent has nothing left to do but exit. From then on, the watchdog is neither armed nor extended. */
export function isEnding({ shutdown }: LocalNode): boolean {
  return shutdown !== null && (shutdown.kind === 'restart' || shutdown.prepared);
}

/** Returns what this node does with its resources. The manager learns it from the heartbeats. */
export function lrmMode(node: LocalNode, cluster: ClusterPart): LrmMode {
  const { committed } = node.log;
  if (committed.disarm?.phase === 'disarmed') return 'disarm';
  const maintained = committed.nodes[cluster.selfId]?.maintenance === true;
  const { shutdown } = node;
  if (shutdown === null || shutdown.kind === 'restart') return maintained ? 'maintenance' : 'active';
  // In this mode the node leaves its resources to the manager, which stops those of all nodes in order.
  return maintained || isShutDown(committed) ? 'maintenance' : modeByPolicy(committed.options, shutdown.kind);
}

/** Returns what a node that is not in maintenance does with its resources when it is about to go down. */
export function modeByPolicy({ shutdownPolicy }: ClusterOptions, kind: 'reboot' | 'poweroff'): LrmMode {
  switch (shutdownPolicy) {
    case 'migrate':
      return 'maintenance';
    case 'freeze':
      return 'restart';
    case 'failover':
      return 'shutdown';
    case 'conditional':
      return kind === 'reboot' ? 'restart' : 'shutdown';
  }
}

/** Is the node about to go down? */
export function isLeaving({ shutdown }: LocalNode): boolean {
  return shutdown !== null && shutdown.kind !== 'restart';
}

/**
 * Must this node stop everything that runs here, whatever the manager wants? Stopping is always safe, even without a
 * view.
 */
export function stopsAll(node: LocalNode, cluster: ClusterPart, nowMs: number): boolean {
  if (!isLeaving(node) || isEnding(node)) return false;
  if (isAlone(node, nowMs) || cluster.shutdownWatch.stopsAll) return true;
  const mode = lrmMode(node, cluster);
  if (mode === 'shutdown') return true;
  // Otherwise the manager first moves away what can be moved, and freezes the rest so that no other node starts it.
  const { mine, resources } = cluster.lrm;
  const isLeftHere = ({ sid, state }: ServiceRecord): boolean =>
    state === 'freeze' || state === 'error' || isUnstoppable(resources.get(sid));
  return mine.size > 0 && [...mine.values()].every(isLeftHere);
}

/**
 * True once this boot runs nothing and will start nothing more. The leader learns it from the heartbeats and commits
 * it, and this boot's resources may then start on other nodes.
 */
export function isReleased(node: LocalNode, cluster: ClusterPart): boolean {
  if (!isLeaving(node) || !runsNothing(node)) return false;
  const mode = lrmMode(node, cluster);
  const waits = [...cluster.lrm.mine.values()].some(
    (service) => service.state !== 'freeze' && service.state !== 'error',
  );
  return mode === 'shutdown' || !waits;
}

/**
 * True if all nodes are going down, and another one still has resources to stop. A further loss could then cost it its
 * lease before they have stopped.
 */
function awaitsOthers(node: LocalNode, cluster: ClusterPart): boolean {
  const { peers, selfId } = cluster;
  const others = memberIds(cluster).filter((nodeId) => nodeId !== selfId);
  const heartbeats = others.map((nodeId) => peers.get(nodeId)?.heartbeat ?? null);
  if (!heartbeats.every((heartbeat) => heartbeat?.lrm.leaving === true)) return false;
  const { nodes } = node.log.committed;
  return others.some((nodeId, i) => nodes[nodeId]?.releasedBootId !== heartbeats[i]?.bootId);
}

function isUnstoppable(local: LocalResource | undefined): boolean {
  return local !== undefined && cannotStop(local) && local.operationId === null;
}

/**
 * True if something here will only die with the node, and waiting longer is pointless: everything else was stopped, and
 * the other nodes have taken it or have had time to.
 */
function isStuck(node: LocalNode, cluster: ClusterPart, shutdown: Shutdown, nowMs: number): boolean {
  const { lrm } = cluster;
  if (!stopsAll(node, cluster, nowMs) || ![...lrm.resources.values()].some(isUnstoppable)) return false;
  if (lrm.operations.size > 0) return nowMs - shutdown.sinceMs >= longestStayMs;
  shutdown.stuckSinceMs ??= nowMs;
  const isTaken = [...lrm.mine.keys()].every((sid) => isUnstoppable(lrm.resources.get(sid)));
  const handsOver = lrmMode(node, cluster) === 'shutdown' && !isAlone(node, nowMs);
  return isTaken || !handsOver || nowMs - shutdown.stuckSinceMs >= handOverMs;
}

/**
 * True if only strays keep this node up, and the manager has not adopted them. It cannot on a node without an armed watchdog,
 * so they are left to the host's own shutdown.
 */
function hasOnlyStrays(node: LocalNode, cluster: ClusterPart, shutdown: Shutdown, nowMs: number): boolean {
  const { lrm, isolation } = cluster;
  const { length } = nowMs - shutdown.sinceMs < adoptionMs ? [] : strays(lrm);
  if (length === 0 || !hasProbed(node, cluster) || !allStopped(lrm, isolation.areMovesOver, length)) return false;
  return whyShutdownWaits(node, cluster, nowMs) === null;
}

/** Continues the node's shutdown. It is called after every event. */
export function prepareShutdown({ node, cluster, nowMs, effects }: Turn): void {
  const { shutdown } = node;
  if (shutdown === null || shutdown.kind === 'restart' || shutdown.prepared) return;
  if (cluster.replica.view !== null) shutdown.aloneSinceMs = null;
  else shutdown.aloneSinceMs ??= nowMs;
  const isKnown =
    node.log.committed.nodes[cluster.selfId]?.releasedBootId === node.options.bootId || cluster.watchdog.declaredFenced;
  const alone = isAlone(node, nowMs);
  const stopped = alone ? runsNothing(node) : isReleased(node, cluster);
  shutdown.stoppedSinceMs = stopped ? (shutdown.stoppedSinceMs ?? nowMs) : null;
  const isUnheard = !isKnown && nowMs - (shutdown.stoppedSinceMs ?? nowMs) >= unheardMs;
  if (stopped && isKnown) shutdown.doneSinceMs ??= nowMs;
  const stayedMs = shutdown.doneSinceMs === null ? 0 : nowMs - shutdown.doneSinceMs;
  const stays = stayedMs < longestStayMs && awaitsOthers(node, cluster);
  const gone =
    stopped && (alone || isUnheard || (isKnown && !stays)) && whyShutdownWaits(node, cluster, nowMs) === null;
  // A restarted agent that has handed over will never know more, see heartbeat-disk/isolation.ts.
  const isUnsure = alone && cluster.isolation.phase === 'withdrawn' && !cluster.acting.hasKnownAll;
  const isLeft = !gone && hasOnlyStrays(node, cluster, shutdown, nowMs);
  if (!gone && !isUnsure && !isLeft && !isStuck(node, cluster, shutdown, nowMs)) return;
  shutdown.prepared = true;
  const left = isLeft
    ? 'a resource that was started outside Holdfast is still running'
    : 'a resource cannot be stopped';
  const doubt = isUnsure ? 'this agent may not know of all resources' : left;
  finish(cluster, gone ? null : doubt, effects);
}

/** @param doubt why something may still be running here; null if nothing is */
function finish({ watchdog }: ClusterPart, doubt: string | null, effects: Effect[]): void {
  const clean = doubt === null;
  if (!clean) {
    const effect = isCounting(watchdog)
      ? 'the watchdog stays armed, and resets this node if it does not go down'
      : 'it ends with this node';
    notice(effects, 'watchdog', 'error', `${doubt}: ${effect}`);
  } else {
    releaseWatchdog(watchdog, effects);
  }
  effects.push({ type: 'prepared', clean });
}

/**
 * True if it is certain that nothing runs here. An agent that has just started is never certain, because it does not
 * know yet what an earlier agent has left running.
 */
export function runsNothing(node: LocalNode): boolean {
  const { cluster } = node;
  if (cluster === null || !cluster.acting.hasKnownAll || !hasProbed(node, cluster)) return false;
  return allStopped(cluster.lrm, cluster.isolation.areMovesOver);
}

/** Has this node probed every committed resource? */
export function hasProbed(node: LocalNode, cluster: ClusterPart): boolean {
  const { lrm } = cluster;
  return !isLrmBroken(node) && lrm.index >= node.log.record.commitIndex && lrm.unknown.size === 0;
}
