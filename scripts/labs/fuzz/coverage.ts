/** What a campaign has reached, and what it has not. */

import { marks } from '../../../src/core/marks.js';
import { excuses } from '../../../src/sim/invariants/excuses.js';
import type { Build } from './instrument/build.js';
import { isState, type Population } from './search/population.js';
import type { Situation } from './search/situations.js';

/** A mark that is never reached is untested, and an excuse that never applies only hides bugs. */
export const required: readonly Situation[] = [
  ...Object.keys(marks).map((name) => `mark ${name}` as const),
  ...Object.keys(excuses).map((name) => `excuse ${name}` as const),
];

export function coverageLine({ files, counters }: Build, population: Population): string {
  const lines = files.flatMap(({ counterOfLine }) => [...counterOfLine.values()]);
  const share = (count: number, total: number): string => `${((100 * count) / total).toFixed(1)} % of ${total}`;
  const { goals } = population;
  return [
    `${share(lines.filter((counter) => population.has(counter)).length, lines.length)} lines`,
    `${share(goals.filter((goal) => typeof goal === 'number').length, counters)} branches`,
    `${required.filter((goal) => population.has(goal)).length} of ${required.length} marks and excuses`,
    `${goals.filter(isState).length} states`,
  ].join(', ');
}

/** One line for each file of the core with lines that did not run, such as `src/core/text.ts (4): 3-5 9`. */
export function unexecutedLines({ files }: Build, population: Population): string[] {
  return files.flatMap(({ path, counterOfLine }) => {
    const ranges: number[][] = [[]];
    for (const [line, counter] of [...counterOfLine].sort(([a], [b]) => a - b)) {
      if (population.has(counter)) ranges.push([]);
      else ranges.at(-1)?.push(line);
    }
    const words = ranges.flatMap((range) => (range.length > 1 ? `${range[0]}-${range.at(-1)}` : range.map(String)));
    return words.length === 0 ? [] : `${path} (${ranges.flat().length}): ${words.join(' ')}`;
  });
}
