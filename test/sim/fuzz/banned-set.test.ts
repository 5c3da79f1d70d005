import { readFileSync } from 'node:fs';
import t from 'tap';
import { packageFile } from '../../../src/host/package-files.js';
import { runPlan } from '../../../src/sim/fuzz/run.js';

t.test('colocated resources may run apart if a strict rule bans one of them from every node', async (t) => {
  const plan = JSON.parse(readFileSync(packageFile('test/fixtures/sim/banned-set.json'), 'utf8'));
  t.equal((await runPlan(plan)).violation, null);
});
