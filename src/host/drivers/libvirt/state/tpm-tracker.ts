/**
 * Makes the state of an emulated TPM follow its VM.
 *
 * | this node is                   | its file                                                            |
 * | ------------------------------ | ------------------------------------------------------------------- |
 * | the source (core/state/tpm.ts) | is stored when it changes, and replaced only if missing or damaged  |
 * | the owner, but not the source  | is archived and replaced while the VM is off                        |
 * | neither                        | is archived, because an incoming live migration would overwrite it  |
 *
 * An intact file on shared storage is taken for the newest, so it is never replaced.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { deflateSync, inflateSync } from 'node:zlib';
import type { TpmState } from '../../../../core/state/tpm.js';
import type { Finding } from '../../../../ports/finding.js';
import type { ResourceDefinition, TpmKeeper, TpmStore } from '../../../../ports/resource-driver.js';
import { isAssigned } from '../../../../ports/resource-driver.js';
import { pollEvery } from '../../../os/polling.js';
import type { Archive } from '../definitions/archive.js';
import type { Vm } from '../definitions/definition.js';
import { readDomain } from '../domain.js';
import type { Follower, Moment } from './follower.js';
import type { Copy } from './kind.js';
import { isIntact, type TpmFile, type TpmFiles } from './tpm-files.js';

export interface TpmOptions {
  readonly files: TpmFiles;
  readonly archive: Archive;
  /** The newest record of each VM. */
  readonly vms: ReadonlyMap<string, Vm>;
  readonly nowMs: () => number;
  readonly warn: (text: string) => void;
}

interface Reading extends TpmFile {
  readonly id: string;
  readonly stamp: string | null;
  readonly atMs: number;
}

interface Followed {
  /** The end of the last work on it. Work on one TPM never overlaps. */
  queue: Promise<unknown>;
  /** When a poll last worked on it. */
  polledMs: number;
  /** It was seen off on a node that is neither its owner nor the source. */
  isToArchive: boolean;
  archived: TpmFile | null;
  seen: Reading | null;
  /** The last reading that needs no further store. */
  checked: TpmFile | null;
  /** When its earlier stores no longer count against the rate limit. */
  restedMs: number;
  /** The log index of its last start here. */
  startIndex: number;
  /** Consecutive failures to store it, and the last cause. */
  failures: number;
  cause: string;
}

const pollMs = 1_000;
/** TPMs that are worked on at once, and per poll. Each takes a systemd service, and may add an entry to the log. */
const pollWidth = 4;
/** A guest can write to its TPM all the time. After a burst, such as a boot, only one change per gap enters the log. */
const rate = { burst: 20, gapMs: 30_000 } as const;
/** A file is read at these intervals too. A stamp misses a copy over the file, and a shared file has none. */
const rereadMs = { stamped: 600_000, unstamped: 60_000 } as const;
/** A stop waits no longer for the commit, because an isolated node must finish before its lease ends. */
const flushMs = 3_000;
/** Fewer are usual while the cluster elects a leader. */
const reportedFailures = 5;
const noRoom =
  'the state is too large for the room left in the cluster: put /var/lib/libvirt/swtpm on shared storage, which rules out live migration before swtpm 0.8';
const remedy = "if the guest asks for a recovery key, see 'TPM state' in holdfast-vm(7)";

export class TpmTracker implements Follower, TpmKeeper {
  readonly #options: TpmOptions;
  readonly #followed = new Map<string, Followed>();
  readonly #polling = new Set<Followed>();
  #store: TpmStore | null = null;
  #endPolling: (() => void) | undefined;

  constructor(options: TpmOptions) {
    this.#options = options;
  }

  connect(store: TpmStore | null, intervalMs = pollMs): void {
    this.#store = store;
    this.#endPolling?.();
    if (store !== null) this.#endPolling = pollEvery(intervalMs, () => void this.poll());
  }

  idOf(definition: string): string | null {
    return readDomain(definition).tpmId;
  }

  async find(definition: string): Promise<TpmState | null> {
    const id = this.idOf(definition);
    if (id === null) return null;
    const { bytes } = await this.#options.files.read(id);
    return isIntact(bytes) ? { id, data: encoded(bytes) } : null;
  }

  isUnstored(resource: ResourceDefinition): boolean {
    const id = this.idOf(resource.definition);
    return id !== null && !isCurrent(resource, id) && !this.#followed.get(resource.sid)?.seen?.isShared;
  }

  /** True if only this node has the newest state, because the cluster has no room for it. */
  lacksRoom(vm: Vm): boolean {
    const { sid, tpm } = vm.resource;
    return isSource(vm) && tpm?.id === vm.domain.tpmId && tpm.isOutdated === true && !this.isShared(sid);
  }

  isShared(sid: string): boolean {
    return this.#followed.get(sid)?.seen?.isShared === true;
  }

  async follow({ vm, path, isOff, hasExecuted }: Copy, moment: Moment): Promise<undefined> {
    if (moment === 'start') await this.#beforeStart(vm, vm.domain.tpmId);
    if (moment === 'leave' && isOff) await this.#flush(vm, hasExecuted);
    if (moment !== 'sync' || vm.domain.tpmId === null) return;
    // A failure must not hold back an edit. The next start tries again, and reports it.
    if (isOff) await this.#whileOff(vm, path !== null).catch(() => undefined);
    else if (hasExecuted) await this.#whileRunning(vm);
  }

  /** Stores or archives what has changed. It does not ask libvirt, which may hang while its guests run. Never rejects. */
  async poll(): Promise<void> {
    const vms = [...this.#options.vms.values()].filter(({ domain }) => domain.tpmId !== null);
    const ranked = await Promise.all(
      vms.map(async (vm) => ({ vm, followed: this.#followedOf(vm), urgency: await this.#urgencyOf(vm) })),
    );
    const due = ranked
      .filter(({ followed, urgency }) => urgency > 0 && !this.#polling.has(followed))
      .sort((a, b) => b.urgency - a.urgency || a.followed.polledMs - b.followed.polledMs);
    await Promise.all(
      due.slice(0, pollWidth - this.#polling.size).map(async ({ vm, followed }) => {
        this.#polling.add(followed);
        followed.polledMs = this.#options.nowMs();
        await (isSource(vm) ? this.#save(vm, false, null) : this.#archiveFile(vm).catch(() => undefined));
        this.#polling.delete(followed);
      }),
    );
  }

  /**
   * Stores the last change of a VM that has stopped, before another node can start it. Never rejects.
   * @param hasRun it was running here until this stop
   */
  async #flush(vm: Vm, hasRun: boolean): Promise<void> {
    if (vm.domain.tpmId === null || !(isSource(vm) || hasRun)) return;
    const followed = this.#followedOf(vm);
    const isInTime = await briefly(this.#save(vm, true, hasRun ? claimUidOf(vm) : null));
    if ((isInTime && followed.failures === 0) || followed.seen?.isShared) return;
    this.#options.warn(`${vm.resource.sid} has stopped, but its last TPM state may be on this node only: ${remedy}`);
  }

  /** Makes this node the source of a VM that runs here. The log does so only once its probe succeeds. Never rejects. */
  async #whileRunning(vm: Vm): Promise<void> {
    const claimUid = claimUidOf(vm);
    // An ignored VM may run on two nodes, which would take turns without end.
    const mustWait = !isAssigned(vm.resource) && this.#isThrottled(this.#followedOf(vm));
    if (claimUid !== null && !isSource(vm) && !mustWait) await briefly(this.#save(vm, true, claimUid));
  }

  /**
   * Follows a VM that is off here. Its owner gets the state at once, so that `holdfast remove` leaves a whole VM.
   * @param isDefined libvirt on this node has its definition
   */
  async #whileOff(given: Vm, isDefined: boolean): Promise<void> {
    if (given.resource.custody?.role !== 'owner' || !isDefined) {
      // Left to the next poll, because the syncs of all other VMs wait for this one.
      this.#followedOf(given).isToArchive = !isSource(given);
      return;
    }
    await this.#inTurn(given, given.domain.tpmId, async (vm, id, followed) => {
      const { custody } = vm.resource;
      // It may have been started since the caller saw it off.
      if (
        isAssigned(vm.resource) ||
        (given.resource.custody?.index ?? 0) <= followed.startIndex ||
        followed.seen?.isShared
      )
        return;
      if (custody?.role !== 'owner' || storedOf(vm, id) === null) return;
      const file = await this.#read(vm, id, false);
      if (!file.isShared && replacementOf(file, vm, id) !== null) await this.#place(vm, id);
    });
  }

  /** Rejects if the VM cannot get its state. @param tpmId that of the definition that starts, which may be newer */
  async #beforeStart(given: Vm, tpmId: string | null): Promise<void> {
    await this.#inTurn(given, tpmId, async (vm, id, followed) => {
      const { sid, custody } = vm.resource;
      followed.startIndex = custody?.index ?? 0;
      const isStored = storedOf(vm, id) !== null;
      if (!isStored && isSource(vm)) return;
      // With nothing to place, the reading only serves the warning.
      const file = await (isStored ? this.#place(vm, id) : this.#read(vm, id, true).catch(() => null));
      if (isSource(vm)) return;
      if (file?.isShared) await this.#keepOverruled(vm, id, file);
      else if (!isCurrent(vm.resource, id))
        this.#options.warn(
          `${sid} starts with ${isStored ? 'an older TPM state' : "this node's TPM state, if any"}, because the cluster has none from its last run: ${remedy}`,
        );
    });
  }

  /** The VM is no longer managed. Its owner may be down, so every node keeps the cluster's state. Never rejects. */
  async release({ resource: { sid, tpm } }: Vm): Promise<void> {
    this.#followed.delete(sid);
    try {
      if (tpm?.data) await this.#options.archive.keepTpm(sid, decoded(tpm));
    } catch (error) {
      this.#options.warn(`${sid}: this node cannot keep a copy of its TPM state (${(error as Error).message})`);
    }
  }

  findings(sid: string): Finding[] {
    const { failures = 0, cause = '', seen } = this.#followed.get(sid) ?? {};
    const vm = this.#options.vms.get(sid);
    if (failures < reportedFailures || seen?.isShared || vm === undefined || vm.domain.tpmId === null || !isSource(vm))
      return [];
    return [{ text: `a failover would lose changes to its TPM, because ${cause}`, effect: 'unsafe' }];
  }

  /** 2: a change waits to be stored. 1: routine work is due. 0: nothing is. */
  async #urgencyOf(vm: Vm): Promise<number> {
    const followed = this.#followedOf(vm);
    const { seen, checked, archived, isToArchive } = followed;
    const isWanted = isSource(vm)
      ? this.#store !== null && !this.#isThrottled(followed)
      : isToArchive && !seen?.isShared;
    if (!isWanted) return 0;
    if (seen === null || seen.id !== vm.domain.tpmId) return 1;
    const stamp = seen.isShared ? null : await this.#options.files.stampOf(seen.id);
    if (stamp !== seen.stamp || seen !== (isSource(vm) ? checked : archived)) return isSource(vm) ? 2 : 1;
    if (isExpired(seen, this.#options.nowMs())) return 1;
    followed.isToArchive = false;
    return 0;
  }

  #isThrottled({ restedMs }: Followed): boolean {
    return restedMs - this.#options.nowMs() > (rate.burst - 1) * rate.gapMs;
  }

  #save(given: Vm, isForced: boolean, claimUid: number | null): Promise<void> {
    return this.#inTurn(given, given.domain.tpmId, async (vm, id, followed) => {
      const { sid, tpm } = vm.resource;
      const store = this.#store;
      if (store === null || (!isSource(vm) && claimUid === null)) return;
      try {
        const file = await this.#read(vm, id, isForced);
        if (file === followed.checked) return;
        followed.checked = file;
        const isKnown = isSource(vm) && isCurrent(vm.resource, id) && storedOf(vm, id)?.equals(file.bytes);
        if (isKnown || !isIntact(file.bytes)) {
          followed.failures = 0;
          return;
        }
        const data = encoded(file.bytes);
        const fits = store.hasRoom(sid, data);
        // Without room, the cluster is told once that its state is outdated.
        if (fits || !isSource(vm) || !tpm?.isOutdated) await store.put(sid, { id, data: fits ? data : '' }, claimUid);
        if (fits) followed.failures = 0;
        else this.#fail(vm, noRoom, reportedFailures);
      } catch (error) {
        followed.checked = null;
        this.#fail(vm, (error as Error).message, 1);
      }
      followed.restedMs = Math.max(followed.restedMs, this.#options.nowMs()) + rate.gapMs;
    });
  }

  #fail(vm: Vm, cause: string, count: number): void {
    const { sid } = vm.resource;
    const followed = this.#followedOf(vm);
    const isReported = followed.failures >= reportedFailures;
    followed.failures += count;
    followed.cause = cause;
    if (!isReported) for (const { text } of this.findings(sid)) this.#options.warn(`${sid}: ${text}`);
  }

  #archiveFile(given: Vm): Promise<void> {
    return this.#inTurn(given, given.domain.tpmId, async (vm, id, followed) => {
      followed.isToArchive = false;
      const file = await this.#read(vm, id, false);
      if (!file.isShared) await this.#options.archive.keepTpm(vm.resource.sid, file.bytes);
      followed.archived = file;
    });
  }

  /**
   * Archives the cluster's state if a file wins that this agent has not seen change. It is usually newer, but may come
   * from a backup, or from a network mount that the other nodes do not share.
   */
  async #keepOverruled(vm: Vm, id: string, { bytes }: TpmFile): Promise<void> {
    const { sid } = vm.resource;
    const stored = storedOf(vm, id);
    if (stored === null || !isIntact(bytes) || stored.equals(bytes)) return;
    const fate = await this.#options.archive.keepTpm(sid, stored).then(
      () => 'was archived here',
      ({ message }: Error) => `cannot be archived (${message})`,
    );
    if (isCurrent(vm.resource, id))
      this.#options.warn(`${sid} keeps this node's TPM state, and the cluster's, which differs, ${fate}: ${remedy}`);
  }

  /** Returns the file as it was. */
  async #place(vm: Vm, id: string): Promise<TpmFile> {
    const file = await this.#read(vm, id, true);
    const bytes = replacementOf(file, vm, id);
    if (bytes === null) return file;
    // A full /var/lib/holdfast must not prevent a failover.
    const isArchived = await this.#options.archive.keepTpm(vm.resource.sid, file.bytes).then(
      () => true,
      () => false,
    );
    await this.#options.files.write(id, bytes, !isArchived);
    return file;
  }

  /** Each reading starts a systemd service, so the last one is reused while the file seems unchanged. */
  async #read(vm: Vm, id: string, isForced: boolean): Promise<TpmFile> {
    const { files, nowMs } = this.#options;
    const followed = this.#followedOf(vm);
    const seen = followed.seen?.id === id ? followed.seen : null;
    const stamp = seen?.isShared === false ? await files.stampOf(id) : null;
    const atMs = nowMs();
    if (!isForced && seen?.stamp === stamp && !isExpired(seen, atMs)) return seen;
    const file = { ...(await files.read(id)), id, stamp, atMs };
    followed.seen = file;
    if (seen === null && isSource(vm)) await this.#keepOverruled(vm, id, file);
    return file;
  }

  async #inTurn(
    given: Vm,
    id: string | null,
    work: (vm: Vm, id: string, followed: Followed) => Promise<void>,
  ): Promise<void> {
    if (id === null) return;
    const followed = this.#followedOf(given);
    const done = followed.queue.then(() => work(this.#options.vms.get(given.resource.sid) ?? given, id, followed));
    followed.queue = done.catch(() => undefined);
    await done;
  }

  #followedOf({ resource: { sid } }: Vm): Followed {
    const followed = this.#followed.get(sid) ?? {
      queue: Promise.resolve(),
      polledMs: -1,
      isToArchive: false,
      archived: null,
      seen: null,
      checked: null,
      restedMs: 0,
      startIndex: -1,
      failures: 0,
      cause: '',
    };
    this.#followed.set(sid, followed);
    return followed;
  }
}

/** Returns false if the work has not ended in time. */
function briefly(work: Promise<void>): Promise<boolean> {
  return Promise.race([work.then(() => true), sleep(flushMs, false, { ref: false })]);
}

function isExpired({ stamp, atMs }: Reading, nowMs: number): boolean {
  return nowMs - atMs >= (stamp === null ? rereadMs.unstamped : rereadMs.stamped);
}

/** An assignment to an earlier boot of this node says nothing about what runs now. */
function claimUidOf({ resource: { custody, place } }: Vm): number | null {
  return isAssigned({ place }) || custody?.role === 'unowned' ? (custody?.tpmClaimUid ?? null) : null;
}

/** True if the cluster has a state of this TPM, and knows of no newer one. */
function isCurrent({ tpm }: ResourceDefinition, id: string): boolean {
  return tpm?.id === id && tpm.data !== '' && !tpm.isOutdated;
}

function storedOf({ resource: { tpm } }: Vm, id: string): Buffer | null {
  return tpm?.id === id && tpm.data !== '' ? decoded(tpm) : null;
}

function isSource({ resource }: Vm): boolean {
  return resource.custody?.isTpmSource === true;
}

/** Returns the cluster's state if it has to replace this file. */
function replacementOf({ bytes, isShared }: TpmFile, vm: Vm, id: string): Buffer | null {
  if (isIntact(bytes) && (isShared || isSource(vm))) return null;
  const stored = storedOf(vm, id);
  return stored?.equals(bytes) ? null : stored;
}

function encoded(bytes: Buffer): string {
  return deflateSync(bytes).toString('base64');
}

function decoded({ data }: TpmState): Buffer {
  return inflateSync(Buffer.from(data, 'base64'), { maxOutputLength: 2 ** 20 });
}
