/**
 * The part of libvirt's D-Bus API that runs VMs, provided by the libvirt-dbus package.
 *
 * libvirt uses one name for all errors. Only the localised text distinguishes them, and the death of its daemon is
 * indistinguishable from a refusal. So an error proves nothing: a refused query counts as unanswered, and after a
 * refused command the caller must query the state of the VM.
 */

import type { Bus } from '../dbus/bus.js';
import { busErrors, DBusError, type Method, Variant } from '../dbus/messages.js';
import type { Secret } from './domain.js';

/** The states of virDomainState, at the index of their numbers. */
const states = ['unknown', 'running', 'blocked', 'paused', 'shutting down', 'off', 'crashed', 'suspended'] as const;
export type DomainState = (typeof states)[number];

/** The numbers of virDomainPausedReason that matter. */
export const pausedBy = {
  user: 1,
  migration: 2,
  save: 3,
  dump: 4,
  diskError: 5,
  watchdog: 6,
  revert: 7,
  shutdown: 8,
  snapshot: 9,
  crash: 10,
  start: 11,
  postCopy: 12,
  failedPostCopy: 13,
} as const;
/** The numbers of virDomainShutoffReason that matter. */
export const offBy = { unknown: 0, shutdown: 1, destroy: 2, crash: 3, migration: 4, save: 5, failure: 6 } as const;

export interface DomainStatus {
  readonly state: DomainState;
  /** Its meaning depends on the state, see above. */
  readonly reason: number;
}

/** The memory of a migrating VM. Pages that it dirties in the meantime must be copied again. */
export interface MoveProgress {
  readonly totalBytes: number;
  readonly leftBytes: number;
}

export interface SnapshotRecord {
  readonly xml: string;
  /** It is the parent of the next snapshot. */
  readonly isCurrent: boolean;
}

export interface LibvirtOptions {
  /** True if the start guard saw the VM with this UUID stop during a migration. Default: never. */
  readonly hasMigrated?: (uuid: string) => boolean;
  /** The object of one libvirt driver. Default `/org/libvirt/QEMU`. */
  readonly connection?: string;
  /** libvirt was measured to answer within 30 ms, and within 4 s after a restart of its daemon. Default 20 000. */
  readonly answerMs?: number;
}

const service = 'org.libvirt';
const refused = 'org.libvirt.Error';
/** QEMU has to open its disks, which may be on network storage. */
const startMs = 120_000;
/** libvirt takes 40 s to find out that a VM's process cannot be killed. */
const destroyMs = { usual: 60_000, urgent: 45_000 } as const;
/** The first query after its start makes libvirtd probe each QEMU binary. */
const capabilitiesMs = 60_000;
/** Flags: the definition that takes effect at the next start, including its passwords. */
const inactive = 2;
const secure = 1;
/** VIR_DOMAIN_XML_MIGRATABLE leaves out what this libvirt has added by default, which an older one may refuse. */
const migratable = 8;
/** VIR_DOMAIN_UNDEFINE_: MANAGED_SAVE, SNAPSHOTS_METADATA, KEEP_NVRAM and CHECKPOINTS_METADATA. */
const undefineFlags = 1 | 2 | 8 | 16;
/** VIR_DOMAIN_UNDEFINE_KEEP_TPM, available since libvirt 8.9. */
const keepTpm = 64;
/** VIR_DOMAIN_SNAPSHOT_LIST_TOPOLOGICAL. */
const parentsFirst = 1_024;
/** VIR_DOMAIN_SNAPSHOT_CREATE_: REDEFINE and CURRENT. */
const redefine = 1;
const current = 2;
/** VIR_DOMAIN_SNAPSHOT_DELETE_METADATA_ONLY. */
const metadataOnly = 2;
/** VIR_DOMAIN_AFFECT_LIVE. */
const affectLive = 1;
/** VIR_DOMAIN_START_FORCE_BOOT. */
const forceBoot = 8;
/** VIR_DOMAIN_STATS_STATE, which does not query QEMU. */
const stateOnly = 1;
/** VIR_CONNECT_BASELINE_CPU_EXPAND_FEATURES. */
const expandFeatures = 1;
const acpiPowerButton = 1;
/** VIR_DOMAIN_JOB_NONE. */
const noJob = 0;
/** VIR_DOMAIN_STATS_BLOCK. */
const blockStatistics = 32;
/** VIR_DOMAIN_JOB_OPERATION_MIGRATION_OUT. */
const migrationOut = 5;
/** VIR_DOMAIN_EVENT_DEFINED and VIR_DOMAIN_EVENT_UNDEFINED. The others are state changes. */
const definitionEvents: readonly unknown[] = [0, 1];

/** The numbers of virSecretUsageType, by the type that a definition gives a secret. */
const secretUsages: Readonly<Record<string, number>> = { passphrase: 1, ceph: 2, iscsi: 3 };

export class Libvirt {
  readonly #bus: Pick<Bus, 'call' | 'watch'>;
  readonly #connection: string;
  readonly #answerMs: number;
  readonly #hasMigrated: (uuid: string) => boolean;
  #endMs: number | null = null;

  constructor(bus: Pick<Bus, 'call' | 'watch'>, { connection, answerMs, hasMigrated }: LibvirtOptions = {}) {
    this.#hasMigrated = hasMigrated ?? (() => false);
    this.#bus = bus;
    this.#connection = connection ?? '/org/libvirt/QEMU';
    this.#answerMs = answerMs ?? 20_000;
  }

  /**
   * Returns the same client, but with this `performance.now()` deadline for each call, whether sooner or later than
   * usual.
   */
  until(endMs: number): Libvirt {
    const limited = new Libvirt(this.#bus, { connection: this.#connection, hasMigrated: this.#hasMigrated });
    limited.#endMs = endMs;
    return limited;
  }

  /** Returns the same client for a call that may be the one that starts libvirtd, which first probes each QEMU binary. */
  coldStart(): Libvirt {
    return this.until(performance.now() + 4 * this.#answerMs);
  }

  /** Calls the listener for each lifecycle event. Events are lost while libvirtd restarts. */
  onEvent(listener: (path: string, isStateChange: boolean) => void, onRenewed: () => void): void {
    this.#bus.watch({
      sender: service,
      interface: `${service}.Connect`,
      member: 'DomainEvent',
      onSignal: (_, [path, event]) => listener(String(path), !definitionEvents.includes(event)),
      onRenewed,
    });
  }

  onReboot(listener: (path: string) => void): void {
    const onSignal = (_: string, __: readonly unknown[], path: string): void => listener(path);
    this.#bus.watch({
      sender: service,
      interface: `${service}.Domain`,
      member: 'Reboot',
      onSignal,
      onRenewed: () => undefined,
    });
  }

  /** Returns the path of a VM, or null if the local libvirt does not know it. */
  async findByUuid(uuid: string): Promise<string | null> {
    return this.#find('DomainLookupByUUID', uuid, async () => (await this.list()).some((path) => isPathOf(path, uuid)));
  }

  async findByName(name: string): Promise<string | null> {
    return this.#find('DomainLookupByName', name, async () => {
      const [records] = await this.#ask(this.#connectMethod('GetAllDomainStats', 'uu', stateOnly, 0));
      return (records as [string, unknown][]).some(([known]) => known === name);
    });
  }

  /** May be refused, see `isRefusal`. */
  async define(definition: string): Promise<string> {
    return String((await this.#call(this.#connectMethod('DomainDefineXML', 's', definition)))[0]);
  }

  /** A transient VM has no definition, and libvirt returns its live XML. */
  async definitionOf(path: string, isMigratable = true): Promise<string> {
    const flags = inactive | secure | (isMigratable ? migratable : 0);
    return String((await this.#ask(domainMethod(path, 'GetXMLDesc', 'u', flags)))[0]);
  }

  /** Removes the definition, saved memory and the lists of snapshots and checkpoints. Disks, UEFI variables and TPM state stay. */
  async undefine(path: string, hasTpm: boolean): Promise<void> {
    await this.#call(domainMethod(path, 'Undefine', 'u', undefineFlags | (hasTpm ? keepTpm : 0)));
  }

  async nameOf(path: string): Promise<string> {
    return String((await this.#ask(property(path, 'Name', 'Get', 'ss')))[0]);
  }

  /** False for a transient VM, which libvirt forgets when it ends. */
  async isPersistent(path: string): Promise<boolean> {
    return (await this.#ask(property(path, 'Persistent', 'Get', 'ss')))[0] === true;
  }

  /** Returns the host capabilities XML (formatcaps.html). */
  async capabilities(): Promise<string> {
    return String((await this.#ask(this.#connectMethod('GetCapabilities'), capabilitiesMs))[0]);
  }

  /** Returns the domain capabilities XML for this kind of VM (formatdomaincaps.html). */
  async domainCapabilities(emulator: string, arch: string, machine: string, type: string): Promise<string> {
    const method = this.#connectMethod('GetDomainCapabilities', 'ssssu', emulator, arch, machine, type, 0);
    return String((await this.#ask(method, capabilitiesMs))[0]);
  }

  /** True if the host CPU has all the features of this one. */
  async supportsCpu(xml: string): Promise<boolean> {
    return Number((await this.#ask(this.#connectMethod('CompareCPU', 'su', xml, 0)))[0]) > 0;
  }

  async countCpuFeatures(arch: string, model: string): Promise<number> {
    const cpu = `<cpu><arch>${arch}</arch><model>${model}</model></cpu>`;
    const [xml] = await this.#ask(this.#connectMethod('BaselineCPU', 'asu', [cpu], expandFeatures));
    return String(xml).split('<feature ').length - 1;
  }

  /** Also true for an unknown usage type. */
  async hasSecret(secret: Secret): Promise<boolean> {
    if ('uuid' in secret) return this.#has(this.#connectMethod('SecretLookupByUUID', 's', secret.uuid), 'ListSecrets');
    const type = secretUsages[secret.type];
    if (type === undefined) return true;
    return this.#has(this.#connectMethod('SecretLookupByUsage', 'is', type, secret.usage), 'ListSecrets');
  }

  async hasFilter(name: string): Promise<boolean> {
    return this.#has(this.#connectMethod('NWFilterLookupByName', 's', name), 'ListNWFilters');
  }

  /** An object is missing only if its lookup is refused both before and after a list that libvirt has answered. */
  async #has(lookup: Method, list: string): Promise<boolean> {
    const isFound = () =>
      this.#call(lookup).then(
        () => true,
        (error: unknown) => (isRefusal(error) ? false : Promise.reject(error)),
      );
    if (await isFound()) return true;
    await this.#ask(this.#connectMethod(list, 'u', 0));
    return isFound();
  }

  async statusOf(path: string): Promise<DomainStatus> {
    const [numbers] = await this.#ask(domainMethod(path, 'GetState', 'u', 0));
    const [state = 0, reason = 0] = numbers as number[];
    // A start that the guard refuses overwrites the reason, and a migrated VM would seem to have crashed.
    const isRefused = states[state] === 'off' && reason === offBy.failure && this.#hasMigrated(pathUuid(path) ?? '');
    return { state: states[state] ?? 'unknown', reason: isRefused ? offBy.migration : reason };
  }

  /** Returns true while a running VM is migrating to another node, whoever requested that. */
  async isLeaving(path: string): Promise<boolean> {
    return (await this.#jobOf(path)).operation === migrationOut;
  }

  /** Returns true during any job on the whole VM, such as a dump or a snapshot. */
  async hasJob(path: string): Promise<boolean> {
    return (await this.#jobOf(path)).operation !== undefined;
  }

  /** False also if libvirt refuses the query, as it does for a VM that is off. */
  async isActiveWithoutJob(path: string): Promise<boolean> {
    const [job] = await this.#call(domainMethod(path, 'GetJobStats', 'u', 0)).catch((error: unknown) =>
      isRefusal(error) ? [] : Promise.reject(error),
    );
    return (job as readonly unknown[] | undefined)?.[0] === noJob;
  }

  /** Returns the progress of an outgoing migration, or null if libvirt does not know it yet. */
  async progressOf(path: string): Promise<MoveProgress | null> {
    const { memory_total: totalBytes, memory_remaining: leftBytes } = await this.#jobOf(path);
    return typeof totalBytes === 'number' && typeof leftBytes === 'number' && totalBytes > 0
      ? { totalBytes, leftBytes }
      : null;
  }

  async #jobOf(path: string): Promise<Readonly<Record<string, unknown>>> {
    const [job] = await this.#ask(domainMethod(path, 'GetJobStats', 'u', 0));
    const [, statistics] = job as [number, Readonly<Record<string, unknown>>];
    return statistics;
  }

  /** Returns how many bytes the guest has written to all its disks. */
  async writtenBytesOf(path: string): Promise<number> {
    const [statistics] = await this.#call(domainMethod(path, 'GetStats', 'uu', blockStatistics, 0));
    const counters = Object.entries(statistics as Readonly<Record<string, unknown>>);
    return counters.reduce((sum, [name, value]) => sum + (name.endsWith('.wr.bytes') ? Number(value) : 0), 0);
  }

  /** True if the VM's memory was saved here. Its next start would resume from that state. */
  async hasSavedState(path: string): Promise<boolean> {
    return (await this.#ask(domainMethod(path, 'HasManagedSaveImage', 'u', 0)))[0] === true;
  }

  /** May be refused, see `isRefusal`. */
  async removeSavedState(path: string): Promise<void> {
    await this.#call(domainMethod(path, 'ManagedSaveRemove', 'u', 0));
  }

  async countSnapshots(path: string): Promise<number> {
    return (await this.snapshotPaths(path)).length;
  }

  /** Returns the record of each snapshot, parents first. */
  async snapshotsOf(path: string): Promise<SnapshotRecord[]> {
    const all: SnapshotRecord[] = [];
    for (const each of await this.snapshotPaths(path)) {
      const [xml] = await this.#ask(snapshotMethod(each, 'GetXMLDesc', secure));
      const [isCurrent] = await this.#ask(snapshotMethod(each, 'IsCurrent', 0));
      all.push({ xml: String(xml), isCurrent: isCurrent === true });
    }
    return all;
  }

  /** Changes no disk. May be refused, see `isRefusal`. */
  async redefineSnapshot(path: string, { xml, isCurrent }: SnapshotRecord): Promise<void> {
    await this.#call(domainMethod(path, 'SnapshotCreateXML', 'su', xml, redefine | (isCurrent ? current : 0)));
  }

  /** Removes the records of these snapshots, and leaves their data in the disks. @param paths parents first */
  async forgetSnapshots(paths: readonly string[]): Promise<void> {
    for (const each of [...paths].reverse()) await this.#call(snapshotMethod(each, 'Delete', metadataOnly));
  }

  /** Parents come first. */
  async snapshotPaths(path: string): Promise<string[]> {
    return (await this.#ask(domainMethod(path, 'ListDomainSnapshots', 'u', parentsFirst)))[0] as string[];
  }

  /** Changes a device of the running VM, and not its definition. May be refused. */
  async updateLiveDevice(path: string, xml: string): Promise<void> {
    await this.#call(domainMethod(path, 'UpdateDevice', 'su', xml, affectLive));
  }

  /** Returns libvirt's version as 1 000 000 × major + 1 000 × minor + micro. */
  async version(of: 'LibVersion' | 'Version' = 'LibVersion'): Promise<number> {
    const method = this.#connectMethod('Get', 'ss', `${service}.Connect`, of);
    return Number((await this.#ask({ ...method, interface: 'org.freedesktop.DBus.Properties' }))[0]);
  }

  async startsAtBoot(path: string): Promise<boolean> {
    return (await this.#ask(property(path, 'Autostart', 'Get', 'ss')))[0] === true;
  }

  async keepOffAtBoot(path: string): Promise<void> {
    await this.#call(property(path, 'Autostart', 'Set', 'ssv', new Variant('b', false)));
  }

  /**
   * Starts a stopped VM. May be refused, see `isRefusal`.
   * @param keepsRunning it resumes from the memory that was saved here, if there is any; otherwise that is discarded
   */
  async start(path: string, keepsRunning: boolean, timeoutMs?: number): Promise<void> {
    await this.#call(domainMethod(path, 'Create', 'u', keepsRunning ? 0 : forceBoot), this.#startMs(timeoutMs));
  }

  /**
   * Boots a stopped VM from this XML, which applies to this run only and leaves its definition unchanged. May be
   * refused.
   */
  async startWith(xml: string, timeoutMs?: number): Promise<void> {
    await this.#call(this.#connectMethod('DomainCreateXML', 'su', xml, 0), this.#startMs(timeoutMs));
  }

  /**
   * A start that is abandoned before libvirt has picked it up could begin after the following stop has found the VM
   * off.
   */
  #startMs(timeoutMs = startMs): number {
    return Math.max(this.#answerMs, Math.ceil(timeoutMs));
  }

  async pressPowerButton(path: string): Promise<void> {
    await this.#call(domainMethod(path, 'Shutdown', 'u', acpiPowerButton));
  }

  async resume(path: string): Promise<void> {
    await this.#call(domainMethod(path, 'Resume'));
  }

  /** Wakes a guest that has suspended to RAM. */
  async wake(path: string): Promise<void> {
    await this.#call(domainMethod(path, 'PMWakeup', 'u', 0));
  }

  /** Returns the XML with which a VM runs, without its passwords. */
  async liveXmlOf(path: string): Promise<string> {
    return String((await this.#ask(domainMethod(path, 'GetXMLDesc', 'u', 0)))[0]);
  }

  /** Returns the paths of all VMs that the local libvirt knows. */
  async list(): Promise<string[]> {
    return (await this.#ask(this.#connectMethod('ListDomains', 'u', 0)))[0] as string[];
  }

  /** Kills the VM at once, as if its power had failed. */
  async destroy(path: string, isUrgent = false): Promise<void> {
    await this.#call(domainMethod(path, 'Destroy', 'u', 0), isUrgent ? destroyMs.urgent : destroyMs.usual);
  }

  /** libvirt would abort whichever job is running, such as a backup. */
  async abortMigration(path: string): Promise<void> {
    if (await this.isLeaving(path)) await this.#call(domainMethod(path, 'AbortJob'));
  }

  /** A VM whose lookup fails is unknown only if it is missing from the list too. */
  async #find(member: string, key: string, isListed: () => Promise<boolean>): Promise<string | null> {
    const method = this.#connectMethod(member, 's', key);
    try {
      return String((await this.#call(method))[0]);
    } catch (error) {
      if (!isRefusal(error)) throw error;
      if (await isListed()) throw unanswered(error, method);
      return null;
    }
  }

  /** Calls a read-only method. A refusal counts as no answer. */
  async #ask(method: Method, timeoutMs?: number): Promise<readonly unknown[]> {
    try {
      return await this.#call(method, timeoutMs);
    } catch (error) {
      throw isRefusal(error) ? unanswered(error, method) : error;
    }
  }

  #call(method: Method, usualMs = this.#answerMs): Promise<readonly unknown[]> {
    const timeoutMs = this.#endMs === null ? usualMs : Math.max(1, Math.ceil(this.#endMs - performance.now()));
    return this.#bus.call({ ...method, timeoutMs });
  }

  #connectMethod(member: string, signature = '', ...body: readonly unknown[]): Method {
    return { destination: service, path: this.#connection, interface: `${service}.Connect`, member, signature, body };
  }
}

export function isPathOf(path: string, uuid: string): boolean {
  return path.endsWith(`/_${uuid.replaceAll('-', '_')}`);
}

/** Returns null unless the path is that of a VM. */
export function pathUuid(path: string): string | null {
  return /\/domain\/_(\w+)$/.exec(path)?.[1]?.replaceAll('_', '-') ?? null;
}

function domainMethod(path: string, member: string, signature = '', ...body: readonly unknown[]): Method {
  return { destination: service, path, interface: `${service}.Domain`, member, signature, body };
}

function snapshotMethod(path: string, member: string, flags: number): Method {
  return { ...domainMethod(path, member, 'u', flags), interface: `${service}.DomainSnapshot` };
}

function property(path: string, name: string, member: 'Get' | 'Set', signature: string, ...value: unknown[]): Method {
  const body = [`${service}.Domain`, name, ...value];
  return { destination: service, path, interface: 'org.freedesktop.DBus.Properties', member, signature, body };
}

/** True if libvirt has answered with an error. */
export function isRefusal(error: unknown): error is DBusError {
  return error instanceof DBusError && error.errorName === refused;
}

function unanswered({ reason }: DBusError, method: Method): DBusError {
  return new DBusError(busErrors.noReply, reason, method);
}

/** True if the error did not come from libvirt, which may answer the next call. */
export function isSilence(error: unknown): boolean {
  const silent: readonly string[] = [busErrors.noReply, busErrors.disconnected];
  return error instanceof DBusError && silent.includes(error.errorName);
}
