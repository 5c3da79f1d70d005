/** A forced quorum keeps a replica current only if its node has been primary and has run the resource throughout. */

import t from 'tap';
import { drbdLines } from '../../../src/cli/drbd/render.js';
import { forceQuorumCommand } from '../../../src/sim/operator.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { within } from '../../fixtures/sim/cluster-shutdown.js';
import { running, sid } from '../../fixtures/sim/drbd.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';
import { hostsOf, request } from '../../fixtures/sim/workloads.js';

/** All other nodes lose power, and quorum is forced here before the lease expires. */
async function forceOn(world: World, nodeId: number): Promise<void> {
  for (const node of world.nodes) if (node.nodeId !== nodeId) node.powerOff();
  await world.runFor(20_000);
  const command = forceQuorumCommand(world, world.node(nodeId));
  if (command === null) throw new Error('quorum cannot be forced');
  await Promise.all([world.request(nodeId, command), world.runFor(15_000)]);
}

const lineOn = (world: World, nodeId: number) =>
  drbdLines(statusOf(world.node(nodeId)).drbd ?? [], (_, text) => text).join();

t.test('the primary thaws without a restart, and its peer catches up when it returns', async (t) => {
  const { world, drbd, operations } = await running();
  const wasFrozen = { value: false };
  world.after(19_000, () => Object.assign(wasFrozen, { value: drbd.isFrozen(1) }));
  await forceOn(world, 1);
  t.strictSame([wasFrozen.value, drbd.isServing()], [true, true]);
  t.equal(lineOn(world, 1), 'drbd vm:1 (node1 current, primary, disconnected; node2 stale)');
  for (const nodeId of [2, 3]) world.node(nodeId).powerOn();
  await world.runFor(60_000);
  t.equal(lineOn(world, 1), 'drbd vm:1 (node1 current, primary; node2 current)');
  t.strictSame([operations, world.resets, world.violations], [[], [], []]);
});

t.test('a primary that was already alone can restart its resource afterwards', async (t) => {
  const { world } = await running();
  world.node(2).powerOff();
  await world.runFor(30_000);
  await forceOn(world, 1);
  world.node(1).setRunning(sid, false);
  t.ok(await within(world, 60, () => hostsOf(world, sid) === '1'));
  t.strictSame(world.violations, []);
});

t.test('the primary of a disarmed cluster thaws too', async (t) => {
  const { world, drbd } = await running();
  await request(world, { type: 'disarm', mode: 'freeze' });
  await world.runFor(15_000);
  await forceOn(world, 1);
  t.strictSame([drbd.isServing(), world.violations], [true, []]);
});

t.test('the primary of an ignored resource stays frozen, and the warning names the command that helps', async (t) => {
  const { world, drbd, ask } = await running();
  await request(world, { type: 'resource-set', sid, changes: { requested: 'ignored' }, unset: [] });
  await world.runFor(5_000);
  await forceOn(world, 1);
  const warning = statusOf(world.node(1)).warnings.find(({ code }) => code === 'drbd-down');
  t.match([drbd.isFrozen(1), warning?.remedy], [true, /'holdfast drbd accept vm:1 node1'/]);
  await ask(1, '/v1/resources/{sid}/accept-replica', sid, { node: 'node1', confirmed: true });
  t.ok(await within(world, 15, () => drbd.isServing()));
});

t.test('the standby is not promoted', async (t) => {
  const { world, operations } = await running();
  await forceOn(world, 2);
  await world.runFor(60_000);
  t.strictSame([operations, lineOn(world, 2)], [[], 'drbd vm:1 (node1 unknown; node2 unconfirmed, disconnected)']);
});

// The log of node1 still has the VM running there, and both replicas current.
for (const [what, staysPrimary, isSlow] of [
  ['', false, false],
  [', although it has stayed primary', true, false],
  [', although it has stayed primary and still stops another resource', true, true],
] as const) {
  t.test(`a node that has handed over is not trusted${what}`, async (t) => {
    const { world, drbd } = await running(undefined, { hasPulseDisk: true });
    if (staysPrimary) drbd.holdOpen(1);
    if (isSlow) {
      await request(world, { ...add('ocf:slow'), nodeId: 1 });
      await world.runFor(10_000);
      world.setBehaviour('ocf:slow', { stopMs: [100_000, 100_000] });
    }
    world.networkOff(1);
    t.ok(await within(world, 60, () => hostsOf(world, sid) !== '1'));
    drbd.inject(1, 'cut');
    t.ok(await within(world, 60, () => hostsOf(world, sid) === '2'));
    await world.runFor(5_000);
    await forceOn(world, 1);
    await world.runFor(70_000);
    t.strictSame([hostsOf(world, sid), world.resets, world.violations], ['-', [], []]);
    t.match(lineOn(world, 1), /node1 unconfirmed/);
  });
}
