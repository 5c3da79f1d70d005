/** Clusters that need the vote of their quorum device keep deciding whenever their stores show that they have the newest log. */

import t from 'tap';
import { giveUpHold } from '../../../src/core/log/quorum-hold.js';
import type { World } from '../../../src/sim/world/world.js';
import { timingReport } from '../../../src/status/status.js';
import { clusterAtHome, isAtHome, lostIn, until, untilElsewhere } from '../../fixtures/corosync/cluster-at-home.js';
import { ask, beginTest, deviceOf, withDevices } from '../../fixtures/sim/cluster-with-devices.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';

const short = { deviceVotes: 1, tokenMs: 1_000, consensusMs: 1_200, hasPulseDisk: false };

async function commits(world: World, by = 'node1'): Promise<boolean> {
  return (await ask(world, { type: 'options-set', changes: {} }, by)) === 'done';
}

async function reboot(world: World, ...nodeIds: number[]): Promise<void> {
  for (const nodeId of nodeIds) world.node(nodeId).powerOff();
  await world.runFor(20_000);
  for (const nodeId of nodeIds) world.node(nodeId).powerOn();
  await world.runFor(120_000);
}

t.test(
  'the survivors of the last view continue after a reboot, and the node that they left behind does not',
  async (t) => {
    const world = await clusterAtHome(1, 2, short);
    world.node(2).powerOff();
    await world.runFor(120_000);
    await reboot(world, 1);
    t.strictSame([...world.node(1).running].sort(), ['vm:1', 'vm:2']);
    world.node(1).powerOff();
    await reboot(world, 2);
    t.notOk(await commits(world, 'node2'));
    t.equal(world.node(2).running.size, 0);
    t.strictSame(world.violations, []);
  },
);

t.test('a node no longer counts as the survivor once its partner has rejoined', async (t) => {
  const world = await clusterAtHome(1, 2, short);
  await reboot(world, 2);
  world.node(2).powerOff();
  await reboot(world, 1);
  t.notOk(await commits(world));
});

t.test('two of three nodes need no proof, because the third cannot commit alone', async (t) => {
  const world = await clusterAtHome(1, 3, short);
  world.node(3).powerOff();
  await reboot(world, 1, 2);
  t.ok(await commits(world));
  t.strictSame(world.violations, []);
});

/** A bad link stalls the ring for longer than a gap. Node3 then leaves it, and the others wait for a stable quorum. */
async function afterGap(): Promise<World> {
  const world = await clusterAtHome(1, 5, { ...short, deviceVotes: 4 });
  world.network.setLink(2, 3, false);
  world.network.changed();
  const { hold, view } = world.node(1).agent?.node.cluster?.replica ?? {};
  await until(world, 'node1 has a gap', () => hold?.brokenEpoch === view?.epoch);
  await until(world, 'node1 has quorum again', () => hold?.sinceMs !== null);
  return world;
}

t.test('a node that was heard after a gap may lose its store before the next view', async (t) => {
  const world = await afterGap();
  const epoch = world.node(1).stored?.viewEpoch;
  await world.runFor(4_000);
  t.equal(world.node(1).stored?.viewEpoch, epoch);
  world.replace(5);
  world.heal();
  await world.runFor(120_000);
  t.ok(await commits(world));
  t.strictSame(world.violations, []);
});

for (const fault of [{ full: true }, { hangsUntilMs: 400_000 }])
  t.test(`a partner that cannot store blocks nothing: ${JSON.stringify(fault)}`, async (t) => {
    const world = await clusterAtHome(1, 2, short);
    const { disk } = world.node(2);
    Object.assign(disk, fault);
    await commits(world);
    await world.runFor(20_000);
    t.ok(await commits(world));
    world.node(2).killAgent(500);
    await world.runFor(120_000);
    t.ok(await commits(world));
    t.notOk(lostIn(world).includes(1));
    t.ok(isAtHome(world.node(1)));
    disk.full = false;
    await world.run(450_000);
    world.node(1).powerOff();
    await world.runFor(120_000);
    t.ok(await commits(world, 'node2'), 'it counts again when its disk works');
    t.strictSame(world.violations, []);
  });

t.test('a partner that could not store does not continue alone with its old log', async (t) => {
  const world = await clusterAtHome(1, 2, short);
  world.node(2).disk.full = true;
  await commits(world);
  await world.runFor(20_000);
  t.ok(await commits(world));
  world.node(1).powerOff();
  world.node(2).disk.full = false;
  await world.runFor(120_000);
  t.notOk(await commits(world, 'node2'));
});

t.test('a survivor whose own write fails once still takes over', async (t) => {
  const world = await clusterAtHome(1, 2, short);
  world.node(2).disk.full = true;
  world.node(1).powerOff();
  await world.runFor(20_000);
  world.node(2).disk.full = false;
  await world.runFor(120_000);
  t.ok(world.node(2).running.has('vm:1'));
});

t.test('a very slow disk does not cause repeated view changes', async (t) => {
  for (const nodes of [2, 4]) {
    const world = await clusterAtHome(1, nodes, short);
    world.node(nodes).disk.delayMs = 6_000;
    await commits(world);
    await world.runFor(30_000);
    const epoch = world.node(1).stored?.enteredEpoch;
    for (let i = 0; i < 60; i++) t.ok(await commits(world));
    t.equal(world.node(1).stored?.enteredEpoch, epoch);
    t.strictSame(lostIn(world), []);
  }
});

t.test('a gap in a view that survives it does not count forever', async (t) => {
  const world = await clusterAtHome(1, 2, short);
  const { hold, view } = world.node(2).agent?.node.cluster?.replica ?? {};
  if (hold && view) giveUpHold(hold, view.epoch);
  await world.runFor(20_000);
  world.node(1).powerOff();
  await world.runFor(120_000);
  t.ok(world.node(2).running.has('vm:1'));
});

t.test('a vote that is withdrawn for a moment is not a gap', async (t) => {
  const times = { deviceTimeoutMs: 500, deviceSyncTimeoutMs: 500 };
  const world = await clusterAtHome(1, 2, { ...short, ...times, tokenMs: 3_000, consensusMs: 3_600 });
  world.node(2).powerOff();
  await world.runFor(9_000);
  world.quorumDevice.setUp(false);
  await world.runFor(2_000);
  world.quorumDevice.setUp(true);
  await world.runFor(60_000);
  t.ok(await commits(world));
});

t.test('one end of a broken link leaves the ring although the others then need the device', async (t) => {
  const world = await clusterAtHome(1, 3, short);
  world.setLinks([[2, 3]], false);
  t.ok(await world.runUntil(() => world.node(3).aside !== null, world.nowMs + 120_000));
  await world.runFor(20_000);
  t.ok(await commits(world));
});

t.test("the leader's BMC is validated with the default times of a quorum device", async (t) => {
  const times = { deviceVotes: 1, deviceTimeoutMs: 10_000, deviceSyncTimeoutMs: 30_000 };
  const { world } = await withDevices(1, 3, times);
  t.equal(await beginTest(world, 1, 2), 'done');
  await world.runFor(400_000);
  t.match(deviceOf(world, 'node1/2'), { machine: 'machine1', problem: '' });
});

t.test("a power-off that coincides with its node's reset is repeated at once", async (t) => {
  const { world } = await withDevices(1, 2, { deviceVotes: 1 });
  const { bootId } = world.node(2);
  world.partition([[1], [2]]);
  const hasReadOff = () => world.node(1).agent?.node.cluster?.power.jobs.get(2)?.attempts[0]?.offReadings === 1;
  t.ok(await world.runUntil(hasReadOff, world.nowMs + 60_000));
  world.node(2).powerOn();
  await world.runFor(5_000);
  t.strictSame(world.state.nodes[2]?.fencedBootIds, [bootId]);
});

/** Two nodes, of which only the first runs something. */
async function withIdlePartner(): Promise<World> {
  const world = await clusterAtHome(1, 2, short);
  await ask(world, { type: 'resource-set', sid: 'vm:2', changes: { requested: 'stopped' }, unset: [] });
  await world.runFor(60_000);
  return world;
}

t.test('a partner whose agent is frozen does no more harm than one that is off', async (t) => {
  const world = await withIdlePartner();
  world.node(2).stopAgent();
  await world.runFor(120_000);
  t.ok(await commits(world));
  t.strictSame(lostIn(world), []);
  world.node(1).powerOff();
  world.node(2).continueAgent();
  await world.runFor(200_000);
  t.notOk(await commits(world, 'node2'), 'it does not continue with its old log');
  t.strictSame(world.violations, []);
});

t.test('a node keeps its lease while no view can begin, because its partner has lost its store', async (t) => {
  const world = await withIdlePartner();
  world.node(2).powerOff();
  world.node(2).disk.record = null;
  world.node(1).killAgent(500);
  await world.runFor(5_000);
  world.node(2).powerOn();
  await world.runFor(200_000);
  t.notOk(await commits(world));
  t.strictSame(lostIn(world), []);
  t.ok(isAtHome(world.node(1)));
});

t.test('a corosync that resumes and delivers old heartbeats does not make the partner appear frozen', async (t) => {
  const world = await clusterAtHome(2, 2, short);
  const { corosync } = world.node(2);
  corosync.stop();
  world.networkOff(2);
  await world.runFor(35_000);
  corosync.advance();
  for (const item of corosync.outgoing.splice(0)) corosync.ring?.cutShort(item, [corosync]);
  await world.runFor(60_000);
  t.ok(world.node(1).running.has('vm:2'));
  t.strictSame(world.violations, []);
});

t.test('a node whose lease has lapsed gets one in its next view, while its partner stays frozen', async (t) => {
  const world = await withIdlePartner();
  const request = (requested: 'started' | 'stopped') =>
    ask(world, { type: 'resource-set', sid: 'vm:1', changes: { requested }, unset: [] });
  await request('stopped');
  await world.runFor(20_000);
  world.node(2).stopAgent();
  await world.runFor(30_000);
  world.node(1).stopAgent();
  await world.runFor(65_000);
  world.node(1).continueAgent();
  await world.runFor(20_000);
  await request('started');
  await world.runFor(30_000);
  t.ok(isAtHome(world.node(1)));
});

const real = { ...short, deviceTimeoutMs: 10_000, deviceSyncTimeoutMs: 30_000 };

for (const [kind, deviceSyncTimeoutMs, settleMs, deviceTimeoutMs] of [
  ['shorter', 10_000, 400_000, 20_000],
  ['longer', 40_000, 500_000, 50_000],
] as const)
  for (const afterMs of [20_000, 200_000])
    t.test(`${kind} timeouts ${afterMs} ms after the loss of the partner reset no node`, async (t) => {
      const world = await clusterAtHome(1, 2, real);
      world.node(2).powerOff();
      await world.runFor(afterMs);
      world.setTimes({ deviceSyncTimeoutMs });
      await world.runFor(settleMs);
      t.strictSame([...world.node(1).running].sort(), ['vm:1', 'vm:2']);
      t.match(world.state.electorate, { deviceTimeoutMs, former: null });
      t.strictSame([world.violations, world.resets], [[], []]);
    });

t.test('a node with longer timeouts than its log has a lease that is shorter by the difference', async (t) => {
  const world = await clusterAtHome(1, 2, real);
  world.node(2).powerOff();
  await world.runFor(20_000);
  world.setTimes({ deviceSyncTimeoutMs: 40_000 });
  await world.runFor(30_000);
  const { leaseMs, remainingMs } = statusOf(world.node(1)).lease;
  t.ok(remainingMs > 0 && remainingMs <= leaseMs - 10_000, `${remainingMs} of ${leaseMs} ms`);
});

t.test('a change of the votes is completed only after an absent node with resources has been fenced', async (t) => {
  const world = await clusterAtHome(1, 2, real);
  world.setTimes({ deviceSyncTimeoutMs: 29_000 });
  await world.runFor(30_000);
  world.node(2).powerOff();
  await world.runUntil(() => world.state.electorate?.former === null, world.nowMs + 300_000);
  t.equal(world.state.electorate?.former, null);
  t.equal(world.declarations.length, 1);
});

for (const steps of [[[1], [1, 3]], [[1, 3]]])
  t.test(`the dead node is replaced by another one, with the node lists ${JSON.stringify(steps)}`, async (t) => {
    const world = await clusterAtHome(1, 2, {
      ...real,
      nodes: [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}`, isSpare: nodeId === 3 })),
    });
    world.node(2).powerOff();
    await world.runFor(200_000);
    for (const nodeIds of steps) {
      world.configure({ nodes: world.nodeList(nodeIds) }, [1, 3]);
      await world.runFor(30_000);
      t.ok(await commits(world));
    }
    world.node(3).powerOn();
    await world.runFor(400_000);
    t.match(world.state.electorate, { nodes: [{ nodeId: 1 }, { nodeId: 3 }], former: null });
    world.node(1).powerOff();
    world.node(2).powerOn();
    await world.runFor(300_000);
    t.equal(world.node(2).running.size, 0, 'the old node has no log to continue');
    t.strictSame([world.violations, world.resets], [[], []]);
  });

t.test(
  'a lost node is powered off as soon as the survivor has a view, within the time that timing prints',
  async (t) => {
    for (const count of [2, 4]) {
      const { world, shots } = await withDevices(1, count, real);
      const { node } = world.node(1).agent ?? {};
      const printedMs =
        node && timingReport(node, '').lines.find(({ name }) => name === 'fence device: takeover')?.valueMs;
      world.networkOff(2);
      const tookMs = 1_000 * ((await untilElsewhere(world, 2)) ?? Number.NaN);
      t.strictSame(shots, ['node2']);
      t.ok(
        printedMs !== undefined && tookMs <= printedMs && tookMs > printedMs - 12_000,
        `${tookMs} ms, and ${printedMs} are printed`,
      );
    }
  },
);
