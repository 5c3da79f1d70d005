import t from 'tap';
import type { OperationCall, ResourceFault } from '../../../src/sim/world/resource-faults.js';
import { clusterWithService } from '../../fixtures/sim/simulated-cluster.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';

/** vm:1 runs on node1. */
async function cluster() {
  const faults: Partial<Record<OperationCall['operation'], ResourceFault | null>> = {};
  const resources = () => ({ fault: ({ operation }: OperationCall) => faults[operation] ?? null });
  const { world } = await clusterWithService({ seed: 1, nodes: 3, options: { resources } }, 1);
  return {
    world,
    faults,
    seen: (nodeId = 3) => statusOf(world.node(nodeId)).services[0],
    stop: () =>
      Promise.all([
        world.request('node3', { type: 'resource-set', sid: 'vm:1', changes: { requested: 'stopped' }, unset: [] }),
        world.runFor(20_000),
      ]),
  };
}

t.test("a failover waits for the failed node's lock, says so on every node, and counts no failure", async (t) => {
  const { world, faults, seen } = await cluster();
  faults.start = { kind: 'locked' };
  world.node(1).powerOff();
  await world.runFor(300_000);
  for (const nodeId of [2, 3]) {
    t.match(seen(nodeId), { state: 'started', running: false, waitsFor: /locked/ });
    t.same([seen(nodeId)?.failedNodes, seen(nodeId)?.isUnknown], [[], undefined]);
  }
  const node = seen()?.node;
  faults.start = { kind: 'fail' };
  await world.runUntil(() => seen()?.waitsFor === undefined, world.nowMs + 20_000);
  faults.start = null;
  await world.runFor(20_000);
  t.has(seen(), { node, running: true, detail: null }, 'it still had its second attempt');
  t.same(world.violations, []);
});

t.test('a VM that waits for a lock can be stopped', async (t) => {
  const { world, faults, seen, stop } = await cluster();
  faults.start = { kind: 'locked' };
  world.node(1).powerOff();
  await world.runFor(100_000);
  await stop();
  t.has(seen(), { state: 'stopped', detail: null });
});

t.test('the status explains the wait after a kill', async (t) => {
  const { world, faults, seen, stop } = await cluster();
  faults.stop = { kind: 'killed', waitMs: 120_000 };
  await stop();
  t.match(seen(), { state: 'request_stop', waitsFor: /writes in flight/ });
  await world.runFor(120_000);
  t.has(seen(), { state: 'stopped', detail: null });
});
