/** No failure may get lost on its way from a test file to the totals, whether or not the file shares its process. */

import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { root } from '../../scripts/labs/command.js';

const passing = "t.test('a', async (t) => t.pass('a'));";

/** @param folders below dist/test, in a directory of the checkout, where the files find tap */
function run(t: Test, folders: Readonly<Record<string, Readonly<Record<string, string>>>>, timeoutS = 600) {
  const files = Object.entries(folders).flatMap(([folder, bodies]) =>
    Object.keys(bodies).map((name) => `dist/test/${folder}/${name}.mjs`),
  );
  const modules = (bodies: Readonly<Record<string, string>>) =>
    Object.fromEntries(
      Object.entries(bodies).map(([name, body]) => [`${name}.mjs`, `import t from 'tap';\n${body}\n`]),
    );
  const test = Object.fromEntries(Object.entries(folders).map(([folder, bodies]) => [folder, modules(bodies)]));
  const { status, stdout } = spawnSync(process.execPath, [join(root, 'dist/scripts/tap/main.js'), ...files], {
    cwd: t.testdir({ dist: { test } }),
    env: { PATH: process.env.PATH, TAP_TIMEOUT: String(timeoutS) },
    encoding: 'utf8',
  });
  const passed = [...stdout.matchAll(/^ok \d+ - dist\/test\/(\S+)(?!.*# SKIP) /gm)].map(([, name]) => name);
  return { status, stdout, passed };
}

t.test('the files of a folder all run, also after one with a teardown, and get no loader', async (t) => {
  const first = `t.teardown(() => undefined); ${passing}`;
  const late = `await new Promise((resolve) => setTimeout(resolve, 100));
    t.test('late', async (t) => t.equal(process.env.NODE_OPTIONS, undefined, 'no loader'));`;
  const { status, stdout, passed } = run(t, { core: { first, late } });
  t.strictSame([status, passed], [0, ['{core,sim}/']]);
  t.match(stdout, /^ +ok 1 - no loader$/m);
  t.match(stdout, /^# \{ total: (\d), pass: \1 \}$/m);
});

t.test('each way to fail counts, and the other processes still run', async (t) => {
  // Each of these folders gets another process.
  const { status, stdout, passed } = run(t, {
    api: { passing, wrong: "t.test('a', async (t) => t.equal(1, 2, 'one is two'));" },
    daemon: { broken: `${passing} throw new Error('it is broken');` },
    host: { passing, empty: '' },
    core: { quitting: "t.test('a', async () => process.reallyExit(0));", passing },
    cli: { crashing: `${passing} t.teardown(() => process.kill(process.pid, 'SIGKILL'));` },
    proxmox: { passing },
  });
  t.strictSame([status, passed], [1, ['proxmox/']]);
  for (const text of ['one is two', 'it is broken', 'empty.mjs has no test']) t.match(stdout, text);
});

t.test('an uncaught error fails the test that is running, which still cleans up', async (t) => {
  const failing = (name: string, fault: string) => `t.test('${name}', (t) => {
    t.teardown(() => console.log('# cleaned up after the ${name}'));
    setTimeout(() => { ${fault}(new Error('a stray ${name}')); });
    setTimeout(() => t.passing() && t.end(), 1_000);
  });`;
  const thrown = failing('exception', 'throw');
  const rejected = failing('rejection', 'Promise.reject');
  const { status, stdout, passed } = run(t, { core: { thrown, rejected, passing } });
  t.strictSame([status, passed], [1, []]);
  for (const name of ['exception', 'rejection']) {
    t.match(stdout, new RegExp(`^ +not ok \\d+ - ${name} `, 'm'));
    t.match(stdout, `cleaned up after the ${name}`);
  }
  t.match(stdout, /^ +ok \d+ - a # time/m, 'the next file still runs');
});

t.test('a process that says nothing fails', async (t) => {
  t.match(run(t, { labs: { silent: 'process.reallyExit(0);' } }), { status: 1, stdout: /^not ok .*without a test/m });
});

t.test('a busy loop is ended', async (t) => {
  t.match(run(t, { labs: { busy: 'for (;;);' } }, 1), { status: 1, passed: { length: 0 } });
});
