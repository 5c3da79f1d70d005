import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { getPriority, setPriority } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { readLiving, runProcess } from '../../../src/host/os/process.js';
import { needsRoot } from '../../fixtures/needs-root.js';

const limits = { environment: { PATH: '/usr/bin:/bin' }, timeoutMs: 10_000, killGraceMs: 1_000, keepBytes: 100 };

t.test('a child process does not inherit a raised priority from the agent', needsRoot, async (t) => {
  setPriority(-5);
  t.teardown(() => setPriority(0));
  const { stdout } = await runProcess({ file: 'nice', args: [], ...limits });
  t.equal(stdout.trim(), '0');
  t.equal(getPriority(), -5, 'the agent keeps it');
  const missing = await runProcess({ file: '/does/not/exist', args: [], ...limits });
  t.equal(missing.kind, 'unstartable');
  t.equal(getPriority(), -5);
});

t.test('an agent that may not raise its priority again still tracks what it has started', needsRoot, async (t) => {
  const program = `
    import { readLiving, runProcess } from ${JSON.stringify(new URL('../../../src/host/os/process.js', import.meta.url).href)};
    const end = await runProcess({ file: 'nice', args: [], ...${JSON.stringify(limits)} });
    process.stdout.write(end.kind + ' ' + end.stdout);`;
  const node = [process.execPath, '--input-type=module', '-e', program];
  const args = ['-n', '-5', 'setpriv', '--bounding-set', '-sys_nice', ...node];
  t.equal(execFileSync('nice', args, { encoding: 'utf8' }), 'exit 0\n');
});

t.test('a program that prints a lot is throttled, runs to completion, and the end of its output is kept', async (t) => {
  const script = 'head -c 9000000 /dev/zero; echo the end; echo why >&2; exit 3';
  const startMs = performance.now();
  const end = await runProcess({ file: 'sh', args: ['-c', script], ...limits, timeoutMs: 60_000 });
  t.match(end, { kind: 'exit', status: 3, stdout: /the end\n$/, stderr: 'why\n', truncated: true });
  // The pauses alone take 1.4 s, however fast the host is.
  t.ok(performance.now() - startMs > 1_000, 'the agent has time for other things');
});

t.test('a killed process with a thread that hangs in the kernel has not exited', async (t) => {
  const root = t.testdir();
  const write = (pid: number, state: string, threads: number): void => {
    mkdirSync(join(root, `proc/${pid}`), { recursive: true });
    // As Linux 6.1 writes it.
    const stat = `${pid} (CPU 0/KVM) ${state} 1 77 77 0 -1 4227084 2937 6538 1 0 5 0 4 2 20 0 ${threads} 0 222052 0 0 0\n`;
    writeFileSync(join(root, `proc/${pid}/stat`), stat);
  };
  write(1, 'Z', 2);
  write(2, 'Z', 1);
  write(3, 'X', 0);
  write(4, 'D', 1);
  t.match(await readLiving(1, root), { pid: 1, group: 77, startTicks: 222_052 });
  t.equal(await readLiving(2, root), undefined);
  t.equal(await readLiving(3, root), undefined);
  t.match(await readLiving(4, root), { state: 'D' });
});
