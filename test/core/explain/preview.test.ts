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
  t.same(preview.warnings, [
    'vm:1 will be restarted on another node once its migration has failed, because it has a snapshot: delete it',
  ]);

  const requested = previewOf(world, { type: 'resource-move', sid: 'vm:1', kind: 'migrate', nodeId: 2 });
  t.match(requested, { moves: { length: 0 }, warnings: [/^vm:1 stays where it is, because it has a snapshot/] });
});

t.test('a node that cannot take the running VM is the last resort', async (t) => {
  const obstacles = [{ sid: 'vm:1', text: 'its CPU is too old', prevents: false, concerns: 'migration' } as const];
  const three = new ManagerWorld(3);
  start(three, 'vm:1', 1);
  fill(three, 1, 1);
  report(three, 2, { obstacles });
  t.same(movesOf(previewOf(three, drain)), ['migrate vm:1 node3']);
  const two = cluster('vm:1');
  report(two, 2, { obstacles });
  t.match(previewOf(two, drain), { interrupted: ['vm:1'], warnings: [/node2 reports that its CPU is too old/] });
});

t.test('so is one without an address in the migration network', async (t) => {
  const [world, network] = [new ManagerWorld(3), '10.1.0.0/24'];
  start(world, 'vm:1', 1);
  fill(world, 1, 1);
  report(world, 2, { migration: { network, address: null } });
  t.same(movesOf(previewOf(world, drain)), ['migrate vm:1 node2'], 'until the option is set');
  const choose: Command = { type: 'options-set', changes: { migrationNetwork: network } };
  t.same(movesOf(previewOf(world, choose, drain)), ['migrate vm:1 node3']);
});

t.test('so is one that has refused to start it', async (t) => {
  const obstacles = [{ sid: 'ct:1', text: 'its last start has failed', prevents: false, concerns: 'refusal' } as const];
  const three = new ManagerWorld(3);
  start(three, 'ct:1', 1);
  fill(three, 1, 1);
  report(three, 2, { obstacles });
  t.same(movesOf(previewOf(three, drain)), ['relocate ct:1 node3']);
  const two = cluster('ct:1');
  report(two, 2, { obstacles });
  t.same(previewOf(two, drain).interrupted, ['ct:1']);
});

t.test('a migration that has failed is expected to fail again for that target only', async (t) => {
  const world = cluster('vm:1');
  const movesAfter = (targets: readonly string[]): string[] => {
    report(world, 1, { migrationRefusals: [{ sid: 'vm:1', reason: 'it has failed', targets }] });
    return movesOf(previewOf(world, drain));
  };
  t.same([movesAfter(['node2']), movesAfter(['node3'])], [['relocate vm:1 node2 later'], ['migrate vm:1 node2']]);
});

t.test('no failback is begun that is predicted to fail', async (t) => {
  const world = cluster('vm:1');
  const nodes = [{ name: 'node2', priority: 1 }];
  const prefer: Command[] = [
    { type: 'group-set', mode: 'add', group: { name: 'g', nodes, restricted: false, nofailback: false, comment: '' } },
    { type: 'resource-set', sid: 'vm:1', changes: { group: 'g' }, unset: [] },
  ];
  t.same(movesOf(previewOf(world, ...prefer)), ['migrate vm:1 node2']);
  report(world, 1, { migrationRefusals: [{ sid: 'vm:1', reason: 'it uses a host device' }] });
  const { moves, warnings } = previewOf(world, ...prefer);
  t.same([moves, warnings], [[], ['vm:1 stays where it is, because it uses a host device']]);
  report(world, 1, { migrationRefusals: [] });
  report(world, 2, { obstacles: [{ sid: 'vm:1', text: 'its CPU is old', prevents: false, concerns: 'migration' }] });
  t.same(previewOf(world, ...prefer).warnings, ['vm:1 stays where it is, because node2 reports that its CPU is old']);
  t.same(previewOf(world, stop('vm:1')).warnings, []);
});

t.test('a preview names the medium that a VM would lose, and the backup that it waits for', async (t) => {
  const world = cluster('vm:1', 'vm:2');
  report(world, 1, { migrationBlockers: [{ sid: 'vm:2', reason: 'a backup of it is running' }] });
  report(world, 2, { obstacles: [{ sid: 'vm:1', text: 'a.iso is missing', prevents: false, concerns: 'start' }] });
  const { warnings, staying } = previewOf(world, drain);
  t.same(warnings, ['vm:1 on node2: a.iso is missing']);
  t.same(staying, [{ sid: 'vm:2', node: 'node1', reason: 'a backup of it is running' }]);
  const requested = previewOf(world, { type: 'resource-move', sid: 'vm:2', kind: 'migrate', nodeId: 2 });
  t.same(requested.warnings, ['vm:2 cannot leave yet, because a backup of it is running']);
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
  t.same(movesOf(preview), ['stop vm:2', 'adopt vm:1 node1']);
  t.same(preview.interrupted, ['vm:2']);
});

t.test('a preview leaves the cluster as it is', async (t) => {
  const world = cluster('vm:1', 'ct:2');
  const before = structuredClone(world.state);
  previewOf(world, drain);
  t.same(world.state, before);
});
