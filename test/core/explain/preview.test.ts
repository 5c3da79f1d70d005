import t from 'tap';
import type { Preview } from '../../../src/core/explain/preview.js';
import type { NodeReport } from '../../../src/core/protocol/messages.js';
import type { Command } from '../../../src/core/state/cluster-state.js';
import { add } from '../../fixtures/core/add-resource.js';
import { fill, previewOf, start } from '../../fixtures/core/forecasts.js';
import { ManagerWorld, obliging } from '../../fixtures/core/manager-world.js';

const drain: Command = { type: 'node-maintenance', nodeId: 1, enabled: true };
const stop = (sid: string): Command => ({ type: 'resource-set', sid, changes: { requested: 'stopped' }, unset: [] });

function movesOf({ moves }: Preview): string[] {
  return moves.map(({ how, sid, to, isDelayed }) => [how, sid, to ?? [], isDelayed ? 'later' : []].flat().join(' '));
}

/** Two nodes, with these resources on the first. */
function cluster(...sids: readonly string[]): ManagerWorld {
  const world = new ManagerWorld(2);
  for (const sid of sids) start(world, sid, 1);
  fill(world, 1, 1);
  return world;
}

function report(world: ManagerWorld, nodeId: number, more: Partial<NodeReport>): void {
  const known = world.loads.get(nodeId);
  if (known !== undefined) world.loads.set(nodeId, { ...known, ...more });
}

t.test('a live migration interrupts nothing, and a relocation does', async (t) => {
  const preview = previewOf(cluster('vm:1', 'ct:2'), drain);
  t.same(movesOf(preview), ['relocate ct:2 node2', 'migrate vm:1 node2']);
  t.same(preview.interrupted, ['ct:2']);
});

t.test('a VM that its host refuses to migrate is announced as restarted', async (t) => {
  const world = cluster('vm:1');
  report(world, 1, { migrationRefusals: [{ sid: 'vm:1', reason: 'it has a snapshot', remedy: 'delete it' }] });
  const preview = previewOf(world, drain);
  t.same(movesOf(preview), ['relocate vm:1 node2 later']);
  t.same(preview.interrupted, ['vm:1']);
  t.same(preview.warnings, ['vm:1 is restarted on node2 after several attempts, because it has a snapshot: delete it']);

  const requested = previewOf(world, { type: 'resource-move', sid: 'vm:1', kind: 'migrate', nodeId: 2 });
  t.match(requested, { moves: { length: 0 }, warnings: [/^vm:1 stays where it is, because it has a snapshot/] });
});

t.test('what would happen anyway is not listed', async (t) => {
  const world = cluster('vm:1');
  world.answer = (resource) => (resource.sid === 'vm:1' ? obliging(resource) : null);
  world.run(add('vm:2'));
  const preview = previewOf(world, stop('vm:1'));
  t.same(movesOf(preview), ['stop vm:1']);
  t.same(Object.keys(preview.after), ['vm:1']);
});

t.test('a pending start whose node the change alters is listed as pending', async (t) => {
  const world = cluster();
  world.run(add('vm:2'));
  t.match(previewOf(world, drain).moves, [{ sid: 'vm:2', to: 'node2', how: 'start', isPending: true }]);
});

t.test('a resource is stopped together with its dependants, and all are interrupted', async (t) => {
  const world = cluster('ocf:db', 'ocf:app');
  world.run({ type: 'resource-set', sid: 'ocf:app', changes: { requires: ['ocf:db'] }, unset: [] });
  t.same([...(previewOf(world, stop('ocf:db')).interrupted ?? [])].sort(), ['ocf:app', 'ocf:db']);
});

t.test('the memory that a stop releases is counted, although no report has it yet', async (t) => {
  const world = new ManagerWorld(1);
  world.run({ type: 'cluster-version', version: 3 });
  fill(world, 0);
  start(world, 'ocf:db', 1, 10_240);
  fill(world, 11);
  world.run(add('vm:1', { memoryMiB: 8_192 }));
  world.settle();
  t.equal(world.service('vm:1').running, false);
  t.same(movesOf(previewOf(world, stop('ocf:db'))), ['stop ocf:db', 'start vm:1 node1 later']);
});

t.test('arming starts nothing that has kept running, and interrupts what was stopped meanwhile', async (t) => {
  const world = cluster('vm:1', 'vm:2');
  world.run({ type: 'disarm', mode: 'freeze' });
  for (const nodeId of [1, 2]) world.reports.set(nodeId, { mode: 'disarm' });
  world.settle();
  world.run(stop('vm:2'));
  const preview = previewOf(world, { type: 'arm' });
  t.match(movesOf(preview), ['adopt vm:1 node1']);
  t.same(preview.interrupted, ['vm:2']);
});

t.test('a preview leaves the cluster as it is', async (t) => {
  const world = cluster('vm:1', 'ct:2');
  const before = structuredClone(world.state);
  previewOf(world, drain);
  t.same(world.state, before);
});
