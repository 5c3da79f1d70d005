/** Checks whether this node can run a VM, and what the VM would lose in a migration or failover. Changes nothing. */

import { type Problem, problem } from '../../../../core/problem.js';
import { type Finding, preventsStart } from '../../../../ports/finding.js';
import type { ResourceDefinition } from '../../../../ports/resource-driver.js';
import type { VmDisks } from '../disks/vm-disks.js';
import { type Domain, readDomain } from '../domain.js';
import { unmonitoredDevices } from '../health.js';
import { userJobOf } from '../jobs.js';
import type { Libvirt } from '../libvirt.js';
import { findSecret } from '../secrets.js';
import { Capabilities } from './capabilities.js';
import type { Requirements } from './requirements.js';

export class Preflight {
  readonly #libvirt: Libvirt;
  readonly #requirements: Requirements;
  readonly capabilities: Capabilities;
  readonly #disks: VmDisks;
  readonly #root: string;

  /** @param root prefix of /run, for tests */
  constructor(libvirt: Libvirt, requirements: Requirements, disks: VmDisks, root: string) {
    this.#libvirt = libvirt;
    this.#requirements = requirements;
    this.capabilities = new Capabilities(libvirt);
    this.#disks = disks;
    this.#root = root;
  }

  /** Returns the cause and the remedy for each requirement of a VM that this node does not meet. */
  async findings(domain: Domain, resource?: ResourceDefinition): Promise<Finding[]> {
    const unknown = await this.capabilities.problemWith(domain.hardware).catch(() => null);
    const objects = await this.#missingObjects(domain);
    const { findings, onDemand, unsafe } = await this.#disks.check(this.#libvirt, domain, resource);
    const missing = [
      ...(await this.#requirements.missingFor(domain, onDemand)),
      ...objects,
      ...(unknown === null ? [] : [unknown]),
    ];
    const advice = unsafe && ({ ...unsafe, effect: 'cannot-migrate-away' } as const);
    return [
      ...missing.map((text): Finding => ({ text, effect: 'cannot-run-yet' })),
      ...findings,
      ...(advice ? [advice] : []),
    ];
  }

  /**
   * Describes what a VM loses when it moves or starts elsewhere, as sentences with a remedy. It can still run, so these
   * are not findings. Shown when the VM is added, and by `holdfast doctor`.
   */
  async remarks({ definition }: Pick<ResourceDefinition, 'definition'>): Promise<readonly Problem[]> {
    const domain = readDomain(definition);
    const job = await userJobOf(domain, this.#root);
    return [
      ...(job === null
        ? []
        : [problem(`a move waits until ${job} of it has ended`, "see 'virsh domjobinfo' and 'virsh blockjob'")]),
      ...(await this.#disks.remarks(domain)),
      ...(await unmonitoredDevices(definition, this.#requirements, this.#root)),
    ];
  }

  /** Returns the secrets and network filters that libvirt lacks here. Rejects if it does not answer. */
  async #missingObjects({ secrets, filters }: Domain): Promise<string[]> {
    const missing = new Set<string>();
    for (const secret of secrets) {
      const stored = await findSecret(secret, this.#root);
      if (stored?.valueFiles.length === 0)
        missing.add(`libvirt's secret ${stored.uuid} has no value: run 'virsh secret-set-value'`);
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

  /** Returns a likely reason why libvirt refused to start a VM, or null if none is found. */
  async hindranceOf(domain: Domain): Promise<string | null> {
    const missing = (await this.findings(domain)).find(preventsStart);
    if (missing !== undefined) return missing.text;
    const disk = await this.#disks.lockedDisk(domain);
    return disk && `another VM, possibly a copy on another node, has its disk open: ${disk}`;
  }
}
