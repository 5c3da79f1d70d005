/** Storage that a node lacks by design is not a fault. */

import t from 'tap';
import type { Command } from '../../../src/core/state/cluster-state.js';
import { add } from '../../fixtures/core/add-resource.js';
import { restrict, together } from '../../fixtures/core/placement-world.js';
import { newWorld } from '../../fixtures/sim/simulated-cluster.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';

/** A cluster in which /srv/a works only on the nodes that run this resource. */
async function clusterWith(provider: string) {
  const world = newWorld({ seed: 1, nodes: 3, options: { monitorsHealth: true } });
  const nodesOf = (sid: string): number[] => world.where(sid).map(({ nodeId }) => nodeId);
  const pass = async (seconds: number): Promise<void> => {
    for (let i = 0; i < 2 * seconds; i++) {
      const active = nodesOf(provider);
      for (const id of [1, 2, 3]) {
        const works = active.includes(id) || (provider === 'vm:1' && id === 1);
        world.supplies.setStorage(id, '/srv/a', works ? 'works' : 'fails');
      }
      await world.runFor(500);
    }
  };
  await world.run(5_000);
  return {
    nodesOf,
    pass,
    ask: (command: Command) => Promise.all([world.request('node1', command), pass(10)]),
    lost: () => statusOf(world.node('node2')).lostSupplies.map(({ node }) => node),
  };
}

t.test('a VM follows the resource that activates its volume, and there is no warning', async (t) => {
  const { nodesOf, pass, ask, lost } = await clusterWith('ocf:volume');
  await ask({ ...add('ocf:volume'), nodeId: 1 });
  await ask({ ...add('vm:1', { requires: ['ocf:volume'] }), nodeId: 1 });
  await ask({ type: 'rule-set', mode: 'add', rule: together('pair', 'vm:1', 'ocf:volume') });
  await pass(60);
  t.same(lost(), []);
  await ask({ type: 'node-maintenance', nodeId: 1, enabled: true });
  await pass(120);
  t.not(nodesOf('ocf:volume')[0], 1);
  t.same([nodesOf('vm:1'), lost()], [nodesOf('ocf:volume'), []]);
});

t.test('the storage of a pinned VM is not missed on the other nodes', async (t) => {
  const { pass, ask, lost } = await clusterWith('vm:1');
  await ask({ ...add('vm:1'), nodeId: 1 });
  await pass(60);
  t.same(lost(), ['node2', 'node3']);
  await ask({ type: 'rule-set', mode: 'add', rule: restrict('home', ['vm:1'], 'node1') });
  await pass(30);
  t.same(lost(), []);
});

t.test('a resource that runs on another node than the VM does not provide its storage', async (t) => {
  const { pass, ask, lost } = await clusterWith('vm:1');
  await ask({ ...add('ct:2'), nodeId: 2 });
  await ask({ ...add('vm:1', { after: ['ct:2'] }), nodeId: 1 });
  await pass(60);
  t.same(lost(), ['node2', 'node3']);
});
