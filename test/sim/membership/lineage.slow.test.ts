/** The store of another cluster never joins or leads, and a replica that has diverged is resynchronized. */

import t from 'tap';
import { isSuperseded, noteForcedIndex } from '../../../src/core/log/forced-quorum.js';
import { hasChangedSince, noteOverruled } from '../../../src/core/log/lineage.js';
import { openLog } from '../../../src/core/log/log.js';
import { newReplica } from '../../../src/core/log/replica.js';
import type { Entry } from '../../../src/core/protocol/messages.js';
import type { Command } from '../../../src/core/state/cluster-state.js';
import { digestOf } from '../../../src/core/state/digest.js';
import { oldestVersion, protocolVersion } from '../../../src/core/versions.js';
import { FaultInjection } from '../../../src/sim/fault-injection.js';
import type { Fault } from '../../../src/sim/faults.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { nodeUp } from '../../fixtures/core/service-commands.js';
import { recordWith } from '../../fixtures/core/stored-log.js';
import { clusterAtHome } from '../../fixtures/corosync/cluster-at-home.js';
import { ask } from '../../fixtures/sim/cluster-with-devices.js';
import { clusterWithService } from '../../fixtures/sim/simulated-cluster.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';

const inject = (world: World, fault: Fault): void => new FaultInjection(world, () => undefined).inject(fault);
const statesOf = ({ nodes }: World) => nodes.map(({ agent }) => agent?.node.log.committed);
const archivesOf = ({ nodes }: World) => nodes.map(({ disk }) => disk.archives.map(({ reason }) => reason).join());
const storeWarnings = (world: World, nodeId: number) =>
  statusOf(world.node(nodeId)).warnings.filter(({ about }) => about === 'store');

for (const foreign of [
  { index: 5_000, hasId: true, wasForced: false },
  { index: 3, hasId: true, wasForced: false },
  { index: 5_000, hasId: false, wasForced: true },
])
  t.test(
    `a foreign store on the node that would lead is refused until it is set aside: ${JSON.stringify(foreign)}`,
    async (t) => {
      const { world } = await clusterWithService({ seed: 1, nodes: 3 }, 2);
      inject(world, { kind: 'swap-store', node: 1, foreign });
      await world.runFor(30_000);
      t.equal(await ask(world, add('vm:2'), 'node2'), 'done');
      t.match(storeWarnings(world, 3), [{ text: 'the log on node1 belongs to another cluster' }]);
      t.strictSame([statusOf(world.node(1)).leader, world.where('vm:foreign')], [null, []]);
      for (const node of world.nodes) node.powerOff();
      for (const node of world.nodes) node.powerOn();
      await world.runFor(30_000);
      t.equal(world.where('vm:1').length, 1, 'the cluster starts after a power outage too');
      for (const { agent } of world.nodes) agent?.dispatch({ type: 'set-aside' });
      await world.runFor(20_000);
      t.strictSame(archivesOf(world), ['foreign', '', ''], 'the working majority refuses to set its log aside');
      t.strictSame(statesOf(world), Array(3).fill(world.state));
      t.strictSame([storeWarnings(world, 3), world.resets, world.violations], [[], [], []]);
    },
  );

for (const [foreignId, emptyId] of [
  [1, 2],
  [2, 1],
] as const)
  t.test(`an empty node${emptyId} joins the cluster, not the foreign node${foreignId}`, async (t) => {
    const { world } = await clusterWithService({ seed: 1, nodes: 5 }, 3);
    inject(world, { kind: 'swap-store', node: foreignId, foreign: { index: 5_000, hasId: true, wasForced: true } });
    world.node(emptyId).killAgent(3_000);
    world.node(emptyId).disk.swap(null);
    await world.runFor(40_000);
    t.equal(await ask(world, add('vm:2'), `node${emptyId}`), 'done');
    t.equal(statesOf(world)[emptyId - 1]?.clusterId, world.state.clusterId);
    t.strictSame([world.resets, world.violations], [[], []]);
  });

for (const [title, nodeIds, archives] of [
  ['a follower', [2], ['', 'diverged', '']],
  ['the leader', [1], ['diverged', '', '']],
  ['every replica', [1, 2, 3], ['', 'diverged', 'diverged']],
] as const)
  t.test(`${title} has diverged before a rolling upgrade`, async (t) => {
    const { world, host } = await clusterWithService(
      { seed: 1, nodes: 3, nodeOptions: { protocol: oldestVersion } },
      2,
    );
    for (const node of world.nodes) {
      node.protocol = protocolVersion;
      node.endAgent(500);
      await world.runFor(5_000);
      if (nodeIds.some((nodeId) => nodeId === node.nodeId)) inject(world, { kind: 'diverge', node: node.nodeId });
    }
    await world.runFor(15_000);
    const [first, ...others] = statesOf(world);
    t.strictSame(others, [first, first]);
    t.strictSame(
      archivesOf(world).map((each) => each.split(',')[0]),
      archives,
    );
    t.equal(world.state.clusterVersion, oldestVersion, 'a downgrade is still possible');
    t.strictSame([host.running.has('vm:1'), world.resets, world.violations], [true, [], []]);
  });

t.test('two replicas that differ are only reported while the third is off', async (t) => {
  const { world } = await clusterWithService({ seed: 1, nodes: 3 }, 2);
  world.node(3).powerOff();
  inject(world, { kind: 'diverge', node: 1 });
  await world.runFor(20_000);
  t.match(storeWarnings(world, 2), [{ text: 'the replicas have diverged (node1 against node2)' }]);
  t.strictSame(archivesOf(world), ['', '', '']);
});

t.test('a log is not overwritten while its archive cannot be written', async (t) => {
  const { world } = await clusterWithService({ seed: 1, nodes: 3 }, 2);
  world.node(3).disk.full = true;
  inject(world, { kind: 'diverge', node: 3 });
  await world.runFor(20_000);
  world.node(3).disk.full = false;
  await world.runUntil(() => world.node(3).stored?.snapshot.index !== 0, world.nowMs + 20_000);
  t.strictSame(archivesOf(world), ['', '', 'diverged']);
});

t.test('the digest depends on every value, and not on the order of keys', async (t) => {
  const { state } = (await clusterWithService({ seed: 1, nodes: 1 })).world;
  const text = JSON.stringify(state);
  const reversed = (_key: string, value: unknown): unknown =>
    value?.constructor === Object ? Object.fromEntries(Object.entries(value).reverse()) : value;
  t.equal(digestOf(JSON.parse(text, reversed)), digestOf(state));
  const changed = [...text.matchAll(/(?<=[:,[])(\d+|true|false|null)(?=[,}\]])/g)].map(({ 0: value, index }) =>
    digestOf(JSON.parse(`${text.slice(0, index)}7777${text.slice(index + value.length)}`)),
  );
  t.ok(changed.length > 40);
  t.equal(new Set([digestOf(state), ...changed]).size, changed.length + 1);
});

t.test('the status of a lone node without a store does not suggest force-quorum', async (t) => {
  const { world } = await clusterWithService({ seed: 1, nodes: 3 }, 2);
  for (const node of world.nodes) node.powerOff();
  world.node(1).disk.swap(null);
  world.node(1).powerOn();
  await world.runFor(40_000);
  const remedies = statusOf(world.node(1)).warnings.flatMap(({ about, remedy }) => (about === 'quorum' ? remedy : []));
  t.strictSame(remedies, ["bring back the missing nodes, or this node's connection to them"]);
});

t.test('a log that is halted at its first entry does not join another cluster', async (t) => {
  const world = await clusterAtHome(1, 2, { deviceVotes: 1, hasPulseDisk: false });
  inject(world, { kind: 'swap-store', node: 1, foreign: { index: 3, hasId: true, wasForced: false } });
  await world.runFor(150_000);
  world.node(2).bugs.plant({ part: 'entry' });
  world.node(2).endAgent(500);
  await world.runFor(20_000);
  world.node(2).bugs.clear();
  await world.runFor(150_000);
  t.strictSame([statesOf(world)[1]?.clusterId, world.where('vm:foreign')], [world.state.clusterId, []]);
});

t.test('a snapshot replaces the entry that a lost leader has stored alone', async (t) => {
  const { world } = await clusterWithService({ seed: 1, nodes: 3 }, 2);
  const others = [world.node(2), world.node(3)];
  for (const { disk } of others) disk.full = true;
  await ask(world, add('vm:lost'));
  for (const node of world.nodes) node.powerOff();
  t.match(world.node(1).stored?.entries.at(-1), { command: { sid: 'vm:lost' } });
  for (const node of others) {
    node.disk.full = false;
    node.powerOn();
  }
  await world.runFor(40_000);
  await ask(world, { type: 'batch', parts: Array.from({ length: 17 }, (_, i) => add(`vm:${100 + i}`)) }, 'node2');
  world.node(1).powerOn();
  await world.runFor(30_000);
  t.not(world.node(1).stored?.snapshot.index, 0);
  t.strictSame([statesOf(world)[0], world.violations], [world.state, []]);
});

t.test('only a change by a user makes a log contest a forced quorum that it has missed', async (t) => {
  const forcedMs = Date.UTC(2026, 0);
  const user = { nodeId: 1, requestId: 'a' };
  const contests = (command: Command, origin: Entry['origin'], wallMs = forcedMs + 1_000): boolean => {
    const record = recordWith({ type: 'cluster-version', version: protocolVersion });
    const entries = [...record.entries, { index: 2, epoch: 1, command, origin, wallMs }];
    return hasChangedSince(openLog({ ...record, entries, commitIndex: 2 }), forcedMs);
  };
  t.ok(contests(add('vm:1'), user));
  t.notOk(contests(add('vm:1'), user, forcedMs - 1_000), 'it was made before');
  t.notOk(contests(nodeUp(1), null), 'a node has booted');
  t.notOk(contests({ type: 'options-set', changes: {} }, user), 'an agent was stopped');
});

t.test('a node that has yielded to a forced quorum works again when that is overruled', async (t) => {
  const replica = newReplica(1, 'one', openLog(recordWith(nodeUp(1))));
  noteForcedIndex(replica, 3, 5_000);
  noteOverruled(replica, { afterIndex: 0, throughIndex: 4_000 });
  t.ok(isSuperseded(replica), 'an earlier force was overruled');
  noteOverruled(replica, { afterIndex: 0, throughIndex: 5_000 });
  t.notOk(isSuperseded(replica));
});
