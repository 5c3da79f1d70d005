/** A node whose agent an operator has stopped. */

import t from 'tap';
import type { Command } from '../../../src/core/state/cluster-state.js';
import type { SimNode } from '../../../src/sim/world/node.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { ask } from '../../fixtures/sim/cluster-with-devices.js';
import { clusterWithService } from '../../fixtures/sim/simulated-cluster.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';

/** Stops the agent as holdfastd does. Returns how long that took. */
async function stop(world: World, node: SimNode, limitMs = 40_000): Promise<number> {
  const sinceMs = world.nowMs;
  const { agent } = node;
  agent?.dispatch({ type: 'end' });
  await world.runUntil(() => agent?.node.end?.isPrepared === true, sinceMs + limitMs);
  const tookMs = world.nowMs - sinceMs;
  node.endAgent();
  await world.runFor(1_000);
  return tookMs;
}

/** Like `stop`, but returns at once. The agent exits whenever it is ready. */
function beginStop(world: World, nodeId: number): void {
  const node = world.node(nodeId);
  const { agent } = node;
  agent?.dispatch({ type: 'end' });
  const poll = (): void => {
    if (agent?.node.end?.isPrepared) node.endAgent();
    else if (node.agent === agent) world.after(50, poll);
  };
  poll();
}

const agentIds = ({ nodes }: World): number[] => nodes.flatMap(({ nodeId, agent }) => (agent === null ? [] : nodeId));
const warningsOf = (node: SimNode): string =>
  statusOf(node)
    .warnings.map(({ text }) => text)
    .join('\n');

/** Two servers with a resource each, and node3 as their witness. */
async function office(seed = 1): Promise<World> {
  const nodes = [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}`, isWitness: nodeId === 3 }));
  const { world } = await clusterWithService({ seed, nodes: 3, options: { nodes, fenceBoundMs: 60_000 } }, 1);
  await ask(world, { ...add('vm:2'), nodeId: 2 });
  await world.runFor(5_000);
  return world;
}

function recordOf(world: World, { nodeId }: SimNode) {
  return world.state.nodes[nodeId];
}

t.test(
  'resources keep running without their agent, do not fail over, and are protected again by the next agent',
  async (t) => {
    for (let seed = 1; seed <= 8; seed++) {
      const nodes = 1 + (seed % 4);
      const { world, host } = await clusterWithService({ seed, nodes });
      t.ok((await stop(world, host)) < 1_000, 'the watchdog is released at once');
      t.equal(host.isWatchdogArmed, false);
      await world.runFor(60_000);
      t.same(world.where('vm:1'), [host]);
      host.startAgent();
      await world.runFor(20_000);
      t.equal(recordOf(world, host)?.unprotected, false);
      t.equal(host.isWatchdogArmed, true);
      t.same([world.resets, world.violations], [[], []]);
    }
  },
);

t.test('if a node is lost without its agent, only a proof lets others start its resources', async (t) => {
  for (const proof of ['reboot', 'operator'] as const) {
    const { world, host, others } = await clusterWithService({ seed: 3, nodes: 3 });
    await stop(world, host);
    host.powerOff();
    await world.runFor(60_000);
    t.same(world.where('vm:1'), [], 'waiting proves nothing');
    const { nodeId, bootId } = host;
    if (proof === 'reboot') host.powerOn();
    else {
      const confirmed = world.request(others[0]?.name ?? '', { type: 'node-fenced', nodeId, bootId, proof });
      confirmed.catch((error: Error) => t.fail(error.message));
    }
    await world.runFor(20_000);
    t.equal(world.where('vm:1').length, 1);
    t.same([world.resets, world.violations], [[], []]);
  }
});

t.test('an agent that cannot inform the others keeps petting its watchdog until it can', async (t) => {
  const { world, host, others } = await clusterWithService({ seed: 5, nodes: 3 });
  // The others hold leases and grant them, but can store nothing.
  for (const { disk } of others) disk.hangsUntilMs = world.nowMs + 100_000;
  beginStop(world, host.nodeId);
  await world.runFor(90_000);
  t.equal(host.isWatchdogArmed, true);
  t.match(warningsOf(host), 'delaying its exit, because the watchdog would reset this node');
  await world.runFor(100_000);
  t.same([host.agent === null, host.isWatchdogArmed, world.resets], [true, false, []]);
  t.equal(world.where('vm:1').length, 1);
  t.same(world.violations, []);
});

t.test('what was decided before the stop does not count against it', async (t) => {
  // After a disarm, the nodes are protected again one after another. The stop comes at every moment of that.
  for (let delayMs = 0; delayMs < 200; delayMs += 10) {
    const { world, host, others } = await clusterWithService({ seed: 7, nodes: 3 });
    const ask = (command: Command) =>
      world.request(others[0]?.name ?? '', command).catch((error: Error) => t.fail(error.message));
    ask({ type: 'disarm', mode: 'freeze' });
    await world.runFor(3_000);
    ask({ type: 'arm' });
    await world.runFor(delayMs);
    await stop(world, host);
    await world.runFor(2_000);
    if (!host.isWatchdogArmed && recordOf(world, host)?.unprotected !== true) t.fail(`after ${delayMs} ms`);
    if (world.violations.length > 0) t.fail(`after ${delayMs} ms: ${JSON.stringify(world.violations[0])}`);
  }
});

t.test('after a soft reboot, which keeps the boot id, resources start again on their node', async (t) => {
  const { world, host } = await clusterWithService({ seed: 9, nodes: 3 });
  let isPrepared = false;
  host.agent?.prepareShutdown('reboot').then(() => {
    isPrepared = true;
  });
  await world.runUntil(() => isPrepared, world.nowMs + 10_000);
  t.same([world.where('vm:1'), host.isWatchdogArmed], [[], false]);
  host.endAgent();
  await world.runFor(20_000);
  host.startAgent();
  await world.runFor(20_000);
  t.same(world.where('vm:1'), [host]);
  t.same([host.isWatchdogArmed, world.resets, world.violations], [true, [], []]);
});

for (const [title, remedy] of Object.entries<(world: World) => unknown>({
  'the witness is back': (world) => world.node(3).startAgent(),
  'the cluster is disarmed': (world) => ask(world, { type: 'disarm', mode: 'freeze' }, 'node2'),
  'the other agent is stopped too': (world) => beginStop(world, 1),
  'the other server runs nothing': (world) => world.node(1).shutDown('poweroff'),
}))
  t.test(`an agent whose vote is needed exits only when ${title}`, async (t) => {
    const world = await office();
    t.ok((await stop(world, world.node(3))) < 1_000);
    beginStop(world, 2);
    await world.runFor(700_000);
    world.node(1).endAgent(3_000);
    await world.runFor(30_000);
    t.same(agentIds(world), [1, 2], 'neither time nor a restart of the other agent ends the wait');
    t.notOk(world.node(2).isWatchdogArmed);
    t.match(warningsOf(world.node(2)), /delaying its exit, because node1 would lose quorum .*'holdfast disarm'/);
    await remedy(world);
    await world.runFor(20_000);
    t.notOk(agentIds(world).includes(2));
    await world.runFor(100_000);
    t.same([world.resets, world.violations], [[], []]);
  });

t.test('of agents that are stopped together, as many exit as can', async (t) => {
  for (let seed = 1; seed <= 6; seed++)
    for (const nodeIds of [
      [2, 3],
      [3, 1, 2],
    ]) {
      const world = await office(seed);
      for (const nodeId of nodeIds) {
        beginStop(world, nodeId);
        await world.runFor((seed - 1) ** 3);
      }
      await world.runFor(100_000);
      t.same([agentIds(world).length, world.resets, world.violations], [nodeIds.length === 2 ? 2 : 0, [], []]);
    }
});

t.test('a stop does not count on a node that has just died, or is shutting down', async (t) => {
  for (const lose of [(node: SimNode) => node.powerOff(), (node: SimNode) => node.shutDown('poweroff')]) {
    const world = await office();
    lose(world.node(2));
    beginStop(world, 3);
    await world.runFor(200_000);
    t.same([world.resets, world.violations], [[], []]);
  }
});

t.test('an agent that is cut off helps nobody, and does not wait', async (t) => {
  const world = await office();
  world.networkOff(3);
  await world.runFor(15_000);
  t.ok((await stop(world, world.node(3))) < 2_000);
});

t.test('a node whose agent is waiting can still be shut down', async (t) => {
  const world = await office();
  await stop(world, world.node(3));
  beginStop(world, 2);
  await world.runFor(20_000);
  world.node(2).shutDown('poweroff');
  await world.runFor(30_000);
  t.ok(world.node(1).running.has('vm:2'));
  t.same([world.resets, world.violations], [[], []]);
});
