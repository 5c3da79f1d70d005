/** What a check of `holdfast doctor` returns. Anything graver than a note is a row of the table of warnings. */

import type { Problem } from '../../core/problem.js';
import type { StatusReport, Warning } from '../../status/report.js';
import { mutedUntil, parseMutes } from '../../status/warnings/mutes.js';
import { type WarningCode, warningTable } from '../../status/warnings/table.js';

type Found = Problem & Partial<Pick<Warning, 'subjects'>> & { readonly missing?: string };
type Some = Found | readonly Found[] | null;

export type Line =
  | readonly ['note', Found & { readonly code?: string; readonly isMuted?: true }]
  | readonly [Warning['level'], Found & { readonly code: string; readonly isMuted?: true }];

export function asNotes(found: Some): Line[] {
  return [found ?? []].flat().map((each) => ['note', each]);
}

export function asWarnings(code: WarningCode, found: Some): Line[] {
  return [found ?? []].flat().map((each) => [warningTable[code].level, { ...each, code }]);
}

/** Gives the code to those that are no notes. */
export function withCode(code: WarningCode, found: readonly (readonly ['warning' | 'note', Problem])[]): Line[] {
  return found.flatMap(([level, each]) => (level === 'note' ? asNotes(each) : asWarnings(code, each)));
}

/** @param nodes what it is about, unless it names its own subjects */
export function afterMutes(line: Line, nodes: readonly string[], status: StatusReport | null): Line {
  const [, found] = line;
  const { code, subjects = nodes } = found;
  if (code === undefined || status === null) return line;
  const isMuted = mutedUntil(parseMutes(status.options.mutedWarnings), { code, subjects }, status.wallMs) !== undefined;
  return isMuted ? ['note', { ...found, isMuted }] : line;
}
