/** A level has two devices, for two power supplies. One of them belongs to another node. */

import t from 'tap';
import { ask, beginTest, deviceOf, withDevices } from '../../fixtures/sim/cluster-with-devices.js';

t.test('a level that also powers off another node is not valid, however slow it is', async (t) => {
  for (const lagMs of [300, 4_000, 8_000]) {
    const { world, shots } = await withDevices(1, 5);
    const device = { id: 'node3/3', nodeId: 3, level: 2, agent: 'fence_ipmilan', parameters: { ip: 'node2' } };
    await ask(world, { type: 'fence-device-set', mode: 'add', device });
    world.bmcs.behave('node2', { lagMs });
    await beginTest(world, 3, 2);
    await world.runFor(120_000);
    t.strictSame([...shots].sort(), ['node2', 'node3']);
    t.equal(deviceOf(world, 'node3/3')?.machine, null, `node2 is off after ${lagMs} ms`);
  }
});
