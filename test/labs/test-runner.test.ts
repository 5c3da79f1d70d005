/** No failure may get lost where test files share a process. */

import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { root } from '../../scripts/labs/command.js';
import { mayShareProcess } from '../../scripts/test-runner/sharing.js';

/** The files are below the checkout, where they find tap. */
function filesOf(t: Test, bodies: Readonly<Record<string, string>>): string[] {
  const entries = Object.entries(bodies).map(([name, body]) => [`${name}.mjs`, `import t from 'tap';\n${body}\n`]);
  const directory = t.testdir(Object.fromEntries(entries));
  return Object.keys(bodies).map((name) => join(directory, `${name}.mjs`));
}

const passing = "t.test('a', async (t) => t.pass('a'));";

t.test('each way to fail is counted for its file, and the other files still run', async (t) => {
  const files = filesOf(t, {
    first: `t.teardown(() => undefined); ${passing}`,
    wrong: "t.test('a', async (t) => t.equal(1, 2, 'one is two'));",
    broken: "throw new Error('it cannot be loaded');",
    stuck: "t.test('a', () => new Promise(() => undefined));",
    gone: 'process.reallyExit(0);',
    empty: '',
    rejecting: "t.test('a', async () => void Promise.reject(new Error('late')));",
    skipping: `t.test('b', { skip: 'no device' }, async () => undefined); ${passing}`,
    alone: "t.jobs = 1; t.test('a', async (t) => t.fail('a'));",
    last: passing,
  });
  const runner = join(root, 'dist/scripts/test-runner/main.js');
  const { status, stdout } = spawnSync(process.execPath, [runner, ...files, ...files], { encoding: 'utf8' });
  const named = (verdict: string) =>
    [...stdout.matchAll(new RegExp(`^${verdict} - .*/(\\w+)\\.mjs`, 'gm'))].map(([, name]) => name).sort();
  t.equal(status, 1);
  t.strictSame(named('ok'), ['first', 'last', 'skipping']);
  t.strictSame(named('not ok'), ['alone', 'broken', 'empty', 'gone', 'rejecting', 'stuck', 'wrong']);
  t.match(stdout, /^# \{ total: \d+, pass: [34], fail: ([7-9]|1\d), skip: 1 \}$/m);
  for (const text of ['one is two', 'it cannot be loaded', 'skipped: b # SKIP no device']) t.match(stdout, text);
});

t.test('a file that changes its process runs alone', async (t) => {
  const files = filesOf(t, {
    reads: 'process.env.SEED;',
    writes: "process.env.TZ = 'UTC';",
    spawns: "import 'node:child_process';",
    patches: "import { output } from 'o'; output.stdout = null;",
    hooks: 't.beforeEach(() => undefined);',
  });
  t.strictSame(files.map(mayShareProcess), [true, false, false, false, false]);
});
