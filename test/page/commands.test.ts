/** The command that a dialog shows makes the same request as its button. */

import { execFileSync } from 'node:child_process';
import { Readable } from 'node:stream';
import t from 'tap';
import { createStatusServer } from '../../src/api/status-server.js';
import { terminal } from '../../src/cli/kit/question.js';
import type { Mutation } from '../../src/control/changes/table.js';
import { needOf, requestOf } from '../../src/page/requests.js';
import { commandsOf } from '../../src/page/text/commands.js';
import { FakeAgentControl } from '../fixtures/agent/fake-agent-control.js';
import { runHoldfast } from '../fixtures/agent/run-holdfast.js';
import { socketPathFor } from '../fixtures/socket-path.js';

const comment = `-it's "$(odd)" \\ Büro`;
const nodes = [
  { name: 'node1', priority: 2 },
  { name: 'node2', priority: 0 },
];
const name = 'ocf:web';
const resources = [name, 'vm:db'];
const type = 'node-affinity';
const mutations: readonly Mutation[] = [
  {
    path: '/v1/resources',
    name: '',
    body: { sid: name, agent: 'ocf:a:B', parameters: { ip: '::1 ::2' }, node: 'node1' },
  },
  { path: '/v1/resources', name: '', body: { sid: 'vm:db', source: 'node2', state: 'stopped', fix: true, group: 'g' } },
  { path: '/v1/resources/{sid}', name, body: { comment, failback: false, requires: ['vm:db'], unset: ['group'] } },
  { path: '/v1/resources/{sid}', name, body: { state: 'started', unset: [] } },
  { path: '/v1/resources/{sid}/stop', name, body: {} },
  { path: '/v1/resources/{sid}/stop', name, body: { timeoutS: 0 } },
  { path: '/v1/resources/{sid}/restart', name, body: {} },
  { path: '/v1/resources/{sid}/retry', name, body: {} },
  { path: '/v1/resources/{sid}/cancel', name, body: {} },
  { path: '/v1/resources/{sid}/migrate', name, body: { node: 'node2' } },
  { path: '/v1/resources/{sid}/relocate', name, body: { node: 'node2' } },
  { path: '/v1/nodes/{node}/maintenance', name: 'node2', body: { enabled: true } },
  { path: '/v1/nodes/{node}/maintenance', name: 'node2', body: { enabled: false } },
  { path: '/v1/groups', name: '', body: { name: 'g', nodes, restricted: true, nofailback: true, comment } },
  { path: '/v1/groups/{group}', name: 'g', body: { restricted: false, comment: '', unset: [] } },
  { path: '/v1/groups/{group}/remove', name: 'g', body: {} },
  { path: '/v1/rules', name: '', body: { id: 'r', type, affinity: 'positive', resources, nodes, strict: true } },
  { path: '/v1/rules/{rule}', name: 'r', body: { type, disabled: true, force: true, comment, unset: [] } },
  { path: '/v1/rules/{rule}/remove', name: 'r', body: {} },
  { path: '/v1/options', name: '', body: { autoRebalanceHoldS: 60, uselessNodes: 'all', overcommit: true } },
  {
    path: '/v1/cluster/reboot',
    name: '',
    body: { nodes: [], ifNeeded: true, allowRestart: 'all', stopUnmanaged: true },
  },
  {
    path: '/v1/cluster/reboot',
    name: '',
    body: { nodes: ['node2'], ifNeeded: false, allowRestart: [], stopUnmanaged: false },
  },
  { path: '/v1/cluster/reboot/pause', name: '', body: {} },
  { path: '/v1/cluster/reboot/resume', name: '', body: { skip: true } },
  { path: '/v1/cluster/reboot/cancel', name: '', body: {} },
  { path: '/v1/resources/{sid}/remove', name, body: { purge: true } },
];

/** Splits the line as a shell does. */
function argumentsOf(command: string): string[] {
  const script = `holdfast() { printf '%s\\0' "$@"; }; ${command}`;
  return execFileSync('sh', ['-c', script], { encoding: 'utf8' }).split('\0').slice(0, -1);
}

t.test('every change of the page', async (t) => {
  const socketPath = socketPathFor(t);
  const control = new FakeAgentControl();
  control.foretold = { ...control.foretold, digest: '0'.repeat(16) };
  const log = { warn: () => undefined, error: () => undefined };
  const server = createStatusServer({
    socketPath,
    control,
    clientCredentials: () => ({ pid: 1, uid: 0, gid: 0 }),
    log,
  });
  await server.listen();
  t.teardown(() => server.close());
  for (const mutation of mutations) {
    const [command = ''] = commandsOf([mutation]);
    control.mutations.length = 0;
    terminal.input = Object.assign(Readable.from(['y\n']), { isTTY: true });
    const { stderr } = await runHoldfast(['--socket', socketPath, ...argumentsOf(command)]);
    t.same(control.mutations, [mutation], `${command} ${stderr}`);
    t.equal(needOf('POST', requestOf(mutation).path), 'changing');
  }
});

t.test('several resources share a command, and no secret is shown', async (t) => {
  const migrate = (name: string): Mutation => ({ path: '/v1/resources/{sid}/migrate', name, body: { node: 'node2' } });
  t.same(commandsOf(resources.map(migrate)), ['holdfast migrate ocf:web vm:db node2']);
  const body = { parameters: { password: 'hunter2' }, probe: 'http://a:hunter2@192.0.2.1/', unset: [] };
  t.same(commandsOf([{ path: '/v1/resources/{sid}', name, body }]), [
    'holdfast set ocf:web --probe PROBE --from password=FILE',
  ]);
});

t.test('the page can neither fence nor read secrets', async (t) => {
  for (const path of ['nodes/node1/confirm-off', 'disarm', 'resources/a/../../disarm', 'fence-devices', 'options/x'])
    t.equal(needOf('POST', `/v1/${path}`), null, path);
  for (const path of ['configuration', 'resources', 'resources/vm%3A1/definition', 'fence-devices'])
    t.equal(needOf('GET', `/v1/${path}`), null, path);
});
