/**
 * The npm package: packed from a checkout in which nothing is built, as npm does it for a git address, then installed in
 * an empty directory without a network.
 */

import { spawn, spawnSync } from 'node:child_process';
import {
  cpSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { root } from '../../scripts/labs/command.js';

const notSources = new Set(['node_modules', 'dist', 'build', '.git', '.tap']);

const directory = realpathSync(mkdtempSync(join(tmpdir(), 'holdfast-npm-')));
t.teardown(() => rmSync(directory, { recursive: true }));
const place = join(directory, 'node_modules', 'holdfast');

function run(program: string, args: readonly string[], cwd = directory) {
  const { status, stdout, stderr } = spawnSync(program, args, { cwd, encoding: 'utf8' });
  return { status, stdout, stderr: stderr.trim() };
}

const installed = (name: string, ...args: readonly string[]) => run(join(directory, 'node_modules/.bin', name), args);

function pack(): string {
  const checkout = join(directory, 'checkout');
  for (const name of readdirSync(root)) {
    if (!notSources.has(name)) cpSync(join(root, name), join(checkout, name), { recursive: true });
  }
  symlinkSync(join(root, 'node_modules'), join(checkout, 'node_modules'));
  const { status, stderr } = run('npm', ['pack', '--silent', '--pack-destination', directory], checkout);
  if (status !== 0) throw new Error(`npm pack failed: ${stderr}`);
  return readdirSync(directory).find((name) => name.endsWith('.tgz')) ?? '';
}

// Without a prefix, npm installs into the next directory above that has a package.json.
const { status, stderr } = run('npm', [
  'install',
  '--prefix',
  directory,
  '--offline',
  '--ignore-scripts',
  `./${pack()}`,
]);
t.equal(status, 0, stderr);

t.test('it has what it needs, and neither tests nor labs', async (t) => {
  const files = readdirSync(place, { recursive: true, encoding: 'utf8' });
  // Bundled dependencies come as their makers have packed them.
  const own = files.filter((name) => !name.startsWith('node_modules/'));
  t.same(
    own.filter((name) => /^(src|test|scripts\/labs)|^native\/emulator\/.*\.cc$|\.test\./.test(name)).sort(),
    // Installations without the Debian package copy these by hand.
    [
      'src',
      'src/package',
      'src/package/ceph-hook',
      'src/package/drbd-fence-peer',
      'src/package/drbd-hook',
      'src/package/drbd-unit.conf',
      'src/package/holdfast-override.service',
      'src/package/lvm-volume',
      'src/package/proxmox-helper',
      'src/package/proxmox-helper.licence',
      ...['', '-generator', '-hook', '.conf'].map((end) => `src/package/start-guard${end}`),
    ],
  );
  const { man, bin } = JSON.parse(readFileSync(join(place, 'package.json'), 'utf8')) as Record<string, object>;
  for (const file of [...Object.values(man ?? {}), ...Object.values(bin ?? {})]) t.ok(files.includes(file), file);
  t.same(
    readdirSync(join(directory, 'node_modules')).filter((name) => !name.startsWith('.')),
    ['holdfast'],
  );
});

t.test('it carries the licence of each library that it bundles', async (t) => {
  const inPage = [
    ...['core', 'icons', 'styles', 'table'].map((name) => `@patternfly/react-${name}`),
    ...['fast-deep-equal', 'react', 'react-dom', 'zod'],
  ];
  const bundled = {
    'dist/licences/programs.txt': [
      'commander',
      'dbus-next',
      'ipaddr.js',
      'long',
      'nanotar',
      'node-addon-api',
      'pino',
      'smol-toml',
      'sonic-boom',
      'zod',
    ],
    'dist/licences/page.txt': inPage,
    'dist/holdfast-simulator.html': inPage,
  };
  for (const [file, names] of Object.entries(bundled)) {
    const notices = readFileSync(join(place, file), 'utf8').split(/^==== /m);
    for (const name of names)
      t.match(
        notices.find((each) => each.startsWith(`${name} `)),
        /copyright[\s\S]{500}/i,
        `${name} in ${file}`,
      );
  }
});

t.test('it carries the fonts of the page, with their licence and that of the icons', async (t) => {
  const [page = '', notices = ''] = ['holdfast-simulator.html', 'licences/page.txt'].map((name) =>
    readFileSync(join(place, 'dist', name), 'utf8'),
  );
  t.equal(page.match(/data:font\/woff2;base64,/g)?.length, 3);
  const wanted = readFileSync(join(root, 'src/page/notices.txt'), 'utf8').trim();
  t.ok(notices.includes(wanted));
  t.ok(page.includes(wanted.replaceAll('--', '- -')));
});

t.test('each library in the programs is a dependency, so that an audit of what ships sees it', async (t) => {
  const { packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')) as {
    packages: Record<string, { dev?: boolean } | undefined>;
  };
  const namesIn = (file: string): string[] =>
    [...readFileSync(join(place, `dist/licences/${file}.txt`), 'utf8').matchAll(/^==== (\S+) /gm)].map(
      ([, name = '']) => name,
    );
  const isUnseen = (name: string): boolean =>
    packages[`node_modules/${name}`]?.dev ?? !(`node_modules/${name}` in packages);
  t.ok(namesIn('programs').includes('pino'));
  t.same(namesIn('programs').filter(isUnseen), []);
  // A dependency has to come in the package, and these have over 100 MB. Only an audit without --omit=dev sees them.
  t.same(namesIn('page').filter(isUnseen).sort(), [
    ...['core', 'icons', 'styles', 'table', 'tokens'].map((name) => `@patternfly/react-${name}`),
    ...['focus-trap', 'lodash', 'react', 'react-dom', 'scheduler', 'tabbable', 'tslib'],
  ]);
});

t.test('the commands and the simulator run', async (t) => {
  const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string };
  for (const name of ['holdfast', 'ha-manager'])
    t.equal(installed(name, '--version').stdout, `${version}\nNode.js ${process.versions.node}\n`);
  const scenario = join(root, 'test/scenarios/together-started');
  t.match(installed('holdfast', 'simulate', scenario).stdout, /vm:103 +node2 +started/);
});

t.test('the simulator shows its page', async (t) => {
  const child = spawn(join(directory, 'node_modules/.bin/holdfast'), ['simulate', '--ui'], { stdio: 'pipe' });
  t.teardown(() => child.kill());
  const link = await new Promise<string>((resolve, reject) => {
    child.stdout.on('data', (text) => resolve(/http:\S+/.exec(String(text))?.[0] ?? ''));
    child.on('exit', (code) => reject(new Error(`it ended with ${code}`)));
  });
  t.match(await (await fetch(link)).text(), '<title>Holdfast</title>');
});

t.test('without the addon, the agent says in one sentence how to get it, and that is right', async (t) => {
  const file = join(directory, 'holdfast.conf');
  writeFileSync(file, `stateDir = "${file}"\n`);
  const start = () => installed('holdfastd', '--config', file);
  const { status, stderr } = start();
  t.equal(status, 1);
  t.match(stderr, `run \`npm run addon\` in ${place}, after \`apt-get install python3 make g++ libcpg-dev `);
  t.notMatch(stderr, /\n/);
  // npm itself runs this script when it installs the package, unless it was told not to.
  t.match(run('npm', ['run', 'install'], place), { status: 0 });
  t.match(run('npm', ['run', 'addon'], place).stdout, /up to date$/m);
  t.match(start().stderr, /\[HF_STORE\]$/, 'with the addon it gets further');
});
