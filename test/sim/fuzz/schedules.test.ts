/** Shrunk schedules that once broke a rule of the random runs. */

import { readFileSync } from 'node:fs';
import t from 'tap';
import { packageFile } from '../../../src/host/package-files.js';
import { runPlan } from '../../../src/sim/fuzz/run.js';

const schedules = {
  'banned-set': 'colocated resources may run apart if a strict rule bans one of them from every node',
  'slow-watchdog-leader': 'a leader with a slow watchdog still powers off a lost node',
  'slow-member-disk': 'with a quorum device, a commit may wait for a disk that is slow but works',
};

for (const [name, title] of Object.entries(schedules)) {
  t.test(title, async (t) => {
    const plan = JSON.parse(readFileSync(packageFile(`test/fixtures/sim/${name}.json`), 'utf8'));
    t.equal((await runPlan(plan)).violation, null);
  });
}
