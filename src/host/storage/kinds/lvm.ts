/**
 * Logical volumes. A node's mapping of one goes stale when another node changes the volume group, so nothing here trusts
 * it: facts come from the metadata, and src/package/lvm-volume maps the volume again for each start.
 */

import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { sortedUnique } from '../../../core/names.js';
import { type Problem, problem } from '../../../core/problem.js';
import type { Finding } from '../../../ports/finding.js';
import {
  backendsOf,
  describeDevice,
  extentOfDevice,
  identifyDevice,
  logicalVolumeId,
} from '../../health/device-identity.js';
import type { Answer, Question } from '../../health/storage-monitor.js';
import { packageFile } from '../../package-files.js';
import { BlockStacks } from '../block-stack.js';
import type { ProbeResult } from '../disk-reads.js';
import { lastLineOf, NoAnswer } from '../inspections.js';
import { PathVolume } from '../path-volume.js';
import type { InspectedPath } from '../paths.js';
import type { Extent, Identity, Monitoring, StorageHost, StorageKind, Volume, WatchedDisk } from '../volume.js';
import {
  type LogicalVolume,
  lacksPhysicalVolume,
  parseMappedName,
  VolumeGroups,
  type VolumeName,
} from '../volume-groups.js';

const script = packageFile('src/package/lvm-volume');
/** The script has its own, shorter limit. */
const scriptMs = 90_000;
/** The checks of one round, and the starts of one failover, share a report. */
const freshMs = 5_000;
/** The storage watch only needs the physical volumes, which rarely change. */
const watchedMs = 60_000;
/** Directories in /dev that are not volume groups. */
const otherDirectories = ['block', 'disk', 'drbd', 'md', 'rbd', 'shm', 'zvol'];

/**
 * By the first letter of their attributes. All but plain volumes (`-`) and the origins of snapshots (`o`, `O`) keep state in
 * the kernel, which two nodes would both write back.
 */
const exclusiveTypes: Readonly<Record<string, string>> = {
  V: 'thin volume',
  r: 'RAID volume',
  R: 'RAID volume',
  m: 'mirrored volume',
  M: 'mirrored volume',
  C: 'cached volume',
  s: 'snapshot',
};

/** Returns null for a volume that several nodes can have active. */
function exclusiveTypeOf({ attributes }: LogicalVolume): string | null {
  return /^[-oO].{5}[-s]/.test(attributes) ? null : (exclusiveTypes[attributes.charAt(0)] ?? 'layered volume');
}

/** Only /dev/GROUP/VOLUME and /dev/mapper/GROUP-VOLUME name a volume that is not active. */
function parsePath(path: string): VolumeName | null {
  const [, group, volume] = /^\/dev\/([\w+.-]+)\/([\w+.-]+)$/.exec(path) ?? [];
  if (group === undefined || volume === undefined || otherDirectories.includes(group)) return null;
  return group === 'mapper' ? parseMappedName(volume) : { group, volume };
}

type ScriptHost = Pick<StorageHost, 'inspections' | 'root'>;

function runScript({ inspections, root }: ScriptHost, verb: 'acquire' | 'share' | 'release', path: string) {
  const program = ['env', `HOLDFAST_GUARD_ROOT=${root === '/' ? '' : root}`, 'sh', script, verb];
  return inspections.run(`lvm:${verb}`, program, [path], scriptMs).catch((error: Error) => error);
}

/**
 * Deactivates the logical volumes on these devices that are not open, whoever has activated them. Their mappings hold the
 * devices open. Returns the paths of those that are left.
 * @param devices by their names in /sys/class/block
 */
export async function releaseVolumesOn(host: ScriptHost, devices: readonly string[]): Promise<string[]> {
  for (const path of await new BlockStacks(host.root).volumesOn(devices)) await runScript(host, 'release', path);
  return new BlockStacks(host.root).volumesOn(devices);
}

export class LvmKind implements StorageKind {
  readonly #host: StorageHost;
  readonly #lvm: string;
  readonly #groups: VolumeGroups;
  /** By path, the physical volumes that an inactive volume was last seen on. LVM loses them when they fail. */
  readonly #devices = new Map<string, readonly string[]>();

  constructor(host: StorageHost) {
    this.#host = host;
    this.#lvm = join(host.root, 'sbin/lvm');
    this.#groups = new VolumeGroups(host.inspections, this.#lvm);
  }

  async volumeOf(path: InspectedPath): Promise<Volume | null> {
    if (!path.real.startsWith('/dev/') || !existsSync(this.#lvm)) return null;
    // An active volume on local disks cannot be stale, and must not depend on LVM, which hangs with any LUN.
    if (path.type === 'device' && (await identifyDevice(path.number, this.#host.root)).kind === 'local') return null;
    const name = await this.#nameOf(path);
    return name && new LvmVolume(path, this.#host, name, this.#groups);
  }

  async #nameOf({ name, real }: InspectedPath): Promise<VolumeName | null> {
    const stacks = new BlockStacks(this.#host.root);
    if ((await stacks.of(real)) === null) return parsePath(name);
    if (!(await stacks.attributeOf(real, 'dm/uuid'))?.startsWith('LVM-')) return null;
    return parseMappedName((await stacks.attributeOf(real, 'dm/name')) ?? '');
  }

  /** An inactive volume is monitored through its physical volumes, and an active one like any device. */
  async monitoringOf({ name: path, stack, stacks }: WatchedDisk): Promise<Monitoring | null> {
    const name = stack === undefined ? parsePath(path) : null;
    if (name === null || !existsSync(this.#lvm)) return null;
    const question: Question = async (read) => {
      const devices = await this.#devicesOf(path, name);
      let answer: Answer = devices === null ? { kind: 'failed', error: null } : { kind: 'missing' };
      for (const device of devices ?? []) {
        if ((await stacks.of(device))?.isExclusive) return { kind: 'missing' };
        answer = await read(device);
        if (answer.kind === 'failed' || answer.kind === 'missing') break;
      }
      return answer;
    };
    const place = `/dev/${name.group}`;
    return { key: [place, ...(this.#devices.get(path) ?? [])].join(' '), place, question };
  }

  /** Waits for LVM only while nothing is known, because it may hang on an unrelated disk. Returns null if it hangs. */
  async #devicesOf(path: string, { group, volume }: VolumeName): Promise<readonly string[] | null> {
    const reading = this.#groups.known(group, watchedMs) ?? this.#groups.read(group).catch((error: Error) => error);
    if (!this.#devices.has(path) && (await reading) instanceof NoAnswer) return null;
    const { devices = [] } = this.#groups.known(group)?.volumes.get(volume) ?? {};
    if (devices.length > 0) this.#devices.set(path, devices);
    return this.#devices.get(path) ?? [];
  }
}

class LvmVolume extends PathVolume {
  readonly isActivatedOnDemand = true;
  readonly #name: VolumeName;
  readonly #groups: VolumeGroups;
  readonly #stacks: BlockStacks;
  #found: LogicalVolume | undefined;

  constructor(path: InspectedPath, host: StorageHost, name: VolumeName, groups: VolumeGroups) {
    super(path, host);
    this.#name = name;
    this.#groups = groups;
    this.#stacks = new BlockStacks(host.root);
  }

  /** By name, so that a volume stays the same when it is created again for a restore. */
  async identify(): Promise<Identity | null> {
    const volume = await this.#metadata();
    if (volume === undefined) return null;
    const { groupUuid, mappedName } = volume;
    const id = logicalVolumeId(groupUuid, mappedName);
    const type = exclusiveTypeOf(volume);
    const numbers = await Promise.all(volume.devices.map((device) => this.#stacks.attributeOf(device, 'dev')));
    const below = {
      inode: '',
      ...(await backendsOf(
        numbers.filter((number) => number !== undefined),
        this.host.root,
      )),
    };
    if (type === null) return { ...describeDevice(mappedName, id, await this.#isLocal(volume)), ...below };
    return { kind: 'local', storage: `a ${type}, which only one node can use`, id, ...below };
  }

  /** It need not be active, so its physical volumes come from the metadata. */
  override async extentOf({ id }: Identity): Promise<Extent> {
    const { devices = [] } = (await this.#metadata()) ?? {};
    const numbers = await Promise.all(devices.map((device) => this.#stacks.attributeOf(device, 'dev')));
    const lower = await Promise.all(
      numbers.flatMap((number) => (number ? extentOfDevice(number, this.host.root) : [])),
    );
    return { ids: [id], parents: sortedUnique(lower.flatMap((each) => (each ? [...each.ids, ...each.parents] : []))) };
  }

  override async check(isWritten: boolean): Promise<readonly Finding[]> {
    const found = await this.#obstacle(isWritten);
    return found === null ? [] : [{ ...found, effect: 'cannot-run-yet' }];
  }

  async #obstacle(isWritten: boolean): Promise<Problem | null> {
    const { group } = this.#name;
    const volume = await this.#metadata();
    const disk = `its disk ${this.label}`;
    const connect = 'connect this node to its LUNs';
    if (volume === undefined) {
      const { failure = null, misread = null } = this.#groups.known(group) ?? {};
      if (misread !== null) {
        const cause = `what lvs reports about ${disk} is not understood ('${misread}')`;
        return problem(cause, 'check the sections log and report of lvm.conf');
      }
      return failure === null
        ? problem(`${disk} is missing from the volume group ${group}`, "create it with 'lvcreate'")
        : problem(`${disk} is missing (${failure})`, connect);
    }
    const { attributes, hasLockManager } = volume;
    if (lacksPhysicalVolume(volume) && exclusiveTypeOf(volume) === null) {
      return problem(`${disk} lacks a physical volume`, connect);
    }
    if (isWritten && attributes[1] === 'r') return problem(`${disk} is read-only`, `run 'lvchange -prw ${this.label}'`);
    if (/^..[A-Z]/.test(attributes) && !(await this.#runsPvmove())) {
      return problem(`pvmove is moving ${disk}`, "wait for it, or if its node has failed, run 'pvmove --abort'");
    }
    const type = hasLockManager ? 'volume under lvmlockd' : exclusiveTypeOf(volume);
    if (type === null || (await this.#isActive())) return null;
    const remedy = 'make the VM require a resource that does, see holdfast-storage(7)';
    return problem(`${disk} is an inactive ${type}, which Holdfast does not activate`, remedy);
  }

  override async remarks(): Promise<readonly Problem[]> {
    const volume = await this.#metadata();
    if (volume === undefined || volume.hasLockManager || (await this.#isLocal(volume))) return [];
    const type = exclusiveTypeOf(volume);
    if (type !== null) {
      const what = volume.attributes.startsWith('V') ? 'its thin pool' : 'it';
      const cause = `its disk ${this.label} is a ${type}, and ${what} is corrupted if two nodes activate it`;
      const remedy = 'on a shared LUN, use a linear or striped volume, or LVM-activate: see holdfast-storage(7)';
      return [problem(cause, remedy)];
    }
    const cause = `its disk ${this.label} has an LVM snapshot, so it cannot be live-migrated`;
    return /^[oO]/.test(volume.attributes) ? [problem(cause, "remove the snapshot on the VM's node")] : [];
  }

  /** An active volume is read without LVM, which may hang on an unrelated disk. */
  override async probe(): Promise<ProbeResult> {
    if (await this.#isActive()) {
      const result = await super.probe();
      if (result !== 'fails' || (await this.#isActive())) return result;
    }
    const volume = await this.#metadata().catch((error: Error) => error);
    if (volume instanceof NoAnswer) return 'hangs';
    if (volume === undefined && this.#groups.known(this.#name.group)?.misread) return 'unknown';
    if (volume instanceof Error || volume === undefined || lacksPhysicalVolume(volume)) return 'fails';
    const results = await Promise.all(volume.devices.map((device) => this.host.reads.probe(device)));
    return results.includes('hangs') ? 'hangs' : (results.find((each) => each !== 'works') ?? 'works');
  }

  async acquire(isExclusive: boolean): Promise<Problem | null> {
    const end = await runScript(this.host, isExclusive ? 'acquire' : 'share', this.label);
    if (end instanceof Error) return problem(`cannot activate ${this.label} (${end.message})`, 'check its storage');
    return end.status === 0 ? null : problem(lastLineOf(end));
  }

  async release(): Promise<void> {
    if (await this.#isActive()) await runScript(this.host, 'release', this.label);
  }

  async #metadata(): Promise<LogicalVolume | undefined> {
    const { group, volume } = this.#name;
    this.#found ??= this.#groups.known(group, freshMs)?.volumes.get(volume);
    this.#found ??= (await this.#groups.read(group)).volumes.get(volume);
    return this.#found;
  }

  /** A link outside /dev is not followed here, because its file system may hang. */
  async #isActive(): Promise<boolean> {
    return (await this.#stacks.of(this.label.startsWith('/dev/') ? this.label : this.path.real)) !== null;
  }

  async #runsPvmove(): Promise<boolean> {
    const mappings = await readdir(join(this.host.root, 'dev/mapper')).catch(() => []);
    return mappings
      .map(parseMappedName)
      .some((name) => name?.group === this.#name.group && /^pvmove/.test(name.volume));
  }

  async #isLocal({ devices }: LogicalVolume): Promise<boolean> {
    for (const device of devices) {
      const number = await this.#stacks.attributeOf(device, 'dev');
      if (number === undefined || (await identifyDevice(number, this.host.root)).kind !== 'local') return false;
    }
    return devices.length > 0;
  }
}
