/** Programs that the addon starts must find what they would find after Node's spawn. */

import { subscribe } from 'node:diagnostics_channel';
import { closeSync, openSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { type ProcessRequest, runProcess } from '../../../src/host/os/process.js';
import { startProgram } from '../../../src/host/os/spawn.js';

const limits = { environment: { PATH: '/usr/bin:/bin' }, timeoutMs: 20_000, killGraceMs: 1_000, keepBytes: 4_096 };
const run = (file: string, args: readonly string[], more: Partial<ProcessRequest> = {}) =>
  runProcess({ file, args, ...limits, ...more });

let forks = 0;
subscribe('child_process', () => {
  forks += 1;
});

t.test('a program starts without a fork, and inherits no descriptor, signal setting or variable', async (t) => {
  const held = openSync('/dev/zero', 'r');
  t.teardown(() => closeSync(held));
  t.match(await run('sh', ['-c', 'ls /proc/$$/fd; :']), { kind: 'exit', status: 0, stdout: /^0\n1\n2\n$/ });
  const signals = await run('grep', ['^Sig[BI]', '/proc/self/status']);
  t.match(signals.stdout, /^SigBlk:\t0+\nSigIgn:\t0+\n$/);
  const environment = { Z: 'first', A: 'ä=b' };
  t.equal((await run('/usr/bin/env', [], { environment })).stdout, 'Z=first\nA=ä=b\n');
  t.equal((await run('pwd', [])).stdout, '/\n');
  const [pid, , , , group, session] = (await run('cat', ['/proc/self/stat'])).stdout.split(' ');
  t.same([group, session], [pid, pid]);
  t.equal(forks, 0);
});

t.test('input, output and the end of a program are reported', async (t) => {
  t.match(await run('cat', [], { input: 'text' }), { kind: 'exit', status: 0, stdout: /^text$/ });
  t.match(await run('cat', []), { kind: 'exit', status: 0, stdout: /^$/ });
  t.match(await run('true', [], { input: 'x'.repeat(2 ** 22) }), { kind: 'exit', status: 0 });
  t.match(await run('sh', ['-c', 'echo no >&2; exit 7']), { kind: 'exit', status: 7, stderr: /^no\n$/ });
  t.match(await run('sh', ['-c', 'kill -USR1 $$']), { kind: 'signal', signal: 'SIGUSR1' });
  t.match(await run('sleep', ['60'], { timeoutMs: 50 }), { kind: 'timeout', survivors: { length: 0 } });
});

t.test('output is read whenever it comes: beyond the buffer, late, or before a timeout', async (t) => {
  const large = await run('sh', ['-c', 'head -c 2000000 /dev/zero; echo end'], { keepBytes: 4 });
  t.match(large, { kind: 'exit', status: 0, stdout: /^end\n$/, truncated: true });
  t.match(await run('sh', ['-c', 'sleep 0.3; echo late']), { kind: 'exit', stdout: /^late\n$/ });
  t.match(await run('sh', ['-c', 'echo why; sleep 60'], { timeoutMs: 500 }), { kind: 'timeout', stdout: /^why\n$/ });
});

t.test('a stream is closed unread only if it is empty and has no writer', async (t) => {
  const open = async (script: string) => {
    const { stdout, stderr } = startProgram({ ...limits, file: 'sh', args: ['-c', script] }, 20_000);
    return (await Promise.all([stdout, stderr])).map((stream) => stream?.destroy() !== undefined);
  };
  t.same(await open(':'), [false, false]);
  t.same(await open('echo'), [true, false]);
  t.same(await open('exec >/dev/null; sleep 3 &'), [false, true]);
});

t.test('programs that end together are all reported, and leave no descriptor open', async (t) => {
  const before = readdirSync('/proc/self/fd').length;
  const statuses = Array.from({ length: 30 }, (_, status) => status);
  const ends = await Promise.all(statuses.map((status) => run('sh', ['-c', `exit ${status}`], { input: '' })));
  t.match(
    ends,
    statuses.map((status) => ({ kind: 'exit', status })),
  );
  await run('/does/not/exist', []);
  t.ok(readdirSync('/proc/self/fd').length <= before + 2, 'Node closes the streams of a failed spawn later');
});

t.test('what the addon cannot start is left to Node', async (t) => {
  const script = join(t.testdir(), 'script');
  writeFileSync(script, 'echo no interpreter', { mode: 0o755 });
  t.match(await run(script, []), { kind: 'exit', status: 0, stdout: 'no interpreter' });
  t.match(await run('does-not-exist', []), { kind: 'unstartable', code: 'ENOENT' });
  t.match(await run('/etc/passwd', []), { kind: 'unstartable', code: 'EACCES' });
  t.match(await run('echo', ['a\0b']), { kind: 'unstartable', code: 'ERR_INVALID_ARG_VALUE' });
});
