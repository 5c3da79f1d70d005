/** The cluster stalls between a power-off and its proof, and powers the node on again. */

import t from 'tap';
import { untilElsewhere } from '../../fixtures/corosync/cluster-at-home.js';
import { withDevices } from '../../fixtures/sim/cluster-with-devices.js';

for (const isLeaderCut of [true, false]) {
  t.test(
    `it is not powered off again while it boots (the ${isLeaderCut ? 'leader' : 'member'} was cut off)`,
    async (t) => {
      const { world, shots } = await withDevices(1, 3, { fenceBoundMs: 120_000 });
      const cutId = isLeaderCut ? 1 : 2;
      world.networkOff(3);
      await world.runUntil(() => shots.length > 0, world.nowMs + 20_000);
      world.networkOff(cutId);
      await world.runFor(5_000);
      t.ok(await world.runUntil(() => world.node(3).up, world.nowMs + 60_000));
      world.networkOn(cutId);
      t.not(await untilElsewhere(world, 3), null);
      t.same([shots, world.violations], [['node3'], []]);
    },
  );
}
