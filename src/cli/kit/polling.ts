/** Polls the agent for the effect of a change. */

import { setTimeout as sleep } from 'node:timers/promises';

/** An agent restart takes less than this. */
const silenceMs = 30_000;

/** The pause between two polls. Against a simulated cluster, tests take it in virtual time. */
export const polling = {
  pause: (ms: number, signal: AbortSignal): Promise<void> => sleep(ms, undefined, { signal }).catch(() => undefined),
};

/** Polls the agent until `isOver` accepts an answer, the timeout expires or the user interrupts. */
export async function polled<Answer>(
  { waitMs, lookMs = 1_000 }: { readonly waitMs: number; readonly lookMs?: number | undefined },
  read: () => Promise<Answer>,
  isOver: (answer: Answer) => Promise<boolean>,
): Promise<{ readonly last: Answer; readonly isInterrupted: boolean }> {
  const interrupted = new AbortController();
  const { signal } = interrupted;
  const interrupt = (): void => interrupted.abort();
  process.once('SIGINT', interrupt).once('SIGTERM', interrupt);
  const startMs = performance.now();
  let heardMs = startMs;
  let last: Answer | null = null;
  try {
    for (;;) {
      const isLate = signal.aborted || performance.now() - startMs >= waitMs;
      if (isLate && last !== null) return { last, isInterrupted: signal.aborted };
      const answer = await read().catch((error: unknown) => {
        if (isLate || performance.now() - heardMs >= silenceMs) throw error;
        return null;
      });
      if (answer !== null) {
        heardMs = performance.now();
        last = answer;
        if (await isOver(answer)) return { last: answer, isInterrupted: false };
      }
      await polling.pause(lookMs, signal);
    }
  } finally {
    process.off('SIGINT', interrupt).off('SIGTERM', interrupt);
  }
}
