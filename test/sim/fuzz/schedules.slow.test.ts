/** Shrunk schedules that once broke a rule of the random runs. */

import { readFileSync } from 'node:fs';
import t from 'tap';
import { packageFile } from '../../../src/host/package-files.js';
import { parsePlan } from '../../../src/sim/fuzz/plan-file.js';
import { runPlan } from '../../../src/sim/fuzz/run.js';
import { regressions } from '../../mutants/regressions.js';
import { replays } from '../../mutants/replays.js';

const fixes = Object.entries(regressions).map(([name, { title }]) => [name, title] as const);

for (const [name, title] of [...fixes, ...Object.entries(replays)]) {
  t.test(title, async (t) => {
    const plan = parsePlan(readFileSync(packageFile(`test/schedules/regressions/${name}.json`), 'utf8'), name);
    t.equal((await runPlan(plan)).violation, null);
  });
}
