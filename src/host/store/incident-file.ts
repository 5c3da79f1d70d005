/**
 * The incidents that this node knows, in the file `incidents` of its state directory. Each line is followed by a line
 * with its checksum. The files of old releases have none.
 */

import { createHash } from 'node:crypto';
import { open, readFile, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { HoldfastError } from '../../core/errors.js';
import type { IncidentStore } from '../../ports/incident-store.js';
import { makeDirectory, storeError, writeDurably } from '../os/files.js';
import { refuseNewerFormat } from './stored-format.js';

/** The first line. Later formats have another one, and are read by their own code. */
const format = 'holdfast-incidents-1';

const sumPrefix = '# ';

function sumOf(line: string): string {
  return sumPrefix + createHash('sha256').update(line).digest('hex').slice(0, 8);
}

function textOf(lines: readonly string[]): string {
  return lines.map((line) => `${line}\n${sumOf(line)}\n`).join('');
}

export class IncidentFile implements IncidentStore {
  readonly #directory: string;
  readonly #path: string;
  /** An interrupted write has left a partial line. */
  #isTruncated = false;
  #exists = false;
  /** The format number of the file that was found; NaN if there was none. */
  #foundFormat = Number.NaN;

  constructor(directory: string) {
    this.#directory = directory;
    this.#path = join(directory, 'incidents');
  }

  async load(): Promise<readonly string[]> {
    let text: string;
    try {
      await makeDirectory(this.#directory);
      text = await readFile(this.#path, 'utf8');
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
      throw storeError('read', this.#path, error);
    }
    const [first, ...lines] = text.split('\n');
    this.#foundFormat = Number(/^holdfast-incidents-(\d+)$/.exec(first ?? '')?.[1]);
    refuseNewerFormat(this.#path, this.#foundFormat);
    if (first !== format) {
      const aside = `${this.#path}.old`;
      await rename(this.#path, aside).catch(() => undefined);
      throw new HoldfastError('HF_STORE', `${this.#path} is not in the format ${format}: it is kept as ${aside}`);
    }
    this.#exists = true;
    this.#isTruncated = lines.pop() !== '';
    // The other nodes have a good copy of a damaged line.
    return lines.filter((line, at) => {
      const next = lines[at + 1];
      return !line.startsWith(sumPrefix) && (next?.startsWith(sumPrefix) !== true || next === sumOf(line));
    });
  }

  async append(lines: readonly string[]): Promise<void> {
    if (!this.#exists) return this.replace(lines);
    try {
      const file = await open(this.#path, 'a');
      try {
        await file.writeFile(`${this.#isTruncated ? '\n' : ''}${textOf(lines)}`);
        await file.datasync();
      } finally {
        await file.close();
      }
      this.#isTruncated = false;
    } catch (error) {
      this.#isTruncated = true;
      throw storeError('write', this.#path, error);
    }
  }

  async replace(lines: readonly string[]): Promise<void> {
    refuseNewerFormat(this.#path, this.#foundFormat);
    try {
      await writeDurably(this.#path, () => `${format}\n${textOf(lines)}`);
    } catch (error) {
      throw storeError('write', this.#path, error);
    }
    this.#exists = true;
    this.#isTruncated = false;
  }
}
