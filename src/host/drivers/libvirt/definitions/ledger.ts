/**
 * What this node remembers of each VM's definition, across restarts and reboots. Without it, an edit would be
 * indistinguishable from a copy that is years old.
 */

import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { z } from 'zod';
import { makeDirectory, writeDurably } from '../../../os/files.js';
import { NewerFormat, parseStored, withFormat } from '../../../store/stored-format.js';

/** The local copy as it was last seen. Definitions are identified by their digests. */
export interface Baseline {
  /** The XML as libvirt returned it. */
  readonly local: string;
  /** The equivalent cluster definition. */
  readonly cluster: string;
  /** The cluster has stored that definition at some point. */
  readonly isStored: boolean;
  /** The cluster definitions from which this one was derived by edits. */
  readonly ancestors: readonly string[];
  /** The log index at which this node took the baseline. */
  readonly index: number;
}

/** Where one kind of this node's state of a VM comes from, see state/stored-part.ts. States are identified by their digests. */
export interface Lineage {
  /** The state that this node and the cluster had when they last agreed. */
  readonly agreed: string;
  /** The states of the cluster from which this node's was derived, and those that it has proposed. */
  readonly ancestors: readonly string[];
  /** The log index at which this node got the first of them. */
  readonly index: number;
}

/** An item that was removed from libvirt, and must be reported to the operator. */
export interface SavedItem {
  readonly kind: 'edit' | 'snapshots' | 'checkpoints';
  readonly path: string;
}

export interface LedgerEntry {
  /** Null: this node had no copy. */
  readonly baseline: Baseline | null;
  readonly saved: readonly SavedItem[];
  /** By kind. */
  readonly state?: Record<string, Lineage>;
}

const baseline = z.object({
  local: z.string(),
  cluster: z.string(),
  isStored: z.boolean(),
  ancestors: z.array(z.string()),
  index: z.int(),
});
const saved = z.array(z.object({ kind: z.enum(['edit', 'snapshots', 'checkpoints']), path: z.string() }));
const lineage = z.object({ agreed: z.string(), ancestors: z.array(z.string()), index: z.int() });
const entry = z.object({ baseline: baseline.nullable(), saved, state: z.exactOptional(z.record(z.string(), lineage)) });
const ledgerSchema = z.object({ vms: z.record(z.string(), entry) });

/** A slow or full disk must not delay a start for longer than this. */
const writeMs = 2_000;

export function digestOf(content: string | Buffer): string {
  return createHash('sha256').update(content).digest('base64url').slice(0, 22);
}

function formerKey(sid: string): string {
  return `former ${sid}`;
}

/** If the file is lost or cannot be written, the cluster's definition wins and a differing copy is reported. */
export class Ledger {
  readonly #directory: string | null;
  readonly #warn: (text: string) => void;
  #entries: Promise<Map<string, LedgerEntry>> | null = null;
  #isWritable = true;
  #lastWrite: Promise<void> = Promise.resolve();
  #isWriteQueued = false;

  /** @param directory null: kept in memory only */
  constructor(directory: string | null, warn: (text: string) => void) {
    this.#directory = directory;
    this.#warn = warn;
  }

  /** Returns undefined if this node has never probed for the VM. */
  async get(sid: string): Promise<LedgerEntry | undefined> {
    return (await this.#load()).get(sid);
  }

  async update(sid: string, changes: Partial<LedgerEntry>): Promise<void> {
    const entries = await this.#load();
    const before = entries.get(sid);
    const entry = { baseline: null, saved: [], ...before, ...changes };
    if (JSON.stringify(entry) === JSON.stringify(before)) return;
    entries.set(sid, entry);
    await this.#save(entries);
  }

  async setLineage(sid: string, kind: string, lineage: Lineage | undefined): Promise<void> {
    const { [kind]: before, ...others } = (await this.get(sid))?.state ?? {};
    if (JSON.stringify(before) === JSON.stringify(lineage)) return;
    await this.update(sid, { state: lineage === undefined ? others : { ...others, [kind]: lineage } });
  }

  /** Returns the digest of what a removed VM of that name has left on this node. Only its seed stays. */
  async leftBy(sid: string, kind: string): Promise<string | undefined> {
    return (await this.get(formerKey(sid)))?.state?.[kind]?.agreed;
  }

  async retain(sids: ReadonlySet<string>): Promise<void> {
    const entries = await this.#load();
    const gone = [...entries].filter(([sid]) => !sids.has(sid) && !sid.startsWith(formerKey('')));
    for (const [sid, { state }] of gone) {
      entries.delete(sid);
      if (state?.seed) entries.set(formerKey(sid), { baseline: null, saved: [], state: { seed: state.seed } });
    }
    if (gone.length > 0) await this.#save(entries);
  }

  #load(): Promise<Map<string, LedgerEntry>> {
    this.#entries ??= this.#read();
    return this.#entries;
  }

  async #read(): Promise<Map<string, LedgerEntry>> {
    if (this.#directory === null) return new Map();
    const file = fileIn(this.#directory);
    try {
      return new Map(Object.entries(ledgerSchema.parse(parseStored(file, await readFile(file, 'utf8'))).vms));
    } catch (error) {
      if (error instanceof NewerFormat) {
        this.#isWritable = false;
        this.#warn(error.message);
      } else if ((error as NodeJS.ErrnoException).code !== 'ENOENT') {
        this.#warn(`${file} cannot be read and will be replaced: unsaved edits of stopped VMs will be reported`);
      }
      return new Map();
    }
  }

  /** Changes that arrive during a write are batched into the next one. */
  async #save(entries: ReadonlyMap<string, LedgerEntry>): Promise<void> {
    const directory = this.#directory;
    if (directory === null || !this.#isWritable) return;
    if (!this.#isWriteQueued) {
      this.#isWriteQueued = true;
      this.#lastWrite = this.#lastWrite
        .then(async () => {
          this.#isWriteQueued = false;
          await makeDirectory(directory);
          await writeDurably(fileIn(directory), () => JSON.stringify(withFormat({ vms: Object.fromEntries(entries) })));
        })
        .catch((error: Error) =>
          this.#warn(`${fileIn(directory)} cannot be written (${error.message}): check its disk`),
        );
    }
    await Promise.race([this.#lastWrite, sleep(writeMs, undefined, { ref: false })]);
  }
}

function fileIn(directory: string): string {
  return join(directory, 'ledger.json');
}
