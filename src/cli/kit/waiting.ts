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
