import { execFileSync, spawnSync } from 'node:child_process';
import { closeSync, constants, openSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t, { type Test } from 'tap';
import { prepareDisk } from '../../../src/cli/heartbeat-disk/prepare.js';
import { textsOf } from '../../../src/core/problem.js';
import { deviceRefusal, storageProblems } from '../../../src/host/heartbeat-disk/storage-problems.js';
import { mountOf, readMounts } from '../../../src/host/os/mounts.js';
import { runHoldfast, withOutput } from '../../fixtures/agent/run-holdfast.js';
import { diskDirectory, needsLoop, prepare } from '../../fixtures/host/heartbeat-disks.js';
import { needsRoot } from '../../fixtures/needs-root.js';

const daemon = fileURLToPath(new URL('../../../src/daemon/holdfastd.js', import.meta.url));
const diskBytes = 4 * 1_024 * 1_024;
const corosync = t.testdir({
  'corosync.conf': 'totem {\n  version: 2\n  cluster_name: office\n}\nnodelist {\n}\n',
});
const run = (path: string, json = false) => withOutput(() => prepareDisk(path, json, corosync));

/** Writes into a file or device at this offset, bypassing the page cache. */
function put(path: string, data: Uint8Array, at: number): void {
  const args = [`of=${path}`, `seek=${at}`, 'oflag=seek_bytes', 'conv=notrunc,fsync', 'status=none'];
  execFileSync('dd', args, { input: data });
}

t.test('a directory gets a file, once for each cluster', needsRoot, async (t) => {
  const path = diskDirectory(t, '/var/lib');
  const { type = '' } = mountOf(path, await readMounts('/')) ?? {};
  const warning = `${path} is on a local disk (${type}), which no other node can reach: mount the shared storage`;
  t.match(await run(path), {
    exitCode: 0,
    stderr: `warning: ${warning}\n`,
    stdout: [
      `the heartbeat disk ${path} is prepared for the cluster office`,
      `to use it on all nodes, run: holdfast disk set ${path}`,
      '',
    ].join('\n'),
  });
  t.strictSame(readdirSync(path), ['holdfast-office.pulses']);
  const file = join(path, 'holdfast-office.pulses');
  const { size, blocks, mode } = statSync(file);
  t.strictSame([size, mode & 0o777], [diskBytes, 0o600]);
  t.ok(blocks * 512 >= diskBytes, 'its space is reserved');
  const before = readFileSync(file);
  t.strictSame(JSON.parse((await run(path, true)).stdout), {
    ...{ path, cluster: 'office', unchanged: true },
    warnings: [warning],
  });
  t.ok(readFileSync(file).equals(before));
  t.equal(prepare(path, 'other'), 'prepared', 'clusters can share a directory');
  await t.rejects(run(join(path, 'holdfast-other.pulses')), {
    code: 'HF_CONFLICT',
    message: /belongs to the cluster other: /,
  });
});

t.test('a path that holdfast-disk cannot see is refused', needsRoot, async (t) => {
  const path = diskDirectory(t);
  const message =
    /^the heartbeat disk \/var\/tmp\/\S+ is under \/var\/tmp, where holdfast-disk sees only its own files/;
  await t.rejects(run(path), { code: 'HF_CONFLICT', message });
  t.strictSame(readdirSync(path), []);
  const config = join(path, 'holdfast.conf');
  const check = (pulseDisk: string) => {
    writeFileSync(config, `pulseDisk = "${pulseDisk}"\n`);
    return spawnSync(process.execPath, [daemon, '--config', config, '--check'], { encoding: 'utf8' });
  };
  t.match(check('/tmp/ha'), { status: 78, stderr: /the heartbeat disk \/tmp\/ha is under \/tmp, where/ });
  t.match(check('/tmpfs/ha'), { status: 0, stderr: '' });
});

t.test('a directory may contain the file of an attempt that was killed', needsRoot, async (t) => {
  const path = diskDirectory(t, '/var/lib');
  const file = join(path, 'holdfast-office.pulses');
  writeFileSync(file, Buffer.alloc(4_096));
  await t.rejects(run(path), {
    code: 'HF_CONFLICT',
    message: `the heartbeat disk ${path} has an incomplete file: delete ${file}, and try again`,
  });
  writeFileSync(file, Buffer.alloc(diskBytes));
  t.match(await run(path), { exitCode: 0, stdout: /is prepared for/ });
});

t.test('a file is used only if it has the right size and is all zero', needsRoot, async (t) => {
  const directory = diskDirectory(t, '/var/lib');
  const file = (name: string, bytes: number): string => {
    writeFileSync(join(directory, name), Buffer.alloc(bytes));
    return join(directory, name);
  };
  t.match(await run(file('zero', diskBytes)), { exitCode: 0 });
  for (const at of [0, 4_096, diskBytes - 1]) {
    const path = file(`data-${at}`, diskBytes);
    put(path, Buffer.from('x'), at);
    const before = readFileSync(path);
    await t.rejects(run(path), { code: 'HF_CONFLICT', message: /contains other data, such as / });
    t.ok(readFileSync(path).equals(before), `one byte at ${at}`);
  }
  await t.rejects(run(file('long', diskBytes + 1)), { code: 'HF_CONFLICT', message: /not exactly 4 MiB: / });
  await t.rejects(run('/dev/null'), { code: 'HF_CONFLICT', message: /not a block device, a file or/ });
  await t.rejects(run(join(directory, 'none')), { code: 'HF_NOT_FOUND', message: /^.* does not exist: name a block/ });
});

/** Returns a block device of 64 MiB that is all zero. */
function loopDevice(t: Test): string {
  const file = join(diskDirectory(t), 'image');
  execFileSync('truncate', ['-s', '64M', file]);
  const device = execFileSync('losetup', ['--find', '--show', '--partscan', file], { encoding: 'utf8' }).trim();
  t.teardown(() => execFileSync('losetup', ['--detach', device]));
  return device;
}

t.test('an empty device is used, unless it is already in use', needsLoop, async (t) => {
  const device = loopDevice(t);
  const holder = openSync(device, constants.O_RDWR | constants.O_EXCL);
  await t.rejects(run(device), { code: 'HF_CONFLICT', message: /is in use by a mount, LVM, RAID or multipath: / });
  closeSync(holder);
  t.match(await run(device), { exitCode: 0, stdout: /is prepared for/ });
  t.match(await run(device), { exitCode: 0, stdout: /is already prepared/ });
  const other = loopDevice(t);
  partition(other);
  t.match(await run(`${other}p1`), { exitCode: 0, stdout: /is prepared for/ }, 'an empty partition');
});

t.test('a device with data of any kind is left alone', needsLoop, async (t) => {
  const cases: [name: string, (device: string) => void, RegExp][] = [
    [
      'a file system',
      (device) => execFileSync('mkfs.ext4', ['-q', device]),
      /something else \(ext4\): choose an empty disk/,
    ],
    [
      'RAID, whose mark is at the end',
      (device) => put(device, Buffer.from('fc4e2ba9', 'hex'), 64 * 1_024 * 1_024 - 65_536),
      /something else \(linux_raid_member\)/,
    ],
    ['partitions', partition, /something else \(dos\)/],
    [
      'partitions whose table was overwritten',
      (device) => {
        partition(device);
        put(device, Buffer.alloc(512), 0);
      },
      /has partitions: /,
    ],
  ];
  for (const [name, fill, message] of cases) {
    const device = loopDevice(t);
    fill(device);
    const before = execFileSync('sha256sum', [device], { encoding: 'utf8' });
    await t.rejects(run(device), { code: 'HF_CONFLICT', message }, name);
    t.equal(execFileSync('sha256sum', [device], { encoding: 'utf8' }), before, `${name}: nothing was written`);
  }
});

/** Writes a table with one Linux partition of 32 MiB, and registers it with the kernel. */
function partition(device: string): void {
  const table = Buffer.alloc(512);
  table.writeUInt8(0x83, 446 + 4);
  table.writeUInt32LE(2_048, 446 + 8);
  table.writeUInt32LE(65_536, 446 + 12);
  table.writeUInt16LE(0xaa55, 510);
  put(device, table, 0);
  // The kernel may not know this kind of table itself.
  execFileSync('partx', ['--update', device]);
}

t.test('an RBD image with exclusive-lock is refused, and doctor reports it', needsRoot, async (t) => {
  const rootWith = (features: string) => {
    const image = { pool: 'ha', name: 'pulses', features };
    const block = { rbd0: t.fixture('symlink', '../../devices/rbd/0/block/rbd0') };
    const devices = { rbd: { 0: { block: { rbd0: { dev: '252:0' } } } } };
    const dev = { rbd: { 'holdfast-test': { pulses: t.fixture('symlink', '../../rbd0') } } };
    return { dev, sys: { class: { block }, devices, bus: { rbd: { devices: { 0: image } } } } };
  };
  const roots = t.testdir({ locked: rootWith('0x000000000000003d'), shared: rootWith('0x0000000000000001') });
  const path = '/dev/rbd/holdfast-test/pulses';
  const message = /RBD image with exclusive-lock, .*: create an image with 'rbd create --image-shared'$/;
  await t.rejects(prepareDisk(path, false, corosync, join(roots, 'locked')), { code: 'HF_CONFLICT', message });
  t.match(textsOf(await storageProblems(path, [], join(roots, 'locked'))), [message]);
  t.equal(await deviceRefusal(path, join(roots, 'shared')), null);
  t.strictSame(await storageProblems(path, [], join(roots, 'shared')), []);
});

t.test('invalid arguments are refused immediately', async (t) => {
  t.match(await runHoldfast(['disk', 'prepare', '']), { exitCode: 2, stderr: /the path must not be empty/ });
  t.match(await runHoldfast(['disk', 'prepare']), { exitCode: 2, stderr: /missing required argument 'path'/ });
});
