/** storage.cfg and replication.cfg, and which nodes have the data of a guest. */

import t from 'tap';
import { missingData, parseReplicas, parseStorages, pathOf } from '../../../src/proxmox/formats/storage.js';
import { guest, storages } from '../../fixtures/proxmox/builders.js';

t.test('a storage is shared by its type, or because it says so', async (t) => {
  const shared = [...storages.values()].filter(({ isShared }) => isShared).map(({ id }) => id);
  t.strictSame(shared, ['nas', 'ceph', 'san', 'old']);
});

t.test('both ends of a replication job have a replica, unless it is disabled or being removed', async (t) => {
  const jobs = [
    '100-0\n\ttarget b\n\tsource a',
    '100-1\n\ttarget c',
    '101-0\n\ttarget b\n\tdisable',
    '102-0\n\ttarget b\n\tremove_job full',
  ];
  t.strictSame([...parseReplicas(jobs.map((job) => `local: ${job}\n`).join('\n'))], [['100', ['b', 'a', 'c']]]);
});

t.test('the nodes that have the data of a guest on node1 with a replication job to node2', async (t) => {
  for (const [volume, expected] of [
    ['nas:a', '123'],
    ['san:a', '123'],
    ['ceph:a', '23'],
    ['old:a', ''],
    ['local:a', '1'],
    ['unknown:a', '1'],
    ['/dev/sdb', '1'],
    ['/dev/sdb,shared=1', '123'],
    ['tank:a', '12'],
    ['tank:a,replicate=0', '1'],
    ['tank:a\nscsi1: local:b', '1'],
  ] as const) {
    const data = guest({ text: `scsi0: ${volume}`, replicaNodes: ['node2'] });
    t.equal([1, 2, 3].filter((id) => missingData(data, storages, `node${id}`) === null).join(''), expected, volume);
  }
});

t.test('the path of a volume', async (t) => {
  for (const [id, expected] of [
    ['nas:100/a.qcow2', '/mnt/pve/nas/images/100/a.qcow2'],
    ['local:99/base.qcow2/100/a.qcow2', '/var/lib/vz/images/100/a.qcow2'],
    ['san:a', '/dev/guests/a'],
    ['/dev/sdb', '/dev/sdb'],
    ['ceph:a', null],
  ] as const) {
    const paths = guest({ text: `scsi0: ${id}` }).volumes.map((volume) => pathOf(volume, storages));
    t.strictSame(paths, [expected], id);
  }
});

t.test('the path of a volume on a storage with its own layout', async (t) => {
  const custom = parseStorages('nfs: nas\n\tcontent-dirs iso=cds,images=guests/disks\n');
  t.strictSame(
    guest().volumes.map((volume) => pathOf(volume, custom)),
    ['/mnt/pve/nas/guests/disks/100/vm-100-disk-0.raw'],
  );
});
