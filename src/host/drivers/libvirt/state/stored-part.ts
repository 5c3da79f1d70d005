/**
 * Makes one kind of state follow its VM, as a part of the definition in the cluster.
 *
 * | this node's state                                   | on the owner     | on another node                          |
 * | --------------------------------------------------- | ---------------- | ---------------------------------------- |
 * | equals the cluster's                                |                  |                                          |
 * | was the cluster's, and has been changed here since  | is stored        | is stored if the log allows, or archived |
 * | is older, unknown, or was changed too late          | gets the cluster's | stays, unless every node needs it      |
 *
 * The ledger has the evidence for the second row, so a new or restored node never overwrites the cluster's state.
 */

import { stat } from 'node:fs/promises';
import type { Finding } from '../../../../ports/finding.js';
import { custodyOf, type StateKind, stateNames, type Vm } from '../definitions/definition.js';
import { digestOf, type Ledger, type Lineage } from '../definitions/ledger.js';
import { statusFileOf } from '../qemu-process.js';
import { decodeState, encodeState, maxStateBytes } from './encoding.js';
import type { Follower, Moment } from './follower.js';
import type { Copy, Kind, Origin, StateHost, Subject } from './kind.js';

export interface StoredPartOptions {
  readonly host: StateHost;
  readonly ledger: Ledger;
  readonly root: string;
  readonly nowMs: () => number;
}

/** The last pass that has read this node's state. Until `basis` changes or it is due, a sync only repeats its result. */
interface Pass {
  readonly basis: string;
  readonly dueMs: number;
  readonly change?: string | null | undefined;
  /** The digest of the state in `change`. */
  readonly proposed?: string;
  readonly finding?: Finding | null;
  readonly hasFailed?: true;
  readonly lacksRoom?: boolean | undefined;
}

/** A change can follow another before the first is committed, but not so many. */
const ancestorsKept = 8;
/** The digest of no state. */
const none = 'none';
const retryMs = 30_000;
/** A guest writes its boot entries during its first seconds. */
const afterStartMs = 10_000;

export class StoredPart implements Follower {
  readonly #name: StateKind;
  readonly #kind: Kind;
  readonly #options: StoredPartOptions;
  readonly #passes = new Map<string, Pass>();

  constructor(name: StateKind, kind: Kind, options: StoredPartOptions) {
    this.#name = name;
    this.#kind = kind;
    this.#options = options;
  }

  async follow(copy: Copy, moment: Moment, roomLeft: () => number): Promise<string | null | undefined> {
    await this.#noteCommit(copy.vm);
    if (!(await this.#isConcerned(copy, moment))) return undefined;
    const { sid } = copy.vm.resource;
    const [basis, nowMs, last] = [await this.#basisOf(copy), this.#options.nowMs(), this.#passes.get(sid)];
    if (moment === 'sync' && last?.basis === basis && nowMs < last.dueMs) return last.change;
    try {
      const subject = await this.#subjectOf(copy);
      let result = await this.#compare(subject, moment, roomLeft);
      if (moment === 'start' && (await this.#kind.prune?.(subject)))
        result = await this.#compare(subject, moment, roomLeft);
      const isEarly = this.#kind.home === 'file-of-run' && last?.basis !== basis && !copy.isOff;
      const waitMs = isEarly ? afterStartMs : result.finding ? retryMs : this.#kind.rereadMs;
      this.#passes.set(sid, { basis, dueMs: nowMs + waitMs, ...result });
      return result.change;
    } catch (error) {
      // Only what QEMU needs may hold up a failover.
      if (moment === 'start' && this.#kind.home === 'file-of-run') throw error;
      const { finding = null, lacksRoom } = last ?? {};
      this.#passes.set(sid, { basis, dueMs: nowMs + retryMs, finding, lacksRoom, hasFailed: true });
      return undefined;
    }
  }

  findings(sid: string): readonly Finding[] {
    const finding = this.#passes.get(sid)?.finding;
    return finding ? [finding] : [];
  }

  /** False if the last pass has failed, or has found more than the cluster has room for. */
  isComplete(sid: string): boolean {
    const { finding, hasFailed } = this.#passes.get(sid) ?? {};
    return !finding && !hasFailed;
  }

  /** True if this node has a newer state than the cluster has room for. */
  lacksRoom(sid: string): boolean {
    return this.#passes.get(sid)?.lacksRoom === true;
  }

  release({ resource }: Vm): void {
    this.#passes.delete(resource.sid);
  }

  /** Returns this node's state of a VM that is being added, with the ledger's entry for it; null if it has none. */
  async find(copy: Copy, room: number): Promise<{ readonly text: string | null; readonly lineage: Lineage }> {
    const local = await this.#kind.read({ ...copy, ...this.#options.host, stored: null });
    const text = await fitting(local, room);
    const agreed = digestOrNone(text ? local : null);
    return { text: text ?? null, lineage: { agreed, ancestors: [agreed], index: 0 } };
  }

  /**
   * The copy is about to be undefined. Returns a late change that the cluster should store first. Otherwise it archives what
   * would be lost.
   */
  async beforeUndefine(copy: Copy, mayStore: boolean, roomLeft: () => number): Promise<string | null | undefined> {
    const subject = await this.#subjectOf(copy);
    const [local, lineage] = [await this.#kind.read(subject), await this.#lineageOf(copy.vm)];
    if ([digestOrNone(subject.stored), lineage?.agreed].includes(digestOrNone(local))) return undefined;
    const { change } = mayStore && isDerived(subject, lineage) ? await this.#accept(subject, local, roomLeft) : {};
    if (change === undefined && local !== null) await this.#kind.keep?.(subject, local);
    return change;
  }

  async rewrite(copy: Copy, path: string): Promise<void> {
    await this.#kind.rewrite?.(await this.#subjectOf(copy), path);
  }

  /** This node's state is gone, or is about to go. Its absence is then no change that the cluster should store. */
  async forget({ resource: { sid } }: Vm): Promise<void> {
    this.#passes.delete(sid);
    await this.#options.ledger.setLineage(sid, this.#name, undefined);
  }

  async #isConcerned({ vm, path }: Copy, moment: Moment): Promise<boolean> {
    const { home } = this.#kind;
    if (moment === 'start') {
      // Once it has run here, the log no longer shows that this node's records are outdated.
      const hadRecords = home === 'libvirt' && ((await this.#lineageOf(vm))?.agreed ?? none) !== none;
      return hadRecords || (home !== 'none' && vm.cluster.state[this.#name] !== undefined);
    }
    if (moment === 'end') return home === 'file-of-run';
    if (moment === 'arrival') return home === 'libvirt';
    // Its server may hang, and no guest changes it.
    if (moment === 'leave') return home !== 'file-of-all' && home !== 'none';
    const { role } = custodyOf(vm.resource);
    if (role === 'other' && home === 'file-of-all' && vm.cluster.state[this.#name] !== undefined) return true;
    const isConcerned = path !== null && (role === 'owner' || (role === 'unowned' && home !== 'none'));
    if (!isConcerned && role !== 'unsettled') this.#passes.delete(vm.resource.sid);
    return isConcerned;
  }

  async #compare(subject: Subject, moment: Moment, roomLeft: () => number): Promise<Omit<Pass, 'basis' | 'dueMs'>> {
    const { vm, stored, isOff, hasExecuted } = subject;
    const { home } = this.#kind;
    const role = moment === 'sync' ? custodyOf(vm.resource).role : 'owner';
    const [local, lineage] = [await this.#kind.read(subject), await this.#lineageOf(vm)];
    const digest = digestOrNone(local);
    if (digest === digestOrNone(stored)) {
      await this.#note(vm, digest, [digest]);
      return {};
    }
    const mayStore = role !== 'other' && moment !== 'arrival';
    // A missing file is restored, and never deletes the cluster's.
    const isMissing = local === null && this.#kind.isMissing?.(subject) === true;
    const hasRunHere = !isOff || hasExecuted || moment === 'end' || vm.resource.place === 'here';
    const isNewest = home === 'none' || (home === 'file-of-run' && role === 'owner' && hasRunHere);
    if (mayStore && !isMissing && (isNewest || isDerived(subject, lineage)))
      return this.#accept(subject, local, roomLeft);
    if (role === 'unowned' || (home === 'file-of-run' && moment !== 'start')) return {};
    const known = [lineage?.agreed, await this.#options.ledger.leftBy(vm.resource.sid, this.#name)];
    const origin: Origin = known.includes(digest) ? 'outdated' : lineage === undefined ? 'foreign' : 'stale';
    // If this fails halfway, what is here afterwards must not count as a change, nor be cleared again.
    if (home === 'libvirt') await this.#options.ledger.setLineage(vm.resource.sid, this.#name, undefined);
    const finding = await this.#kind.place(subject, local, origin).catch(({ message }: Error): Finding => {
      const text = `its ${stateNames[this.#name]} cannot be restored on this node (${message})`;
      return { text, effect: 'unsafe' };
    });
    if (finding !== null) return home === 'file-of-run' ? Promise.reject(new Error(finding.text)) : { finding };
    const placed = await this.#kind.read(subject);
    const agreed = digestOrNone(stored);
    await this.#note(vm, agreed, [agreed], true);
    // libvirt may print it differently, or this node had more.
    return mayStore && digestOrNone(placed) !== agreed ? this.#accept(subject, placed, roomLeft) : {};
  }

  /** The ledger is written before the cluster learns of a change, so that the next agent recognises it as its own. */
  async #accept({ vm, stored }: Subject, local: Buffer | null, roomLeft: () => number) {
    const change = await fitting(local, (vm.cluster.state[this.#name]?.length ?? 0) + Math.max(0, roomLeft()));
    if (change === undefined) {
      const text = `the cluster has no room for its ${stateNames[this.#name]}, so ${this.#kind.ifTooLarge}`;
      return { change, lacksRoom: true, finding: { text, effect: 'advice' } as const };
    }
    const agreed = (await this.#lineageOf(vm))?.agreed ?? digestOrNone(stored);
    await this.#note(vm, agreed, [digestOrNone(stored), digestOrNone(local)]);
    return { change, proposed: digestOrNone(local) };
  }

  /** This node may not read its state again before the VM has left, and must not take a stored change for a lost one. */
  async #noteCommit(vm: Vm): Promise<void> {
    const { change, proposed } = this.#passes.get(vm.resource.sid) ?? {};
    const isCommitted = proposed !== undefined && change === (vm.cluster.state[this.#name] ?? null);
    const lineage = isCommitted && (await this.#lineageOf(vm));
    if (lineage) await this.#options.ledger.setLineage(vm.resource.sid, this.#name, { ...lineage, agreed: proposed });
  }

  async #note(vm: Vm, agreed: string, digests: readonly string[], isRenewed = false): Promise<void> {
    const { index, ranElsewhereIndex, role } = custodyOf(vm.resource);
    const before = await this.#lineageOf(vm);
    const kept = before && !isRenewed && ranElsewhereIndex <= before.index ? before : { ancestors: [], index };
    const all = [...new Set([...kept.ancestors.filter((each) => !digests.includes(each)), ...digests])];
    // A file that changes while the VM belongs to another node may be that of another VM.
    const ancestors = role === 'other' && this.#kind.home !== 'libvirt' ? [] : all.slice(-ancestorsKept);
    await this.#options.ledger.setLineage(vm.resource.sid, this.#name, { agreed, ancestors, index: kept.index });
  }

  async #lineageOf({ resource }: Vm): Promise<Lineage | undefined> {
    return (await this.#options.ledger.get(resource.sid))?.state?.[this.#name];
  }

  async #subjectOf(copy: Copy): Promise<Subject> {
    return { ...copy, ...this.#options.host, stored: await decodeState(copy.vm.cluster.state[this.#name]) };
  }

  async #basisOf({ vm, isOff }: Copy): Promise<string> {
    const file = this.#kind.changesWithStatus && !isOff && statusFileOf(vm.domain, this.#options.root);
    const stamp = file && (await stat(file, { bigint: true }).catch(() => null))?.mtimeNs;
    const { role, ranElsewhereIndex } = custodyOf(vm.resource);
    const texts = digestOf(vm.cluster.xml + vm.cluster.state[this.#name]);
    return [texts, role, ranElsewhereIndex, isOff, stamp].join(' ');
  }
}

/** True if this node has had the cluster's state, and the VM has not run elsewhere since. */
function isDerived({ vm, stored }: Subject, lineage: Lineage | undefined): boolean {
  if (lineage === undefined || custodyOf(vm.resource).ranElsewhereIndex > lineage.index) return false;
  return lineage.ancestors.includes(digestOrNone(stored));
}

function digestOrNone(bytes: Buffer | null): string {
  return bytes === null ? none : digestOf(bytes);
}

/** Returns the state as it is stored; undefined if that would be longer than `room`. */
async function fitting(bytes: Buffer | null, room: number): Promise<string | null | undefined> {
  if (bytes === null) return null;
  const text = bytes.length > maxStateBytes ? undefined : await encodeState(bytes);
  return text !== undefined && text.length <= room ? text : undefined;
}
