/** An idle cluster skips its heartbeats, and sends them again at the first sign of trouble. */

import t from 'tap';
import { takeoverMs } from '../../../src/core/fencing/budget.js';
import { isFenced } from '../../../src/core/state/cluster-state.js';
import type { WorldOptions } from '../../../src/sim/world/options.js';
import { clusterAtHome, lostIn } from '../../fixtures/corosync/cluster-at-home.js';

async function idle(more: Partial<WorldOptions> = {}, nodes = 3) {
  let sent = 0;
  const world = await clusterAtHome(1, nodes, { hasPulseDisk: false, observer: { sent: () => void sent++ }, ...more });
  await world.runFor(15_000);
  /** Returns the multicasts of each node in a minute. */
  const rateIn = async (spanMs: number): Promise<number> => {
    sent = 0;
    await world.runFor(spanMs);
    return Math.round((sent / nodes) * (60_000 / spanMs));
  };
  const clusterOn = (nodeId: number) => world.node(nodeId).agent?.node.cluster;
  return { world, rateIn, clusterOn, epoch: clusterOn(1)?.replica.view?.epoch };
}

t.test('only the load reports are multicast, and the view and the leases last', async (t) => {
  const { world, rateIn, clusterOn, epoch } = await idle();
  const rate = await rateIn(120_000);
  t.ok(rate >= 5 && rate <= 7, `${rate} in a minute`);
  t.equal(clusterOn(1)?.replica.view?.epoch, epoch);
  t.ok((clusterOn(2)?.progress.stalledMs ?? Number.NaN) < 2_000, 'the leader counts as working');
  t.strictSame(lostIn(world), []);
});

t.test('heartbeats resume when pulses are blocked, before a node counts as silent', async (t) => {
  const { world, rateIn, clusterOn, epoch } = await idle();
  world.setNetworkOptions({ blocksPulses: true });
  await world.runFor(3_000);
  t.ok((await rateIn(60_000)) >= 59);
  t.equal(clusterOn(1)?.replica.view?.epoch, epoch);
  t.strictSame(lostIn(world), []);
});

t.test('a frozen leader is replaced as soon as ever', async (t) => {
  const { world, clusterOn } = await idle();
  world.node(1).stopAgent();
  await world.runFor(5_000);
  t.equal(clusterOn(2)?.replica.view?.leaderId, 2);
});

t.test('pulses do not hide that corosync hangs on all nodes', async (t) => {
  const { world, clusterOn } = await idle();
  for (const node of world.nodes) node.corosync.stop();
  await world.runFor(25_000);
  for (const { nodeId } of world.nodes) t.ok((clusterOn(nodeId)?.progress.stalledMs ?? 0) >= 10_000, `node ${nodeId}`);
});

t.test('some clusters need every heartbeat', async (t) => {
  for (const [why, more, nodes] of [
    ['a short lease', { fenceBoundMs: 20_000, tokenMs: 1_000, consensusMs: 1_200 }, 3],
    ['a quorum device', { deviceVotes: 1 }, 2],
  ] as const) {
    const { rateIn } = await idle(more, nodes);
    t.ok((await rateIn(30_000)) >= 58, why);
  }
});

t.test('a large cluster takes turns while it waits for a lost node, and fails over no later', async (t) => {
  const { world, rateIn, clusterOn } = await idle({}, 9);
  world.node(9).powerOff();
  const lostMs = world.nowMs;
  await world.runFor(20_000);
  const epoch = clusterOn(1)?.replica.view?.epoch;
  const rate = await rateIn(30_000);
  t.ok(rate >= 15 && rate <= 35, `${rate} in a minute`);
  t.strictSame(clusterOn(1)?.heartbeats.last.message?.echoes, [], 'pulses carry the echoes');
  const isOver = () => {
    const state = world.node(1).agent?.node.log.committed;
    return state !== undefined && isFenced(state, 9, state.nodes[9]?.bootId ?? '');
  };
  t.ok(await world.runUntil(isOver, lostMs + takeoverMs(60_000) + 100));
  t.equal(clusterOn(1)?.replica.view?.epoch, epoch);
});

t.test('its heartbeats carry the leases again when pulses are blocked', async (t) => {
  const { world, rateIn, clusterOn, epoch } = await idle({}, 9);
  world.setNetworkOptions({ blocksPulses: true });
  await world.runFor(3_000);
  t.ok((await rateIn(90_000)) >= 59);
  t.equal(clusterOn(1)?.replica.view?.epoch, epoch);
  t.strictSame(lostIn(world), []);
});

t.test('and it notices within seconds that corosync has stopped delivering', async (t) => {
  const { world, clusterOn } = await idle({}, 9);
  world.node(9).powerOff();
  await world.runFor(20_000);
  for (const node of world.nodes.slice(0, -1)) node.corosync.stop();
  await world.runFor(6_000);
  t.ok((clusterOn(2)?.progress.stalledMs ?? 0) >= 3_500);
});

t.test('an agent that has crashed gets its echoes with the heartbeats at first', async (t) => {
  const { world, clusterOn } = await idle({}, 9);
  world.node(9).killAgent(500);
  await world.runFor(3_500);
  t.match(clusterOn(1)?.heartbeats.last.message?.echoes, { length: 1, 0: { nodeId: 9 } });
});
