/**
 * Tells when a machine that was killed has written to its disks for the last time.
 *
 * What QEMU has handed to the kernel goes on without it. On a path that was broken at that time, a write was seen to reach
 * the disk 24 s after the kill, over the data of a successor. After 120 s of silence, the kernel has given up. If the disks
 * answer after the kill, nothing is left.
 */

import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { DriverOutcome } from '../../../../ports/resource-driver.js';
import { stopped } from '../../outcomes.js';
import type { DiskReads } from './disk-reads.js';

export const lastWritesMs = 120_000;

export class LastWrites {
  readonly #directory: string | null;
  readonly #reads: DiskReads;
  readonly #now: () => number;

  /**
   * @param directory for notes that the next agent of this boot reads; on a file system in memory. Null: there are none
   * @param now milliseconds since the boot
   */
  constructor(directory: string | null, reads: DiskReads, now = sinceBootMs) {
    this.#directory = directory;
    this.#reads = reads;
    this.#now = now;
  }

  /** Notes that a machine is about to be killed. If that cannot be noted, only this agent knows it. */
  async expect(uuid: string): Promise<void> {
    if ((await this.#noted(uuid)) === null) await this.#note(uuid, Number.NaN);
  }

  /** True if the machine was killed, and its last writes may be under way. */
  async areExpected(uuid: string): Promise<boolean> {
    return (await this.#noted(uuid)) !== null;
  }

  /**
   * Judges a machine that was killed, and is off.
   * @param files its disks; null stands for one that has no file, and cannot be asked
   */
  async judge(uuid: string, files: readonly (string | null)[], detail: string): Promise<DriverOutcome> {
    const noted = await this.#noted(uuid);
    const endedMs = noted === null || Number.isNaN(noted) ? this.#now() : noted;
    if (endedMs !== noted) await this.#note(uuid, endedMs);
    const answers = await Promise.all(files.map((file) => file !== null && this.#reads.works(file)));
    const waitMs = Math.ceil(endedMs + lastWritesMs - this.#now());
    if (waitMs > 0 && answers.includes(false)) {
      const silent = files.filter((_, index) => answers[index] === false).map((file) => file ?? 'one without a file');
      return { outcome: 'killed', waitMs, detail: `${detail}, and these disks do not answer: ${silent.join(', ')}` };
    }
    await this.forget(uuid);
    return stopped(detail);
  }

  /** To be called when nothing of an earlier run is left. Otherwise, the next kill would seem to be that long ago. */
  async forget(uuid: string): Promise<void> {
    this.#ended.delete(uuid);
    if (this.#directory !== null) await rm(join(this.#directory, noteOf(uuid)), { force: true }).catch(() => undefined);
  }

  // ---- notes ----

  /** Milliseconds since the boot at which each machine was seen to be off; NaN before that. */
  readonly #ended = new Map<string, number>();

  async #noted(uuid: string): Promise<number | null> {
    const known = this.#ended.get(uuid);
    if (known !== undefined || this.#directory === null) return known ?? null;
    const text = await readFile(join(this.#directory, noteOf(uuid)), 'latin1').catch(() => null);
    return text === null ? null : Number.parseInt(text, 10);
  }

  async #note(uuid: string, endedMs: number): Promise<void> {
    this.#ended.set(uuid, endedMs);
    if (this.#directory === null) return;
    try {
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      await writeFile(join(this.#directory, noteOf(uuid)), String(endedMs), { mode: 0o600 });
    } catch {
      // The file system in memory may be full. The next agent then finds only a machine that is off.
    }
  }
}

function noteOf(uuid: string): string {
  return `killed-${uuid}`;
}

function sinceBootMs(): number {
  return Number(process.hrtime.bigint() / 1_000_000n);
}
