/** The hand-written bugs, each with the file of the schedule that finds it. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { bugs } from '../../../test/mutants/bugs.js';
import { type Bug, changesOf } from '../../../test/mutants/plant.js';
import { regressions } from '../../../test/mutants/regressions.js';
import { messageOf, root } from '../command.js';
import { withSwitches } from '../fuzz/instrument/switches.js';

export interface Mutant extends Bug {
  readonly name: string;
  readonly schedule: string;
  /** Its schedule is a test of the fix too, so no hunt replaces it. */
  readonly isRegression: boolean;
}

export const mutants: readonly Mutant[] = [
  ...Object.entries(bugs).map(([name, bug]) => ({
    ...bug,
    name,
    schedule: join(root, 'test', 'schedules', 'bugs', `${name}.json`),
    isRegression: false,
  })),
  ...Object.entries(regressions).map(([name, { title, ...changes }]) => ({
    ...changes,
    flaw: `Without the fix for: ${title}.`,
    name,
    schedule: join(root, 'test', 'schedules', 'regressions', `${name}.json`),
    isRegression: true,
  })),
];

/** Returns why the bug can no longer be planted, as after a rename; null if it can. */
export function misfitOf(bug: Bug): string | null {
  try {
    for (const change of changesOf(bug))
      withSwitches(readFileSync(join(root, change.file), 'utf8'), [{ ...change, bug: 0 }]);
    return null;
  } catch (error) {
    return messageOf(error);
  }
}
