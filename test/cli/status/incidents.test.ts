import t from 'tap';
import { createStatusServer } from '../../../src/api/status-server.js';
import { plain } from '../../../src/cli/kit/output.js';
import { renderIncident, renderIncidents } from '../../../src/cli/status/incidents.js';
import { localTime } from '../../../src/host/os/local-time.js';
import type { Incident } from '../../../src/incidents/story.js';
import { FakeAgentControl } from '../../fixtures/agent/fake-agent-control.js';
import { runHoldfast } from '../../fixtures/agent/run-holdfast.js';
import { socketPathFor } from '../../fixtures/socket-path.js';

const began = Date.now() - 3_600_000;
const reset: Incident = {
  id: '23',
  kind: 'failure',
  beganMs: began,
  endedMs: began + 90_000,
  title: 'node2 was reset: it had no quorum',
  outcome: '17 resources were running again on node1 and node3 after 62 s',
  steps: [{ atMs: began, text: 'node2 was lost' }],
  node: 'node2',
  resources: ['vm:1'],
  change: null,
  by: null,
  acknowledged: null,
};
const change = (seconds: number, title = `vm:${seconds} was added`): Incident => ({
  ...reset,
  id: String(100 + seconds),
  kind: 'change',
  beganMs: began + 1_000 * seconds,
  title,
  outcome: null,
  change: 'resource-add',
  by: { user: 'alice as root', node: 'node1' },
});

t.test('a night in a few lines', async (t) => {
  const open = { ...reset, endedMs: null, outcome: null };
  const seen = { ...reset, acknowledged: { user: 'bob', node: 'node3', atMs: began } };
  t.strictSame(renderIncidents([reset, change(100, 'rule r was removed')], 0, plain), [
    `${localTime(began)}  node2 was reset: it had no quorum (incident 23)`,
    '    17 resources were running again on node1 and node3 after 62 s',
    `${localTime(began + 100_000)}  alice as root on node1: rule r was removed`,
    "one failure is not acknowledged: run 'holdfast incidents --ack'",
  ]);
  t.match(renderIncidents([open], 0, plain), [/./, '    ongoing', /./]);
  t.equal(renderIncidents([seen], 0, plain).length, 2, 'the hint is not repeated');
  t.strictSame(renderIncidents([], began, plain), [`nothing has happened since ${localTime(began)}`]);
  t.match(renderIncident(seen, plain), [/./, /./, /node2 was lost$/, /acknowledged by bob on node3, /]);
});

t.test('hundreds of changes by a script are one line', async (t) => {
  const all = Array.from({ length: 300 }, (_, i) => change(i));
  const removal = { ...change(150, 'rule r was removed'), change: 'rule-remove' };
  const lines = renderIncidents([...all.slice(0, 150), removal, ...all.slice(150)], 0, plain);
  t.match(lines, [/made 150 changes/, /lists them/, /: rule r was removed$/, /made 150 changes/, /lists them/]);
  t.match(renderIncidents([...all, reset], 0, plain), [
    /alice as root on node1 made 300 changes, from "vm:0 was added" to "vm:299 was added"$/,
    "    'holdfast decisions --user alice --limit 1000' lists them",
    /node2 was reset/,
    /17 resources/,
    /not acknowledged/,
  ]);
  t.equal(renderIncidents([change(0), change(59), change(200)], 0, plain).length, 3, 'a few are listed one by one');
});

t.test('the command', async (t) => {
  const control = new FakeAgentControl();
  const socketPath = socketPathFor(t);
  const server = createStatusServer({
    socketPath,
    control,
    clientCredentials: () => ({ pid: 0, uid: 0, gid: 0 }),
    log: { warn: () => undefined, error: () => undefined },
  });
  await server.listen();
  t.teardown(() => server.close());
  const run = (...args: readonly string[]) => runHoldfast(['--socket', socketPath, 'incidents', ...args]);
  t.match(await run(), { exitCode: 0, stdout: /^nothing has happened since / });
  control.knownIncidents = [reset, change(5)];
  t.match(await run(), { exitCode: 0, stdout: /node2 was reset.*alice/s });
  t.match(await run('23'), { exitCode: 0, stdout: /node2 was lost\n$/ });
  t.match(await run('99'), { exitCode: 1, stderr: /there is no incident 99/ });
  t.match(await run('--since', 'soon'), { exitCode: 2, stderr: /"soon" is not a time/ });
  t.strictSame(JSON.parse((await run('--json')).stdout), { incidents: [reset, change(5)] });
  t.match(await run('--ack'), { exitCode: 0, stdout: 'acknowledged 2 incidents\n' });
  t.equal(control.user, 'uid 0');
});
