/** The records of sign-offs, one file each in `stateDir/sign-off`. A test is on disk before it may reset the host. */

import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { HoldfastError } from '../../core/errors.js';
import { makeDirectory, storeError, writeDurably } from '../../host/os/files.js';
import { nullUnlessNewer, parseStored, withFormat } from '../../host/store/stored-format.js';

export const stages = ['reset', 'load', 'crash'] as const;
export type Stage = (typeof stages)[number];

const endSchema = z.object({
  result: z.enum(['passed', 'failed', 'cancelled']),
  reason: z.string(),
  endedAt: z.iso.datetime(),
  /** The timeout with which the agent arms the watchdog; null if it does not rely on it. */
  timeoutS: z.int().nullable(),
  /** The checks of `doctor` that need no cluster. */
  checks: z.array(
    z.object({
      check: z.string(),
      level: z.enum(['good', 'note', 'warning', 'problem']),
      text: z.string(),
      remedy: z.string().nullable(),
    }),
  ),
});

const recordSchema = z.object({
  /** Records are ordered by this, because the clock of a new server may be wrong. */
  number: z.int().positive(),
  startedAt: z.iso.datetime(),
  bootId: z.string(),
  host: z.string(),
  board: z.string(),
  serial: z.string().nullable(),
  firmware: z.string().nullable(),
  kernel: z.string(),
  version: z.string(),
  /** Null if the host has no hardware watchdog. */
  watchdog: z
    .object({
      device: z.string(),
      driver: z.string().nullable(),
      identity: z.string(),
      instance: z.exactOptional(z.int()),
    })
    .nullable(),
  loadS: z.int().positive(),
  crashes: z.boolean(),
  /** `run` is the id of a validation. It has no verdict if it was cut short. */
  attempts: z.array(z.object({ stage: z.enum(stages), run: z.string(), when: z.iso.datetime() })),
  end: endSchema.nullable(),
});

export type SignOff = Readonly<z.infer<typeof recordSchema>>;
export type End = Readonly<z.infer<typeof endSchema>>;

export class SignOffRecords {
  readonly #directory: string;

  constructor(stateDir: string) {
    this.#directory = join(stateDir, 'sign-off');
  }

  /** Returns the oldest first. @throws HF_STORE */
  async all(): Promise<SignOff[]> {
    const names = await readdir(this.#directory).catch((error: NodeJS.ErrnoException) =>
      error.code === 'ENOENT' ? [] : Promise.reject(storeError('read', this.#directory, error)),
    );
    const paths = names.filter((name) => /^\d+\.json$/.test(name)).map((name) => join(this.#directory, name));
    return (await Promise.all(paths.map(read))).sort((a, b) => a.number - b.number);
  }

  /** @throws HF_STORE */
  async write(record: SignOff): Promise<void> {
    const path = join(this.#directory, `${record.number}.json`);
    try {
      await makeDirectory(this.#directory);
      await writeDurably(path, () => `${JSON.stringify(withFormat(record), null, 2)}\n`);
    } catch (error) {
      throw storeError('write', path, error);
    }
  }
}

async function read(path: string): Promise<SignOff> {
  const record = await readFile(path, 'utf8')
    .then((text) => recordSchema.parse(parseStored(path, text)))
    .catch(nullUnlessNewer);
  if (record === null) throw new HoldfastError('HF_STORE', `${path} is damaged: remove it, and sign off again`);
  return record;
}
