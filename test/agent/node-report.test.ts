import t from 'tap';
import { NodeReporter } from '../../src/agent/node-report.js';
import type { SharedStorage } from '../../src/core/protocol/messages.js';
import { clusterWith } from '../fixtures/sim/workloads.js';

t.test('shared storage is reported as soon as the first scan has found it', async (t) => {
  const { world } = await clusterWith([]);
  const { agent, clock, loads } = world.node(1);
  if (agent === null) throw new Error('node1 has no agent');
  let found: SharedStorage[] = [];
  const ports = { clock, loads, pulseDisk: null, sharedStorage: () => found, log: { warn: () => undefined } };
  const reporter = new NodeReporter(agent.node, ports, agent.checks, agent.supplies);
  t.strictSame(reporter.periodic()?.storage?.shared, []);
  t.equal(reporter.periodic(), null);
  found = [{ id: 'wwn-1', path: '/dev/disk/by-id/wwn-1', mayBeLocal: false, against: null }];
  t.match(reporter.periodic()?.storage?.shared, [{ id: 'wwn-1' }]);
  t.equal(reporter.periodic(), null, 'only once');
});
