/** Finds out whether this node can run a VM, and what the VM would lose in a migration or failover. Changes nothing. */

import type { Finding, ResourceDefinition } from '../../../ports/resource-driver.js';
import { Capabilities } from './capabilities.js';
import { splitDefinition } from './definition.js';
import type { DiskReads } from './disk-reads.js';
import { type Domain, readDomain } from './domain.js';
import type { Libvirt } from './libvirt.js';
import { hasBlockJob } from './qemu-process.js';
import type { Requirements } from './requirements.js';

export class Preflight {
  readonly #libvirt: Libvirt;
  readonly #requirements: Requirements;
  readonly #capabilities: Capabilities;
  readonly #reads: DiskReads;
  readonly #root: string;

  /** @param root prefix of /run, for tests */
  constructor(libvirt: Libvirt, requirements: Requirements, reads: DiskReads, root: string) {
    this.#libvirt = libvirt;
    this.#requirements = requirements;
    this.#capabilities = new Capabilities(libvirt);
    this.#reads = reads;
    this.#root = root;
  }

  async findings(domain: Domain): Promise<Finding[]> {
    return (await this.#missingFor(domain)).map((text) => ({ text, prevents: true }));
  }

  /**
   * Says what a machine loses when it moves or starts elsewhere, as sentences with a remedy. It can run without that, so
   * these are no findings. For whoever adds it, and for `holdfast doctor`.
   */
  async remarks({ definition }: ResourceDefinition): Promise<readonly string[]> {
    const domain = readDomain(definition);
    const { uuid, variablesFile, hasLocalTpm, immovable } = domain;
    const path = await this.#libvirt.findByUuid(uuid);
    const snapshots = path === null ? 0 : await this.#libvirt.countSnapshots(path);
    const lacksVariables = variablesFile !== null && splitDefinition(definition).variables === null;
    const remarks = [
      snapshots > 0 &&
        `it cannot move while it runs, because it has snapshots: delete them before a maintenance of its node`,
      (await hasBlockJob(domain, this.#root)) &&
        "it cannot move while it runs until the work on its disks has ended: see 'virsh domblklist' and 'virsh blockjob'",
      immovable !== null &&
        `it cannot move while it runs, because ${immovable}: use 'holdfast relocate', which restarts it`,
      hasLocalTpm &&
        'the state of its TPM stays on this node, so elsewhere its system may ask for the recovery key of its disk: keep that key at hand',
      lacksVariables &&
        'its UEFI variables cannot be kept in the cluster, so it starts elsewhere without its boot entries: put their file on shared storage, with <nvram> in its definition',
    ];
    return remarks.filter((remark) => remark !== false);
  }

  /** Returns the cause and the remedy for each thing that a machine needs and this node does not have. */
  async #missingFor(domain: Domain): Promise<string[]> {
    const unknown = await this.#capabilities.problemWith(domain.hardware).catch(() => null);
    return [...(await this.#requirements.missingFor(domain)), ...(unknown === null ? [] : [unknown])];
  }

  /** Returns the disk that does not answer, as a clause; null if there is none. */
  async hangingDisk({ disks }: Domain): Promise<string | null> {
    const files = await Promise.all(disks.map((disk) => this.#requirements.fileOf(disk)));
    const file = await this.#reads.hanging(files);
    return file && `its disk ${file} does not answer: check the way to it`;
  }

  async canReadDisks({ disks }: Domain): Promise<boolean> {
    const files = await Promise.all(disks.map((disk) => this.#requirements.fileOf(disk)));
    const answers = await Promise.all(files.map((file) => file === null || this.#reads.works(file)));
    return !answers.includes(false);
  }

  /** Returns why libvirt may have refused to start a machine, or null if nothing is found. */
  async hindranceOf(domain: Domain): Promise<string | null> {
    const [missing] = await this.#missingFor(domain);
    if (missing !== undefined) return missing;
    const disk = await this.#requirements.lockedDisk(domain);
    return disk && `another machine has its disk open, which may be the same one on another node: ${disk}`;
  }
}
