/**
 * Determines when a killed VM can no longer have writes in flight.
 *
 * Writes that QEMU has submitted to the kernel outlive it. On a storage path that was down at the time, a write was
 * seen to reach the disk 24 s after the kill, overwriting the data of a successor. After 120 s of silence, the kernel
 * has given up. If the disks answer after the kill, nothing is left in flight.
 */

import type { DriverOutcome } from '../../ports/resource-driver.js';
import { stopped } from './outcomes.js';
import { sinceBootMs, TimeNotes } from './time-notes.js';

export const lastWritesMs = 120_000;

export class LastWrites {
  /** When each killed VM was seen to be off, in milliseconds since boot; NaN until then. */
  readonly #ended: TimeNotes;
  readonly #now: () => number;

  /**
   * @param directory for records that the next agent of this boot reads; on an in-memory file system. Null: none are
   * written
   * @param now milliseconds since boot
   */
  constructor(directory: string | null, now = sinceBootMs) {
    this.#ended = new TimeNotes(directory, 'killed');
    this.#now = now;
  }

  /** Records that a VM is about to be killed. If the record cannot be written, only this agent knows. */
  async expect(uuid: string): Promise<void> {
    if ((await this.#ended.get(uuid)) === null) await this.#ended.set(uuid, Number.NaN);
  }

  /** True if the VM was killed, and its last writes may still be in flight. */
  async areExpected(uuid: string): Promise<boolean> {
    return (await this.#ended.get(uuid)) !== null;
  }

  /**
   * Checks a VM that was killed and is now off.
   * @param silentDisks probes its disks, and names those that do not work
   */
  async check(uuid: string, silentDisks: () => Promise<readonly string[]>, detail: string): Promise<DriverOutcome> {
    const noted = await this.#ended.get(uuid);
    const endedMs = noted === null || Number.isNaN(noted) ? this.#now() : noted;
    if (endedMs !== noted) await this.#ended.set(uuid, endedMs);
    const silent = this.#now() < endedMs + lastWritesMs ? await silentDisks() : [];
    const waitMs = Math.ceil(endedMs + lastWritesMs - this.#now());
    if (waitMs > 0 && silent.length > 0) {
      return { outcome: 'killed', waitMs, detail: `${detail}, and these disks do not answer: ${silent.join(', ')}` };
    }
    await this.forget(uuid);
    return stopped(detail);
  }

  /** Call this when nothing is left of an earlier run. Otherwise the next kill would be dated from that run. */
  async forget(uuid: string): Promise<void> {
    await this.#ended.delete(uuid);
  }
}
