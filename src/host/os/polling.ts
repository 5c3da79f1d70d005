/** Polls with the same interval share one timer, because waking up costs an idle agent more than most polls do. */

interface Shared {
  readonly timer: NodeJS.Timeout;
  readonly polls: Set<() => void>;
}

const byInterval = new Map<number, Shared>();

/**
 * Calls `poll` at each interval, the first time after at most one. It does not keep the process alive.
 * @returns the function that ends it
 */
export function pollEvery(intervalMs: number, poll: () => void): () => void {
  const { timer, polls } = byInterval.get(intervalMs) ?? startTimer(intervalMs);
  polls.add(poll);
  return () => {
    if (!polls.delete(poll) || polls.size > 0) return;
    clearInterval(timer);
    byInterval.delete(intervalMs);
  };
}

function startTimer(intervalMs: number): Shared {
  const polls = new Set<() => void>();
  const runAll = (): void => {
    for (const poll of polls) poll();
  };
  const shared = { timer: setInterval(runAll, intervalMs).unref(), polls };
  byInterval.set(intervalMs, shared);
  return shared;
}
