/** The environment of a program, the description of its failure, and the guard against hung processes. */

import t from 'tap';
import { Attempts } from '../../../src/host/os/attempts.js';
import { type CommandRunner, hiddenTicks } from '../../../src/host/os/process.js';
import { RepeatedPrograms, runProgram, StillHanging } from '../../../src/host/os/programs.js';

const shell = (script: string, timeoutMs = 20_000) => ({ file: 'sh', args: ['-c', script], timeoutMs });

t.test("the system's directories are searched last, and only a user's program chooses its locale", async (t) => {
  const { PATH } = process.env;
  t.teardown(() => Object.assign(process.env, { PATH }));
  process.env.PATH = '/opt/own:/bin';
  t.equal((await runProgram(shell('echo $PATH $LC_ALL'))).stdout, '/opt/own:/bin:/usr/sbin:/usr/bin:/sbin C\n');
  t.equal(await new Attempts().run('probe', { ...shell('[ -z "$LC_ALL" ]'), environment: {} }), null);
});

t.test('each way to fail has its own words, and the end of a long message is kept', async (t) => {
  const failureOf = async (...call: Parameters<typeof shell>) => (await runProgram(shell(...call))).failure;
  t.equal(await failureOf('echo noise >&2'), null);
  t.equal(await failureOf('echo secret; exit 3'), 'exit status 3');
  t.match(await failureOf('seq 500 >&2; echo the cause >&2; exit 1'), /^exit status 1: .{480,} 500 the cause$/);
  t.equal(await failureOf('kill -9 $$'), 'killed by SIGKILL');
  t.equal(await failureOf('sleep 60', 100), 'no answer within 0.1 s');
  t.equal((await runProgram({ ...shell(''), file: 'no-such-program' })).failure, 'it cannot be run (ENOENT)');
});

t.test('no program is started for a subject whose last one still hangs', async (t) => {
  const survivors = [{ pid: process.pid, startTicks: hiddenTicks, text: 'pid 7 (dd, state D)' }];
  const hang: CommandRunner = async () => ({ kind: 'timeout', survivors, stdout: '', stderr: '', truncated: false });
  const programs = new RepeatedPrograms(hang);
  await programs.run('/srv/a', shell(''));
  await t.rejects(programs.run('/srv/a', shell('')), new StillHanging('pid 7 (dd, state D)'));
  t.match(await programs.run('/srv/b', shell('')), { kind: 'timeout' });
});
