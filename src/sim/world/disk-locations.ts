/** What each node of a world has under the paths of a resource's disk and of its base image, and whose data that truly is. */

import type { DiskLocation, LocatedDisks, RecordedLocation } from '../../core/state/disk-locations.js';
import type { ResourceDefinition } from '../../ports/resource-driver.js';
import { SimServices } from './services.js';

interface Place extends Omit<DiskLocation, 'path'> {
  /** The data that every node finds there. Absent if each has its own. */
  readonly data?: string;
  /** Each node has it on a disk of its own. */
  readonly isCloned?: true;
}

const places = {
  nfs: { kind: 'network', storage: 'nas:/vms', id: 'nfs:nas:/vms', inode: '7', data: 'the NAS' },
  'nfs-alias': { kind: 'network', storage: 'filer:/vms', id: 'nfs:filer:/vms', inode: '7', data: 'the NAS' },
  'other-nfs': { kind: 'network', storage: 'backup:/vms', id: 'nfs:backup:/vms', inode: '9', data: 'the backup' },
  lun: { kind: 'device', storage: 'LUN 1', id: 'wwn:1', inode: '', data: 'LUN 1' },
  'other-lun': { kind: 'device', storage: 'LUN 2', id: 'wwn:2', inode: '', data: 'LUN 2' },
  root: { kind: 'root', storage: 'the root file system', id: '', inode: '2' },
  local: { kind: 'local', storage: '/dev/sdb1', id: 'uuid:2', inode: '' },
  cloned: { kind: 'device', storage: 'a cloned volume', id: 'lvm:1', inode: '', isCloned: true },
  unknown: { kind: 'unknown', storage: 'a disk without a serial', id: '', inode: 'slot 1' },
  'other-unknown': { kind: 'unknown', storage: 'another disk without a serial', id: '', inode: 'slot 2' },
} as const satisfies Readonly<Record<string, Place>>;

export const diskPlaces = [...(Object.keys(places) as (keyof typeof places)[]), 'missing'] as const;
/** Each node has downloaded the base image for itself. */
export const baseImages = ['base', 'other-base'] as const;
export type DiskPlace = (typeof diskPlaces)[number] | (typeof baseImages)[number];

interface NodeDisks {
  readonly disk: (typeof diskPlaces)[number];
  readonly base: (typeof baseImages)[number];
}

const usual: NodeDisks = { disk: 'nfs', base: 'base' };

export class SimDiskLocations {
  /** By sid and node id. A resource without an entry has no disks. */
  readonly #disks = new Map<string, Map<number, NodeDisks>>();
  /** The resources whose definitions name no disk. */
  readonly services = new SimServices();
  /** The resources that a user has started by hand since the checker last asked. */
  readonly startedByHand = new Set<string>();

  get sids(): string[] {
    return [...this.#disks.keys()];
  }

  has(sid: string): boolean {
    return this.#disks.has(sid);
  }

  set(sid: string, nodeId: number, place: DiskPlace): void {
    const change = place === 'base' || place === 'other-base' ? { base: place } : { disk: place };
    this.#disks.set(sid, new Map(this.#disks.get(sid)).set(nodeId, { ...this.#of(sid, nodeId), ...change }));
  }

  /** Gives every node that lacks a disk one of its own. */
  repair(): void {
    for (const [sid, nodes] of this.#disks)
      for (const nodeId of nodes.keys()) if (this.isMissing(sid, nodeId)) this.set(sid, nodeId, 'root');
  }

  isMissing(sid: string, nodeId: number | null): boolean {
    return this.#of(sid, nodeId ?? 0).disk === 'missing';
  }

  /** Names the data that a run on this node reads and writes. */
  dataOn(sid: string, nodeId: number): string {
    const { disk, base } = this.#of(sid, nodeId);
    const place: Place | null = disk === 'missing' ? null : places[disk];
    return `${place?.data ?? `${place?.storage ?? 'nothing'} of node${nodeId}`} over ${base}`;
  }

  /** True if the record describes what this node has, and leaves no doubt that the recording node had the same. */
  matches(sid: string, nodeId: number, record: readonly RecordedLocation[]): boolean {
    const { disk, base } = this.#of(sid, nodeId);
    const place: Place | null = disk === 'missing' ? null : places[disk];
    const isShared = place?.data !== undefined;
    return (
      record.some((each) => !each.content && each.storage === place?.storage && (isShared || each.nodeId === nodeId)) &&
      record.some(({ content }) => content?.digest === base)
    );
  }

  locate({ sid }: Pick<ResourceDefinition, 'sid'>, nodeId: number): LocatedDisks {
    if (!this.has(sid)) return new Map();
    const { disk, base } = this.#of(sid, nodeId);
    const [path, basePath] = [`/vms/${sid}.qcow2`, '/images/base.qcow2'];
    const content = { digest: base, inode: `${nodeId} ${base}` };
    return new Map([
      [path, disk === 'missing' ? null : { path, ...seenOn(nodeId, places[disk]) }],
      [basePath, { path: basePath, ...places.root, storage: 'its image directory', content }],
    ]);
  }

  #of(sid: string, nodeId: number): NodeDisks {
    return this.#disks.get(sid)?.get(nodeId) ?? usual;
  }
}

function seenOn(nodeId: number, { data: _, isCloned, ...location }: Place): Omit<DiskLocation, 'path'> {
  return isCloned ? { ...location, backends: [`wwn:disk of node${nodeId}`] } : location;
}
