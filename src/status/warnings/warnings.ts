/** Looks for the warnings of the table, and sets the muted ones apart. */

import { problem } from '../../core/problem.js';
import { nodeName } from '../../core/state/electorate.js';
import type { ReportInput } from '../input.js';
import { resourcesAmong, titleOf } from '../problems/title.js';
import type { StatusReport, Warning } from '../report.js';
import { mutedUntil, parseMutes } from './mutes.js';
import type { Row } from './row.js';
import { warningTable } from './table.js';

export const rows: readonly (readonly [code: string, Row])[] = Object.entries<Row>(warningTable);

/** Returns all warnings of a row. The muted ones have `mutedUntilMs`. */
export function warningsOf(code: string, { about, level, title, find, notify }: Row, input: ReportInput): Warning[] {
  const all = [find(input) || []].flat();
  if (all.length === 0) return [];
  const { cluster, log } = input.node;
  const mutes = parseMutes(log.committed.options.mutedWarnings);
  const isOfNode = typeof notify === 'string' ? about === 'watchdog' || about === 'resets' : notify.scope === 'node';
  const local = cluster && nodeName(cluster.electorate, cluster.selfId);
  const self = local !== null && isOfNode ? local : [];
  return all.map(({ subjects: named, ...found }) => {
    const subjects = named ?? [found.node ?? self].flat();
    const mutedUntilMs = mutedUntil(mutes, { code, subjects }, input.wallMs);
    const titled = { node: found.node ?? local, resources: resourcesAmong(subjects) };
    const muting = mutedUntilMs !== undefined && { mutedUntilMs };
    return { code, about, level, title: titleOf(title, titled), ...found, subjects, ...muting };
  });
}

/** @param contain returns the fallback if a row throws */
export function allWarnings(
  input: ReportInput,
  contain: (find: () => Warning[]) => Warning[],
  display?: Row['onlyIn'],
): Pick<StatusReport, 'warnings' | 'mutedWarnings'> {
  const warnings: Warning[] = [];
  const mutedWarnings: Warning[] = [];
  for (const [code, row] of rows) {
    if (row.onlyIn !== undefined && row.onlyIn !== display) continue;
    const all = contain(() => warningsOf(code, row, input));
    const unmuted = all.filter(({ mutedUntilMs }) => mutedUntilMs === undefined);
    warnings.push(...limited(unmuted, row));
    mutedWarnings.push(...all.filter(({ mutedUntilMs }) => mutedUntilMs !== undefined));
  }
  return { warnings, mutedWarnings };
}

function limited(all: readonly Warning[], { limit: [count, remedy] = [all.length, ''] }: Row): readonly Warning[] {
  const [first, ...others] = all.slice(count);
  if (first === undefined) return all;
  const { code, about, level, title } = first;
  const subjects = [...new Set([first, ...others].flatMap((each) => each.subjects))];
  const rest = problem(`${others.length + 1} more of this kind`, remedy);
  return [...all.slice(0, count), { code, about, level, title, ...rest, subjects }];
}
