/**
 * Retries a resource in `error` immediately. The log has no command for that, so the resource is disabled, which clears
 * the error, and then gets its requested state back.
 */

import { HoldfastError } from '../core/errors.js';
import type { LocalNode } from '../core/node/local-node.js';
import { beingRemoved } from '../core/state/apply/resources.js';
import type { Command } from '../core/state/cluster-state.js';
import type { RequestedState } from '../core/state/settings.js';
import { type ChangeContext, fulfilled, type PlannedChange } from './changes/planned-change.js';
import { serviceNamed } from './known-names.js';

/** The manager clears the error within a second or two, unless the resource's node is unreachable. */
export const clearingMs = 10_000;

export function planRetry({ state }: Pick<ChangeContext, 'state'>, name: string): PlannedChange {
  const { sid, state: now, requested, removing } = serviceNamed(state, name);
  if (removing) throw new HoldfastError('HF_CONFLICT', beingRemoved(sid));
  const request = (wanted: RequestedState): Command => {
    return { type: 'resource-set', sid, changes: { requested: wanted }, unset: [] };
  };
  if (now !== 'error') return fulfilled(sid, request(requested));
  if (requested === 'disabled') {
    const text = `${sid} is disabled, so it is not retried: run 'holdfast enable ${sid}' to start it`;
    throw new HoldfastError('HF_CONFLICT', text);
  }
  if (state.disarm !== null) {
    throw new HoldfastError(
      'HF_CONFLICT',
      `${sid} cannot be retried while the cluster is disarmed: run 'holdfast arm' first`,
    );
  }
  const then = request(requested === 'stopped' ? 'stopped' : 'started');
  return { command: request('disabled'), then, subject: sid, warnings: [], comigrated: [] };
}

interface Requester {
  readonly node: LocalNode;
  request(command: Command, user: string | null): Promise<number>;
  subscribe(listener: () => void): () => void;
}

/**
 * Performs the second step of a retry, once the first is committed.
 * @throws HF_OUTCOME_UNKNOWN if the resource may have stayed disabled; HF_CONFLICT if it is still in error
 */
export async function finishRetry(
  agent: Requester,
  sid: string,
  then: Command,
  user: string | null,
  limitMs = clearingMs,
): Promise<number> {
  const isCleared = await untilCleared(agent, sid, limitMs);
  const index = await agent.request(then, user).catch((error: Error) => {
    const text = `${sid} is now disabled, and may stay disabled, because it could not be re-enabled (${error.message})`;
    throw new HoldfastError('HF_OUTCOME_UNKNOWN', `${text}: run 'holdfast enable ${sid}'`, { cause: error });
  });
  if (isCleared) return index;
  const { services, nodes } = agent.node.log.committed;
  const name = nodes[services[sid]?.nodeId ?? 0]?.name ?? 'its node';
  const text = `${sid} is still in error, because ${name} has not stopped what may be left of it: check ${name}`;
  throw new HoldfastError('HF_CONFLICT', text);
}

/** Resolves with false if the resource is still in error after that time. */
function untilCleared(agent: Requester, sid: string, limitMs: number): Promise<boolean> {
  const isCleared = (): boolean => agent.node.log.committed.services[sid]?.state !== 'error';
  if (isCleared()) return Promise.resolve(true);
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      unsubscribe();
      resolve(isCleared());
    };
    const timer = setTimeout(end, limitMs);
    const unsubscribe = agent.subscribe(() => {
      if (isCleared()) end();
    });
  });
}
