import t from 'tap';
import { movedFor, stackedRequires } from '../../src/control/changes/stacks.js';
import { apply } from '../../src/core/state/apply/apply.js';
import { emptyState } from '../../src/core/state/cluster-state.js';
import { add } from '../fixtures/core/add-resource.js';

const state = emptyState();
apply(state, add('ocf:dns'), 1);
for (const sid of ['ocf:fs', 'ocf:ip', 'ocf:db'])
  apply(state, add(sid, { stack: 'db', ...stackedRequires(state, sid, { stack: 'db' }) }), 2);

t.test('a part requires all parts below it, whatever else it is given', async (t) => {
  t.same(state.services['ocf:db']?.requires, ['ocf:fs', 'ocf:ip']);
  t.same(stackedRequires(state, 'ocf:ip', { requires: ['ocf:dns'] }), { requires: ['ocf:fs', 'ocf:dns'] });
  t.same(stackedRequires(state, 'ocf:ip', { stack: 'db' }), {});
  t.same(stackedRequires(state, 'ocf:dns', { stack: 'db' }), { requires: ['ocf:fs', 'ocf:ip', 'ocf:db'] });
});

t.test('only the highest part can leave', async (t) => {
  t.same(stackedRequires(state, 'ocf:db', { stack: '' }), { requires: [] });
  t.throws(() => stackedRequires(state, 'ocf:ip', { stack: '' }), { code: 'HF_CONFLICT' });
});

t.test('names', async (t) => {
  t.equal(movedFor(state, 'stack:db'), 'ocf:fs');
  for (const name of ['stack:web', 'stack:']) t.throws(() => movedFor(state, name), { code: 'HF_NOT_FOUND' });
  t.throws(() => stackedRequires(state, 'ocf:dns', { stack: 'a b' }), { code: 'HF_ARGUMENT' });
});
