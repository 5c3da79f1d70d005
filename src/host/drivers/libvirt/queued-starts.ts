/**
 * Tracks the starts that libvirt has not answered. While a start waits for a worker or for another job on the VM,
 * libvirt reports the VM as off, and it carries out the start even if the agent has exited since. So until then,
 * "off" does not prove that the VM may start on another node.
 */

import { sinceBootMs, TimeNotes } from '../time-notes.js';

export class QueuedStarts {
  readonly #requested: TimeNotes;
  readonly #waitMs: number;
  readonly #now: () => number;

  /**
   * @param waitMs how long a start may be queued
   * @param now milliseconds since boot
   */
  constructor(directory: string | null, waitMs: number, now = sinceBootMs) {
    this.#requested = new TimeNotes(directory, 'starting');
    this.#waitMs = waitMs;
    this.#now = now;
  }

  /** Must be called before the start is requested, and again if the call ends without an answer. */
  add(uuid: string): Promise<void> {
    return this.#requested.set(uuid, this.#now());
  }

  /** Call this when libvirt has answered the start, or is seen to have begun it. */
  async remove(uuid: string): Promise<void> {
    if (await this.has(uuid)) await this.#requested.delete(uuid);
  }

  async has(uuid: string): Promise<boolean> {
    const requestedMs = await this.#requested.get(uuid);
    return requestedMs !== null && this.#now() - requestedMs < this.#waitMs;
  }
}
