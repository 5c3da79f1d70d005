import t from 'tap';
import type { ServiceStatus } from '../../src/status/report.js';
import { isUnderWay, runningOf } from '../../src/status/running.js';
import { healthyReport } from '../fixtures/agent/fake-agent-control.js';

t.test('resources are counted if they should run, and as running only if that is known', async (t) => {
  const cases: readonly (readonly [Partial<ServiceStatus>, wanted: number, running: number])[] = [
    [{}, 1, 1],
    [{ requested: 'stopped' }, 0, 0],
    [{ requested: 'stopped', state: 'stopped', running: false }, 0, 0],
    [{ isRemoving: true }, 0, 0],
    [{ running: false }, 1, 0],
    [{ state: 'error', running: false }, 1, 0],
    [{ state: 'migrate', running: false, target: 'node2' }, 1, 1],
    [{ state: 'relocate', running: false, target: 'node2' }, 1, 0],
    // This node is unreachable.
    [{ node: 'node3' }, 1, 0],
  ];
  for (const [changes, wanted, running] of cases) {
    const services = healthyReport.services.map((service) => ({ ...service, ...changes }));
    const found = runningOf({ ...healthyReport, services });
    t.same([found.wanted, found.wanted - found.missing.length], [wanted, running], JSON.stringify(changes));
  }
});

t.test('nothing is missing in a cluster that was shut down, and its start is under way', async (t) => {
  const services = healthyReport.services.map((service) => ({ ...service, state: 'stopped' as const, running: false }));
  for (const shutdown of ['stopping', 'stopped'] as const)
    t.same(runningOf({ ...healthyReport, services, shutdown }), { wanted: 0, missing: [], unmonitored: 0 }, shutdown);
  const starting = { ...healthyReport, services, shutdown: 'starting' } as const;
  t.same(
    runningOf(starting).missing.map((service) => isUnderWay(service, starting)),
    [true],
  );
});
