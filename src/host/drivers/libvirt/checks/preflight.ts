/** Checks whether this node can run a VM, and what the VM would lose in a migration or failover. Changes nothing. */

import { type LocatedDisks, unsharedDiskRefusal } from '../../../../core/state/disk-locations.js';
import type { Finding, ResourceDefinition } from '../../../../ports/resource-driver.js';
import type { DiskReads } from '../../../storage/disk-reads.js';
import { splitDefinition } from '../definitions/definition.js';
import { DiskLocator } from '../disks/disk-locator.js';
import { type Disk, type Domain, type Image, readDomain } from '../domain.js';
import { unmonitoredDevices } from '../health.js';
import type { Libvirt } from '../libvirt.js';
import { hasBlockJob, mayUse } from '../qemu-process.js';
import { Capabilities } from './capabilities.js';
import type { Requirements } from './requirements.js';
import { unsafeMigration } from './unsafe-migration.js';

/** Why a VM must not start, with the remedy; or the drives whose optional media do not answer, and are left out of this run. */
export type StartPlan = { readonly refusal: string } | { readonly emptyDrives: readonly string[] };

type HangingImage = Omit<Image, 'openEnd'> & { readonly path: string };

export class Preflight {
  readonly #libvirt: Libvirt;
  readonly #requirements: Requirements;
  readonly #capabilities: Capabilities;
  readonly #reads: DiskReads;
  readonly #locator: DiskLocator;
  readonly #root: string;

  /** @param root prefix of /run, for tests */
  constructor(libvirt: Libvirt, requirements: Requirements, reads: DiskReads, root: string) {
    this.#libvirt = libvirt;
    this.#requirements = requirements;
    this.#capabilities = new Capabilities(libvirt);
    this.#reads = reads;
    this.#locator = new DiskLocator(requirements.inspections, root);
    this.#root = root;
  }

  async findings(domain: Domain): Promise<Finding[]> {
    return (await this.#missingFor(domain)).map((text) => ({ text, prevents: true }));
  }

  /**
   * Describes what a VM loses when it moves or starts elsewhere, as sentences with a remedy. It can still run, so these
   * are not findings. Shown when the VM is added, and by `holdfast doctor`.
   */
  async remarks({ definition }: ResourceDefinition): Promise<readonly string[]> {
    const domain = readDomain(definition);
    const { uuid, variablesFile, hasLocalTpm, immovable } = domain;
    const path = await this.#libvirt.findByUuid(uuid);
    const snapshots = path === null ? 0 : await this.#libvirt.countSnapshots(path);
    const lacksVariables = variablesFile !== null && splitDefinition(definition).variables === null;
    const remarks = [
      snapshots > 0 &&
        `it cannot be live-migrated, because it has snapshots: delete them before maintenance on its node`,
      (await hasBlockJob(domain, this.#root)) &&
        "it cannot be live-migrated until its block jobs have finished: see 'virsh domblklist' and 'virsh blockjob'",
      immovable !== null &&
        `it cannot be live-migrated, because ${immovable}: use 'holdfast relocate', which restarts it`,
      await this.#unsafeMigration(definition, domain),
      hasLocalTpm &&
        'its TPM state stays on this node, so on another node the guest may ask for its disk recovery key: keep that key at hand',
      lacksVariables &&
        'its UEFI variables cannot be stored in the cluster, so it starts elsewhere without its boot entries: put their file on shared storage, with <nvram> in its definition',
      ...(await unmonitoredDevices(definition, this.#requirements, this.#root)),
    ];
    return remarks.filter((remark) => remark !== false);
  }

  async #unsafeMigration(definition: string, { disks }: Domain): Promise<string | false> {
    // Storage that does not answer is reported by the health checks.
    const mounts = await this.#locator.mountsOfFiles(await this.#requirements.filesOf(disks)).catch(() => new Map());
    return (await unsafeMigration(definition, mounts, this.#root)) ?? false;
  }

  /** Returns the cause and the remedy for each requirement of a VM that this node does not meet. */
  async #missingFor(domain: Domain): Promise<string[]> {
    const unknown = await this.#capabilities.problemWith(domain.hardware).catch(() => null);
    const objects = await this.#missingObjects(domain);
    return [...(await this.#requirements.missingFor(domain)), ...objects, ...(unknown === null ? [] : [unknown])];
  }

  /** Returns the secrets and network filters that libvirt lacks here. Rejects if it does not answer. */
  async #missingObjects({ secrets, filters }: Domain): Promise<string[]> {
    const missing = new Set<string>();
    for (const secret of secrets) {
      if (await this.#libvirt.hasSecret(secret)) continue;
      const name = 'uuid' in secret ? secret.uuid : `for ${secret.usage}`;
      missing.add(`libvirt's secret ${name} is missing: run 'virsh secret-define' and 'virsh secret-set-value'`);
    }
    for (const filter of new Set(filters)) {
      if (await this.#libvirt.hasFilter(filter)) continue;
      missing.add(`libvirt's network filter ${filter} is missing: run 'virsh nwfilter-define'`);
    }
    return [...missing];
  }

  /**
   * Finds the storage behind the disks that a VM writes to, and behind the backing files that it wrote to before a snapshot.
   * Other backing files are templates, of which each node may have its own copy.
   */
  async locateDisks(resource: ResourceDefinition, domain = readDomain(resource.definition)): Promise<LocatedDisks> {
    const { disks, backingFiles } = domain;
    const { diskLocations = [] } = resource;
    const written = backingFiles.filter((disk) => diskLocations.some(({ path }) => path === pathOf(disk)));
    const named = [...disks, ...written].filter(({ file }) => file !== null);
    const files = await Promise.all(named.map((disk) => this.#requirements.fileOf(disk)));
    const located = await this.#locator.locate(files.filter((file) => file !== null));
    return new Map(
      named.map((disk, i) => {
        const found = located.get(files[i] ?? '');
        return [pathOf(disk), found ? { ...found, path: pathOf(disk) } : null];
      }),
    );
  }

  /**
   * Decides whether libvirt may be asked to start a stopped VM. The nodes' checks are minutes old and only guide
   * placement, so this is what keeps a VM from starting from the wrong file.
   */
  async planStart(resource: ResourceDefinition, domain: Domain): Promise<StartPlan> {
    // libvirt would hang on them, and stop answering for the other VMs.
    const hanging = await this.#hanging(domain);
    const needed = hanging.find(({ drive, isOptional }) => drive === null || !isOptional);
    const refusal = needed ? wordsForHanging(needed, domain) : await this.#unsharedDisk(resource, domain);
    return refusal === null ? { emptyDrives: hanging.flatMap(({ drive }) => drive ?? []) } : { refusal };
  }

  async #unsharedDisk(resource: ResourceDefinition, domain: Domain): Promise<string | null> {
    if (resource.unsharedDisks !== 'refuse' || !resource.diskLocations?.length) return null;
    return this.locateDisks(resource, domain).then(
      (located) => unsharedDiskRefusal(resource, located, resource.nodeId ?? null),
      ({ message }: Error) => `cannot check whether this node has its disks (${message}): check the storage`,
    );
  }

  /** Returns the disk, medium or backing file of a running VM that does not answer, as a clause; null if there is none. */
  async hangingDisk(domain: Domain): Promise<string | null> {
    for (const image of await this.#hanging(domain)) {
      // It may have been started without the medium.
      if (image.drive === null || (await mayUse(domain, image.file ?? '', this.#root)))
        return wordsForHanging(image, domain);
    }
    return null;
  }

  async #hanging({ images, backingFiles }: Domain): Promise<HangingImage[]> {
    const all = [...images, ...backingFiles.map((disk) => ({ ...disk, drive: null, isOptional: false }))];
    const found = await Promise.all(
      all.map(async (image) => {
        const path = await this.#requirements.fileOf(image);
        return path !== null && (await this.#reads.hangs(path)) ? [{ ...image, path }] : [];
      }),
    );
    return found.flat();
  }

  async canReadDisks({ disks }: Domain): Promise<boolean> {
    const files = await Promise.all(disks.map((disk) => this.#requirements.fileOf(disk)));
    const answers = await Promise.all(files.map((file) => file === null || this.#reads.works(file)));
    return !answers.includes(false);
  }

  /** Returns a likely reason why libvirt refused to start a VM, or null if none is found. */
  async hindranceOf(domain: Domain): Promise<string | null> {
    const [missing] = await this.#missingFor(domain);
    if (missing !== undefined) return missing;
    const disk = await this.#requirements.lockedDisk(domain);
    return disk && `another VM, possibly a copy on another node, has its disk open: ${disk}`;
  }
}

/** A pool may have a different directory on each node, or be inactive, so a volume is identified by its name. */
function pathOf({ pool, file }: Disk): string {
  return pool === null ? (file ?? '') : `${pool}/${file}`;
}

function wordsForHanging({ path, drive }: HangingImage, { name }: Domain): string {
  if (drive === null) return `its disk ${path} does not answer: check this node's connection to its storage`;
  const eject = `virsh change-media ${name} ${drive} --eject`;
  return `the medium ${path} in its drive does not answer: check its server, or remove it with '${eject}'`;
}
