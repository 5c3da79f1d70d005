import { join } from 'node:path';
import t from 'tap';
import { unsafeMigration } from '../../../../src/host/drivers/libvirt/checks/unsafe-migration.js';
import { Storage } from '../../../../src/host/storage/storage.js';

const vm = (disk = '') => `<domain><devices>${disk}</devices></domain>`;
const libvirtOf = (version: number) => ({ version: async () => version });
const current = libvirtOf(10_009_000);

t.test('a file is unsafe unless libvirt knows its file system to be shared, or is told so', async (t) => {
  const conf = '#shared_filesystems = ["/srv/old"]\nshared_filesystems = [\n  "/srv/moose",\n]\n';
  const root = t.testdir({ etc: { libvirt: { 'qemu.conf': conf } } });
  const verdict = (file: string, type: string, libvirt = current) =>
    unsafeMigration(libvirt, vm(), new Map([[file, { type }]]), root);
  for (const type of ['nfs4', 'ceph', 'fuse.glusterfs', 'ocfs2']) t.equal(await verdict('/srv/a', type), null);
  t.match(await verdict('/srv/a', 'ext4'), { text: /as unsafe.* \/srv\/a \(ext4\) .*: move the disk/ });
  t.equal(await verdict('/srv/moose/a', 'fuse'), null);
  t.match(await verdict('/srv/moose/a', 'fuse', libvirtOf(10_008_000)), { text: /unsafe/ }, 'it ignores the setting');
  for (const file of ['/srv/moose2/a', '/srv/old/a']) t.match(await verdict(file, 'fuse'), { text: /unsafe/ });
});

t.test('an NVMe disk of the host is unsafe if it is writable', async (t) => {
  t.match(await unsafeMigration(current, vm('<disk type="nvme"/>'), new Map(), '/'), { text: /NVMe/ });
  t.equal(await unsafeMigration(current, vm('<disk type="nvme"><readonly/></disk>'), new Map(), '/'), null);
});

t.test('only regular files are judged by their file system', async (t) => {
  const directory = t.testdir({ disk: '' });
  const [file, gone] = [join(directory, 'disk'), join(directory, 'gone')];
  const volumes = await Promise.all([file, gone, '/dev/null'].map((path) => new Storage().volumeOf(path)));
  t.same(
    volumes.flatMap(({ label, mount }) => (mount ? label : [])),
    [file],
  );
});
