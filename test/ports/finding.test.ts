/** Released agents read a node's report, so each effect has to keep its fields there. */

import t from 'tap';
import { type FindingEffect, obstacleFieldsOf } from '../../src/ports/finding.js';

t.test('each effect has its fields in the report of a node', async (t) => {
  const expected: Record<FindingEffect, object> = {
    'cannot-run': { prevents: true },
    'cannot-run-yet': { prevents: true },
    'last-resort': { prevents: false, concerns: 'refusal' },
    unsafe: { prevents: false },
    advice: { prevents: false },
    'starts-incomplete': { prevents: false, concerns: 'start' },
    differs: { prevents: false, concerns: 'start' },
    'cannot-migrate-here': { prevents: false, concerns: 'migration' },
    'cannot-migrate-away': { prevents: false },
  };
  for (const effect of Object.keys(expected) as FindingEffect[])
    t.strictSame(obstacleFieldsOf({ text: 'any', effect }), expected[effect], effect);
});
