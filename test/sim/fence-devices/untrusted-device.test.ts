/** A BMC has failed to answer once. At the next check, its node has just lost power. */

import t from 'tap';
import { untilElsewhere } from '../../fixtures/corosync/cluster-at-home.js';
import { deviceOf, withDevices } from '../../fixtures/sim/cluster-with-devices.js';

t.test('a device that correctly reports a node that has just died stays valid', async (t) => {
  const { world } = await withDevices(1, 3, { tokenMs: 3_650, consensusMs: 4_380 });
  const failures = (): number => world.node(1).agent?.node.cluster?.deviceChecks.done.get('node3/2')?.failures ?? 0;
  world.bmcs.behave('node3', { silent: true });
  await world.runUntil(() => failures() === 1, world.nowMs + 400_000);
  world.bmcs.behave('node3', null);
  // The BMC is queried again 30 s after its failure.
  await world.runFor(28_000);
  world.node(3).powerOff();
  const seconds = (await untilElsewhere(world, 3)) ?? Number.POSITIVE_INFINITY;
  t.ok(seconds <= 15, `its resource runs elsewhere after ${seconds} s`);
  t.equal(deviceOf(world, 'node3/2')?.machine, 'machine3');
});
