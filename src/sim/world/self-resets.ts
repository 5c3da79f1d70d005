/** The resets that a node's own agent requests: what its next boot remembers of them, and what the checker is told. */

import type { LocalNode, SelfReset } from '../../core/node/local-node.js';
import { recentResets, resetsToRemember } from '../../core/node/shutdown/earlier-resets.js';
import type { SimLoadMeter } from './load-meter.js';
import type { Reset } from './options.js';

export class SelfResets {
  /** Of the first request in this boot. */
  cause: Pick<Reset, 'forSid' | 'voluntary'> = { forSid: null };
  /** When an operator has killed each resource that has not run here since. */
  readonly cleanedMs = new Map<string, number>();
  /** In the world's time. */
  #earlier: readonly SelfReset[] = [];

  /** Returns the earlier resets by the clock of this boot. */
  remembered(bootMs: number, worldMs: number): SelfReset[] {
    return this.#earlier.map(({ sid, atMs }) => ({ sid, atMs: atMs - (worldMs - bootMs) }));
  }

  onRequest(node: LocalNode | undefined, loads: SimLoadMeter, bootMs: number, worldMs: number): void {
    const due = node?.cluster?.unstoppable.due ?? null;
    const resets = resetsToRemember(node === undefined ? [] : recentResets(node, bootMs), due);
    this.#earlier = resets.map(({ sid, atMs }) => ({ sid, atMs: atMs + (worldMs - bootMs) }));
    if (due === null) return;
    const voluntary = {
      cleanMs: worldMs - (this.cleanedMs.get(due.sid) ?? worldMs),
      guestsMs: loads.unmanagedGuests > 0 ? worldMs - loads.guestsSinceMs : 0,
    };
    const forSid = this.cause.forSid ?? due.sid;
    this.cause = { ...(node?.cluster?.unstoppable.isResetting && { voluntary }), ...this.cause, forSid };
  }
}
