import t from 'tap';
import { append, blankRecord, commitTo, openLog } from '../../../src/core/log/log.js';
import { apply } from '../../../src/core/state/apply/apply.js';
import { type BatchPart, type ClusterState, emptyState, limits } from '../../../src/core/state/cluster-state.js';
import { commandSchema } from '../../../src/wire/schema.js';
import { add } from '../../fixtures/core/add-resource.js';

const batch = (state: ClusterState, ...parts: readonly BatchPart[]) => apply(state, { type: 'batch', parts }, 7);
const many = (count: number): BatchPart[] => Array.from({ length: count }, (_, i) => add(`vm:n${i}`));
const group = { name: 'g', nodes: [{ name: 'n1', priority: 0 }], restricted: false, nofailback: false, comment: '' };

t.test('parts may come before what they refer to', async (t) => {
  const state = emptyState();
  const parts = [
    { ...add('vm:a'), requires: ['vm:b'], group: 'g' },
    add('vm:b'),
    { type: 'group-set', group, mode: 'add' },
  ] as const;
  t.same(batch(state, ...parts), { ok: true });
  t.strictSame(Object.keys(state.services), ['vm:a', 'vm:b']);
  t.equal(state.configurationIndex, 7);
});

t.test('a batch with one bad part changes nothing', async (t) => {
  const state = emptyState();
  batch(state, { ...add('vm:a'), after: ['vm:b'], group: 'g' }, add('vm:b'), { type: 'group-set', group, mode: 'add' });
  const before = structuredClone(state);
  const refused: Readonly<Record<string, readonly BatchPart[]>> = {
    exists: [add('vm:a')],
    'missing dependency': [{ ...add('vm:x'), requires: ['vm:y'] }],
    'removed dependency': [{ type: 'resource-remove', sid: 'vm:b', purge: false }],
    'removed group': [{ type: 'group-remove', name: 'g' }],
    cycle: [{ type: 'resource-set', sid: 'vm:b', changes: { requires: ['vm:a'] }, unset: [] }],
    'missing device': [{ type: 'fence-device-remove', id: 'n1/1' }],
    'too many': many(limits.services - 2),
    'too large': Array.from({ length: 65 }, (_, i) => ({
      ...add(`vm:${i}`),
      definition: 'x'.repeat(limits.definition),
    })),
  };
  for (const [name, parts] of Object.entries(refused)) {
    const first = [add('vm:new'), { type: 'options-set', changes: { maxWorkers: 9 } }] as const;
    t.match(apply(state, { type: 'batch', parts: [...first, ...parts] }, 8), { ok: false }, name);
    t.strictSame(state, before);
  }
});

t.test('the limit on resources holds after a batch, although the log is short', async (t) => {
  const state = emptyState();
  t.same(apply(state, { type: 'batch', parts: many(limits.services) }, 1), { ok: true });
  t.match(apply(state, add('vm:more'), 2), { ok: false, code: 'HF_CONFLICT' });
});

t.test("a batch cannot carry the leader's commands", async (t) => {
  const fenced = { type: 'node-fenced', nodeId: 1, bootId: 'b', proof: 'takeover' };
  t.notOk(commandSchema.safeParse({ type: 'batch', parts: [fenced] }).success);
});

t.test('a large batch does not stay in the log, all of which is written with each change', async (t) => {
  const log = openLog(blankRecord(false));
  for (const [at, parts] of [[add('vm:a')], many(100)].entries()) {
    append(log, [{ index: at + 1, epoch: 1, command: { type: 'batch', parts }, origin: null, wallMs: 0 }]);
    commitTo(log, at + 1, () => undefined);
    t.equal(log.record.entries.length, 1 - at);
  }
  t.equal(Object.keys(log.record.snapshot.state.services).length, 101);
});
