import t, { type Test } from 'tap';
import type { SimNode } from '../../../src/sim/world/node.js';
import type { WorldOptions } from '../../../src/sim/world/options.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { clusterAtHome, lostIn, until, untilElsewhere } from '../../fixtures/corosync/cluster-at-home.js';
import { newWorld } from '../../fixtures/sim/simulated-cluster.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';

/**
 * Broken links, with the default timeouts of corosync and Holdfast: the lease lasts 40 s. Only the nodes to exclude may
 * be lost. Pulses have to renew the leases of all others, so that three quarters of the lease are always left.
 */
const options = { fenceBoundMs: 60_000, tokenMs: 3_650, consensusMs: 4_380 } satisfies Partial<WorldOptions>;
const leaseMs = 40_000;
const leastLeaseMs = 0.75 * leaseMs;
const seeds = [1, 2, 3];
/** Long enough for the excluded nodes to be reset, to boot, and to find their links still broken. */
const brokenMs = 200_000;

interface Outcome {
  readonly world: World;
  /** The nodes that were reset, each as often as it was. */
  readonly lost: number[];
  /** For each node, the shortest time that its lease had left. */
  readonly leastMs: ReadonlyMap<number, number>;
}

/** A cluster with one resource on each node, on which a fault acts for some time. It is called every second. */
async function suffer(
  seed: number,
  nodes: number,
  fault: (world: World, second: number) => void,
  whileMs = brokenMs,
  more: Partial<WorldOptions> = {},
): Promise<Outcome> {
  const world = newWorld({ seed, nodes, options: { ...options, ...more } });
  await world.run(15_000);
  for (const { nodeId } of world.nodes)
    world.request('node1', { ...add(`vm:${nodeId}`, { failback: false }), nodeId }).catch(() => undefined);
  await world.run(30_000);
  if (!world.nodes.every((node) => isAtHome(node))) throw new Error('a resource does not run where it was put');
  const leastMs = new Map<number, number>();
  const endMs = world.nowMs + whileMs;
  for (let second = 0; world.nowMs < endMs; second++) {
    fault(world, second);
    await world.runFor(1_000);
    for (const node of world.nodes)
      leastMs.set(node.nodeId, Math.min(leaseLeftMs(node), leastMs.get(node.nodeId) ?? leaseMs));
  }
  return { world, lost: world.resets.map(({ nodeId }) => nodeId).sort(), leastMs };
}

const isAtHome = ({ nodeId, running }: SimNode): boolean => running.has(`vm:${nodeId}`);

function leaseLeftMs({ agent, clock }: SimNode): number {
  return (agent?.node.cluster?.lease.deadlineMs ?? 0) - clock.bootMs();
}

/**
 * Checks that all but the excluded nodes keep running as if nothing had happened. An excluded node may be back before
 * its lease ends.
 */
function checkOthers(t: Test, { world, lost, leastMs }: Outcome, excluded: readonly number[], name: string): void {
  for (const node of world.nodes.filter(({ nodeId }) => !lost.includes(nodeId))) {
    const least = excluded.includes(node.nodeId) ? leaseMs : (leastMs.get(node.nodeId) ?? 0);
    t.ok(least >= leastLeaseMs, `${name}: ${node.name} had a lease of ${least} ms`);
    t.ok(isAtHome(node), `${name}: the resource of ${node.name} keeps running`);
  }
  for (const { nodeId } of world.nodes)
    t.equal(world.where(`vm:${nodeId}`).length, 1, `${name}: vm:${nodeId} runs once`);
  t.same(world.violations, [], name);
}

/** Heals all links, and checks that all nodes come together again. */
async function checkReturn(t: Test, { world, lost }: Outcome, name: string, withinMs = 150_000): Promise<void> {
  world.heal();
  const isWhole = (): boolean =>
    world.nodes.every(({ agent }) => agent?.node.cluster?.replica.view?.members.length === world.nodes.length);
  t.ok(await world.runUntil(isWhole, world.nowMs + withinMs), `${name}: all are in one ring`);
  await world.runFor(20_000);
  t.ok(isWhole(), `${name}: and stay there`);
  t.same(world.resets.map(({ nodeId }) => nodeId).sort(), lost, `${name}: no node is lost by the return`);
  t.same(world.violations, [], name);
}

type Pair = readonly [number, number];

const cut =
  (pairs: readonly Pair[], oneWay = false) =>
  (world: World, second: number): void => {
    if (second === 0) world.setLinks(pairs, false, oneWay);
  };

function lose(world: World, nodeId: number, rate: number): void {
  world.network.setLoss(nodeId, rate);
  world.network.changed();
}

const cases: readonly {
  readonly name: string;
  readonly nodes: number;
  readonly fault: (world: World, second: number) => void;
  readonly lost: readonly number[];
  /** Nodes that may leave the ring for a while without being lost. */
  readonly disturbed?: readonly number[];
}[] = [
  { name: 'one of three links is cut', nodes: 3, fault: cut([[1, 2]]), lost: [2] },
  { name: 'one of three links is cut in one direction', nodes: 3, fault: cut([[1, 3]], true), lost: [3] },
  {
    name: 'a node loses 30 % of its packets',
    nodes: 3,
    fault: (world, second) => second === 0 && lose(world, 1, 0.3),
    lost: [1],
  },
  {
    name: 'a node only sends',
    nodes: 3,
    fault: cut(
      [
        [2, 1],
        [3, 1],
      ],
      true,
    ),
    lost: [1],
  },
  {
    name: 'a node of four has lost two of its links',
    nodes: 4,
    fault: cut([
      [1, 2],
      [1, 3],
    ]),
    lost: [1],
  },
  {
    name: 'two links of five nodes are cut',
    nodes: 5,
    fault: cut([
      [1, 2],
      [3, 4],
    ]),
    lost: [2, 4],
  },
  {
    name: 'a link is cut, and later another node begins to lose packets',
    nodes: 5,
    fault: (world, second) => {
      if (second === 0) world.setLinks([[1, 2]], false);
      if (second === 10) lose(world, 4, 0.4);
    },
    lost: [2, 4],
  },
  {
    name: 'a link is cut, one end steps aside, and then the other begins to lose packets',
    nodes: 3,
    fault: (world, second) => {
      if (second === 0) world.setLinks([[1, 3]], false);
      if (second === 10) lose(world, 1, 0.2);
    },
    lost: [1],
    disturbed: [3],
  },
];

for (const { name, nodes, fault, lost, disturbed = [] } of cases) {
  t.test(`${name}: only the excluded nodes are lost, once, and return when all is well`, async (t) => {
    for (const seed of seeds) {
      const outcome = await suffer(seed, nodes, fault);
      t.strictSame(outcome.lost, lost, `seed ${seed}`);
      checkOthers(t, outcome, [...lost, ...disturbed], `seed ${seed}`);
      await checkReturn(t, outcome, `seed ${seed}`);
    }
  });
}

t.test('a flapping link costs no node its lease', async (t) => {
  for (const [brokenS, goodS] of [
    [3, 5],
    [8, 8],
    [15, 30],
  ] as const) {
    const outcome = await suffer(brokenS, 3, (world, second) => {
      world.setLinks([[1, 3]], second % (brokenS + goodS) >= brokenS);
    });
    const name = `${brokenS} s broken, ${goodS} s good`;
    t.ok(outcome.lost.length === 0 || outcome.lost.join() === '3', `${name}: lost ${outcome.lost.join(' ')}`);
    checkOthers(t, outcome, [3], name);
    await checkReturn(t, outcome, name, 700_000);
  }
});

t.test('whenever a link recovers, no node but the excluded one is ever lost', async (t) => {
  for (let seconds = 2; seconds <= 92; seconds += 6) {
    const outcome = await suffer(seconds, 3, cut([[1, 2]]), seconds * 1_000);
    outcome.world.heal();
    await outcome.world.runFor(60_000);
    const lost = outcome.world.resets.map(({ nodeId }) => nodeId);
    t.ok(lost.length === 0 || (lost.join() === '2' && seconds > 30), `${seconds} s: lost ${lost.join(' ')}`);
    checkOthers(t, { ...outcome, lost }, [2], `${seconds} s`);
    await checkReturn(t, { ...outcome, lost }, `${seconds} s`);
  }
});

t.test(
  'a node whose corosync.conf lacks another one leaves the ring, and returns when the file is corrected',
  async (t) => {
    for (const seed of seeds) {
      const outcome = await suffer(seed, 4, (world, second) => {
        if (second === 0) world.configure({ nodes: world.nodeList([1, 3, 4]) }, [3]);
      });
      t.strictSame(outcome.lost, [3], `seed ${seed}`);
      checkOthers(t, outcome, [3], `seed ${seed}`);
      outcome.world.configure({ nodes: outcome.world.nodeList([1, 2, 3, 4]) });
      await checkReturn(t, outcome, `seed ${seed}`, 600_000);
    }
  },
);

t.test(
  'a node that has missed a membership change, in its log and its corosync.conf, lets the others continue',
  async (t) => {
    for (const seed of seeds) {
      const world = newWorld({ seed, nodes: 3, spares: 1, options });
      await world.run(15_000);
      world.node(1).powerOff();
      // Nodes 2 and 4 have a quorum. In the log of node 1, they have none.
      world.configure({ nodes: world.nodeList([1, 2, 3, 4], new Map([[4, 2]])) }, [2, 3, 4]);
      world.node(4).powerOn();
      await world.runFor(150_000);
      world.node(3).powerOff();
      world.node(1).powerOn();
      let ledS = 0;
      for (let second = 0; second < 300; second++) {
        await world.runFor(1_000);
        if (world.leader() !== null) ledS++;
      }
      t.ok(ledS >= 200, `seed ${seed}: there was a leader for ${ledS} of 300 s`);
      world.configure({ nodes: world.node(2).corosync.conf.nodes });
      world.node(3).powerOn();
      await checkReturn(t, { world, lost: [], leastMs: new Map() }, `seed ${seed}`, 700_000);
    }
  },
);

t.test('two nodes with a quorum device: one keeps running while the link between them is cut', async (t) => {
  for (const seed of seeds) {
    const outcome = await suffer(seed, 2, cut([[1, 2]]), brokenMs, { deviceVotes: 1 });
    t.equal(new Set(outcome.lost).size, 1, `seed ${seed}: lost ${outcome.lost.join(' ')}`);
    const { world, lost } = outcome;
    for (const sid of ['vm:1', 'vm:2']) t.not(world.where(sid)[0]?.nodeId, lost[0], `seed ${seed}`);
    await checkReturn(t, outcome, `seed ${seed}`);
  }
});

for (const nodeId of [1, 4])
  t.test(`node${nodeId} cannot reach the quorum device, and does not hold up a failover that needs it`, async (t) => {
    for (const seed of seeds) {
      const world = await clusterAtHome(seed, 4, { hasPulseDisk: false, deviceVotes: 3 });
      world.quorumDevice.setReach(nodeId, false);
      world.node(2).powerOff();
      await world.runFor(180_000);
      const hostIds = world.nodes.flatMap((node) => [...node.running].map(() => node.nodeId));
      t.equal(hostIds.filter((id) => id !== nodeId).length, 4, `seed ${seed}: all run on nodes with quorum`);
      t.strictSame(world.violations, []);
    }
  });

t.test('the status names a node that cannot reach the quorum device, and promises no failover', async (t) => {
  const world = await clusterAtHome(1, 4, { hasPulseDisk: false, deviceVotes: 1 });
  world.quorumDevice.setReach(4, false);
  world.node(2).powerOff();
  await world.runFor(120_000);
  world.node(3).powerOff();
  await world.runFor(120_000);
  for (const nodeId of [1, 4]) {
    const warnings = JSON.stringify(statusOf(world.node(nodeId)).warnings);
    t.match(warnings, /node4 cannot reach the quorum device/);
    t.notMatch(warnings, /force-quorum/);
  }
  t.notMatch(JSON.stringify(statusOf(world.node(1))), /"takeoverInMs":\d/);
  world.quorumDevice.setReach(4, true);
  t.not(await untilElsewhere(world, 3), null);
});

/** Returns in how many of the next seconds a change was committed that node2 asked for. */
async function committingS(world: World, seconds: number, each: (second: number) => void = () => undefined) {
  let count = 0;
  for (let second = 0; second < seconds; second++) {
    each(second);
    const before = world.invariants.committedIndex;
    world.request('node2', { type: 'group-remove', name: 'probe' }).catch(() => undefined);
    await world.runFor(1_000);
    if (world.invariants.committedIndex > before) count++;
  }
  return count;
}

t.test('the node that has left the ring swaps with one that cannot store the log', async (t) => {
  for (const seed of seeds) {
    const { world } = await suffer(seed, 3, cut([[1, 3]]), 30_000);
    world.node(1).disk.full = true;
    await committingS(world, 100);
    t.ok((await committingS(world, 60)) > 40, `seed ${seed}`);
    t.same(world.violations, []);
  }
});

t.test('the node that has left the ring swaps with one whose corosync hangs', async (t) => {
  for (const seed of seeds) {
    const { world } = await suffer(seed, 3, cut([[1, 3]]), 30_000);
    t.not(world.node(3).aside, null);
    world.node(1).corosync.stop();
    await committingS(world, 100);
    t.ok((await committingS(world, 60)) > 40, `seed ${seed}`);
    t.same(world.violations, []);
  }
});

t.test('the nodes that stay in the ring have a quorum by votes that were changed during the fault', async (t) => {
  for (const [nodeId, votes] of [
    [1, 0],
    [3, 2],
  ] as const) {
    const { world } = await suffer(1, 3, cut([[1, 3]]), 3_000);
    world.configure({ nodes: world.nodeList([1, 2, 3], new Map([[nodeId, votes]])) });
    await committingS(world, 40);
    t.ok((await committingS(world, 60)) > 40, `node${nodeId} has ${votes} votes`);
    t.same(world.violations, []);
  }
});

t.test('a node that boots with a bad link does not cost the other end its short lease', async (t) => {
  for (const seed of seeds) {
    const more = { fenceBoundMs: 14_000, tokenMs: 4_950, consensusMs: 5_940, hasPulseDisk: false };
    const world = await clusterAtHome(seed, 5, more);
    world.node(2).powerOff();
    world.setLinks([[1, 2]], false);
    await world.runFor(40_000);
    // This makes the ring with node2 leave out node1, which otherwise happens only by chance.
    world.node(1).corosync.stop();
    world.node(2).powerOn();
    await until(world, 'node2 has an agent', () => world.node(2).agent !== null);
    world.node(2).killAgent();
    const members = () => world.node(3).agent?.node.cluster?.replica.view?.members ?? [];
    await until(world, 'a view lacks node1', () => members()[0]?.nodeId === 3);
    world.node(1).corosync.advance();
    await world.runFor(4_000);
    world.node(2).startAgent();
    await world.runFor(60_000);
    t.notOk(lostIn(world).includes(1), `seed ${seed}`);
    t.same(world.violations, []);
  }
});

t.test('a short lease that needs the quorum device outlasts a bad link', async (t) => {
  const device = { deviceVotes: 1, deviceTimeoutMs: 2_000, deviceSyncTimeoutMs: 3_000 };
  for (const seed of seeds) {
    const tuned = { ...device, fenceBoundMs: 12_000, tokenMs: 1_000, consensusMs: 1_200 };
    const { world, lost } = await suffer(seed, 3, cut([[2, 3]]), 90_000, tuned);
    t.same(lost, [3], `seed ${seed}`);
    t.same(world.violations, []);
  }
});

t.test('a link that keeps failing for a few seconds does not keep the others from committing', async (t) => {
  for (const seed of seeds) {
    const { world } = await suffer(seed, 3, () => undefined, 0);
    const flap = (second: number): void => world.setLinks([[1, 3]], second % 10 >= 4);
    const count = await committingS(world, 400, flap);
    t.ok(count > 300, `seed ${seed}: in ${count} of 400 s`);
  }
});

t.test('a node that loses packets does not wait for the quorum device before it leaves the ring', async (t) => {
  for (const seed of seeds) {
    const device = { deviceVotes: 2, deviceTimeoutMs: 10_000, deviceSyncTimeoutMs: 30_000 };
    const { world } = await suffer(seed, 3, () => undefined, 0, device);
    lose(world, 1, 0.4);
    t.ok(await world.runUntil(() => world.node(1).aside !== null, world.nowMs + 42_000), `seed ${seed}`);
  }
});

t.test('a witness that this node does not know as one is not assumed to lack a quorum device', async (t) => {
  const world = await clusterAtHome(1, 3, { hasPulseDisk: false });
  const cluster = world.node(1).agent?.node.cluster;
  const peer = cluster?.peers.get(3);
  if (cluster == null || peer?.heartbeat == null) throw new Error('node1 does not hear node3');
  cluster.peers.set(3, { ...peer, heartbeat: { ...peer.heartbeat, leadsLast: true } });
  t.notMatch(JSON.stringify(statusOf(world.node(1)).warnings), /quorum device/);
});
