/** A leader that cannot decide hands over to a node that can. If no node can, the usual leader stays. */

import t from 'tap';
import type { Command } from '../../../src/core/state/cluster-state.js';
import { FaultInjection } from '../../../src/sim/fault-injection.js';
import type { World } from '../../../src/sim/world/world.js';
import { clusterAtHome, untilElsewhere } from '../../fixtures/corosync/cluster-at-home.js';
import { ask } from '../../fixtures/sim/cluster-with-devices.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';

const short = { tokenMs: 1_000, consensusMs: 1_200, fenceBoundMs: 20_000, hasPulseDisk: false };
const comment: Command = { type: 'resource-set', sid: 'vm:1', changes: { comment: 'changed' }, unset: [] };
const viewOf = (world: World) => world.node(2).agent?.node.cluster?.replica.view;
const warningsOf = (world: World): string[] => statusOf(world.node(2)).warnings.map(({ text }) => text);
const aboutLead = (world: World): string[] => warningsOf(world).filter((text) => / leads? /.test(text));

async function assertSteady(t: { equal: (a: unknown, b: unknown, title: string) => unknown }, world: World) {
  const epoch = viewOf(world)?.epoch;
  await world.runFor(200_000);
  t.equal(viewOf(world)?.epoch, epoch, 'no further view begins');
}

for (const bug of [
  { part: 'manager' },
  { part: 'manager', subject: '' },
  { part: 'manager', subject: 'vm:3' },
  { part: 'command', subject: 'node-fenced' },
] as const)
  t.test(`a failover succeeds although the leader alone has the bug ${JSON.stringify(bug)}`, async (t) => {
    const world = await clusterAtHome(1, 3, short);
    world.node(1).bugs.plant(bug);
    world.node(3).powerOff();
    t.ok(await untilElsewhere(world, 3, 35_000));
    await assertSteady(t, world);
    t.match(aboutLead(world), [/^node1 leaves the lead to node2, because its decisions have failed repeatedly/]);
    t.strictSame([world.resets, world.violations], [[], []]);
  });

t.test('a leader whose state has diverged hands over if no state arrives', async (t) => {
  const world = await clusterAtHome(1, 3, short);
  for (const { agent } of world.nodes) Object.assign(agent?.node.cluster?.replica.resync ?? {}, { sendAtMs: 1e9 });
  new FaultInjection(world, () => undefined).inject({ kind: 'diverge', node: 1 });
  await world.runFor(25_000);
  t.equal(await ask(world, comment, 'node2'), 'done');
  t.match(aboutLead(world), [/^node1 leaves the lead to node2, because its state has diverged/]);
});

t.test('one exception costs no view, and a failed agent leads again after a minute', async (t) => {
  const world = await clusterAtHome(1, 3, short);
  const epoch = viewOf(world)?.epoch;
  world.node(1).bugs.plant({ part: 'manager', times: 1 });
  await world.runFor(70_000);
  t.equal(viewOf(world)?.epoch, epoch);
  world.node(1).endAgent(500);
  await world.runFor(400);
  await world.runUntil(() => world.node(1).agent !== null, world.nowMs + 5_000);
  world.node(1).agent?.noteBug('agent', '', 'failed');
  await world.runFor(10_000);
  t.equal(viewOf(world)?.leaderId, 2);
  await world.runFor(70_000);
  t.equal(viewOf(world)?.leaderId, 1);
});

t.test('if all have the bug, each leads once, and a later bug of the leader alone is handed over', async (t) => {
  const world = await clusterAtHome(1, 3, short);
  for (const { bugs } of world.nodes) bugs.plant({ part: 'manager', subject: '' });
  await world.runFor(45_000);
  await assertSteady(t, world);
  t.match(aboutLead(world), [/^node1 still leads although .*, because no other node can take over/]);
  for (const { bugs } of world.nodes) bugs.clear();
  await assertSteady(t, world);
  t.strictSame(warningsOf(world), []);
  world.node(1).bugs.plant({ part: 'manager' });
  await world.runFor(25_000);
  t.equal(viewOf(world)?.leaderId, 2);
});

t.test('a node that has handed over tries again when its successor fails, and keeps its quorum device', async (t) => {
  const world = await clusterAtHome(1, 2, { ...short, deviceVotes: 1 });
  const healthy = warningsOf(world);
  world.node(1).bugs.plant({ part: 'manager', subject: '' });
  await world.runFor(150_000);
  t.strictSame([viewOf(world)?.leaderId, warningsOf(world).length], [2, healthy.length + 1]);
  world.node(1).bugs.clear();
  world.node(2).bugs.plant({ part: 'manager' });
  await world.runFor(25_000);
  t.strictSame([viewOf(world)?.leaderId, world.resets, world.violations], [1, [], []]);
});

t.test('the witness leads if the only remaining server cannot decide', async (t) => {
  const world = await clusterAtHome(1, 3, short);
  await ask(world, { type: 'resource-remove', sid: 'vm:3', purge: false });
  world.configure({ witnessIds: [3] });
  await world.runFor(10_000);
  world.node(2).bugs.plant({ part: 'manager' });
  world.node(1).powerOff();
  t.ok(await untilElsewhere(world, 1, 35_000));
  await assertSteady(t, world);
  t.strictSame([viewOf(world)?.leaderId, world.resets, world.violations], [3, [], []]);
});
