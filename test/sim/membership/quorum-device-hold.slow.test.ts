/** Which of two nodes with a quorum device may continue alone, after a pause or a restart. */

import t from 'tap';
import type { SimNode } from '../../../src/sim/world/node.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { clusterWithService } from '../../fixtures/sim/simulated-cluster.js';

const options = { deviceVotes: 1, deviceTimeoutMs: 10_000, deviceSyncTimeoutMs: 30_000, fenceBoundMs: 60_000 };

/** `vm:1` runs on node1. */
async function twoNodes(isVm: boolean) {
  const { world } = await clusterWithService({ seed: 1, nodes: 2, options, nodeOptions: { isVm } }, 1);
  return { world, owner: world.node(1), standby: world.node(2) };
}

async function commitsAlone(world: World, node: SimNode): Promise<void> {
  await world.runFor(150_000);
  await Promise.all([world.request(node.name, add('vm:2')), world.runFor(5_000)]);
}

function isLeading(node: SimNode): boolean {
  return node.agent?.node.cluster?.replica.leadership?.phase === 'active';
}

const beforePause: Record<string, (world: World, standby: SimNode) => Promise<void>> = {
  'in a healthy cluster': async () => undefined,
  'just after it has won the vote in a split': async (world) => {
    world.quorumDevice.setReach(1, false);
    world.networkOff('node1');
    await world.runFor(10_000);
    world.quorumDevice.setReach(1, true);
  },
  'between two agents': async (world, standby) => {
    world.quorumDevice.setReach(1, false);
    world.networkOff('node1');
    await world.runFor(10_000);
    standby.killAgent(5_000);
    world.quorumDevice.setReach(1, true);
  },
};

for (const [when, prepare] of Object.entries(beforePause)) {
  t.test(`a node that was paused ${when} waits for the partner that has continued`, async (t) => {
    const { world } = await clusterWithService({ seed: 1, nodes: 2, options }, 1);
    const [owner, standby] = [world.node(1), world.node(2)];
    await prepare(world, standby);
    standby.pause();
    await commitsAlone(world, owner);
    owner.powerOff();
    standby.resume();
    await world.runFor(300_000);
    t.notOk(isLeading(standby));

    world.networkOn('node1');
    owner.powerOn();
    await world.runFor(120_000);
    t.ok(standby.agent?.node.log.committed.services['vm:2'], 'it has the change that it missed');
    t.strictSame(world.violations, []);
  });
}

t.test('a VM continues alone again once it has heard its partner over the new connection', async (t) => {
  const { world, owner, standby } = await twoNodes(true);
  world.quorumDevice.setUp(false);
  await world.runFor(20_000);
  world.quorumDevice.setUp(true);
  await world.runFor(10_000);
  owner.powerOff();
  await world.runFor(200_000);
  t.strictSame(world.where('vm:1'), [standby]);
});

t.test('only a VM takes a new connection to the device for a gap', async (t) => {
  for (const isVm of [false, true]) {
    const { world, owner, standby } = await twoNodes(isVm);
    owner.powerOff();
    await world.runFor(30_000);
    standby.corosync.reconnectDevice();
    await world.runFor(200_000);
    t.equal(isLeading(standby), !isVm);
  }
});

const restarts: Record<string, (world: World, node: SimNode) => Promise<void>> = {
  'a restart of the agent': async (_world, node) => node.endAgent(1_000),
  'a crash of the agent': async (_world, node) => node.killAgent(200),
  'an agent that crashes again before it has reached corosync': async (world, node) => {
    node.killAgent(0);
    await world.runFor(0);
    node.killAgent(200);
  },
  'two restarts': async (world, node) => {
    node.endAgent(1_000);
    await world.runFor(50_000);
    node.endAgent(1_000);
  },
};

for (const [what, restart] of Object.entries(restarts)) {
  t.test(`the failover survives ${what}`, async (t) => {
    for (const isVm of [false, true]) {
      const { world, owner, standby } = await twoNodes(isVm);
      owner.powerOff();
      await world.runFor(40_000);
      await restart(world, standby);
      await world.runFor(200_000);
      t.strictSame(world.where('vm:1'), [standby]);
      t.strictSame(world.violations, []);
    }
  });
}

t.test('the failover survives a restart of corosync', async (t) => {
  const { world, owner, standby } = await twoNodes(false);
  owner.powerOff();
  await world.runFor(40_000);
  standby.corosync.kill('it has crashed');
  await world.runFor(1_000);
  standby.corosync.start();
  await world.runFor(200_000);
  t.strictSame(world.where('vm:1'), [standby]);
});

t.test('the time without an agent counts towards a gap', async (t) => {
  const { world, owner, standby } = await twoNodes(false);
  owner.powerOff();
  await world.runFor(40_000);
  standby.killAgent(60_000);
  await world.runFor(300_000);
  t.notOk(isLeading(standby));
});

t.test('an agent inherits nothing if the partner has seen the last one leave', async (t) => {
  const { world, owner, standby } = await twoNodes(false);
  await world.runFor(100_000);
  standby.killAgent(8_000);
  await world.runFor(2_000);
  await Promise.all([world.request('node1', add('vm:2')), world.runFor(2_000)]);
  owner.powerOff();
  await world.runFor(300_000);
  t.notOk(isLeading(standby));
  t.strictSame(world.violations, []);
});
