import t from 'tap';
import type { Difference } from '../../../src/sim/scenarios/differences.js';
import type { ScenarioOutcome } from '../../../src/sim/scenarios/run.js';
import { compareOutcome, type Expectation } from '../../../src/sim/scenarios/suite.js';

const outcome: ScenarioOutcome = {
  end: 720,
  services: { 'vm:1': { node: 'node1', state: 'started', running: ['node1'] } },
  fenced: ['node3'],
  reset: [],
  violations: [],
  unmanaged: {},
  notes: [],
};
const same: Expectation = { services: { 'vm:1': { node: 'node1', state: 'started' } }, fenced: ['node3'], reset: [] };
const other: Expectation = { ...same, services: { 'vm:1': { node: 'node2', state: 'started' } } };
const entry = (holdfast: Difference['holdfast']): Difference => ({ scenario: 'a', pve: 'x', holdfast, why: 'y' });

t.test('an outcome as expected', async (t) => {
  t.match(compareOutcome('a', outcome, same, []), { verdict: 'as expected', problems: [], difference: null });
});

t.test('every difference is named', async (t) => {
  const expected: Expectation = {
    services: { 'vm:2': { node: 'node1', state: 'stopped' } },
    fenced: [],
    reset: ['node1'],
  };
  const { verdict, problems } = compareOutcome('a', outcome, expected, []);
  t.equal(verdict, 'differs');
  t.strictSame(problems, [
    'vm:1: node1 started instead of not there',
    'vm:2: not there instead of node1 stopped',
    'fenced: node3 instead of no node',
    'reset: no node instead of node1',
  ]);
});

t.test('the places where a resource truly runs are compared if expect.json has them', async (t) => {
  const running = (nodes: string[]): Expectation => ({
    ...same,
    services: { 'vm:1': { node: 'node1', state: 'started', running: nodes } },
  });
  t.equal(compareOutcome('a', outcome, running(['node1']), []).verdict, 'as expected');
  t.strictSame(compareOutcome('a', outcome, running([]), []).problems, ['vm:1 runs on node1 instead of nowhere']);
});

t.test('a deliberate difference must be there, and no other', async (t) => {
  t.equal(
    compareOutcome('a', outcome, other, [entry({ services: { 'vm:1': 'node1 started' } })]).verdict,
    'differs on purpose',
  );
  t.equal(
    compareOutcome('a', outcome, other, [entry({ services: { 'vm:1': '* started' } })]).verdict,
    'differs on purpose',
  );
  t.equal(compareOutcome('a', outcome, other, [entry({ services: { 'vm:1': 'node3 started' } })]).verdict, 'differs');
  t.equal(compareOutcome('a', outcome, other, [entry({ services: { 'vm:1': null } })]).verdict, 'differs');
  t.equal(compareOutcome('a', outcome, other, [entry({ fenced: [] })]).verdict, 'differs');
  t.equal(compareOutcome('b', outcome, other, [entry({ services: { 'vm:1': 'node1 started' } })]).verdict, 'differs');
  const { verdict, problems } = compareOutcome('a', outcome, same, [entry({ services: { 'vm:1': 'node1 started' } })]);
  t.equal(verdict, 'differs');
  t.match(problems, [/ends as in Proxmox VE/]);
});

t.test('a predicted difference may be missing, but there must be no other', async (t) => {
  const predicted: Difference = { ...entry({ services: { '*': '* started' } }), predicted: true };
  t.equal(compareOutcome('a', outcome, same, [predicted]).verdict, 'as expected');
  t.equal(compareOutcome('a', outcome, other, [predicted]).verdict, 'differs on purpose');
  t.equal(compareOutcome('a', outcome, { ...other, fenced: [] }, [predicted]).verdict, 'differs');
  const elsewhere: Difference = { ...predicted, holdfast: { services: { '*': '*' } } };
  t.equal(compareOutcome('a', outcome, other, [elsewhere]).verdict, 'differs on purpose');
  const stopped = { 'vm:1': { node: 'node2', state: 'stopped' } };
  t.strictSame(compareOutcome('a', outcome, { ...other, services: stopped }, [elsewhere]).problems, [
    'vm:1: node1 started instead of * stopped',
  ]);
  t.strictSame(compareOutcome('a', outcome, { ...other, services: {} }, [elsewhere]).problems, [
    'vm:1: node1 started instead of not there',
  ]);
});

t.test('a violation is never as expected', async (t) => {
  const broken = { ...outcome, violations: ['runs-twice: vm:1'] };
  t.match(compareOutcome('a', broken, same, []), { verdict: 'differs', problems: ['violation: runs-twice: vm:1'] });
});
