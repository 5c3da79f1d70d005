/**
 * Decides how long a start waits for the lock on a disk. A start is requested only when the VM's last node cannot run it
 * any more, but a file server does not know that. A lock that outlasts the wait belongs to a live host, so the start
 * goes ahead, and QEMU refuses it.
 */

import { durationText } from '../../../../core/text.js';
import type { Volume } from '../../../storage/volume.js';

export interface LockWait {
  /** The time until the next attempt. */
  readonly waitMs: number;
  readonly detail: string;
}

/** A server looks for expired clients only from time to time, so the wait is two leases and this margin. */
const marginMs = 30_000;
const retryMs = 1_000;
/** Added for each waiting VM, so that their attempts leave workers for other starts. */
const retryPerVmMs = 250;
/** A start that has not been tried again for this long was cancelled. */
const abandonedMs = 60_000;

export class LockWaits {
  readonly #nowMs: () => number;
  /** By the UUID of the VM. */
  readonly #waits = new Map<string, { readonly sinceMs: number; readonly dueMs: number }>();

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** Returns null if the start is to go ahead. */
  next(uuid: string, locked: Pick<Volume, 'label' | 'lockMs'> | undefined): LockWait | null {
    const nowMs = this.#nowMs();
    for (const [id, { dueMs }] of this.#waits) if (nowMs - dueMs > abandonedMs) this.#waits.delete(id);
    const { sinceMs = nowMs } = this.#waits.get(uuid) ?? {};
    this.#waits.delete(uuid);
    if (locked === undefined) return null;
    const waitMs = retryMs + retryPerVmMs * this.#waits.size;
    this.#waits.set(uuid, { sinceMs, dueMs: nowMs + waitMs });
    if (nowMs - sinceMs >= 2 * locked.lockMs + marginMs) return null;
    const lasts = durationText(locked.lockMs);
    return {
      waitMs,
      detail: `its disk ${locked.label} is still locked or busy; the file server can keep the lock of a failed node for ${lasts}`,
    };
  }
}
