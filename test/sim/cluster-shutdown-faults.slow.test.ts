/** Shutdowns of the whole cluster under seeded random faults. SEEDS=N runs more of them. */

import t from 'tap';
import { keptPowerMs } from '../../src/core/manager/cluster-shutdown.js';
import type { WorldOptions } from '../../src/sim/world/options.js';
import { Random } from '../../src/sim/world/time.js';
import type { World } from '../../src/sim/world/world.js';
import { application, phaseOf, places, shutdown, sids, start, within } from '../fixtures/sim/cluster-shutdown.js';
import { request } from '../fixtures/sim/workloads.js';

const seeds = Number(process.env.SEEDS ?? 60);

const nodesOf = (count: number, witnessId = 0) =>
  Array.from({ length: count }, (_, at) => ({
    nodeId: at + 1,
    name: `node${at + 1}`,
    isWitness: at + 1 === witnessId,
  }));

const clusters: readonly Partial<WorldOptions>[] = [
  {},
  { hasPulseDisk: true },
  { nodes: nodesOf(5) },
  { nodes: nodesOf(3, 3) },
  { nodes: nodesOf(2), deviceVotes: 1 },
];

/** `isHarmless`: it must not cause a reset. */
const faults: readonly { isHarmless: boolean; strike: (world: World, nodeId: number) => unknown }[] = [
  { isHarmless: true, strike: (world, nodeId) => world.node(nodeId).powerOff() },
  { isHarmless: true, strike: (world, nodeId) => world.node(nodeId).shutDown('poweroff') },
  { isHarmless: true, strike: (world, nodeId) => world.networkOff(nodeId) },
  { isHarmless: true, strike: (world) => world.partition(world.nodes.map(({ nodeId }) => [nodeId])) },
  { isHarmless: true, strike: (world) => world.nodes.map((node) => node.powerOff()) },
  { isHarmless: false, strike: (world, nodeId) => world.node(nodeId).killAgent(500) },
  { isHarmless: false, strike: (world, nodeId) => world.node(nodeId).stallAgent(20_000) },
  { isHarmless: false, strike: (world, nodeId) => world.node(nodeId).reset('a crash') },
  { isHarmless: false, strike: (world, nodeId) => tryToStart(world, nodeId) },
];

function tryToStart(world: World, nodeId: number): void {
  if (world.node(nodeId).agent !== null) world.request(nodeId, start).catch(() => undefined);
}

/** Returns the promises that the seed has broken. */
async function run(seed: number): Promise<string[]> {
  const random = new Random(seed);
  const cluster = clusters[seed % clusters.length] ?? {};
  const hosts = cluster.nodes?.filter(({ isWitness }) => !isWitness).length ?? 3;
  const homes = sids.map(() => random.int(1, hosts));
  const { world, events, poweredOff, home } = await application(seed, cluster, homes);
  for (const sid of sids) world.setBehaviour(sid, { stopMs: [500, 12_000] });
  const powersOff = random.chance(0.6);
  const deadlineS = random.chance(0.5) ? 60 : null;
  const askedAtMs = world.nowMs;
  await request(world, shutdown({ powersOff, autoStart: true, deadlineS }));
  let isHarmless = true;
  for (let left = random.int(0, 3); left > 0; left--) {
    await world.runFor(random.int(0, 15_000));
    const fault = faults[random.int(0, faults.length - 1)];
    fault?.strike(world, random.int(1, world.nodes.length));
    isHarmless &&= fault?.isHarmless ?? true;
  }
  // Nodes that outlive the battery start again by themselves, so the power has to fail before that.
  const restartsAtMs = deadlineS === null || powersOff ? Infinity : askedAtMs + deadlineS * 1_000 + keptPowerMs;
  await world.runFor(Math.min(200_000, restartsAtMs - 1_000 - world.nowMs));
  const broken: string[] = [];
  const check = (holds: boolean, what: string): unknown => holds || broken.push(`seed ${seed}: ${what}`);
  if (isHarmless) {
    check(places(world) === '- - - -', `still running: ${places(world)}`);
    check(!events.some((event) => /^[+>]/.test(event)), `started or moved: ${events}`);
    check(!powersOff || world.nodes.every(({ up, options }) => !up || options.isWitness), 'a node is still on');
  }
  world.heal();
  for (const node of world.nodes) {
    world.networkOn(node.nodeId);
    if (!node.options.isWitness) node.holdOff();
  }
  const bootsMs = world.nodes.map(() => random.int(0, 240_000));
  for (const [at, node] of world.nodes.entries()) world.after(bootsMs[at] ?? 0, () => node.powerOn());
  await world.runFor(240_000);
  const isUp = (): boolean => phaseOf(world) === 'running' && !places(world).includes('-');
  check(await within(world, 400, isUp), `not started: ${phaseOf(world)}, ${places(world)}`);
  if (isHarmless) {
    check(places(world) === home, `on ${places(world)} instead of ${home}`);
    check(world.resets.length + poweredOff.length === 0, `reset: ${world.resets.map(({ why }) => why)} ${poweredOff}`);
  }
  check(world.violations.length === 0, JSON.stringify(world.violations));
  return broken;
}

t.test('nothing runs twice, and everything comes back', async (t) => {
  const broken: string[] = [];
  for (let seed = 1; seed <= seeds; seed++) broken.push(...(await run(seed)));
  t.same(broken, []);
});
