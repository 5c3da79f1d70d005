/** The takeover wait in a cluster that has a quorum device, but whose remaining nodes are a quorum without it. */

import t from 'tap';
import { takeoverMs } from '../../../src/core/fencing/budget.js';
import { mayDeclareFenced, neededSilenceMs, untilTakeoverMs } from '../../../src/core/fencing/takeover.js';
import type { SimNode } from '../../../src/sim/world/node.js';
import type { World } from '../../../src/sim/world/world.js';
import { clusterWithService } from '../../fixtures/sim/simulated-cluster.js';

const fenceBoundMs = 60_000;
/** The simulated device has timeouts of 2 s together. */
const waitMs = takeoverMs(fenceBoundMs + 2_000);

/** Seven votes, of which four are a quorum. `vm:1` runs on node6. */
function sixNodes(seed: number) {
  return clusterWithService({ seed, nodes: 6, options: { fenceBoundMs, deviceVotes: 1, offAfterResetMs: null } }, 6);
}

function reportOf({ agent }: SimNode) {
  return agent?.node.cluster?.heartbeats.last.message?.silences.find(({ nodeId }) => nodeId === 6);
}

const disturbances: Record<string, (world: World) => void> = {
  'loses power': (world) => world.after(40_000, () => world.node(5).powerOff()),
  'returns as the leader': (world) => {
    world.node(1).powerOff();
    world.after(40_000, () => world.node(1).powerOn());
  },
  'keeps losing its network': (world) => {
    for (let atMs = 15_000; atMs < 120_000; atMs += 25_000) {
      world.after(atMs, () => world.networkOff(5));
      world.after(atMs + 10_000, () => world.networkOn(5));
    }
  },
};
const losses: Record<string, (world: World) => void> = {
  'power loss': (world) => world.node(6).powerOff(),
  isolation: (world) => world.networkOff(6),
};

for (const [disturbance, disturb] of Object.entries(disturbances)) {
  for (const [loss, lose] of Object.entries(losses)) {
    t.test(`a failover after ${loss} is on time if another node ${disturbance}`, async (t) => {
      const { world } = await sixNodes(1);
      const lostMs = world.nowMs;
      lose(world);
      disturb(world);
      await world.runFor(waitMs + 18_000);
      const declared = world.declarations.find(({ nodeId }) => nodeId === 6);
      t.ok((declared?.atMs ?? 0) - lostMs >= waitMs, 'it is declared fenced, but not before the whole wait');
      t.match(world.where('vm:1'), [{ name: /node[1-5]/ }]);
      t.same(world.violations, []);
    });
  }
}

t.test('the wait begins again with each ring if the remaining nodes need the device', async (t) => {
  const { world } = await sixNodes(2);
  for (const nodeId of [4, 5, 6]) world.node(nodeId).powerOff();
  await world.runFor(40_000);
  world.node(5).powerOn();
  await world.runFor(waitMs - 2_000);
  t.notOk(world.declarations.some(({ nodeId }) => nodeId === 6));
  await world.runFor(20_000);
  t.equal(world.where('vm:1').length, 1);
  t.same(world.violations, []);
});

t.test('the wait begins again if the lost node has renewed its lease beside a frozen agent', async (t) => {
  const { world } = await sixNodes(4);
  const leaseEndMs = (): number => world.node(6).agent?.node.cluster?.lease.deadlineMs ?? 0;
  world.partition([[1, 2, 3, 4], [5], [6]]);
  await world.runFor(10_000);
  const firstEndMs = leaseEndMs();
  world.node(4).stopAgent();
  world.heal();
  await world.runFor(8_000);
  world.partition([[1, 2, 3, 4], [5], [6]]);
  const cutMs = world.nowMs;
  world.node(4).continueAgent();
  t.ok(leaseEndMs() > firstEndMs, 'it has a new lease');
  await world.runFor(waitMs + 18_000);
  const declared = world.declarations.find(({ nodeId }) => nodeId === 6);
  t.ok((declared?.atMs ?? 0) - cutMs >= waitMs);
  t.same(world.violations, []);
});

t.test('an agent that resumes does not count the time for which it was frozen', async (t) => {
  const { world } = await sixNodes(3);
  world.node(6).powerOff();
  await world.runFor(20_000);
  const frozen = world.node(2);
  const before = reportOf(frozen);
  frozen.stopAgent();
  await world.runFor(3_000);
  frozen.continueAgent();
  const after = reportOf(frozen);
  t.ok(Number(after?.silenceMs) - Number(before?.silenceMs) >= 3_000, 'it has reported again');
  t.ok(Number(after?.acrossRingsMs) - Number(before?.acrossRingsMs) <= 2_000);
});

t.test('silence across rings counts only for members that are a quorum without the device', async (t) => {
  const nodes = [1, 2, 3, 4].map((nodeId) => ({ nodeId, name: `node${nodeId}`, votes: 1 }));
  const electorate = { nodes, expectedVotes: 5, deviceVotes: 1, deviceTimeoutMs: 40_000 };
  const neededMs = neededSilenceMs(electorate, fenceBoundMs);
  const apart = (fromId: number, acrossRingsMs = neededMs) => ({ fromId, silenceMs: 1_000, acrossRingsMs });
  const mayDeclare = (...reports: Parameters<typeof mayDeclareFenced>[1]) =>
    mayDeclareFenced(electorate, reports, fenceBoundMs);
  t.ok(mayDeclare(apart(1), apart(2), apart(3)));
  t.notOk(mayDeclare(apart(1), apart(2)), 'node3, node4 and the device may have been a quorum');
  t.notOk(mayDeclare(apart(1), apart(2), apart(3, neededMs - 1)));
  t.notOk(mayDeclare(apart(1), apart(2), { ...apart(3), isDisregarded: true }));
  t.ok(mayDeclare(apart(1), apart(2), { fromId: 3, silenceMs: neededMs }), 'an older agent counts by its silence');
  t.equal(untilTakeoverMs(electorate, [apart(1), apart(2), apart(3, neededMs - 5_000)], fenceBoundMs), 5_000);
});
