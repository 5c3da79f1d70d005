/** The problems of the status on a terminal. */

import type { ClusterProblem } from '../../status/problems/cluster-problem.js';
import { wrapped } from '../kit/format.js';
import { type Paint, printable } from '../kit/output.js';

const marks = { problem: ['bad', 'PROBLEM'], warning: ['notable', 'WARNING'], note: ['faint', 'NOTE'] } as const;

export function titleLine({ level, title, codes }: ClusterProblem, paint: Paint): string {
  const [tone, mark] = marks[level];
  const label = codes.length === 0 ? '' : ` ${paint('faint', `[${printable(codes.join(', '))}]`)}`;
  return `${paint(tone, mark)} ${printable(title)}${label}`;
}

/** Returns the lines of each. No error is repeated. */
export function problemBlocks(problems: readonly ClusterProblem[], paint: Paint, columns: number): string[][] {
  const shown = new Set<string>();
  return problems.map((problem) => {
    const { details, next, remedies, errors } = problem;
    const fresh = errors.filter((each) => !shown.has(each));
    for (const error of fresh) shown.add(error);
    const part = (label: string, texts: readonly string[]): string[] =>
      texts.flatMap((text, at) =>
        wrapped(`  ${paint('faint', at === 0 ? label : ' '.repeat(label.length))}`, printable(text), columns),
      );
    return [
      titleLine(problem, paint),
      ...part('', details),
      ...part('Next:   ', next),
      ...part('Remedy: ', remedies),
      ...part('Error:  ', fresh),
    ];
  });
}
