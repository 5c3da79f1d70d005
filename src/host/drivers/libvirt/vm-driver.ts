/**
 * The driver for libvirt VMs.
 *
 * The cluster stores the definition of each VM, so every node can start it. definitions/ownership.ts keeps it defined
 * on one node only, and detects the edits that are made there with virsh. operations/ starts, stops, monitors and
 * migrates it, and checks/ finds what would keep that from working.
 */

import { HoldfastError } from '../../../core/errors.js';
import { type Problem, textsOf } from '../../../core/problem.js';
import type { HostGuest } from '../../../core/protocol/messages.js';
import type { Claim } from '../../../core/state/claim-index.js';
import type { LocatedDisks } from '../../../core/state/disk-locations.js';
import type { Finding } from '../../../ports/finding.js';
import type {
  Guests,
  MoveWatch,
  OperationResult,
  ResourceDefinition,
  ResourceDriver,
  ResourceOperation,
  UsageReader,
} from '../../../ports/resource-driver.js';
import { isAssigned } from '../../../ports/resource-driver.js';
import { carryOut, nameOf } from '../outcomes.js';
import { runningVms } from '../running-guests.js';
import { checkVm } from './checks/check.js';
import { localMedia } from './checks/media.js';
import { definedVms, listVms } from './defined-vms.js';
import { parseVm } from './definitions/definition.js';
import { drbdDevicesIn } from './disks/drbd-devices.js';
import { refreshPoolsForArrival } from './disks/pools.js';
import { claimsOfVm } from './disks/vm-claims.js';
import { readDomain } from './domain.js';
import { failure } from './errors.js';
import { healthNeedsOf } from './health.js';
import type { Libvirt } from './libvirt.js';
import { migrate } from './operations/migration.js';
import { operate } from './operations/operate.js';
import { vmUsage } from './qemu-process.js';
import type { VmHost } from './vm-host.js';
import { createVmHost, type VmDriverOptions } from './vm-host.js';

const monitorIntervalMs = 10_000;

export class VmDriver implements ResourceDriver {
  readonly type = 'vm';
  readonly comparesDisksAtStart = true;
  readonly vms: ReturnType<typeof definedVms>;
  readonly guests: Guests = {
    healthNeedsOf: ({ definition }) => healthNeedsOf(definition, this.#host.requirements, this.#host.root),
    versionOfNeeds: ({ definition }) => definition,
    commonObstacle: () => null,
    migrationBlockers: () =>
      this.#host.jobs.list((sid) => isAssigned(this.#host.definitions.recordOf(sid)?.resource ?? {})),
  };
  readonly #host: VmHost;
  /** By definition, so that counting the guests parses each only once. */
  #domainNames = new Map<string, string>();
  #listener: (sid: string) => void = () => undefined;

  constructor(libvirt: Libvirt, options: VmDriverOptions) {
    this.#host = createVmHost(libvirt, options, (sid) => this.#listener(sid));
    this.vms = definedVms(this.#host);
  }

  async validate({ sid, agent, parameters, definition }: ResourceDefinition): Promise<void> {
    const [parameter] = Object.keys(parameters);
    if (agent !== '' || parameter !== undefined) {
      const text = `${sid} has neither a resource agent nor parameters: change it with 'virsh edit ${nameOf(sid)}'`;
      throw new HoldfastError('HF_ARGUMENT', text);
    }
    const known = this.#host.definitions.sidOf(readDomain(definition).uuid) ?? sid;
    if (known === sid) return;
    const remedy = `keep that name, or run 'holdfast remove ${known}' first`;
    throw new HoldfastError('HF_EXISTS', `${sid} is already managed under its former name, as ${known}: ${remedy}`);
  }

  check(resource: ResourceDefinition): Promise<readonly Finding[]> {
    return checkVm(this.#host, resource);
  }

  async remarks(resource: ResourceDefinition): Promise<readonly string[]> {
    return textsOf(await this.#remarks(resource));
  }

  /** Returns the remarks on a VM that is defined here, with their remedies. */
  async remarksOn(sid: string): Promise<readonly Problem[]> {
    return this.#remarks(await this.vms.find(sid));
  }

  async #remarks(resource: Pick<ResourceDefinition, 'definition'>): Promise<readonly Problem[]> {
    const media = await localMedia(this.#host, readDomain(resource.definition));
    return [...(await this.#host.preflight.remarks(resource)), ...media];
  }

  async locateDisks(resource: ResourceDefinition): Promise<LocatedDisks> {
    return this.#host.disks.locate(resource, readDomain(resource.definition));
  }

  claimsOf(resource: ResourceDefinition): Promise<readonly Claim[]> {
    return claimsOfVm(this.#host, resource);
  }

  drbdDevicesOf({ definition }: ResourceDefinition): readonly string[] {
    return drbdDevicesIn(definition);
  }

  onChange(listener: (sid: string) => void): void {
    this.#listener = listener;
  }

  async monitorIntervalMs(): Promise<number> {
    return monitorIntervalMs;
  }

  run(operation: ResourceOperation, resource: ResourceDefinition, timeoutMs?: number): Promise<OperationResult> {
    return operate(this.#host, operation, resource, timeoutMs);
  }

  migrate(resource: ResourceDefinition, targetNode: string, watch?: MoveWatch): Promise<OperationResult> {
    return carryOut('migrate', resource.sid, () => migrate(this.#host, resource, targetNode, watch), failure);
  }

  arrivalWorkFor(resource: ResourceDefinition): (() => Promise<void>) | null {
    const { definition } = resource;
    return /\spool=/.test(definition) ? async () => refreshPoolsForArrival(this.#host, parseVm(resource)) : null;
  }

  async findUsage({ definition }: ResourceDefinition): Promise<UsageReader | null> {
    return vmUsage(readDomain(definition), this.#host.findControlGroup, this.#host.root);
  }

  listGuests(): Promise<readonly HostGuest[]> {
    return listVms(this.#host);
  }

  countOtherGuests(managed: readonly ResourceDefinition[]): number {
    const known = this.#domainNames;
    this.#domainNames = new Map(
      managed.map(({ definition }) => [definition, known.get(definition) ?? domainNameIn(definition)]),
    );
    const names = new Set(this.#domainNames.values());
    return runningVms(this.#host.root).filter((name) => !names.has(name)).length;
  }
}

/** Empty if the definition is unusable, which the operations on that VM report. */
function domainNameIn(definition: string): string {
  try {
    return readDomain(definition).name;
  } catch {
    return '';
  }
}
