/** Warnings about the loss of a node before it happens, in simulated clusters. */

import t from 'tap';
import { renderLoss } from '../../src/cli/status/explain.js';
import { managerInput } from '../../src/core/node/manager-turn.js';
import { textsOf } from '../../src/core/problem.js';
import { LossForecast, lossReport, lossStatus, lossWarnings } from '../../src/status/losses.js';
import { add } from '../fixtures/core/add-resource.js';
import { clusterWithService } from '../fixtures/sim/simulated-cluster.js';

async function forecastWith(nodes: readonly string[]) {
  const { world, host, others } = await clusterWithService({ seed: 1, nodes: 3 });
  const rule = { id: 'db', type: 'node-affinity', resources: ['vm:1'], strict: true, affinity: 'positive' } as const;
  const allowed = nodes.map((name) => ({ name, priority: 0 }));
  const more = { disabled: false, comment: '', nodes: allowed };
  await Promise.all([
    world.request('node1', { type: 'rule-set', mode: 'add', rule: { ...rule, ...more } }),
    world.runFor(3_000),
  ]);
  const { node } = others[0]?.agent ?? {};
  if (node?.cluster == null) throw new Error('there is no other node');
  return { world, host, node, cluster: node.cluster, forecast: new LossForecast() };
}

t.test('each node knows which loss would leave a resource without a failover target', async (t) => {
  const { world, host, node, cluster, forecast } = await forecastWith(['node1']);
  t.equal(host.name, 'node1');
  forecast.advance(node, world.nowMs);
  t.same(textsOf(lossWarnings(node, forecast.losses, 'nowhere')), [
    "if node1 fails, there is no failover target for vm:1: see 'holdfast explain --without node1'",
  ]);
  t.same(lossStatus(node, forecast.losses), [
    { node: 'node1', nowhere: ['vm:1'], lackingMemory: [] },
    { node: 'node2', nowhere: [], lackingMemory: [] },
    { node: 'node3', nowhere: [], lackingMemory: [] },
  ]);
  t.match(lossReport(managerInput(node, cluster, world.nowMs), 1), {
    node: 'node1',
    resources: [{ sid: 'vm:1', node: null, lacksMemory: false, reason: /rule db allows only node1/ }],
  });

  host.powerOff();
  await world.runFor(15_000);
  forecast.advance(node, world.nowMs);
  t.notOk(forecast.losses.has(1), 'it has failed already');
});

t.test('an agent of a small cluster works the losses out when it is asked', async (t) => {
  const { world } = await forecastWith(['node1']);
  t.same(world.node(2).agent?.losses().get(1), { nowhere: ['vm:1'], lackingMemory: [] });
});

t.test('an agent of a large cluster has them ready', async (t) => {
  const { world } = await forecastWith(['node1']);
  const sids = Array.from({ length: 110 }, (_, i) => `vm:${100 + i}`);
  await Promise.all([...sids.map((sid) => world.request('node1', add(sid))), world.runFor(30_000)]);
  t.equal(world.node(2).agent?.losses().size, 3);
  await Promise.all([world.request('node1', { type: 'rule-remove', id: 'db' }), world.runFor(30_000)]);
  t.same(world.node(2).agent?.losses().get(1)?.nowhere, []);
});

t.test('there is no warning while all is well, or before the next pass is due', async (t) => {
  const { world, node, forecast } = await forecastWith(['node1', 'node2']);
  forecast.advance(node, world.nowMs);
  t.same(textsOf(lossWarnings(node, forecast.losses, 'nowhere')), []);
  await Promise.all([world.request('node1', { type: 'rule-remove', id: 'db' }), world.runFor(5_000)]);
  const before = [...forecast.losses.values()];
  forecast.advance(node, world.nowMs);
  t.same([...forecast.losses.values()], before);
  t.ok(
    [...forecast.losses.values()].every((loss, i) => loss === before[i]),
    'it runs every 10 s',
  );
});

t.test('many resources are counted, and a few of them named', async (t) => {
  const { node } = await forecastWith(['node1', 'node2']);
  const lackingMemory = ['vm:1', 'vm:2', 'vm:3', 'vm:4'];
  const losses = new Map([[2, { nowhere: ['vm:7', 'vm:8'], lackingMemory }]]);
  t.same(textsOf([...lossWarnings(node, losses, 'nowhere'), ...lossWarnings(node, losses, 'lackingMemory')]), [
    "if node2 fails, there is no failover target for 2 resources (vm:7, vm:8): see 'holdfast explain --without node2'",
    "if node2 fails, no other node has enough memory for 4 resources (vm:1, vm:2, vm:3, …): see 'holdfast explain --without node2'",
  ]);
});

t.test('a large cluster is simulated in steps, while its resources come and go', async (t) => {
  const { world, node, forecast } = await forecastWith(['node1']);
  const sids = Array.from({ length: 120 }, (_, i) => `vm:${100 + i}`);
  await Promise.all([...sids.map((sid) => world.request('node1', { ...add(sid), nodeId: 1 })), world.runFor(90_000)]);
  let ticks = 0;
  for (; forecast.losses.size < 3 && ticks < 100; ticks++) {
    forecast.advance(node, world.nowMs);
    const removal = world.request('node1', { type: 'resource-remove', sid: `vm:${219 - ticks}`, purge: true });
    await Promise.all([removal, world.runFor(1_000)]);
  }
  t.ok(ticks > 9 && ticks < 40, `each tick takes one round of the manager, or explains 50 resources (${ticks} ticks)`);
  t.same(forecast.losses.get(1), { nowhere: ['vm:1'], lackingMemory: [] });
});

t.test('a large cluster in which nothing changes is simulated only once a minute', async (t) => {
  const { world, node, forecast } = await forecastWith(['node1']);
  const sids = Array.from({ length: 101 }, (_, i) => `vm:${100 + i}`);
  await Promise.all([...sids.map((sid) => world.request('node1', add(sid))), world.runFor(30_000)]);
  let { nowMs } = world;
  const isRenewedWithin = (ms: number): boolean => {
    const before = forecast.losses.get(3);
    for (const endMs = nowMs + ms; nowMs < endMs && forecast.losses.get(3) === before; nowMs += 250)
      forecast.advance(node, nowMs);
    return forecast.losses.get(3) !== before;
  };
  t.same([20_000, 50_000, 30_000].map(isRenewedWithin), [true, false, true]);
  await Promise.all([world.request('node1', { type: 'rule-remove', id: 'db' }), world.runFor(1_000)]);
  t.ok(isRenewedWithin(20_000), 'a change does not wait for that');
});

t.test('a large cluster is not simulated during a burst of changes, unless that lasts for a minute', async (t) => {
  const { world, node, forecast } = await forecastWith(['node1']);
  const sids = Array.from({ length: 101 }, (_, i) => `vm:${100 + i}`);
  await Promise.all([...sids.map((sid) => world.request('node1', add(sid))), world.runFor(30_000)]);
  let added = 0;
  const isRenewedWithin = async (seconds: number, isChanging: boolean): Promise<boolean> => {
    const before = forecast.losses.get(3);
    for (let step = 0; step < seconds * 4 && forecast.losses.get(3) === before; step++) {
      const isDue = isChanging && step % 4 === 0;
      await Promise.all([isDue && world.request('node1', add(`vm:${500 + added++}`)), world.runFor(250)]);
      forecast.advance(node, world.nowMs);
    }
    return forecast.losses.get(3) !== before;
  };
  t.ok(await isRenewedWithin(20, false));
  t.notOk(await isRenewedWithin(50, true));
  t.ok(await isRenewedWithin(40, true));
});

t.test('no node is named if the loss would end the quorum', async (t) => {
  const { world, node, cluster } = await forecastWith(['node1', 'node2']);
  const report = () => lossReport(managerInput(node, cluster, world.nowMs), 1).resources;
  t.match(report(), [{ node: 'node2' }]);
  world.node(3).powerOff();
  await world.runFor(30_000);
  t.same(report(), [{ sid: 'vm:1', node: null, lacksMemory: false, reason: 'the other nodes would have no quorum' }]);
});

t.test('the loss of quorum is reported even for a node that runs nothing', async (t) => {
  const { world, node, cluster } = await forecastWith(['node1']);
  world.node(3).powerOff();
  await world.runFor(30_000);
  t.same(
    renderLoss(lossReport(managerInput(node, cluster, world.nowMs), 2), (_, text) => text),
    ['if node2 failed now, the other nodes lose quorum and all resources stop'],
  );
});

t.test('there is no warning about the failure of a node that is already off', async (t) => {
  const { world, node, cluster } = await forecastWith(['node1']);
  world.node(3).powerOff();
  await world.runFor(30_000);
  t.same(
    renderLoss(lossReport(managerInput(node, cluster, world.nowMs), 3), (_, text) => text),
    ['node3 is already unreachable, and has nothing left to fail over'],
  );
});

t.test('a disarmed cluster has no warning about failover targets, and its forecast names the disarm', async (t) => {
  const { world, node, cluster, forecast } = await forecastWith(['node1', 'node2']);
  await Promise.all([world.request('node1', add('vm:2', { requires: ['vm:1'] })), world.runFor(10_000)]);
  await Promise.all([world.request('node1', { type: 'disarm', mode: 'freeze' }), world.runFor(30_000)]);
  forecast.advance(node, world.nowMs);
  t.same(lossWarnings(node, forecast.losses, 'nowhere'), []);
  const { nodeId } = world.state.services['vm:2'] ?? {};
  const { resources } = lossReport(managerInput(node, cluster, world.nowMs), nodeId ?? 0);
  t.match(resources.at(-1), { sid: 'vm:2', node: null, reason: /disarmed/ });
});
