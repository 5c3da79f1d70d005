/**
 * Computes the digests of backing files in the background, one at a time. A file is read once, and again when it has changed.
 * The digests are stored, so that a node which has just booted can take a VM at once.
 */

import { readFile } from 'node:fs/promises';
import * as z from 'zod';
import type { FileContent } from '../../core/state/disk-locations.js';
import { writeDurably } from '../os/files.js';
import { within } from '../os/within.js';
import { parseStored, withFormat } from '../store/stored-format.js';
import { type Inspections, lastLineOf } from './inspections.js';

/** Not the time of the last change of the inode: libvirt changes the owner of the file at each start and stop. */
const stampFormat = '%i %s %.9Y %.9W';
/** Prints the digest, and then the stamp again, which shows whether the file was written meanwhile. */
const script = `ionice -c 2 -n 7 nice sha256sum <"$1" && stat --dereference --format="$0" -- "$1"`;
/** A terabyte on a slow disk. */
const readMs = 6 * 3_600_000;
/** A small file is done by then, and needs no second check. */
const waitMs = 1_000;
const maxKept = 1_024;

const storedSchema = z.object({
  files: z.array(z.tuple([z.string(), z.object({ stamp: z.string(), digest: z.string() })])),
});
type Known = z.infer<typeof storedSchema>['files'][number][1];

export class FileDigests {
  readonly #inspections: Inspections;
  readonly #file: string | null;
  #known: Promise<Map<string, Known>> | undefined;
  /** By path. A failed read stays here until it has been reported once. */
  readonly #reads = new Map<string, Promise<Error | null>>();
  #queue: Promise<unknown> = Promise.resolve();

  /** @param file where the digests are stored; null if only this agent keeps them */
  constructor(inspections: Inspections, file: string | null) {
    this.#inspections = inspections;
    this.#file = file;
  }

  /** Resolves when the reads so far have ended, and their digests are stored. */
  get stored(): Promise<unknown> {
    return this.#queue;
  }

  /** Rejects if the file cannot be read. */
  async contentOf(path: string): Promise<FileContent> {
    const end = await this.#inspections.run(
      'check:stamp',
      ['stat', '--dereference', `--format=${stampFormat}`, '--'],
      [path],
    );
    if (end.status !== 0) throw new Error(lastLineOf(end));
    const stamp = end.stdout.trim();
    this.#known ??= this.#load();
    const known = await this.#known;
    const digestNow = (): string => (known.get(path)?.stamp === stamp ? (known.get(path)?.digest ?? '') : '');
    if (digestNow() === '') await this.#awaitRead(path, stamp, known);
    return { digest: digestNow(), inode: stamp.split(' ', 1)[0] ?? '' };
  }

  async #awaitRead(path: string, stamp: string, known: Map<string, Known>): Promise<void> {
    const read = this.#reads.get(path) ?? this.#queue.then(() => this.#read(path, stamp, known));
    if (!this.#reads.has(path)) this.#queue = read;
    this.#reads.set(path, read);
    const failure = await within(waitMs, read);
    if (!failure) return;
    this.#reads.delete(path);
    throw failure;
  }

  /** Never rejects. */
  async #read(path: string, stamp: string, known: Map<string, Known>): Promise<Error | null> {
    const program = ['sh', '-c', script, stampFormat];
    const end = await this.#inspections.run('check:digest', program, [path], readMs).catch((error: Error) => error);
    if (end instanceof Error) return end;
    if (end.status !== 0) return new Error(`the backing file ${path} cannot be read: ${lastLineOf(end)}`);
    const [sum = '', stampAfter] = end.stdout.split('\n');
    known.delete(path);
    if (stampAfter === stamp) known.set(path, { stamp, digest: sum.split(' ', 1)[0] ?? '' });
    this.#reads.delete(path);
    const text = JSON.stringify(withFormat({ files: [...known].slice(-maxKept) }));
    // Without it, the next agent only has to read the files again.
    if (this.#file !== null) await writeDurably(this.#file, () => text).catch(() => undefined);
    return null;
  }

  async #load(): Promise<Map<string, Known>> {
    if (this.#file === null) return new Map();
    try {
      return new Map(storedSchema.parse(parseStored(this.#file, await readFile(this.#file, 'utf8'))).files);
    } catch {
      return new Map();
    }
  }
}
