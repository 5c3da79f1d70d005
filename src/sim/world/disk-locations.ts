/** What the nodes of a world find behind the path of a VM's disk. */

import type { DiskLocation, LocatedDisks } from '../../core/state/disk-locations.js';
import type { ResourceDefinition } from '../../ports/resource-driver.js';

export const diskPlaces = {
  nfs: { kind: 'network', storage: 'nas:/vms', id: 'nfs:nas:/vms', inode: '7' },
  'nfs-alias': { kind: 'network', storage: 'filer:/vms', id: 'nfs:filer:/vms', inode: '7' },
  'other-nfs': { kind: 'network', storage: 'backup:/vms', id: 'nfs:backup:/vms', inode: '9' },
  lun: { kind: 'device', storage: 'LUN 1', id: 'wwn:1', inode: '' },
  'other-lun': { kind: 'device', storage: 'LUN 2', id: 'wwn:2', inode: '' },
  root: { kind: 'root', storage: 'the root file system', id: 'uuid:1', inode: '' },
  local: { kind: 'local', storage: '/dev/sdb1', id: 'uuid:2', inode: '' },
  unknown: { kind: 'unknown', storage: 'FUSE', id: '', inode: '' },
  missing: null,
} as const satisfies Readonly<Record<string, Omit<DiskLocation, 'path'> | null>>;
export type DiskPlace = keyof typeof diskPlaces;

export class SimDiskLocations {
  /** By `sid/nodeId`. */
  readonly #places = new Map<string, DiskPlace>();

  set(sid: string, nodeId: number, place: DiskPlace): void {
    this.#places.set(`${sid}/${nodeId}`, place);
  }

  /** With `refuse` it finds no disks: the node would be unfit for the VM, and only the fault `unfit` tells the checker that. */
  locate({ sid, unsharedDisks }: ResourceDefinition, nodeId: number): LocatedDisks {
    const place = this.#places.get(`${sid}/${nodeId}`);
    if (place === undefined || unsharedDisks === 'refuse') return new Map();
    const [path, found] = [`/vms/${sid}.qcow2`, diskPlaces[place]];
    return new Map([[path, found && { path, ...found }]]);
  }
}
