/** What restarts a crashed resource behind Holdfast's back, as systemd or Docker does. Only its counter shows that. */

import type { OperationResult, ResourceOperation } from '../../ports/resource-driver.js';

export class SimSupervisor {
  /** By `bootId/sid`, the restarts since the last operation. */
  readonly #unread = new Map<string, number>();
  /** By sid. */
  readonly lastCrashMs = new Map<string, number>();
  /** Called when a monitor has read restarts of a resource on its own node. */
  onRead: (nodeId: number, sid: string, count: number) => void = () => undefined;

  crash(bootId: string, { sid, count }: { readonly sid: string; readonly count: number }, nowMs: number): void {
    const key = `${bootId}/${sid}`;
    this.#unread.set(key, (this.#unread.get(key) ?? 0) + count);
    this.lastCrashMs.set(sid, nowMs);
  }

  /** Adds the restarts to the result of a monitor. Any other operation resets the counter. */
  read(
    { nodeId, bootId }: { readonly nodeId: number; readonly bootId: string },
    sid: string,
    operation: ResourceOperation,
    result: OperationResult,
  ): OperationResult {
    const key = `${bootId}/${sid}`;
    const count = this.#unread.get(key) ?? 0;
    this.#unread.delete(key);
    if (count === 0 || operation !== 'monitor' || result.outcome !== 'running') return result;
    this.onRead(nodeId, sid, count);
    return { ...result, restarts: { count, supervisor: 'its supervisor', cause: 'simulated: it has crashed' } };
  }
}
