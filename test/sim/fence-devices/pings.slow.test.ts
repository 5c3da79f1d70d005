/** A node survives an interruption that is 1.5 s shorter than `fence-silence`, however short corosync's token is. */

import t from 'tap';
import { protocolVersion } from '../../../src/core/versions.js';
import { untilElsewhere } from '../../fixtures/corosync/cluster-at-home.js';
import { ask, withDevices } from '../../fixtures/sim/cluster-with-devices.js';

async function withSilence(fenceSilenceS: number) {
  const cluster = await withDevices(1, 3, { tokenMs: 500, consensusMs: 600 });
  await ask(cluster.world, { type: 'cluster-version', version: protocolVersion });
  await ask(cluster.world, { type: 'options-set', changes: { fenceSilenceS } });
  return cluster;
}

t.test('no node is powered off, at whatever moment of the second the interruption begins', async (t) => {
  for (const silenceS of [4.5, 3.8, 2.8]) {
    const { world, shots } = await withSilence(silenceS);
    for (let round = 0; round < 12; round++) {
      await world.runFor(40_000);
      // Corosync may need seconds to bring a link back up, so it must not be what saves the node.
      world.node(3).corosync.stop();
      await world.runFor(3_000 + world.random.int(0, 999));
      world.networkOff(3);
      await world.runFor(silenceS * 1_000 - 1_500);
      world.networkOn(3);
      await world.runFor(3_000);
      world.node(3).corosync.advance();
    }
    await world.runFor(10_000);
    t.strictSame(shots, [], `fence-silence=${silenceS}`);
  }
});

t.test('a lost node is powered off once the shortest fence-silence has passed', async (t) => {
  const { world } = await withSilence(2.5);
  world.node(3).powerOff();
  await world.runFor(3_000);
  t.match(world.state.nodes[3]?.power, { phase: String });
  t.not(await untilElsewhere(world, 3), null);
});
