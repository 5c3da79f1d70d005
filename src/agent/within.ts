/** Limits a wait by the agent's clock, which may be simulated. */

import type { Clock } from '../ports/clock.js';

/** Resolves with null on timeout. The work is not cancelled. */
export function within<Result>(clock: Clock, limitMs: number, work: Promise<Result>): Promise<Result | null> {
  return new Promise((resolve, reject) => {
    const cancel = clock.after(limitMs, () => resolve(null));
    void work.then(resolve, reject).finally(cancel);
  });
}
