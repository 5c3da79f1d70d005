/** The parts that every lab's command shares: its options, its end by a signal, waiting, and tables. */

import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { type ParseArgsConfig, parseArgs } from 'node:util';

/** The checkout, with a slash at its end. This file runs from `dist/scripts/labs`. */
export const root = fileURLToPath(new URL('../../../', import.meta.url));

type Options = NonNullable<ParseArgsConfig['options']>;
type Values<O extends Options> = ReturnType<typeof parseArgs<{ options: O }>>['values'];

/**
 * Reads the options of the command `program` and returns what `check` makes of them. Ends the process after printing
 * `usage` if `--help` is among them, and with code 2 and one sentence if an option is wrong or `check` throws.
 */
export function readOptions<const O extends Options, R>(
  program: string,
  usage: string,
  options: O,
  check: (values: Values<O>) => R,
): R {
  try {
    const argv = process.argv.slice(2);
    if (argv.includes('--help') || argv.includes('-h')) {
      process.stdout.write(`${usage}\n`);
      process.exit(0);
    }
    return check(parseArgs({ options, args: argv }).values);
  } catch (error) {
    // Node's own errors have several sentences.
    const isNodes = error instanceof Error && 'code' in error;
    const sentence = isNodes ? `${error.message.split(/\.?\n|\. /)[0]}: see --help` : messageOf(error);
    process.stderr.write(`${program}: ${sentence}\n`);
    process.exit(2);
  }
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Returns the number that `text` stands for. Throws unless it is a whole number from `least` to `most`. */
export function wholeNumber(option: string, text: string, least: number, most: number): number {
  if (/^\d{1,9}$/.test(text) && Number(text) >= least && Number(text) <= most) return Number(text);
  throw new Error(`${option} is '${text}', but must be a whole number from ${least} to ${most}`);
}

/** The same for a number above 0 that may have decimals. */
export function positiveNumber(option: string, text: string): number {
  if (/^\d{1,9}(\.\d{1,3})?$/.test(text) && Number(text) > 0) return Number(text);
  throw new Error(`${option} is '${text}', but must be a number above 0, such as 2.5`);
}

/** Returns the names in comma-separated `lists`, in the order of `known`; all of `known` if none is given. */
export function chosenNames<N extends string>(option: string, lists: readonly string[], known: readonly N[]): N[] {
  const wanted: readonly string[] = lists.flatMap((list) => list.split(','));
  const unknown = wanted.find((name) => !known.some((each) => each === name));
  if (unknown !== undefined) throw new Error(`${option} has no '${unknown}': use ${known.join(', ')}`);
  return known.filter((name) => wanted.length === 0 || wanted.includes(name));
}

/** Calls `end` when a signal asks this process to stop, then exits with the code that a shell gives to that signal. */
export function endOnSignals(end: () => void): void {
  for (const [signal, code] of [
    ['SIGHUP', 129],
    ['SIGINT', 130],
    ['SIGTERM', 143],
  ] as const) {
    process.on(signal, () => {
      end();
      process.exit(code);
    });
  }
}

const pollIntervalMs = 50;

/** Polls `look` until it returns a truthy value, and returns that. Rejects after `limitMs` with what was waited for. */
export async function until<T>(
  what: string,
  look: () => T | Promise<T>,
  limitMs: number,
): Promise<Exclude<T, null | undefined | false>> {
  const deadline = performance.now() + limitMs;
  for (;;) {
    const found = await look();
    if (found) return found as Exclude<T, null | undefined | false>;
    if (performance.now() > deadline) throw new Error(`waited ${limitMs / 1_000} s for ${what}`);
    await sleep(pollIntervalMs);
  }
}

/** Aligns rows of text in columns: the first `left` columns to the left, the others to the right. */
export function columns(rows: readonly (readonly string[])[], left = 1): string {
  const widths: number[] = [];
  for (const row of rows) for (const [i, cell] of row.entries()) widths[i] = Math.max(widths[i] ?? 0, cell.length);
  const line = (row: readonly string[]) =>
    row.map((cell, i) => (i < left ? cell.padEnd(widths[i] ?? 0) : cell.padStart(widths[i] ?? 0))).join('  ');
  return rows.map((row) => line(row).trimEnd()).join('\n');
}

/** Such as `1.5 s`; a dash for what was not measured. */
export function seconds(ms: number | null | undefined, digits = 1): string {
  return typeof ms === 'number' && Number.isFinite(ms) ? `${(ms / 1_000).toFixed(digits)} s` : '-';
}
