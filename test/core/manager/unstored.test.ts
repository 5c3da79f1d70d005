/** The log's record of what only one node has of a VM, and what the manager makes of it. */

import t from 'tap';
import { tryOut } from '../../../src/core/state/apply/apply.js';
import type { Command } from '../../../src/core/state/cluster-state.js';
import type { UnstoredPart } from '../../../src/core/state/unstored.js';
import { add } from '../../fixtures/core/add-resource.js';
import { ManagerWorld, obliging } from '../../fixtures/core/manager-world.js';
import { serviceState } from '../../fixtures/core/service-commands.js';

const sid = 'vm:1';
const maintenance: Command = { type: 'node-maintenance', nodeId: 1, enabled: true };

function report(world: ManagerWorld, nodeId: number, cause: UnstoredPart['cause'] | null): Command {
  const part = cause && { cause, digest: 'newer' };
  return { type: 'service-unstored', sid, expectUid: world.service(sid).uid, nodeId, part };
}

/** The VM runs on node1. */
function worldWith(cause: UnstoredPart['cause']): ManagerWorld {
  const world = new ManagerWorld(2);
  world.run({ type: 'cluster-version', version: 6 }, { ...add(sid, { definition: '<domain/>' }), nodeId: 1 });
  world.settle();
  world.run(report(world, 1, cause));
  return world;
}

/** Returns the states that the VM passes in an hour, each with its node. */
function statesAfter(world: ManagerWorld, ...commands: readonly Command[]): string[] {
  world.run(...commands);
  const states = new Set<string>();
  for (let round = 0; round < 120; round++) {
    world.round();
    world.nowMs += 30_000;
    states.add(world.places().join().replace(`${sid} `, ''));
  }
  return [...states];
}

function loseNode1(world: ManagerWorld): string[] {
  world.absent.add(1);
  return statesAfter(
    world,
    { type: 'node-state', nodeId: 1, state: 'unknown' },
    { type: 'node-fenced', nodeId: 1, bootId: 'b1', proof: 'operator' },
  );
}

for (const cause of ['tpm', 'variables'] as const) {
  t.test(`without its ${cause}, a VM migrates live and fails over, but is not stopped for a move`, async (t) => {
    const relocate: Command = { type: 'resource-move', sid, kind: 'relocate', nodeId: 2 };
    t.same(statesAfter(worldWith(cause), relocate), ['started node1']);
    t.same(statesAfter(worldWith(cause), maintenance), ['migrate node1', 'started node2']);
    t.equal(loseNode1(worldWith(cause)).at(-1), 'started node2');
    const accept: Command = { type: 'resource-accept-older', sid, digest: 'newer' };
    t.same(statesAfter(worldWith(cause), accept, relocate), ['relocate node1', 'started node2']);

    const unmigratable = worldWith(cause);
    unmigratable.answer = (vm) => (vm.state === 'migrate' ? 'running' : obliging(vm));
    t.same(statesAfter(unmigratable, maintenance), ['migrate node1', 'started node1']);
    t.ok(unmigratable.service(sid).failedMoves > 8, 'it keeps trying');
    t.equal(statesAfter(unmigratable, { type: 'resource-stop', sid, timeoutS: null }).at(-1), 'stopped node1');
    const start: Command = { type: 'resource-set', sid, changes: { requested: 'started' }, unset: [] };
    t.notMatch(statesAfter(unmigratable, start).join(), /node2/);
  });
}

t.test('without its definition, a VM stays even if it fails to start', async (t) => {
  const world = worldWith('length');
  world.answer = (vm) => (vm.state === 'started' ? 'error' : obliging(vm));
  t.notMatch(statesAfter(world, serviceState(world.state, sid, 'started', 1)).join(), /node2|relocate/);
  t.notMatch(loseNode1(worldWith('length')).join(), /node2/);
});

t.test('only the node that has the definition ends the record', async (t) => {
  const world = worldWith('length');
  for (const cause of [null, 'length'] as const)
    t.match(tryOut(world.state, report(world, 2, cause)).result, { code: 'HF_CONFLICT' });
  t.match(tryOut(world.state, { type: 'resource-accept-older', sid, digest: 'other' }).result, { code: 'HF_CONFLICT' });
  world.run(report(world, 1, null));
  t.notOk('unstored' in world.service(sid));
});

t.test('a live migration that had begun takes the record along', async (t) => {
  const world = worldWith('length');
  world.run(report(world, 1, null), { type: 'resource-move', sid, kind: 'migrate', nodeId: 2 });
  world.round();
  t.equal(statesAfter(world, report(world, 1, 'length')).at(-1), 'started node2');
  t.match(world.service(sid).unstored, { nodeId: 2, cause: 'length' });
});

t.test('a file cannot replace the definition, because its node would discard the newer one', async (t) => {
  const { state } = worldWith('length');
  const part = { type: 'resource-set', sid, changes: { definition: '<domain></domain>' }, unset: [] } as const;
  t.match(tryOut(state, { type: 'batch', parts: [part] }).result, { code: 'HF_CONFLICT', message: /accept-older/ });
  t.match(tryOut(state, { ...part, edit: { summary: '', expectUid: null } }).result, { ok: true });
});

t.test('a VM whose definition cannot be read is not restarted, because it would stay off', async (t) => {
  const restart = (cause: UnstoredPart['cause']) =>
    tryOut(worldWith(cause).state, { type: 'resource-restart', sid }).result;
  t.match([restart('unreadable'), restart('length')], [{ code: 'HF_CONFLICT' }, { ok: true }]);
});
