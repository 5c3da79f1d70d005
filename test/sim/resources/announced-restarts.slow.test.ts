/** Maintenance restarts a VM that cannot migrate only if it has said so beforehand, or the operator has chosen that. */

import t, { type Test } from 'tap';
import { add } from '../../fixtures/core/add-resource.js';
import { ServedCluster } from '../../fixtures/sim/served-cluster.js';

const hourMs = 3_600_000;

/** vm:1 runs on node2. @param setting how the command line sets `on-migrate-failure` */
async function start(t: Test, setting = '--unset on-migrate-failure') {
  const driver = {
    type: 'vm',
    validate: async () => undefined,
    run: () => Promise.reject(),
    monitorIntervalMs: async () => 1,
  };
  const cluster = await ServedCluster.start(t, [driver], 1);
  const { world } = cluster;
  await Promise.all([world.request(1, { ...add('vm:1'), nodeId: 2 }), world.runFor(20_000)]);
  const run = async (line: string): Promise<string> => {
    const { stdout, stderr } = await cluster.holdfast(...line.split(' '));
    return stdout + stderr;
  };
  await run(`set vm:1 ${setting}`);
  const breakLinks = async (): Promise<void> => {
    world.resources.breakLinks(
      [
        [2, 1],
        [2, 3],
      ],
      (nodeId) => `node${nodeId}`,
    );
    await world.runFor(15_000);
  };
  const statusAfterFailure = async (): Promise<string> => {
    const vm = () => world.state.services['vm:1'];
    while (vm()?.state !== 'started' || vm()?.failedMoves === 0) await world.runFor(1_000);
    return run('status');
  };
  return {
    world,
    statusAfterFailure,
    run,
    breakLinks,
    nodeOfVm: () =>
      world
        .where('vm:1')
        .map(({ name }) => name)
        .join(),
  };
}

t.test('a restart that was announced takes place, and the status says when', async (t) => {
  const { world, run, breakLinks, statusAfterFailure, nodeOfVm } = await start(t);
  await breakLinks();
  t.match(
    await run('maintenance enable node2'),
    /vm:1 will be restarted on another node once its migration has failed, because .*ssh fails/,
  );
  t.match(
    await statusAfterFailure(),
    /it is restarted on another node if \d more attempts fail, or 20 min after the first/,
  );
  await world.runFor(hourMs / 2);
  t.match(nodeOfVm(), /^node[13]$/);
  await run('maintenance disable node2');
  t.equal(world.state.nodes[2]?.announcedRestarts, undefined, 'the announcement ends with the maintenance');
});

/** The migrations fail, and no node knows that beforehand. */
async function failsUnannounced(t: Test, setting?: string) {
  const scene = await start(t, setting);
  const fault = ({ operation }: { operation: string }) =>
    operation === 'migrate' ? ({ kind: 'fail', detail: 'no route' } as const) : null;
  scene.world.resources.setBehaviour('vm:1', { fault });
  t.notMatch(await scene.run('maintenance enable node2'), /restart/);
  return scene;
}

t.test('otherwise the VM keeps running, and the status has the cause and the way on', async (t) => {
  const { world, run, statusAfterFailure, nodeOfVm } = await failsUnannounced(t);
  await world.runFor(hourMs / 2);
  t.equal(nodeOfVm(), 'node2');
  t.match(await statusAfterFailure(), /vm:1 cannot leave node2, because .*no route.*'holdfast relocate vm:1 NODE'/);
  t.match(await run('maintenance enable node2 --wait'), /do not power off node2/);
  await run('relocate vm:1 node3');
  await world.runFor(20_000);
  t.equal(nodeOfVm(), 'node3');
});

t.test("'relocate' needs no announcement", async (t) => {
  const { world, nodeOfVm } = await failsUnannounced(t, '--on-migrate-failure relocate');
  await world.runFor(hourMs / 2);
  t.match(nodeOfVm(), /^node[13]$/);
});

t.test("'wait' keeps a VM whose failure is known", async (t) => {
  const { world, run, breakLinks, nodeOfVm } = await start(t, '--on-migrate-failure wait');
  await breakLinks();
  t.match(await run('maintenance enable node2'), /vm:1 stays where it is, because .*ssh fails/);
  await world.runFor(hourMs / 2);
  t.equal(nodeOfVm(), 'node2');
});

t.test('a shutdown cannot wait, and says when it stops the VM', async (t) => {
  const { world, statusAfterFailure, nodeOfVm } = await failsUnannounced(t);
  world.node(2).shutDown('reboot');
  t.match(await statusAfterFailure(), /it is restarted on another node if \d more attempts? fails?/);
  await world.runFor(300_000);
  t.match(nodeOfVm(), /^node[13]$/);
});

t.test('a script learns of the restart, too', async (t) => {
  const { run, breakLinks } = await start(t);
  await breakLinks();
  t.match(await run('maintenance enable node2 --wait --json'), /vm:1 will be restarted/);
});

t.test("a VM is not restarted if that would restart one with 'wait'", async (t) => {
  const { world, run, breakLinks, nodeOfVm } = await start(t);
  await Promise.all([world.request(1, { ...add('vm:2'), nodeId: 2 }), world.runFor(20_000)]);
  await run('set vm:2 --requires vm:1 --on-migrate-failure wait');
  await breakLinks();
  t.notMatch(await run('maintenance enable node2'), /restart/);
  await world.runFor(hourMs / 2);
  t.equal(nodeOfVm(), 'node2');
});
