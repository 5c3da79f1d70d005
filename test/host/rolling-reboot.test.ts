/** The host's part of a rolling reboot, with real files and programs. */

import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { runChild } from '../../src/host/os/process.js';
import { whyRebootIsNeeded } from '../../src/host/rolling-reboot/need.js';
import { programsOf } from '../../src/host/rolling-reboot/programs.js';
import { HostReboot, type RebootHostOptions } from '../../src/host/rolling-reboot/reboot-host.js';
import { type HookRun, hookNames } from '../../src/ports/rolling-reboot.js';

function host(t: Test) {
  const root = mkdtempSync(join(tmpdir(), 'holdfast-reboot-'));
  t.teardown(() => rmSync(root, { recursive: true }));
  const path = (name: string) => join(root, name);
  const write = (name: string, content: string | Buffer = '#!/bin/sh\n', mode = 0o755) => {
    mkdirSync(dirname(path(name)), { recursive: true });
    writeFileSync(path(name), content);
    chmodSync(path(name), mode);
  };
  const agent = (options: Partial<RebootHostOptions> = {}) =>
    new HostReboot({
      ...{ root, configDirectory: root, logDirectory: path('logs'), run: runChild },
      ...{ testMigrationLinks: async () => undefined, ...options },
    });
  return {
    ...{ root, path, write, agent },
    script: (name: string, text: string) => write(name, `#!/bin/sh\ncd '${root}'\n${text}\n`),
    calls: () => (existsSync(path('calls')) ? readFileSync(path('calls'), 'utf8').trim().split('\n') : []),
    /** Each call is that of a new agent. */
    runHook: (run: Partial<HookRun> = {}) =>
      agent().runHook({
        ...{ hook: 'before-reboot', node: 'node1', key: 'boot/7', attempt: '1' },
        ...{ signal: new AbortController().signal, onProgram: () => undefined, ...run },
      }),
    async untilExists(name: string) {
      while (!existsSync(path(name))) await sleep(10);
    },
  };
}

/** It also ends when the test's directory is removed. */
const untilReleased = ': >started; while [ -e started ]; do sleep 0.02; done';

t.test('a host needs a reboot for a kernel that came after its boot, or if a package says so', async (t) => {
  const { root, path, write } = host(t);
  t.equal(await whyRebootIsNeeded(root, 0), null, 'without /boot');
  write('boot/initrd.img-6.1.0-9-amd64');
  t.equal(await whyRebootIsNeeded(root, 0), null, 'a new initrd alone is no reason');
  write('boot/vmlinuz-6.1.0-9-amd64');
  // As dpkg leaves it.
  utimesSync(path('boot/vmlinuz-6.1.0-9-amd64'), 1, 1);
  const { ctimeMs } = statSync(path('boot/vmlinuz-6.1.0-9-amd64'));
  t.equal(await whyRebootIsNeeded(root, ctimeMs - 1_000), 'the kernel 6.1.0-9-amd64 was installed after it booted');
  t.equal(await whyRebootIsNeeded(root, ctimeMs + 1_000), null);
  write('run/reboot-required');
  t.equal(await whyRebootIsNeeded(root, ctimeMs + 1_000), 'a package has asked for a reboot');
});

t.test('of several new kernels, the highest is named', async (t) => {
  const { root, write } = host(t);
  for (const version of ['6.1.0-9', '6.1.0-10']) write(`boot/vmlinuz-${version}-amd64`);
  t.match(await whyRebootIsNeeded(root, 0), '6.1.0-10-amd64');
});

t.test('programs may have any name, except those of backups and notes', async (t) => {
  const { root, write } = host(t);
  const programs = ['10-upgrade.sh', '20 tell the team', 'Z.v2.py', 'old'];
  const backups = ['~', '.bak', '.orig', '.old', '.disabled', '.dpkg-dist', '.ucf-old', '.save', '.save.1', '.swp'];
  const others = [...backups.map((end) => `10-upgrade.sh${end}`), '.10-upgrade.sh.swp', '#10-upgrade.sh#', 'README.md'];
  for (const name of [...others, ...programs]) write(`before-reboot.d/${name}`);
  const found = await programsOf('before-reboot', root, new Map());
  t.same(
    found.map(({ name, fault }) => [name, fault]),
    programs.map((name) => [name, null]),
  );
  t.same(await programsOf('after-run', root, new Map()), [], 'a directory may be missing');
});

t.test('a file that cannot be run is reported with its remedy, and stops the hook', async (t) => {
  const { root, path, write, script, runHook, calls } = host(t);
  const file = (name: string) => `before-reboot.d/${name}`;
  write(file('a plain file'), '#!/bin/sh\n', 0o644);
  write(file('bom'), '\ufeff#!/bin/sh\n');
  write(file('crlf'), '#!/bin/sh\r\ntrue\r\n');
  write(file('crlf-without-shebang'), 'true\r\n');
  symlinkSync('nowhere', path(file('dangling')));
  mkdirSync(path(file('directory')));
  write(file('open'), '#!/bin/sh\n', 0o775);
  write(file('utf-16'), Buffer.from('\ufeff#!/bin/sh\n', 'utf16le'));
  script(file('works'), "echo works >>calls # '\r' is fine here");
  const faults = async () =>
    Object.fromEntries((await programsOf('before-reboot', root, new Map())).map(({ name, fault }) => [name, fault]));
  const windows = { remedy: /^run 'dos2unix / };
  t.match(await faults(), {
    'a plain file': { text: /is not executable/, remedy: /chmod \+x .*a plain file/ },
    ...{ bom: windows, crlf: windows, 'crlf-without-shebang': windows, 'utf-16': windows },
    dangling: { text: /cannot be read \(ENOENT\)/ },
    directory: { text: /is not a file/ },
    open: { remedy: /chmod go-w/ },
    works: null,
  });
  t.match(await runHook(), { text: /^on node1, the hook .*a plain file is not executable/ });
  t.same(calls(), []);
  if (process.getuid?.() === 0) {
    chownSync(path(file('works')), 1, 1);
    t.match(await faults(), { works: { remedy: /chown root/ } });
  }
  write('after-run.d');
  t.match(await programsOf('after-run', root, new Map()), [{ fault: { text: /ENOTDIR/ } }]);
});

t.test("a host with Ceph gets the package's hook, unless a file replaces or masks it", async (t) => {
  const { path, write, agent } = host(t);
  t.same(await agent().programs(), []);
  mkdirSync(path('var/lib/ceph'), { recursive: true });
  const programs = await agent().programs();
  t.same(
    programs.map(({ hook, name, file }) => [hook, name, statSync(file).mode & 0o100]),
    hookNames.map((hook) => [hook, '05-ceph', 0o100]),
  );
  write('ok-to-stop.d/05-ceph');
  write('before-reboot.d/01-first');
  mkdirSync(path('after-reboot.d'));
  symlinkSync('/dev/null', path('after-reboot.d/05-ceph'));
  const builtIn = programs[0]?.file;
  t.same(
    (await agent().programs()).map(({ file }) => file),
    [path('ok-to-stop.d/05-ceph'), path('before-reboot.d/01-first'), builtIn, builtIn],
  );
});

t.test('programs run in order, once for each key, and their output goes to a private file', async (t) => {
  const { path, script, runHook, calls } = host(t);
  script('before-reboot.d/20 $b.sh', 'echo second >>calls; cat');
  script('before-reboot.d/10-a', 'echo "$HOLDFAST_HOOK $HOLDFAST_NODE" >>calls; echo out; echo error >&2');
  const begun: string[] = [];
  t.equal(await runHook({ onProgram: (name) => begun.push(name) }), null);
  t.same(begun, ['10-a', '20 $b.sh']);
  t.equal(await runHook({ attempt: '2' }), null);
  t.same(calls(), ['before-reboot node1', 'second']);
  t.equal(readFileSync(path('logs/before-reboot.10-a.log'), 'utf8'), 'out\nerror\n');
  t.equal(statSync(path('logs')).mode & 0o777, 0o700);
  await runHook({ key: 'boot/8' });
  t.equal(calls().length, 4);
});

t.test('a new agent waits for the program that the old one has started, and takes its result', async (t) => {
  const { path, script, runHook, calls, untilExists } = host(t);
  script('before-reboot.d/upgrade', `echo ran >>calls; ${untilReleased}; exit 3`);
  const first = runHook();
  await untilExists('started');
  const second = runHook();
  t.equal(await Promise.race([second, sleep(300, 'waits')]), 'waits');
  rmSync(path('started'));
  for (const failure of await Promise.all([first, second])) t.match(failure, { text: /exit status 3/ });
  t.same(calls(), ['ran']);
});

t.test('any agent can wait for the end of a program', async (t) => {
  const { path, script, runHook, agent, untilExists } = host(t);
  await agent().hooksEnded();
  script('before-reboot.d/upgrade', untilReleased);
  const running = runHook();
  await untilExists('started');
  const ended = agent().hooksEnded();
  t.equal(await Promise.race([ended, sleep(300, 'waits')]), 'waits');
  rmSync(path('started'));
  await Promise.all([running, ended]);
});

t.test('a daemon that a program leaves behind holds up nothing', async (t) => {
  const { script, runHook, calls } = host(t);
  script('before-reboot.d/a', ': >alive; while [ -e alive ]; do sleep 0.1; done &');
  script('before-reboot.d/b', 'echo ran >>calls');
  t.equal(await runHook(), null);
  t.same(calls(), ['ran']);
});

t.test('a failed program stops the rest, and runs again only for another attempt', async (t) => {
  const { path, write, script, runHook, calls } = host(t);
  script('before-reboot.d/a', 'echo a >>calls');
  script('before-reboot.d/b', 'echo b >>calls; echo secret; echo secret >&2; [ -e fixed ]');
  script('before-reboot.d/c', 'echo c >>calls');
  const failure = await runHook();
  t.match(failure, {
    text: /^on node1, the before-reboot hook b has failed \(exit status 1\)/,
    remedy: `see ${path('logs/before-reboot.b.log')} there`,
  });
  t.notMatch(JSON.stringify(failure), 'secret');
  write('fixed');
  t.same(await runHook(), failure);
  t.equal(await runHook({ attempt: '2' }), null);
  t.same(calls(), ['a', 'b', 'b', 'c']);
});

t.test('an abort lets the running program finish, and starts no other', async (t) => {
  const { path, script, runHook, calls, untilExists } = host(t);
  script('before-reboot.d/a', `${untilReleased}; echo a >>calls`);
  script('before-reboot.d/b', 'echo b >>calls');
  const ended = new AbortController();
  const running = runHook({ signal: ended.signal });
  await untilExists('started');
  ended.abort();
  rmSync(path('started'));
  t.match(await running, { text: /were interrupted/ });
  t.same(calls(), ['a']);
});

t.test('ok-to-stop is a yes only if all programs exit with 0', async (t) => {
  const { script, write, agent } = host(t);
  const ask = async (text: string, options: Partial<RebootHostOptions> = {}) => {
    script('ok-to-stop.d/replica', text);
    return (await agent(options).askOkToStop('node1'))?.text ?? null;
  };
  const no = (reason: string) => `its ok-to-stop hook replica says no (${reason})`;
  script('ok-to-stop.d/always', 'echo fine');
  t.equal(await ask('echo fine'), null);
  const talkative = 'seq 5000; echo "$HOLDFAST_HOOK $HOLDFAST_NODE"; echo; echo secret >&2; exit 1';
  t.equal(await ask(talkative), no('ok-to-stop node1'));
  t.equal(await ask('echo secret >&2; exit 2'), no('exit status 2'));
  write('ok-to-stop.d/always', '#!/bin/sh\n', 0o644);
  t.match(await ask('true'), /always is not executable/);
});

t.test('an ok-to-stop program that hangs is killed, and says no', async (t) => {
  const { script, agent } = host(t);
  script('ok-to-stop.d/replica', 'echo checking; sleep 60');
  t.match(await agent({ okToStopMs: 200 }).askOkToStop('node1'), { text: /says no \(no answer within 0.2 s\)/ });
});
