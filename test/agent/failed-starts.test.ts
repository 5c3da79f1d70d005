import t from 'tap';
import { type FailedStart, noteFailedStart } from '../../src/agent/failed-starts.js';
import { newResource } from '../../src/core/state/apply/resources.js';
import { emptyState } from '../../src/core/state/cluster-state.js';
import { listInMemory } from '../../src/ports/kept-list.js';
import { add } from '../fixtures/core/add-resource.js';

const resource = (sid: string) => newResource(emptyState(), add(sid, { parameters: { password: 'hunter2' } }), 1);

t.test('neither a known secret nor half of an unknown one is kept', async (t) => {
  const list = listInMemory<FailedStart>();
  const output = `login with hunter2 failed\n${'x '.repeat(145)}another-long-secret`;
  noteFailedStart(list, resource('ocf:db'), 1, { detail: '', failure: { command: 'db start', exitStatus: 3, output } });
  t.match(list.items, [{ exitStatus: 3, lastLines: ['login with (password) failed', /x …$/] }]);
});

t.test('a resource that keeps failing displaces only itself', async (t) => {
  const list = listInMemory<FailedStart>();
  for (let atMs = 0; atMs < 100; atMs++)
    noteFailedStart(list, resource(atMs === 0 ? 'ocf:db' : 'ocf:web'), atMs, { detail: '' });
  t.same(
    list.items.map(({ atMs }) => atMs),
    [0, 97, 98, 99],
  );
});
