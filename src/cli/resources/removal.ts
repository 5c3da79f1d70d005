/** Removes a resource from Holdfast and lets it go on running. */

import { setTimeout as sleep } from 'node:timers/promises';
import { HoldfastError } from '../../core/errors.js';
import { type AgentClient, type Change, resourcePath } from '../kit/agent-client.js';

const lookMs = 200;

/**
 * A resource that is removed is stopped first, except if it is not managed. So this has the cluster ignore it, waits until
 * it does, and then removes it.
 */
export function removalOfRunning(sid: string, purge: boolean): Change {
  const ignore = { path: resourcePath(sid), body: { state: 'ignored' } };
  const path = resourcePath(sid, 'remove');
  return {
    ...ignore,
    done: (name) => `removed ${name}, which goes on as it is`,
    make: async (client, timeoutMs) => {
      // Refuses now what would be refused later, when the resource is no longer managed.
      await client.preview(path, { purge }, timeoutMs);
      await client.change(ignore.path, ignore.body, timeoutMs);
      await untilIgnored(client, sid, timeoutMs);
      return client.change(path, { purge }, timeoutMs);
    },
  };
}

async function untilIgnored(client: AgentClient, sid: string, timeoutMs: number): Promise<void> {
  const untilMs = performance.now() + timeoutMs;
  for (;;) {
    const { state } = await client.get('/v1/resources/{sid}/explanation', { name: sid });
    if (state === 'ignored') return;
    if (performance.now() > untilMs) {
      const text = `${sid} is not removed yet, because it is still in the state ${state}: repeat the command when that is over`;
      throw new HoldfastError('HF_BUSY', text);
    }
    await sleep(lookMs);
  }
}
