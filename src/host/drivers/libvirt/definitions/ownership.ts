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
 * An owner that the log knows to have an unstored edit never gets the cluster's definition, which is older.
 *
 * While a VM is ignored, each node stores edits as the owner would, and changes nothing.
 *
 * A copy is a domain with the VM's UUID, or one that this node itself has defined for it. No other domain is ever changed.
 */

import { HoldfastError } from '../../../../core/errors.js';
import type { UnstoredPart } from '../../../../core/state/unstored.js';
import type { Finding } from '../../../../ports/finding.js';
import type {
  Custody,
  DefinitionChange,
  DefinitionKeeper,
  DefinitionStore,
  DefinitionSync,
  ResourceDefinition,
} from '../../../../ports/resource-driver.js';
import { nameOf } from '../../outcomes.js';
import { type Domain, readDomain } from '../domain.js';
import { DomainEvents } from '../domain-events.js';
import { isUnreadable } from '../errors.js';
import { isPathOf, isRefusal, type Libvirt, pausedBy } from '../libvirt.js';
import { hasBlockJob } from '../qemu-process.js';
import type { RunNotes } from '../run-notes.js';
import type { HostFiles } from '../state/host-files.js';
import type { Copy as StateCopy } from '../state/kind.js';
import type { TpmFiles } from '../state/tpm-files.js';
import { TpmTracker } from '../state/tpm-tracker.js';
import { VmState } from '../state/vm-state.js';
import type { Virsh } from '../virsh.js';
import { Archive } from './archive.js';
import {
  type ClusterDefinition,
  custodyOf,
  fitting,
  indented,
  joinDefinition,
  parseVm,
  type StoredState,
  splitDefinition,
  stateKinds,
  unindented,
  type Vm,
  withXml,
} from './definition.js';
import { describeChange, withLiveDisks } from './differences.js';
import { digestOf, Ledger, type LedgerEntry } from './ledger.js';
import { type Comparison, nextBaseline, type Verdict, verdictOn } from './verdict.js';

export interface OwnershipOptions {
  /** For the ledger and the archive. Null: the ledger is kept in memory only, and nothing is archived. */
  readonly directory: string | null;
  readonly root: string;
  readonly tpmFiles: TpmFiles;
  readonly files: HostFiles;
  readonly virsh: Virsh;
  /** How long a running VM may stay transient, and a stale edit wait for the new owner to store the same. */
  readonly graceMs: number;
  readonly nowMs: () => number;
  readonly warn: (text: string) => void;
  /** Called when a VM has started, stopped or paused here, or runs here although another node owns it. */
  readonly onStateChange: (sid: string) => void;
}

/** The result of a sync. */
export interface Tracked extends Omit<DefinitionSync, 'change' | 'unstored'> {
  /** The newest record of the VM, which may be newer than the caller's. */
  readonly vm: Vm;
  /** The XML that the cluster should have. */
  readonly xml: string;
  /** Null if libvirt does not know the VM here. */
  readonly path: string | null;
  /** What was changed here before another node became the owner, and may still be stored. */
  readonly lateState?: StoredState;
  /** The copy here has been read, and matches the cluster's XML. */
  readonly isCurrent?: boolean;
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
/** An addition is committed within this time. */
const additionMs = 120_000;

export const unreadable: UnstoredPart = { cause: 'unreadable', digest: 'unreadable' };

/** The copy has changed since it was classified, so the sync must start over. */
class ConcurrentEdit extends Error {}

class Rejection extends HoldfastError {
  readonly reason: string;

  constructor(reason: string) {
    super('HF_ARGUMENT', `libvirt on this node rejects its definition (${reason})`);
    this.reason = reason;
  }
}

export class Ownership implements DefinitionKeeper {
  readonly tpm: TpmTracker;
  readonly state: VmState;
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
  /** The ledger entries of VMs that are being added from this node. Only an addition that is committed gets one. */
  readonly #added = new Map<string, { readonly entry: Partial<LedgerEntry>; readonly atMs: number }>();
  #listener: (sid: string) => void = () => undefined;

  constructor(libvirt: Libvirt, runs: RunNotes, options: OwnershipOptions) {
    this.#libvirt = libvirt;
    this.#runs = runs;
    this.#options = options;
    this.#ledger = new Ledger(options.directory, options.warn);
    this.#archive = new Archive(options.directory, this.#ledger, options.warn);
    this.tpm = new TpmTracker({ ...options, files: options.tpmFiles, archive: this.#archive, vms: this.#vms });
    const host = { libvirt, virsh: options.virsh, files: options.files, archive: this.#archive };
    this.state = new VmState({ ...options, host, ledger: this.#ledger }, this.tpm);
    const each = (matches: (domain: Domain, sid: string) => boolean, isStateChange: boolean): void => {
      for (const [sid, { domain }] of this.#vms) {
        if (!matches(domain, sid)) continue;
        if (isStateChange) options.onStateChange(sid);
        this.#listener(sid);
      }
    };
    this.#events = new DomainEvents(libvirt, options.root, {
      onEvent: (path, isStateChange) => each(({ uuid }) => isPathOf(path, uuid), isStateChange),
      onFile: (file, isStatus) => each(({ name }, sid) => name === file || nameOf(sid) === file, isStatus),
      onRenewed: () => each(() => true, false),
    });
  }

  onChange(listener: (sid: string) => void): void {
    this.#listener = listener;
  }

  connect(store: DefinitionStore | null): void {
    this.state.connect(store);
  }

  retain(sids: ReadonlySet<string>): void {
    // Its owner may be down, or no longer define it.
    for (const [sid, vm] of this.#vms) {
      if (sids.has(sid)) continue;
      this.#archive.keepCopy(sid, indented(vm.cluster.xml)).catch(() => undefined);
      this.state.release(vm);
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
    const vm = this.parse(resource);
    try {
      return await this.#sync(vm);
    } catch (error) {
      // A copy that was readable once has been edited since.
      const isOwn = ['owner', 'unowned'].includes(custodyOf(resource).role);
      if (isUnreadable(error) && isOwn && (await this.#hadCopy(vm))) return { unstored: unreadable };
      throw error;
    }
  }

  async #sync(given: Vm): Promise<DefinitionSync> {
    const { resource } = given;
    const { vm, xml, path, lateState, isCurrent, ...sync } = await this.track(given, 'follow');
    const { role } = custodyOf(vm.resource);
    const hasCleared = path !== null && role !== 'unowned' && (await this.#clearAutostart(vm, path));
    const found = JSON.stringify(this.state.findings(resource.sid));
    const edited = withXml(vm, xml);
    // A re-created VM gets its state once the cluster knows it.
    const isSame = edited.domain.uuid === vm.domain.uuid;
    const followed = isSame ? await this.state.follow(await this.#copyOf(edited, path), 'sync') : {};
    const change = changeOf(vm.cluster, { xml, state: lateState ?? followed });
    const hasNews = hasCleared || found !== JSON.stringify(this.state.findings(resource.sid));
    const isPolled = (role === 'owner' || (role === 'unowned' && path !== null)) && !this.#events.seesEdits;
    return {
      ...(isPolled && { againMs: pollMs }),
      ...sync,
      ...((hasNews || (path !== null && vm.domain.name !== nameOf(resource.sid))) && { changesFindings: true }),
      ...(change !== null && { change }),
      ...(isCurrent && { unstored: this.state.unstoredOf(vm) }),
    };
  }

  /** Returns the snapshots and edits that the VM has got here since it was stopped; null if the cluster has them all. */
  async changeWhileOff(given: Vm): Promise<DefinitionChange | null> {
    if (!this.state.carriesAll) return null;
    const { vm, xml, path, lateState } = await this.track(given, 'follow');
    const edited = withXml(vm, xml);
    const isOwn = path !== null && custodyOf(vm.resource).role === 'owner';
    const copy = { vm: edited, path, isOff: true, hasExecuted: false };
    const state = isOwn ? await this.state.withNewestSnapshots(copy) : (lateState ?? edited.cluster.state);
    return changeOf(vm.cluster, { xml, state });
  }

  /** Returns an edit together with how the run differs from it, so that a VM that has shrunk never counts as small. */
  async editWhileRunning(vm: Vm, xml: string, path: string): Promise<DefinitionChange | null> {
    if (xml === vm.cluster.xml) return null;
    const state = await this.state.withRunningConfiguration({
      vm: withXml(vm, xml),
      path,
      isOff: false,
      hasExecuted: true,
    });
    return changeOf(vm.cluster, { xml, state });
  }

  show({ definition }: ResourceDefinition): string {
    return indented(splitDefinition(definition).xml);
  }

  /** Parses the record of a managed VM, and remembers it unless a newer one is known. */
  parse(resource: ResourceDefinition): Vm {
    const { sid, definition } = resource;
    const known = this.#vms.get(sid);
    const vm = known?.resource.definition === definition ? { ...known, resource } : parseVm(resource);
    if (known === undefined || custodyOf(known.resource).index <= custodyOf(resource).index) this.#vms.set(sid, vm);
    return vm;
  }

  /** Returns the path of a VM in libvirt; null if there is no copy here. */
  async find({ uuid }: Domain, libvirt = this.#libvirt): Promise<string | null> {
    const path = await libvirt.findByUuid(uuid);
    this.#events.listen();
    return path;
  }

  /** Returns the newest record of a managed VM. */
  recordOf(sid: string): Vm | undefined {
    return this.#vms.get(sid);
  }

  /** Returns the definition of a VM that is being added. Any edit from now on counts as one of the managed VM. */
  async forAddition(sid: string, path: string): Promise<string> {
    const raw = await this.#libvirt.definitionOf(path);
    readDomain(raw);
    const xml = fitting(splitDefinition(raw).xml);
    const vm = parseVm({ sid, agent: '', parameters: {}, definition: xml });
    const { state, lineages } = await this.state.find(await this.#copyOf(vm, path));
    this.#noteAddition(sid, raw, xml, lineages);
    return joinDefinition({ xml, state });
  }

  #noteAddition(sid: string, raw: string, xml: string, state = this.#added.get(sid)?.entry.state ?? {}): void {
    const nowMs = this.#options.nowMs();
    for (const [other, { atMs }] of this.#added) if (nowMs - atMs >= additionMs) this.#added.delete(other);
    const baseline = { local: digestOf(raw), cluster: digestOf(xml), isStored: true, ancestors: [], index: 0 };
    this.#added.set(sid, { entry: { baseline, state }, atMs: nowMs });
  }

  async #adoptAddition({ resource: { sid }, cluster }: Vm): Promise<void> {
    const added = this.#added.get(sid);
    if (added === undefined) return;
    this.#added.delete(sid);
    const isRecent = this.#options.nowMs() - added.atMs < additionMs;
    const isThisOne = isRecent && added.entry.baseline?.cluster === digestOf(cluster.xml);
    if (isThisOne && (await this.#ledger.get(sid)) === undefined) await this.#ledger.update(sid, added.entry);
  }

  /**
   * Returns why libvirt refuses to define a VM that another node owns; null if it does not. The copy is removed again at
   * once, or by the next sync. Rejects if that cannot be tried now.
   */
  whyRejected(given: Vm): Promise<string | null> {
    return this.#inTurn(this.#vms.get(given.resource.sid) ?? given, async (vm) => {
      if (custodyOf(vm.resource).role !== 'other' || vm.cluster.xml !== given.cluster.xml)
        throw new Error('this node may be about to get the VM');
      if ((await this.find(vm.domain)) !== null) return null;
      const path = await this.#defineXml(vm.domain, vm.cluster.xml).catch((error: unknown) =>
        error instanceof Rejection ? error : Promise.reject(error),
      );
      if (path instanceof Rejection) return path.reason;
      if ((await this.#libvirt.statusOf(path)).state === 'off')
        await this.#libvirt.undefine(path, hasTpm(vm.cluster.xml));
      return null;
    });
  }

  /** Returns the resource that manages the VM with this UUID, if there is one. */
  sidOf(uuid: string): string | undefined {
    return [...this.#vms].find(([, { domain }]) => domain.uuid === uuid)?.[0];
  }

  /** Syncs one VM. An operation may have been queued, so this uses the newest record. */
  track(given: Vm, purpose: Purpose): Promise<Tracked> {
    return this.#inTurn(given, async (vm) => {
      const custody = custodyOf(vm.resource);
      if (purpose === 'start' && custody.unstoredEdit?.status === 'elsewhere')
        throw new HoldfastError('HF_CONFLICT', "another node has a newer definition of it: see 'holdfast status'");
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
    return this.#inTurn(parseVm(resource), async (vm) => {
      const path = await this.find(vm.domain);
      const copy = path === null ? null : await this.#read(vm, path);
      const verdict = copy && (await this.#classify(vm, copy, custodyOf(vm.resource)));
      if (copy === null || (verdict !== 'current' && verdict !== 'edited')) {
        return joinDefinition({ ...vm.cluster, xml: change(vm.cluster.xml) });
      }
      // The next sync treats this like any other edit.
      const changed = await this.#read(vm, await this.#defineXml(vm.domain, change(copy.raw)));
      if (this.#added.has(resource.sid)) this.#noteAddition(resource.sid, changed.raw, changed.xml);
      return joinDefinition({ ...vm.cluster, xml: changed.xml });
    });
  }

  /** Returns the findings about the copies on this node, for the operator. @param path the VM's path in libvirt */
  async findings(sid: string, { name }: Domain, path: string | null): Promise<Finding[]> {
    const found = [...(await this.#archive.findings(sid)), ...this.state.findings(sid)];
    if (path !== null) {
      if (name === nameOf(sid) || (await this.#libvirt.findByName(nameOf(sid))) === null) return found;
      const remedy = `to manage the other one instead, run 'holdfast remove ${sid}' and add it again`;
      return [
        {
          text: `it was renamed to ${name}, and ${nameOf(sid)} is now a different VM: ${remedy}`,
          effect: 'unsafe',
        },
        ...found,
      ];
    }
    if ((await this.#libvirt.findByName(name)) !== null)
      return [{ text: namesakeOf(name), effect: 'cannot-run-yet' }, ...found];
    if (!this.#undefined.has(sid)) return found;
    const text = `it was undefined here, and its next start defines it again: use 'holdfast migrate' to move it, or 'holdfast remove ${sid}' to delete it`;
    return [{ text, effect: 'unsafe' }, ...found];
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
    await this.#adoptAddition(vm);
    const untouched = { vm, xml: vm.cluster.xml, path };
    await this.#watchArrival(vm, custody, path);
    if (custody.role === 'unsettled') return untouched;
    if (path === null) await this.state.forgetCopy(vm);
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
    if (custody.unstoredEdit?.status === 'here') return withoutItsEdit(vm, purpose);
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
      return { ...accepted, isCurrent: verdict === 'current' };
    }
    if (custody.role === 'unowned') return {};
    if (custody.unstoredEdit?.status === 'here') return withoutItsEdit(vm, purpose);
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
    await this.state.afterDefinition(vm, await this.#define(vm, renamed, custody, null)).catch(({ message }: Error) => {
      this.#options.warn(`${resource.sid} may lose its snapshots and checkpoints when libvirt restarts (${message})`);
    });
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
      throw isRefusal(error) ? new Rejection(error.reason) : error;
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
    const mayStore = verdict === 'current' && custody.lateEdit === 'store';
    const lateState = await this.state.beforeUndefine(await this.#copyOf(vm, path), mayStore);
    if (lateState !== null) return { lateState, againMs: pollMs };
    if (isEdit) await this.#archive.keepEdit(sid, copy.raw);
    await this.#undefine(vm, copy);
    return { path: null, changesFindings: true };
  }

  async #remove(vm: Vm, copy: Copy): Promise<void> {
    await this.state.beforeUndefine(await this.#copyOf(vm, copy.path), false);
    await this.#undefine(vm, copy);
  }

  async #undefine(vm: Vm, copy: Copy): Promise<void> {
    const [{ sid }, { path, raw }] = [vm.resource, copy];
    await this.#archive.keepCopy(sid, raw);
    await this.#expectUnchanged(copy);
    await this.state.forgetCopy(vm);
    await this.#libvirt.undefine(path, hasTpm(raw));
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
    // The log's record outlasts the ledger.
    const { status, digest } = custody.unstoredEdit ?? {};
    if (verdict !== 'current' && status === 'here' && digest === copy.storable) return 'edited';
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

  async #copyOf(vm: Vm, path: string | null): Promise<StateCopy> {
    const state = path === null ? 'off' : (await this.#libvirt.statusOf(path)).state;
    return { vm, path, isOff: state === 'off', hasExecuted: state === 'running' };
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

/** The log says that only this node has the VM's newest definition, but libvirt here has none, or another one. */
function withoutItsEdit({ resource: { sid } }: Vm, purpose: Purpose): Partial<Tracked> {
  if (purpose !== 'start') return {};
  const remedy = `restore it with 'virsh define', or run 'holdfast data accept-older ${sid}'`;
  throw new HoldfastError('HF_CONFLICT', `its newest definition was only on this node, and is gone: ${remedy}`);
}

function hasTpm(xml: string): boolean {
  return /<tpm[\s>]/.test(xml);
}

function namesakeOf(name: string): string {
  return `this node has another VM named ${name}: rename that VM, or delete it with 'virsh undefine ${name}'`;
}

/** Returns null if there is no difference that the cluster has room to store. */
export function changeOf(before: ClusterDefinition, wanted: ClusterDefinition): DefinitionChange | null {
  const isSame = ({ xml, state }: ClusterDefinition): boolean =>
    xml === before.xml && stateKinds.every((kind) => state[kind] === before.state[kind]);
  if (isSame(wanted)) return null;
  const definition = joinDefinition(wanted);
  const after = splitDefinition(definition);
  if (isSame(after)) return null;
  return { definition, summary: describeChange(before, after) };
}
