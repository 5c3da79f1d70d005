import t from 'tap';
import { planMaintenance } from '../../src/control/changes/maintenance.js';
import { planConfirmOff } from '../../src/control/changes/nodes.js';
import type { ChangeContext } from '../../src/control/changes/planned-change.js';
import { knownNode } from '../../src/control/known-nodes.js';
import { apply } from '../../src/core/state/apply/apply.js';
import { type ClusterState, type Command, emptyState } from '../../src/core/state/cluster-state.js';
import { add } from '../fixtures/core/add-resource.js';
import { nodeUp, serviceState } from '../fixtures/core/service-commands.js';

/** node3 was lost with a resource, and was then reinstalled. Corosync gives it the node id 4. */
function reinstalled(...later: readonly Command[]): ClusterState {
  const state = emptyState();
  const nodes = [1, 2, 4].map((nodeId) => ({ nodeId, name: nodeId === 4 ? 'node3' : `node${nodeId}`, votes: 1 }));
  let index = 0;
  const run = (command: Command): void => {
    const result = apply(state, command, ++index);
    if (!result.ok) throw new Error(result.message);
  };
  for (const nodeId of [1, 2, 3]) run(nodeUp(nodeId));
  run(add('vm:1'));
  run(serviceState(state, 'vm:1', 'started', 3));
  run({ type: 'node-state', nodeId: 3, state: 'fence' });
  run({ type: 'electorate', electorate: { nodes, expectedVotes: 3, version: 'new' } });
  later.forEach(run);
  return state;
}

const back: Command = { type: 'node-up', nodeId: 4, name: 'node3', bootId: 'b4', fenceBoundMs: 60_000 };
const contextOf = (state: ClusterState) =>
  ({ state, livesOutside: () => false, mayGoDown: () => ({ isSafe: true }) }) as unknown as ChangeContext;

t.test('a name means the node that has it now', async (t) => {
  const state = reinstalled(back);
  t.equal(knownNode(state, 'node3').nodeId, 4);
  t.match(await planMaintenance(contextOf(state), 'node3', true), {
    command: { nodeId: 4 },
    subject: 'node3',
  });
  t.match(knownNode(state, 'node id 3'), { nodeId: 3, name: 'node id 3' }, 'as status calls the former node');
  t.match(knownNode(state, 'node id 4'), { nodeId: 4, name: 'node3' });
  t.throws(() => knownNode(state, 'node5'), { code: 'HF_NOT_FOUND' });
});

t.test('a name never means the former node while the new one has not joined', async (t) => {
  t.throws(() => knownNode(reinstalled(), 'node3'), {
    code: 'HF_NOT_FOUND',
    message: "node3 has not joined the cluster yet: wait until 'holdfast status' shows it online",
  });
});

t.test('the former host can be confirmed to be off', async (t) => {
  const context = contextOf(reinstalled(back));
  t.throws(() => planConfirmOff(context, 'node3'), {
    code: 'HF_CONFLICT',
    message: "node3 is online, so it is not powered off: the previous host with that name is 'node id 3'",
  });
  const { command } = planConfirmOff(context, 'node id 3');
  t.match(command, { type: 'node-fenced', nodeId: 3 });
});
