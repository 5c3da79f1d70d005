/** A node whose agent an operator has stopped. */

import t from 'tap';
import type { Command } from '../../../src/core/state/cluster-state.js';
import type { SimNode } from '../../../src/sim/world/node.js';
import type { World } from '../../../src/sim/world/world.js';
import { clusterWithService } from '../../fixtures/sim/simulated-cluster.js';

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

t.test('a node that cannot inform the others keeps its watchdog armed', async (t) => {
  const { world, host, others } = await clusterWithService({ seed: 5, nodes: 3 });
  // The others hold leases and grant them, but can store nothing.
  for (const { disk } of others) disk.hangsUntilMs = world.nowMs + 100_000;
  t.ok((await stop(world, host)) >= 30_000);
  t.equal(host.isWatchdogArmed, true);
  await world.runFor(100_000);
  t.same(
    world.resets.map(({ node }) => node),
    [host.name],
  );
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
