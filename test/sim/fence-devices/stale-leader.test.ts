/** The leader loses its network in the middle of a power cycle, and has not noticed it yet. */

import t from 'tap';
import { withDevices } from '../../fixtures/sim/cluster-with-devices.js';

t.test('a leader that hears no other node powers none off', async (t) => {
  const { world, shots, lines } = await withDevices(1, 5);
  world.bmcs.behave('node5', { silent: true });
  world.networkOff(5);
  const hasFailed = (): boolean => lines.some((line) => line.includes('node5 could not be powered off'));
  await world.runUntil(hasFailed, world.nowMs + 60_000);
  // The next attempt follows 5 s after the failure. Node5 is back 2 s before it.
  await world.runFor(3_000);
  world.bmcs.behave('node5', null);
  world.networkOn(5);
  world.networkOff(1);
  await world.runFor(10_000);
  t.notOk(shots.includes('node5'), 'all but the former leader hear it');
});
