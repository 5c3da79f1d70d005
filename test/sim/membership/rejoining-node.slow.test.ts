import t from 'tap';
import type { World } from '../../../src/sim/world/world.js';
import { clusterWithService, idsOf } from '../../fixtures/sim/simulated-cluster.js';

/** `vm:1` runs on node1, and each probe of it takes 2 s. */
async function cluster(): Promise<World> {
  const { world } = await clusterWithService({ seed: 1, nodes: 3 }, 1);
  world.setBehaviour('vm:1', { monitorMs: [2_000, 2_000] });
  return world;
}

/** node1 dies while node3 is unreachable, so the failover is due as soon as node3 brings the quorum back. */
async function loseOwner(world: World, meanwhile: () => void): Promise<void> {
  world.partition([[1, 2], [3]]);
  await world.runFor(5_000);
  world.node(1).powerOff();
  await world.runFor(30_000);
  meanwhile();
  await world.runFor(100);
  world.heal();
}

/** Returns how long `vm:1` stays in the state `recovery`. */
async function recoveryMs(world: World): Promise<number> {
  const isRecovering = (): boolean => world.state.services['vm:1']?.state === 'recovery';
  if (!(await world.runUntil(isRecovering, world.nowMs + 60_000))) throw new Error('no failover has begun');
  const fromMs = world.nowMs;
  await world.runUntil(() => !isRecovering(), fromMs + 60_000);
  return world.nowMs - fromMs;
}

t.test('a failover adopts the copy that was started by hand on a node that has just rejoined', async (t) => {
  const world = await cluster();
  await loseOwner(world, () => world.node(3).setRunning('vm:1', true));
  await world.runFor(30_000);
  t.same(idsOf(world.where('vm:1')), [3]);
  t.match(world.state.services['vm:1'], { state: 'started', nodeId: 3, running: true });
  t.same(world.violations, []);
});

t.test('a failover waits for the first probe of an agent that has just started', async (t) => {
  const world = await cluster();
  world.node(1).powerOff();
  await world.runFor(5_000);
  world.node(3).killAgent();
  world.node(3).setRunning('vm:1', true);
  world.node(1).powerOn();
  await world.runFor(500);
  world.node(3).startAgent();
  await world.runFor(30_000);
  t.same(idsOf(world.where('vm:1')), [3]);
  t.same(world.violations, []);
});

t.test('a hung probe delays a failover by 15 s at most', async (t) => {
  const world = await cluster();
  await loseOwner(world, () =>
    world.setBehaviour('vm:1', { fault: ({ nodeId }) => (nodeId === 3 ? { kind: 'hang' } : null) }),
  );
  const waitedMs = await recoveryMs(world);
  t.ok(waitedMs >= 10_000 && waitedMs <= 15_500, `${waitedMs} ms`);
  await world.runFor(10_000);
  t.same(idsOf(world.where('vm:1')), [2]);
});

t.test('an ordinary failover waits for one probe, which all nodes make at once', async (t) => {
  const world = await cluster();
  world.node(1).powerOff();
  const waitedMs = await recoveryMs(world);
  t.ok(waitedMs >= 2_000 && waitedMs < 2_500, `${waitedMs} ms`);
});

t.test('a restarted agent stays in a view that begins before it has heard of its quorum', async (t) => {
  const { world } = await clusterWithService({ seed: 1, nodes: 2 }, 1);
  const slow: number[] = [];
  for (let restart = 0; restart < 200; restart++) {
    world.node(2).killAgent(300);
    await world.runFor(2_000);
    if (world.node(2).agent?.node.cluster?.replica.view?.isEstablished !== true) slow.push(restart);
  }
  t.strictSame(slow, []);
});
