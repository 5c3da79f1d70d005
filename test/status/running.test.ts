import t from 'tap';
import type { ServiceStatus } from '../../src/status/report.js';
import { runningOf } from '../../src/status/running.js';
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
