import t from 'tap';
import { clusterAtHome } from '../../fixtures/corosync/cluster-at-home.js';
import { ask } from '../../fixtures/sim/cluster-with-devices.js';

t.test('a view that cannot commit refuses changes, and accepts them again when it can', async (t) => {
  const world = await clusterAtHome(1);
  const change = { type: 'options-set', changes: { maxWorkers: 2 } } as const;
  for (const nodeId of [2, 3]) world.node(nodeId).disk.full = true;
  t.equal(await ask(world, change), 'no answer');
  await world.runFor(15_000);
  for (const by of ['node1', 'node2'])
    t.match(await ask(world, change, by), /^nothing was changed: the cluster has committed nothing for 1\d s/);
  world.node(2).disk.full = false;
  await world.runFor(10_000);
  t.equal(await ask(world, change), 'done');
});

t.test('a node that was refused as the leader accepts changes in the idle cluster afterwards', async (t) => {
  const world = await clusterAtHome(1);
  const follower = world.node(2);
  // It mistakes the leader for silent, and hears it again before its request to lead is delivered.
  const peers = follower.agent?.node.cluster?.peers;
  const leader = peers?.get(1);
  if (leader !== undefined) peers?.set(1, { ...leader, heardMs: 0 });
  follower.agent?.dispatch({ type: 'changed', sid: 'vm:2' });
  t.equal(follower.agent?.node.cluster?.replica.leadership?.phase, 'changing');
  if (leader !== undefined) peers?.set(1, leader);
  await world.runFor(30_000);
  await t.resolves(Promise.all([world.request('node2', { type: 'options-set', changes: {} }), world.runFor(1_000)]));
});
