/**
 * Notices that a boot which was declared fenced is still running resources: its node was paused, or the proof was wrong.
 * Every survivor does this for itself and records it as an incident, so it needs neither a commit nor a cluster version.
 * The fenced node only says when it was last active. Its reset waits for nothing.
 *
 * Being heard is not enough, because a boot that ran nothing had no armed watchdog and rightly outlives its fencing.
 */

import { isCounting } from '../core/fencing/watchdog-control.js';
import { pulseMs } from '../core/links/links.js';
import { operationOf } from '../core/lrm/lrm.js';
import { isActive, isStopped } from '../core/lrm/states.js';
import { heardAfterMs } from '../core/node/fence-devices/checks.js';
import { type ClusterPart, isLrmBroken, type LocalNode, type NodeEvent } from '../core/node/local-node.js';
import type { Effect } from '../core/protocol/effects.js';
import type { Activity, LastActive } from '../core/state/activity.js';
import { isFenced } from '../core/state/cluster-state.js';
import type { IncidentBook } from '../incidents/book.js';
import { doubleRunText, likelyCause } from '../incidents/double-runs.js';
import type { IncidentRecord } from '../incidents/record.js';
import type { EventCounts } from '../status/event-counts.js';
import type { EventLog } from './event-log.js';

export type DoubleRunBook = Pick<IncidentBook, 'all' | 'noteOutlived'>;

/**
 * A slot can change twice after its writer has died: a read that hung returns an old pulse, and a write that hung lands
 * late. Its first content is old too, but then no read has hung.
 */
const liveDiskPulses = 4;
/** Queued messages arrive in a burst, oldest first. The verdict waits this long for the newest one. */
const settleMs = 2_000;
/** A node that was active in its last message may have stayed so until the next one was overdue. */
const afterLastMs = 2 * pulseMs;
/** Two clocks differ in rate by less than this factor. */
const clockRates = 1.002;

interface Heard {
  readonly fromId: number;
  readonly path: 'corosync' | 'pulse' | 'disk';
  readonly sender: Activity & { readonly bootId: string; readonly incarnation: string; readonly seq: number };
}

/** The newest message of another node. Instants are by this node's clock. */
interface Sighting {
  readonly bootId: string;
  readonly incarnation: string;
  readonly seq: number;
  readonly lastActive: LastActive;
  /** It has not been active after this. Delays and pauses only make the estimate later, so the earliest one is kept. */
  readonly activeMs: number;
}

/** Instants are when this agent learned of the event, so they are never too early. */
interface FencedBoot {
  readonly fencedMs: number;
  /** Its resources that were started elsewhere. */
  readonly startedMs: Map<string, number>;
  diskPulses: number;
  /** When it was first proved to be alive; null if it has not been. */
  aliveMs: number | null;
  /** How many resources this agent has reported; null if it has not reported the boot. */
  reported: number | null;
}

export class DoubleRuns {
  readonly #node: LocalNode;
  readonly #book: DoubleRunBook | undefined;
  readonly #counts: EventCounts;
  readonly #events: Pick<EventLog, 'notice'>;
  readonly #sightings = new Map<number, Sighting>();
  /** By boot id. */
  readonly #fenced = new Map<string, FencedBoot>();
  #records: readonly IncidentRecord[] = [];
  #wasActive = false;
  #activeMs: number | null = null;
  /** Nothing was active when this agent started, and no VM has been migrated to it since. */
  #wasIdle: boolean;

  /** @param wasIdle the previous agent of this boot has left nothing running */
  constructor(
    node: LocalNode,
    book: DoubleRunBook | undefined,
    counts: EventCounts,
    events: Pick<EventLog, 'notice'>,
    wasIdle = false,
  ) {
    this.#wasIdle = wasIdle || node.options.watchdog?.active !== true;
    this.#node = node;
    this.#book = book;
    this.#counts = counts;
    this.#events = events;
  }

  /** True if none of this node's resources can be active. */
  get isIdle(): boolean {
    const { cluster } = this.#node;
    return cluster !== null && !this.#isActive(cluster);
  }

  #isActive(cluster: ClusterPart): boolean {
    return hasActiveResource(this.#node, cluster, this.#wasIdle && this.#activeMs === null);
  }

  /** Call it after each step of the core. It adds this node's activity to the heartbeats and pulses in `effects`. */
  follow(event: NodeEvent, effects: Effect[], nowMs: number): void {
    const { cluster } = this.#node;
    if (cluster === null) return;
    if (cluster.lrm.incoming.length > 0) this.#wasIdle = false;
    this.#addActivity(cluster, effects, nowMs);
    if (this.#book === undefined) return;
    const heard = heardIn(event);
    if (heard !== null && heard.fromId !== cluster.selfId) this.#hear(heard, nowMs);
    if (event.type === 'message' && event.message.type === 'do-view-change')
      this.#hearRejoin(event.fromId, event.message.incarnation, nowMs);
    if (event.type !== 'tick') return;
    this.#followRecords(this.#book.all(), nowMs);
    if (this.#fenced.size > 0) for (const sighting of this.#sightings.values()) this.#judge(sighting, nowMs);
  }

  #addActivity(cluster: ClusterPart, effects: Effect[], nowMs: number): void {
    let lastActive: LastActive | null | undefined;
    for (const [at, effect] of effects.entries()) {
      if (effect.type === 'pulse' || effect.type === 'disk-pulse') {
        lastActive ??= this.#lastActive(cluster, nowMs);
        // The core does not keep a pulse, and a copy of each would slow the simulator by a quarter.
        Object.assign(effect.pulse, { lastActive });
      } else if (effect.type === 'send' && effect.message.type === 'heartbeat') {
        lastActive ??= this.#lastActive(cluster, nowMs);
        effects[at] = { ...effect, message: { ...effect.message, lastActive } };
      }
    }
  }

  #lastActive(cluster: ClusterPart, nowMs: number): LastActive | null {
    const isActiveNow = this.#isActive(cluster);
    // The last one may have stopped at any time since the previous message.
    if (isActiveNow || this.#wasActive) this.#activeMs = nowMs;
    this.#wasActive = isActiveNow;
    if (this.#activeMs === null) return null;
    return { atMs: this.#activeMs, agoMs: isActiveNow ? 0 : Math.max(1, nowMs - this.#activeMs) };
  }

  #hear({ fromId, path, sender }: Heard, nowMs: number): void {
    const { bootId, incarnation, seq, lastActive } = sender;
    const known = this.#sightings.get(fromId);
    const isSameAgent = known?.incarnation === incarnation;
    if (lastActive == null || (isSameAgent && seq <= known.seq)) return;
    const estimateMs = nowMs - lastActive.agoMs * clockRates;
    const isSameRun = isSameAgent && known.lastActive.atMs === lastActive.atMs;
    const activeMs = isSameRun ? Math.min(known.activeMs, estimateMs) : estimateMs;
    this.#sightings.set(fromId, { bootId, incarnation, seq, lastActive, activeMs });

    const boot = this.#fencedBoot(fromId, bootId, nowMs);
    if (boot === undefined) return;
    // Corosync delivers a dead node's last message before the view in which that node is fenced.
    if (path !== 'corosync' && nowMs - boot.fencedMs <= heardAfterMs) return;
    if (path !== 'disk' || ++boot.diskPulses >= liveDiskPulses) boot.aliveMs ??= nowMs;
  }

  /** A resumed node may join a view and reset itself before its next heartbeat is due. Its last one is still current then. */
  #hearRejoin(fromId: number, incarnation: string, nowMs: number): void {
    const known = this.#sightings.get(fromId);
    if (known?.incarnation !== incarnation || known.lastActive.agoMs > 0) return;
    const boot = this.#fencedBoot(fromId, known.bootId, nowMs);
    if (boot?.aliveMs !== null) return;
    boot.aliveMs = nowMs;
    this.#sightings.set(fromId, { ...known, activeMs: nowMs });
  }

  #fencedBoot(nodeId: number, bootId: string, nowMs: number): FencedBoot | undefined {
    return isFenced(this.#node.log.committed, nodeId, bootId) ? this.#track(bootId, nowMs) : this.#fenced.get(bootId);
  }

  #track(bootId: string, nowMs: number): FencedBoot {
    const fresh = { fencedMs: nowMs, startedMs: new Map(), diskPulses: 0, aliveMs: null, reported: null };
    const boot = this.#fenced.get(bootId) ?? fresh;
    this.#fenced.set(bootId, boot);
    return boot;
  }

  #followRecords(records: readonly IncidentRecord[], nowMs: number): void {
    if (records === this.#records) return;
    this.#records = records;
    const nodes = Object.values(this.#node.log.committed.nodes);
    for (const { atMs, node, bootId, takeovers, doubleRun } of records) {
      for (const sid of doubleRun?.sids ?? []) this.#counts.onDuplicate(sid, atMs);
      if (takeovers === undefined || bootId === undefined) continue;
      // The log forgets a removed node. If it has the boot as alive, it lags behind, or has overruled the incident's log.
      if (nodes.some((each) => each.name === node && each.bootId === bootId && !each.fencedBootIds.includes(bootId))) {
        this.#fenced.delete(bootId);
        this.#records = [];
        continue;
      }
      const { startedMs } = this.#track(bootId, nowMs);
      for (const sid in takeovers) if (takeovers[sid] && !startedMs.has(sid)) startedMs.set(sid, nowMs);
    }
  }

  #judge({ bootId, lastActive, activeMs }: Sighting, nowMs: number): void {
    const boot = this.#fenced.get(bootId);
    if (boot?.aliveMs == null || nowMs - boot.aliveMs < settleMs) return;
    const untilMs = lastActive.agoMs === 0 ? activeMs + afterLastMs : activeMs;
    if (untilMs <= boot.fencedMs) return;
    const sids = [...boot.startedMs].flatMap(([sid, atMs]) => (atMs < untilMs ? sid : []));
    if (boot.reported !== null && sids.length <= boot.reported) return;
    const loss = this.#book?.noteOutlived(bootId, nowMs - activeMs, sids);
    if (loss == null) return;
    boot.reported = sids.length;
    const text = `${doubleRunText(loss.node, loss)}; ${likelyCause(loss.proof)}`;
    this.#events.notice({ kind: 'node', level: 'error', text, detail: { bootId, proof: loss.proof } });
  }
}

/**
 * A resource that a restarted agent has not probed yet counts if its predecessor has left the watchdog armed.
 * @param hasBeenIdle nothing was active when the predecessor ended, or has been since
 */
function hasActiveResource(node: LocalNode, { lrm, watchdog }: ClusterPart, hasBeenIdle: boolean): boolean {
  if (isLrmBroken(node)) return isCounting(watchdog);
  for (const sid of lrm.mine.keys()) {
    const local = lrm.resources.get(sid);
    if (local === undefined) continue;
    if (isActive(local) || operationOf(lrm, local) === 'start') return true;
    if (!isStopped(local) && isCounting(watchdog) && !hasBeenIdle) return true;
  }
  return false;
}

function heardIn(event: NodeEvent): Heard | null {
  if (event.type === 'message' && event.message.type === 'heartbeat')
    return { fromId: event.fromId, path: 'corosync', sender: event.message };
  if (event.type === 'pulse' && event.pulse.ping === undefined)
    return { fromId: event.fromId, path: 'pulse', sender: event.pulse };
  return event.type === 'disk-pulse' ? { fromId: event.fromId, path: 'disk', sender: event.pulse } : null;
}
