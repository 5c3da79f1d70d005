/** One verdict for a monitoring system, from all rows of the table of warnings that are not muted. */

import { withoutRemedy } from '../core/problem.js';
import type { ReportInput } from './input.js';
import { resourcesIn, withOneListing } from './listing.js';
import type { Warning } from './report.js';
import { allWarnings } from './warnings/warnings.js';

export interface Health {
  /** `critical` if there is a warning of the level `problem`. */
  readonly status: 'ok' | 'warning' | 'critical';
  /** One line. It names the first of `warnings`. */
  readonly text: string;
  /** The problems come first. */
  readonly warnings: readonly Warning[];
  /** The number of muted warnings, which do not count. */
  readonly muted: number;
}

export function healthOf(input: ReportInput): Health {
  return withOneListing(() => verdictOn(input));
}

function verdictOn(input: ReportInput): Health {
  const { warnings: all, mutedWarnings } = allWarnings(input, (find) => find(), 'health');
  const warnings = ['problem', 'warning'].flatMap((wanted) => all.filter(({ level }) => level === wanted));
  const [first] = warnings;
  const muted = mutedWarnings.length;
  if (first === undefined) return { status: 'ok', text: allIsWell(input), warnings, muted };
  const more = warnings.length === 1 ? '' : `, and ${warnings.length - 1} more`;
  return {
    status: first.level === 'problem' ? 'critical' : 'warning',
    text: withoutRemedy(first) + more,
    warnings,
    muted,
  };
}

function allIsWell({ node: { log } }: ReportInput): string {
  const nodes = Object.values(log.committed.nodes).filter(({ state }) => state !== 'gone');
  const online = nodes.filter(({ state }) => state === 'online');
  const running = resourcesIn(log.committed).filter((each) => each.running);
  return `nodes online: ${online.length} of ${nodes.length}, resources running: ${running.length}`;
}
