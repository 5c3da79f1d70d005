/** The status claims no more than is known, and tells each event once. */

import t from 'tap';
import { renderStatus } from '../../../src/cli/status/render.js';
import { problem } from '../../../src/core/problem.js';
import { healthyReport, type SketchedStatus, summedUp } from '../../fixtures/agent/fake-agent-control.js';

const textOf = (changes: Partial<SketchedStatus>): string =>
  renderStatus(summedUp({ ...healthyReport, ...changes }), (_tone, words) => words, false).join('\n');

t.test('a disarmed cluster does not know whether its resources run', async (t) => {
  const services = healthyReport.services
    .slice(0, 1)
    .map((service) => ({ ...service, state: 'freeze', requested: 'started' as const, running: false }));
  const disarm = { mode: 'freeze', phase: 'disarmed' } as const;
  t.match(textOf({ services, disarm }), /^NOT MONITORED: 1 resource, left as it was/m);
  t.notMatch(textOf({ services, disarm }), /NOT RUNNING|running 0/);
  t.match(textOf({ services }), /NOT RUNNING/, 'its node is rebooting');
  const nodes = healthyReport.nodes.map((node) => ({ ...node, state: 'fenced' as const }));
  t.match(textOf({ services, disarm, nodes }), /NOT RUNNING/, 'its node is known to be off');
});

t.test('a resource on an unreachable node is not said to have stopped', async (t) => {
  const nodes = healthyReport.nodes.map((node) => ({ ...node, state: 'unknown' as const }));
  t.match(textOf({ nodes }), /^UNKNOWN: \w+:\w+ \(node\d, started, /m);
  t.notMatch(textOf({ nodes }), /NOT RUNNING/);
  const running = healthyReport.services.filter((service) => service.running);
  const services = [...'abcdefghijklmno'].flatMap((end) => running.map((each) => ({ ...each, sid: each.sid + end })));
  t.match(textOf({ nodes, services }), /^UNKNOWN: \d+ more resources$/m);
});

t.test('a reset that has an incident is shown once', async (t) => {
  const reset = {
    code: 'unexpected-reset',
    subjects: [],
    about: 'resets',
    level: 'warning',
    incidentId: '25',
    ...problem('this node was reset'),
  } as const;
  const incidents = [{ id: '25', beganMs: 0, endedMs: 1, title: 'node1 was reset', outcome: null }];
  t.match(textOf({ warnings: [reset], incidents }).match(/was reset/g), { length: 1 });
  t.match(textOf({ warnings: [reset] }), /this node was reset/);
});
