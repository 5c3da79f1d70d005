/** `holdfast why`, with an agent and without one. */

import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { createStatusServer } from '../../../src/api/status-server.js';
import { HoldfastError } from '../../../src/core/errors.js';
import type { ResetReport } from '../../../src/resets/report.js';
import { FakeAgentControl } from '../../fixtures/agent/fake-agent-control.js';
import { type Ended, startProgram } from '../../fixtures/host/node-program.js';
import { noQuorum, selfFenced, wellNotes } from '../../fixtures/watchdog/reset-samples.js';

const binary = fileURLToPath(new URL('../../../bundle/bin/holdfast.js', import.meta.url));
const directory = mkdtempSync(join(tmpdir(), 'holdfast-why-'));
const socketPath = join(directory, 'holdfast.sock');
const control = new FakeAgentControl();
let uid = 0;
const server = createStatusServer({
  socketPath,
  control,
  clientCredentials: () => ({ pid: process.pid, uid, gid: uid }),
  log: { warn: () => undefined, error: () => undefined },
});
await server.listen();
t.teardown(async () => {
  await server.close();
  rmSync(directory, { recursive: true });
});

function why(args: readonly string[], socket: string | null = socketPath): Promise<Ended> {
  const named = socket === null ? {} : { HOLDFAST_SOCKET: socket };
  return startProgram(binary, ['why', ...args], { env: { PATH: process.env.PATH, ...named } }).ended;
}

const shutdown: ResetReport = {
  ...selfFenced,
  cause: 'shutdown',
  summary: 'the node was shut down or rebooted cleanly',
};
const none = { exitCode: 0, stdout: 'no reset of this node is known\n', stderr: '' };

t.test('no reset is known', async (t) => {
  t.match(await why([]), none);
  t.match(await why(['--all']), none);
  t.strictSame(JSON.parse((await why(['--json'])).stdout), { resets: [], problem: null, examining: false });
  t.match(await why(['--ack']), { exitCode: 0, stdout: 'there was nothing to acknowledge\n' });
});

t.test('the last reset with its evidence, and the history', async (t) => {
  control.knownResets = [selfFenced, shutdown];
  t.equal(
    (await why([])).stdout,
    `the node fenced itself because it had no quorum (not acknowledged: run 'holdfast why --ack')
  last seen alive at 2026-11-22 20:00:00 UTC, booted again at 2026-11-22 20:01:00 UTC
evidence:
  agent     it wrote something
last lines of the journal before the reset:
  2026-11-22 20:00:01 UTC cron: a line
`,
  );
  t.match((await why(['--all'])).stdout, /^2026-11-22 20:00:00 UTC {2}the node fenced .*\n2026.* cleanly\n$/);
  t.strictSame(JSON.parse((await why(['--json'])).stdout).resets, [selfFenced]);
  t.strictSame(JSON.parse((await why(['--all', '--json'])).stdout).resets, [selfFenced, shutdown]);
});

t.test('it waits while the agent examines the last reset', async (t) => {
  control.resetsExamining = 2;
  t.match(JSON.parse((await why(['--json'])).stdout), { examining: false });
});

t.test('a history that was lost', async (t) => {
  control.resetsProblem = 'earlier resets cannot be read: the file is damaged';
  t.match(await why([]), { exitCode: 0, stdout: /^the node fenced itself/ });
  const stderr = /^warning: earlier resets cannot be read: the file is damaged\n$/;
  t.match(await why(['--all']), { exitCode: 1, stdout: /the node fenced itself/, stderr });
  control.knownResets = [];
  t.match(await why([]), { exitCode: 1, stdout: /^it is unknown whether this node was reset/ });
  control.resetsProblem = null;
});

t.test('the socket comes from the configuration, unless another one is named', async (t) => {
  const config = join(directory, 'socket.toml');
  writeFileSync(config, `socket = "${socketPath}"\n`);
  t.match(await why(['--config', config], null), none);
  t.match(await why(['--config', config, '--ack'], null), { exitCode: 0 });
  writeFileSync(config, `socket = "${join(directory, 'nobody.sock')}"\n`);
  t.match(await why(['--config', config]), none, 'named in the environment');
  t.match(await why(['--config', config, '--socket', socketPath], null), none, 'named as an option');
  t.match(await why(['--config', join(directory, 'none.toml')], null), { exitCode: 1, stderr: /HF_CONFIG/ });
});

t.test('only privileged users can acknowledge resets and read the log', async (t) => {
  control.knownResets = [selfFenced, selfFenced];
  uid = 4_711;
  t.match(await why(['--ack']), { exitCode: 6, stderr: /only root and members of the admin group/ });
  t.match(JSON.parse((await why(['--json'])).stdout).resets, [{ cause: 'self-fenced', lastLines: [] }]);
  uid = 0;
  control.refusal = new HoldfastError('HF_STORE', 'the disk is full');
  t.match(await why(['--ack', '--json']), { exitCode: 1, stdout: /HF_STORE/ });
  control.refusal = null;
  t.match(await why(['--ack']), { exitCode: 0, stdout: 'acknowledged 2 resets\n' });
  t.match(await why([]), { stdout: /quorum \(acknowledged\)\n/ });
});

const onlyRoot = { skip: process.getuid?.() !== 0 && 'only root can read the files of the agent' };

t.test('without the agent its files are read, and left as they are', onlyRoot, async (t) => {
  const nobody = join(directory, 'nobody.sock');
  const resets = join(directory, 'resets');
  const config = join(directory, 'state.toml');
  writeFileSync(config, `stateDir = "${directory}"\n`);
  mkdirSync(resets);
  writeFileSync(join(resets, 'boot.json'), JSON.stringify({ ...wellNotes, trouble: noQuorum }));
  const { exitCode, stdout, stderr } = await why(['--config', config, '--json'], nobody);
  t.equal(exitCode, 0);
  t.match(stderr, /cannot reach holdfastd.*reading its files instead/s);
  t.match(JSON.parse(stdout), { resets: [{ cause: 'self-fenced', endedBootId: 'old' }], problem: null });
  t.match(await why(['--config', config, '--ack'], nobody), { exitCode: 5 }, 'only the agent can store that');
  writeFileSync(join(resets, 'history.json'), '{');
  t.match(await why(['--config', config], nobody), { exitCode: 0, stderr: /history.json is damaged/ });
  t.strictSame(readdirSync(resets), ['boot.json', 'history.json']);
});
