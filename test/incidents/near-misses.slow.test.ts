/** What comes before a reset leaves one incident with a count on every node, and a metric. */

import t from 'tap';
import { metricsText } from '../../src/api/metrics.js';
import { FaultInjection } from '../../src/sim/fault-injection.js';
import { healthOf } from '../../src/status/health-check.js';
import { KeptIncidents } from '../fixtures/agent/kept-incidents.js';
import { add } from '../fixtures/core/add-resource.js';
import { newWorld } from '../fixtures/sim/simulated-cluster.js';
import { inputOf, statusOf } from '../fixtures/sim/simulated-status.js';
import { request } from '../fixtures/sim/workloads.js';

type Fault = Parameters<FaultInjection['inject']>[0];

/** vm:1 runs on node2. */
async function start() {
  const [first = new KeptIncidents(), ...others] = [1, 2, 3].map(() => new KeptIncidents());
  const nodes = [first, ...others].map(({ open }, at) => ({ nodeId: at + 1, name: `node${at + 1}`, incidents: open }));
  const world = newWorld({ seed: 1, nodes: 3, options: { nodes, fenceBoundMs: 60_000 } });
  await world.run(5_000);
  await request(world, { ...add('vm:1'), nodeId: 2 });
  await world.runFor(20_000);
  const injection = new FaultInjection(world, () => undefined);
  let writes = 0;
  return {
    world,
    async repeat(times: number, fault: Fault): Promise<void> {
      for (let time = 0; time < times; time++) {
        injection.inject(fault);
        const write = { type: 'resource-set', sid: 'vm:1', changes: { comment: `${writes++}` }, unset: [] } as const;
        await Promise.all([world.request(1, write).catch(() => undefined), world.runFor(120_000)]);
      }
    },
    failures: () => first.book.unseen(20).map(({ title, count }) => `${count}: ${title}`),
    health: () => healthOf({ ...inputOf(world.node(1)), incidents: first.book }),
    metrics: (nodeId: number) => metricsText(statusOf(world.node(nodeId))),
  };
}

const nearMisses: readonly (readonly [kind: string, Fault, RegExp])[] = [
  ['agent-restart', { kind: 'kill-agent', node: 2, restartMs: 2_000 }, /the agent on node2 has hung or crashed/],
  ['store-stall', { kind: 'disk-hangs', node: 2, whileMs: 18_000 }, /the disk of node2 took 1\d\.\d s/],
  ['lease', { kind: 'stall-agent', node: 2, whileMs: 30_000 }, /node2 was \d+\.\d s from self-fencing/],
];

for (const [kind, fault, title] of nearMisses)
  t.test(kind, async (t) => {
    const { world, repeat, failures, health, metrics } = await start();
    t.equal(health().status, 'ok');
    await repeat(4, fault);
    t.same(world.resets, []);
    t.match(
      failures().filter((each) => title.test(each)),
      { length: 1, 0: /^4: / },
      failures().join('; '),
    );
    t.match(metrics(2), new RegExp(`^holdfast_near_misses_total{kind="${kind}"} [1-4]$`, 'm'));
    t.match(health(), { status: 'warning', warnings: [{ code: 'incident-unacknowledged' }] });
  });

t.test('a watchdog that is petted late', async (t) => {
  const { repeat, failures } = await start();
  await repeat(1, { kind: 'stall-keeper', node: 2, whileMs: 2_500 });
  t.match(failures(), [/the watchdog of node2 was petted 2\.\d s late/]);
});

t.test('short absences count once they recur', async (t) => {
  const { repeat, failures, metrics } = await start();
  const absence = { kind: 'end-agent', node: 2, restartMs: 5_000 } as const;
  await repeat(2, absence);
  t.same(failures(), [], 'an agent that was stopped in order has not crashed');
  await repeat(2, absence);
  t.same(failures(), ['4: node2 was unreachable, but kept running']);
  t.match(metrics(1), /^holdfast_membership_changes_total 8$/m);
});

t.test('a hung store has its warning while it hangs', async (t) => {
  const { world, repeat } = await start();
  await repeat(1, { kind: 'disk-hangs', node: 2, whileMs: 600_000 });
  const { warnings } = statusOf(world.node(2));
  t.match(warnings.find(({ code }) => code === 'store-failed')?.text, /has not finished within (1|2) min/);
});

t.test('a host inherits nothing from the one that it replaces', async (t) => {
  const { world, repeat, failures } = await start();
  await repeat(1, { kind: 'power-off', nodes: [2] });
  t.equal(world.state.nodes[2]?.crashes, 1);
  await repeat(1, { kind: 'replace', node: 2 });
  await repeat(1, { kind: 'power-on', nodes: [2] });
  t.match(world.state.nodes[2], { state: 'online', crashes: undefined });
  t.same(failures(), ['1: node2 was lost, and was replaced by another host']);
});
