/** Running the Perl helper, with a shell script in its place. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, existsSync, readdirSync } from 'node:fs';
import t, { type Test } from 'tap';
import { runChild } from '../../../src/host/os/process.js';
import { Helper } from '../../../src/proxmox/drivers/helper.js';
import { directory } from '../../fixtures/proxmox/pve-directory.js';

const longMs = 20_000;

/** The script gets the operation, the sid and FILE, and runs in the test's directory. */
function helperThat(t: Test, script: string) {
  const tree = directory(t);
  const program = tree.path('program');
  tree.write('program', `#!/bin/sh\ncd ${tree.root}\n${script}\n`);
  chmodSync(program, 0o755);
  const options = { program, directory: tree.path('run'), run: runChild, settle: async () => undefined };
  return { ...tree, options, helper: new Helper(options) };
}

t.test('the result says how the helper has ended, with its last line', async (t) => {
  for (const [script, timeoutMs, expected] of [
    ['echo noise; echo $1 $2 $4 $5', longMs, { end: 'done', message: 'migrate vm:100 node2 online' }],
    ['echo locked >&2; exit 1', longMs, { end: 'failed', message: 'locked' }],
    ['kill -KILL $$', longMs, { end: 'interrupted' }],
    ['exec sleep 60', 50, { end: 'interrupted' }],
  ] as const)
    t.has(
      await helperThat(t, script).helper.run('vm:100', ['migrate', 'node2', 'online'], timeoutMs),
      expected,
      script,
    );
  const { options, path } = helperThat(t, '');
  t.has(await new Helper({ ...options, program: path('missing') }).run('vm:100', ['start'], longMs), {
    end: 'not-begun',
  });
});

t.test('operations on one guest run one after the other', async (t) => {
  const { helper, read } = helperThat(t, 'echo $1 >>calls; sleep 0.1; echo end >>calls');
  void helper.run('vm:100', ['start'], longMs);
  void helper.run('vm:100', ['shutdown', '1'], longMs);
  t.strictSame([helper.isRunning('vm:100'), helper.isRunning('vm:101')], [true, false]);
  await helper.settle('vm:100');
  t.equal(read('calls'), 'start\nend\nshutdown\nend\n');
  t.notOk(helper.isRunning('vm:100'));
});

t.test('progress is passed on, and a cancellation reaches the helper', async (t) => {
  const { helper, path } = helperThat(t, 'echo half >$3.progress; until [ -e $3.cancel ]; do sleep 0.05; done; exit 1');
  const cancel = new AbortController();
  const watch = { cancelled: cancel.signal, onProgress: (line: string) => cancel.abort(line) };
  t.has(await helper.run('vm:100', ['start'], longMs, watch), { end: 'failed' });
  t.strictSame([cancel.signal.reason, readdirSync(path('run'))], ['half', []]);
  t.has(await helper.run('vm:100', ['start'], longMs, watch), { end: 'not-begun' });
});

t.test('a task that outlives its killed helper is waited for, and killed at the timeout', async (t) => {
  for (const [seconds, timeoutMs, signal] of [
    ['0.5', longMs, null],
    ['60', 1_500, 'SIGKILL'],
  ] as const) {
    const task = spawn('sleep', [seconds]);
    t.teardown(() => task.kill());
    const exited = once(task, 'exit');
    const { helper } = helperThat(t, `echo ${task.pid} >$3.task; kill -KILL $$`);
    t.has(await helper.run('vm:100', ['start'], timeoutMs), { end: 'interrupted' });
    if (signal === null) t.equal(task.exitCode, 0, 'it has finished by then');
    task.kill();
    t.equal((await exited)[1], signal);
  }
});

t.test('a restarted agent waits for the task of its predecessor', async (t) => {
  const { helper, write, path } = helperThat(t, '');
  const task = spawn('sleep', ['0.3']);
  write('run/proxmox-vm-100.task', `${task.pid}\n`);
  await helper.inherit('vm:100');
  t.equal(task.exitCode, 0);
  t.notOk(existsSync(path('run/proxmox-vm-100.task')));
});
