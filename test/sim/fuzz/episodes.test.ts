/** The faults from which episodes are made have the effect that they are named for. */

import t from 'tap';
import { protocolVersion } from '../../../src/core/versions.js';
import { FaultInjection } from '../../../src/sim/fault-injection.js';
import type { Fault } from '../../../src/sim/faults.js';
import { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';

/** vm:1 runs on node1. */
async function cluster(protocol = protocolVersion) {
  const nodes = [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}`, protocol }));
  const world = new World({ seed: 1, nodes });
  const injection = new FaultInjection(world, (node, command) => world.request(node.name, command).catch(() => 0));
  const after = async (whileMs: number, ...faults: Fault[]): Promise<void> => {
    for (const fault of faults) injection.inject(fault);
    await world.runFor(whileMs);
  };
  await after(4_000);
  await after(5_000, { kind: 'ask', node: 1, command: { ...add('vm:1'), nodeId: 1 } });
  return { world, after, places: () => world.where('vm:1').map(({ nodeId }) => nodeId) };
}

t.test('a fault that names a node which the cluster lacks does nothing', async (t) => {
  const { world, after } = await cluster();
  await after(1_000, { kind: 'power-off', nodes: [1, 9] }, { kind: 'vanish', on: 9, sid: 'vm:1' });
  t.ok(world.node(1).running.has('vm:1'));
});

t.test('a stopped agent exits, leaves its VM running without a watchdog, and is started again', async (t) => {
  const { world, after, places } = await cluster();
  const node = world.node(1);
  await after(4_000, { kind: 'stop-service', node: 1, restartMs: 5_000 });
  t.strictSame([node.agent, node.isWatchdogArmed, places()], [null, false, [1]]);
  await after(6_000);
  t.strictSame([node.isWatchdogArmed, world.violations], [true, []]);
});

t.test('a VM that was migrated by hand is adopted, and a second copy is stopped', async (t) => {
  const { world, after, places } = await cluster();
  await after(15_000, { kind: 'vanish', on: 2, sid: 'vm:1' });
  t.strictSame([places(), world.state.services['vm:1']?.nodeId, world.violations], [[2], 2, []]);
  await after(0, { kind: 'second-copy', on: 3, sid: 'vm:1' });
  t.strictSame(places(), [2, 3]);
  await after(5_000);
  t.strictSame([places(), world.resources.secondCopies.size], [[2], 0]);
});

t.test('the hour before an upgrade is finished passes at once', async (t) => {
  const { world, after } = await cluster(protocolVersion - 1);
  for (const node of [1, 2, 3]) await after(3_000, { kind: 'upgrade', node });
  t.equal(world.state.clusterVersion, protocolVersion - 1);
  await after(2_000, { kind: 'age', byMs: 3_600_000 });
  t.equal(world.state.clusterVersion, protocolVersion);
});

t.test('a trap waits for work that is long enough, and then throws once', async (t) => {
  const { world, after } = await cluster();
  const partsHit = () => [...(world.node(1).agent?.node.bugs.broken.keys() ?? [])];
  await after(2_000, { kind: 'bug', nodes: [1], bug: { part: 'lrm', reads: 1_000_000 } });
  t.strictSame(partsHit(), []);
  await after(2_000, { kind: 'bug', nodes: [1], bug: { part: 'lrm', reads: 5 } });
  t.strictSame([partsHit(), world.node(1).bugs.isEmpty, world.violations], [['lrm'], true, []]);
});

t.test('a watcher reports a read that changes the state, or has a gap in a sentence', async (t) => {
  for (const flaw of ['changed the cluster state', 'it answers']) {
    const { world, after } = await cluster();
    await after(1_000, { kind: 'watch', on: 2, whileMs: 0 });
    t.strictSame(world.violations, []);
    const { agent } = world.node(2);
    const [state, input] = [agent?.node.log.committed, agent?.managerInput()];
    if (agent === null || state === undefined || input == null) throw new Error('node2 has no agent');
    if (flaw === 'it answers') Object.assign(state.services['vm:1'] ?? {}, { reason: `node ${undefined}` });
    else
      agent.managerInput = () => {
        state.armedIndex++;
        return input;
      };
    await after(0, { kind: 'watch', on: 2, whileMs: 0 });
    t.match(world.violations, [{ rule: 'agent-failed', text: flaw }]);
  }
});
