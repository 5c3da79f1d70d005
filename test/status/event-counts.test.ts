import t from 'tap';
import type { World } from '../../src/sim/world/world.js';
import type { EventCounts } from '../../src/status/event-counts.js';
import { world } from '../fixtures/agent/fake-ports.js';
import { add } from '../fixtures/core/add-resource.js';
import { clusterWithService } from '../fixtures/sim/simulated-cluster.js';

function countsOf({ nodes }: World): readonly EventCounts[] {
  return nodes.flatMap(({ agent }) => agent?.counts ?? []);
}

t.test('one agent counts a failover, and those that catch up later do not', async (t) => {
  const { world, host, others } = await clusterWithService({ seed: 1, nodes: 5 });
  const away = others.find((node) => node !== world.leader());
  away?.killAgent();
  host.powerOff();
  await world.runUntil(() => world.where('vm:1').some((node) => node !== host), world.nowMs + 60_000);
  const sums = () => ({
    fences: countsOf(world).reduce((sum, { fences }) => sum + fences.takeover, 0),
    recoveries: countsOf(world).reduce((sum, { transitions }) => sum + transitions.recovery, 0),
  });
  t.strictSame(sums(), { fences: 1, recoveries: 1 });
  const commitIndex = away?.commitIndex ?? 0;
  away?.startAgent();
  host.powerOn();
  await world.runFor(20_000);
  t.ok((away?.commitIndex ?? 0) > commitIndex + 3, 'the agent that was away has carried out the old commands');
  t.equal(countsOf(world).length, 5);
  t.strictSame(sums(), { fences: 1, recoveries: 1 });
});

t.test('operations and their failures are counted on the node that runs them', async (t) => {
  const { agent, driver, settle } = world();
  await settle();
  const asked = agent.request(add('ocf:web'));
  await settle();
  await asked;
  const { operations, failures } = agent.counts;
  t.match(
    [operations, failures],
    [
      { start: 1, stop: 0 },
      { start: 0, monitor: 0 },
    ],
  );
  t.ok(operations.monitor > 0, 'probing for it before the start was not a failure');
  driver.running.delete('ocf:web');
  await settle(12_000);
  t.match([operations, failures], [{ start: 2 }, { start: 0, monitor: 1 }], 'it was found stopped, and started again');
  driver.startFailure = 'no such program';
  driver.running.delete('ocf:web');
  await settle(20_000);
  t.ok(failures.start > 0);
  t.equal(operations.start, 2 + failures.start);
});
