/** The command line against an agent of an earlier release. */

import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, get } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import t, { type Test } from 'tap';
import { createStatusServer } from '../../../src/api/status-server.js';
import { packageVersion, versionHeader } from '../../../src/api/version.js';
import { AgentClient } from '../../../src/cli/kit/agent-client.js';
import { oldestVersion } from '../../../src/core/versions.js';
import { FakeAgentControl, healthyReport } from '../../fixtures/agent/fake-agent-control.js';
import { runHoldfast } from '../../fixtures/agent/run-holdfast.js';

const restart = /the running agent is older than this command, .*: restart it with 'systemctl restart holdfast'/;

async function socketFor(t: Test): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'holdfast-older-'));
  t.teardown(() => rm(directory, { recursive: true, force: true }));
  return join(directory, 'socket');
}

const routes = [{ method: 'POST', path: '/v1/resources/{sid}' }];

/** An agent that has only these answers, by request. It rejects every other change as it does one with an unknown field. */
async function agentOf(t: Test, version: string | null, bodies: Readonly<Record<string, object>> = {}) {
  const socket = await socketFor(t);
  const answers: typeof bodies = { 'GET /v1': { routes }, 'GET /v1/status': healthyReport, ...bodies };
  const server = createServer(async (request, response) => {
    const body = answers[`${request.method} ${request.url} ${await text(request)}`.trim()];
    const [status, code] = request.method === 'GET' ? [404, 'HF_NOT_FOUND'] : [400, 'HF_ARGUMENT'];
    response.writeHead(body === undefined ? status : 200, version === null ? {} : { [versionHeader]: version });
    response.end(JSON.stringify(body ?? { error: { code, message: 'that is unknown' } }));
  }).listen(socket);
  await once(server, 'listening');
  t.teardown(() => void server.close());
  return { socket, run: (line: string) => runHoldfast(['--socket', socket, ...line.split(' ')]) };
}

t.test('the status asks for a restart only if the new agent can take over', async (t) => {
  const adviceOf = async (version: string | null) =>
    (await new AgentClient((await agentOf(t, version)).socket).get('/v1/status')).warnings.at(-1)?.text;
  for (const version of [null, '0.4.0'])
    t.match(await adviceOf(version), /do not restart it before you have read holdfast-upgrade/);
  t.match(await adviceOf('0.5.0'), restart);
  for (const version of [packageVersion, '100.0.0']) t.equal(await adviceOf(version), undefined);
});

t.test('nor does it ask for one while the upgrade to that agent is unfinished', async (t) => {
  const unfinished = { ...healthyReport, versions: { ...healthyReport.versions, cluster: oldestVersion - 1 } };
  const { run } = await agentOf(t, '0.5.0', { 'GET /v1/status': unfinished });
  t.match((await run('status')).stdout, /not restart it before you have read holdfast-upgrade/);
});

t.test(
  'the status of an agent from before that has the same advice, although its warnings have no titles',
  async (t) => {
    const warnings = [{ code: 'store-failed', text: 'it fails', subjects: [], about: 'store', level: 'problem' }];
    const { run } = await agentOf(t, '0.4.0', {
      'GET /v1/status': { ...healthyReport, problems: undefined, warnings },
    });
    t.match((await run('status')).stdout, /not restart it before you have read holdfast-upgrade/);
  },
);

t.test('what an older agent lacks ends in one line that says to restart it', async (t) => {
  const { run } = await agentOf(t, '0.5.0');
  t.match(await run('incidents'), {
    exitCode: 3,
    stderr: new RegExp(`^holdfast: ${restart.source} \\[HF_CONFLICT\\]\n$`),
  });
  const stderr = new RegExp(`^holdfast: .*${restart.source} \\[HF_ARGUMENT\\]\n$`);
  t.match(await run('set vm:1 --public-params port'), { exitCode: 2, stderr });
});

t.test('an answer that the command cannot use is a bug only if the agent is not older', async (t) => {
  const bodies = { 'GET /v1/timing': {}, 'POST /v1/resources/vm%3A1 {"comment":"db"}': {} };
  const older = await agentOf(t, '0.5.0', bodies);
  t.match(await older.run('set vm:1 --comment db'), { exitCode: 4, stderr: restart });
  t.match(await older.run('timing'), { exitCode: 3, stderr: restart });
  const { run } = await agentOf(t, packageVersion, bodies);
  t.match(await run('timing'), { exitCode: 1, stderr: /HF_INTERNAL/ });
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
