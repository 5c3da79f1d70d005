import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import t, { type Test } from 'tap';
import { readSharedStorage, sharedMounts } from '../../../src/host/heartbeat-disk/shared-storage.js';
import { parseMounts } from '../../../src/host/os/mounts.js';

/** As the agent sees it in its sandbox, where every mount is read-only. */
const mountinfo = `26 1 254:0 / / ro,relatime shared:1 - ext4 /dev/vda rw,discard
61 26 0:52 / /mnt/shared ro,relatime shared:31 - nfs4 192.0.2.5:/export/ha rw,vers=4.2,proto=tcp,clientaddr=192.0.2.1,addr=192.0.2.5
62 26 0:52 /logs /srv/the\\040logs ro,relatime shared:32 - nfs4 192.0.2.5:/export/ha rw,vers=4.2,addr=192.0.2.5
63 26 0:52 / /var/lib/containers/0123456789/ha ro,relatime - nfs4 192.0.2.5:/export/ha rw,vers=4.2,addr=192.0.2.5
64 26 0:53 / /mnt/iso ro,relatime - nfs 192.0.2.5:/export/iso ro,vers=3,addr=192.0.2.5
65 26 0:54 / /mnt/cephfs rw,relatime - ceph 198.51.100.2:6789,198.51.100.1:6789:/ha rw,name=node1,secret=<hidden>,acl
66 26 0:55 / /mnt/new rw,relatime - ceph node1@4d3c-11ee.cephfs=/ha rw,mon_addr=198.51.100.1:6789/198.51.100.2:6789
67 26 253:4 / /mnt/gfs rw,relatime - gfs2 /dev/mapper/shared-gfs rw
68 26 8:48 / /srv/data rw,relatime - ext4 /dev/sdd rw
`;

t.test('network mounts are found, each once, with a name that is the same on all nodes', async (t) => {
  const found = sharedMounts(parseMounts(mountinfo));
  t.strictSame(Object.fromEntries(found.map(({ path, id }) => [path, id])), {
    '/mnt/shared': '192.0.2.5:/export/ha',
    '/srv/the logs': '192.0.2.5:/export/ha/logs',
    '/mnt/iso': '192.0.2.5:/export/iso',
    '/mnt/cephfs': 'ceph 198.51.100.1:6789,198.51.100.2:6789:/ha',
    '/mnt/new': 'ceph 4d3c-11ee.cephfs=/ha',
    '/mnt/gfs': '/dev/mapper/shared-gfs',
  });
  const against = Object.fromEntries(found.map((each) => [each.path, each.against]));
  t.equal(against['/mnt/shared'], null, 'the sandbox of the agent makes no storage read-only');
  t.match(against['/mnt/iso'], /read-only/);
  t.match(against['/mnt/gfs'], /GFS2, whose locking depends on the cluster network/);
});

const scsi = 'platform/host3/session1/target3:0:0';

/** Creates the files of a node with these devices: each has its place, its files, and its names in /dev/disk/by-id. */
function machine(
  t: Test,
  devices: Readonly<
    Record<string, readonly [place: string, files: Readonly<Record<string, string>>, links?: string[]]>
  >,
): string {
  const root = mkdtempSync(join(tmpdir(), 'holdfast-storage-'));
  t.teardown(() => rmSync(root, { recursive: true, force: true }));
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), `${text}\n`);
  };
  const link = (target: string, path: string): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    symlinkSync(target, join(root, path));
  };
  write('proc/self/mountinfo', mountinfo);
  for (const [name, [place, files, links = []]] of Object.entries(devices)) {
    link(`../../devices/${place}/${name}`, `sys/class/block/${name}`);
    mkdirSync(join(root, `sys/devices/${place}/${name}`), { recursive: true });
    for (const [file, text] of Object.entries(files)) {
      write(file.startsWith('/') ? file.slice(1) : `sys/devices/${place}/${name}/${file}`, text);
    }
    for (const each of links) link(`../../${name}`, `dev/disk/by-id/${each}`);
  }
  return root;
}

async function disksOf(root: string) {
  const found = (await readSharedStorage(root)).filter(({ path }) => path.startsWith('/dev/'));
  return Object.fromEntries(found.map(({ id, ...rest }) => [id, rest]));
}

t.test('disks are found by how they are attached', async (t) => {
  const root = machine(t, {
    sda: ['pci0000:00/0000:00:1f.2/ata1/host0/target0:0:0/0:0:0:0/block', { dev: '8:0' }, ['wwn-0x500a', 'ata-SSD']],
    nvme0n1: ['pci0000:00/0000:01:00.0/nvme/nvme0', { dev: '259:0' }, ['nvme-eui.0025']],
    sdb: [`${scsi}/3:0:0:0/block`, { dev: '8:16' }, ['scsi-36001405aa', 'wwn-0x6001405aa', 'scsi-SLIO-ORG_ha']],
    sdc: [`${scsi}/3:0:0:1/block`, { dev: '8:32', 'device/wwid': 'naa.6001405bb' }],
    sdd: ['pci0000:00/0000:02:00.0/host1/rport-1:0-0/target1:0:0/1:0:0:0/block', { dev: '8:48' }, ['wwn-0x6001405cc']],
    vda: ['pci0000:00/0000:00:04.0/virtio1/block', { dev: '254:0' }, ['virtio-shared1']],
    vdb: ['pci0000:00/0000:00:05.0/virtio2/block', { dev: '254:16' }],
  });
  t.strictSame(await disksOf(root), {
    'wwn-0x6001405aa': { path: '/dev/disk/by-id/wwn-0x6001405aa', mayBeLocal: false, against: null },
    'wwn-0x6001405bb': {
      path: '/dev/sdc',
      mayBeLocal: false,
      against: 'its name /dev/sdc may change at the next boot',
    },
    'wwn-0x6001405cc': {
      path: '/dev/disk/by-id/wwn-0x6001405cc',
      mayBeLocal: false,
      against: 'it is mounted at /srv/data',
    },
    'virtio-shared1': { path: '/dev/disk/by-id/virtio-shared1', mayBeLocal: true, against: 'it is mounted at /' },
  });
});

t.test('a disk that is in use here is not a candidate, but a free partition on it is', async (t) => {
  const disk = `${scsi}/3:0:0:0/block`;
  const root = machine(t, {
    sdb: [disk, { dev: '8:16', '/run/udev/data/b8:16': 'E:ID_PART_TABLE_TYPE=gpt' }, ['wwn-0x1']],
    sdb1: [
      `${disk}/sdb`,
      { dev: '8:17', '/run/udev/data/b8:17': 'E:ID_PART_TABLE_TYPE=gpt\nE:ID_PART_ENTRY_NUMBER=1' },
      ['wwn-0x1-part1'],
    ],
    sdb2: [`${disk}/sdb`, { dev: '8:18', '/run/udev/data/b8:18': 'E:ID_FS_TYPE=LVM2_member' }, ['wwn-0x1-part2']],
    sde: [`${scsi}/3:0:0:2/block`, { dev: '8:64', 'holders/md0/x': '' }, ['wwn-0x2']],
    sdf: [`${scsi}/3:0:0:3/block`, { dev: '8:80', '/run/udev/data/b8:80': 'E:ID_PART_TABLE_TYPE=dos' }, ['wwn-0x3']],
  });
  const against = Object.fromEntries(Object.entries(await disksOf(root)).map(([id, each]) => [id, each.against]));
  t.strictSame(against, {
    'wwn-0x1': 'it has partitions',
    'wwn-0x1-part1': null,
    'wwn-0x1-part2': 'it contains LVM2_member',
    'wwn-0x2': 'md0 uses it',
    'wwn-0x3': 'it contains a partition table',
  });
});

t.test('the paths of a multipath device are one disk', async (t) => {
  const path = { 'holders/dm-0/x': '', 'device/wwid': 'naa.6001405dd' };
  const root = machine(t, {
    sdb: [`${scsi}/3:0:0:0/block`, { dev: '8:16', ...path }],
    sdc: ['platform/host4/session2/target4:0:0/4:0:0:0/block', { dev: '8:32', ...path }],
    'dm-0': [
      'virtual/block',
      { dev: '253:0', 'dm/uuid': 'mpath-36001405dd', 'slaves/sdb/x': '', 'slaves/sdc/x': '' },
      ['dm-uuid-mpath-36001405dd', 'wwn-0x6001405dd'],
    ],
    'dm-1': ['virtual/block', { dev: '253:1', 'dm/uuid': 'LVM-abc' }, ['dm-uuid-LVM-abc']],
  });
  t.strictSame(await disksOf(root), {
    'wwn-0x6001405dd': { path: '/dev/disk/by-id/wwn-0x6001405dd', mayBeLocal: false, against: null },
  });
});

t.test('an RBD image must not have an exclusive lock', async (t) => {
  const image = (number: number, name: string, features: string) => ({
    dev: `252:${number}`,
    [`/sys/bus/rbd/devices/${number}/pool`]: 'ha',
    [`/sys/bus/rbd/devices/${number}/name`]: name,
    [`/sys/bus/rbd/devices/${number}/features`]: features,
  });
  const root = machine(t, {
    rbd0: ['rbd/0/block', image(0, 'locked', '0x000000000000003d')],
    rbd1: ['rbd/1/block', image(1, 'shared', '0x0000000000000001')],
  });
  const disks = await disksOf(root);
  t.match(disks['ha/locked'], { path: '/dev/rbd/ha/locked', against: /exclusive lock.*--image-shared/ });
  t.match(disks['ha/shared'], { path: '/dev/rbd/ha/shared', against: null });
});

t.test('a node without these files has no shared storage', async (t) => {
  t.strictSame(await disksOf(machine(t, {})), {});
});
