/** Notices the near misses of this node, counts them for the metrics, and records them as incidents. */

import { isEnforced } from '../core/fencing/watchdog-control.js';
import { saveLimitMs } from '../core/log/saving.js';
import type { ClusterPart, LocalNode, NodeEvent } from '../core/node/local-node.js';
import type { Effect } from '../core/protocol/effects.js';
import { nodeName } from '../core/state/electorate.js';
import { type NearMiss, nearMissRecord } from '../incidents/near-misses.js';
import type { EventCounts } from '../status/event-counts.js';
import type { AgentPorts } from './ports.js';

/** A lease or a watchdog is close to its end when less than this share of it is left. */
const closeShare = 1 / 3;

const inSeconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;

export class NearMisses {
  readonly #node: LocalNode;
  readonly #ports: Pick<AgentPorts, 'incidents' | 'clock' | 'watchdog'>;
  readonly #counts: EventCounts;
  /** It is recorded once corosync has given this node its name. */
  #hasCrashed: boolean;
  /** The end of the lease after the last step; null unless the watchdog depends on it. */
  #deadlineMs: number | null = null;
  #slowSaveMs = 0;
  #latenessMs = 0;

  /** @param hasCrashed the previous agent of this boot has not stopped in order */
  constructor(node: LocalNode, ports: AgentPorts, counts: EventCounts, hasCrashed: boolean) {
    this.#node = node;
    this.#ports = ports;
    this.#counts = counts;
    this.#hasCrashed = hasCrashed;
  }

  /** Call it after each step of the core. */
  follow(event: NodeEvent, effects: readonly Effect[], nowMs: number): void {
    const { cluster } = this.#node;
    if (cluster === null) return;
    if (this.#hasCrashed) {
      this.#hasCrashed = false;
      this.#record('agent-restart', (node) => `the agent on ${node} has hung or crashed, and was restarted`);
    }
    this.#followLease(cluster, nowMs);
    if (event.type === 'saved') this.#followStore(cluster);
    if (event.type === 'tick') this.#followKeeper(cluster);
    if (effects.some(({ type }) => type === 'corosync-stop'))
      this.#record(
        'left-ring',
        (node) => `${node} has stopped its own corosync for a while, because its links were bad`,
      );
  }

  #followLease({ lease, watchdog }: ClusterPart, nowMs: number): void {
    const before = this.#deadlineMs;
    this.#deadlineMs = isEnforced(watchdog) ? lease.deadlineMs : null;
    if (before === null || lease.deadlineMs <= before) return;
    const leftMs = before - nowMs;
    // A short renewal would otherwise count again at the next one.
    if (leftMs < 0 || leftMs >= closeShare * lease.leaseMs || lease.deadlineMs - nowMs < closeShare * lease.leaseMs)
      return;
    const what = `was ${inSeconds(leftMs)} from self-fencing, because its lease was not renewed`;
    this.#record('lease', (node) => `${node} ${what}`, lease.leaseMs - leftMs);
  }

  /** A disk that stays slow counts once, and once more if it stalls. */
  #followStore({ replica: { slowSaveMs: tookMs } }: ClusterPart): void {
    const gradeOf = (ms: number): number => Number(ms > 0) + Number(ms > saveLimitMs);
    const isWorse = gradeOf(tookMs) > gradeOf(this.#slowSaveMs);
    this.#slowSaveMs = tookMs;
    if (!isWorse) return;
    const text = (node: string): string => `the disk of ${node} took ${inSeconds(tookMs)} for one write to its store`;
    this.#record('store-stall', text, tookMs, tookMs <= saveLimitMs);
  }

  #followKeeper({ times, watchdog }: ClusterPart): void {
    const lateMs = isEnforced(watchdog) ? (this.#ports.watchdog?.stats().worstLatenessMs ?? 0) : 0;
    if (lateMs <= this.#latenessMs) return;
    this.#latenessMs = lateMs;
    const limitMs = times.timeoutS * 1_000;
    if (lateMs < closeShare * limitMs) return;
    const what = `was petted ${inSeconds(lateMs)} late, with a timeout of ${times.timeoutS} s`;
    this.#record('watchdog', (node) => `the watchdog of ${node} ${what}`, lateMs);
  }

  #record(miss: NearMiss, textOf: (node: string) => string, lastedMs = 0, isMinor = false): void {
    const [{ cluster }, { incidents: book, clock }] = [this.#node, this.#ports];
    this.#counts.nearMisses[miss]++;
    if (cluster === null || book === undefined) return;
    const node = nodeName(cluster.electorate, cluster.selfId);
    const endedMs = Math.round(clock.wallMs());
    const times = { atMs: Math.max(0, endedMs - Math.round(lastedMs)), endedMs };
    book.putInSeries(nearMissRecord(miss, { node, text: textOf(node), ...times, isMinor }));
    book.spread();
  }
}
