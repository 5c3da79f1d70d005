import t from 'tap';
import type { World } from '../../../src/sim/world/world.js';
import { clusterWithService, idsOf } from '../../fixtures/sim/simulated-cluster.js';

const migrateMs = 4_000;

/** `vm:1` runs on node2, and node1 leads. */
async function cluster(): Promise<World> {
  const options = { monitorsHealth: true, resources: () => ({ migrateMs: [migrateMs, migrateMs] as const }) };
  const { world } = await clusterWithService({ seed: 1, nodes: 3, options }, 2);
  await world.runFor(20_000);
  return world;
}

/** Returns about a second into the migration to node3. */
async function migrate(world: World): Promise<void> {
  const move = { type: 'resource-move', sid: 'vm:1', kind: 'migrate', nodeId: 3 } as const;
  await Promise.all([world.request('node1', move), world.runFor(1_500)]);
  if (!world.node(2).isBusyWith('vm:1')) throw new Error('the migration has not begun');
}

async function arrival(world: World): Promise<void> {
  await world.runUntil(() => world.node(3).running.has('vm:1'), world.nowMs + migrateMs);
}

function pauseByHand(world: World): void {
  world.supplies.suspended.set('vm:1', { isAttended: true });
}

async function outcome(world: World): Promise<string> {
  await world.runFor(90_000);
  const state = world.supplies.suspended.has('vm:1') ? 'paused' : 'running';
  return [state, 'on', ...idsOf(world.where('vm:1')), ...world.violations.map(({ text }) => text)].join(' ');
}

const failures: Readonly<Record<string, (world: World) => Promise<void>>> = {
  'the agent of the source is killed': async (world) => world.node(2).killAgent(300),
  'the source dies before it has reported the end': async (world) => {
    await arrival(world);
    world.node(2).powerOff();
  },
  'the agent of the target is killed on arrival': async (world) => {
    await arrival(world);
    world.node(3).killAgent(300);
  },
};

for (const [name, fail] of Object.entries(failures)) {
  t.test(`a migration during which ${name}`, async (t) => {
    const failing = await cluster();
    failing.supplies.setStorage(2, '/srv/a', 'fails');
    await migrate(failing);
    await fail(failing);
    t.equal(await outcome(failing), 'running on 3', 'a VM that a storage error has just paused is resumed');
    t.equal(failing.state.services['vm:1']?.isToResume, undefined, 'once');

    const paused = await cluster();
    pauseByHand(paused);
    await paused.runFor(25_000);
    await migrate(paused);
    await fail(paused);
    t.equal(await outcome(paused), 'paused on 3', 'a VM that an operator has paused is not');
  });
}

t.test('a VM that an operator pauses after the migration was decided stays paused', async (t) => {
  const world = await cluster();
  await migrate(world);
  pauseByHand(world);
  t.equal(await outcome(world), 'paused on 3');
});

t.test('a VM that an operator has paused stays paused if its migration fails', async (t) => {
  const world = await cluster();
  world.setBehaviour('vm:1', {
    migrateMs: [migrateMs, migrateMs],
    fault: ({ operation }) => (operation === 'migrate' ? { kind: 'fail' } : null),
  });
  await migrate(world);
  pauseByHand(world);
  t.equal(await outcome(world), 'paused on 2');
});
