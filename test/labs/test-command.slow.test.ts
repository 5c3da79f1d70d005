/** `scripts/test` in a repository where small programs stand in for everything that it runs. */

import { spawn } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import t from 'tap';
import { root } from '../../scripts/labs/command.js';
import { isAlive } from '../fixtures/host/live-process.js';
import { eventually } from '../fixtures/patience.js';

const guests = 'dist/scripts/labs/qemu/main.js';
const mutants = 'dist/scripts/labs/mutants/main.js';
const sanitizers = 'dist/scripts/labs/sanitizers/main.js';
const runner = 'dist/scripts/tap/main.js';
const total = '# { total: 3, pass: 3 }';
const counted = `console.log('ok - a file\\n${total}');`;

function repository(t: { teardown(end: () => void): void }, programs: Readonly<Record<string, string>>) {
  const dir = mkdtempSync(join(tmpdir(), 'scripts-test-'));
  t.teardown(() => rmSync(dir, { recursive: true }));
  const program = (path: string, text: string) => {
    mkdirSync(dirname(join(dir, path)), { recursive: true });
    writeFileSync(join(dir, path), text, { mode: 0o755 });
  };
  program('dist/test/a.test.js', '');
  program('scripts/setup', '#!/bin/sh\n');
  program('.ci/stages', '# comment\nlab sanitizers: none: native\nlab qemu --short: none: native watchdog\n');
  program('native/keeper.cc', '');
  program('watchdog/set.ts', '');
  program('package.json', JSON.stringify({ scripts: { lint: './lint' } }));
  program('lint', '#!/bin/sh\n');
  program(runner, counted);
  program(sanitizers, '');
  program(mutants, '');
  program(guests, `console.log('ok     one');`);
  for (const [path, text] of Object.entries(programs)) program(path, text);
  cpSync(join(root, 'scripts', 'test'), join(dir, 'scripts', 'test'));
  const run = (...args: readonly string[]) => {
    const child = spawn(join(dir, 'scripts', 'test'), args, { stdio: ['ignore', 'pipe', 'pipe'] });
    t.teardown(() => child.kill('SIGTERM'));
    let said = '';
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (text) => {
        said += text;
      });
    }
    const ended = new Promise<{ code: number | null; said: string }>((resolve) =>
      child.on('close', (code) => resolve({ code, said })),
    );
    return { child, ended };
  };
  return { dir, run };
}

t.test('it counts what passed and failed, and says what was skipped', async (t) => {
  const outcome = async (programs: Readonly<Record<string, string>>, ...args: readonly string[]) => {
    const { code, said } = await repository(t, programs).run(...args).ended;
    const lines = said
      .trim()
      .split('\n')
      .filter((line) => !line.includes('commit .ci/stages'));
    return [code, lines.slice(-2)];
  };
  t.same(await outcome({}, '--all'), [0, ['ok     one', '5 passed, 0 failed']]);
  t.match(await outcome({}), [0, [/^left out: 0 slow suites, the planted bugs and the stages/, '4 passed, 0 failed']]);
  t.match(await outcome({}, '--all', 'a'), [2, [/give names, or one of --all/]]);
  t.same(await outcome({}, 'a'), [0, [total, '4 passed, 0 failed']]);
  const skip = `console.log('watchdog-lab: no guests here'); process.exit(77);`;
  t.same(await outcome({ [guests]: skip }, '--all'), [
    0,
    ['SKIPPED, no guests were tested: watchdog-lab: no guests here', '4 passed, 0 failed'],
  ]);
  t.same(await outcome({ [guests]: 'process.exit(1);' }, '--all'), [1, [total, '4 passed, 1 failed']]);
  const reports = { [sanitizers]: `console.log('ok     a\\nFAILED b\\nFAILED c'); process.exit(1);` };
  t.same(await outcome(reports, '--all'), [1, ['ok     one', '6 passed, 2 failed']]);
  t.same(await outcome({ [mutants]: 'process.exit(1);' }, '--all'), [1, ['ok     one', '5 passed, 1 failed']]);
  t.same(await outcome({ [sanitizers]: 'process.exit(1);' }, '--all'), [1, ['ok     one', '5 passed, 1 failed']]);
  const tap = { [runner]: `${counted} process.exitCode = 1;` };
  t.same(await outcome(tap, 'a'), [1, [total, '4 passed, 1 failed']]);
  t.match(await outcome({ [runner]: '' }, 'a'), [1, { length: 1, 0: '1 passed, 1 failed' }], 'no test has run');
  const skipping = { [runner]: `console.log('# { total: 5, pass: 3, fail: 0, skip: 2 }');` };
  t.same(await outcome(skipping, 'a'), [0, ['2 skipped, as listed above', '4 passed, 0 failed']]);
});

t.test('CI runs a slow stage until it has passed on the files that it covers', async (t) => {
  const noting = (name: string) => `console.log('ok     ran ${name}', ...process.argv.slice(2));`;
  const { dir, run } = repository(t, {
    [mutants]: noting('mutants'),
    [sanitizers]: noting('sanitizers'),
    [guests]: noting('qemu'),
  });
  const write = (path: string, text: string) => writeFileSync(join(dir, path), text);
  const ran = async (option: string) => {
    const { code, said } = await run(option).ended;
    return [code, ...(said.match(/(?<=^ok +ran ).*/gm) ?? [])];
  };
  t.same(await ran('--ci'), [0, 'mutants', 'sanitizers', 'qemu --short']);
  write('watchdog/README.md', 'a page changes no result');
  t.same(await ran('--ci'), [0, 'mutants']);
  t.same(await ran('--all'), [0, 'mutants', 'sanitizers', 'qemu --short']);
  write('watchdog/new.ts', '');
  t.same(await ran('--stages'), [0, 'qemu --short']);
  write('native/keeper.cc', 'changed');
  write(guests, `${noting('qemu')} process.exitCode = 1;`);
  t.same(await ran('--stages'), [1, 'sanitizers', 'qemu --short']);
  write(guests, `${noting('qemu')} process.exitCode = 77;`);
  t.same(await ran('--stages'), [0, 'qemu --short'], 'a failure is not recorded');
  t.same(await ran('--stages'), [0, 'qemu --short'], 'nor is a host that can run no guests');
  write(guests, `${noting('qemu')} require('node:fs').writeFileSync('watchdog/new.ts', 'edited');`);
  write(sanitizers, `${noting('sanitizers')} process.exitCode = 1;`);
  t.same(await ran('--all'), [1, 'mutants', 'sanitizers', 'qemu --short']);
  t.same(await ran('--stages'), [1, 'sanitizers', 'qemu --short'], 'a failure or an edit meanwhile makes a stage due');
  rmSync(join(dir, 'watchdog'), { recursive: true });
  t.same(await ran('--stages'), [1], 'a folder that was renamed does not drop out silently');
});

t.test('the test files of a stage run once, and in CI only until they have passed', async (t) => {
  const noting = `console.log('ok - ran', ...process.argv.slice(2));`;
  const { dir, run } = repository(t, {
    '.ci/stages': 'some labs: none: test/labs/*.test.ts src\n',
    'src/a.ts': '',
    'test/labs/b.slow.test.ts': '',
    'dist/test/labs/b.slow.test.js': '',
    'dist/test/c.slow.test.js': '',
    [runner]: `${noting} ${counted}`,
  });
  const ran = async (...args: readonly string[]) => {
    const { code, said } = await run(...args).ended;
    return [code, ...(said.replace(/dist\/test\/|\.test\.js/g, '').match(/(?<=^ok - ran ).*/gm) ?? [])];
  };
  t.same(await ran('--ci'), [0, 'a c.slow', 'labs/b.slow']);
  t.same(await ran('--ci'), [0, 'a c.slow']);
  t.same(await ran('--all'), [0, 'a c.slow', 'labs/b.slow']);
  t.same(await ran('labs'), [0, 'labs/b.slow']);
  writeFileSync(join(dir, 'src/a.ts'), 'changed');
  writeFileSync(join(dir, runner), `${noting} console.log('# { total: 2, pass: 1, fail: 1 }');`);
  t.same(await ran('--stages'), [1, 'labs/b.slow']);
  t.same(await ran('--stages'), [1, 'labs/b.slow'], 'a failure is not recorded');
});

t.test('it finds test files by the beginning of a folder or a file', async (t) => {
  const program = (name: string) => ({ [`dist/test/${name}.test.js`]: '' });
  const files = { ...program('core/log/views'), ...program('core/fencing/lease'), ...program('host/release.slow') };
  const tap = { [runner]: `require('node:fs').writeFileSync('files', process.argv.join('\\n')); ${counted}` };
  const { dir, run } = repository(t, { ...files, ...tap });
  const chosen = async (...names: readonly string[]) => {
    const { code } = await run(...names).ended;
    const named = readFileSync(join(dir, 'files'), 'utf8').split('\n');
    return [code, ...named.filter((name) => name.endsWith('.test.js')).map((name) => name.slice('dist/test/'.length))];
  };
  t.same(await chosen('core'), [0, 'core/fencing/lease.test.js', 'core/log/views.test.js']);
  t.same(await chosen('core/log'), [0, 'core/log/views.test.js']);
  t.same(await chosen('lease', 'a'), [0, 'core/fencing/lease.test.js', 'a.test.js']);
  const quick = ['a.test.js', 'core/fencing/lease.test.js', 'core/log/views.test.js'];
  t.same(await chosen(), [0, ...quick]);
  t.same(await chosen('--all'), [0, ...quick, 'host/release.slow.test.js']);
  t.same(await chosen('host'), [0, 'host/release.slow.test.js']);
  const { code, said } = await run('nothing').ended;
  t.equal(code, 1);
  t.match(said, "begins with 'nothing'");
});

t.test('at a signal it ends at once, with everything that it has started', async (t) => {
  const endless = '#!/bin/bash\nsleep 600 &\necho $$ $! >pids.new; mv pids.new pids; wait\n';
  const startsIt = { endless, [runner]: "require('node:child_process').spawn('./endless');" };
  for (const path of ['scripts/setup', 'lint', runner]) {
    const { dir, run } = repository(t, path === runner ? startsIt : { [path]: endless });
    const pids = join(dir, 'pids');
    const { child, ended } = run();
    await eventually(`${path} to run`, () => existsSync(pids));
    const both = readFileSync(pids, 'utf8').trim().split(' ').map(Number);
    child.kill('SIGTERM');
    t.equal((await ended).code, 143);
    t.same(both.filter(isAlive), [], path);
  }
});
