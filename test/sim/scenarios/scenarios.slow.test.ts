import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { runScenarios, usualSeeds } from '../../../src/sim/scenarios/suite.js';

const suite = fileURLToPath(new URL('../../../../test/scenarios', import.meta.url));

// Each gets the first seed and one of the others. With all of them, as in `npm run scenarios -- test/scenarios`, they take
// ten CPU minutes.
t.test('every scenario in test/scenarios ends as expected, whatever the order of events', async (t) => {
  const names = readdirSync(suite);
  const [first, ...others] = usualSeeds;
  let count = 0;
  for (const [i, name] of names.entries()) {
    const seeds = [first, ...others.filter((_, k) => k === i % others.length)];
    for await (const { scenario, verdict, seed, problems } of runScenarios([join(suite, name)], [], seeds)) {
      t.strictSame(problems, [], `${scenario}, seed ${seed}`);
      t.equal(verdict, 'as expected', scenario);
      count++;
    }
  }
  t.equal(count, names.length);
  t.ok(count >= 100, `there are ${count} of them`);
});
