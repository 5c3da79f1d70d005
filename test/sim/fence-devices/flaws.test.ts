/** A device reads the power state, but knows that it could not change it. */

import t from 'tap';
import { deviceProblems, onChecked } from '../../../src/core/node/fence-devices/checks.js';
import { deviceOf, withDevices } from '../../fixtures/sim/cluster-with-devices.js';

t.test('the periodic check reports that as a problem', async (t) => {
  const { world } = await withDevices(1);
  const node = world.node(1).agent?.node;
  const device = deviceOf(world, 'node3/2');
  if (node?.cluster == null || device === undefined) throw new Error('the cluster has not formed');
  const { cluster } = node;
  const { nowMs } = world;
  for (const callId of [1_001, 1_002, 1_003]) {
    cluster.deviceChecks.call = { callId, device, sinceMs: nowMs };
    onChecked({ node, cluster, nowMs }, callId, { power: 'on', flaw: 'finds the VM transient' });
  }
  t.equal(deviceProblems(cluster).find(({ id }) => id === device.id)?.problem, 'finds the VM transient');
});
