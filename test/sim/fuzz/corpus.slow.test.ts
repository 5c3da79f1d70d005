/** Replays test/schedules/corpus, which `npm run fuzz -- --update` writes. The same runs test the screens. */

import t from 'tap';
import { corpusDirectory, planFilesIn, readPlan } from '../../../scripts/labs/fuzz/corpus.js';
import { marks } from '../../../src/core/marks.js';
import { runPlan } from '../../../src/sim/fuzz/run.js';
import { excuses } from '../../../src/sim/invariants/excuses.js';
import { type Activity, activities } from '../../../src/status/states.js';
import { screenFaultsOf, seen } from '../../fixtures/sim/screens.js';

t.test('the corpus breaks no rule, and reaches every mark, every excuse and every kind of trial', async (t) => {
  const trials = ['dry-run-differs', 'forecast-differs', 'power-off-harms', 'wait-untrue'];
  const missed = new Set([...Object.keys(marks), ...Object.keys(excuses), ...trials]);
  for (const file of planFilesIn(corpusDirectory)) {
    const screenFaults = new Set<string>();
    const outcome = await runPlan(readPlan(file), {
      watch: (_event, { nodes }) => {
        for (const fault of screenFaultsOf(nodes)) screenFaults.add(fault);
      },
    });
    t.equal(outcome.violation, null, file);
    t.same([...screenFaults], [], `the screens of ${file}`);
    for (const name of [...outcome.marks, ...outcome.excuses, ...outcome.rules]) missed.delete(name);
  }
  t.strictSame([...missed], [], "if one is missed, run 'npm run fuzz -- --update', or delete it");
});

t.test('its screens have shown merged problems, errors and every activity', async (t) => {
  t.ok(seen.merged > 0 && seen.errors > 0, `${seen.screens} screens, ${seen.merged} with merged problems`);
  t.same(
    Object.keys(activities).filter((each) => !seen.activities.has(each as Activity)),
    [],
  );
});
