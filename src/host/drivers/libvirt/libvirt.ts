/**
 * The part of libvirt's D-Bus API that runs virtual machines. The package libvirt-dbus offers it.
 *
 * libvirt has one name for all errors. Only the text tells them apart, in the language of its host, and the loss of its
 * daemon looks the same as a refusal. So an error proves nothing: a question that was refused counts as unanswered, and
 * after a command that was refused, the caller has to ask what has become of the machine.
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
  diskError: 5,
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

/** The memory of a machine that moves. What it changes meanwhile has to be copied again. */
export interface MoveProgress {
  readonly totalBytes: number;
  readonly leftBytes: number;
}

export interface LibvirtOptions {
  /** True if the start guard saw the VM with this UUID stop during a migration. Default: never. */
  readonly hasMigrated?: (uuid: string) => boolean;
  /** The object of one driver of libvirt. Default `/org/libvirt/QEMU`. */
  readonly connection?: string;
  /** libvirt has answered within 30 ms. When its daemon was restarted, it took up to 4 s. Default 20 000. */
  readonly answerMs?: number;
}

const service = 'org.libvirt';
const refused = 'org.libvirt.Error';
/** QEMU has to open its disks, which may lie on a network. */
const startMs = 120_000;
/** libvirt takes 40 s to find out that the process of a machine cannot be killed. */
const destroyMs = 60_000;
/** The first question after its start makes libvirtd try each program of QEMU. */
const capabilitiesMs = 60_000;
/** Flags: the definition that holds from the next start on, with its passwords. */
const inactive = 2;
const secure = 1;
/** VIR_DOMAIN_XML_MIGRATABLE leaves out what this libvirt has added by default, which an older one may refuse. */
const migratable = 8;
/** VIR_DOMAIN_UNDEFINE_: MANAGED_SAVE, SNAPSHOTS_METADATA, KEEP_NVRAM and CHECKPOINTS_METADATA. */
const undefineFlags = 1 | 2 | 8 | 16;
/** VIR_DOMAIN_UNDEFINE_KEEP_TPM, which libvirt knows since 8.9. */
const keepTpm = 64;
/** VIR_DOMAIN_SNAPSHOT_LIST_TOPOLOGICAL. */
const parentsFirst = 1_024;
/** VIR_DOMAIN_START_FORCE_BOOT. */
const forceBoot = 8;
/** VIR_DOMAIN_STATS_STATE, which asks QEMU nothing. */
const stateOnly = 1;
const acpiPowerButton = 1;
/** VIR_DOMAIN_JOB_OPERATION_MIGRATION_OUT. */
const migrationOut = 5;
/** VIR_DOMAIN_EVENT_DEFINED and VIR_DOMAIN_EVENT_UNDEFINED. The others are changes of the state. */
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

  /** Returns the same libvirt, but each call waits until this time of `performance.now()`, be that sooner or later than usual. */
  until(endMs: number): Libvirt {
    const limited = new Libvirt(this.#bus, { connection: this.#connection, hasMigrated: this.#hasMigrated });
    limited.#endMs = endMs;
    return limited;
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

  /** Returns the path of a machine, or null if libvirt does not know it here. */
  async findByUuid(uuid: string): Promise<string | null> {
    return this.#find('DomainLookupByUUID', uuid, async () => {
      const [paths] = await this.#ask(this.#connectMethod('ListDomains', 'u', 0));
      return (paths as string[]).some((path) => isPathOf(path, uuid));
    });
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

  /** False for a transient VM, which libvirt forgets when it ends. */
  async isPersistent(path: string): Promise<boolean> {
    return (await this.#ask(property(path, 'Persistent', 'Get', 'ss')))[0] === true;
  }

  /** Returns the XML that says what can run here (formatcaps.html). */
  async capabilities(): Promise<string> {
    return String((await this.#ask(this.#connectMethod('GetCapabilities'), capabilitiesMs))[0]);
  }

  /** Returns the XML that says what machines of this kind can have here (formatdomaincaps.html). */
  async domainCapabilities(emulator: string, arch: string, machine: string, type: string): Promise<string> {
    const method = this.#connectMethod('GetDomainCapabilities', 'ssssu', emulator, arch, machine, type, 0);
    return String((await this.#ask(method, capabilitiesMs))[0]);
  }

  /** True if the CPU of the host has all features of this one. */
  async supportsCpu(xml: string): Promise<boolean> {
    return Number((await this.#ask(this.#connectMethod('CompareCPU', 'su', xml, 0)))[0]) > 0;
  }

  /** True for a type of usage that is not known here, too. */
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
    const isRefused = states[state] === 'off' && reason === offBy.failure && this.#hasMigrated(uuidIn(path));
    return { state: states[state] ?? 'unknown', reason: isRefused ? offBy.migration : reason };
  }

  /** Returns true while a machine that runs moves to another node, whoever has asked for that. */
  async isLeaving(path: string): Promise<boolean> {
    return (await this.#jobOf(path)).operation === migrationOut;
  }

  /** Returns how far a machine is that moves to another node, or null if libvirt does not know it yet. */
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

  /** True if the memory of the machine was saved here. Its next start would go on from there. */
  async hasSavedState(path: string): Promise<boolean> {
    return (await this.#ask(domainMethod(path, 'HasManagedSaveImage', 'u', 0)))[0] === true;
  }

  /** May be refused, see `isRefusal`. */
  async removeSavedState(path: string): Promise<void> {
    await this.#call(domainMethod(path, 'ManagedSaveRemove', 'u', 0));
  }

  async countSnapshots(path: string): Promise<number> {
    return ((await this.#ask(domainMethod(path, 'ListDomainSnapshots', 'u', 0)))[0] as unknown[]).length;
  }

  /** Returns the XML of each snapshot, parents first. */
  async snapshotsOf(path: string): Promise<string[]> {
    const [paths] = await this.#ask(domainMethod(path, 'ListDomainSnapshots', 'u', parentsFirst));
    const all: string[] = [];
    for (const each of paths as string[]) {
      const method = { ...domainMethod(each, 'GetXMLDesc', 'u', secure), interface: `${service}.DomainSnapshot` };
      all.push(String((await this.#ask(method))[0]));
    }
    return all;
  }

  async startsAtBoot(path: string): Promise<boolean> {
    return (await this.#ask(property(path, 'Autostart', 'Get', 'ss')))[0] === true;
  }

  async keepOffAtBoot(path: string): Promise<void> {
    await this.#call(property(path, 'Autostart', 'Set', 'ssv', new Variant('b', false)));
  }

  /**
   * Starts a machine that is off.
   * @param keepsRunning it goes on from the memory that was saved here, if there is any; else that is discarded
   * May be refused, see `isRefusal`.
   */
  async start(path: string, keepsRunning: boolean, timeoutMs?: number): Promise<void> {
    await this.#call(domainMethod(path, 'Create', 'u', keepsRunning ? 0 : forceBoot), this.#startMs(timeoutMs));
  }

  /** Boots a VM that is off from this XML, which holds for this run only: its definition stays as it is. May be refused. */
  async startWith(xml: string, timeoutMs?: number): Promise<void> {
    await this.#call(this.#connectMethod('DomainCreateXML', 'su', xml, 0), this.#startMs(timeoutMs));
  }

  /** A start that is abandoned before libvirt has taken it up could begin after the stop that follows has found the VM off. */
  #startMs(timeoutMs = startMs): number {
    return Math.max(this.#answerMs, Math.ceil(timeoutMs));
  }

  async pressPowerButton(path: string): Promise<void> {
    await this.#call(domainMethod(path, 'Shutdown', 'u', acpiPowerButton));
  }

  async resume(path: string): Promise<void> {
    await this.#call(domainMethod(path, 'Resume'));
  }

  /** Ends the machine at once, as if its power had failed. */
  async destroy(path: string): Promise<void> {
    await this.#call(domainMethod(path, 'Destroy', 'u', 0), destroyMs);
  }

  async abortJob(path: string): Promise<void> {
    await this.#call(domainMethod(path, 'AbortJob'));
  }

  /** A machine that cannot be looked up is unknown only if the list does not have it either. */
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

  /** Calls a method that changes nothing. If it is refused, it was not answered. */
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

function uuidIn(path: string): string {
  return path.slice(path.lastIndexOf('/_') + 2).replaceAll('_', '-');
}

function domainMethod(path: string, member: string, signature = '', ...body: readonly unknown[]): Method {
  return { destination: service, path, interface: `${service}.Domain`, member, signature, body };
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

/** True if the error is not an answer of libvirt. It may answer the next call. */
export function isSilence(error: unknown): boolean {
  const silent: readonly string[] = [busErrors.noReply, busErrors.disconnected];
  return error instanceof DBusError && silent.includes(error.errorName);
}
