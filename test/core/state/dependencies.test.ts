import t from 'tap';
import { apply } from '../../../src/core/state/apply/apply.js';
import { type ClusterState, emptyState } from '../../../src/core/state/cluster-state.js';
import {
  cycleThrough,
  type Findings,
  firstFinding,
  lostRequirement,
  prioritiesOf,
} from '../../../src/core/state/dependencies.js';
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

/** Returns a state with vm:0, vm:1 and so on, which have these settings. */
function stateOf(settings: readonly Parameters<typeof add>[1][]): ClusterState {
  const state = emptyState();
  for (const [i, each] of settings.entries()) apply(state, add(`vm:${i}`, each), i + 1);
  return state;
}

t.test('all links of a chain together walk it once', async (t) => {
  const state = stateOf(Array.from({ length: 300 }, (_, i) => ({ requires: i === 0 ? [] : [`vm:${i - 1}`] })));
  for (const atBottom of [null, 'found']) {
    const known: Findings = new Map();
    let tests = 0;
    const test = (sid: string): string | null => {
      tests++;
      return sid === 'vm:0' ? atBottom : null;
    };
    const sids = Object.keys(state.services).reverse();
    t.same(new Set(sids.map((sid) => firstFinding(state, sid, test, known))), new Set([atBottom]));
    t.ok(tests <= 600, `${tests} tests`);
  }
});

t.test('shared findings give each dependant its own reason', async (t) => {
  const state = stateOf([{ requested: 'stopped' }, {}, { requires: ['vm:0', 'vm:1'] }, { requires: ['vm:2', 'vm:1'] }]);
  const known: Findings = new Map();
  const stopped = 'it requires vm:0, which is not requested to run';
  t.same(
    Object.values(state.services)
      .reverse()
      .map((service) => lostRequirement(state, service, known)),
    [`it requires vm:2, which cannot run: ${stopped}`, stopped, null, null],
  );
});

t.test('a shared requirement has the priority of its most important dependant', async (t) => {
  const above = (priority: number) => ({ requires: ['vm:1'], priority });
  const state = stateOf([{ priority: 9 }, { requires: ['vm:0'] }, above(2), above(5)]);
  const services = Object.values(state.services);
  t.same(services.map(prioritiesOf(services, state)), [9, 5, 2, 5]);
});

t.test('a resource that is being removed may outlast its requirement', async (t) => {
  const state = stateOf([{}, { requires: ['vm:0'], priority: 5 }]);
  apply(state, { type: 'cluster-version', version: 3 }, 3);
  for (const [i, sid] of ['vm:1', 'vm:0'].entries())
    apply(state, { type: 'resource-remove', sid, purge: false }, 4 + i);
  apply(state, { type: 'service-forget', sid: 'vm:0', expectUid: state.services['vm:0']?.uid ?? 0 }, 6);
  const services = Object.values(state.services);
  t.match(services, [{ sid: 'vm:1', requires: ['vm:0'] }]);
  t.same(services.map(prioritiesOf(services, state)), [5]);
});
