/** A VM whose newest definition the cluster cannot store, from the command line to what truly runs. */

import t, { type Test } from 'tap';
import { limits } from '../../src/core/state/cluster-state.js';
import { add } from '../fixtures/core/add-resource.js';
import { ServedCluster } from '../fixtures/sim/served-cluster.js';

const sid = 'vm:1';
const remedy = /only node2 has the newest definition of vm:1.*'holdfast data accept-older vm:1'/s;

/** The VM runs on node2, and commands are given on node1. */
async function start(t: Test, variant: Parameters<typeof ServedCluster.start>[3] = {}) {
  const drivers = [
    { type: 'vm', validate: async () => undefined, run: () => Promise.reject(), monitorIntervalMs: async () => 1 },
  ];
  const cluster = await ServedCluster.start(t, drivers, 1, { ...variant, options: { hasEdits: true } });
  const { world } = cluster;
  await Promise.all([world.request(1, { ...add(sid, { definition: '<domain/>' }), nodeId: 2 }), world.runFor(10_000)]);
  return {
    world,
    holdfast: (...args: string[]) => cluster.holdfast(...args),
    edit: (isTooLong: boolean) => {
      world.resources.definitions?.edit(sid, [2], isTooLong);
      return world.runFor(2_000);
    },
    whereAfter: async (seconds: number): Promise<string> => {
      await world.runFor(seconds * 1_000);
      return world
        .where(sid)
        .map(({ name }) => name)
        .join();
    },
  };
}

t.test('status, check and dry runs say so, and a move is refused until the definition is stored', async (t) => {
  const { holdfast, edit, whereAfter } = await start(t);
  await edit(true);
  t.match((await holdfast('status')).stdout, remedy);
  const { warnings, nodes } = JSON.parse((await holdfast('--json', 'check', sid)).stdout);
  t.match([warnings, nodes], [[remedy], [{ canRun: false }, { canRun: true }, { canRun: false }]]);
  for (const move of [['relocate'], ['migrate'], ['relocate', '--dry-run']]) {
    const { exitCode, stdout, stderr } = await holdfast(...move, sid, 'node3');
    t.match([exitCode, stdout + stderr], [3, remedy], move.join(' '));
  }
  const preview = await holdfast('maintenance', 'enable', 'node2', '--dry-run');
  t.match(preview.stdout + preview.stderr, remedy);
  await edit(false);
  t.notMatch((await holdfast('status')).stdout, remedy);
  await holdfast('relocate', sid, 'node3');
  t.equal(await whereAfter(15), 'node3');
});

t.test('it does not fail over, and starts again when its node is back', async (t) => {
  const { world, holdfast, edit, whereAfter } = await start(t);
  await edit(true);
  world.node(2).powerOff();
  t.equal(await whereAfter(120), '');
  t.match((await holdfast('status')).stdout, remedy);
  world.node(2).powerOn();
  t.equal(await whereAfter(40), 'node2');
});

t.test('an operator can accept the older definition, but not for later edits', async (t) => {
  const { world, holdfast, edit, whereAfter } = await start(t);
  t.match(await holdfast('data', 'accept-older', sid, '--yes'), { stderr: /nothing to accept.*HF_CONFLICT/s });
  await edit(true);
  t.match(await holdfast('data', 'accept-older', sid), { exitCode: 2, stderr: /loses all writes since.*add --yes/s });
  t.match(await holdfast('data', 'accept-older', sid, '--yes'), { exitCode: 0 });
  await edit(true);
  world.node(2).powerOff();
  t.equal(await whereAfter(120), '');
  await holdfast('data', 'accept-older', sid, '--yes');
  t.match(await whereAfter(20), /node[13]/);
  t.equal(world.state.services[sid]?.unstored, undefined);
});

t.test('it stops and restarts on its node, even in maintenance', async (t) => {
  const { holdfast, edit, whereAfter } = await start(t);
  await edit(true);
  await holdfast('maintenance', 'enable', 'node2');
  await holdfast('restart', sid);
  t.equal(await whereAfter(30), 'node2');
  await holdfast('stop', sid);
  t.equal(await whereAfter(10), '');
  t.match(await holdfast('migrate', sid, 'node3'), { stderr: remedy });
  await holdfast('start', sid);
  t.equal(await whereAfter(20), 'node2');
});

t.test('a cluster without room keeps it too, until there is room', async (t) => {
  const { world, edit } = await start(t);
  const commit = (command: Parameters<typeof world.request>[1]) =>
    Promise.all([world.request(1, command), world.runFor(1_000)]);
  const count = limits.settingsSize / limits.definition;
  const parts = Array.from({ length: count }, (_, i) =>
    add(`ct:${i}`, {
      requested: 'stopped',
      definition: 'x'.repeat(limits.definition - (i === 0 ? '<domain/>'.length : 0)),
    }),
  );
  for (const part of parts) await commit(part);
  await edit(false);
  t.match(world.state.services[sid]?.unstored, { cause: 'room', nodeId: 2 });
  await commit({ type: 'resource-remove', sid: 'ct:1', purge: false });
  await world.runFor(20_000);
  t.match(world.state.services[sid], { unstored: undefined, definition: /edit/ });
});
