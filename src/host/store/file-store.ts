/**
 * The replicated log on disk (§3), in the directory `stateDir`.
 *
 * - `log` holds the epoch that this node has entered, the entries, and the name of the snapshot that they follow.
 *   Replacing this file is the single step that makes a save take effect.
 * - `snapshot-INDEX-HASH` holds the cluster state up to that index.
 * - `unusable/` holds the last files that could not be used, for an operator who knows that they are right.
 *   Earlier ones are in `unusable-NUMBER/`.
 * - `before-upgrade/` holds the last files in a format that is older than `oldestVersion`.
 * - `archive/` holds the logs that were replaced (archives.ts), and `history/` the latest configurations (history.ts).
 *
 * Each file is one line with the format, the length and the SHA-256 of the rest, followed by JSON. It is written in the
 * oldest format that can hold its content, so that the node can be downgraded until the cluster version is raised.
 *
 * A node that votes with an older log than it has stored could make the cluster lose committed commands. So `log`
 * records its own inode and birth time, which differ in a copy, such as one from a backup. This does not detect the
 * rollback of a whole file system.
 */

import { createHash } from 'node:crypto';
import { readdir, readFile, rename, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { z } from 'zod';
import { HoldfastError } from '../../core/errors.js';
import { lastIndex, versionOfRecord } from '../../core/log/log.js';
import type { DurableRecord, ReplacedLog } from '../../core/protocol/durable-record.js';
import { versionOfState } from '../../core/state/needed-version.js';
import { oldestVersion, protocolVersion, releaseOf } from '../../core/versions.js';
import type { LoadResult, Store } from '../../ports/store.js';
import { entryForOlderAgents, snapshotForOlderAgents } from '../../wire/older-agents.js';
import { count, entriesSchema, lineage, shortText, snapshotSchema } from '../../wire/schema.js';
import { makeDirectory, markOf, storeError, syncDirectory, writeDurably } from '../os/files.js';
import { FileArchives } from './archives.js';
import { NewerFormat, nullUnlessNewer } from './stored-format.js';

/** The format is the protocol version that the content needs. Every log has fields that agents before `oldestVersion` lack. */
function formatOf(version: number): number {
  return Math.max(version, oldestVersion);
}

const logSchema = z.strictObject({
  mark: z.string(),
  enteredEpoch: z.int().nonnegative(),
  enteredFor: z.int().nonnegative(),
  viewEpoch: z.int().nonnegative(),
  valid: z.boolean(),
  lost: z.boolean(),
  storingIds: z.array(z.int().nonnegative()).exactOptional(),
  lastView: z
    .object({ epoch: count, members: z.array(z.object({ nodeId: count, incarnation: shortText })) })
    .exactOptional(),
  overruled: lineage.overruled,
  lastForced: z.strictObject({ index: z.int().nonnegative(), nodeId: z.int().nonnegative() }).exactOptional(),
  bound: z.strictObject({ bootId: z.string(), boundMs: z.int().positive() }).exactOptional(),
  commitIndex: z.int().nonnegative(),
  snapshot: z.string().regex(/^snapshot-\d+-[0-9a-f]{16}$/),
  entries: entriesSchema,
});

/** Thrown when a file exists but its content cannot be trusted. */
class Damage extends Error {}

export class FileStore implements Store {
  readonly archives: FileArchives;
  readonly #directory: string;
  /** The snapshot of the last save. One that was only loaded is written again: its writer may have used a newer format. */
  #snapshot: { readonly value: DurableRecord['snapshot']; readonly name: string } | null = null;
  #isDamaged = false;

  constructor(directory: string) {
    this.#directory = directory;
    this.archives = new FileArchives(directory);
  }

  async load(): Promise<LoadResult> {
    const directory = this.#directory;
    try {
      await makeDirectory(directory);
      const found = await read(directory, true);
      if (found === null) return { outcome: 'empty' };
      return { outcome: 'loaded', record: found };
    } catch (error) {
      if (error instanceof NewerFormat) throw error;
      if (!(error instanceof Damage)) throw storeError('read', directory, error);
      this.#isDamaged = true;
      return { outcome: 'damaged', detail: `${directory}: ${error.message}` };
    }
  }

  /** Changes nothing, so an agent may be running. @throws HoldfastError HF_STORE if a later release has written the store */
  async checkFormat(): Promise<void> {
    await read(this.#directory, false).catch(nullUnlessNewer);
  }

  async save(record: DurableRecord): Promise<void> {
    try {
      if (this.#isDamaged) await this.#setAside();
      this.#isDamaged = false;
      // systemd does not sync the directory that it creates. The parent may be on a file system that has no sync.
      if (this.#snapshot === null) await syncDirectory(dirname(this.#directory)).catch(() => undefined);
      if (this.#snapshot === null) await this.#keepOldFormat();
      const snapshot = await this.#saveSnapshot(record.snapshot);
      const entries = record.entries.map(entryForOlderAgents);
      const version = versionOfRecord(record);
      const text = (mark: string): Buffer => wrap(JSON.stringify({ mark, ...record, entries, snapshot }), version);
      await writeDurably(join(this.#directory, 'log'), text);
      if (this.#snapshot?.name !== snapshot) await this.#removeOldSnapshots(snapshot);
      this.#snapshot = { value: record.snapshot, name: snapshot };
    } catch (error) {
      throw storeError('write', this.#directory, error);
    }
  }

  archive(replaced: ReplacedLog): Promise<string> {
    return this.archives.add(replaced, (directory) => new FileStore(directory).save(replaced.record));
  }

  /**
   * Restores the files that were set aside as unusable, once an operator confirms that they are this node's newest.
   * @throws HoldfastError HF_STORE if there are none, or if the current store is in use
   */
  async trustUnusable(): Promise<void> {
    const present = await this.load();
    if (present.outcome === 'loaded' && present.record.valid && !present.record.lost) {
      throw new HoldfastError('HF_STORE', `the store in ${this.#directory} is intact: there is nothing to fix`);
    }
    const from = present.outcome === 'damaged' ? this.#directory : join(this.#directory, 'unusable');
    const found = await read(from, false).catch((error: Error) => {
      throw new HoldfastError(
        'HF_STORE',
        `the store in ${from} cannot be used (${error.message}): restore another copy`,
      );
    });
    if (found === null) throw new HoldfastError('HF_STORE', `there is no store in ${from}: restore a copy there`);
    if (present.outcome === 'loaded' && lastIndex(present.record) > 0) {
      const kept = new FileStore(await this.#nextUnusable());
      await kept.load();
      await kept.save(present.record);
    }
    // A copy cannot prove that its view was the last one, so a node with a quorum device must not rely on it to
    // continue alone.
    const { storingIds: _, ...record } = found;
    await this.save(record);
  }

  /** The first save ends the chance to go back to an old release, so its files are copied first. */
  async #keepOldFormat(): Promise<void> {
    const log = await readIfThere(join(this.#directory, 'log'));
    if (log === null || !(formatIn(log) < oldestVersion)) return;
    const kept = join(this.#directory, 'before-upgrade');
    await makeDirectory(kept);
    const snapshots = (await readdir(this.#directory)).filter((name) => name.startsWith('snapshot-'));
    for (const name of [...snapshots, 'log']) {
      const content = await readFile(join(this.#directory, name));
      await writeDurably(join(kept, name), () => content);
    }
  }

  async #setAside(): Promise<void> {
    const aside = join(this.#directory, 'unusable');
    const all = await readdir(this.#directory);
    const names = all.filter((name) => name === 'log' || name.startsWith('snapshot-'));
    // If the last attempt was interrupted, the log is already there.
    if (names.includes('log') && all.includes('unusable') && (await readdir(aside)).length > 0)
      await rename(aside, await this.#nextUnusable());
    await makeDirectory(aside);
    for (const name of names.sort()) await rename(join(this.#directory, name), join(aside, name));
    await syncDirectory(aside);
  }

  async #nextUnusable(): Promise<string> {
    const numbers = (await readdir(this.#directory)).map((name) => Number(/^unusable-(\d{1,9})$/.exec(name)?.[1] ?? 0));
    return join(this.#directory, `unusable-${Math.max(0, ...numbers) + 1}`);
  }

  /** Writes the snapshot unless it is already on disk, and returns the name of its file. */
  async #saveSnapshot(value: DurableRecord['snapshot']): Promise<string> {
    if (this.#snapshot?.value === value) return this.#snapshot.name;
    const text = wrap(JSON.stringify(snapshotForOlderAgents(value)), versionOfState(value.state));
    const name = `snapshot-${value.index}-${sha256(text).slice(0, 16)}`;
    await writeDurably(join(this.#directory, name), () => text);
    return name;
  }

  async #removeOldSnapshots(current: string): Promise<void> {
    for (const name of await readdir(this.#directory)) {
      if (name.startsWith('snapshot-') && name !== current) await rm(join(this.#directory, name), { force: true });
    }
  }
}

/** Reads a store or a copy of one, and changes nothing. Returns null if nothing was ever stored. @throws HF_STORE */
export async function readStore(directory: string, retries = 5): Promise<DurableRecord | null> {
  try {
    return await read(directory, false);
  } catch (error) {
    if (error instanceof NewerFormat) throw error;
    if (!(error instanceof Damage)) throw storeError('read', directory, error);
    // A running agent may have replaced the snapshot after the log was read.
    if (retries > 0) return readStore(directory, retries - 1);
    throw new HoldfastError(
      'HF_STORE',
      `the store in ${directory} is damaged (${error.message}): use the history, or another node`,
    );
  }
}

/** Returns null if nothing was ever stored there. @throws Damage */
async function read(directory: string, mustBeOriginal: boolean): Promise<DurableRecord | null> {
  const path = join(directory, 'log');
  const text = await readIfThere(path);
  if (text === null) {
    // The first save writes an empty snapshot before the log. All others come later.
    const hasStored = (name: string): boolean => name === 'unusable' || /^snapshot-[1-9]/.test(name);
    if ((await readdir(directory)).some(hasStored)) throw new Damage('log is missing');
    return null;
  }
  const { mark, snapshot: snapshotName, ...rest } = check(logSchema, unwrap(text, 'log'), 'log');
  if (mustBeOriginal && mark !== markOf(await stat(path, { bigint: true }))) {
    throw new Damage('log is a copy, so this node may have stored more since');
  }
  const snapshotText = await readIfThere(join(directory, snapshotName));
  if (snapshotText === null) throw new Damage(`${snapshotName} is missing`);
  const snapshot = check(snapshotSchema, unwrap(snapshotText, snapshotName), snapshotName);
  const record = { ...rest, snapshot } as DurableRecord;
  assertConsistent(record);
  return record;
}

async function readIfThere(path: string): Promise<string | null> {
  try {
    return await readFile(path, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw error;
  }
}

function sha256(content: string | Buffer): string {
  return createHash('sha256').update(content).digest('hex');
}

function wrap(json: string, version: number): Buffer {
  const body = Buffer.from(json);
  return Buffer.concat([Buffer.from(`holdfast-${formatOf(version)} ${body.length} ${sha256(body)}\n`), body]);
}

/** Returns NaN for a file that is not Holdfast's. */
function formatIn(text: string): number {
  return Number(/^holdfast-([1-9]\d{0,5}) /.exec(text)?.[1]);
}

function unwrap(text: string, name: string): unknown {
  const end = text.indexOf('\n');
  const [, length, hash] = text.slice(0, Math.max(end, 0)).split(' ');
  const body = text.slice(end + 1);
  const format = formatIn(text);
  if (end < 0 || Number.isNaN(format)) throw new Damage(`${name} is not in Holdfast's format`);
  if (Number(length) !== Buffer.byteLength(body))
    throw new Damage(`${name} should have ${length} bytes but has ${Buffer.byteLength(body)}`);
  if (hash !== sha256(body)) throw new Damage(`${name} does not match its checksum`);
  if (format > protocolVersion)
    throw new NewerFormat('the store', format, protocolVersion, `install ${releaseOf(format)} or later`);
  return JSON.parse(body);
}

function check<T>(schema: z.ZodType<T>, value: unknown, name: string): T {
  const checked = schema.safeParse(value);
  if (checked.success) return checked.data;
  const issue = checked.error.issues[0];
  throw new Damage(`${name} is malformed at ${issue?.path.join('.') ?? ''}: ${issue?.message ?? ''}`);
}

function assertConsistent(record: DurableRecord): void {
  const { snapshot, entries, commitIndex } = record;
  const gap = entries.some((entry, i) => entry.index !== snapshot.index + 1 + i);
  if (gap) throw new Damage('the entries of log do not follow its snapshot');
  if (commitIndex < snapshot.index || commitIndex > snapshot.index + entries.length) {
    throw new Damage(`log has the commit index ${commitIndex}, which is outside its snapshot and entries`);
  }
}
