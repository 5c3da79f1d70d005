/** The output of `holdfast doctor`. */

import { counted } from '../../core/text.js';
import { section } from '../kit/format.js';
import { type Paint, printable, type Tone } from '../kit/output.js';
import { checks, type Finding } from './checks.js';
import { type Outlook, outlooks } from './survival.js';

type Mark = readonly [string, Tone];

const marks: Readonly<Record<Finding['level'] | 'missing' | 'muted' | Outlook['survives'], Mark>> = {
  missing: ['MISSING', 'notable'],
  muted: ['muted', 'faint'],
  good: ['good', 'good'],
  note: ['note', 'faint'],
  warning: ['WARNING', 'notable'],
  problem: ['PROBLEM', 'bad'],
  yes: ['yes', 'good'],
  partly: ['partly', 'notable'],
  no: ['NO', 'bad'],
  unknown: ['unknown', 'faint'],
};
const markWidth = 9;

/** The first line is a summary, because monitoring shows only that. */
export function renderFindings(findings: readonly (Finding | Outlook)[], paint: Paint): readonly string[] {
  const groups = Object.entries(checks).map(([heading, group]) => [heading, group.map(({ name }) => name)] as const);
  const known = [...groups.flatMap(([, names]) => names), ...outlooks, 'next'];
  const ofNewerNodes = findings.map(({ check }) => check).filter((check) => !known.includes(check));
  const sections: readonly (readonly [string, readonly string[]])[] = [
    ...groups,
    ['Other checks', ofNewerNodes],
    ['What the cluster would survive', outlooks],
  ];
  const lines = sections.flatMap(([heading, names]) => {
    const found = findings.filter(({ check }) => names.includes(check)).flatMap((each) => renderFinding(each, paint));
    return found.length === 0 ? [] : section(heading, found);
  });
  const next = findings.filter(({ check }) => check === 'next');
  return [
    summaryOf(findings),
    ...lines,
    // A remedy such as "put the value in quotes" says nothing without its cause.
    ...next.flatMap(({ text, remedy }) =>
      section('Next step', [text, ...(remedy === null ? [] : [`-> ${remedy}`])].map(printable)),
    ),
  ];
}

function summaryOf(findings: readonly Finding[]): string {
  const count = (level: Finding['level']) => {
    const names = findings.filter((each) => each.level === level).map(({ check }) => check);
    return names.length === 0 ? [] : [`${counted(names.length, level)} (${[...new Set(names)].join(', ')})`];
  };
  const faults = [...count('problem'), ...count('warning')].join(', ') || 'no problems found';
  const missing = [...new Set(findings.flatMap((each) => each.missing ?? []))];
  return missing.length === 0 ? faults : `${faults}; not set up: ${printable(missing.join(', '))}`;
}

export function renderFinding(finding: Finding | Outlook, paint: Paint): readonly string[] {
  const { check, level, text, remedy, missing, code, isMuted } = finding;
  const label = code === undefined ? '' : ` ${paint('faint', `[${printable(code)}]`)}`;
  const kind = missing ? 'missing' : isMuted ? 'muted' : level;
  const [mark, tone] = marks['survives' in finding ? finding.survives : kind];
  const line = `${paint(tone, mark)}${' '.repeat(markWidth - mark.length)}${printable(check)}: ${printable(text)}${label}`;
  return remedy === null ? [line] : [line, `${' '.repeat(markWidth)}-> ${printable(remedy)}`];
}
