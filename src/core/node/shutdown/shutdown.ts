/**
 * The end of this agent, or of the whole machine.
 *
 * When only the agent ends, its services go on running under the armed watchdog, and the next agent takes them over.
 *
 * When the machine is about to go down, the shutdown policy decides what becomes of its services (`lrmMode`):
 * 1. The services are moved away or stopped.
 * 2. Once nothing runs here, the node says that it is released. The leader commits that, and the others may start what
 *    ran here without waiting for the takeover time.
 * 3. The watchdog is released, and the agent is told that the machine can go down.
 *
 * If a service cannot be stopped, the machine goes down with the watchdog armed.
 */

import { isCounting, releaseWatchdog } from '../../fencing/watchdog-control.js';
import type { LocalService } from '../../lrm/lrm.js';
import { allStopped, needsProtection } from '../../lrm/report.js';
import { type Effect, notice } from '../../protocol/effects.js';
import type { LrmMode } from '../../protocol/messages.js';
import type { ServiceRecord } from '../../state/cluster-state.js';
import type { ClusterOptions } from '../../state/settings.js';
import type { ClusterPart, LocalNode, Shutdown, ShutdownKind, Turn } from '../local-node.js';
import { memberIds } from '../members.js';
import { whyItStays } from '../risks.js';

/** A node that has been in no view for this long cannot hand its services over. It stops them and goes down. */
const aloneMs = 5_000;
/**
 * No node stays up for the others longer than this, because one service that hangs must not keep all machines on. It is
 * far longer than a service takes to stop, and long enough for people to bring back a node whose vote is missing.
 */
const longestStayMs = 600_000;
/**
 * Nothing runs here any more, but the log does not say so after this time. The other nodes cannot commit anything, perhaps
 * because too many of them are down, and waiting longer does not help them.
 */
const unheardMs = 30_000;
/** Time for the other nodes to take what was stopped here, if something else cannot be stopped. */
const handOverMs = 10_000;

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
  notice(effects, 'node', 'info', `this node is about to go down (${kind}): ${sentences[lrmMode(node, cluster)]}`, {
    kind,
  });
}

const sentences: Readonly<Record<LrmMode, string>> = {
  active: 'its services go on running',
  maintenance: 'its services are moved to other nodes',
  shutdown: 'its services are stopped, and started on other nodes',
  restart: 'its services are stopped, and started again when it is back',
  disarm: 'its services are left alone, because the cluster is disarmed',
};

/** The watchdog is released only if nothing runs here. */
function endAgent(node: LocalNode, { lrm, watchdog }: ClusterPart, effects: Effect[]): void {
  if (!isCounting(watchdog)) return;
  if (runsNothing(node) && !needsProtection(lrm)) {
    releaseWatchdog(watchdog, effects);
    return;
  }
  const text =
    'services go on running without an agent: the watchdog stays armed and resets this node unless an agent starts in time';
  notice(effects, 'watchdog', 'warn', text);
}

/** True once the agent has nothing left to do but to end. From then on, the watchdog is neither armed nor extended. */
export function isEnding({ shutdown }: LocalNode): boolean {
  return shutdown !== null && (shutdown.kind === 'restart' || shutdown.prepared);
}

/** Returns what this node does with its services. The manager learns it from the heartbeats. */
export function lrmMode(node: LocalNode, cluster: ClusterPart): LrmMode {
  const { committed } = node.log;
  if (committed.disarm?.phase === 'disarmed') return 'disarm';
  const maintained = committed.nodes[cluster.selfId]?.maintenance === true;
  const { shutdown } = node;
  if (shutdown === null || shutdown.kind === 'restart') return maintained ? 'maintenance' : 'active';
  return maintained ? 'maintenance' : modeByPolicy(committed.options, shutdown.kind);
}

/** Returns what a node that is not in maintenance does with its services when its machine is about to go down. */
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

/** Is the machine about to go down? */
export function isLeaving({ shutdown }: LocalNode): boolean {
  return shutdown !== null && shutdown.kind !== 'restart';
}

/**
 * Must this node stop everything that runs here, whatever the manager wants? Stopping is always safe, even without a
 * view.
 */
export function stopsAll(node: LocalNode, cluster: ClusterPart, nowMs: number): boolean {
  if (!isLeaving(node) || isEnding(node)) return false;
  if (isAlone(node, nowMs)) return true;
  const mode = lrmMode(node, cluster);
  if (mode === 'shutdown') return true;
  // Otherwise the manager first moves away what can be moved, and freezes the rest so that no other node starts it.
  const { mine, services } = cluster.lrm;
  const isLeftHere = ({ sid, state }: ServiceRecord): boolean =>
    state === 'freeze' || state === 'error' || isUnstoppable(services.get(sid));
  return mine.length > 0 && mine.every(isLeftHere);
}

function isAlone({ shutdown }: LocalNode, nowMs: number): boolean {
  return shutdown?.aloneSinceMs != null && nowMs - shutdown.aloneSinceMs >= aloneMs;
}

/**
 * True once this boot runs nothing and will start nothing more. The leader learns it from the heartbeats and commits
 * it, and the services of this boot may then start on other nodes.
 */
export function isReleased(node: LocalNode, cluster: ClusterPart): boolean {
  if (!isLeaving(node) || !runsNothing(node)) return false;
  const mode = lrmMode(node, cluster);
  const waits = cluster.lrm.mine.some((service) => service.state !== 'freeze' && service.state !== 'error');
  return mode === 'shutdown' || !waits;
}

/**
 * Does another node need this one to stay? That is so when others would have no quorum without it, or when all nodes are
 * going down and another one still has services to stop. Without the vote of this node it could lose its lease, and would be
 * reset before they have stopped.
 */
function isNeeded(node: LocalNode, cluster: ClusterPart): boolean {
  if (whyItStays(node, cluster) !== null) return true;
  const { peers, selfId } = cluster;
  const others = memberIds(cluster).filter((nodeId) => nodeId !== selfId);
  const heartbeats = others.map((nodeId) => peers.get(nodeId)?.heartbeat ?? null);
  if (!heartbeats.every((heartbeat) => heartbeat?.lrm.leaving === true)) return false;
  const { nodes } = node.log.committed;
  return others.some((nodeId, i) => nodes[nodeId]?.releasedBootId !== heartbeats[i]?.bootId);
}

function isUnstoppable(local: LocalService | undefined): boolean {
  return local !== undefined && local.failure !== null && local.condition !== 'stopped' && local.operationId === null;
}

/**
 * True if something here can only be ended by the end of the machine, and waiting longer is of no use: everything else
 * was stopped, and the other nodes have taken it or have had the time to.
 */
function isStuck(node: LocalNode, cluster: ClusterPart, shutdown: Shutdown, nowMs: number): boolean {
  const { lrm } = cluster;
  if (!stopsAll(node, cluster, nowMs) || ![...lrm.services.values()].some(isUnstoppable)) return false;
  if (lrm.operations.size > 0) return nowMs - shutdown.sinceMs >= longestStayMs;
  shutdown.stuckSinceMs ??= nowMs;
  const isTaken = lrm.mine.every(({ sid }) => isUnstoppable(lrm.services.get(sid)));
  const handsOver = lrmMode(node, cluster) === 'shutdown' && !isAlone(node, nowMs);
  return isTaken || !handsOver || nowMs - shutdown.stuckSinceMs >= handOverMs;
}

/** Continues the shutdown of the machine. It is called after every event. */
export function prepareShutdown({ node, cluster, nowMs, effects }: Turn): void {
  const { shutdown } = node;
  if (shutdown === null || shutdown.kind === 'restart' || shutdown.prepared) return;
  if (cluster.replica.view !== null) shutdown.aloneSinceMs = null;
  else shutdown.aloneSinceMs ??= nowMs;
  const isKnown = node.log.committed.nodes[cluster.selfId]?.releasedBootId === node.options.bootId;
  const alone = isAlone(node, nowMs);
  const stopped = alone ? runsNothing(node) : isReleased(node, cluster);
  shutdown.stoppedSinceMs = stopped ? (shutdown.stoppedSinceMs ?? nowMs) : null;
  const isUnheard = !isKnown && nowMs - (shutdown.stoppedSinceMs ?? nowMs) >= unheardMs;
  if (stopped && isKnown) shutdown.doneSinceMs ??= nowMs;
  const stayedMs = shutdown.doneSinceMs === null ? 0 : nowMs - shutdown.doneSinceMs;
  const stays = stayedMs < longestStayMs && isNeeded(node, cluster);
  const gone = stopped && (alone || isUnheard || (isKnown && !stays));
  // A restarted agent that has handed over will never know more, see heartbeat-disk/isolation.ts.
  const isUnsure = alone && cluster.isolation.phase === 'withdrawn' && !cluster.acting.hasKnownAll;
  if (!gone && !isUnsure && !isStuck(node, cluster, shutdown, nowMs)) return;
  shutdown.prepared = true;
  const doubt = isUnsure ? 'this agent may not know all resources' : 'a service cannot be stopped';
  finish(cluster, gone ? null : doubt, effects);
}

/** @param doubt why something may still run here; null if nothing does */
function finish({ watchdog }: ClusterPart, doubt: string | null, effects: Effect[]): void {
  const clean = doubt === null;
  if (!clean) {
    const text = `${doubt}: the watchdog stays armed, and resets this node if it does not go down`;
    notice(effects, 'watchdog', 'error', text);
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

/** Has this node looked for every resource that is committed? */
export function hasProbed(node: LocalNode, cluster: ClusterPart): boolean {
  const { lrm } = cluster;
  return lrm.index >= node.log.record.commitIndex && lrm.unknown.size === 0;
}
