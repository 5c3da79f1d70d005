/** The warnings that an operator has muted. They are stored in the option `muted-warnings`, as `CODE[,SUBJECT[,END]] …`. */

import type { Warning } from '../report.js';

export interface Mute {
  readonly code: string;
  /** Empty: all subjects, also future ones. */
  readonly subject: string;
  /** Wall clock. Null: for good. */
  readonly untilMs: number | null;
}

export function parseMutes(text: string): Mute[] {
  return (text.match(/\S+/g) ?? []).map((entry) => {
    const [code = '', subject = '', end] = entry.split(',');
    // An impossible date mutes nothing.
    return { code, subject, untilMs: end === undefined ? null : Date.parse(end) || 0 };
  });
}

export function showMutes(mutes: readonly Mute[]): string {
  const entryOf = ({ code, subject, untilMs }: Mute): string => {
    if (untilMs !== null) return `${code},${subject},${new Date(untilMs).toISOString().slice(0, 19)}Z`;
    return subject === '' ? code : `${code},${subject}`;
  };
  return mutes.map(entryOf).join(' ');
}

export function isInForce({ untilMs }: Mute, wallMs: number): boolean {
  return untilMs === null || untilMs > wallMs;
}

/**
 * Returns the end of the silence, or null if it has none; undefined if the warning is not muted. Each of its subjects has to
 * be muted, so that an accepted risk does not hide a new one.
 */
export function mutedUntil(
  mutes: readonly Mute[],
  { code, subjects }: Pick<Warning, 'code' | 'subjects'>,
  wallMs: number,
): number | null | undefined {
  const own = mutes.filter((mute) => mute.code === code);
  const endOf = (name: string): number =>
    Math.max(
      ...own.flatMap(({ subject, untilMs }) => (subject === '' || subject === name ? (untilMs ?? Infinity) : [])),
    );
  const untilMs = Math.min(...(subjects.length === 0 ? [''] : subjects).map(endOf));
  if (untilMs <= wallMs) return undefined;
  return Number.isFinite(untilMs) ? untilMs : null;
}
