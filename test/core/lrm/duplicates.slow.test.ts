/** A second copy of a started resource is found and stopped. A copy that runs on one node only is left alone. */

import t from 'tap';
import type { SimNode } from '../../../src/sim/world/node.js';
import type { OperationCall, ResourceFault } from '../../../src/sim/world/resource-faults.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { newWorld } from '../../fixtures/sim/simulated-cluster.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';

/** `sid` runs on node2. Neither node2 nor node3 leads, and followers skip most of each other's heartbeats. */
async function cluster(sid: string) {
  const lines: { readonly node: string; readonly level: string; readonly text: string }[] = [];
  const world = newWorld({ seed: 3, nodes: 3, options: { log: (line) => void lines.push(line) } });
  await world.run(5_000);
  await Promise.all([world.request('node1', { ...add(sid), nodeId: 2 }), world.runFor(10_000)]);
  if (placesOf(world, sid) !== 'node2') throw new Error(`${sid} does not run on node2`);
  lines.length = 0;
  const errors = (): string[] => lines.filter(({ level }) => level === 'error').map(({ text }) => text);
  return { world, owner: world.node(2), other: world.node(3), lines, errors };
}

function placesOf(world: World, sid: string): string {
  return world
    .where(sid)
    .map(({ name }) => name)
    .join(' ');
}

const rulesOf = (world: World): string[] => world.violations.map(({ rule }) => rule);
const warningsOf = (node: SimNode): string[] =>
  statusOf(node).warnings.flatMap(({ about, level, text }) =>
    about === 'services' && level === 'problem' ? text : [],
  );

function inject(world: World, sid: string, fault: (call: OperationCall) => ResourceFault | null): void {
  world.setBehaviour(sid, { fault });
}

t.test('a VM that is started manually on a second node is killed there at once', async (t) => {
  const { world, other, errors } = await cluster('vm:1');
  const { uid } = world.state.services['vm:1'] ?? {};
  other.setRunning('vm:1', true);
  // A clean shutdown takes a second or more.
  await world.runFor(500);
  t.equal(placesOf(world, 'vm:1'), 'node2');
  await world.runFor(120_000);
  t.match(errors(), [
    /is assigned to node2/,
    /is running both on node2 and on this node/,
    /was stopped: check its data/,
  ]);
  t.match(world.state.services['vm:1'], { state: 'started', nodeId: 2, uid });
  t.same(warningsOf(world.node(1)), []);
  t.notOk(other.isWatchdogArmed);
  t.same(rulesOf(world), ['runs-twice']);
});

t.test('a copy that no driver reports is found by the background probes', async (t) => {
  const { world, other } = await cluster('ocf:a');
  await world.runFor(100_000);
  other.setRunning('ocf:a', true);
  await world.runFor(70_000);
  t.equal(placesOf(world, 'ocf:a'), 'node2');
  t.same(rulesOf(world), ['runs-twice']);
});

t.test('a resource whose agent sees and stops it from every node is interrupted only once', async (t) => {
  const { world, owner, errors } = await cluster('ocf:a');
  let stops = 0;
  inject(world, 'ocf:a', ({ nodeId, operation }) => {
    if (nodeId !== 3) return null;
    if (operation === 'monitor') return owner.running.has('ocf:a') ? { kind: 'lie', outcome: 'running' } : null;
    stops++;
    owner.setRunning('ocf:a', false);
    return null;
  });
  await world.runFor(600_000);
  t.equal(stops, 1);
  t.equal(placesOf(world, 'ocf:a'), 'node2');
  t.equal(errors().filter((text) => text.includes('monitor only the local node')).length, 1);
});

t.test('a copy is found when the agent starts', async (t) => {
  const { world, other } = await cluster('ocf:a');
  other.killAgent();
  other.setRunning('ocf:a', true);
  await world.runFor(3_000);
  other.startAgent();
  await world.runFor(8_000);
  t.equal(placesOf(world, 'ocf:a'), 'node2');
  t.same(rulesOf(world), ['runs-twice']);
});

t.test('a copy that was started during a partition is stopped when that heals', async (t) => {
  const { world, other } = await cluster('vm:1');
  world.partition([[1, 2], [3]]);
  await world.runFor(10_000);
  other.setRunning('vm:1', true);
  await world.runFor(10_000);
  world.heal();
  await world.runFor(10_000);
  t.equal(placesOf(world, 'vm:1'), 'node2');
  t.same(rulesOf(world), ['runs-twice']);
});

t.test('a VM that was migrated manually is reported, and left running', async (t) => {
  const { world, owner, other } = await cluster('vm:1');
  // The driver of libvirt gives no verdict on a VM that has moved away.
  inject(world, 'vm:1', ({ nodeId, runs }) => (nodeId === 2 && !runs ? { kind: 'unbegun' } : null));
  owner.setRunning('vm:1', false);
  other.setRunning('vm:1', true);
  await world.runFor(200_000);
  t.equal(placesOf(world, 'vm:1'), 'node3');
  t.match(warningsOf(world.node(1)), [/^vm:1 runs on node3, but is assigned to node2, which has not confirmed/]);
  other.setRunning('vm:1', false);
  owner.setRunning('vm:1', true);
  await world.runFor(10_000);
  t.equal(placesOf(world, 'vm:1'), 'node2');
  t.same(warningsOf(world.node(1)), []);
  t.same(rulesOf(world), []);
});

t.test('a VM that is migrated back manually before its owner answers has not run twice', async (t) => {
  const { world, owner, other, errors } = await cluster('vm:1');
  world.setBehaviour('vm:1', { monitorMs: [1_000, 1_000] });
  owner.setRunning('vm:1', false);
  other.setRunning('vm:1', true);
  await world.runFor(1_500);
  other.setRunning('vm:1', false);
  owner.setRunning('vm:1', true);
  await world.runFor(20_000);
  t.equal(errors().length, 1, 'it was only found');
  t.same(rulesOf(world), []);
});

t.test('an owner whose copy is gone does not start another beside the one that was found', async (t) => {
  const { world, owner, other } = await cluster('vm:1');
  owner.setRunning('vm:1', false);
  other.setRunning('vm:1', true);
  await world.runFor(60_000);
  t.match(world.state.services['vm:1'], { state: 'started', nodeId: 3, running: true });
  t.ok(other.runningByHand.has('vm:1'), 'it was never stopped');
  t.same(warningsOf(world.node(1)), []);
  t.same(rulesOf(world), []);
});

t.test('a copy is reported, but not stopped, while its owner cannot monitor its own', async (t) => {
  const { world, other, errors } = await cluster('vm:1');
  inject(world, 'vm:1', ({ nodeId }) => (nodeId === 2 ? { kind: 'unbegun' } : null));
  other.setRunning('vm:1', true);
  await world.runFor(100_000);
  t.equal(placesOf(world, 'vm:1'), 'node2 node3');
  t.match(errors(), [/is assigned to node2/]);
  t.match(warningsOf(world.node(1)), [/has not confirmed/]);
  world.setBehaviour('vm:1', null);
  await world.runFor(10_000);
  t.equal(placesOf(world, 'vm:1'), 'node2');
  t.same(rulesOf(world), ['runs-twice']);
});

t.test('a stop that fails is retried, and stays reported', async (t) => {
  const { world, other, errors } = await cluster('vm:1');
  inject(world, 'vm:1', ({ operation }) => (operation === 'stop' ? { kind: 'fail', detail: 'it hangs' } : null));
  other.setRunning('vm:1', true);
  await world.runFor(100_000);
  t.match(warningsOf(world.node(1)), [/^the second copy of vm:1 on node3 has not stopped \(it hangs\)/]);
  t.equal(errors().length, 3, 'the retries are not logged');
  world.setBehaviour('vm:1', null);
  await world.runFor(10_000);
  t.equal(placesOf(world, 'vm:1'), 'node2');
  t.same(warningsOf(world.node(1)), []);
  t.same(rulesOf(world), ['runs-twice']);
});

t.test('a retry does not stop what has become the only copy', async (t) => {
  const { world, owner, other } = await cluster('vm:1');
  inject(world, 'vm:1', ({ operation }) => (operation === 'stop' ? { kind: 'fail' } : null));
  other.setRunning('vm:1', true);
  await world.runFor(1_000);
  owner.setRunning('vm:1', false);
  world.setBehaviour('vm:1', null);
  await world.runFor(60_000);
  t.ok(other.runningByHand.has('vm:1'));
  t.same(rulesOf(world), ['runs-twice']);
});

for (const fault of [
  { kind: 'lie', outcome: 'failed' },
  { kind: 'fail', permanent: true },
  { kind: 'fail' },
  { kind: 'unbegun' },
] as const) {
  t.test(`background probes are rare and silent, whatever they get: ${JSON.stringify(fault)}`, async (t) => {
    const { world, lines } = await cluster('ocf:a');
    const calls: string[] = [];
    inject(world, 'ocf:a', ({ nodeId, operation }) => {
      if (nodeId === 3) calls.push(operation);
      return nodeId === 3 ? fault : null;
    });
    await world.runFor(300_000);
    t.same(new Set(calls), new Set(['monitor']));
    t.ok(calls.length >= 4 && calls.length <= 5, `${calls.length} probes`);
    t.same(lines, []);
    t.equal(world.node(3).agent?.node.cluster?.lrm.present.size, 0, 'it still counts as stopped there');
    t.same(rulesOf(world), []);
  });
}

t.test('migrations and relocations do not look like a second copy', async (t) => {
  for (const sid of ['vm:1', 'ct:1']) {
    const { world, errors } = await cluster(sid);
    world.setBehaviour(sid, { monitorMs: [10, 4_000], migrateMs: [100, 1_000] });
    const reportChange = (): void => {
      for (const { agent } of world.nodes) agent?.dispatch({ type: 'changed', sid });
      world.after(300, reportChange);
    };
    reportChange();
    for (const nodeId of [3, 1, 2, 1, 3, 2]) {
      await Promise.all([
        world.request('node1', { type: 'resource-move', sid, nodeId, kind: 'migrate' }),
        world.runFor(30_000),
      ]);
      t.equal(placesOf(world, sid), `node${nodeId}`);
    }
    t.same(errors(), []);
    t.same(rulesOf(world), []);
  }
});

t.test('the checker allows the stop of a second copy, and of no other', async (t) => {
  const { world, owner, other } = await cluster('ocf:a');
  const stop = (): void => world.invariants.operates(other, 'stop', 'ocf:a', world.invariants.committedIndex);
  other.setRunning('ocf:a', true);
  stop();
  t.same(rulesOf(world), ['runs-twice']);
  for (const node of [owner, other]) node.setRunning('ocf:a', false);
  other.setRunning('ocf:a', true);
  stop();
  t.same(rulesOf(world), ['runs-twice', 'no-second-copy']);
});
