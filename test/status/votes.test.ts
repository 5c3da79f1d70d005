/** The votes in the status, and a node that has none, in simulated clusters. */

import t from 'tap';
import { countedVotes } from '../../src/status/votes.js';
import { clusterWithService } from '../fixtures/sim/simulated-cluster.js';

t.test('without quorum, the status shows the votes that are missing', async (t) => {
  const { world } = await clusterWithService({ seed: 1, nodes: 3 });
  const counted = () => {
    const node = world.node(1).agent?.node;
    return node && countedVotes(node);
  };
  world.networkOff(3);
  await world.runFor(10_000);
  t.strictSame(counted(), { votes: 2, expectedVotes: 3, quorumVotes: 2 });
  world.configure({ nodes: [...world.nodeList([1, 2, 3]), { nodeId: 4, name: 'node4', votes: 1 }] });
  await world.runFor(5_000);
  t.strictSame(counted(), { votes: 2, expectedVotes: 4, quorumVotes: 3 });
});

t.test('a node that is listed without a vote delays no failover', async (t) => {
  for (const afterMs of [0, 20_000, 150_000]) {
    const { world, host } = await clusterWithService({ seed: 1, nodes: 3 });
    world.configure({ nodes: [...world.nodeList([1, 2, 3]), { nodeId: 4, name: 'node4', votes: 0 }] });
    await world.runFor(afterMs);
    world.networkOff(host.nodeId);
    await world.runFor(90_000);
    const { state, nodeId } = world.state.services['vm:1'] ?? {};
    t.strictSame([state, nodeId === host.nodeId, world.violations], ['started', false, []]);
  }
});
