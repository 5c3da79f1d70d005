/** A state directory, as the command line sees it without an agent. Only `setAsideStopped` writes. */

import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { HoldfastError } from '../../core/errors.js';
import { blankRecord, isBlank, lastIndex, openLog, withAllEntries } from '../../core/log/log.js';
import type { DurableRecord } from '../../core/protocol/durable-record.js';
import type { ClusterState } from '../../core/state/cluster-state.js';
import { storeError } from '../os/files.js';
import { FileStore, readStore } from './file-store.js';
import { readShelved, Shelf, stateFile, summaryOf } from './shelf.js';

/** The values are null where they are unknown. */
export interface StoredConfiguration {
  /** `store`, or a path within the state directory. */
  readonly name: string;
  readonly kind: 'store' | 'unusable' | 'history' | 'archive';
  readonly atMs: number | null;
  readonly clusterId: string | null;
  readonly resources: number | null;
  /** Why it was archived. */
  readonly reason: string | null;
  readonly lostChanges: number | null;
  /** Why it cannot be read. */
  readonly problem: string | null;
}

const unknown = { atMs: null, clusterId: null, resources: null, reason: null, lostChanges: null, problem: null };

async function namesIn(directory: string): Promise<string[]> {
  try {
    return await readdir(directory);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'EACCES') throw new HoldfastError('HF_FORBIDDEN', `only root may read ${directory}: run this as root`);
    if (code !== 'ENOENT' && code !== 'ENOTDIR') throw storeError('read', directory, error);
    throw new HoldfastError(
      'HF_NOT_FOUND',
      `there is no directory ${directory}: name a state directory, or an entry of 'holdfast store list'`,
    );
  }
}

/** The stored commit index lags, so the last acknowledged changes may lie beyond it. */
function stateOf(record: DurableRecord): ClusterState {
  return withAllEntries(openLog(record));
}

async function filledRecordIn(directory: string): Promise<DurableRecord> {
  const record = await readStore(directory);
  if (record !== null && lastIndex(record) > 0 && !isBlank(record)) return record;
  throw new HoldfastError(
    'HF_NOT_FOUND',
    `the store in ${directory} is empty: see 'holdfast store list', or use another node`,
  );
}

/** Reads a store, a history entry or an archive. @throws HF_NOT_FOUND, HF_FORBIDDEN, HF_STORE */
export async function storedState(directory: string): Promise<ClusterState> {
  return (await namesIn(directory)).includes(stateFile)
    ? readShelved(directory)
    : stateOf(await filledRecordIn(directory));
}

/** @throws HF_ARGUMENT */
export function pathOfStored(stateDir: string, name: string): string {
  if (name === 'store') return stateDir;
  if (/^((archive|history)\/\d+|unusable(-\d+)?)$/.test(name)) return join(stateDir, name);
  throw new HoldfastError('HF_ARGUMENT', `"${name}" is not a name such as history/7: see 'holdfast store list'`);
}

/** @throws HF_NOT_FOUND, HF_FORBIDDEN, HF_STORE */
export async function listStored(stateDir: string): Promise<StoredConfiguration[]> {
  const all: StoredConfiguration[] = [];
  const unusable = (await namesIn(stateDir)).filter((name) => /^unusable(-\d+)?$/.test(name)).sort();
  for (const name of ['store', ...unusable]) {
    const path = pathOfStored(stateDir, name);
    const atMs = await stat(join(path, 'log')).then(
      ({ mtimeMs }) => Math.floor(mtimeMs),
      () => null,
    );
    const found = await readStore(path).then(
      (record) => summaryOf(stateOf(record ?? blankRecord(false))),
      ({ message }: Error) => ({ problem: message }),
    );
    all.push({ name, kind: name === 'store' ? 'store' : 'unusable', ...unknown, atMs, ...found });
  }
  for (const kind of ['archive', 'history'] as const) {
    for (const { name, note } of (await new Shelf(stateDir, kind).list()).reverse()) {
      const { atMs, clusterId, resources } = note ?? unknown;
      const { reason = null, loss = null } = note?.archived ?? {};
      const problem = note === null ? 'its note cannot be read' : null;
      all.push({ name, kind, atMs, clusterId, resources, reason, lostChanges: loss?.count ?? null, problem });
    }
  }
  return all;
}

/** Archives the store as another cluster's, and leaves that of a new host. No agent may be running. */
export async function setAsideStopped(stateDir: string): Promise<string> {
  await namesIn(stateDir);
  const record = await filledRecordIn(stateDir);
  const store = new FileStore(stateDir);
  const name = await store.archive({ reason: 'foreign', record, state: stateOf(record), successor: null });
  await store.save(blankRecord(false));
  return name;
}
