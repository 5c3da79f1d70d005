import t from 'tap';
import type { Command } from '../../../src/core/state/cluster-state.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { newWorld } from '../../fixtures/sim/simulated-cluster.js';
import { controlOf, statusOf } from '../../fixtures/sim/simulated-status.js';

const [address, server] = ['ocf:vip', 'ct:web'];
const all = [1, 2, 3];

async function ask(world: World, command: Command): Promise<void> {
  await Promise.all([world.request('node1', command), world.runFor(5_000)]);
}

/** A stack of an address and a server runs on node1. @param laterMs shifts the faults against the polls */
async function cluster(laterMs = 0): Promise<World> {
  const world = newWorld({ seed: 1, nodes: 3, options: { monitorsHealth: true } });
  await world.run(5_000);
  await ask(world, { ...add(address, { stack: 'web' }), nodeId: 1 });
  await ask(world, add(server, { stack: 'web', requires: [address] }));
  await world.runFor(20_000 + laterMs);
  return world;
}

function setCables(world: World, nodeIds: readonly number[], how: 'works' | 'unplugged'): void {
  for (const nodeId of nodeIds) world.supplies.setUplink(nodeId, how);
}

/** Returns the node that runs the whole stack; 0 if none does. */
function ownerIn(world: World): number {
  return world.where(server).find(({ running }) => running.has(address))?.nodeId ?? 0;
}

/** True if the stack runs on its node without a break for that long. */
async function stays(world: World, forMs: number): Promise<boolean> {
  const owner = ownerIn(world);
  return owner !== 0 && !(await world.runUntil(() => ownerIn(world) !== owner, world.nowMs + forMs));
}

/** Pulls the cable of the stack's node. Returns whether another node serves it within 30 s. */
function failsOver(world: World): Promise<boolean> {
  const owner = ownerIn(world);
  setCables(world, [owner], 'unplugged');
  return world.runUntil(() => ![0, owner].includes(ownerIn(world)), world.nowMs + 30_000);
}

t.test('a stack leaves within 30 s, whenever its cable is pulled, and does so again', async (t) => {
  for (const laterMs of [0, 1_700, 3_400]) {
    const world = await cluster(laterMs);
    t.ok(await failsOver(world), 'from node1');
    t.match(statusOf(world.node(3)).lostSupplies, [{ kind: 'subnet', node: 'node1', text: /^eth1 on node1, / }]);
    t.ok(await failsOver(world), 'from its next node, within the hour');
    t.not(ownerIn(world), 1, 'node1 still has no carrier');
    t.same(world.violations, []);
  }
});

t.test('a flap of nine seconds moves nothing', async (t) => {
  const world = await cluster();
  for (let i = 0; i < 6; i++) {
    setCables(world, [1], 'unplugged');
    t.ok(await stays(world, 9_000));
    setCables(world, [1], 'works');
    t.ok(await stays(world, 11_900));
  }
});

t.test('a switch reboot moves nothing, although its ports return one after the other', async (t) => {
  const world = await cluster();
  setCables(world, all, 'unplugged');
  t.ok(await stays(world, 90_000));
  t.equal(statusOf(world.node(1)).lostSupplies.filter(({ kind }) => kind === 'subnet').length, 3);
  setCables(world, [2, 3], 'works');
  t.ok(await stays(world, 17_000));
  setCables(world, [1], 'works');
  t.ok(await stays(world, 60_000));
  t.same(world.violations, []);
});

t.test('a failover avoids a node without a carrier', async (t) => {
  const world = await cluster();
  setCables(world, [2], 'unplugged');
  await world.runFor(10_000);
  world.node(1).powerOff();
  t.ok(await world.runUntil(() => ownerIn(world) !== 0, world.nowMs + 60_000));
  t.equal(ownerIn(world), 3);
});

t.test('on-degraded=warn leaves it where it is', async (t) => {
  const world = await cluster();
  await ask(world, { type: 'options-set', changes: { uselessNodes: 'tell' } });
  setCables(world, [1], 'unplugged');
  t.ok(await stays(world, 60_000));
});

t.test('an address stays under an ignored dependant that still runs, and says so', async (t) => {
  const world = await cluster();
  const request = (requested: 'ignored' | 'started') =>
    ask(world, { type: 'resource-set', sid: server, changes: { requested }, unset: [] });
  await request('ignored');
  setCables(world, [1], 'unplugged');
  t.ok(await stays(world, 60_000));
  t.match(JSON.stringify(controlOf(world.node(1)).work.explain(address)), /stays there for ct:web/);
  await request('started');
  t.ok(await failsOver(world));
});
