/**
 * Keeps each VM defined on one node, its owner, and the cluster's definition equal to the owner's.
 *
 * | the copy here (verdict.ts) | on the owner                                      | on another node, once it is off     |
 * | -------------------------- | ------------------------------------------------- | ----------------------------------- |
 * | none                       | defined, unless the operator has undefined it     |                                     |
 * | `current`                  |                                                   | removed                             |
 * | `outdated`                 | replaced                                          | removed                             |
 * | `edited`                   | stored                                            | stored if the log allows, or `stale` |
 * | `stale`                    | reported, replaced                                | reported, removed                   |
 * | `foreign`                  | stored if it runs, since it has come with the VM; | reported unless it was here before  |
 * |                            | otherwise `stale`                                 | this node knew the VM; removed      |
 *
 * While a VM is ignored, each node stores edits as the owner would, and changes nothing.
 *
 * A copy is a domain with the VM's UUID, or one that this node itself has defined for it. No other domain is ever changed.
 */

import { HoldfastError } from '../../../../core/errors.js';
import type {
  Custody,
  DefinitionKeeper,
  DefinitionSync,
  Finding,
  ResourceDefinition,
} from '../../../../ports/resource-driver.js';
import { nameOf } from '../../outcomes.js';
import { type Domain, readDomain } from '../domain.js';
import { DomainEvents } from '../domain-events.js';
import { isPathOf, isRefusal, type Libvirt, pausedBy } from '../libvirt.js';
import { hasBlockJob } from '../qemu-process.js';
import type { RunNotes } from '../run-notes.js';
import { Archive } from './archive.js';
import {
  type ClusterDefinition,
  indented,
  joinDefinition,
  splitDefinition,
  unindented,
  type Vm,
} from './definition.js';
import { describeChange, withLiveDisks } from './differences.js';
import { digestOf, Ledger } from './ledger.js';
import type { TpmFiles } from './tpm-files.js';
import { TpmTracker } from './tpm-tracker.js';
import { type Comparison, nextBaseline, type Verdict, verdictOn } from './verdict.js';

export interface OwnershipOptions {
  /** For the ledger and the archive. Null: the ledger is kept in memory only, and nothing is archived. */
  readonly directory: string | null;
  readonly root: string;
  readonly tpmFiles: TpmFiles;
  /** How long a running VM may stay transient, and a stale edit wait for the new owner to store the same. */
  readonly graceMs: number;
  readonly nowMs: () => number;
  readonly warn: (text: string) => void;
  /** Called when a VM has started, stopped or paused here, or runs here although another node owns it. */
  readonly onStateChange: (sid: string) => void;
}

/** The result of a sync. */
export interface Tracked extends Omit<DefinitionSync, 'change'> {
  /** The newest record of the VM, which may be newer than the caller's. */
  readonly vm: Vm;
  /** The XML that the cluster should have. */
  readonly xml: string;
  /** Null if libvirt does not know the VM here. */
  readonly path: string | null;
}

/**
 * `start`, and `leave` for a stop or a migration, need a definition at once. `follow` gives the operator time to
 * finish.
 */
export type Purpose = 'follow' | 'start' | 'leave';

interface Copy extends Comparison {
  readonly path: string;
  readonly raw: string;
  /** As the cluster would store it. */
  readonly xml: string;
}

/** The polling interval for edits, if libvirt's files cannot be watched. */
const pollMs = 5_000;
const syncAttempts = 3;

/** The copy has changed since it was classified, so the sync must start over. */
class ConcurrentEdit extends Error {}

export class Ownership implements DefinitionKeeper {
  readonly tpm: TpmTracker;
  readonly #libvirt: Libvirt;
  readonly #runs: RunNotes;
  readonly #options: OwnershipOptions;
  readonly #ledger: Ledger;
  readonly #archive: Archive;
  readonly #events: DomainEvents;
  /** The newest record of each VM. Parsing takes a millisecond, and hundreds of VMs are monitored every ten seconds. */
  readonly #vms = new Map<string, Vm>();
  /** Parsed XML from libvirt, for the same reason. */
  readonly #copies = new Map<string, Omit<Copy, 'path' | 'raw' | 'cluster'>>();
  /** The end of the last sync of each VM. Syncs of one VM never overlap. */
  readonly #queues = new Map<string, Promise<unknown>>();
  readonly #graceEndsMs = new Map<string, number>();
  readonly #duringArrival = new Map<string, Copy>();
  /** Stopped VMs of this node that the operator has undefined. */
  readonly #undefined = new Set<string>();
  #listener: (sid: string) => void = () => undefined;

  constructor(libvirt: Libvirt, runs: RunNotes, options: OwnershipOptions) {
    this.#libvirt = libvirt;
    this.#runs = runs;
    this.#options = options;
    this.#ledger = new Ledger(options.directory, options.warn);
    this.#archive = new Archive(options.directory, this.#ledger, options.warn);
    this.tpm = new TpmTracker({ ...options, files: options.tpmFiles, archive: this.#archive, vms: this.#vms });
    const each = (matches: (domain: Domain, sid: string) => boolean, isStateChange: boolean): void => {
      for (const [sid, { domain }] of this.#vms) {
        if (!matches(domain, sid)) continue;
        if (isStateChange) options.onStateChange(sid);
        this.#listener(sid);
      }
    };
    this.#events = new DomainEvents(libvirt, options.root, {
      onEvent: (path, isStateChange) => each(({ uuid }) => isPathOf(path, uuid), isStateChange),
      onFile: (file) => each(({ name }, sid) => name === file || nameOf(sid) === file, false),
      onRenewed: () => each(() => true, false),
    });
  }

  onChange(listener: (sid: string) => void): void {
    this.#listener = listener;
  }

  retain(sids: ReadonlySet<string>): void {
    // Its owner may be down, or no longer define it.
    for (const [sid, vm] of this.#vms) {
      if (sids.has(sid)) continue;
      this.#archive.keepCopy(sid, indented(vm.cluster.xml)).catch(() => undefined);
      void this.tpm.release(vm);
    }
    for (const known of [
      this.#vms,
      this.#copies,
      this.#queues,
      this.#graceEndsMs,
      this.#duringArrival,
      this.#undefined,
    ]) {
      for (const sid of known.keys()) if (!sids.has(sid)) known.delete(sid);
    }
    void this.#ledger.retain(sids);
  }

  async sync(resource: ResourceDefinition): Promise<DefinitionSync> {
    const { vm, xml, path, ...sync } = await this.track(this.parse(resource), 'follow');
    const { role } = custodyOf(vm.resource);
    const hasCleared = path !== null && role !== 'unowned' && (await this.#clearAutostart(vm, path));
    // A failure must not hold back an edit. The next start tries again, and reports it.
    if (vm.domain.tpmId !== null) await this.#followTpm(vm, path).catch(() => undefined);
    // The UEFI variables belong to the previous VM of this name.
    const variables = xml === vm.cluster.xml || readDomain(xml).uuid === vm.domain.uuid ? vm.cluster.variables : null;
    const change = changeOf(vm.cluster, { xml, variables });
    const isPolled = (role === 'owner' || (role === 'unowned' && path !== null)) && !this.#events.seesEdits;
    return {
      ...(isPolled && { againMs: pollMs }),
      ...sync,
      ...((hasCleared || (path !== null && vm.domain.name !== nameOf(resource.sid))) && { changesFindings: true }),
      ...(change !== null && { change }),
    };
  }

  show({ definition }: ResourceDefinition): string {
    return indented(splitDefinition(definition).xml);
  }

  /** Parses the record of a managed VM, and remembers it unless a newer one is known. */
  parse(resource: ResourceDefinition): Vm {
    const { sid, definition } = resource;
    const known = this.#vms.get(sid);
    const vm =
      known?.resource.definition === definition
        ? { ...known, resource }
        : { resource, domain: readDomain(definition), cluster: splitDefinition(definition) };
    if (known === undefined || custodyOf(known.resource).index <= custodyOf(resource).index) this.#vms.set(sid, vm);
    return vm;
  }

  /** Returns the path of a VM in libvirt; null if there is no copy here. */
  async find({ uuid }: Domain, libvirt = this.#libvirt): Promise<string | null> {
    const path = await libvirt.findByUuid(uuid);
    this.#events.listen();
    return path;
  }

  /** Returns the resource that manages the VM with this UUID, if there is one. */
  sidOf(uuid: string): string | undefined {
    return [...this.#vms].find(([, { domain }]) => domain.uuid === uuid)?.[0];
  }

  /** Syncs one VM. An operation may have been queued, so this uses the newest record. */
  track(given: Vm, purpose: Purpose): Promise<Tracked> {
    return this.#inTurn(given, async (vm) => {
      const custody = custodyOf(vm.resource);
      // Only the owner is asked to start, stop or migrate it, which it may do without a view.
      const isOwner = purpose === 'start' || (purpose === 'leave' && custody.role !== 'other');
      for (let attempt = 1; ; attempt++) {
        try {
          return await this.#track(vm, isOwner ? { ...custody, role: 'owner' } : custody, purpose);
        } catch (error) {
          if (!(error instanceof ConcurrentEdit) || attempt === syncAttempts) throw error;
        }
      }
    });
  }

  /** Changes the definition that takes effect at the next start. Returns the new one for the cluster. */
  redefine(resource: ResourceDefinition, change: (xml: string) => string): Promise<string> {
    const cluster = splitDefinition(resource.definition);
    const given = { resource, domain: readDomain(resource.definition), cluster };
    return this.#inTurn(given, async (vm) => {
      const path = await this.find(vm.domain);
      const copy = path === null ? null : await this.#read(vm, path);
      const verdict = copy && (await this.#classify(vm, copy, custodyOf(vm.resource)));
      if (copy === null || (verdict !== 'current' && verdict !== 'edited')) {
        return joinDefinition({ ...vm.cluster, xml: change(vm.cluster.xml) });
      }
      // The next sync treats this like any other edit.
      const changed = await this.#read(vm, await this.#defineXml(vm.domain, change(copy.raw)));
      return joinDefinition({ ...vm.cluster, xml: changed.xml });
    });
  }

  /** Returns the findings about the copies on this node, for the operator. @param path the VM's path in libvirt */
  async findings(sid: string, { name }: Domain, path: string | null): Promise<Finding[]> {
    const found = [...(await this.#archive.findings(sid)), ...this.tpm.findings(sid)];
    if (path !== null) {
      if (name === nameOf(sid) || (await this.#libvirt.findByName(nameOf(sid))) === null) return found;
      const remedy = `to manage the other one instead, run 'holdfast remove ${sid}' and add it again`;
      return [
        {
          text: `it was renamed to ${name}, and ${nameOf(sid)} is now a different VM: ${remedy}`,
          prevents: false,
        },
        ...found,
      ];
    }
    if ((await this.#libvirt.findByName(name)) !== null) return [{ text: namesakeOf(name), prevents: true }, ...found];
    if (!this.#undefined.has(sid)) return found;
    const text = `it was undefined here, and its next start defines it again: use 'holdfast migrate' to move it, or 'holdfast remove ${sid}' to delete it`;
    return [{ text, prevents: false }, ...found];
  }

  #inTurn<Result>(given: Vm, work: (vm: Vm) => Promise<Result>): Promise<Result> {
    const { sid } = given.resource;
    const done = (this.#queues.get(sid) ?? Promise.resolve()).then(() => {
      const known = this.#vms.get(sid) ?? given;
      return work(custodyOf(known.resource).index > custodyOf(given.resource).index ? known : given);
    });
    this.#queues.set(
      sid,
      done.catch(() => undefined),
    );
    return done;
  }

  async #track(vm: Vm, custody: Custody, purpose: Purpose): Promise<Tracked> {
    const { sid } = vm.resource;
    const path = await this.find(vm.domain);
    const untouched = { vm, xml: vm.cluster.xml, path };
    await this.#watchArrival(vm, custody, path);
    if (custody.role === 'unsettled') return untouched;
    const wasUndefined = this.#undefined.delete(sid);
    const tracked =
      custody.role === 'other'
        ? await this.#asOther(vm, custody, path)
        : path === null
          ? await this.#withoutCopy(vm, custody, purpose)
          : await this.#withCopy(vm, custody, purpose, path);
    if (tracked.againMs === undefined) this.#graceEndsMs.delete(sid);
    return { ...untouched, ...tracked, ...(wasUndefined !== this.#undefined.has(sid) && { changesFindings: true }) };
  }

  /** At the end of an incoming migration, libvirt overwrites what was defined here meanwhile. */
  async #watchArrival(vm: Vm, custody: Custody, path: string | null): Promise<void> {
    const { sid } = vm.resource;
    const seen = this.#duringArrival.get(sid);
    if (seen === undefined && (custody.role === 'owner' || path === null)) return;
    const status = path === null ? null : await this.#libvirt.statusOf(path);
    const isArriving = status?.state === 'paused' && status.reason === pausedBy.migration;
    if (!isArriving && seen === undefined) return;
    const copy = path !== null && (await this.#libvirt.isPersistent(path)) ? await this.#read(vm, path) : null;
    if (seen !== undefined && seen.local !== copy?.local) await this.#archive.keepEdit(sid, seen.raw);
    this.#duringArrival.delete(sid);
    if (isArriving && copy !== null && (await this.#classify(vm, copy, custody)) === 'foreign')
      this.#duringArrival.set(sid, copy);
  }

  // ---- the owner ----

  async #withoutCopy(vm: Vm, custody: Custody, purpose: Purpose): Promise<Partial<Tracked>> {
    const { resource, cluster } = vm;
    const hadCopy = await this.#hadCopy(vm);
    const namesake = await this.#namesake(vm, custody);
    if (namesake?.verdict === 'edited') {
      // The operator has re-created it here, probably on the same disks. The old definition must never start again.
      return { ...(await this.#accept(vm, namesake.copy, 'edited', custody)), path: namesake.copy.path };
    }
    if (namesake?.verdict === 'outdated' && custody.role === 'owner')
      return { path: await this.#define(vm, cluster.xml, custody, namesake.copy) };
    if (purpose === 'start') return { path: await this.#define(vm, cluster.xml, custody, null) };
    if (custody.role !== 'owner' || purpose === 'leave' || this.#runs.hasVanished(resource, null)) return {};
    if (!hadCopy) return { path: await this.#define(vm, cluster.xml, custody, null) };
    this.#undefined.add(resource.sid);
    return {};
  }

  async #withCopy(vm: Vm, custody: Custody, purpose: Purpose, path: string): Promise<Partial<Tracked>> {
    const { resource, cluster } = vm;
    const status = await this.#libvirt.statusOf(path);
    // It may be running on another node, which then has the authoritative definition.
    if (purpose !== 'start' && this.#runs.hasVanished(resource, status)) return {};
    const isOff = status.state === 'off';
    if (!isOff && !(await this.#libvirt.isPersistent(path))) return this.#whileTransient(vm, custody, purpose, path);
    const copy = await this.#read(vm, path);
    const found = await this.#classify(vm, copy, custody);
    const verdict = found === 'foreign' && !isOff ? 'edited' : found;
    if (verdict === 'current' || verdict === 'edited') {
      const accepted = await this.#accept(vm, copy, verdict, custody);
      // The cluster's form differs from libvirt's if it makes an installation medium optional.
      if (purpose === 'start' && copy.xml !== unindented(copy.raw)) await this.#define(vm, accepted.xml, custody, copy);
      return accepted;
    }
    if (custody.role === 'unowned') return {};
    if (verdict !== 'outdated') {
      await this.#archive.keepEdit(resource.sid, copy.raw).catch((error: Error) => {
        // A full disk must not prevent a failover.
        if (purpose !== 'start') throw error;
        this.#options.warn(
          `${resource.sid}: a differing definition on this node was discarded without a backup (${error.message})`,
        );
      });
    }
    const defined = await this.#define(vm, cluster.xml, custody, copy);
    return { path: defined, ...(verdict !== 'outdated' && { changesFindings: true }) };
  }

  /** It was undefined while it ran, or migrated here without `--persistent`. Scripts for `virsh blockcopy` need it transient. */
  async #whileTransient(vm: Vm, custody: Custody, purpose: Purpose, path: string): Promise<Partial<Tracked>> {
    const { resource, domain, cluster } = vm;
    const live = await this.#read(vm, path);
    const xml = withLiveDisks(cluster.xml, live.xml);
    if (custody.role === 'unowned') return { xml };
    const hadCopy = await this.#hadCopy(vm);
    if (purpose === 'follow') {
      const isBusy = (await hasBlockJob(domain, this.#options.root)) || (await this.#libvirt.isLeaving(path));
      if (isBusy) this.#graceEndsMs.delete(resource.sid);
      const leftMs = hadCopy || isBusy ? this.#graceLeftMs(resource.sid) : 0;
      if (leftMs > 0) return { xml, againMs: Math.min(leftMs, pollMs) };
    }
    // libvirt refuses to rename a running domain, as would be needed after `virsh migrate --dname`.
    const renamed = xml.replace(/<name>.*?<\/name>/, () => /<name>.*?<\/name>/.exec(live.xml)?.[0] ?? '');
    await this.#define(vm, renamed, custody, null);
    if (hadCopy) {
      const remedy = `to delete it, run 'holdfast remove ${resource.sid}' first`;
      this.#options.warn(`${resource.sid} was undefined while running, and has been defined again: ${remedy}`);
    }
    return { xml: renamed };
  }

  /**
   * The ledger is written before the cluster learns of an edit, so that the next agent recognises the edit as its own.
   */
  async #accept(vm: Vm, copy: Copy, verdict: 'current' | 'edited', custody: Custody): Promise<{ xml: string }> {
    const { sid } = vm.resource;
    const before = (await this.#ledger.get(sid))?.baseline ?? null;
    await this.#ledger.update(sid, { baseline: nextBaseline(copy, before, verdict, custody) });
    return { xml: verdict === 'current' ? vm.cluster.xml : copy.xml };
  }

  /** Replaces libvirt's copy with this XML, and returns the path. */
  async #define(vm: Vm, xml: string, custody: Custody, copy: Copy | null): Promise<string> {
    const domain = xml === vm.cluster.xml ? vm.domain : readDomain(xml);
    const old = copy === null ? domain : readDomain(copy.xml);
    // libvirt refuses a known UUID under another name, and the reverse.
    if (copy !== null && (old.name !== domain.name || old.uuid !== domain.uuid)) await this.#remove(vm, copy);
    else if (copy !== null) await this.#expectUnchanged(copy);
    const { path, local, cluster } = await this.#read(vm, await this.#defineXml(domain, xml));
    const own = digestOf(xml);
    const ancestors = own === cluster ? [] : [cluster];
    const baseline = { local, cluster: own, isStored: own === cluster, ancestors, index: custody.index };
    await this.#ledger.update(vm.resource.sid, { baseline });
    return path;
  }

  /** A refusal may only mean that libvirtd died during the call, so it is tried twice. */
  async #defineXml({ name, uuid }: Domain, xml: string): Promise<string> {
    try {
      return await this.#libvirt.define(xml);
    } catch (refusal) {
      if (!isRefusal(refusal)) throw refusal;
    }
    const holder = await this.#libvirt.findByName(name);
    if (holder !== null && !isPathOf(holder, uuid)) throw new HoldfastError('HF_CONFLICT', namesakeOf(name));
    return this.#libvirt.define(xml).catch((error: unknown) => {
      const text = 'libvirt on this node rejects its definition';
      throw isRefusal(error) ? new HoldfastError('HF_ARGUMENT', `${text} (${error.reason})`) : error;
    });
  }

  // ---- the other nodes ----

  async #asOther(vm: Vm, custody: Custody, path: string | null): Promise<Partial<Tracked>> {
    const { sid } = vm.resource;
    if (path !== null && (await this.#libvirt.statusOf(path)).state !== 'off') {
      // The manager adopts it, or it is stopped as a duplicate. Its event may have been lost.
      this.#options.onStateChange(sid);
      return {};
    }
    await this.#runs.set(sid, false);
    if (path === null) {
      const namesake = await this.#namesake(vm, custody);
      if (namesake?.verdict === 'outdated') await this.#remove(vm, namesake.copy);
      await this.#ledger.update(sid, { baseline: null });
      return namesake === null ? {} : { changesFindings: true };
    }
    const isKnown = (await this.#ledger.get(sid)) !== undefined;
    const copy = await this.#read(vm, path);
    const verdict = await this.#classify(vm, copy, custody);
    if (verdict === 'edited' && custody.lateEdit !== 'discard') {
      const { xml } = await this.#accept(vm, copy, verdict, custody);
      return { ...(custody.lateEdit === 'store' && { xml }), againMs: pollMs };
    }
    if (verdict === 'edited' || verdict === 'stale') {
      // A migration has carried the edit along, and the new owner is about to store it.
      const againMs = this.#graceLeftMs(sid);
      if (againMs > 0) return { againMs };
    }
    const isEdit = verdict === 'foreign' ? isKnown : verdict === 'edited' || verdict === 'stale';
    if (isEdit) await this.#archive.keepEdit(sid, copy.raw);
    await this.#remove(vm, copy);
    return { path: null, changesFindings: true };
  }

  async #remove({ resource: { sid } }: Vm, copy: Copy): Promise<void> {
    const { path, raw } = copy;
    await this.#archive.keepCopy(sid, raw);
    await this.#archive.keepSnapshots(sid, await this.#libvirt.snapshotsOf(path));
    await this.#expectUnchanged(copy);
    await this.#libvirt.undefine(path, /<tpm[\s>]/.test(raw));
    await this.#ledger.update(sid, { baseline: null });
  }

  // ---- all nodes ----

  async #read({ resource: { sid }, cluster }: Vm, path: string): Promise<Copy> {
    const raw = await this.#libvirt.definitionOf(path);
    const local = digestOf(raw);
    let parsed = this.#copies.get(sid);
    if (parsed?.local !== local) {
      const { xml } = splitDefinition(raw);
      parsed = { local, xml, storable: digestOf(xml) };
      this.#copies.set(sid, parsed);
    }
    return { ...parsed, path, raw, cluster: digestOf(cluster.xml) };
  }

  /** Writes to the archive and the ledger take a while, and libvirt has no conditional define or undefine. */
  async #expectUnchanged({ path, raw }: Copy): Promise<void> {
    if ((await this.#libvirt.definitionOf(path)) !== raw) throw new ConcurrentEdit('its definition keeps changing');
  }

  async #classify({ resource, cluster }: Vm, copy: Copy, custody: Custody): Promise<Verdict> {
    const verdict = verdictOn(copy, (await this.#ledger.get(resource.sid))?.baseline ?? null, custody);
    if (verdict !== 'foreign') return verdict;
    // Released versions stored the non-migratable form.
    return splitDefinition(await this.#libvirt.definitionOf(copy.path, false)).xml === cluster.xml
      ? 'current'
      : verdict;
  }

  async #hadCopy({ resource }: Vm): Promise<boolean> {
    return ((await this.#ledger.get(resource.sid))?.baseline ?? null) !== null;
  }

  /**
   * Classifies a domain with the VM's name but another UUID, found where this node had a copy. It is `edited` if the VM
   * was re-created here, and `outdated` if it was re-created elsewhere and this is the old copy.
   */
  async #namesake(vm: Vm, custody: Custody): Promise<{ readonly copy: Copy; readonly verdict: Verdict } | null> {
    const path = (await this.#hadCopy(vm)) ? await this.#libvirt.findByName(vm.domain.name) : null;
    if (path === null) return null;
    const copy = await this.#read(vm, path);
    if ((this.sidOf(readDomain(copy.xml).uuid) ?? vm.resource.sid) !== vm.resource.sid) return null;
    const verdict = await this.#classify(vm, copy, custody);
    return verdict === 'outdated' && (await this.#libvirt.statusOf(path)).state !== 'off' ? null : { copy, verdict };
  }

  async #followTpm(vm: Vm, path: string | null): Promise<void> {
    const state = path === null ? 'off' : (await this.#libvirt.statusOf(path)).state;
    if (state === 'off') await this.tpm.whileOff(vm, path !== null);
    if (state === 'running') await this.tpm.whileRunning(vm);
  }

  async #clearAutostart({ resource: { sid } }: Vm, path: string): Promise<boolean> {
    if (!(await this.#libvirt.startsAtBoot(path))) return false;
    await this.#libvirt.keepOffAtBoot(path);
    this.#options.warn(
      `the autostart flag of ${sid} was cleared, because libvirt would start the VM even while it runs elsewhere`,
    );
    return true;
  }

  #graceLeftMs(sid: string): number {
    const endMs = this.#graceEndsMs.get(sid) ?? this.#options.nowMs() + this.#options.graceMs;
    this.#graceEndsMs.set(sid, endMs);
    return Math.ceil(endMs - this.#options.nowMs());
  }
}

function custodyOf({ custody }: ResourceDefinition): Custody {
  return custody ?? { role: 'owner', index: 0, ranElsewhereIndex: 0, lateEdit: 'discard' };
}

function namesakeOf(name: string): string {
  return `this node has another VM named ${name}: rename that VM, or delete it with 'virsh undefine ${name}'`;
}

/** Returns null if there is no difference that the cluster has room to store. */
export function changeOf(
  before: ClusterDefinition,
  wanted: ClusterDefinition,
): NonNullable<DefinitionSync['change']> | null {
  if (wanted.xml === before.xml && wanted.variables === before.variables) return null;
  const definition = joinDefinition(wanted);
  const after = splitDefinition(definition);
  if (after.xml === before.xml && after.variables === before.variables) return null;
  return { definition, summary: describeChange(before, after) };
}
