/** Shared by the commands that request a change and then wait for its effect. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { ChangeAnswer } from '../../api/answers.js';
import { type ErrorCode, HoldfastError } from '../../core/errors.js';
import type { AgentClient, Change } from './agent-client.js';
import type { ChangeOptions } from './changes.js';

export interface WaitOptions extends ChangeOptions {
  readonly waitMs: number;
  /** The polling interval. */
  readonly lookMs?: number;
}

/** An agent restart takes less than this. */
const silenceMs = 30_000;
const transient: readonly ErrorCode[] = ['HF_NO_QUORUM', 'HF_OUTCOME_UNKNOWN'];

/**
 * Retries a change that was refused for lack of a leader, or whose leader was lost. After the loss of a node, there soon is
 * one again. The change must be harmless to repeat.
 */
export async function commit(client: AgentClient, { path, body }: Change, timeoutMs: number): Promise<ChangeAnswer> {
  for (const startMs = performance.now(); ; await sleep(500)) {
    const leftMs = timeoutMs - (performance.now() - startMs);
    try {
      return await client.change(path, body, Math.max(1_000, leftMs));
    } catch (error) {
      if (leftMs <= 0 || !(error instanceof HoldfastError) || !transient.includes(error.code)) throw error;
    }
  }
}

/** Polls the agent until `isOver` accepts an answer, the timeout expires or the user interrupts. */
export async function polled<Answer>(
  { waitMs, lookMs = 1_000 }: Pick<WaitOptions, 'waitMs' | 'lookMs'>,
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
      await sleep(lookMs, undefined, { signal }).catch(() => undefined);
    }
  } finally {
    process.off('SIGINT', interrupt).off('SIGTERM', interrupt);
  }
}
