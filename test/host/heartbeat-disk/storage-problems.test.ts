/** Looks up routes only towards the loopback interface. */

import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import t from 'tap';
import { textsOf } from '../../../src/core/problem.js';
import { serversOf, storageProblems } from '../../../src/host/heartbeat-disk/storage-problems.js';
import { measureWrite } from '../../../src/host/heartbeat-disk/write-time.js';
import { mountOf, parseMounts } from '../../../src/host/os/mounts.js';

const mountinfo = `26 1 254:0 / / rw - ext4 /dev/vda rw
61 26 0:52 / /mnt/shared rw - nfs4 nas:/export rw,vers=4.2,clientaddr=127.0.0.1,addr=127.0.0.1
62 26 0:53 / /mnt/gfs rw - gfs2 /dev/mapper/gfs rw
63 26 0:54 / /mnt/old rw - ceph 192.0.2.1:6789,[2001:db8::2]:6789:/ha rw,name=ha
64 26 0:55 / /mnt/new rw - ceph ha@4d3c.cephfs=/ rw,mon_addr=192.0.2.1:6789/192.0.2.2:6789
`;

const root = mkdtempSync(join(tmpdir(), 'holdfast-problems-'));
t.teardown(() => rmSync(root, { recursive: true, force: true }));
function write(path: string, text: string): void {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), `${text}\n`);
}
write('proc/self/mountinfo', mountinfo);

t.test('the servers of a path are those of its mount', async (t) => {
  const mounts = parseMounts(mountinfo);
  const servers = (path: string) => [mountOf(path, mounts)].flatMap((mount) => (mount ? serversOf(mount) : []));
  t.strictSame(servers('/mnt/shared/pulses'), ['127.0.0.1']);
  t.strictSame(servers('/mnt/shared2'), []);
  t.strictSame(servers('/mnt/old'), ['192.0.2.1', '2001:db8::2']);
  t.strictSame(servers('/mnt/new'), ['192.0.2.1', '192.0.2.2']);
});

t.test('storage behind a corosync link fails together with the network', async (t) => {
  const [problem, ...more] = await storageProblems('/mnt/shared', ['127.0.0.1'], root);
  t.match(
    problem?.text,
    /^\/mnt\/shared does not help if all links fail, .* 127\.0\.0\.1 uses a corosync link \(lo\): connect/,
  );
  t.strictSame(more, []);
  t.strictSame(await storageProblems('/mnt/shared', ['192.0.2.77'], root), [], 'another network does not');
});

t.test('the same holds for iSCSI', async (t) => {
  const place = 'devices/platform/host3/session7/target3:0:0/3:0:0:0/block/sdb';
  write(`sys/${place}/dev`, '8:16');
  write('sys/class/iscsi_connection/connection7:0/persistent_address', '127.0.0.1');
  mkdirSync(join(root, 'sys/class/block'), { recursive: true });
  symlinkSync(`../../${place}`, join(root, 'sys/class/block/sdb'));
  mkdirSync(join(root, 'dev/disk/by-id'), { recursive: true });
  symlinkSync('../../sdb', join(root, 'dev/disk/by-id/wwn-0x1'));
  t.match(textsOf(await storageProblems('/dev/disk/by-id/wwn-0x1', ['127.0.0.1'], root)), [
    /its server 127\.0\.0\.1 uses a corosync link/,
  ]);
  t.strictSame(await storageProblems('/dev/disk/by-id/wwn-0x1', [], root), []);
});

t.test('the same holds for RBD, whose monitors are known', async (t) => {
  write('sys/devices/rbd/0/block/rbd0/dev', '252:0');
  write('sys/bus/rbd/devices/0/config_info', '127.0.0.1:6789,127.0.0.1:6790 name=ha ha pulses -');
  symlinkSync('../../devices/rbd/0/block/rbd0', join(root, 'sys/class/block/rbd0'));
  t.match(textsOf(await storageProblems('/dev/rbd0', ['127.0.0.1'], root)), [
    /its server 127\.0\.0\.1 uses a corosync link/,
  ]);
});

t.test('multipath that queues blocks writes', async (t) => {
  write('sys/devices/virtual/block/dm-0/dm/uuid', 'mpath-36001405dd');
  write('sys/devices/virtual/block/dm-0/dm/name', 'mpatha');
  symlinkSync('../../devices/virtual/block/dm-0', join(root, 'sys/class/block/dm-0'));
  const { PATH = '' } = process.env;
  const programs = t.testdir({});
  process.env.PATH = `${programs}:${PATH}`;
  t.teardown(() => {
    process.env.PATH = PATH;
  });
  for (const [features, found] of [
    ['1 queue_if_no_path', [/^writes to \/dev\/dm-0 block while all paths are down .*: set no_path_retry/]],
    ['0', []],
  ] as const) {
    const table = `0 2097152 multipath ${features} 1 alua 1 1 service-time 0 1 2 8:16 1 1`;
    const script = `#!/bin/sh\n[ "$*" = 'table mpatha' ] && echo '${table}'\n`;
    writeFileSync(join(programs, 'dmsetup'), script, { mode: 0o755 });
    const problems = await storageProblems('/dev/dm-0', [], root);
    t.equal(problems.length, found.length);
    t.match(textsOf(problems), found);
  }
});

t.test('a local file system is not shared, and GFS2 needs the network', async (t) => {
  t.match(textsOf(await storageProblems('/srv/pulses', [], root)), [/on a local disk \(ext4\).*: mount the shared/]);
  t.match(textsOf(await storageProblems('/mnt/gfs', [], root)), [
    /because it is GFS2, whose locking depends on the cluster network/,
  ]);
});

t.test('the duration of a write is measured, and nothing is left behind', async (t) => {
  const directory = t.testdir({});
  const tookMs = await measureWrite(directory);
  t.ok(typeof tookMs === 'number' && tookMs > 0, `${tookMs} ms`);
  t.strictSame(readdirSync(directory), []);
  t.equal(await measureWrite(join(directory, 'missing')), null);
});

t.test('the write test tells a slow host from storage that hangs', async (t) => {
  const directory = t.testdir({});
  const [node, wrapper] = [process.execPath, join(directory, 'node')];
  const before = (script: string) => writeFileSync(wrapper, `#!/bin/sh\n${script}\nexec ${node} "$@"`, { mode: 0o755 });
  t.intercept(process, 'execPath', { value: wrapper });
  before('sleep 1.5');
  t.type(await measureWrite(directory, 1_000), 'number');
  before(`[ "$3" != '${directory}' ] || exec sleep 60`);
  t.equal(await measureWrite(directory, 1), 'late');
});
