/** The agent's log: JSON lines on standard output. If they are not read, lines are dropped; the agent never blocks. */

import { writeSync } from 'node:fs';
import { type Logger, pino } from 'pino';

/** journald priorities (sd-daemon(3)) by pino level. */
const priorities: Readonly<Record<number, number>> = { 10: 7, 20: 7, 30: 6, 40: 4, 50: 3, 60: 2 };

/**
 * Creates a logger that writes synchronously, so that the last decisions before a reset are not lost in a buffer.
 * @param underJournal prefix each line with its priority, for journald
 */
export function createLogger(level: string, underJournal: boolean): Logger {
  // Reading process.stdout makes Node set a pipe or socket to non-blocking mode (measured). Otherwise the agent would
  // hang as soon as its output is not read, for instance when journald hangs.
  void process.stdout;
  let torn = false;
  const destination = {
    [Symbol.for('pino.metadata')]: true,
    lastLevel: 30,
    write(line: string): void {
      const prefix = underJournal ? `<${priorities[this.lastLevel] ?? 6}>` : '';
      const written = writeLine(`${torn ? '\n' : ''}${prefix}${line}`);
      // If nothing of this line was written, an earlier torn line is still unfinished.
      if (written !== 'lost') torn = written === 'torn';
    },
  };
  return pino({ level, base: null, timestamp: pino.stdTimeFunctions.isoTime }, destination);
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
