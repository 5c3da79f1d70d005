import t from 'tap';
import { canStore } from '../../../src/core/log/usable-votes.js';
import { clusterAtHome, until } from '../../fixtures/corosync/cluster-at-home.js';

t.test('the others can count on the vote of a rebooted node as soon as it has stored the view', async (t) => {
  for (const seed of [1, 2, 3, 4, 5]) {
    const world = await clusterAtHome(seed, 3, { hasPulseDisk: false });
    const node = world.node(3);
    node.powerOff();
    await world.runFor(70_000);
    node.powerOn();
    await until(world, 'it has stored the view', () => node.agent?.node.cluster?.replica.stored != null);
    const counts = (nodeId: number): boolean => {
      const heartbeat = world.node(nodeId).agent?.node.cluster?.peers.get(3)?.heartbeat;
      return heartbeat != null && canStore(heartbeat);
    };
    t.ok(await world.runUntil(() => counts(1) && counts(2), world.nowMs + 300), `seed ${seed}`);
  }
});
