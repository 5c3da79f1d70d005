/** What counts as the silence of a lost node. */

import t from 'tap';
import type { World } from '../../../src/sim/world/world.js';
import { fenceTimes } from '../../../src/status/fence-devices.js';
import { isAtHome, untilElsewhere } from '../../fixtures/corosync/cluster-at-home.js';
import { ask, withDevices } from '../../fixtures/sim/cluster-with-devices.js';

t.test('after a switch outage, a late port gets the full fence-silence, and no more', async (t) => {
  for (const [lateMs, expected] of [
    [2_000, []],
    [3_000, []],
    [15_000, ['node3']],
  ] as const) {
    const { world, shots } = await withDevices(1, 3, { tokenMs: 3_650, consensusMs: 4_380 });
    for (const id of [1, 2, 3]) world.networkOff(id);
    await world.runFor(12_000);
    for (const id of [1, 2]) world.networkOn(id);
    await world.runFor(lateMs);
    world.networkOn(3);
    await world.runFor(60_000);
    t.strictSame(shots, expected, `${lateMs} ms late`);
    t.same(world.resets, []);
  }
});

/** Kills node3 while the log says that no watchdog protects it, so that only its BMC can prove it dead. */
async function loseUnprotected(world: World): Promise<void> {
  world.leader()?.agent?.decide([{ type: 'node-unprotected', nodeId: 3, bootId: world.node(3).bootId }]);
  world.bmcs.behave('node3', { silent: true });
  world.node(3).powerOff();
  await world.runFor(70_000);
}

t.test('a dead unprotected node is fenced although members have restarted since', async (t) => {
  for (const [restarted, withinMs] of [
    [[2], 100_000],
    [[1, 2], 400_000],
  ] as const) {
    const { world } = await withDevices(1);
    await loseUnprotected(world);
    t.same(world.where('vm:3'), [], 'waiting proves nothing');
    for (const id of restarted) world.node(id).endAgent(1_000);
    await world.runFor(5_000);
    world.bmcs.behave('node3', null);
    t.not(await untilElsewhere(world, 3, withinMs), null, `after a restart on ${restarted}`);
    t.same(world.violations, []);
  }
});

t.test('on the heartbeat disk, only the writes of the node itself are a sign of life', async (t) => {
  for (const [bootId, expected] of [
    ['stranger3.boot1', ['node3']],
    ['machine3.boot9', []],
  ] as const) {
    const { world, shots } = await withDevices(1, 3, { hasPulseDisk: true });
    world.node(3).stallAgent(60_000);
    world.networkOff(3);
    for (let number = 1; number <= 20; number++) {
      const pulse = {
        incarnation: `${bootId}.1`,
        bootId,
        number,
        seq: number,
        electorate: '',
        echoes: [],
        leads: null,
        withdrawn: null,
      };
      for (const id of [1, 2]) world.node(id).agent?.dispatch({ type: 'disk-pulse', fromId: 3, pulse });
      await world.runFor(1_000);
    }
    t.strictSame(shots, expected, bootId);
  }
});

t.test('with fence-silence=60, a node that writes a crash dump is not powered off', async (t) => {
  const { world, lines } = await withDevices(1);
  t.equal(await ask(world, { type: 'options-set', changes: { fenceSilenceS: 60 } }), 'done');
  const node = world.node(1).agent?.node;
  t.match(node?.cluster && fenceTimes(node, node.cluster)[0]?.source, /only for nodes without an armed watchdog/);
  // To the others, a crash kernel is as silent as a node without a network, and its power is on.
  world.networkOff(3);
  const seconds = (await untilElsewhere(world, 3)) ?? Number.POSITIVE_INFINITY;
  t.ok(seconds < 66, `failover after ${seconds} s`);
  await world.runFor(600_000);
  t.same(
    lines.filter((line) => line.includes('powered off')),
    [],
  );
  t.ok(isAtHome(world.node(1)));
});
