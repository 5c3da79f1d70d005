/** Today's agents start on the stores of the releases that cannot share a cluster with them (§7). */

import { fileURLToPath } from 'node:url';
import t from 'tap';
import { lastRelease, releases } from '../../../scripts/labs/upgrades/releases.js';
import { lastIndex, openLog, withAllEntries } from '../../../src/core/log/log.js';
import type { DurableRecord } from '../../../src/core/protocol/durable-record.js';
import type { Message } from '../../../src/core/protocol/messages.js';
import { raiseVersion } from '../../../src/core/state/apply/policies.js';
import type { Command } from '../../../src/core/state/cluster-state.js';
import { lossOf } from '../../../src/core/state/configured.js';
import { digestOf } from '../../../src/core/state/digest.js';
import { oldestVersion, protocolVersion } from '../../../src/core/versions.js';
import { readStore } from '../../../src/host/store/file-store.js';
import type { WorldOptions } from '../../../src/sim/world/options.js';
import type { World } from '../../../src/sim/world/world.js';
import { clusterAtHome, isAtHome, lostIn } from '../../fixtures/corosync/cluster-at-home.js';
import { newWorld } from '../../fixtures/sim/simulated-cluster.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';
import { change, membersOf } from '../../fixtures/sim/upgrades.js';

async function storeOf(release: string) {
  const record = await readStore(
    fileURLToPath(new URL(`../../../../test/fixtures/releases/${release}/store`, import.meta.url)),
  );
  if (record === null) throw new Error(`${release} has no store`);
  return record;
}

async function worldOn(release: string, options: Partial<WorldOptions> = {}) {
  const initial = await storeOf(release);
  const expected = withAllEntries(openLog(initial));
  raiseVersion(expected, oldestVersion);
  return { world: newWorld({ seed: 1, nodes: 3, options: { initial, ...options } }), expected };
}

/** The first step of holdfast-upgrade(7). Without it, a node that has resources and stays out is reset. */
function disarmed(record: DurableRecord): DurableRecord {
  const index = lastIndex(record) + 1;
  const commands: Command[] = [
    { type: 'disarm', mode: 'freeze' },
    { type: 'disarmed', expectIndex: index },
  ];
  const { viewEpoch: epoch } = record;
  const added = commands.map((command, at) => ({ index: index + at, epoch, command, origin: null, wallMs: 0 }));
  return { ...record, entries: [...record.entries, ...added], commitIndex: index + 1 };
}

const stateOn = (world: World, nodeId: number) => world.node(nodeId).agent?.node.log.committed ?? world.state;

for (const [release, { protocol }] of Object.entries(releases)) {
  if (protocol >= oldestVersion) continue;
  t.test(`the first view raises a store of ${release}, and keeps all that it has`, async (t) => {
    const views: Message[] = [];
    const sent = (message: Message): void => void (message.type === 'start-view' && views.push(message));
    const { world, expected } = await worldOn(release, { observer: { sent } });
    await world.run(20_000);
    const [first] = views;
    t.same(first?.type === 'start-view' && first.entries.at(-1)?.command, {
      type: 'cluster-version',
      version: oldestVersion,
    });
    const state = stateOn(world, 1);
    t.match(state, { clusterVersion: oldestVersion, clusterId: /^[0-9a-f]{16}$/, options: expected.options });
    t.equal(lossOf(expected, state, true).count, 0);
    t.equal(new Set([1, 2, 3].map((nodeId) => digestOf(stateOn(world, nodeId)))).size, 1);
    t.strictSame([world.where('vm:3').length, world.resets], [1, []]);
    const unsafe = Object.values(state.services).filter(
      ({ unsharedDisks, hasRun, lastRun }) => unsharedDisks === 'warn' || (hasRun && lastRun === undefined),
    );
    t.same(unsafe, [], 'the data rule covers every resource');
  });
}

t.test('each store gives the state at version 6 that 0.5.0 computes', async (t) => {
  for (const [release, digest] of [
    ['380e5c8', 2_981_100_457],
    ['69f8d10b', 819_866_640],
    ['ed1af5eb', 1_083_887_863],
    ['75c6278a', 1_140_242_521],
    ['51e8bbae', 3_464_324_668],
    ['19e090eb', 480_488_590],
  ] as const) {
    const state = withAllEntries(openLog(await storeOf(release)));
    raiseVersion(state, 6);
    t.equal(digestOf(state), digest, release);
  }
});

t.test(
  'a store of the last release keeps its version until the upgrade is finished, and its choices after that',
  async (t) => {
    const { world } = await worldOn(lastRelease);
    await world.run(20_000);
    const changes = { unsharedDisks: 'warn', onMigrateFailure: 'relocate' } as const;
    await Promise.all([
      world.request(1, { type: 'resource-set', sid: 'ocf:db', changes, unset: [] }),
      world.runFor(2_000),
    ]);
    t.equal(stateOn(world, 1).clusterVersion, oldestVersion);
    t.equal(await change(world, 1, { path: '/v1/upgrade/finish', name: '', body: { force: false } }), 'done');
    t.has(stateOn(world, 1), { clusterVersion: protocolVersion, services: { 'ocf:db': changes } });
  },
);

t.test('a forced quorum raises an old store too, and does not turn the memory limit on', async (t) => {
  const { world } = await worldOn('380e5c8');
  for (const nodeId of [2, 3]) world.node(nodeId).powerOff();
  await world.run(20_000);
  await Promise.all([world.request(1, { type: 'quorum-forced', offIds: [2, 3] }), world.runFor(5_000)]);
  t.match(world.node(1).agent?.node.log.record.snapshot.state, {
    clusterVersion: oldestVersion,
    options: { overcommit: true },
  });
});

t.test('an agent stays out of a cluster of older ones, names them, and returns when they are gone', async (t) => {
  const nodes = [1, 2, 3].map((nodeId) => ({
    nodeId,
    name: `node${nodeId}`,
    ...(nodeId === 3 && { protocol: oldestVersion - 1 }),
  }));
  const { world } = await worldOn('51e8bbae', { nodes, initial: disarmed(await storeOf('51e8bbae')) });
  await world.run(20_000);
  t.strictSame(world.node(3).agent?.node.membership.group, [3], 'the older agent has nobody to wait for');
  const warning = statusOf(world.node(1)).warnings.find(({ code }) => code === 'agent-too-old');
  t.match(
    warning?.text,
    /^this node stays out of the cluster, because the release on node3 is older than Holdfast 0.5.0/,
  );
  t.equal(stateOn(world, 1).clusterVersion, oldestVersion - 1);
  world.node(3).protocol = protocolVersion;
  world.node(3).endAgent(500);
  await world.runFor(45_000);
  t.strictSame([membersOf(world, 1), stateOn(world, 1).clusterVersion, world.resets], [[1, 2, 3], oldestVersion, []]);
});

for (const [olderId, nodes, deviceVotes] of [
  [1, 3, 0],
  [3, 3, 0],
  [1, 2, 1],
] as const) {
  t.test(`an older agent that appears as node${olderId} of ${nodes} resets no other node`, async (t) => {
    const world = await clusterAtHome(1, nodes, { hasPulseDisk: false, deviceVotes });
    const older = world.node(olderId);
    older.powerOff();
    await world.runFor(150_000);
    older.protocol = oldestVersion - 1;
    older.disk.swap(null);
    older.powerOn();
    await world.runFor(120_000);
    const others = world.nodes.filter((node) => node !== older);
    t.ok(others.every(isAtHome));
    t.strictSame([lostIn(world), membersOf(world, 2)], [[], others.map(({ nodeId }) => nodeId)]);
  });
}
