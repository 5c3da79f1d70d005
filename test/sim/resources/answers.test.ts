/** What an operator is told about a move agrees with what the planner does. */

import t from 'tap';
import { ClusterChanges } from '../../../src/control/changes/cluster-changes.js';
import { parseMutation } from '../../../src/control/changes/table.js';
import type { Command } from '../../../src/core/state/cluster-state.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { prefer, restrict } from '../../fixtures/core/placement-world.js';
import { clusterWith, detailOf, hostsOf, request } from '../../fixtures/sim/workloads.js';

const maintenance = (nodeId: number, enabled: boolean): Command => ({ type: 'node-maintenance', nodeId, enabled });

function preview(world: World, path: Parameters<typeof parseMutation>[0], name: string, body: object) {
  const { agent } = world.node(1);
  if (agent === null) throw new Error('node1 has no agent');
  return new ClusterChanges(agent, new Map()).preview(parseMutation(path, name, body));
}

t.test('a resource that breaks a strict rule for lack of memory says so, and so does the dry run', async (t) => {
  const large = (sid: string, nodeId: number): Command => ({ ...add(sid, { memoryMiB: 12_288 }), nodeId });
  const { world } = await clusterWith([large('vm:a', 1), large('vm:b', 3)], {}, 16);
  const rule = restrict('pin', ['vm:a'], 'node3');
  const why = /rule pin allows only node3, but it cannot move, because .*node3 has only 4 of the 12 GiB/;
  const { id, type, resources, nodes, strict } = rule;
  const dryRun = preview(world, '/v1/rules', '', { id, type, resources, nodes, strict });
  await world.runFor(1_000);
  t.match((await dryRun).warnings.join(), why);
  await request(world, { type: 'rule-set', rule, mode: 'add' });
  t.match(detailOf(world, 'vm:a'), why);
  t.equal(detailOf(world, 'vm:b'), null);
});

t.test('a resource without failback is not expected back after maintenance', async (t) => {
  const { world } = await clusterWith([{ ...add('vm:a', { failback: false }), nodeId: 2 }]);
  await request(world, maintenance(2, true));
  await world.runFor(20_000);
  t.match(world.state.services['vm:a'], { state: 'started', nodeId: 1, maintenanceNodeId: null });
});

t.test('a failback gives its rule as the reason', async (t) => {
  const { world } = await clusterWith([{ ...add('vm:a'), nodeId: 1 }]);
  await request(world, { type: 'rule-set', rule: prefer('home', ['vm:a'], 'node2'), mode: 'add' });
  await world.runFor(20_000);
  t.same([hostsOf(world, 'vm:a'), world.state.services['vm:a']?.reason], ['2', 'rule home prefers node2 to node1']);
});
