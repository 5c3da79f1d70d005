/** The programs of a lab end with it or when they hang, and not because the host is slow. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { root } from '../../scripts/labs/command.js';
import { run } from '../../scripts/labs/host.js';
import { isAlive } from '../fixtures/host/live-process.js';
import { eventually } from '../fixtures/patience.js';

t.test('it returns the output, or the last complaint', async (t) => {
  t.equal(await run('printf', ['%s|', 'a b', '$HOME', '']), 'a b|$HOME||');
  await t.rejects(run('sh', ['-c', 'echo first >&2; echo last >&2; exit 3']), { message: 'sh -c failed: last' });
  await t.rejects(run('sh', ['-c', 'echo why >&2; kill -ABRT $$']), { message: 'sh -c failed: why' });
  await t.rejects(run('false'), { message: 'false failed: it ended with 1' });
});

t.test('a build runs for as long as any of its processes works', async (t) => {
  const idleMs = 1_000;
  const build = `setsid --wait bash -c 'while ((SECONDS < 4)); do :; done'; echo built`;
  t.equal(await run('sh', ['-c', build], { idleMs }), 'built\n');
  await t.rejects(run('sleep', ['600'], { idleMs }), { message: 'sleep 600 has done nothing for 1 s' });
});

t.test('a limit ends a program although it works', async (t) => {
  await t.rejects(run('sh', ['-c', 'while :; do :; done'], { limitMs: 100 }), { message: /took more than 0.1 s$/ });
});

t.test('the limit also holds for a child that keeps the output open, but a daemon stays', async (t) => {
  await t.rejects(run('sh', ['-c', 'sleep 600 & exit 1'], { limitMs: 100 }), { message: /took more than 0.1 s$/ });
  const pid = Number(await run('sh', ['-c', 'sleep 600 >/dev/null 2>&1 & echo $!']));
  t.ok(isAlive(pid));
  process.kill(pid);
});

t.test('a child that ignores SIGTERM does not outlive a lab that is killed', async (t) => {
  const file = join(t.testdir(), 'pid');
  const program = `(trap '' TERM; echo $BASHPID >"$0.new"; mv "$0.new" "$0"; exec sleep 600) & wait`;
  const script = `import { run } from '${root}dist/scripts/labs/host.js'; await run('bash', process.argv.slice(1));`;
  const lab = spawn(process.execPath, ['--input-type=module', '-e', script, '--', '-c', program, file]);
  await eventually('the program to start', () => existsSync(file));
  const pid = Number(readFileSync(file, 'utf8'));
  t.teardown(() => void (isAlive(pid) && process.kill(pid, 'SIGKILL')));
  lab.kill('SIGKILL');
  await once(lab, 'exit');
  await t.resolves(eventually('the child to end', () => !isAlive(pid)));
});
