import t from 'tap';
import { newResource } from '../../../src/core/state/apply/resources.js';
import { emptyState } from '../../../src/core/state/cluster-state.js';
import { Removals } from '../../../src/core/state/workloads.js';
import { add } from '../../fixtures/core/add-resource.js';

function mayReplace(old: string, successor: string): boolean {
  const recordOf = (sid: string, index: number) => newResource(emptyState(), add(sid, { agent: '' }), index);
  const removals = new Removals(emptyState());
  removals.add({ ...recordOf(old, 1), state: 'request_stop', removing: true, removal: { index: 2, dependants: [] } });
  return removals.predecessorOf(recordOf(successor, 3))?.sid === old;
}

t.test('a unit may be the same workload as any other unit or OCF resource, but not as a VM', async (t) => {
  t.ok(mayReplace('unit:postgresql.service', 'unit:postgresql@15-main.service'));
  t.ok(mayReplace('unit:postgresql.service', 'ocf:db'));
  t.ok(mayReplace('ocf:db', 'unit:postgresql.service'));
  t.notOk(mayReplace('unit:postgresql.service', 'vm:db'));
  t.notOk(mayReplace('vm:db', 'unit:postgresql.service'));
});
