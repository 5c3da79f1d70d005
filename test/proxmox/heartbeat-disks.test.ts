/** Suggestions for a heartbeat disk from storage.cfg. */

import t from 'tap';
import { parseStorages } from '../../src/proxmox/formats/storage.js';
import { withProxmoxStorage } from '../../src/proxmox/heartbeat-disks.js';
import { sharedStorages, storages } from '../fixtures/proxmox/builders.js';

t.test('shared storage that the node may use and has not found is added, with the reason against it', async (t) => {
  const all = new Map([...storages, ...parseStorages('dir: gfs\n\tpath /mnt/gfs\n\tshared 1\n\npbs: backups\n')]);
  const suggested = (path: string, node: string): string[] =>
    withProxmoxStorage(
      [{ id: 'found', path, mayBeLocal: false, against: null }],
      all,
      [...sharedStorages, 'gfs', 'backups'],
      node,
    ).map(({ id, against }) => `${against === null ? '+' : '-'}${id}`);
  t.strictSame(suggested('/mnt/pve/nas', 'node1'), ['+found', '-storage san', '+storage gfs']);
  t.strictSame(suggested('/mnt/pve/na', 'node2'), [
    '+found',
    '-storage nas',
    '-storage ceph',
    '-storage san',
    '+storage gfs',
  ]);
});
