/**
 * Makes the state of an emulated TPM follow its VM.
 *
 * | this node is                   | its file                                                            |
 * | ------------------------------ | ------------------------------------------------------------------- |
 * | the source (core/state/tpm.ts) | is stored when it changes, and replaced only if missing or damaged  |
 * | the owner, but not the source  | is archived and replaced while the VM is off                        |
 * | neither                        | is archived, because an incoming live migration would overwrite it  |
 *
 * An intact file on shared storage is always the newest, so it is never replaced.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { deflateSync, inflateSync } from 'node:zlib';
import { limits } from '../../../../core/state/cluster-state.js';
import type { TpmState } from '../../../../core/state/tpm.js';
import type { Finding, ResourceDefinition, TpmKeeper, TpmStore } from '../../../../ports/resource-driver.js';
import { readDomain } from '../domain.js';
import type { Archive } from './archive.js';
import type { Vm } from './definition.js';
import { isIntact, type TpmFile, type TpmFiles } from './tpm-files.js';

export interface TpmOptions {
  readonly files: TpmFiles;
  readonly archive: Archive;
  /** The newest record of each VM. */
  readonly vms: ReadonlyMap<string, Vm>;
  readonly nowMs: () => number;
  readonly warn: (text: string) => void;
}

interface Followed {
  /** The end of the last work on it. Work on one TPM never overlaps. */
  queue: Promise<unknown>;
  isPolling: boolean;
  seen: (TpmFile & { readonly id: string; readonly stamp: string | null; readonly atMs: number }) | null;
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
/** A guest can write to its TPM all the time. After a burst, such as a boot, only one change per gap enters the log. */
const rate = { burst: 20, gapMs: 30_000 } as const;
/** A file is read at these intervals too. A stamp misses a copy over the file, and a shared file has none. */
const rereadMs = { stamped: 600_000, unstamped: 60_000 } as const;
/** A stop waits no longer for the commit, because an isolated node must finish before its lease ends. */
const flushMs = 3_000;
/** Fewer are usual while the cluster elects a leader. */
const reportedFailures = 5;

export class TpmTracker implements TpmKeeper {
  readonly #options: TpmOptions;
  readonly #followed = new Map<string, Followed>();
  #store: TpmStore | null = null;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: TpmOptions) {
    this.#options = options;
  }

  connect(store: TpmStore | null, intervalMs = pollMs): void {
    this.#store = store;
    clearInterval(this.#timer);
    if (store !== null) this.#timer = setInterval(() => void this.poll(), intervalMs).unref();
  }

  async find(definition: string): Promise<TpmState | null> {
    const { tpmId: id } = readDomain(definition);
    if (id === null) return null;
    const { bytes } = await this.#options.files.read(id);
    return isIntact(bytes) ? { id, data: encoded(bytes) } : null;
  }

  isUnstored({ definition, tpm }: ResourceDefinition): boolean {
    const { tpmId } = readDomain(definition);
    return tpmId !== null && tpmId !== tpm?.id;
  }

  /** Stores what has changed. It does not ask libvirt, which may hang while its guests run. Never rejects. */
  async poll(): Promise<void> {
    const sources = [...this.#options.vms.values()].filter((vm) => vm.domain.tpmId !== null && isSource(vm));
    await Promise.all(
      sources.map(async (vm) => {
        const followed = this.#follow(vm);
        if (followed.isPolling || followed.restedMs - this.#options.nowMs() > (rate.burst - 1) * rate.gapMs) return;
        followed.isPolling = true;
        await this.#save(vm, 'poll');
        followed.isPolling = false;
      }),
    );
  }

  /** Stores the last change of a VM that has stopped, before another node can start it. Never rejects. */
  async flush(vm: Vm): Promise<void> {
    if (vm.domain.tpmId === null || this.#follow(vm).seen?.isShared) return;
    await briefly(this.#save(vm, 'flush'));
  }

  /** Makes this node the source of a VM that runs here. The log does so only once its probe succeeds. Never rejects. */
  async whileRunning(vm: Vm): Promise<void> {
    if (vm.resource.custody?.role === 'owner' && vm.resource.isAssigned && !isSource(vm))
      await briefly(this.#save(vm, 'claim'));
  }

  /**
   * Follows a VM that is off here. Its owner gets the state at once, so that `holdfast remove` leaves a whole VM.
   * @param isDefined libvirt on this node has its definition
   */
  async whileOff(given: Vm, isDefined: boolean): Promise<void> {
    await this.#inTurn(given, given.domain.tpmId, async (vm, id, followed) => {
      const { sid, custody, isAssigned } = vm.resource;
      // It may have been started since the caller saw it off.
      if (isAssigned || (given.resource.custody?.index ?? 0) <= followed.startIndex || followed.seen?.isShared) return;
      const file = await this.#read(id, followed, false);
      if (file.isShared) return;
      if (custody?.role === 'owner' && isDefined) {
        if (replacementOf(file, vm, id) !== null) await this.#place(vm, id, followed);
      } else if (!isSource(vm)) await this.#options.archive.keepTpm(sid, file.bytes);
    });
  }

  /** Rejects if the VM cannot get its state. @param tpmId that of the definition that starts, which may be newer */
  async beforeStart(given: Vm, tpmId: string | null): Promise<void> {
    await this.#inTurn(given, tpmId, async (vm, id, followed) => {
      const { sid, custody, tpm } = vm.resource;
      followed.startIndex = custody?.index ?? 0;
      const { isShared } = await this.#place(vm, id, followed);
      if (tpm?.id === id || isSource(vm) || isShared) return;
      const remedy = "if the guest asks for a recovery key, see 'TPM state' in holdfast-vm(7)";
      this.#options.warn(`${sid} starts without the TPM state of its last run, which was never stored: ${remedy}`);
    });
  }

  /** The VM is no longer managed. Its owner may be down, so every node keeps the cluster's state. Never rejects. */
  async release({ resource: { sid, tpm } }: Vm): Promise<void> {
    this.#followed.delete(sid);
    try {
      if (tpm !== undefined) await this.#options.archive.keepTpm(sid, decoded(tpm));
    } catch (error) {
      this.#options.warn(`${sid}: this node cannot keep a copy of its TPM state (${(error as Error).message})`);
    }
  }

  findings(sid: string): Finding[] {
    const { failures = 0, cause = '' } = this.#followed.get(sid) ?? {};
    const vm = this.#options.vms.get(sid);
    if (failures < reportedFailures || vm === undefined || vm.domain.tpmId === null || !isSource(vm)) return [];
    return [{ text: `a failover would lose changes to its TPM, because ${cause}`, prevents: false }];
  }

  #save(given: Vm, why: 'poll' | 'flush' | 'claim'): Promise<void> {
    return this.#inTurn(given, given.domain.tpmId, async (vm, id, followed) => {
      const { sid, tpm } = vm.resource;
      const store = this.#store;
      if (!store?.isAvailable() || !(isSource(vm) || why === 'claim')) return;
      try {
        const file = await this.#read(id, followed, why !== 'poll');
        if (file === followed.checked) return;
        const isNew = isIntact(file.bytes) && !(isSource(vm) && tpm?.id === id && decoded(tpm).equals(file.bytes));
        if (isNew) await store.put(sid, storable(id, file.bytes));
        followed.checked = file;
        followed.failures = 0;
        if (!isNew) return;
      } catch (error) {
        followed.checked = null;
        followed.cause = (error as Error).message;
        if (++followed.failures === reportedFailures)
          for (const { text } of this.findings(sid)) this.#options.warn(`${sid}: ${text}`);
      }
      followed.restedMs = Math.max(followed.restedMs, this.#options.nowMs()) + rate.gapMs;
    });
  }

  /** Returns the file as it was. */
  async #place(vm: Vm, id: string, followed: Followed): Promise<TpmFile> {
    const file = await this.#read(id, followed, true);
    const bytes = replacementOf(file, vm, id);
    if (bytes === null) return file;
    await this.#options.archive.keepTpm(vm.resource.sid, file.bytes);
    await this.#options.files.write(id, bytes);
    return file;
  }

  /** Each reading starts a systemd service, so the last one is reused while the file seems unchanged. */
  async #read(id: string, followed: Followed, isForced: boolean): Promise<TpmFile> {
    const { files, nowMs } = this.#options;
    const seen = followed.seen?.id === id ? followed.seen : null;
    const stamp = seen?.isShared === false ? await files.stampOf(id) : null;
    const atMs = nowMs();
    const maxAgeMs = stamp === null ? rereadMs.unstamped : rereadMs.stamped;
    if (!isForced && seen?.stamp === stamp && atMs - seen.atMs < maxAgeMs) return seen;
    followed.seen = { ...(await files.read(id)), id, stamp, atMs };
    return followed.seen;
  }

  async #inTurn(
    given: Vm,
    id: string | null,
    work: (vm: Vm, id: string, followed: Followed) => Promise<void>,
  ): Promise<void> {
    if (id === null) return;
    const followed = this.#follow(given);
    const done = followed.queue.then(() => work(this.#options.vms.get(given.resource.sid) ?? given, id, followed));
    followed.queue = done.catch(() => undefined);
    await done;
  }

  #follow({ resource: { sid } }: Vm): Followed {
    const followed = this.#followed.get(sid) ?? {
      queue: Promise.resolve(),
      isPolling: false,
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

function briefly(work: Promise<void>): Promise<void> {
  return Promise.race([work, sleep(flushMs, undefined, { ref: false })]);
}

function isSource({ resource }: Vm): boolean {
  return resource.custody?.isTpmSource === true;
}

/** Returns the cluster's state if it has to replace this file. */
function replacementOf({ bytes, isShared }: TpmFile, vm: Vm, id: string): Buffer | null {
  const { tpm } = vm.resource;
  if (tpm?.id !== id || (isIntact(bytes) && (isShared || isSource(vm)))) return null;
  const stored = decoded(tpm);
  return stored.equals(bytes) ? null : stored;
}

function storable(id: string, bytes: Buffer): TpmState {
  const data = encoded(bytes);
  if (data.length <= limits.tpmState) return { id, data };
  throw new Error('the state is too large for the cluster: put /var/lib/libvirt/swtpm on shared storage');
}

function encoded(bytes: Buffer): string {
  return deflateSync(bytes).toString('base64');
}

function decoded({ data }: TpmState): Buffer {
  return inflateSync(Buffer.from(data, 'base64'), { maxOutputLength: 2 ** 20 });
}
