/** A host is replaced by another one, which gets its node id. The old one may still run resources. */

import t from 'tap';
import { clusterWithService } from '../../fixtures/sim/simulated-cluster.js';

t.test('the resources of a host wait until it is fenced, though its successor is there', async (t) => {
  for (const seed of [1, 2, 3]) {
    const { world, host, others } = await clusterWithService({ seed, nodes: 3 });
    world.replace(host.name);
    const replacedMs = world.nowMs;
    await world.runUntil(() => world.where('vm:1').some((node) => node !== host), replacedMs + 60_000);
    t.same(world.violations, []);
    t.ok(world.nowMs - replacedMs > 15_000, 'not before the fence bound');
    await world.runFor(10_000);
    const successor = world.node(host.name);
    t.not(successor, host);
    t.equal(world.state.nodes[host.nodeId]?.bootId, successor.bootId, 'the successor is online');
    t.equal(world.where('vm:1').length, 1);
    for (const node of others) t.equal(node.boots, 1, `${node.name} was not reset`);
  }
});

t.test('a successor has to wait for an ignored resource of the old host, until an operator confirms', async (t) => {
  const { world, host, others } = await clusterWithService({ seed: 4, nodes: 3 });
  const [asked] = others;
  if (asked === undefined) throw new Error('there is no other node');
  const ignore = { type: 'resource-set', sid: 'vm:1', changes: { requested: 'ignored' }, unset: [] } as const;
  await Promise.all([world.request(asked.name, ignore), world.runFor(20_000)]);
  const { bootId } = host;
  world.replace(host.name);
  await world.runFor(60_000);
  t.equal(world.state.nodes[host.nodeId]?.bootId, bootId, 'no watchdog ends what is ignored');
  host.powerOff();
  const confirm = { type: 'node-fenced', nodeId: host.nodeId, bootId, proof: 'operator' } as const;
  await Promise.all([world.request(asked.name, confirm), world.runFor(5_000)]);
  t.equal(world.state.nodes[host.nodeId]?.state, 'online');
  t.not(world.state.nodes[host.nodeId]?.bootId, bootId);
  t.same(world.violations, []);
});

t.test('a frozen resource does not wait for a host that was replaced', async (t) => {
  const { world } = await clusterWithService({ seed: 1, nodes: 3 }, 3);
  await Promise.all([
    world.request('node1', { type: 'options-set', changes: { shutdownPolicy: 'freeze' } }),
    world.runFor(1_000),
  ]);
  world
    .node(3)
    .agent?.prepareShutdown('reboot')
    .catch(() => undefined);
  await world.runUntil(() => world.state.services['vm:1']?.state === 'freeze', world.nowMs + 10_000);
  world.replace(3);
  await world.runFor(120_000);
  t.equal(world.where('vm:1').length, 1);
  t.same(world.violations, []);
});
