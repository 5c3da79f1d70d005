/** Hosts that have run alone with Debian's sample corosync.conf, each as node 1, become one cluster. */

import t from 'tap';
import { isBlank, openLog } from '../../../src/core/log/log.js';
import { dropSolitaryLog } from '../../../src/core/log/solitary.js';
import type { DurableRecord } from '../../../src/core/protocol/durable-record.js';
import type { Command } from '../../../src/core/state/cluster-state.js';
import { add } from '../../fixtures/core/add-resource.js';
import { ask } from '../../fixtures/sim/cluster-with-devices.js';
import { newWorld } from '../../fixtures/sim/simulated-cluster.js';

const three = { nodes: [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}`, votes: 1 })), expectedVotes: 3 };

async function recordAlone(...commands: Command[]): Promise<DurableRecord> {
  const world = newWorld({ seed: 1, nodes: 1 });
  await world.run(10_000);
  for (const command of commands) await ask(world, command);
  const record = world.node(1).agent?.node.log.record;
  if (record === undefined) throw new Error('node1 has no agent');
  return record;
}

t.test('an empty log is dropped on every node, but not while the host stays alone', async (t) => {
  const record = await recordAlone();
  for (const selfId of [1, 2]) {
    const log = openLog(record);
    t.notOk(dropSolitaryLog(log, { nodes: three.nodes.slice(0, 1), expectedVotes: 1 }, 1, 'machine1.boot1'));
    t.notOk(isBlank(log.record));
    t.ok(dropSolitaryLog(log, three, selfId, 'machine1.boot1'));
    t.same([isBlank(log.record), log.committed.nodes, log.electorate], [true, {}, null]);
  }
});

t.test('a configuration is kept by the node that had it, and is never mixed into another cluster', async (t) => {
  const withOption = await recordAlone({ type: 'options-set', changes: { maxWorkers: 9 } });
  t.notOk(dropSolitaryLog(openLog(withOption), three, 1, 'machine1.boot1'));
  const withResource = await recordAlone(add('ocf:web'));
  t.notOk(dropSolitaryLog(openLog(withResource), three, 1, 'machine1.boot1'));
  t.notOk(dropSolitaryLog(openLog(withResource), three, 2, 'machine2.boot1'), 'a new node has fetched it');
  t.throws(() => dropSolitaryLog(openLog(withResource), three, 2, 'machine1.boot2'), { code: 'HF_STORE' });
});

t.test('the new cluster has all its votes at once', async (t) => {
  const world = newWorld({ seed: 1, nodes: 3, options: { initial: await recordAlone() } });
  await world.run(10_000);
  for (const { agent } of world.nodes) {
    const { nodes, former } = agent?.node.log.committed.electorate ?? {};
    t.same([nodes?.length, former ?? null], [3, null]);
  }
});
