/** The resources that the metrics name, in a simulated cluster. */

import t from 'tap';
import { resourceFaults } from '../../src/status/resource-faults.js';
import { add } from '../fixtures/core/add-resource.js';
import { clusterWithService, newWorld } from '../fixtures/sim/simulated-cluster.js';
import { statusOf } from '../fixtures/sim/simulated-status.js';

t.test('a resource is down while it should run and does not', async (t) => {
  const world = newWorld({ seed: 1, nodes: 3 });
  const down = (nodeId = 1) => {
    const { agent, clock } = world.node(nodeId);
    return agent && resourceFaults(agent.node, clock.bootMs()).down;
  };
  await world.run(10_000);
  for (const sid of ['vm:1', 'vm:2', 'vm:3']) void world.request('node1', add(sid));
  await world.runFor(30_000);
  t.strictSame(down(), []);

  const [sid = ''] = world.node(3).running;
  world.node(3).powerOff();
  while (world.state.nodes[3]?.state === 'online') await world.runFor(100);
  await world.runFor(100);
  t.equal(world.state.services[sid]?.state, 'started');
  t.strictSame(down(), [sid], 'as soon as its node is lost');
  await world.runFor(90_000);
  t.strictSame(down(), []);

  void world.request('node1', { type: 'disarm', mode: 'freeze' });
  await world.runFor(10_000);
  t.strictSame(down(), [], 'a frozen resource is not monitored');
  world.node(2).powerOff();
  await world.runFor(10_000);
  t.equal(down(), null, 'without quorum, nothing is known');
});

t.test('a resource of an earlier boot is not running, although the log cannot say so yet', async (t) => {
  const { world, host, others } = await clusterWithService({ seed: 1, nodes: 3 });
  // The next entry stores that the start is committed.
  await Promise.all([world.request('node1', { type: 'options-set', changes: {} }), world.runFor(5_000)]);
  for (const node of others) node.killAgent(null);
  host.powerOff();
  host.powerOn();
  await world.runFor(10_000);
  t.match(host.agent?.node.log.committed.services['vm:1'], { running: true });
  t.match(statusOf(host).services, [{ running: false, detail: 'not running, because its node has rebooted' }]);
  t.same(host.agent && resourceFaults(host.agent.node, host.clock.bootMs()).down, ['vm:1']);
});
