/**
 * A folder of numbered states in the state directory: `archive/` or `history/`. Each entry is a directory with
 * `state.json.gz` and `note.json`. It is built under another name and then renamed, so it is whole or absent.
 */

import { readdir, readFile, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';
import { createGzip, gunzip } from 'node:zlib';
import { z } from 'zod';
import { HoldfastError } from '../../core/errors.js';
import type { Snapshot } from '../../core/protocol/messages.js';
import type { ClusterState } from '../../core/state/cluster-state.js';
import { configuredResources } from '../../core/state/configured.js';
import { protocolVersion, releaseOf } from '../../core/versions.js';
import { snapshotSchema } from '../../wire/schema.js';
import { makeDirectory, storeError, syncDirectory, writeDurably } from '../os/files.js';
import { NewerFormat, parseStored, withFormat } from './stored-format.js';

export const stateFile = 'state.json.gz';
const noteFile = 'note.json';
const unfinished = 'unfinished';
/** So many resources take a few milliseconds. Heartbeats get their turn in between. */
const slice = 100;

const noteSchema = z.looseObject({
  atMs: z.number().min(0).max(8.64e15),
  clusterId: z.string().nullable(),
  resources: z.int(),
  /** The size of the state file. */
  bytes: z.int(),
  /** Of a history entry, see `fingerprintSteps`. */
  fingerprint: z.number().exactOptional(),
  /** Of an archive, see `ArchiveNote`. */
  archived: z
    .object({
      reason: z.enum(['forced', 'diverged', 'solitary', 'foreign', 'forked']),
      loss: z.object({ count: z.int(), changes: z.array(z.string()).readonly(), digest: z.number() }).nullable(),
      isSettled: z.boolean(),
    })
    .exactOptional(),
});

export type Note = z.infer<typeof noteSchema>;

export interface ShelfEntry {
  /** Its path within the state directory, such as `archive/3`. */
  readonly name: string;
  /** Null if it cannot be read. */
  readonly note: Note | null;
}

/** All methods reject with HF_STORE. */
export class Shelf {
  readonly #stateDir: string;
  readonly #folder: string;
  readonly #path: string;

  constructor(stateDir: string, folder: 'archive' | 'history') {
    this.#stateDir = stateDir;
    this.#folder = folder;
    this.#path = join(stateDir, folder);
  }

  /** Oldest first. Changes nothing. */
  async list(): Promise<ShelfEntry[]> {
    const entries: ShelfEntry[] = [];
    for (const number of await this.#numbers()) {
      const name = `${this.#folder}/${number}`;
      entries.push({ name, note: await this.#noteOf(name).catch(() => null) });
    }
    return entries;
  }

  /** Resolves when the entry is durable. One call at a time. @param fill adds further files */
  async add(
    snapshot: Snapshot,
    about: Pick<Note, 'fingerprint' | 'archived'>,
    fill?: (directory: string) => Promise<void>,
  ): Promise<ShelfEntry & { readonly note: Note }> {
    const name = `${this.#folder}/${((await this.#numbers()).at(-1) ?? 0) + 1}`;
    let path = join(this.#path, unfinished);
    try {
      await makeDirectory(this.#path);
      await removeTree(path);
      await makeDirectory(path);
      const packed = await pipeline(piecesOf(snapshot), createGzip(), (source) => buffer(source));
      await writeDurably(join(path, stateFile), () => packed);
      await fill?.(path);
      const note = { atMs: Date.now(), ...summaryOf(snapshot.state), bytes: packed.length, ...about };
      await writeDurably(join(path, noteFile), () => JSON.stringify(withFormat(note)));
      await rename(path, join(this.#stateDir, name));
      path = join(this.#stateDir, name);
      await syncDirectory(this.#path);
      // An earlier attempt may have created the folder, and failed to sync that.
      await syncDirectory(this.#stateDir);
      return { name, note };
    } catch (error) {
      await removeTree(path).catch(() => undefined);
      throw error instanceof HoldfastError ? error : storeError('write', this.#path, error);
    }
  }

  async amend(name: string, about: Pick<Note, 'archived'>): Promise<void> {
    try {
      const note = { ...(await this.#noteOf(name)), ...about };
      await writeDurably(join(this.#stateDir, name, noteFile), () => JSON.stringify(withFormat(note)));
    } catch (error) {
      throw storeError('write', join(this.#stateDir, name), error);
    }
  }

  /** One call at a time. */
  async remove(name: string): Promise<void> {
    const doomed = join(this.#path, 'removed');
    try {
      await removeTree(doomed);
      await rename(join(this.#stateDir, name), doomed);
      // Otherwise a power loss could bring the entry back without its files.
      await syncDirectory(this.#path);
      await removeTree(doomed);
    } catch (error) {
      if (!isMissing(error)) throw storeError('write', this.#path, error);
    }
  }

  async #noteOf(name: string): Promise<Note> {
    return noteSchema.parse(parseStored(name, await readFile(join(this.#stateDir, name, noteFile), 'utf8')));
  }

  async #numbers(): Promise<number[]> {
    const names = await readdir(this.#path).catch((error: unknown) => {
      if (isMissing(error)) return [];
      throw storeError('read', this.#path, error);
    });
    return names
      .filter((name) => /^[1-9]\d{0,11}$/.test(name))
      .map(Number)
      .sort((a, b) => a - b);
  }
}

export function summaryOf(state: ClusterState): Pick<Note, 'clusterId' | 'resources'> {
  return { clusterId: state.clusterId ?? null, resources: configuredResources(state).length };
}

export function isMissing(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).code === 'ENOENT';
}

function removeTree(path: string): Promise<void> {
  return rm(path, { recursive: true, force: true });
}

async function* piecesOf({ index, state: { services, ...rest } }: Snapshot): AsyncGenerator<string> {
  yield `{"index":${index},"state":${JSON.stringify(rest).slice(0, -1)},"services":{`;
  const all = Object.entries(services);
  for (let at = 0; at < all.length; at += slice) {
    yield (at > 0 ? ',' : '') + JSON.stringify(Object.fromEntries(all.slice(at, at + slice))).slice(1, -1);
    await setImmediate();
  }
  yield '}}}';
}

/** Runs work that yields after each resource. */
export async function inSlices<Result>(work: Generator<undefined, Result>): Promise<Result> {
  for (let count = 1; ; count++) {
    const step = work.next();
    if (step.done) return step.value;
    if (count % slice === 0) await setImmediate();
  }
}

/** Reads the state of an entry. gzip has the checksum. @throws HF_STORE */
export async function readShelved(directory: string): Promise<ClusterState> {
  const path = join(directory, stateFile);
  const packed = await readFile(path).catch((error: unknown) => Promise.reject(storeError('read', path, error)));
  const value: unknown = await promisify(gunzip)(packed)
    .then((text) => JSON.parse(text.toString()))
    .catch(() => null);
  const version =
    z.object({ state: z.object({ clusterVersion: z.int() }) }).safeParse(value).data?.state.clusterVersion ?? 0;
  if (version > protocolVersion)
    throw new NewerFormat(path, version, protocolVersion, `install ${releaseOf(version)} or later`);
  const snapshot = snapshotSchema.safeParse(value);
  if (snapshot.success) return (snapshot.data as Snapshot).state;
  throw new HoldfastError('HF_STORE', `${path} is damaged: choose another entry of 'holdfast store list'`);
}
