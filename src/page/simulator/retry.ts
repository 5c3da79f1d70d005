/** Retries a resource in error in the simulator, whose agents execute one command at a time. */

import type { Mutation } from '../../control/changes/table.js';
import { HoldfastError } from '../../core/errors.js';

const pollIntervalMs = 300;
/** The cluster clears an error immediately, unless it has to stop what is left of the resource. */
const patienceMs = 30_000;

/**
 * Disables the resource, waits until that has cleared the error, and enables it.
 * @param stateOf returns undefined if there is no such resource
 */
export async function retryInTwoSteps(
  sid: string,
  change: (mutation: Mutation) => Promise<unknown>,
  stateOf: () => string | undefined | Promise<string | undefined>,
): Promise<void> {
  const request = (state: 'disabled' | 'started') =>
    change({ path: '/v1/resources/{sid}', name: sid, body: { state, unset: [] } });
  await request('disabled');
  const endMs = performance.now() + patienceMs;
  while ((await stateOf()) === 'error') {
    if (performance.now() > endMs) {
      const message = `${sid} is still in error, and is now disabled: find out why it cannot be stopped, then start it`;
      throw new HoldfastError('HF_CONFLICT', message);
    }
    await new Promise((resolve) => setTimeout(resolve, pollIntervalMs));
  }
  await request('started');
}
