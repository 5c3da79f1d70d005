import t from 'tap';
import { awakeOf } from '../../../src/core/lrm/lrm.js';
import { agendaOf } from '../../../src/core/manager/agenda.js';
import { Round } from '../../../src/core/manager/round.js';
import { managerInput } from '../../../src/core/node/manager-turn.js';
import { apply } from '../../../src/core/state/apply/apply.js';
import { type Command, copyState, emptyState } from '../../../src/core/state/cluster-state.js';
import { totalsOf } from '../../../src/core/state/settings-size.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { clusterWith, request } from '../../fixtures/sim/workloads.js';

/** Returns the resources that the manager and the leader's own LRM would visit now. */
function visited(world: World): string[] {
  const { agent, clock } = world.node(1);
  if (agent?.node.cluster == null) throw new Error('node1 has no agent');
  const { node } = agent;
  // No time passes after the last round, so the sweep adds nothing.
  const atMs = agent.node.cluster.manager.leader.agenda?.atMs ?? clock.bootMs();
  const agenda = agendaOf(new Round(managerInput(node, agent.node.cluster, atMs)));
  return [...new Set([...agenda, ...awakeOf(agent.node.cluster.lrm)].map(({ sid }) => sid))];
}

t.test('a change concerns the resource and its dependencies, and none of those at rest', async (t) => {
  const others = Array.from({ length: 30 }, (_, i) =>
    add(`vm:${i}`, { monitorIntervalS: 3_600, failback: i % 2 === 0 }),
  );
  const { world } = await clusterWith(others);
  t.same(visited(world), []);
  world.setBehaviour('vm:new', { startMs: [5_000, 5_000] });
  await request(world, add('vm:new', { requires: ['vm:7'] }));
  await world.runFor(1_000);
  t.same(visited(world), ['vm:7', 'vm:new']);
});

t.test('the totals that commands keep current are those of a recount', async (t) => {
  const state = emptyState();
  const commands: Command[] = [
    add('vm:1', { comment: 'first' }),
    add('vm:2', { requires: ['vm:1'] }),
    add('vm:2'),
    { type: 'resource-set', sid: 'vm:1', changes: { comment: 'a longer comment' }, unset: [] },
    { type: 'batch', parts: [add('vm:3', { comment: 'third' })] },
    { type: 'resource-remove', sid: 'vm:1', purge: true },
    { type: 'service-forget', sid: 'vm:1', expectUid: 1 },
  ];
  for (const [at, command] of commands.entries()) {
    apply(state, command, at + 1);
    t.same(totalsOf(state), totalsOf(copyState(state)), command.type);
  }
  t.equal(totalsOf(state).count, 2);
});
