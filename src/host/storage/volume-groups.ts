/** Reads LVM's metadata from the disks. Unlike the kernel's mappings, it shows what other nodes have changed. */

import { basename } from 'node:path';
import { type Inspections, lastLineOf } from './inspections.js';

export interface VolumeName {
  readonly group: string;
  readonly volume: string;
}

export interface LogicalVolume {
  readonly groupUuid: string;
  /** Its name in /dev/mapper. */
  readonly mappedName: string;
  /** See "lv_attr" in lvs(8). */
  readonly attributes: string;
  /** lvmlockd controls its activation. */
  readonly hasLockManager: boolean;
  /** Its physical volumes; all those in use if it is built on other logical volumes. */
  readonly devices: readonly string[];
}

export interface VolumeGroup {
  readonly volumes: ReadonlyMap<string, LogicalVolume>;
  /** What LVM says if it cannot read the group; otherwise null. */
  readonly failure: string | null;
}

/** `--readonly` takes no lock, which a hung disk would keep from the administrator's commands. */
const report = [
  ...['lvs', '--readonly', '--all', '--noheadings', '--separator=|'],
  '--options=lv_name,vg_uuid,lv_dm_path,lv_attr,vg_lock_type,devices',
];
/** LVM may have to scan every disk. */
const reportMs = 20_000;

/** LVM joins the names of group and volume with a hyphen, and doubles the hyphens in them. */
export function parseMappedName(name: string): VolumeName | null {
  const [, group, volume] = /^((?:[^-]|--)+)-(?!-)((?:[^-]|--)+)/.exec(name) ?? [];
  return group && volume ? { group: group.replaceAll('--', '-'), volume: volume.replaceAll('--', '-') } : null;
}

export class VolumeGroups {
  readonly #inspections: Inspections;
  readonly #lvm: string;
  readonly #known = new Map<string, { readonly group: VolumeGroup; readonly readMs: number }>();
  readonly #reading = new Map<string, Promise<VolumeGroup>>();

  /** @param lvm the path of the program */
  constructor(inspections: Inspections, lvm: string) {
    this.#inspections = inspections;
    this.#lvm = lvm;
  }

  /** Returns the last result if it is younger than `maxAgeMs`. */
  known(name: string, maxAgeMs = Number.POSITIVE_INFINITY): VolumeGroup | undefined {
    const known = this.#known.get(name);
    return known !== undefined && performance.now() - known.readMs < maxAgeMs ? known.group : undefined;
  }

  /** Rejects if LVM does not answer. Concurrent callers share one process. */
  read(name: string): Promise<VolumeGroup> {
    const reading = this.#reading.get(name) ?? this.#read(name).finally(() => this.#reading.delete(name));
    this.#reading.set(name, reading);
    return reading;
  }

  async #read(name: string): Promise<VolumeGroup> {
    const end = await this.#inspections.run('check:lvm', [this.#lvm, ...report], [`/dev/${name}`], reportMs);
    const group = { volumes: parseReport(end.stdout), failure: end.status === 0 ? null : lastLineOf(end) };
    this.#known.set(name, { group, readMs: performance.now() });
    return group;
  }
}

/** The report has a line for each segment. */
function parseReport(text: string): Map<string, LogicalVolume> {
  const volumes = new Map<string, LogicalVolume>();
  for (const line of text.split('\n')) {
    const [name = '', groupUuid = '', path = '', attributes = '', lock = '', areas] = line.trim().split('|');
    if (areas === undefined) continue;
    const devices = [...new Set([...(volumes.get(name)?.devices ?? []), ...(areas.match(/\/dev\/[^(,]+/g) ?? [])])];
    const hasLockManager = lock !== '' && lock !== 'none';
    volumes.set(name, { groupUuid, mappedName: basename(path), attributes, hasLockManager, devices });
  }
  const all = [...new Set([...volumes.values()].flatMap(({ devices }) => devices))];
  for (const [name, volume] of volumes) if (volume.devices.length === 0) volumes.set(name, { ...volume, devices: all });
  return volumes;
}
