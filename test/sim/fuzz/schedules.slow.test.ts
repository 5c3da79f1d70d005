/** Shrunk schedules that once broke a rule of the random runs. */

import { readFileSync } from 'node:fs';
import t from 'tap';
import { packageFile } from '../../../src/host/package-files.js';
import { runPlan } from '../../../src/sim/fuzz/run.js';
import { regressions } from '../../mutants/regressions.js';

for (const [name, { title }] of Object.entries(regressions)) {
  t.test(title, async (t) => {
    const plan = JSON.parse(readFileSync(packageFile(`test/fixtures/sim/${name}.json`), 'utf8'));
    t.equal((await runPlan(plan)).violation, null);
  });
}
