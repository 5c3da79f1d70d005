/** Removes a resource from Holdfast and leaves it running. */

import { HoldfastError } from '../../core/errors.js';
import { type AgentClient, type Change, resourcePath } from '../kit/agent-client.js';
import { polled } from '../kit/polling.js';
import { commitStep } from '../kit/waiting.js';

const pollMs = 200;

/**
 * A resource is stopped before it is removed, unless it is unmanaged. So this sets it to `ignored`, waits until that
 * has taken effect, and then removes it.
 */
export function removalOfRunning(sid: string, purge: boolean): Change {
  const ignore = { path: resourcePath(sid), body: { state: 'ignored' } };
  const path = resourcePath(sid, 'remove');
  return {
    ...ignore,
    done: (name) => `removed ${name}, without stopping it`,
    make: async (client, timeoutMs) => {
      // Refuses now what would be refused later, when the resource is no longer managed.
      await client.preview(path, { purge }, timeoutMs);
      await client.change(ignore.path, ignore.body, timeoutMs);
      await untilIgnored(client, sid, timeoutMs);
      return commitStep(client, { path, body: { purge } }, timeoutMs);
    },
  };
}

async function untilIgnored(client: AgentClient, sid: string, timeoutMs: number): Promise<void> {
  const read = async () => (await client.get('/v1/resources/{sid}/explanation', { name: sid })).state;
  const { last } = await polled({ waitMs: timeoutMs, lookMs: pollMs }, read, async (state) => state === 'ignored');
  if (last === 'ignored') return;
  const text = `${sid} has not been removed yet, because it is still in the state ${last}: repeat the command once it has left that state`;
  throw new HoldfastError('HF_BUSY', text);
}
