import t from 'tap';
import { apply } from '../../../src/core/state/apply/apply.js';
import {
  type ClusterState,
  type Command,
  emptyState,
  isFenced,
  type ServiceRecord,
} from '../../../src/core/state/cluster-state.js';
import { mayRun, type ServiceState, serviceStates } from '../../../src/core/state/service-states.js';
import { add } from '../../fixtures/core/add-resource.js';
import { nodeUp, serviceState } from '../../fixtures/core/service-commands.js';
import fc from '../../fixtures/seeded-fast-check.js';

const sids = ['ocf:a', 'ocf:b'];

/** Any command in any order, as a faulty leader might put them into the log. */
function commandFor(state: ClusterState) {
  const uidOf = (sid: string): number => state.services[sid]?.uid ?? 0;
  const sid = fc.constantFrom(...sids);
  const nodeId = fc.integer({ min: 1, max: 3 });
  const bootId = fc.constantFrom('b1', 'b2', 'b3');
  return fc.oneof(
    sid.map((id) => add(id)),
    sid.map((id): Command => ({ type: 'resource-remove', sid: id, purge: false })),
    fc.record({ nodeId, bootId }).map((fields): Command => ({ type: 'node-released', ...fields })),
    fc.record({ nodeId, bootId }).map(
      ({ nodeId: id, bootId: boot }): Command => ({
        type: 'node-up',
        nodeId: id,
        name: `node${id}`,
        bootId: boot,
        fenceBoundMs: 60_000,
      }),
    ),
    fc.record({ nodeId, bootId }).map((fields): Command => ({ type: 'node-fenced', ...fields, proof: 'takeover' })),
    nodeId.map((id): Command => ({ type: 'node-state', nodeId: id, state: 'unknown' })),
    fc
      .record({ sid, state: fc.constantFrom(...serviceStates), nodeId: fc.option(nodeId), targetId: fc.option(nodeId) })
      .map((fields): Command => serviceState(state, fields.sid, fields.state, fields.nodeId, fields.targetId)),
    sid.map((id): Command => ({ type: 'service-running', sid: id, uid: uidOf(id) })),
    sid.map((id): Command => ({ type: 'service-forget', sid: id, expectUid: uidOf(id) })),
  );
}

/** Returns the node and boot in which the resource may run, or null. */
function place(state: ClusterState, service: ServiceRecord | undefined): string | null {
  if (service === undefined || !mayRun(service.state) || service.nodeId === null || service.bootId === null)
    return null;
  return isFenced(state, service.nodeId, service.bootId) ? null : `${service.nodeId}/${service.bootId}`;
}

t.test('no sequence of commands moves a resource away from a node that may still run it', async (t) => {
  fc.assert(
    fc.property(fc.array(fc.nat(), { minLength: 1, maxLength: 80 }), (seeds) => {
      const state = emptyState();
      for (const [i, seed] of seeds.entries()) {
        const [command] = fc.sample(commandFor(state), { numRuns: 1, seed });
        if (command === undefined) continue;
        const before = structuredClone(state);
        const result = apply(state, command, i + 1);
        if (!result.ok) {
          if (JSON.stringify(before) !== JSON.stringify(state)) return false;
          continue;
        }
        for (const sid of sids) {
          const [was, is] = [before.services[sid], state.services[sid]];
          const from = place(before, was);
          const to = place(state, is);
          if (from !== null && to !== null && from !== to && was?.state !== 'error') return false;
          if (is !== undefined && mayRun(is.state) && (is.nodeId === null || is.bootId === null)) return false;
        }
      }
      return true;
    }),
    { numRuns: 1_500 },
  );
  t.pass();
});

t.test('a resource leaves a lost node only after the node was declared fenced', async (t) => {
  const state = emptyState();
  let index = 0;
  const run = (command: Command) => apply(state, command, ++index);
  const to = (target: ServiceState, nodeId: number | null): Command => serviceState(state, 'ocf:a', target, nodeId);
  for (const nodeId of [1, 2]) run(nodeUp(nodeId));
  run(add('ocf:a'));
  t.ok(run(to('started', 1)).ok);
  t.notOk(run(to('started', 2)).ok, 'it is not started a second time');
  t.ok(run(to('fence', 1)).ok);
  t.notOk(run(to('recovery', 1)).ok, 'it is not recovered before the declaration');
  t.ok(run({ type: 'node-fenced', nodeId: 1, bootId: 'b1', proof: 'takeover' }).ok);
  t.notOk(run(to('started', 1)).ok, 'a fenced boot does not get the resource back');
  t.notOk(run(nodeUp(1)).ok, 'a fenced boot does not come up again');
  t.ok(run(to('recovery', 1)).ok);
  t.ok(run(to('started', 2)).ok);
  t.equal(state.services['ocf:a']?.bootId, 'b2');
});

t.test('a withdrawal releases an interrupted move only if its source is proved dead', async (t) => {
  const state = emptyState();
  let index = 0;
  const run = (command: Command) => apply(state, command, ++index);
  const recovery = (): Command => serviceState(state, 'vm:1', 'recovery', 1);
  const withdrawn = () => ({ ...recovery(), isWithdrawn: true }) as const;
  for (const command of [nodeUp(1), nodeUp(2), add('vm:1')]) run(command);
  t.ok(run(serviceState(state, 'vm:1', 'started', 1)).ok);
  t.ok(run(serviceState(state, 'vm:1', 'migrate', 1, 2)).ok);
  for (const nodeId of [1, 2]) run({ type: 'node-state', nodeId, state: 'unknown' });
  t.ok(run(serviceState(state, 'vm:1', 'fence', 1, 2)).ok);
  t.notOk(run(withdrawn()).ok, 'one withdrawal does not speak for both nodes');
  t.ok(run({ type: 'node-fenced', nodeId: 1, bootId: 'b1', proof: 'takeover' }).ok);
  t.notOk(run(recovery()).ok, 'it may have arrived');
  t.ok(run(withdrawn()).ok);
});

t.test('a command that was based on an older state is refused', async (t) => {
  const state = emptyState();
  apply(state, add('ocf:a'), 1);
  const stale = serviceState(emptyState(), 'ocf:a', 'stopped', null);
  t.match(apply(state, stale, 2), { ok: false, code: 'HF_CONFLICT' });
  t.match(apply(state, add('ocf:a'), 3), { ok: false, code: 'HF_EXISTS' });
  t.match(apply(state, { type: 'resource-remove', sid: 'ocf:b', purge: false }, 4), {
    ok: false,
    code: 'HF_NOT_FOUND',
  });
});
