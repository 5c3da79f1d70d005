/**
 * The agent's log: entries with fields in the journal, or else JSON lines on standard output. If they are not read, they
 * are dropped; the agent never blocks.
 */

import { writeSync } from 'node:fs';
import { type Logger, pino } from 'pino';
import { Journal, type SendDatagram } from './journal.js';

/** journald priorities (sd-daemon(3)) by pino level. */
const priorities: Readonly<Record<number, number>> = { 10: 7, 20: 7, 30: 6, 40: 4, 50: 3, 60: 2 };

/**
 * Creates a logger that writes synchronously, so that the last decisions before a reset are not lost in a buffer.
 * @param toJournal null unless standard output leads to the journal
 */
export function createLogger(level: string, toJournal: SendDatagram | null): Logger {
  // Reading process.stdout makes Node set a pipe or socket to non-blocking mode (measured). Otherwise the agent would
  // hang as soon as its output is not read, for instance when journald hangs.
  void process.stdout;
  let torn = false;
  const write = (line: string): void => {
    const written = writeLine(`${torn ? '\n' : ''}${line}`);
    // If nothing of this line was written, an earlier torn line is still unfinished.
    if (written !== 'lost') torn = written === 'torn';
  };
  if (toJournal === null) return pino({ level, base: null, timestamp: pino.stdTimeFunctions.isoTime }, { write });
  const journal = new Journal(toJournal, write);
  process.once('exit', () => journal.flush());
  const writeEntry = (line: string): void => {
    const { level: number, msg = '', ...detail } = JSON.parse(line);
    journal.write({ priority: priorities[number] ?? 6, message: String(msg), detail });
  };
  return pino({ level, base: null, timestamp: false }, { write: writeEntry });
}

/** Writes a line. A full pipe may accept only part of it, or nothing. */
function writeLine(line: string): 'whole' | 'torn' | 'lost' {
  const bytes = Buffer.from(line);
  try {
    return writeSync(1, bytes) === bytes.length ? 'whole' : 'torn';
  } catch {
    // There is no other place to report this.
    return 'lost';
  }
}
