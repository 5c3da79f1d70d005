import t from 'tap';
import { missingCalls } from '../../scripts/labs/requests/calls.js';

t.test('the benchmark of requests covers every route and command', async (t) => {
  t.same(missingCalls(), [], 'add them to scripts/labs/requests/calls.ts');
});
