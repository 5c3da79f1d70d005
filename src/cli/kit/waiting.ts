/** Shared by the commands that request a change and then wait for its effect. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { ChangeAnswer } from '../../api/answers.js';
import { type ErrorCode, HoldfastError } from '../../core/errors.js';
import { AgentClient, type Change } from './agent-client.js';
import { type ChangeOptions, interruptibly } from './changes.js';

export interface WaitOptions extends ChangeOptions {
  readonly waitMs: number;
  /** The polling interval. */
  readonly lookMs?: number;
}

const transient: readonly ErrorCode[] = ['HF_NO_QUORUM', 'HF_OUTCOME_UNKNOWN'];

/** Makes a change that is harmless to repeat. */
export function commit(wanted: Change, { socket, timeoutMs }: ChangeOptions): Promise<ChangeAnswer> {
  const message = 'interrupted: the request may or may not have been committed; you can safely repeat the command';
  return interruptibly('the commit', message, retried(new AgentClient(socket), wanted, timeoutMs));
}

/** Makes one of a command's several changes. It outlasts a change of the leader, so that the work is not left half done. */
export function commitStep(client: AgentClient, step: Pick<Change, 'path' | 'body'>, timeoutMs: number) {
  return retried(client, step, timeoutMs, ['HF_NO_QUORUM']);
}

/** Returns a change that is made with `commitStep`. */
export function asStep(step: Change): Change {
  return { ...step, make: (client, timeoutMs) => commitStep(client, step, timeoutMs) };
}

/** Catches the refusal of a change that has been made already, so that a repeated command only waits. */
export function unlessMade(error: unknown): null {
  if (error instanceof HoldfastError && error.code === 'HF_EXISTS') return null;
  throw error;
}

/**
 * Retries a change that was refused for lack of a leader, or whose leader was lost. After the loss of a node, there soon is
 * one again.
 */
export async function retried(
  client: AgentClient,
  { path, body }: Pick<Change, 'path' | 'body'>,
  timeoutMs: number,
  codes = transient,
): Promise<ChangeAnswer> {
  for (const startMs = performance.now(); ; await sleep(500)) {
    const leftMs = timeoutMs - (performance.now() - startMs);
    try {
      return await client.change(path, body, Math.max(1_000, leftMs));
    } catch (error) {
      if (leftMs <= 0 || !(error instanceof HoldfastError) || !codes.includes(error.code)) throw error;
    }
  }
}
