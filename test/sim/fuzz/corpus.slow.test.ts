/** Replays test/schedules/corpus, which `npm run fuzz -- --update` writes. */

import t from 'tap';
import { corpusDirectory, planFilesIn, readPlan } from '../../../scripts/labs/fuzz/corpus.js';
import { marks } from '../../../src/core/marks.js';
import { runPlan } from '../../../src/sim/fuzz/run.js';
import { excuses } from '../../../src/sim/invariants/excuses.js';

t.test('the corpus breaks no rule, and reaches every mark, every excuse and every kind of trial', async (t) => {
  const trials = ['dry-run-differs', 'forecast-differs', 'power-off-harms', 'wait-untrue'];
  const missed = new Set([...Object.keys(marks), ...Object.keys(excuses), ...trials]);
  for (const file of planFilesIn(corpusDirectory)) {
    const outcome = await runPlan(readPlan(file));
    t.equal(outcome.violation, null, file);
    for (const name of [...outcome.marks, ...outcome.excuses, ...outcome.rules]) missed.delete(name);
  }
  t.strictSame([...missed], [], "if one is missed, run 'npm run fuzz -- --update', or delete it");
});
