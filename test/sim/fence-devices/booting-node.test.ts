/** All nodes have lost power, and one of them takes longer to boot. */

import t from 'tap';
import { withDevices } from '../../fixtures/sim/cluster-with-devices.js';

t.test('a node that is booting is not powered off', async (t) => {
  for (const lateMs of [5_000, 10_000]) {
    const { world, shots } = await withDevices(1, 3, { bootMs: [10_000, 10_100] });
    for (const node of world.nodes) node.powerOff();
    await world.runFor(30_000);
    world.node(1).powerOn();
    world.node(2).powerOn();
    await world.runFor(lateMs);
    world.node(3).powerOn();
    await world.runFor(100_000);
    t.strictSame(shots, [], `node3 is ${lateMs} ms late`);
    t.equal(world.node(3).boots, 2);
  }
});
