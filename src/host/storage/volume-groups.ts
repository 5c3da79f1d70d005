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
  /** A line of its report that is not understood, and may be about a volume that seems to be missing; otherwise null. */
  readonly misread: string | null;
}

/** `--readonly` takes no lock, which a hung disk would keep from the administrator's commands. */
const report = [
  ...['lvs', '--readonly', '--all', '--noheadings', '--reportformat=basic', '--separator=|'],
  '--options=lv_name,vg_uuid,lv_dm_path,lv_attr,vg_lock_type,devices',
];
/** With `compact_output`, an empty column is left out. */
const reportLine = /^([^|\s]+)\|([\w-]+)\|(\/[^|]+)\|([A-Za-z-]{10})(?:\|([a-z]*))?\|([^|]*)$/;
/** LVM may have to scan every disk. */
const reportMs = 20_000;

export function lacksPhysicalVolume({ attributes }: LogicalVolume): boolean {
  return attributes[8] === 'p';
}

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

  /**
   * LVM's hints may list a LUN as unused that another node has added to the group since. They spare it the other disks, which
   * may hang, so they are tried first.
   */
  async #read(name: string): Promise<VolumeGroup> {
    const hinted = await this.#report(name);
    const isWhole = hinted.failure === null && ![...hinted.volumes.values()].some(lacksPhysicalVolume);
    const group = isWhole ? hinted : await this.#report(name, '--nohints');
    this.#known.set(name, { group, readMs: performance.now() });
    return group;
  }

  async #report(name: string, ...options: readonly string[]): Promise<VolumeGroup> {
    const end = await this.#inspections.run(
      'check:lvm',
      [this.#lvm, ...report, ...options],
      [`/dev/${name}`],
      reportMs,
    );
    const lines = end.stdout.split('\n').flatMap((line) => line.trim() || []);
    const misread = lines.find((line) => !reportLine.test(line)) ?? null;
    const failure = end.status === 0 ? null : lastLineOf(end) || `lvs has ended with ${end.status}`;
    return { volumes: parseReport(lines), failure, misread };
  }
}

/** The report has a line for each segment. */
function parseReport(lines: readonly string[]): Map<string, LogicalVolume> {
  const volumes = new Map<string, LogicalVolume>();
  for (const line of lines) {
    const [, name = '', groupUuid = '', path = '', attributes = '', lock = '', areas] = reportLine.exec(line) ?? [];
    if (areas === undefined) continue;
    const devices = [...new Set([...(volumes.get(name)?.devices ?? []), ...(areas.match(/\/dev\/[^(,]+/g) ?? [])])];
    const hasLockManager = lock !== '' && lock !== 'none';
    volumes.set(name, { groupUuid, mappedName: basename(path), attributes, hasLockManager, devices });
  }
  const all = [...new Set([...volumes.values()].flatMap(({ devices }) => devices))];
  for (const [name, volume] of volumes) if (volume.devices.length === 0) volumes.set(name, { ...volume, devices: all });
  return volumes;
}
