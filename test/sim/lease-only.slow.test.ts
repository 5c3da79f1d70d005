/** A node whose core has thrown keeps its lease, and takes part in nothing else. */

import t from 'tap';
import { grantFor } from '../../src/core/node/grants.js';
import { isLeaseOnly } from '../../src/core/node/local-node.js';
import type { SimNode } from '../../src/sim/world/node.js';
import type { World } from '../../src/sim/world/world.js';
import { add } from '../fixtures/core/add-resource.js';
import { clusterAtHome, lostIn, untilElsewhere } from '../fixtures/corosync/cluster-at-home.js';
import { ask } from '../fixtures/sim/cluster-with-devices.js';
import { statusOf } from '../fixtures/sim/simulated-status.js';

async function withBugOn(nodeIds: readonly number[], nodes = 3, times = Number.POSITIVE_INFINITY): Promise<World> {
  const world = await clusterAtHome(1, nodes, { hasPulseDisk: false });
  for (const nodeId of nodeIds) world.node(nodeId).bugs.plant({ part: 'core', times });
  await world.runFor(10_000);
  return world;
}

const isBroken = ({ agent }: SimNode): boolean => agent !== null && isLeaseOnly(agent.node);

for (const nodeId of [1, 3])
  t.test(`the others decide without node${nodeId}, and keep granting it leases across restarts`, async (t) => {
    const world = await withBugOn([nodeId]);
    t.match(await ask(world, add('vm:4'), `node${nodeId}`), /has hit a bug/);
    t.equal(await ask(world, add('vm:4'), 'node2'), 'done');
    const { warnings, nodes } = statusOf(world.node(2));
    t.ok(warnings.some(({ text }) => text.includes(`node${nodeId} has hit a bug in the core`)));
    t.not(nodes[nodeId - 1]?.storeOk, false, 'its disk is not blamed');
    await world.runFor(100_000);
    for (const node of world.nodes) node.bugs.plant({ part: 'core' });
    await world.runFor(200_000);
    for (const node of world.nodes) node.bugs.clear();
    await world.runFor(90_000);
    t.strictSame([world.resets, world.violations, world.nodes.filter(isBroken)], [[], [], []]);
    t.equal(world.where(`vm:${nodeId}`)[0]?.nodeId, nodeId);
  });

t.test('one exception on all nodes costs a restart of their agents', async (t) => {
  const world = await withBugOn([1, 2, 3], 3, 1);
  await world.runFor(30_000);
  t.equal(await ask(world, add('vm:4')), 'done');
  t.strictSame([world.resets, world.violations], [[], []]);
});

t.test('it is fenced as usual when it is isolated', async (t) => {
  const world = await withBugOn([3]);
  world.networkOff(3);
  t.ok((await untilElsewhere(world, 3, 70_000)) !== null);
  t.strictSame([lostIn(world), world.violations], [[3], []]);
});

t.test('a healthy majority fails over another node beside it', async (t) => {
  const world = await withBugOn([1], 5);
  world.node(5).powerOff();
  t.ok((await untilElsewhere(world, 5, 90_000)) !== null);
  t.strictSame([world.resets, world.violations], [[], []]);
});

for (const isRestarted of [false, true])
  t.test(
    `no grant follows a silence that a failover may rest on${isRestarted ? ', also by the next agent' : ''}`,
    async (t) => {
      const world = await withBugOn([]);
      const [granter, lost] = [world.node(2), world.node(3)];
      const sender = { incarnation: 'another', bootId: lost.bootId };
      const isGranted = (afterMs: number): boolean => {
        const { node } = granter.agent ?? {};
        const request = { fromId: 3, sender, path: 'network', nowMs: granter.clock.bootMs() + afterMs } as const;
        return node?.cluster != null && grantFor(node, node.cluster, request) !== null;
      };
      lost.powerOff();
      await world.runFor(isRestarted ? 30_000 : 15_000);
      granter.bugs.plant({ part: 'core' });
      // An agent that has run for a minute restarts at once.
      await world.runFor(isRestarted ? 5_000 : 1_000);
      t.strictSame([isBroken(granter), granter.agentSinceMs > 30_000], [true, isRestarted]);
      t.strictSame([isGranted(0), isGranted(26_000)], [true, false]);
    },
  );
