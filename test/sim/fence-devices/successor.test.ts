/**
 * Another host gets the node id, and with it the address of the BMC or the outlet. The old one still runs resources.
 */

import t from 'tap';
import { withDevices } from '../../fixtures/sim/cluster-with-devices.js';

t.test('a device that powers off the successor does not prove that the old host is off', async (t) => {
  const { world } = await withDevices(1, 3, { bootMs: [8_000, 8_100] });
  world.replace(3);
  await world.runFor(100_000);
  t.same(world.violations, []);
});
