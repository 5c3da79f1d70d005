/** Agents of several protocol versions in one cluster (§7). */

import t from 'tap';
import { downgradeWindowMs } from '../../../src/core/node/cluster-version.js';
import type { Message } from '../../../src/core/protocol/messages.js';
import { resourceSettings } from '../../../src/core/state/settings.js';
import { oldestVersion, protocolVersion } from '../../../src/core/versions.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { isAtHome, lostIn, untilElsewhere } from '../../fixtures/corosync/cluster-at-home.js';
import { newWorld } from '../../fixtures/sim/simulated-cluster.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';
import { change, clusterOfVersions, epochOf, install, membersOf } from '../../fixtures/sim/upgrades.js';

const latest = protocolVersion;
const finish = { path: '/v1/upgrade/finish', name: '', body: { force: false } } as const;
const anyChange = { path: '/v1/options', name: '', body: { maxWorkers: 5 } } as const;
const old = oldestVersion;
// The setting stands in for one that the newest version has added.
Object.assign(resourceSettings.publicParameters, { since: latest });
const tooNew = { path: '/v1/resources/{sid}', name: 'vm:1', body: { publicParameters: 'port', unset: [] } } as const;

/** An agent that is left out refuses the log of the others, and nothing else may go wrong. */
const violationsBut = ({ violations }: World, name: string) =>
  violations.filter(({ rule, text }) => rule !== 'message-refused' || !text.startsWith(`${name}:`));

t.test('a new cluster has the newest version at once', async (t) => {
  const world = newWorld({ seed: 1, nodes: 3 });
  await world.run(8_000);
  t.equal(world.state.clusterVersion, latest);
  const commits = world.trueLog.length;
  t.equal(await change(world, 2, finish), 'done');
  t.equal(world.trueLog.length, commits, 'there is nothing to finish');
  t.match(statusOf(world.node(2)).versions, { cluster: latest, downgradeTo: null, finishesInMs: null });
});

t.test('the cluster version is raised an hour after the last node was upgraded', async (t) => {
  const world = await clusterOfVersions([old, old, old]);
  await install(world, 1, latest);
  await install(world, 2, latest);
  t.match(await change(world, 1, { ...finish, body: { force: true } }), /^HF_CONFLICT: node3 runs an older version/);
  t.match(statusOf(world.node(1)).versions, { downgradeTo: String, finishesInMs: null });
  await install(world, 3, latest);
  await world.runFor(600_000);
  await install(world, 2, old);
  t.strictSame(membersOf(world, 1), [1, 2, 3], 'a downgraded node takes part');
  await install(world, 2, latest);
  await world.runFor(downgradeWindowMs - 60_000);
  t.equal(world.state.clusterVersion, old, 'the hour counts from the last upgrade');
  t.ok((statusOf(world.node(3)).versions?.finishesInMs ?? Number.NaN) <= 60_000);
  world.networkOff(3);
  await world.runFor(20_000);
  world.networkOn(3);
  await world.runFor(60_000);
  t.equal(world.state.clusterVersion, latest);
  t.ok(world.nodes.every(isAtHome));
  t.strictSame([lostIn(world), world.violations], [[], []]);
});

for (const offId of [1, 3]) {
  t.test(`node${offId} returns with version ${old} after the upgrade was finished, and is left out`, async (t) => {
    const world = await clusterOfVersions([old, old, old, old, old]);
    world.node(offId).powerOff();
    await world.runFor(100_000);
    const others = [1, 2, 3, 4, 5].filter((nodeId) => nodeId !== offId);
    for (const nodeId of others) await install(world, nodeId, latest);
    await world.runFor(1_000);
    t.match(await change(world, 2, finish), new RegExp(`^HF_CONFLICT: node${offId} is unreachable`));
    t.equal(await change(world, 2, { ...finish, body: { force: true } }), 'done');
    const before = epochOf(world, 2);
    world.node(offId).powerOn();
    await world.runFor(30_000);
    const settled = epochOf(world, 2);
    await world.runFor(120_000);
    t.ok(settled > 0 && settled - before <= 2, `${settled - before} views as it joins`);
    t.equal(epochOf(world, 2), settled, 'and none after that');
    t.strictSame(membersOf(world, 2), others);
    t.equal(world.node(offId).agent?.node.cluster?.lease.deadlineMs, 0, 'it gets no lease');
    t.equal(await change(world, 4, anyChange), 'done');
    const { versions, warnings } = statusOf(world.node(4));
    t.strictSame(versions?.leftOut, [`node${offId}`]);
    t.match(
      warnings.filter(({ about }) => about === 'versions'),
      [{ level: 'problem', text: new RegExp(`upgrade node${offId} to`) }],
    );
    world.node(5).powerOff();
    t.not(await untilElsewhere(world, 5), null, 'failover works meanwhile');
    await install(world, offId, latest);
    t.strictSame(membersOf(world, 2), [1, 2, 3, 4], 'it joins once it is upgraded');
    t.strictSame([lostIn(world), violationsBut(world, `node${offId}`)], [[], []]);
  });
}

t.test('a node with an outdated log does not follow an agent that the others leave out', async (t) => {
  const world = await clusterOfVersions([old, latest, latest, latest, latest]);
  for (const nodeId of [1, 2]) world.node(nodeId).powerOff();
  await world.runFor(100_000);
  t.equal(await change(world, 3, { ...finish, body: { force: true } }), 'done');
  world.node(1).powerOn();
  await world.runFor(20_000);
  world.node(2).powerOn();
  await world.runFor(60_000);
  t.strictSame(membersOf(world, 3), [2, 3, 4, 5]);
  t.equal(await change(world, 3, anyChange), 'done');
  t.strictSame(lostIn(world), []);
});

t.test('an old agent whose first heartbeat is late neither leads nor gets into a view', async (t) => {
  for (const oldId of [1, 3]) {
    const viewsWithIt: number[] = [];
    let isWatched = false;
    const sent = (message: Message): void => {
      if (!isWatched || message.type !== 'start-view') return;
      if (message.members.some(({ nodeId }) => nodeId === oldId)) viewsWithIt.push(message.epoch);
    };
    const protocols = [1, 2, 3].map((nodeId) => (nodeId === oldId ? old : latest));
    const world = await clusterOfVersions(protocols, { observer: { sent } });
    world.node(oldId).powerOff();
    await world.runFor(100_000);
    t.equal(await change(world, 2, { ...finish, body: { force: true } }), 'done');
    isWatched = true;
    world.node(oldId).powerOn();
    await world.runUntil(() => world.node(oldId).agent !== null, world.nowMs + 10_000);
    const others = world.nodes.flatMap(({ nodeId, agent }) => (nodeId === oldId || agent === null ? [] : agent));
    const lateUntilMs = world.nowMs + 8_000;
    for (const agent of others) {
      const dispatch = agent.dispatch.bind(agent);
      agent.dispatch = (event) => {
        const isLate = event.type === 'message' && event.fromId === oldId && event.message.type === 'heartbeat';
        if (!isLate || world.nowMs >= lateUntilMs) dispatch(event);
      };
    }
    await world.runFor(20_000);
    t.strictSame(viewsWithIt, [], `node${oldId}`);
    t.equal(await change(world, 2, anyChange), 'done');
  }
});

t.test('with a quorum device, an agent that is left out costs no more than one that is off', async (t) => {
  const world = await clusterOfVersions([latest, old], { deviceVotes: 1 });
  world.node(2).powerOff();
  await world.runFor(150_000);
  t.equal(await change(world, 1, { ...finish, body: { force: true } }), 'done');
  world.node(2).powerOn();
  await world.runFor(200_000);
  t.equal(await change(world, 1, anyChange), 'done');
  t.strictSame([lostIn(world), violationsBut(world, 'node2')], [[], []]);
});

t.test('a dry run is refused like the change that an older agent cannot read', async (t) => {
  const world = await clusterOfVersions([latest, latest, old]);
  const refusal = await change(world, 2, tooNew);
  t.match(refusal, /^HF_CONFLICT: node3 runs an older version .* --public-params/);
  t.equal(await change(world, 2, tooNew, true), refusal);
  world.networkOff(3);
  await world.runFor(15_000);
  t.equal(await change(world, 2, tooNew), refusal, 'it may return with its resources running');
  world.networkOn(3);
  await install(world, 3, latest);
  t.match(await change(world, 2, tooNew), /run 'holdfast upgrade finish' first/);
  t.equal(await change(world, 2, finish), 'done');
  t.equal(await change(world, 2, tooNew), 'done');
  t.strictSame([lostIn(world), world.violations], [[], []]);
});

t.test('the leader refuses what is too new, whoever asks or decides', async (t) => {
  const world = await clusterOfVersions([latest, latest, old]);
  const command = { ...add('vm:9'), publicParameters: 'port' } as const;
  world.node(2).agent?.dispatch({ type: 'request', requestId: 'unchecked', command });
  world.node(1).agent?.decide([{ type: 'cluster-version', version: latest }, add('vm:8')]);
  await world.runFor(5_000);
  t.match(world.state, { clusterVersion: old, services: { 'vm:9': undefined, 'vm:8': Object } });
  t.strictSame(membersOf(world, 1), [1, 2, 3]);
});

t.test('a VM leaves a node whose storage has failed while another node is off', async (t) => {
  const world = await clusterOfVersions([latest, latest, latest, latest, latest], { monitorsHealth: true });
  world.node(5).powerOff();
  await world.runFor(180_000);
  world.supplies.setStorage(1, '/srv/a', 'fails');
  t.not(await untilElsewhere(world, 1), null);
});
