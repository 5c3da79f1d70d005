/** The command line against the released agents. `answers.jsonl` has what their own status servers answered. */

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, get } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import t, { type Test } from 'tap';
import { createStatusServer } from '../../../src/api/status-server.js';
import { packageVersion, versionHeader } from '../../../src/api/version.js';
import { AgentClient } from '../../../src/cli/kit/agent-client.js';
import { isOlderVersion, readCompletions } from '../../../src/cli/kit/older-agent.js';
import { FakeAgentControl, healthyReport } from '../../fixtures/agent/fake-agent-control.js';
import { runHoldfast } from '../../fixtures/agent/run-holdfast.js';

const restart = /the running agent is older than this command, .*: restart it with 'systemctl restart holdfast'/;

/** An agent gives the same answer for every route that it lacks. */
const standIns: Readonly<Record<string, string>> = { 'GET /v1/access': 'GET /v1/fence-devices' };

const timeless = (request: string): string => request.replace(/since=\d+/, 'since');

async function socketFor(t: Test): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'holdfast-older-'));
  t.teardown(() => rm(directory, { recursive: true, force: true }));
  return join(directory, 'socket');
}

interface Variation {
  /** Answers by request, in place of the recorded ones. */
  readonly bodies?: Readonly<Record<string, object>>;
  readonly version?: string;
}

async function agentOf(t: Test, release: string, { bodies = {}, version }: Variation = {}) {
  const file = new URL(`../../../../test/fixtures/releases/${release}/answers.jsonl`, import.meta.url);
  const lines = readFileSync(file, 'utf8').trimEnd().split('\n');
  const answers: { request: string; status: number; body: unknown }[] = lines.map((line) => JSON.parse(line));
  const socket = await socketFor(t);
  const server = createServer(async (request, response) => {
    const asked = `${request.method} ${request.url} ${await text(request)}`.trim();
    const answer = answers.find((each) => timeless(each.request) === timeless(standIns[asked] ?? asked));
    if (answer === undefined) t.fail(`no answer of ${release} is recorded for ${asked}`);
    response.writeHead(answer?.status ?? 500, version === undefined ? {} : { [versionHeader]: version });
    response.end(JSON.stringify(bodies[asked] ?? answer?.body));
  }).listen(socket);
  await once(server, 'listening');
  t.teardown(() => void server.close());
  return { socket, run: (line: string) => runHoldfast(['--socket', socket, ...line.split(' ')]) };
}

const answered: Readonly<Record<string, RegExp>> = {
  status: /service vm:1 \(node1, started\)/,
  'status --verbose': /option max_workers=4/,
  'status vm:1': /running 1 of 1 resources/,
  decisions: /vm:1 was added/,
  'check vm:1': /vm:1 on node1: yes/,
  config: /^vm:1\n\tstate started\nvm:2/,
  'config vm:1': /^vm:1\n\tstate started\n$/,
  groupconfig: /^$/,
  'rules list': /^$/,
  options: /freeze-limit=600/,
  timing: /fence bound +15000 ms/,
  'explain vm:1': /It runs on node1/,
  why: /no reset/,
  'maintenance enable node1 --dry-run': /migrate vm:1 node1 -> node3/,
  'migrate vm:1 node2 --dry-run': /migrate vm:1 node1 -> node2/,
  'stop vm:1 --dry-run': /stop vm:1 node1/,
  'remove vm:1 --dry-run': /stop vm:1 node1/,
  'add vm:3 --dry-run': /start vm:3 node3/,
  'disarm freeze --dry-run': /node1 freeze/,
  'set vm:1 --comment db': /changed vm:1/,
};

/** What 380e5c8 lacks: a route, or a field of a request. */
const newRoutes = ['incidents', 'fence list', 'disk', 'balance --dry-run', 'stop vm:1 vm:2 --dry-run'];
const newFields = [
  'decisions --service vm:1',
  'check vm:1 --fix',
  'set vm:1 --on-stop-failure error --dry-run',
  'options isolated=keep --dry-run',
];

for (const release of ['380e5c8', '69f8d10b']) {
  t.test(`an agent of ${release} answers what it can`, async (t) => {
    const { run, socket } = await agentOf(t, release);
    for (const [line, expected] of Object.entries(answered)) {
      const { exitCode, stdout, stderr } = await run(line);
      t.match({ exitCode, stdout }, { exitCode: 0, stdout: expected }, line);
      t.notMatch(stdout + stderr, /undefined|NaN/, line);
    }
    t.match((await run('config vm:9')).stderr, /^holdfast: there is no resource vm:9: [^;]*\[HF_NOT_FOUND\]\n$/);
    const { warnings } = await new AgentClient(socket).get('/v1/status');
    t.match(warnings.at(-1), { about: 'agent', level: 'warning', text: restart }, 'status and doctor show this');
  });
}

t.test("a colon in a quoted error does not begin the remedy of an older agent's warning", async (t) => {
  const remedyOf = (text: string) => {
    const warnings = [{ code: 'unknown', subjects: [], about: 'store', level: 'problem', text } as const];
    return readCompletions['/v1/status']?.({ ...healthyReport, warnings }).warnings[0]?.remedy;
  };
  t.equal(remedyOf('the log cannot be stored (write: EIO): check the disk'), 'check the disk');
  t.equal(remedyOf('the log cannot be stored (write: EIO)'), undefined);
});

t.test('what an older agent lacks ends in one line that says to restart it', async (t) => {
  const { run } = await agentOf(t, '380e5c8');
  for (const line of [...newRoutes, 'retry vm:1', 'ui']) {
    const stderr = new RegExp(`^holdfast: ${restart.source} \\[HF_CONFLICT\\]\n$`);
    t.match(await run(line), { exitCode: 3, stderr }, line);
  }
  for (const line of newFields) {
    const stderr = new RegExp(`^holdfast: .*${restart.source} \\[HF_ARGUMENT\\]\n$`);
    t.match(await run(line), { exitCode: 2, stderr }, line);
  }
  t.match(await run('maintenance enable node3 --wait'), { exitCode: 1, stdout: restart });
  const later = await agentOf(t, '69f8d10b');
  for (const line of [...newRoutes, ...newFields]) t.equal((await later.run(line)).exitCode, 0, line);
});

t.test('what an older agent does not report is omitted, and not shown as empty or as a default', async (t) => {
  const { run } = await agentOf(t, '380e5c8');
  const jsonOf = async (line: string) => JSON.parse((await run(`--json ${line}`)).stdout);
  const status = await jsonOf('status');
  t.has(status, { pulseDisk: null, nodes: [{ name: 'node1', empty: null }] });
  t.same(
    [status.losses, status.lostSupplies, status.incidents, status.nodes[0].staying, status.options.retryErrors].filter(
      (value) => value !== undefined,
    ),
    [],
  );
  t.notOk('staying' in (await jsonOf('maintenance enable node1 --dry-run')));
  t.notOk('warnings' in (await jsonOf('check vm:1')));
  t.notMatch((await run('options')).stdout, /retry-errors/);
});

t.test('an answer that the command cannot use is a bug only if the agent is not older', async (t) => {
  const bodies = { 'GET /v1/timing': {}, 'POST /v1/resources/vm%3A1 {"comment":"db"}': {} };
  for (const version of [{}, { version: '0.0.9' }]) {
    const { run } = await agentOf(t, '69f8d10b', { bodies, ...version });
    t.match(await run('set vm:1 --comment db'), { exitCode: 4, stderr: restart });
    t.match(await run('timing'), { exitCode: 3, stderr: restart });
  }
  const { run } = await agentOf(t, '69f8d10b', { bodies, version: packageVersion });
  t.match(await run('timing'), { exitCode: 1, stderr: /HF_INTERNAL/ });
  t.notOk(isOlderVersion('100.0.0'));
});

t.test('the agent announces its version, even in an error', async (t) => {
  const socketPath = await socketFor(t);
  const server = createStatusServer({
    socketPath,
    control: new FakeAgentControl(),
    clientCredentials: () => ({ uid: 0, gid: 0, pid: process.pid }),
    log: { warn: () => undefined, error: () => undefined },
  });
  await server.listen();
  t.teardown(() => server.close());
  for (const path of ['/v1', '/v1/nothing']) {
    const [response] = await once(get({ socketPath, path, agent: false }), 'response');
    t.equal(response.resume().headers[versionHeader], packageVersion, path);
  }
});

t.test('a resource of an older agent is not ready while it awaits its probe', async (t) => {
  const detail = 'its health probe or start delay is pending';
  const services = healthyReport.services.map((each) => ({ ...each, detail }));
  t.match(readCompletions['/v1/status']?.({ ...healthyReport, services }).services, [{ isWarmingUp: true }]);
});
