/**
 * Determines when a killed VM can no longer have writes in flight.
 *
 * Writes that QEMU has submitted to the kernel outlive it. On a storage path that was down at the time, a write was
 * seen to reach the disk 24 s after the kill, overwriting the data of a successor. After 120 s of silence, the kernel
 * has given up. If the disks answer after the kill, nothing is left in flight.
 */

import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { DriverOutcome } from '../../../ports/resource-driver.js';
import { stopped } from '../outcomes.js';
import type { DiskReads } from './disk-reads.js';

export const lastWritesMs = 120_000;

export class LastWrites {
  readonly #directory: string | null;
  readonly #reads: DiskReads;
  readonly #now: () => number;

  /**
   * @param directory for records that the next agent of this boot reads; on an in-memory file system. Null: none are
   * written
   * @param now milliseconds since boot
   */
  constructor(directory: string | null, reads: DiskReads, now = sinceBootMs) {
    this.#directory = directory;
    this.#reads = reads;
    this.#now = now;
  }

  /** Records that a VM is about to be killed. If the record cannot be written, only this agent knows. */
  async expect(uuid: string): Promise<void> {
    if ((await this.#noted(uuid)) === null) await this.#note(uuid, Number.NaN);
  }

  /** True if the VM was killed, and its last writes may still be in flight. */
  async areExpected(uuid: string): Promise<boolean> {
    return (await this.#noted(uuid)) !== null;
  }

  /**
   * Checks a VM that was killed and is now off.
   * @param files its disks; null for one that has no file and cannot be probed
   */
  async check(uuid: string, files: readonly (string | null)[], detail: string): Promise<DriverOutcome> {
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

  /** Call this when nothing is left of an earlier run. Otherwise the next kill would be dated from that run. */
  async forget(uuid: string): Promise<void> {
    this.#ended.delete(uuid);
    if (this.#directory !== null) await rm(join(this.#directory, noteOf(uuid)), { force: true }).catch(() => undefined);
  }

  // ---- notes ----

  /** When each VM was seen to be off, in milliseconds since boot; NaN until then. */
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
      // The in-memory file system may be full. The next agent then just sees a VM that is off.
    }
  }
}

function noteOf(uuid: string): string {
  return `killed-${uuid}`;
}

function sinceBootMs(): number {
  return Number(process.hrtime.bigint() / 1_000_000n);
}
