/** Formats lists, numbers and durations for all messages. */

import { maxListed } from './names.js';

/** Returns `one` for a count of 1, and `many` otherwise: `plural(n, 'is', 'are')`, `plural(n, 'node')`. */
export function plural(count: number, one: string, many = `${one}s`): string {
  return count === 1 ? one : many;
}

/** Such as `1 node` or `3 nodes`. */
export function counted(count: number, one: string, many?: string): string {
  return `${count} ${plural(count, one, many)}`;
}

export function capitalized(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

export function wholeSeconds(ms: number): number {
  return Math.round(ms / 1_000);
}

/** Joins names for a sentence: `a, b and c`. Of a long list only the first four are named: `a, b, c, d and 5 more`. */
export function list(names: readonly string[]): string {
  const more = names.length - maxListed;
  if (more > 0) return `${names.slice(0, maxListed).join(', ')} and ${more} more`;
  const last = names.at(-1) ?? '';
  return names.length > 1 ? `${names.slice(0, -1).join(', ')} and ${last}` : last;
}

/** Returns a duration such as `62 s`, `14 min` or `3 h`. */
export function durationText(ms: number): string {
  const s = Math.max(0, Math.round(ms / 1_000));
  if (s < 120) return `${s} s`;
  return s < 7_200 ? `${Math.round(s / 60)} min` : `${Math.round(s / 3_600)} h`;
}

/** Quotes a word for a shell, if it needs that. */
export function shellQuoted(word: string): string {
  return /^[\w./:@+,=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/** Quotes at most 80 characters of a value. */
export function quoted(value: unknown): string {
  return JSON.stringify(String(value).slice(0, 80));
}
