/** Bugs in a small program fail a sanitized run, even if the test that starts the program notices nothing. */

import t from 'tap';
import { run } from '../../scripts/labs/host.js';
import {
  compilerFlags,
  failuresOf,
  linkerFlags,
  reportByDefaultTo,
  reportsIn,
  sanitizedNode,
} from '../../scripts/labs/sanitizers/runtime.js';

const source = `
int main(int count, char** words) {
  volatile char* bytes = new char[count];
  volatile int number = 2147483647;
  if (words[1][0] == 'h') bytes[count] = 0;
  if (words[1][0] == 's') number = number + count;
  if (words[1][0] == 'c') number = 1e30 * count;
}`;

t.test('a report is a failure, whatever becomes of the exit status and the output', async (t) => {
  const cwd = t.testdir({ 'bugs.cc': source });
  await run('g++', [...compilerFlags, ...linkerFlags, '-o', 'bugs', 'bugs.cc'], { cwd });
  const ignoring = (bug: string) => failuresOf(['sh', '-c', `./bugs ${bug} 2>/dev/null; true`], cwd);
  t.same(await ignoring('none'), []);
  t.match(await ignoring('heap'), [/heap-buffer-overflow/]);
  t.match(await ignoring('sum'), [/signed integer overflow/]);
  t.match(await ignoring('cast'), [/outside the range/]);
});

t.test('a program with a clean environment reports to the folder that was built in', async (t) => {
  const cwd = t.testdir({ 'bugs.cc': source });
  const folder = `${cwd}/reports`;
  await run('g++', [...compilerFlags, ...linkerFlags, ...reportByDefaultTo(folder), '-o', 'bugs', 'bugs.cc'], { cwd });
  await run('env', ['-i', 'sh', '-c', './bugs heap; ./bugs sum'], { cwd });
  t.match(reportsIn(folder).join(), /heap-buffer-overflow.*signed integer overflow/s);
});

t.test('a library in a child of Node is checked, but other programs are not', async (t) => {
  const cwd = t.testdir({
    'bug.cc': 'volatile int most = 2147483647; int sum = most + 1;',
    'child.cjs': `try { require('./bug.node'); } catch {}`,
    'parent.cjs': `const { execSync, fork } = require('node:child_process');
      execSync('! grep libasan /proc/self/maps');
      fork('child.cjs', { execArgv: [] });`,
  });
  await run('g++', [...compilerFlags, ...linkerFlags, '-shared', '-fPIC', '-o', 'bug.node', 'bug.cc'], { cwd });
  t.match(await failuresOf([sanitizedNode, 'parent.cjs'], cwd), [/signed integer overflow/]);
});

t.test('a test that fails without a report is a failure', async (t) => {
  t.match(await failuresOf(['sh', '-c', 'echo not ok; exit 1'], '/'), [/^not ok\n/]);
});
