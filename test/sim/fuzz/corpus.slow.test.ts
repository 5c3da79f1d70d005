/** Replays test/corpus, which `npm run fuzz -- --update` writes. */

import t from 'tap';
import { corpusDirectory, planFilesIn, readPlan } from '../../../scripts/labs/fuzz/corpus.js';
import { marks } from '../../../src/core/marks.js';
import { runPlan } from '../../../src/sim/fuzz/run.js';
import { excuses } from '../../../src/sim/invariants/excuses.js';

t.test('the corpus breaks no rule, and reaches every mark and every excuse', async (t) => {
  const missed = new Set([...Object.keys(marks), ...Object.keys(excuses)]);
  for (const file of planFilesIn(corpusDirectory)) {
    const outcome = await runPlan(readPlan(file));
    t.equal(outcome.violation, null, file);
    for (const name of [...outcome.marks, ...outcome.excuses]) missed.delete(name);
  }
  t.strictSame([...missed], [], "if one is missed, run 'npm run fuzz -- --update', or delete it");
});
