/** The package runs on Debian's own Node.js, which may be older than the one that builds and tests it. */

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { root } from '../../scripts/labs/command.js';
import { run } from '../../scripts/labs/host.js';
import { cachedPackages } from '../../scripts/labs/images.js';

const timeout = 1_500_000;
t.setTimeout(timeout);

t.test('the programs call no method that Node.js 18 lacks', async (t) => {
  const directory = join(root, 'dist/bundle/bin');
  for (const name of readdirSync(directory).filter((each) => each.endsWith('.js'))) {
    const source = readFileSync(join(directory, name), 'latin1');
    t.same(source.match(/\.(toSorted|toReversed|toSpliced)\(/g), null, name);
  }
});

/** What depends on the runtime: sockets, child processes, files, the addon, and agents on real corosync. */
const suites = ['api', 'daemon', 'wire', 'notify', 'host/os', 'host/store', 'labs/lab-shutdown'];

t.test(
  "the tests of the runtime pass on Debian's Node.js",
  { timeout, skip: process.getuid?.() !== 0 && 'needs root' },
  async (t) => {
    const suite = /^VERSION_CODENAME=(\w+)/m.exec(readFileSync('/etc/os-release', 'utf8'))?.[1];
    const packages = await cachedPackages(t.comment.bind(t), 'nodejs', [`nodejs/${suite}`]);
    const files = readdirSync(join(root, 'dist/test'), { recursive: true, encoding: 'utf8' })
      .filter((file) => /(?<!\.slow)\.test\.js$/.test(file) && suites.some((each) => file.startsWith(each)))
      .map((file) => join('dist/test', file));
    const script = 'mount -nt overlay -o "lowerdir=$0/usr:/usr" overlay /usr && PATH=/usr/bin:$PATH exec node "$@"';
    const onDebian = (...args: readonly string[]) =>
      run('unshare', ['--mount', 'sh', '-c', script, packages, ...args], { cwd: root, limitMs: timeout });
    t.match(await onDebian('--print', 'process.config.variables.node_shared_openssl'), /^true/, "it is Debian's build");
    t.match(await onDebian('dist/scripts/tap/main.js', ...files), /^# \{ total: \d+, pass: \d+/m);
  },
);
