/** A node whose vote is needed waits in a stop or a shutdown, however long that takes. */

import t from 'tap';
import { leaveServices } from '../../src/daemon/stopping.js';
import { clusterWithService } from '../fixtures/sim/simulated-cluster.js';

async function neededNode() {
  const { world } = await clusterWithService({ seed: 1, nodes: 3 }, 1);
  world.node(3).powerOff();
  await world.runFor(10_000);
  return { world, node: world.node(2) };
}

for (const next of ['reboot', null] as const)
  t.test(`a waiting stop gives way to ${next ?? 'a start'}`, async (t) => {
    const { world, node } = await neededNode();
    if (node.agent === null) throw new Error('node2 has no agent');
    const ending = leaveServices(node.agent, async () => next);
    await world.runFor(60_000);
    t.equal(await ending, next);
  });

t.test('no timeout lets a shutdown reset another node', async (t) => {
  const { world, node } = await neededNode();
  node.shutDown('poweroff');
  await world.runFor(900_000);
  t.strictSame([node.up, world.resets], [true, []]);
  world.node(3).powerOn();
  await world.runFor(30_000);
  t.strictSame([node.up, world.resets], [false, []]);
});
