/** Another machine gets the node id, and with it the address of the BMC or the outlet. The old one still runs services. */

import t from 'tap';
import { withDevices } from '../../fixtures/sim/cluster-with-devices.js';

t.test('a device that switches the successor does not prove that the old machine is off', async (t) => {
  const { world } = await withDevices(1, 3, { bootMs: [8_000, 8_100] });
  world.replace(3);
  await world.runFor(100_000);
  t.same(world.violations, []);
});
