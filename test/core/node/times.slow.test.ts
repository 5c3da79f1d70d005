/** Corosync's times against the fence bound, in virtual time. */

import t from 'tap';
import { textsOf } from '../../../src/core/problem.js';
import type { SimNode } from '../../../src/sim/world/node.js';
import type { WorldOptions } from '../../../src/sim/world/options.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { clusterWithService, newWorld } from '../../fixtures/sim/simulated-cluster.js';

/** Corosync's default times for that many nodes. */
function defaultTimes(nodes: number) {
  const tokenMs = 3_000 + 650 * Math.max(0, nodes - 2);
  return { tokenMs, consensusMs: 1.2 * tokenMs };
}

async function cluster(nodes: number, options: Partial<WorldOptions> = {}) {
  const lines: string[] = [];
  const found = await clusterWithService({
    seed: nodes,
    nodes,
    options: {
      fenceBoundMs: 60_000,
      offAfterResetMs: null,
      log: ({ node, text }) => lines.push(`${node}: ${text}`),
      ...options,
    },
  });
  return { ...found, lines };
}

function boundsOf({ state }: World): number[] {
  return [...new Set(Object.values(state.nodes).map(({ fenceBoundMs }) => fenceBoundMs))];
}

function problemsOf(node: SimNode): readonly string[] {
  return textsOf(node.agent?.node.cluster?.times.budget.problems ?? []);
}

// budget.test.ts has more sizes.
for (const nodes of [3, 16, 32]) {
  t.test(`${nodes} nodes with corosync's default times survive the loss of a node`, async (t) => {
    const { world, host, others, lines } = await cluster(nodes, defaultTimes(nodes));
    t.same(problemsOf(host), []);
    others.at(-1)?.powerOff();
    await world.runFor(90_000);
    t.same(world.resets, [], 'no healthy node is reset');
    t.ok(host.running.has('vm:1'));
    t.same(boundsOf(world), [60_000]);
    t.same(
      lines.filter((line) => /will be reset|the lease/.test(line)),
      [],
      'and none logs that its lease runs out',
    );
    t.same(world.violations, []);
  });
}

t.test('two nodes survive the loss of one if the quorum device votes only at the last moment', async (t) => {
  const device = { deviceVotes: 1, deviceTimeoutMs: 10_000, deviceSyncTimeoutMs: 30_000 };
  const options = { ...defaultTimes(2), ...device, deviceDecideMs: [29_500, 30_000] as const };
  const world = newWorld({ seed: 2, nodes: 2, options: { fenceBoundMs: 60_000, offAfterResetMs: null, ...options } });
  await world.run(60_000);
  await Promise.all([world.request('node1', { ...add('vm:1'), nodeId: 1 }), world.runFor(6_000)]);
  t.ok(world.node(1).running.has('vm:1'));
  t.same(problemsOf(world.node(1)), []);
  world.node(2).powerOff();
  await world.runFor(120_000);
  t.same(world.resets, []);
  t.ok(world.node(1).running.has('vm:1'));
  t.same(world.violations, []);
});

t.test('a reload to long times while resources run resets no node, now or at the next loss', async (t) => {
  const { world, host, others, lines } = await cluster(3, defaultTimes(3));
  world.setTimes({ tokenMs: 60_000, consensusMs: 72_000 });
  await world.runFor(5_000);
  t.match(problemsOf(host), [/^the resources of a lost node fail over only after about 136 s, because corosync/]);
  t.ok(lines.some((line) => line.startsWith(`${host.name}: the resources of a lost node fail over only`)));
  others[0]?.powerOff();
  await world.runFor(200_000);
  t.same(world.resets, []);
  t.ok(host.running.has('vm:1'));
  t.same(world.violations, []);
});

t.test('where pulses are blocked, the bound follows the times up and down while resources run', async (t) => {
  const { world, host, others, lines } = await cluster(3, defaultTimes(3));
  world.setNetworkOptions({ blocksPulses: true });
  await world.runFor(30_000);
  t.match(problemsOf(host), [/^direct heartbeats between some nodes are blocked/]);
  t.same(boundsOf(world), [60_000], 'the ring of three nodes forms in time');
  world.setTimes({ tokenMs: 20_000, consensusMs: 24_000 });
  await world.runFor(3_000);
  t.same(boundsOf(world), [68_000], 'all nodes have come to the same bound');
  t.match(problemsOf(host)[1], /^a lost node counts as fenced only after 68 s instead of 60 s/);
  const [lost, other] = others;
  lost?.powerOff();
  await world.runFor(80_000);
  t.same(world.resets, [], 'the ring took longer than the lease of 40 s');
  lost?.powerOn();
  await world.runFor(60_000);
  world.setTimes(defaultTimes(3));
  await world.runFor(60_000);
  t.same(boundsOf(world), [60_000]);
  lines.length = 0;
  world.partition([[host.nodeId], [lost?.nodeId ?? 0, other?.nodeId ?? 0]]);
  await world.runFor(120_000);
  t.equal(world.where('vm:1').length, 1, 'an isolated node is failed over');
  t.notOk(host.running.has('vm:1'));
  t.equal(lines.filter((line) => /will be reset in 10 s because/.test(line)).length, 1);
  t.same(world.violations, []);
});

t.test('a lease stays within the bound that the others know, however quickly the times change', async (t) => {
  const { world, host } = await cluster(3, defaultTimes(3));
  const known = () => world.state.nodes[host.nodeId]?.fenceBoundMs;
  const own = () => {
    const part = host.agent?.node.cluster;
    return { announced: part?.times.boundMs, leaseMs: part?.lease.leaseMs };
  };
  world.setNetworkOptions({ blocksPulses: true });
  await world.runFor(30_000);
  const long = { tokenMs: 20_000, consensusMs: 24_000 };
  world.setTimes(long);
  await world.runFor(0);
  t.same(
    [own(), known()],
    [{ announced: 68_000, leaseMs: 40_000 }, 60_000],
    'the longer bound is announced, and not used yet',
  );
  world.setTimes(defaultTimes(3));
  await world.runFor(0);
  t.equal(own().announced, 68_000, 'it is not taken back before it is registered');
  world.setTimes(long);
  await world.runFor(3_000);
  t.same([own(), known()], [{ announced: 68_000, leaseMs: 48_000 }, 68_000], 'it is used once it is registered');
  world.setTimes(defaultTimes(3));
  await world.runFor(4_000);
  t.same([own(), known()], [{ announced: 68_000, leaseMs: 40_000 }, 68_000], 'the last long lease is still running');
  await world.runFor(8_000);
  t.same(
    [own(), known()],
    [{ announced: 60_000, leaseMs: 40_000 }, 60_000],
    'the shorter bound is announced after its end',
  );
});
