/** Asks the storage behind all disks of a VM. What differs between kinds of storage is in host/storage. */

import type { Problem } from '../../../../core/problem.js';
import type { Claim } from '../../../../core/state/claim-index.js';
import {
  type DataRefusal,
  dataRefusal,
  pendingDataMs,
  unlocatedRefusal,
} from '../../../../core/state/data-evidence.js';
import { type LocatedDisks, volumePolicyOf } from '../../../../core/state/disk-locations.js';
import type { Finding } from '../../../../ports/finding.js';
import type { ResourceDefinition } from '../../../../ports/resource-driver.js';
import type { Storage } from '../../../storage/storage.js';
import type { Volume } from '../../../storage/volume.js';
import type { Requirements } from '../checks/requirements.js';
import { unsafeMigration } from '../checks/unsafe-migration.js';
import type { Domain, Image } from '../domain.js';
import type { Libvirt } from '../libvirt.js';
import { mayUse } from '../qemu-process.js';
import { type LockWait, LockWaits } from './lock-waits.js';
import { networkSourceOf } from './network-sources.js';
import { pathOf, VmData } from './vm-data.js';

/**
 * Why a VM must not start, with the remedy; what it waits for; or the drives whose optional media do not answer, and are
 * left out of this run.
 */
export type StartPlan = { readonly refusal: string } | LockWait | { readonly emptyDrives: readonly string[] };

/** A disk, a medium or a backing file. */
type Used = Omit<Image, 'openEnd'>;
type Opened = Used & { readonly volume: Volume };

export class VmDisks {
  readonly #storage: Storage;
  readonly #requirements: Requirements;
  readonly #data: VmData;
  readonly #lockWaits: LockWaits;
  readonly #root: string;
  /** The volumes of a check, for the `locate` that follows it. Finding them again would double its processes. */
  readonly #checked = new WeakMap<ResourceDefinition, readonly Opened[]>();

  /** @param root prefix of /etc and /run, for tests */
  constructor(storage: Storage, requirements: Requirements, root: string, nowMs = () => performance.now()) {
    this.#storage = storage;
    this.#requirements = requirements;
    this.#data = new VmData(storage, requirements, root);
    this.#lockWaits = new LockWaits(nowMs);
    this.#root = root;
  }

  /**
   * Also returns the paths that need not exist before the start, and why libvirt would refuse a live migration. Rejects if
   * the storage does not answer.
   */
  async check(
    libvirt: Libvirt,
    domain: Domain,
    resource?: ResourceDefinition,
  ): Promise<{ readonly findings: Finding[]; readonly onDemand: string[]; readonly unsafe: Problem | null }> {
    const opened = await this.#open(domain, ({ isOptional }) => !isOptional);
    const findings = await Promise.all(opened.map(({ volume, isWritten }) => volume.check(isWritten)));
    if (resource !== undefined) this.#checked.set(resource, opened);
    const onDemand = opened.filter(({ volume, pool }) => volume.isActivatedOnDemand && pool === null);
    const mounts = new Map(
      opened.flatMap(({ volume: { label, mount }, isWritten }) =>
        isWritten && mount ? [[label, mount] as const] : [],
      ),
    );
    const unsafe =
      resource === undefined ? null : await unsafeMigration(libvirt, resource.definition, mounts, this.#root);
    return { findings: findings.flat(), onDemand: onDemand.map(({ volume }) => volume.label), unsafe };
  }

  /** Storage that does not answer is left to the health checks. */
  async remarks(domain: Domain): Promise<Problem[]> {
    const volumes = await this.#written(domain);
    const remarks = await Promise.all(volumes.map((volume) => volume.remarks().catch(() => [])));
    return [...new Map(remarks.flat().map((remark) => [remark.text, remark])).values()];
  }

  /** Rejects if the storage does not answer. */
  async locate(resource: ResourceDefinition, domain: Domain): Promise<LocatedDisks> {
    const opened = this.#checked.get(resource) ?? [];
    this.#checked.delete(resource);
    return this.#locate(resource, domain, opened);
  }

  /** Returns what a VM claims by writing to these files and devices. Rejects if the storage does not answer. */
  async claimsOn(images: readonly Image[]): Promise<Claim[]> {
    const located = await this.#data.locateWritten(images, new Map());
    return located.flatMap(({ found }) => found?.claims ?? []);
  }

  /** True if the file is on a disk of this node alone. */
  async isLocal(file: string): Promise<boolean> {
    const found = await (await this.#storage.volumeOf(file)).identify().catch(() => null);
    return found?.kind === 'root' || found?.kind === 'local';
  }

  #locate(resource: ResourceDefinition, domain: Domain, opened: readonly Opened[]): Promise<LocatedDisks> {
    return this.#data.locate(resource, domain, new Map(opened.map((each) => [pathOf(each), each.volume])));
  }

  async #dataRefusal(
    resource: ResourceDefinition,
    domain: Domain,
    opened: readonly Opened[],
  ): Promise<DataRefusal | null> {
    const { site } = resource;
    if (site === undefined) return null;
    return this.#locate(resource, domain, opened).then(
      (located) => dataRefusal(resource, located, site),
      (error: Error) => unlocatedRefusal(resource, error),
    );
  }

  /**
   * Decides whether libvirt may be asked to start a stopped VM, and if so acquires its volumes. The nodes' checks are
   * minutes old and only guide placement, so this is what keeps a VM from starting from the wrong disk.
   */
  async acquire(resource: ResourceDefinition, domain: Domain): Promise<StartPlan> {
    const opened = await this.#open(domain, () => true);
    const [hanging, locked] = await Promise.all([
      filterAsync(opened, hangs),
      filterAsync(opened, async ({ volume, isWritten }) => isWritten && volume.lockMs > 0 && volume.isLocked()),
    ]);
    const wait = this.#lockWaits.next(domain.uuid, locked[0]?.volume);
    if (wait !== null) return wait;
    // libvirt would hang on them, and stop answering for the other VMs.
    const needed = hanging.find(({ drive, isOptional }) => drive === null || !isOptional);
    if (needed) return { refusal: wordsForHanging(needed, domain) };
    const refusal = await this.#dataRefusal(resource, domain, opened);
    if (refusal?.isPending) return { waitMs: pendingDataMs, detail: refusal.text };
    if (refusal !== null) return { refusal: refusal.text };
    for (const { volume, isExclusive } of opened.filter((each) => !hanging.includes(each))) {
      const failure = await volume.acquire?.(isExclusive);
      if (!failure) continue;
      await this.release(resource, domain);
      return { refusal: failure.text };
    }
    return { emptyDrives: hanging.flatMap(({ drive }) => drive ?? []) };
  }

  /**
   * For a VM that has stopped or left. libvirt's hook has usually done this, by the same rules: see `devices` in
   * src/package/start-guard.
   */
  async release(resource: ResourceDefinition, domain: Domain): Promise<void> {
    if (volumePolicyOf(resource) !== 'release') return;
    const devices = await this.#open(
      domain,
      ({ file, isExclusive }) => isExclusive && file?.startsWith('/dev/') === true,
    );
    await Promise.all(devices.map(({ volume }) => volume.release?.()));
  }

  /** Returns the disk, medium or backing file of a running VM that does not answer, as a clause; null if there is none. */
  async hangingDisk(domain: Domain): Promise<string | null> {
    for (const image of await filterAsync(await this.#open(domain, () => true), hangs)) {
      const { drive, file } = image;
      // It may have been started without the medium.
      if (drive === null || file === null || (await mayUse(domain, file, this.#root)))
        return wordsForHanging(image, domain);
    }
    return null;
  }

  /** True if a disk that the VM writes to is seen to fail or hang. */
  async hasFailedDisk(domain: Domain): Promise<boolean> {
    return (await this.silentDisks(domain, 'none')).length > 0;
  }

  /**
   * Names the disks that the VM writes to and that do not work.
   * @param doubt `unprobed` includes those that cannot be probed or have writes in flight. `hung` also includes
   * network disks: the connection of a QEMU that has hung may still retransmit writes, although a new one works
   */
  async silentDisks(domain: Domain, doubt: 'none' | 'unprobed' | 'hung'): Promise<string[]> {
    const countsUnknown = doubt !== 'none';
    const volumes = await this.#written(domain);
    const silent = await filterAsync(volumes, async (volume) => {
      if (doubt === 'hung' && volume.isOpenedByQemu) return true;
      if (countsUnknown && (await volume.hasWritesInFlight?.())) return true;
      const result = await volume.probe();
      return result === 'unknown' ? countsUnknown : result !== 'works';
    });
    const hasOthers = countsUnknown && volumes.length < domain.disks.length;
    return [...silent.map(({ label }) => label), ...(hasOthers ? ['one that cannot be probed'] : [])];
  }

  /** Returns a disk that another QEMU has open, perhaps on another node; null if none is known. */
  async lockedDisk(domain: Domain): Promise<string | null> {
    const [locked] = await filterAsync(await this.#written(domain), (volume) => volume.isLocked());
    return locked?.label ?? null;
  }

  async #written(domain: Domain): Promise<Volume[]> {
    return (await this.#open(domain, ({ isWritten }) => isWritten)).map(({ volume }) => volume);
  }

  /** Leaves out empty drives, and disks that only QEMU can open. */
  async #open(domain: Domain, isWanted: (used: Used) => boolean): Promise<Opened[]> {
    const open = async (used: Used): Promise<Opened[]> => {
      const source = used.network && (await networkSourceOf(used.network, domain.uuid, this.#root));
      const name = source && 'name' in source ? source.name : await this.#requirements.fileOf(used);
      return name === null ? [] : [{ ...used, volume: await this.#storage.volumeOf(name) }];
    };
    return (await Promise.all(usedBy(domain).filter(isWanted).map(open))).flat();
  }
}

function usedBy({ images, backingFiles }: Domain): Used[] {
  return [
    ...images,
    ...backingFiles.map((disk) => ({ ...disk, drive: null, isWritten: false, isExclusive: false, isOptional: false })),
  ];
}

async function filterAsync<Item>(items: readonly Item[], test: (item: Item) => Promise<boolean>): Promise<Item[]> {
  const results = await Promise.all(items.map(test));
  return items.filter((_, i) => results[i]);
}

async function hangs({ volume }: Opened): Promise<boolean> {
  return (await volume.probe()) === 'hangs';
}

function wordsForHanging({ volume: { label: path }, drive }: Opened, { name }: Domain): string {
  if (drive === null) return `its disk ${path} does not answer: check this node's connection to its storage`;
  const eject = `virsh change-media ${name} ${drive} --eject`;
  return `the medium ${path} in its drive does not answer: check its server, or remove it with '${eject}'`;
}
