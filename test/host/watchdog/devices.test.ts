import { execFile, execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createConnection, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import t from 'tap';
import { loadNative } from '../../../src/host/os/native.js';
import {
  busyCause,
  findHolder,
  readKernelWatchdog,
  refusalOnceOpen,
  refusalToArm,
} from '../../../src/host/watchdog/devices.js';
import { createWatchdog } from '../../../src/host/watchdog/keeper.js';
import { shortestTimeoutS } from '../../../src/host/watchdog/timing.js';
import { fakeRoot } from '../../fixtures/watchdog/watchdog-trees.js';

const i6300esb = {
  dev: '511:0',
  identity: 'i6300ESB timer',
  state: 'active',
  timeout: '30',
  min_timeout: '1',
  max_timeout: '2046',
  nowayout: '1',
  pretimeout: '5',
  bootstatus: '32',
};

t.test('the entry in sysfs is found by device number, not by name', async (t) => {
  const { root, device, watchdog } = fakeRoot(t);
  watchdog('watchdog0', i6300esb);
  watchdog('watchdog1', {
    dev: '511:1',
    identity: 'Software Watchdog',
    state: 'inactive',
    timeout: '60',
    nowayout: '0',
  });
  device('watchdog', 10, 130);
  device('watchdog0', 511, 0);
  device('by-another-name', 511, 1);
  const expected = {
    identity: 'i6300ESB timer',
    driver: null,
    active: true,
    timeoutS: 30,
    minTimeoutS: 1,
    maxTimeoutS: 2046,
    pretimeoutS: 5,
    timeLeftS: null,
    nowayout: true,
    bootStatus: 0x20,
    stopsOnClose: false,
    inSysfs: true,
  };
  t.same(await readKernelWatchdog('/dev/watchdog0', root), expected);
  t.same(await readKernelWatchdog('/dev/watchdog', root), expected, 'another name for watchdog0');
  t.match(await readKernelWatchdog('/dev/by-another-name', root), {
    identity: 'Software Watchdog',
    active: false,
    maxTimeoutS: 0,
    nowayout: false,
  });
});

t.test('a watchdog that the death of the agent would stop is not armed', async (t) => {
  const { root, device, watchdog } = fakeRoot(t);
  device('watchdog0', 511, 0);
  const cases = [
    { options: '0x8080', nowayout: '0', refused: true },
    { options: '0x8180', nowayout: '0', refused: false },
    { options: '0x8080', nowayout: '1', refused: false },
  ];
  for (const { refused, ...attributes } of cases) {
    watchdog('watchdog0', { ...i6300esb, ...attributes });
    const refusal = refusalToArm('/dev/watchdog0', await readKernelWatchdog('/dev/watchdog0', root));
    if (refused)
      t.match(refusal, /cannot arm \/dev\/watchdog0, because its driver stops it when the agent dies .*nowayout=1/);
    else t.equal(refusal, null, JSON.stringify(attributes));
  }
});

t.test('the same driver is recognised once its device is open, if sysfs does not show its options', async (t) => {
  const { root, device, watchdog } = fakeRoot(t);
  device('watchdog0', 511, 0);
  const refusal = async (options: number, changes: Partial<typeof i6300esb> = {}) => {
    watchdog('watchdog0', { ...i6300esb, state: 'inactive', nowayout: '0', ...changes });
    return refusalOnceOpen('/dev/watchdog0', await readKernelWatchdog('/dev/watchdog0', root), options);
  };
  t.match(await refusal(0x8080), /its driver stops it when the agent dies/);
  t.equal(await refusal(0x8180), null);
  t.equal(await refusal(0x8080, { nowayout: '1' }), null);
  t.equal(
    await refusal(0x8080, { state: 'active' }),
    null,
    'resources that an earlier agent has started may be running',
  );
});

t.test("the shortest timeout is the driver's, even if it states none", (t) => {
  const itco = { identity: 'iTCO_wdt', minTimeoutS: 0 };
  const answers = (...refused: number[]) =>
    [2, 3, 5, 6, 60].map((askedS) => ({ askedS, setS: refused.includes(askedS) ? null : askedS }));
  t.equal(shortestTimeoutS(itco, []), 4);
  t.equal(shortestTimeoutS(itco, answers(2)), 3);
  t.equal(shortestTimeoutS(itco, answers(2, 3)), 4);
  t.equal(shortestTimeoutS({ identity: 'x', minTimeoutS: 1 }, answers(60)), 2, 'too long a timeout was refused');
  t.equal(shortestTimeoutS({ identity: 'x', minTimeoutS: 8 }, answers()), 8);
  t.end();
});

t.test('a legacy driver without an entry in sysfs', async (t) => {
  const { root, device } = fakeRoot(t);
  device('watchdog', 10, 130);
  t.match(await readKernelWatchdog('/dev/watchdog', root), {
    identity: 'unknown',
    active: false,
    timeoutS: 0,
    minTimeoutS: 0,
    maxTimeoutS: 0,
    inSysfs: false,
  });
});

t.test('files that are not watchdogs are refused', async (t) => {
  const { root, device, watchdog, write } = fakeRoot(t);
  watchdog('watchdog0', i6300esb);
  device('other', 511, 7);
  write('dev/watchdog9', 'a file');
  for (const path of ['/dev/other', '/dev/watchdog9', '/dev']) {
    await t.rejects(readKernelWatchdog(path, root), { code: 'HF_WATCHDOG', message: /is not a watchdog/ }, path);
  }
  await t.rejects(readKernelWatchdog('/dev/none', root), { code: 'HF_WATCHDOG', message: /there is no .*ENOENT/ });
  await t.rejects(readKernelWatchdog('/dev/other/x', root), { code: 'HF_WATCHDOG', message: /ENOTDIR/ });
});

t.test('the program that has a device open is named', async (t) => {
  const { root, device, watchdog, opens, write } = fakeRoot(t);
  watchdog('watchdog0', i6300esb);
  device('watchdog', 10, 130);
  device('watchdog0', 511, 0);
  device('watchdog1', 511, 1);
  device('null', 1, 3);
  write('proc/self-made', '');
  opens(40, 'innocent', 'dev/null');
  opens(41, 'other', 'dev/watchdog1');
  t.equal(await findHolder('/dev/watchdog0', root), undefined);
  t.match(await busyCause('/dev/watchdog0', root), /cannot be found in \/proc/);
  opens(812, 'watchdogd', 'dev/watchdog');
  t.same(await findHolder('/dev/watchdog0', root), { pid: 812, program: 'watchdogd' }, 'opened under its other name');
  t.equal(
    await busyCause('/dev/watchdog0', root),
    'held by pid 812 (watchdogd): stop that program, or choose another device',
  );
  opens(1, 'systemd', 'dev/watchdog0');
  t.match(await findHolder('/dev/watchdog0', root), { pid: 812 }, 'systemd may keep it for that program');
  rmSync(join(root, 'proc/812'), { recursive: true });
  t.equal(
    await busyCause('/dev/watchdog', root),
    "held by pid 1 (systemd, RuntimeWatchdogSec=30): set RuntimeWatchdogSec=0 under [Manager] in /etc/systemd/system.conf.d/zz-holdfast.conf, and run 'systemctl daemon-reexec', or choose another device",
  );
});

t.test('files outside /dev are not examined, because their file system may hang', async (t) => {
  const { root, device, watchdog, opens } = fakeRoot(t);
  watchdog('watchdog1', { ...i6300esb, dev: '511:1' });
  device('watchdog1', 511, 1);
  mkdirSync(join(root, 'mnt/nfs'), { recursive: true });
  opens(50, 'innocent', 'mnt/nfs/file');
  // If it were examined, it would be mistaken for the device.
  symlinkSync('../../dev/watchdog1', join(root, 'mnt/nfs/file'));
  t.equal(await findHolder('/dev/watchdog1', root), undefined);
});

t.test('without the device or without /proc there is no holder', async (t) => {
  const { root, device, watchdog } = fakeRoot(t);
  watchdog('watchdog1', { ...i6300esb, dev: '511:1' });
  t.equal(await findHolder('/dev/watchdog1', root), undefined);
  device('watchdog1', 511, 1);
  rmSync(join(root, 'proc'), { recursive: true });
  t.equal(await findHolder('/dev/watchdog1', root), undefined);
});

t.test('only watchdogs are opened', async (t) => {
  for (const device of ['/dev/null', '/etc/passwd', '/dev']) {
    const watchdog = createWatchdog({ device });
    await t.rejects(watchdog.adopt(), { code: 'HF_WATCHDOG', message: /is not a watchdog/ }, device);
    await t.rejects(watchdog.inspect(), { code: 'HF_WATCHDOG', message: /is not a watchdog/ }, device);
    t.equal(watchdog.stats().state, 'idle');
  }
  const none = createWatchdog({ device: '/dev/watchdog-none' });
  await t.rejects(none.adopt(), {
    code: 'HF_WATCHDOG',
    message: /^cannot open \/dev\/watchdog-none: it does not exist/,
  });
  t.match(await readKernelWatchdog('/dev/watchdog-none').catch((error: Error) => error.message), /load this board's/);
});

const resetOfNull = `
  const { createWatchdog } = await import(process.argv[1]);
  const watchdog = createWatchdog({ device: '/dev/null' });
  watchdog.onEvent((event) => {
    if (event.type !== 'reset-failed') return;
    console.log(JSON.stringify({ ...event, state: watchdog.stats().state }));
    process.exit(0);
  });
  watchdog.reset('test');
  setTimeout(() => {}, 5_000);
`;

t.test('without a watchdog neither sysrq nor reboot(2) is used', async (t) => {
  const port = fileURLToPath(new URL('../../../src/host/watchdog/keeper.js', import.meta.url));
  const trap = join(mkdtempSync(join(tmpdir(), 'holdfast-sysrq-')), 'trigger');
  t.teardown(() => rmSync(dirname(trap), { recursive: true }));
  writeFileSync(trap, '');
  // In case this test fails: sysrq is an ordinary file here, and reboot(2) ends only this pid namespace.
  const mask = '[ ! -e /proc/sysrq-trigger ] || mount --bind "$0" /proc/sysrq-trigger';
  const script = `${mask} && exec "$1" --input-type=module -e "$2" "$3"`;
  const args = ['-p', '-f', '-m', '--mount-proc', '--kill-child', 'sh', '-c', script, trap];
  const { stdout } = await promisify(execFile)('unshare', [...args, process.execPath, resetOfNull, port]);
  t.same(JSON.parse(stdout), { type: 'reset-failed', error: 'ENOTTY', state: 'expired' });
  t.equal(execFileSync('cat', [trap], { encoding: 'utf8' }), '', 'sysrq was not written');
});

t.test('the peer credentials of a socket', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-peer-'));
  t.teardown(() => rmSync(folder, { recursive: true }));
  const path = join(folder, 'socket');
  const native = loadNative();
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(path, resolve));
  const accepted = new Promise<Socket>((resolve) => server.once('connection', resolve));
  const client = createConnection(path);
  const { fd } = ((await accepted) as unknown as { _handle: { fd: number } })._handle;
  t.same(native.peerCredentials(fd), { pid: process.pid, uid: process.getuid?.(), gid: process.getgid?.() });
  t.equal(native.peerCredentials(-1), 9, 'EBADF');
  client.destroy();
  server.close();
});
