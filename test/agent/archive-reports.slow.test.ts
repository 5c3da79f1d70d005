/** What an operator is told before a log is replaced, and afterwards. */

import t from 'tap';
import { renderStatus } from '../../src/cli/status/render.js';
import { IncidentBook } from '../../src/incidents/book.js';
import { Notifications } from '../../src/notify/notifications.js';
import type { Notification } from '../../src/ports/notifier.js';
import { foreignRecord } from '../../src/sim/world/foreign-store.js';
import type { SimNode } from '../../src/sim/world/node.js';
import { World } from '../../src/sim/world/world.js';
import { add } from '../fixtures/core/add-resource.js';
import { replacedWith } from '../fixtures/core/stored-log.js';
import { clusterAtHome, until } from '../fixtures/corosync/cluster-at-home.js';
import { ask } from '../fixtures/sim/cluster-with-devices.js';
import { newWorld } from '../fixtures/sim/simulated-cluster.js';
import { controlOf, inputOf, statusOf } from '../fixtures/sim/simulated-status.js';

const short = { tokenMs: 1_000, consensusMs: 1_200, hasPulseDisk: false };

async function aloneAfterOutage(world: World, nodeId: number): Promise<void> {
  for (const node of world.nodes) node.powerOff();
  world.node(nodeId).powerOn();
  await world.runFor(40_000);
}

function force(world: World, more = {}): Promise<unknown> {
  const body = { off: ['node1', 'node2'], ...more };
  return Promise.all([
    controlOf(world.node(3)).changes.mutate({ path: '/v1/force-quorum', name: '', body }),
    world.runFor(25_000),
  ]);
}

/** Boots the node, and returns what its agent sends about archives. */
async function notifiedAfterBoot(world: World, node: SimNode): Promise<Notification[]> {
  node.powerOff();
  node.disk.incidents.clear();
  node.powerOn();
  await until(world, 'the agent runs', () => node.agent !== null);
  const { agent, clock } = node;
  const sent: Notification[] = [];
  const notifier = { send: (each: Notification) => void sent.push(each), test: async () => [] };
  if (agent !== null)
    new Notifications({
      agent,
      clock,
      notifier,
      input: () => inputOf(node),
      log: { error: () => undefined },
    }).start();
  await world.runFor(30_000);
  return sent.filter(({ event }) => event === 'log-replaced');
}

t.test('a change that a forced quorum loses is reported, also after a crash', async (t) => {
  const world = await clusterAtHome(1, 3, short);
  world.node(3).powerOff();
  await world.runFor(20_000);
  t.equal(await ask(world, add('vm:late'), 'node1'), 'done');
  await aloneAfterOutage(world, 3);
  t.match(controlOf(world.node(3)).forcedQuorumPlan().log, { resources: 3, writtenMs: Number });
  await force(world);
  t.equal(world.node(3).disk.incidents.size, 0, 'the forced node has lost nothing');
  const node = world.node(1);
  node.powerOn();
  await until(world, 'its log is replaced', () => node.disk.record?.snapshot.state.forcedIndex !== undefined);
  t.match(await notifiedAfterBoot(world, node), [{ node: 'node1', text: /vm:late.*--from archive-1/ }]);
  t.strictSame(await notifiedAfterBoot(world, node), [], 'the notification is not repeated');

  const store = { load: async () => [], append: async () => undefined, replace: async () => undefined };
  const book = new IncidentBook({ store, clock: node.clock, ownResets: () => [], log: { warn: () => undefined } });
  for (const incident of node.disk.incidents.values()) book.noteArchive(incident);
  t.match(book.unseen(9), [
    { kind: 'failure', outcome: /archive-1/, steps: [{ text: 'vm:late: only in the archive' }] },
  ]);
  book.acknowledge(null, { user: 'root', node: 'node1' });
  for (const incident of node.disk.incidents.values()) book.noteArchive(incident);
  t.strictSame(book.unseen(9), [], 'it stays acknowledged');
});

t.test('a foreign log is set aside only with an archive, and reported by the next agent', async (t) => {
  const world = await clusterAtHome(1, 3, short);
  const node = world.node(3);
  const { disk } = node;
  node.powerOff();
  disk.swap(
    world.state.electorate
      ? foreignRecord({ index: 500, hasId: true, wasForced: false }, world.state.electorate)
      : null,
  );
  disk.archives.push(replacedWith('diverged'));
  disk.notes.push({
    name: 'archive-1',
    atMs: 1,
    reason: 'diverged',
    loss: { count: 0, changes: [], digest: 0 },
    isSettled: true,
  });
  node.powerOn();
  await world.runFor(30_000);
  t.equal(statusOf(node).store.state, 'conflict');
  t.ok(disk.incidents.has('archive-1'), 'a diverged log has an incident even without a loss');
  await t.rejects(controlOf(world.node(1)).setAside(), { code: 'HF_CONFLICT' });
  disk.full = true;
  await Promise.all([t.rejects(controlOf(node).setAside(), { code: 'HF_STORE' }), world.runFor(1_000)]);
  disk.full = false;
  await world.runFor(30_000);
  disk.incidents.clear();
  const [name] = await Promise.all([controlOf(node).setAside(), world.runFor(30_000)]);
  t.strictSame(
    [...disk.incidents.values()].map(({ archive, loss }) => [archive, loss.changes.at(-1)]),
    [[name, 'vm:foreign: only in the archive']],
  );
  t.has(statusOf(node).store, { state: 'ok', clusterId: world.state.clusterId });
});

for (const state of ['empty', 'lost'] as const)
  t.test(`a store that is ${state} is shown as such, and forced only with the flag`, async (t) => {
    const world = await clusterAtHome(1, 3, short);
    const node = world.node(3);
    node.powerOff();
    if (state === 'lost') node.disk.lose();
    else node.disk.swap(null);
    await aloneAfterOutage(world, 3);
    t.match(renderStatus(statusOf(node), (_tone, text) => text, false).join('\n'), `\nstore ${state.toUpperCase()} (`);
    const { changes } = controlOf(node);
    const preview = (more = {}) =>
      changes.preview({ path: '/v1/force-quorum', name: '', body: { off: ['node1', 'node2'], ...more } });
    await t.rejects(preview(), { code: 'HF_CONFLICT', message: /--empty-store/ });
    await t.resolves(preview({ emptyStore: true }));
  });

t.test('a new cluster starts on one node with the flag', async (t) => {
  const world = newWorld({ seed: 1, nodes: 3, options: short });
  await world.runFor(1);
  await aloneAfterOutage(world, 3);
  t.equal(controlOf(world.node(3)).forcedQuorumPlan().log, null);
  await force(world, { emptyStore: true });
  t.equal(await ask(world, add('vm:a'), 'node3'), 'done');
});

t.test('a lone witness cannot force quorum', async (t) => {
  const world = new World({
    ...short,
    seed: 1,
    nodes: [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}`, isWitness: nodeId === 3 })),
  });
  await world.run(15_000);
  await aloneAfterOutage(world, 3);
  t.throws(() => controlOf(world.node(3)).forcedQuorumPlan(), { code: 'HF_CONFLICT', message: /witness/ });
});
