import t from 'tap';
import { apply } from '../../../src/core/state/apply/apply.js';
import { emptyState } from '../../../src/core/state/cluster-state.js';
import { cycleThrough, lostRequirement } from '../../../src/core/state/dependencies.js';
import { add } from '../../fixtures/core/add-resource.js';

t.test('a long chain of dependencies is followed in linear time, and gives a short reason', async (t) => {
  const state = emptyState();
  const last = 12_000;
  apply(state, add('vm:1', { requested: 'stopped' }), 1);
  apply(state, add('vm:2', { requires: ['vm:1'] }), 2);
  const second = state.services['vm:2'];
  if (second === undefined) throw new Error('no service');
  for (let i = 3; i <= last; i++) state.services[`vm:${i}`] = { ...second, sid: `vm:${i}`, requires: [`vm:${i - 1}`] };
  const service = state.services[`vm:${last}`];
  if (service === undefined) throw new Error('no service');
  t.equal(
    lostRequirement(state, service),
    `it requires vm:${last - 1}, which cannot run: it requires vm:1, which is not requested to run`,
  );
  const cycle = cycleThrough(state, 'vm:1', [`vm:${last}`]);
  t.equal(cycle?.length, last + 1);
  t.same([cycle?.[0], cycle?.[1], cycle?.at(-1)], ['vm:1', `vm:${last}`, 'vm:1']);
});
