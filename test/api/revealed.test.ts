import t from 'tap';
import { revealed, revealedIncident } from '../../src/api/revealed.js';
import { FakeAgentControl } from '../fixtures/agent/fake-agent-control.js';

t.test('parameter values are restored in a message', async (t) => {
  const parameters = { device: '192.0.2.1:/data', options: 'user=web,password=$&secret', script: 'x '.repeat(200) };
  const probe = 'command:/bin/check --all';
  const cases: readonly (readonly [string, string])[] = [
    ['no [(device)], but (other)', 'no [192.0.2.1:/data], but (other)'],
    ['bad (options)', 'bad (options); options is "user=web,password=$&secret"'],
    ['failed: (script)', 'failed: (script)'],
    ['its probe command:/bin/check failed: no (argument)', 'its probe command:/bin/check --all failed: no --all'],
  ];
  for (const [hidden, full] of cases) t.equal(revealed(hidden, { parameters, probe }), full);
});

t.test('an incident gets the values of the resource that it mentions', async (t) => {
  const control = new FakeAgentControl();
  for (const sid of ['ocf:db', 'ocf:db2']) {
    await control.mutate({
      path: '/v1/resources',
      name: '',
      body: { sid, parameters: { password: `that of ${sid.slice(4)}` } },
    });
  }
  const incident = {
    ...{
      id: '1',
      kind: 'failure' as const,
      beganMs: 0,
      endedMs: null,
      title: 'ocf:db2 failed: no (password)',
      outcome: null,
    },
    ...{ steps: [], node: null, resources: ['ocf:db', 'ocf:db2'], change: null, by: null, acknowledged: null },
  };
  t.equal(revealedIncident(incident, control).title, 'ocf:db2 failed: no (password); password is "that of db2"');
});
