/** The shortcuts for long lists of changes give the same results as the full computation. */

import assert from 'node:assert/strict';
import t from 'tap';
import { newDriver, populatedWorld } from '../../scripts/labs/bench-adding.js';
import { sidOf } from '../../scripts/labs/benchmarks.js';
import { ClusterChanges } from '../../src/control/changes/cluster-changes.js';
import { Draft } from '../../src/control/changes/draft.js';
import { ruleInput } from '../../src/control/changes/planned-change.js';
import { parseMutation } from '../../src/control/changes/table.js';
import { DocumentErrors } from '../../src/control/configuration/document.js';
import { RuleLinks } from '../../src/control/review/rule-links.js';
import { HoldfastError } from '../../src/core/errors.js';
import { objectionIn } from '../../src/core/explain/preview.js';
import { checkRule } from '../../src/core/placement/compiled-rules.js';
import { apply, tryOut } from '../../src/core/state/apply/apply.js';
import { type Command, copyState, emptyState, limits } from '../../src/core/state/cluster-state.js';
import { dependantsOf, rulesNaming } from '../../src/core/state/references.js';
import type { ResourceDefinition } from '../../src/ports/resource-driver.js';
import { add } from '../fixtures/core/add-resource.js';
import { apart, names, prefer, restrict, together } from '../fixtures/core/placement-world.js';
import fc from '../fixtures/seeded-fast-check.js';

const nodeNames = names(3);
const sids = [...'abcdefghijkl'].map((name) => `ocf:${name}`);
const sid = fc.constantFrom(...sids);
const rule = fc
  .tuple(
    fc.constantFrom(...'pqrstuvw'),
    fc.uniqueArray(sid, { minLength: 1, maxLength: 3 }),
    fc.subarray(['n1', 'n2:5', 'n3', 'n9'], { minLength: 1 }),
    fc.nat(3),
  )
  .map(([id, resources, nodes, kind]) =>
    kind < 2 ? (kind ? apart : together)(id, ...resources) : (kind > 2 ? prefer : restrict)(id, resources, ...nodes),
  );
const settings = fc.record({ group: fc.constantFrom(null, 'g', 'z'), stack: fc.constantFrom('', '', '', 's', 't') });
const groups = ['g', 'z'].map((name, at): Command => {
  const nodes = [0, 1].map((priority) => ({ name: `n${priority + 1}`, priority: priority * at }));
  return { type: 'group-set', mode: 'add', group: { name, nodes, restricted: true, nofailback: false, comment: '' } };
});

t.test('a rule has the same problems among its linked rules as among all', async (t) => {
  let [conflicts, smaller] = [0, 0];
  const resources = fc.array(settings, { minLength: 10, maxLength: 12 });
  const property = fc.property(resources, fc.array(rule, { maxLength: 8 }), (all, rules) => {
    const state = emptyState();
    const links = new RuleLinks(state);
    const commands = [
      ...groups,
      ...all.map((each, at) => add(sids[at] ?? '', each)),
      ...rules.map((each): Command => ({ type: 'rule-set', rule: each, mode: 'add' })),
    ];
    for (const command of commands) if (apply(state, command, 1).ok) links.note(command);
    for (const each of Object.values(state.rules)) {
      const expected = checkRule(ruleInput(state, nodeNames), each);
      for (const found of [links, new RuleLinks(state)]) {
        const input = found.inputAround(state, each.resources, nodeNames);
        assert.deepEqual(checkRule(input, each), expected);
        smaller += Number(input.services.length < all.length);
      }
      conflicts += expected.errors.length;
    }
  });
  fc.assert(property, { numRuns: 1_000 });
  t.ok(conflicts > 100 && smaller > 100, `${conflicts} conflicts, ${smaller} smaller inputs`);
});

t.test('a draft equals the state after the accepted commands, whatever was only tried out', async () => {
  const command = fc.oneof(
    sid.map((each): Command => add(each)),
    fc
      .tuple(sid, fc.string())
      .map(([sid, comment]): Command => ({ type: 'resource-set', sid, changes: { comment }, unset: [] })),
    sid.map((sid): Command => ({ type: 'resource-stop', sid, timeoutS: null })),
    fc.tuple(sid, sid).map(([each, other]): Command => add(each, { requires: [other] })),
    fc
      .tuple(sid, sid)
      .map(([sid, other]): Command => ({ type: 'resource-set', sid, changes: { after: [other] }, unset: [] })),
    fc.tuple(sid, fc.boolean()).map(([sid, purge]): Command => ({ type: 'resource-remove', sid, purge })),
    rule.map((rule): Command => ({ type: 'rule-set', rule, mode: 'add' })),
  );
  const steps = fc.array(fc.tuple(command, fc.boolean(), fc.boolean()), { maxLength: 60, size: 'max' });
  const property = fc.property(steps, (all) => {
    const original = emptyState();
    const draft = new Draft(original);
    let state = emptyState();
    for (const [each, isTried, isAccepted] of all) {
      const { result, after } = tryOut(state, each);
      if (isTried)
        assert.deepEqual([draft.after(each).services, draft.after(each).rules], [after.services, after.rules]);
      if (isAccepted && result.ok) {
        draft.accept(each);
        state = after;
      }
      assert.deepEqual(draft.state, state);
      // The copy has no index yet.
      for (const find of [dependantsOf, rulesNaming])
        for (const named of sids) assert.deepEqual(find(draft.state, named), find(copyState(state), named));
    }
    assert.deepEqual(original, emptyState());
  });
  fc.assert(property);
});

t.test('a draft objects to the same moves as a placement that is built for each', async (t) => {
  const world = await populatedWorld(
    12,
    [0, 3, 6].map((at) => apart(`r${at}`, sidOf(at), sidOf(at + 1))),
  );
  const input = world.node(1).agent?.managerInput();
  assert(input);
  let objections = 0;
  const moves = fc.array(fc.tuple(fc.nat(11).map(sidOf), fc.integer({ min: 1, max: 3 }), fc.nat(9)), {
    size: 'medium',
  });
  const property = fc.property(moves, (all) => {
    const draft = new Draft(input.state);
    for (const [sid, nodeId, kind] of all) {
      const expected = objectionIn(input, draft.state, sid, nodeId);
      assert.deepEqual(draft.objectionTo(input, sid, nodeId), expected);
      if (expected !== undefined) objections++;
      else if (kind > 0) draft.accept({ type: 'resource-move', sid, nodeId, kind: 'migrate' });
      else draft.accept({ type: 'node-maintenance', nodeId, enabled: true });
    }
  });
  fc.assert(property);
  t.ok(objections > 20);
});

t.test('a list finds two resources for one workload, whichever of its changes has made them', async (t) => {
  const agent = (await populatedWorld(3)).node(1).agent;
  assert(agent);
  const claimsOf = async ({ sid, parameters }: ResourceDefinition) => [
    { kind: 'workload', id: parameters.disk ?? sid } as const,
  ];
  const driver = { ...newDriver(), claimsOf };
  const adding = (sid: string, disk: string) => parseMutation('/v1/resources', '', { sid, parameters: { disk } });
  const { refusals } = await new ClusterChanges(agent, new Map([['vm', driver]])).previewAll([
    adding('vm:a', 'one'),
    adding('vm:b', sidOf(0)),
    adding('vm:c', 'one'),
    parseMutation('/v1/resources/{sid}', 'vm:a', { parameters: { disk: 'two' } }),
    adding('vm:d', 'two'),
    adding('vm:e', 'one'),
  ]);
  t.strictSame(
    refusals.map(({ at, code }) => `${at} ${code}`),
    ['1 HF_EXISTS', '2 HF_EXISTS', '4 HF_EXISTS'],
  );
});

t.test('the limit on the size of the settings counts a rule that was added after the last count', async (t) => {
  const state = emptyState();
  t.ok(apply(state, add('ocf:a'), 1).ok);
  const growing: Command = { type: 'resource-set', sid: 'ocf:a', changes: { comment: 'x'.repeat(200) }, unset: [] };
  t.ok(apply(state, add('ocf:b', { comment: 'x' }), 2).ok);
  const large = { ...apart('r', 'ocf:a', 'ocf:b'), comment: 'x'.repeat(limits.settingsSize - 100) };
  t.ok(apply(state, { type: 'rule-set', rule: large, mode: 'add' }, 3).ok);
  t.match(apply(state, growing, 4), { ok: false, code: 'HF_CONFLICT' });
});

t.test('and it counts the names that a rename has made longer', async (t) => {
  const state = { ...emptyState(), clusterVersion: 5 };
  const named = (length: number): Command => {
    const nodes = names(32).map((name, at) => ({ nodeId: at + 1, name: name.padEnd(length, 'x'), votes: 1 }));
    return { type: 'electorate', electorate: { nodes, deviceVotes: 0, expectedVotes: 32 } };
  };
  for (let at = 0; at < 2_200; at++) state.rules[`r${at}`] = prefer(`r${at}`, ['ocf:a'], ...names(32));
  for (const command of [named(0), add('ocf:a', { comment: 'x' }), named(62)]) t.ok(apply(state, command, 1).ok);
  t.match(apply(state, add('ocf:b', { comment: 'x' }), 2), { ok: false, code: 'HF_CONFLICT' });
});

t.test('the check of a file ends with its 20th error', async (t) => {
  const errors = new DocumentErrors();
  let checked = 0;
  for (let item = 0; item < 100; item++)
    errors.attempt([], () => {
      throw new HoldfastError('HF_NOT_FOUND', `error ${++checked}`);
    });
  t.same([checked, errors.all.length], [20, 20]);
});
