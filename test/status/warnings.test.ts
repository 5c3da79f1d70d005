/** The warnings of nodes that have lost the network, but have the heartbeat disk. */

import t from 'tap';
import { plain } from '../../src/cli/kit/output.js';
import { renderStatus } from '../../src/cli/status/render.js';
import type { World } from '../../src/sim/world/world.js';
import { add } from '../fixtures/core/add-resource.js';
import { newWorld } from '../fixtures/sim/simulated-cluster.js';
import { statusOf } from '../fixtures/sim/simulated-status.js';

/** Each node runs one resource. A stop takes 5 s. */
async function cluster(): Promise<World> {
  const options = { fenceBoundMs: 60_000, hasPulseDisk: true, resources: () => ({ stopMs: [5_000, 5_000] as const }) };
  const world = newWorld({ seed: 1, nodes: 3, options });
  await world.run(10_000);
  const added = world.nodes.map(({ nodeId }) => world.request('node1', { ...add(`vm:${nodeId}`), nodeId }));
  await Promise.all([...added, world.runFor(20_000)]);
  return world;
}

const warningsOn = (world: World, nodeId: number): string[] =>
  statusOf(world.node(nodeId)).warnings.map(({ text }) => text);
const alone = 'this node is isolated, and the cluster continues without it.';

t.test('a total network outage is reported on all nodes, and that their resources keep running', async (t) => {
  const world = await cluster();
  t.strictSame(warningsOn(world, 1), []);
  world.partition([]);
  await world.runFor(60_000);
  const shown = renderStatus(statusOf(world.node(1)), plain, false).join('\n');
  t.match(shown, /^UNKNOWN: .* the last known states: no node knows more until the network is back$/m);
  for (const { nodeId } of world.nodes) {
    // The last pulse came up to a second before the outage.
    const warnings = warningsOn(world, nodeId).map((text) => text.replace('61 s', '60 s'));
    t.strictSame(warnings, [
      'NO NETWORK between the nodes for 60 s. The heartbeat disk keeps the resources running, but nothing starts, moves or fails over: check the switches',
    ]);
  }
  world.setHeartbeatDisk([2, 3], { fails: true });
  await world.runFor(20_000);
  t.match(
    warningsOn(world, 3)[0],
    /^this node will self-fence in 1\d s unless/,
    'the disk does not save a node that lacks it',
  );
});

t.test('corosync is not blamed while it waits for a failed network', async (t) => {
  const options = { fenceBoundMs: 60_000, tokenMs: 3_650, consensusMs: 4_380, hasPulseDisk: true };
  const world = newWorld({ seed: 1, nodes: 3, options });
  await world.run(40_000);
  world.partition([]);
  const told: string[] = [];
  for (let s = 0; s < 15; s++) {
    await world.runFor(1_000);
    told.push(...warningsOn(world, 1));
  }
  t.match(
    told.join('\n'),
    /delivered nothing for \d s, and no other node is reachable over the network: check the network/,
  );
  t.notMatch(told.join('\n'), /check (corosync's|its) journal/);
});

t.test('a disk that too few nodes reach protects none, and no warning claims that it does', async (t) => {
  const world = newWorld({ seed: 1, nodes: 5, options: { fenceBoundMs: 60_000, hasPulseDisk: true } });
  await world.run(10_000);
  await Promise.all([world.request('node1', { ...add('vm:1'), nodeId: 1 }), world.runFor(20_000)]);
  world.setHeartbeatDisk([3, 4, 5], { fails: true });
  world.partition([]);
  await world.runFor(20_000);
  t.match(warningsOn(world, 1)[0], /^this node will self-fence in 1\d s unless/);
  t.notMatch(warningsOn(world, 1).join(), /keeps the resources running/);
});

t.test('a single isolated node never mistakes that for a total network outage', async (t) => {
  // With corosync's default times, the others need longer to form a view.
  const options = { fenceBoundMs: 60_000, tokenMs: 3_650, consensusMs: 4_380, hasPulseDisk: true };
  const world = newWorld({ seed: 1, nodes: 3, options });
  await world.run(20_000);
  await Promise.all([world.request('node1', { ...add('vm:3'), nodeId: 3 }), world.runFor(20_000)]);
  world.partition([[1, 2], [3]]);
  for (let s = 0; s < 60; s++) {
    await world.runFor(1_000);
    t.notMatch(warningsOn(world, 3).join(), /NO NETWORK/, `after ${s + 1} s`);
  }
});

t.test('an isolated node reports when it will stop its resources, and when it has', async (t) => {
  const world = await cluster();
  world.partition([[1, 2], [3]]);
  await world.runFor(6_000);
  t.match(warningsOn(world, 3), [
    new RegExp(`^${alone} It will stop its resources in [678] s, so that they can start elsewhere: check its network$`),
  ]);
  await world.runFor(10_000);
  t.strictSame(warningsOn(world, 3), [
    `${alone} It is stopping its resources, so that they can start elsewhere: check its network`,
  ]);
  await world.runFor(60_000);
  t.strictSame(warningsOn(world, 3), [
    `${alone} It has stopped its resources, so that they can start elsewhere: check its network`,
  ]);
  t.notMatch(warningsOn(world, 1).join(), /this node is isolated|NO NETWORK/, 'the others are not isolated');
  world.heal();
  await world.runFor(30_000);
  t.strictSame(warningsOn(world, 3), []);
  t.equal(statusOf(world.node(3)).cutOff, null);
});

t.test('an isolated node reports that it keeps its resources, or that it runs none', async (t) => {
  const world = await cluster();
  await Promise.all([
    world.request('node1', { type: 'options-set', changes: { isolated: 'keep' } }),
    world.request('node1', { type: 'resource-set', sid: 'vm:2', changes: { requested: 'stopped' }, unset: [] }),
    world.runFor(30_000),
  ]);
  world.partition([[1, 2], [3]]);
  await world.runFor(60_000);
  t.strictSame(warningsOn(world, 3), [
    `${alone} Its resources keep running, and cannot be moved or stopped: check its network`,
  ]);
  world.partition([[1, 3], [2]]);
  await world.runFor(60_000);
  t.strictSame(warningsOn(world, 2), [`${alone} It runs no resources: check its network`]);
});

t.test('the others report that an isolated node is alive, and what happens to its resources', async (t) => {
  const seen = (world: World): string => renderStatus(statusOf(world.node(1)), plain, false).join('\n');
  const cutOff = 'node3 is isolated, and reachable only over the heartbeat disk.';
  const world = await cluster();
  world.partition([[1, 2], [3]]);
  await world.runFor(12_000);
  t.match(statusOf(world.node(1)).nodes, [{}, { heardOnDiskOnly: false }, { heardOnDiskOnly: true }]);
  t.match(
    seen(world),
    `WARNING: ${cutOff} It is releasing its resources, which will start elsewhere soon: check its network`,
  );
  t.match(seen(world), /^lrm node3 \(unknown, reachable only over the heartbeat disk\)$/m);
  t.match(seen(world), /^NOT RUNNING YET: vm:\d \(node3, started, node3 is isolated\)$/m);
  world.heal();
  await world.runFor(60_000);
  t.notMatch(seen(world), /isolated|only over the heartbeat disk/);

  await Promise.all([
    world.request('node1', { type: 'options-set', changes: { isolated: 'keep' } }),
    world.runFor(30_000),
  ]);
  const [sid = ''] = world.node(2).running;
  world.partition([[1, 3], [2]]);
  await world.runFor(90_000);
  t.match(
    seen(world),
    'node2 is isolated, and reachable only over the heartbeat disk. Its resources keep running there, and cannot be',
  );
  t.match(seen(world), `service ${sid} (node2, started, node2 is isolated)`);
  t.match(seen(world), 'running 3 of 3 resources');
  t.notMatch(seen(world), /failover in|NOT RUNNING/);

  world.node(2).powerOff();
  await world.runFor(15_000);
  t.match(seen(world), /^lrm node2 \(unknown, failover in/m, 'a node that has died is not heard over the disk either');
});

t.test('after an outage, a node hands over its resources only if its link returns much later', async (t) => {
  for (const [lateMs, isHandedOver] of [
    [8_000, false],
    [30_000, true],
  ] as const) {
    const world = await cluster();
    const [sid = ''] = world.node(3).running;
    world.partition([]);
    await world.runFor(60_000);
    world.partition([[1, 2], [3]]);
    await world.runFor(lateMs);
    t.equal(!world.node(3).running.has(sid), isHandedOver, `${lateMs} ms later`);
    world.heal();
    await world.runFor(30_000);
    t.strictSame(world.resets, []);
  }
});
