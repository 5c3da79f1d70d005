/** What a campaign has reached, and what it has not. */

import { marks } from '../../../src/core/marks.js';
import { excuses } from '../../../src/sim/invariants/excuses.js';
import type { Build, CountedFile } from './instrument/build.js';
import { isState, type Population } from './search/population.js';
import type { Situation } from './search/situations.js';

/** A mark that is never reached is untested, and an excuse that never applies only hides bugs. */
export const required: readonly Situation[] = [
  ...Object.keys(marks).map((name) => `mark ${name}` as const),
  ...Object.keys(excuses).map((name) => `excuse ${name}` as const),
];

export function coreOf({ files }: Build): CountedFile[] {
  return files.filter(({ path }) => path.startsWith('src/core/'));
}

export function coverageLine(build: Build, population: Population): string {
  const share = (counters: readonly number[]): string =>
    `${((100 * counters.filter((each) => population.has(each)).length) / counters.length).toFixed(1)} % of ${counters.length}`;
  return [
    `${share(coreOf(build).flatMap(({ counterOfLine }) => [...counterOfLine.values()]))} lines`,
    `${share(coreOf(build).flatMap(({ first, branchLines }) => branchLines.map((_, i) => first + i)))} branches`,
    `${required.filter((goal) => population.has(goal)).length} of ${required.length} marks and excuses`,
    `${population.goals.filter(isState).length} states`,
  ].join(', ');
}

/** One line for each file of the core with lines that did not run, such as `src/core/text.ts (4): 3-5 9`. */
export function unexecutedLines(build: Build, population: Population): string[] {
  return coreOf(build).flatMap(({ path, counterOfLine }) => {
    const ranges: number[][] = [[]];
    for (const [line, counter] of [...counterOfLine].sort(([a], [b]) => a - b)) {
      if (population.has(counter)) ranges.push([]);
      else ranges.at(-1)?.push(line);
    }
    const words = ranges.flatMap((range) => (range.length > 1 ? `${range[0]}-${range.at(-1)}` : range.map(String)));
    return words.length === 0 ? [] : `${path} (${ranges.flat().length}): ${words.join(' ')}`;
  });
}
