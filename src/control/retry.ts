/**
 * Retries a resource in `error` immediately. The log has no command for that, so the resource is disabled, which clears
 * the error, and then gets its requested state back, unless someone has requested another one meanwhile.
 */

import { HoldfastError } from '../core/errors.js';
import { beingRemoved } from '../core/state/apply/resources.js';
import { keys } from '../core/state/basis.js';
import type { Command } from '../core/state/cluster-state.js';
import { checksPlans } from '../core/state/needed-version.js';
import type { RequestedState } from '../core/state/settings.js';
import { type Submitter, untilCurrent } from './changes/attempts.js';
import { untilTrue } from './changes/in-flight.js';
import { type ChangeContext, fulfilled, type PlannedChange } from './changes/planned-change.js';
import { serviceNamed } from './known-names.js';

/** The manager clears the error within a second or two, unless the resource's node is unreachable. */
export const clearingMs = 10_000;

export function planRetry({ state }: Pick<ChangeContext, 'state'>, name: string): PlannedChange {
  const { sid, state: now, removing, retriedAs, requested: present } = serviceNamed(state, name);
  const requested = retriedAs ?? present;
  if (removing) throw new HoldfastError('HF_CONFLICT', beingRemoved(sid));
  const request = (wanted: RequestedState): Command & { type: 'resource-set' } => {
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
  const wanted = requested === 'stopped' ? 'stopped' : 'started';
  const command: Command = { ...request('disabled'), ...(checksPlans(state) && { retriedAs: wanted }) };
  const then = request(wanted);
  return { command, then, subject: sid, warnings: [], comigrated: [] };
}

/**
 * Performs the second step of a retry, once the first is committed.
 * @throws HF_OUTCOME_UNKNOWN if the resource may have stayed disabled; HF_CONFLICT if it is still in error
 */
export async function finishRetry(
  agent: Submitter,
  { subject: sid, command }: Pick<PlannedChange, 'subject' | 'command'>,
  then: Command,
  user: string | null,
  limitMs = clearingMs,
): Promise<number> {
  const resource = () => agent.node.log.committed.services[sid];
  const isCleared = await untilTrue(agent, () => resource()?.state !== 'error', limitMs);
  const index = await untilCurrent(agent, undefined, async (begin) => {
    const isOvertaken = 'retriedAs' in command && (resource()?.retriedAs === undefined || resource()?.removing);
    return isOvertaken ? agent.node.log.record.commitIndex : begin().submit(then, [keys.resource(sid)], user);
  }).catch((error: Error) => {
    const text = `${sid} is now disabled, and may stay disabled, because it could not be re-enabled (${error.message})`;
    throw new HoldfastError('HF_OUTCOME_UNKNOWN', `${text}: run 'holdfast enable ${sid}'`, { cause: error });
  });
  if (isCleared) return index;
  const { services, nodes } = agent.node.log.committed;
  const name = nodes[services[sid]?.nodeId ?? 0]?.name ?? 'its node';
  const text = `${sid} is still in error, because ${name} has not stopped what may be left of it: check ${name}`;
  throw new HoldfastError('HF_CONFLICT', text);
}
