/**
 * Notifies of the resources that a fenced boot may have run twice. The incident records what has been sent, so a restart
 * or a new leader neither loses nor repeats a message. Only an operator can tell whether the data is intact, so the
 * problem is solved when the incident is acknowledged.
 */

import { capitalized, list } from '../core/text.js';
import type { IncidentBook } from '../incidents/book.js';
import { type DoubleRun, doubleRunText, likelyCause } from '../incidents/double-runs.js';
import type { IncidentRecord } from '../incidents/record.js';
import type { Account } from './alerts.js';

/** The other nodes wait this long for the leader, which may not exist. */
const leaderWaitMs = 60_000;

export interface DueMessage {
  readonly record: IncidentRecord;
  readonly status: 'problem' | 'solved';
  readonly account: Account;
}

export class DoubleRunMessages {
  readonly #book: Pick<IncidentBook, 'all' | 'put'>;
  #records: readonly IncidentRecord[] = [];
  #unsent: readonly IncidentRecord[] = [];
  /** By the id of the incident. */
  readonly #dueSinceMs = new Map<string, number>();

  constructor(book: Pick<IncidentBook, 'all' | 'put'>) {
    this.#book = book;
  }

  /** Returns the messages that this node has to send now, and records them as sent. */
  take(isLeader: boolean, nowMs: number): DueMessage[] {
    const records = this.#book.all();
    if (records !== this.#records) this.#unsent = records.filter((record) => nextStatus(record) !== null);
    this.#records = records;
    for (const id of this.#dueSinceMs.keys())
      if (!this.#unsent.some((record) => record.id === id)) this.#dueSinceMs.delete(id);
    return this.#unsent.flatMap((record) => {
      const status = nextStatus(record);
      const sinceMs = this.#dueSinceMs.get(record.id) ?? nowMs;
      this.#dueSinceMs.set(record.id, sinceMs);
      if (status === null || record.doubleRun === undefined || (!isLeader && nowMs - sinceMs < leaderWaitMs)) return [];
      this.#book.put({ ...record, notified: status, events: record.events + 1 });
      return { record, status, account: accounts[status](record, record.doubleRun) };
    });
  }
}

function nextStatus({ doubleRun, notified, acknowledged }: IncidentRecord): DueMessage['status'] | null {
  if (doubleRun === undefined) return null;
  if (notified === undefined) return 'problem';
  return notified === 'problem' && acknowledged !== undefined ? 'solved' : null;
}

const accounts: Readonly<Record<DueMessage['status'], (record: IncidentRecord, run: DoubleRun) => Account>> = {
  problem: ({ id, node }, run) => ({
    title: doubleRunText(node, run),
    more:
      `Both copies may have written to the same storage. ${capitalized(likelyCause(run.proof))}.\n` +
      `'holdfast incidents' lists the resources. When you have checked them, run 'holdfast incidents --ack ${id}'.`,
    resources: run.sids,
  }),
  solved: ({ acknowledged }, { sids }) => ({
    title: `${acknowledged?.user} has acknowledged that ${list(sids)} may have run twice`,
    more: '',
    resources: sids,
  }),
};
