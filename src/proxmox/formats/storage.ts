/** Reads Proxmox VE's storage.cfg and replication.cfg, as far as Holdfast needs paths, nodes and schedules from them. */

import { splitList } from '../../core/state/settings.js';
import { longestGapMs } from './schedule.js';
import { isOn, NoteBook, parseSections } from './sections.js';

export interface Storage {
  readonly id: string;
  /** Such as `nfs` or `zfspool`. */
  readonly type: string;
  readonly isDisabled: boolean;
  /** Null: all nodes. */
  readonly nodes: readonly string[] | null;
  /** The directory of a storage that holds files; null for other types. */
  readonly path: string | null;
  /** The directory below `path` that holds the disks of VMs. */
  readonly imageDirectory: string;
  /** Null unless it is LVM. */
  readonly volumeGroup: string | null;
}

export type Storages = ReadonlyMap<string, Storage>;

const mountedTypes: readonly string[] = ['nfs', 'cifs', 'cephfs', 'glusterfs'];

function sectionsOf(text: string) {
  return parseSections(text, new NoteBook(''), ({ id }) => id).map(({ type, id, properties }) => {
    const value = (name: string) => properties.find(({ key }) => key === name)?.value;
    return { type, id, value, isSet: (name: string) => isOn(value(name) ?? '0') === true };
  });
}

export function parseStorages(text: string): Storages {
  const storages = sectionsOf(text).map(({ type, id, value, isSet }): [string, Storage] => {
    const nodes = splitList(value('nodes') ?? '');
    const storage = {
      id,
      type,
      isDisabled: isSet('disable'),
      nodes: nodes.length === 0 ? null : nodes,
      path: value('path') ?? (mountedTypes.includes(type) ? `/mnt/pve/${id}` : null),
      imageDirectory: /(?:^|,)images=\/?([^,]+)/.exec(value('content-dirs') ?? '')?.[1] ?? 'images',
      volumeGroup: value('vgname') ?? null,
    };
    return [id, storage];
  });
  return new Map(storages);
}

/** A node with a replica of a guest, and the job that keeps it current. */
export interface ReplicaJob {
  readonly node: string;
  /** The longest time between two runs. */
  readonly gapMs: number;
  /** A disabled job leaves its replica. */
  readonly isDisabled: boolean;
}

const defaultSchedule = '*/15';

/**
 * Returns the replicas of each guest, by its number. After a recovery, the guest is on a job's target until Proxmox VE
 * reverses the job, so the source counts too.
 */
export function parseReplicas(text: string): ReadonlyMap<string, readonly ReplicaJob[]> {
  const replicas = new Map<string, ReplicaJob[]>();
  const gaps = new Map<string, number>();
  const jobs = sectionsOf(text).filter(({ value }) => value('remove_job') === undefined);
  for (const end of ['target', 'source']) {
    for (const { id, value, isSet } of jobs) {
      const [guest = ''] = id.split('-');
      const [node, schedule = defaultSchedule, known = []] = [value(end), value('schedule'), replicas.get(guest)];
      if (node === undefined || known.some((each) => each.node === node)) continue;
      const gapMs = gaps.get(schedule) ?? longestGapMs(schedule);
      gaps.set(schedule, gapMs);
      replicas.set(guest, [...known, { node, gapMs, isDisabled: isSet('disable') }]);
    }
  }
  return replicas;
}

/** Returns the file or device of a VM's volume; null if it has none, as on Ceph without krbd. */
export function pathOf(id: string, storages: Storages): string | null {
  if (id.startsWith('/')) return id;
  const [name = ''] = id.split(':');
  const storage = storages.get(name);
  // A linked clone is named after its base: `100/base-100-disk-0.qcow2/101/vm-101-disk-0.qcow2`.
  const parts = id.slice(name.length + 1).split('/');
  if (storage?.path != null) return `${storage.path}/${storage.imageDirectory}/${parts.slice(-2).join('/')}`;
  return storage?.volumeGroup == null ? null : `/dev/${storage.volumeGroup}/${parts.at(-1)}`;
}
