/**
 * Records the unplanned restarts and the forced stops of this node's resources as incidents. They are not in the log: they
 * also happen on a node that cannot commit, and a crash loop would push everything else out of it.
 */

import type { Interruption } from '../core/lrm/crashes.js';
import { isMine } from '../core/lrm/lrm.js';
import { isRunning } from '../core/lrm/states.js';
import { isWanted } from '../core/manager/input.js';
import type { ClusterPart, LocalNode, NodeEvent } from '../core/node/local-node.js';
import type { Effect, Notice } from '../core/protocol/effects.js';
import { nodeName } from '../core/state/electorate.js';
import type { IncidentBook } from '../incidents/book.js';
import { interruptionRecord, type Restart } from '../incidents/interruptions.js';
import type { IncidentRecord } from '../incidents/record.js';
import type { Clock } from '../ports/clock.js';

export type InterruptionBook = Pick<IncidentBook, 'open' | 'put' | 'putInSeries' | 'spread'>;

export class Interruptions {
  readonly #node: LocalNode;
  readonly #book: InterruptionBook | undefined;
  readonly #clock: Pick<Clock, 'wallMs'>;
  /** A resource may start and crash again between two ticks. */
  #awaitsStart = false;

  constructor(node: LocalNode, book: InterruptionBook | undefined, clock: Pick<Clock, 'wallMs'>) {
    this.#node = node;
    this.#book = book;
    this.#clock = clock;
  }

  /** Call it after each step of the core. */
  follow(event: NodeEvent, effects: readonly Effect[]): void {
    const [{ cluster }, book] = [this.#node, this.#book];
    if (cluster === null || book === undefined) return;
    if (event.type === 'tick' || (event.type === 'outcome' && this.#awaitsStart)) this.#endRestarts(cluster, book);
    for (const effect of effects)
      if (effect.type === 'notice' && effect.notice.detail.interruption !== undefined)
        this.#record(cluster, book, effect.notice);
  }

  #record({ electorate, selfId }: ClusterPart, book: InterruptionBook, { detail }: Notice): void {
    const interruption = detail.interruption as Interruption;
    const [sid, node] = [String(detail.sid), nodeName(electorate, selfId)];
    const isSame = (record: IncidentRecord): boolean => record.sid === sid && record.node === node;
    if (interruption === 'found-down' && book.open().some(isSame)) return;
    const record = interruptionRecord(interruption, {
      sid,
      node,
      atMs: this.#clock.wallMs(),
      cause: String(detail.cause),
      count: Number(detail.count ?? 1),
      index: this.#node.log.record.commitIndex,
      ...(typeof detail.supervisor === 'string' && { supervisor: detail.supervisor }),
    });
    this.#awaitsStart ||= record.endedMs === null;
    book.putInSeries(record);
    book.spread();
  }

  /** Every node does this, because the one that has recorded a crash may never come back. */
  #endRestarts(cluster: ClusterPart, book: InterruptionBook): void {
    this.#awaitsStart = false;
    for (const record of book.open()) {
      const { restart, events } = record;
      if (restart === undefined) continue;
      const runsOn = this.#endOf(cluster, record, restart);
      if (runsOn === undefined) this.#awaitsStart = true;
      else {
        const endedMs = Math.max(record.atMs, this.#clock.wallMs());
        book.put({ ...record, restart: { ...restart, runsOn }, endedMs, events: events + 1 });
      }
    }
  }

  /** Returns the node that runs the resource again; null if it is no longer supposed to run, undefined while it is down. */
  #endOf({ lrm, electorate }: ClusterPart, record: IncidentRecord, { index }: Restart): string | null | undefined {
    const { committed, record: stored } = this.#node.log;
    if (stored.commitIndex < index) return undefined;
    const resource = committed.services[record.sid ?? ''];
    if (resource === undefined || !isWanted(resource)) return null;
    const node = nodeName(electorate, resource.nodeId ?? 0);
    if (resource.running && resource.uid > index) return node;
    const local = node === record.node && isMine(lrm, resource) ? lrm.resources.get(resource.sid) : undefined;
    return local !== undefined && isRunning(local) && local.operationId === null ? node : undefined;
  }
}
