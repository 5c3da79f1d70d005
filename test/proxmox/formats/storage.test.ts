/** storage.cfg and replication.cfg. */

import t from 'tap';
import { parseReplicas, parseStorages, pathOf } from '../../../src/proxmox/formats/storage.js';
import { replicaOn, storages } from '../../fixtures/proxmox/builders.js';

t.test('both ends of a replication job have a replica, unless it is being removed', async (t) => {
  const jobs = [
    '100-0\n\ttarget b\n\tsource a',
    '100-1\n\ttarget c\n\tschedule */1\n\tsource a',
    '101-0\n\ttarget b\n\tdisable',
    '102-0\n\ttarget b\n\tremove_job full',
  ];
  t.strictSame(
    [...parseReplicas(jobs.map((job) => `local: ${job}\n`).join('\n'))],
    [
      ['100', [replicaOn('b'), { ...replicaOn('c'), gapMs: 60_000 }, replicaOn('a')]],
      ['101', [{ ...replicaOn('b'), isDisabled: true }]],
    ],
  );
});

t.test('the path of a volume', async (t) => {
  for (const [id, expected] of [
    ['nas:100/a.qcow2', '/mnt/pve/nas/images/100/a.qcow2'],
    ['local:99/base.qcow2/100/a.qcow2', '/var/lib/vz/images/100/a.qcow2'],
    ['san:a', '/dev/guests/a'],
    ['/dev/sdb', '/dev/sdb'],
    ['ceph:a', null],
  ] as const)
    t.equal(pathOf(id, storages), expected, id);
});

t.test('the path of a volume on a storage with its own layout', async (t) => {
  const custom = parseStorages('nfs: nas\n\tcontent-dirs iso=cds,images=guests/disks\n');
  t.equal(pathOf('nas:100/vm-100-disk-0.raw', custom), '/mnt/pve/nas/guests/disks/100/vm-100-disk-0.raw');
});
