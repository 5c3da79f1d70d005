/**
 * Sends log entries to journald with their fields (https://systemd.io/JOURNAL_NATIVE_PROTOCOL/). It never waits: while
 * journald's socket is full, entries are queued, and beyond a limit they are dropped.
 */

import { fstatSync } from 'node:fs';
import { constants } from 'node:os';

export const journalSocket = '/run/systemd/journal/socket';

export interface JournalEntry {
  /** As in syslog(3). */
  readonly priority: number;
  readonly message: string;
  readonly detail: Readonly<Record<string, unknown>>;
}

/** Sends one datagram without waiting, and returns 0 or an errno. */
export type SendDatagram = (text: string) => number;

/** With these limits an entry fits into a datagram, and the queue into a few megabytes. */
const limits = { valueCharacters: 4_096, fields: 32, queuedCharacters: 2_000_000 } as const;
const retryMs = 20;

/** True if standard output is the stream that systemd has connected to the journal, and was not redirected since. */
export function isOutputJournal(): boolean {
  const stream = process.env.JOURNAL_STREAM;
  if (stream === undefined) return false;
  const { dev, ino } = fstatSync(1, { bigint: true });
  return stream === `${dev}:${ino}`;
}

/** Shows a message on the terminals of all users. By default journald does so only for `emerg`: see journald.conf(5). */
export function broadcast(send: SendDatagram, message: string): void {
  send(datagramOf({ priority: 0, message, detail: {} }));
}

export class Journal {
  readonly #send: SendDatagram;
  readonly #writeLine: (line: string) => void;
  #queue: { readonly datagram: string; readonly line: string }[] = [];
  #queuedCharacters = 0;
  #dropped = 0;

  /** @param writeLine takes an entry without its fields if the socket cannot be used */
  constructor(send: SendDatagram, writeLine: (line: string) => void) {
    this.#send = send;
    this.#writeLine = writeLine;
  }

  write(entry: JournalEntry): void {
    if (this.#queuedCharacters > limits.queuedCharacters) this.#dropped++;
    // Otherwise a retry is already planned.
    else if (this.#enqueue(entry) === 1) this.#drain();
  }

  /** Call it when the process exits, because the last entries say why. */
  flush(): void {
    for (const { datagram, line } of this.#queue.splice(0)) if (this.#send(datagram) !== 0) this.#writeLine(line);
  }

  #enqueue(entry: JournalEntry): number {
    const datagram = datagramOf(entry);
    this.#queuedCharacters += datagram.length;
    return this.#queue.push({ datagram, line: `<${entry.priority}>${oneLine(entry.message)}\n` });
  }

  #drain(): void {
    for (let next = this.#queue[0]; next !== undefined; next = this.#queue[0]) {
      const error = this.#send(next.datagram);
      if (error === constants.errno.EAGAIN) {
        setTimeout(() => this.#drain(), retryMs).unref();
        return;
      }
      if (error !== 0) this.#writeLine(next.line);
      this.#queue.shift();
      this.#queuedCharacters -= next.datagram.length;
      if (this.#dropped === 0) continue;
      const dropped = this.#dropped;
      this.#dropped = 0;
      const message = `log entries were dropped because journald did not accept them in time: ${dropped}`;
      this.#enqueue({ priority: 4, message, detail: { dropped } });
    }
  }
}

function datagramOf({ priority, message, detail }: JournalEntry): string {
  const { err } = detail;
  const { code, stack } = typeof err === 'object' && err !== null ? (err as Record<string, unknown>) : {};
  const own = Object.entries({ ...detail, code: detail.code ?? code, stack })
    .filter(([, value]) => ['string', 'number', 'boolean'].includes(typeof value) && value !== '')
    .slice(0, limits.fields)
    .map(([key, value]) => `HOLDFAST_${fieldName(key)}=${oneLine(String(value))}\n`);
  // The facility is `daemon`, as for the standard output of a service.
  return `MESSAGE=${oneLine(message)}\nPRIORITY=${priority}\nSYSLOG_FACILITY=3\nSYSLOG_IDENTIFIER=holdfastd\n${own.join('')}`;
}

/** `nodeId` becomes `NODE_ID`. Journald ignores a field with other characters, or with more than 64. */
function fieldName(key: string): string {
  return key
    .replace(/([a-z\d])([A-Z])/g, '$1_$2')
    .replace(/\W/g, '_')
    .toUpperCase()
    .slice(0, 55);
}

/** A line break would begin another field, and journalctl hides a message with control characters. */
function oneLine(text: string): string {
  return text.slice(0, limits.valueCharacters).replace(/\p{Cc}+/gu, ' ');
}
