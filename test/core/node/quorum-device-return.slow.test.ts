/**
 * Clusters that need the vote of their quorum device, with the default times of corosync. A node comes back while another one is
 * still off. The device's timeouts are longer than a lease then, so the healthy node must not have to wait for them.
 */

import t from 'tap';
import { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';

const defaults = { tokenMs: 3_000, consensusMs: 3_600, deviceTimeoutMs: 10_000, deviceSyncTimeoutMs: 30_000 };

const cases = [
  { count: 3, deviceVotes: 2, backId: 2, isEmpty: false },
  { count: 3, deviceVotes: 2, backId: 2, isEmpty: true },
  { count: 4, deviceVotes: 1, backId: 3, isEmpty: true },
];
for (const { count, deviceVotes, backId, isEmpty } of cases)
  t.test(`${count} nodes, ${deviceVotes} votes of the device, ${isEmpty ? 'an empty' : 'its old'} disk`, async (t) => {
    const nodes = Array.from({ length: count }, (_, i) => ({ nodeId: i + 1, name: `node${i + 1}` }));
    const world = new World({ seed: 2, nodes, deviceVotes, offAfterResetMs: [5_000, 20_000], ...defaults });
    await world.run(30_000);
    await Promise.all([world.request('node1', { ...add('vm:1'), nodeId: 1 }), world.runFor(10_000)]);
    world.node(count).powerOff();
    await world.runFor(200_000);
    const back = world.node(backId);
    back.powerOff();
    if (isEmpty) back.disk.lose();
    await world.runFor(200_000);
    t.ok(world.leader(), 'the others continue with the device');
    back.powerOn();
    await world.runFor(600_000);
    t.same(world.resets, []);
    t.ok(world.leader());
    t.same(world.violations, []);
  });
