/** The agent of a node pauses or exits, while the node, its corosync and its resources are healthy. */

import t from 'tap';
import { isAtHome } from '../../fixtures/corosync/cluster-at-home.js';
import { withDevices } from '../../fixtures/sim/cluster-with-devices.js';

t.test('systemctl stop holdfast disturbs no resource, as holdfastd(8) says', async (t) => {
  const { world, shots } = await withDevices(1);
  const node = world.node(3);
  // As in holdfastd: the agent ends once the log says that this node is unprotected.
  node.agent?.dispatch({ type: 'end' });
  await world.runUntil(() => node.agent?.node.end?.isPrepared === true, world.nowMs + 30_000);
  node.endAgent();
  await world.runFor(60_000);
  t.strictSame(shots, []);
  t.ok(isAtHome(node), 'its resource keeps running');
});

t.test('an upgrade or a stall of some seconds disturbs no resource', async (t) => {
  for (const pause of ['upgrade', 'stall'] as const) {
    const { world, shots } = await withDevices(1);
    // The watchdog allows 26 s for the one, and the lease 40 s for the other.
    if (pause === 'upgrade') world.node(3).endAgent(8_000);
    else world.node(3).stallAgent(8_000);
    await world.runFor(60_000);
    t.strictSame(shots, [], pause);
    t.ok(isAtHome(world.node(3)), pause);
  }
});
