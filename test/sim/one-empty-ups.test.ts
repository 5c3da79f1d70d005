/** A UPS has shut the cluster down, but it feeds only one of the nodes. */

import t from 'tap';
import { keptPowerMs } from '../../src/core/manager/cluster-shutdown.js';
import { application, phaseOf, shutdown, sids, within } from '../fixtures/sim/cluster-shutdown.js';
import { request } from '../fixtures/sim/workloads.js';

const ups = { autoStart: true, deadlineS: 60, nodeWaitS: 30 };

t.test('the nodes that outlive the battery start all resources again', async (t) => {
  const { world } = await application();
  world.bmcs.behave('node3', { silent: true });
  await request(world, shutdown(ups));
  await world.runFor(60_000);
  world.node(3).powerOff();
  await world.runFor(keptPowerMs - 5_000);
  t.equal(phaseOf(world), 'stopped', 'their own UPS may still cut the power');
  t.ok(await within(world, 180, () => sids.every((sid) => world.where(sid).length === 1)));
  t.strictSame(world.violations, []);
});

t.test('any other shutdown lasts', async (t) => {
  for (const settings of [
    { ...ups, autoStart: false },
    { ...ups, deadlineS: null },
  ]) {
    const { world } = await application();
    await request(world, shutdown(settings));
    await world.runFor(2 * keptPowerMs);
    t.equal(phaseOf(world), 'stopped');
  }
});
