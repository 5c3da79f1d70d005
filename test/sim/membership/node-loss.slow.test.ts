/** Compares what the status says about the loss of each node with what happens when that node is powered off. */

import t from 'tap';
import type { WorldOptions } from '../../../src/sim/world/options.js';
import type { World } from '../../../src/sim/world/world.js';
import { maySwitchOff } from '../../../src/status/verdicts/power-off.js';
import { add } from '../../fixtures/core/add-resource.js';
import { ask } from '../../fixtures/sim/cluster-with-devices.js';
import { newWorld } from '../../fixtures/sim/simulated-cluster.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';

type Fate = 'failover' | 'no failover' | 'reset';

interface Shape {
  /** The votes of node1, node2 and so on. */
  readonly votes: readonly number[];
  /** The last node is one. */
  readonly hasWitness?: true;
  readonly options?: Partial<WorldOptions>;
}

const shapes = {
  'two nodes': { votes: [1, 1] },
  'two nodes and a witness': { votes: [1, 1, 1], hasWitness: true },
  'two nodes and a quorum device': { votes: [1, 1], options: { deviceVotes: 1 } },
  'three nodes': { votes: [1, 1, 1] },
  'three nodes and a heartbeat disk': { votes: [1, 1, 1], options: { hasPulseDisk: true } },
  'four nodes with uneven votes': { votes: [2, 1, 1, 1] },
  'four nodes and a quorum device': { votes: [1, 1, 1, 1], options: { deviceVotes: 1 } },
  'five nodes': { votes: [1, 1, 1, 1, 1] },
} satisfies Record<string, Shape>;

const write = (world: World, by = 'node1') => ask(world, { type: 'options-set', changes: {} }, by);

/** Each hits the last node, and node1 stays healthy. */
const faults = {
  'no fault': () => undefined,
  'a node is off': (world, id) => world.node(id).powerOff(),
  'an agent is dead': (world, id) => world.node(id).killAgent(),
  'an agent is frozen': (world, id) => world.node(id).stopAgent(),
  'a disk is full': (world, id) => Object.assign(world.node(id).disk, { full: true }),
  'a disk hangs': (world, id) => Object.assign(world.node(id).disk, { hangsUntilMs: 3_600_000 }),
  'a node is isolated': (world, id) => world.networkOff(id),
} satisfies Record<string, (world: World, nodeId: number) => unknown>;

/** All nodes but the last run a resource, so that a lost lease shows as a reset. */
async function clusterOf({ votes, hasWitness, options }: Shape, isLastBusy = false): Promise<World> {
  const nodes = votes.map((each, i) => ({
    nodeId: i + 1,
    name: `node${i + 1}`,
    votes: each,
    ...(hasWitness && i + 1 === votes.length && { isWitness: true, hasNoWatchdog: true }),
  }));
  const offAfterResetMs = [3_600_000, 3_600_000] as const;
  const world = newWorld({ seed: 1, nodes: 0, options: { nodes, fenceBoundMs: 60_000, offAfterResetMs, ...options } });
  await world.run(15_000);
  for (const { nodeId } of isLastBusy ? nodes : nodes.slice(0, -1))
    await ask(world, { ...add(`vm:${nodeId}`), nodeId });
  await world.runFor(10_000);
  return world;
}

function forecast(world: World, nodeId: number): Fate | null {
  const { quorumLeft = null, othersKeepLeases } = statusOf(world.node(1)).nodes.find((n) => n.nodeId === nodeId) ?? {};
  if (quorumLeft !== 'none') return quorumLeft && 'failover';
  return othersKeepLeases ? 'no failover' : 'reset';
}

async function truth(world: World, nodeId: number): Promise<Fate> {
  world.node(nodeId).powerOff();
  await world.runFor(200_000);
  if (world.resets.length > 0) return 'reset';
  const runsAll = Object.keys(world.state.services).every((sid) => world.where(sid).length === 1);
  // A single request may be lost in a view change.
  for (let i = 0; runsAll && i < 3; i++)
    if ((await write(world, nodeId === 1 ? 'node2' : 'node1')) === 'done') return 'failover';
  return 'no failover';
}

const seen = new Set<Fate>();

function compare(title: string, victimIds: readonly number[], prepare: () => Promise<World>): void {
  t.test(title, async (t) => {
    for (const nodeId of new Set(victimIds)) {
      const world = await prepare();
      const said = forecast(world, nodeId);
      const isWarned = statusOf(world.node(1)).warnings.some(({ about }) => about === 'quorum');
      const fate = await truth(world, nodeId);
      seen.add(fate);
      t.equal(said, fate, `node${nodeId} is lost: ${fate}`);
      t.ok(isWarned || fate === 'failover', 'the status has warned');
      t.same(world.violations, []);
    }
  });
}

async function settled(world: World): Promise<World> {
  // A disk is seen to fail only when something is written.
  await write(world);
  await world.runFor(120_000);
  return world;
}

for (const [name, shape] of Object.entries(shapes)) {
  const lastId = shape.votes.length;
  if (lastId === 2) compare(name, [1, 2], () => clusterOf(shape, true));
  else
    for (const [what, inject] of Object.entries(faults))
      compare(`${name}, ${what}`, [1, 2, lastId], async () => {
        const world = await clusterOf(shape);
        inject(world, lastId);
        return settled(world);
      });
}

compare('two nodes, the quorum device is down', [1, 2], async () => {
  const world = await clusterOf(shapes['two nodes and a quorum device'], true);
  world.quorumDevice.setUp(false);
  return settled(world);
});

compare('two nodes and a quorum device, a disk is full', [1, 2], async () => {
  const world = await clusterOf(shapes['two nodes and a quorum device'], true);
  world.node(2).disk.full = true;
  return settled(world);
});

compare('five nodes, an agent is dead and a disk is full', [1, 3, 4, 5], async () => {
  const world = await clusterOf(shapes['five nodes']);
  world.node(5).killAgent();
  world.node(4).disk.full = true;
  return settled(world);
});

for (const [before, after] of [
  [1, 3],
  [3, 1],
] as const)
  compare(`the votes of node2 are changing from ${before} to ${after}`, [1, 2, 3], async () => {
    const world = await clusterOf({ votes: [1, before, 1] }, true);
    world.configure({ nodes: world.nodeList([1, 2, 3], new Map([[2, after]])) });
    await world.runFor(10_000);
    if (!world.state.electorate?.former) throw new Error('the votes are not changing');
    return world;
  });

t.test('the table has every fate', async (t) => t.equal(seen.size, 3));

t.test('an empty server may be powered off only while the witness can vote', async (t) => {
  for (const [what, inject] of Object.entries(faults)) {
    const world = await clusterOf(shapes['two nodes and a witness']);
    await ask(world, { type: 'node-maintenance', nodeId: 2, enabled: true });
    inject(world, 3);
    const answer = maySwitchOff(statusOf((await settled(world)).node(1)), 'node2', -5_000);
    t.equal(answer.maySwitchOff, (await truth(world, 2)) === 'failover', `${what}: ${answer.answer}`);
  }
});
