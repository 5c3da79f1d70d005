import { execFileSync } from 'node:child_process';
import t, { type Test } from 'tap';
import { textsOf } from '../../../src/core/problem.js';
import { type CommandRunner, runProcess } from '../../../src/host/os/process.js';
import { DiskReads } from '../../../src/host/storage/disk-reads.js';
import { Storage } from '../../../src/host/storage/storage.js';
import { exitWith } from '../../fixtures/host/storage-host.js';
import { needsRoot } from '../../fixtures/needs-root.js';

/** Every path leads to the block device 8:16, which has these files in /sys. */
function storageWith(t: Test, device: NonNullable<Parameters<Test['testdir']>[0]>): Storage {
  const root = t.testdir({ sys: { dev: { block: { '8:16': device } } } });
  return new Storage(async () => exitWith(0, ['/dev/sdb', '61b0 8 10 1 0', ''].join('\0')), root);
}

t.test('a read-only device bars a VM that writes to it', async (t) => {
  const lun = await storageWith(t, { ro: '1\n' }).volumeOf('/dev/drbd0');
  t.match(await lun.check(true), [{ text: /read-only device/, effect: 'cannot-run-yet' }]);
  t.same(await lun.check(false), []);
});

t.test('a LUN is identified by its WWID, and a name that the kernel has chosen gets a remark', async (t) => {
  const storage = storageWith(t, { ro: '0\n', wwid: 'naa.6\n' });
  const lun = await storage.volumeOf('/dev/disk/by-id/wwn-0x6');
  t.has(await lun.identify(), { kind: 'device', id: 'wwid:naa.6' });
  t.same([await lun.check(true), await lun.remarks()], [[], []]);
  t.match(textsOf(await (await storage.volumeOf('/dev/sdb')).remarks()), [/may be another device/]);
});

t.test('one path of a multipath device gets a remark with the right name', async (t) => {
  const storage = storageWith(t, { holders: { 'dm-0': { dm: { uuid: 'mpath-36\n' } } } });
  const lun = await storage.volumeOf('/dev/disk/by-path/one');
  t.match(await lun.remarks(), [{ remedy: 'use /dev/disk/by-id/dm-uuid-mpath-36' }]);
});

t.test('a device that cannot be read fails, although its node is on an in-memory file system', needsRoot, async (t) => {
  const directory = t.testdir();
  const prepare = 'mount -t tmpfs -o nodev none "$0"; mknod "$0/lun" b 0 0; exec "$@"';
  const prefix = ['--mount', '--propagation', 'private', 'sh', '-ec', prepare, directory];
  execFileSync('unshare', [...prefix, 'test', '-b', `${directory}/lun`]);
  const run: CommandRunner = (_, request) =>
    runProcess({ ...request, file: 'unshare', args: [...prefix, request.file, ...request.args] });
  t.equal(await new DiskReads(run).probe(`${directory}/lun`), 'fails');
});
