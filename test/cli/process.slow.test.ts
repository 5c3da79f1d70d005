/** The parts of the program that need their own process: signals, closed pipes, and exit codes as a shell sees them. */

import { spawn } from 'node:child_process';
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { createStatusServer } from '../../src/api/status-server.js';
import type { AgentEvent } from '../../src/status/report.js';
import { FakeAgentControl } from '../fixtures/agent/fake-agent-control.js';
import { type Ended, type Running, startProgram } from '../fixtures/host/node-program.js';

const binary = fileURLToPath(new URL('../../bundle/bin/holdfast.js', import.meta.url));
const directory = mkdtempSync(join(tmpdir(), 'holdfast-process-'));
const socketPath = join(directory, 'holdfast.sock');
const env = { PATH: process.env.PATH, HOLDFAST_SOCKET: socketPath };
const control = new FakeAgentControl();
const server = createStatusServer({
  socketPath,
  control,
  clientCredentials: () => ({ pid: process.pid, uid: 0, gid: 0 }),
  log: { warn: () => undefined, error: () => undefined },
});
await server.listen();

t.teardown(async () => {
  await server.close();
  rmSync(directory, { recursive: true });
});

function start(args: readonly string[], program = binary): Running {
  return startProgram(program, args, { env });
}

/** Resolves once `condition` holds; tap's own timeout is the limit. */
async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await sleep(10);
}

const event: AgentEvent = {
  number: 1,
  type: 'node',
  level: 'info',
  bootMs: 1,
  wallMs: 1_700_000_000_123,
  text: 'node2 is gone',
  detail: {},
};

t.test('the process exits with the exit code of the command, under both of its names', async (t) => {
  t.match(await start(['status']).ended, { exitCode: 0, stdout: /^quorum OK/, stderr: '' });
  const manager = join(directory, 'ha-manager');
  symlinkSync(binary, manager);
  t.match(await start(['statsu'], manager).ended, { exitCode: 2, stderr: /^ha-manager: unknown command/ });
});

t.test('a signal during a change leaves its outcome unknown', async (t) => {
  control.stuck = true;
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    const before = control.mutations.length;
    const { child, ended } = start(['remove', 'ocf:x']);
    await until(() => control.mutations.length > before);
    child.kill(signal);
    t.match(await ended, { exitCode: 4, stderr: /interrupted: the change may or may not have been made/ }, signal);
  }
  control.stuck = false;
});

t.test('other users do not see the parameters of a resource in the process list', async (t) => {
  control.stuck = true;
  const before = control.mutations.length;
  const { child, ended } = start(['add', 'ocf:db', '--agent', 'ocf:test:db', 'password=secret']);
  await until(() => control.mutations.length > before);
  t.match(control.mutations.at(-1), { body: { parameters: { password: 'secret' } } });
  t.equal(readFileSync(`/proc/${child.pid}/cmdline`, 'utf8').replaceAll('\0', ''), 'holdfast');
  child.kill('SIGINT');
  await ended;
  control.stuck = false;
});

t.test('watch prints events until Ctrl-C', async (t) => {
  for (const [args, line] of [
    [['watch'], /^20\d\d-\d\d-\d\d \d\d:\d\d:\d\d \S+ node {5}node2 is gone\n$/],
    [['watch', '--json'], `${JSON.stringify(event)}\n`],
  ] as const) {
    const { child, ended } = start(args);
    await until(() => control.listeners === 1);
    const shown = new Promise((resolve) => child.stdout?.once('data', resolve));
    control.emit(event);
    await shown;
    child.kill('SIGINT');
    t.match(await ended, { exitCode: 0, stdout: line, stderr: '' }, args.join(' '));
    await until(() => control.listeners === 0);
  }
});

t.test('watch exits without an error when its reader does', async (t) => {
  const { child, ended } = start(['watch']);
  await until(() => control.listeners === 1);
  child.stdout?.destroy();
  const ticker = setInterval(() => control.emit(event), 20);
  t.match(await ended, { exitCode: 0, stderr: '' });
  clearInterval(ticker);
});

/** Runs a command whose standard output is closed. */
function runUnread(args: readonly string[]): Promise<Ended> {
  const { child, ended } = start(args);
  child.stdout?.destroy();
  return ended;
}

t.test('a closed standard output is not a failure, and does not interrupt an import', async (t) => {
  t.match(await runUnread(['statsu', '--json']), { exitCode: 2, stderr: '' }, 'another error remains one');
  const files = join(directory, 'unread');
  mkdirSync(files);
  writeFileSync(join(files, 'groups.cfg'), 'group: unread\n\tnodes n1\n\ngroup: bad\n\tbogus 1\n');
  t.match(await runUnread(['import', files, '--partial']), { exitCode: 0, stderr: '' });
  t.match(control.mutations.at(-1), { path: '/v1/groups', name: '', body: { name: 'unread' } });
});

t.test('output that cannot be written is an error', async (t) => {
  const full = openSync('/dev/full', 'w');
  for (const [args, exitCode, message] of [
    [['status'], 1, /^holdfast: cannot write the output \(ENOSPC\): .* \[HF_OUTPUT\]\n$/],
    [['--help'], 1, /^holdfast: cannot write the output \(ENOSPC\)/],
    [['statsu', '--json'], 2, /^holdfast: unknown command 'statsu'/],
  ] as const) {
    const child = spawn(process.execPath, [binary, ...args], { env, stdio: ['ignore', full, 'pipe'] });
    let stderr = '';
    child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      stderr += text;
    });
    t.equal(await new Promise((resolve) => child.once('close', resolve)), exitCode);
    t.match(stderr, message);
  }
  closeSync(full);
});

t.test('an explicitly named configuration file must exist', async (t) => {
  const config = join(directory, 'none.toml');
  const missing = /the configuration file .*none\.toml/;
  t.match(await start(['watchdog', 'list', '--config', config]).ended, { exitCode: 1, stderr: missing });
  const daemon = fileURLToPath(new URL('../../bundle/bin/holdfastd.js', import.meta.url));
  t.match(await start(['--config', config], daemon).ended, { exitCode: 78, stderr: missing });
  t.match(await start(['--config'], daemon).ended, { exitCode: 78, stderr: /--config .*argument missing/ });
});
