import { setTimeout as sleep } from 'node:timers/promises';
import { AgentClient, type CommonOptions } from '../kit/agent-client.js';
import { warn } from '../kit/output.js';

/** Most shutdowns are prepared within this time. */
const usualMs = 5_000;

/** Prints what a shutdown waits for: the other nodes still need this one, or a VM fails to migrate and is about to be stopped. */
export async function withDelayWarnings<Answer>(
  { socket }: Pick<CommonOptions, 'socket'>,
  shutdown: Promise<Answer>,
  pollMs: number = usualMs,
): Promise<Answer> {
  const done = new AbortController();
  const end = (): void => done.abort();
  shutdown.then(end, end);
  const printed = new Set<string>();
  while (await sleep(pollMs, true, { signal: done.signal }).catch(() => false)) {
    const report = await new AgentClient(socket).get('/v1/status').catch(() => null);
    const texts = (report?.warnings ?? []).flatMap(({ about, code, text }) =>
      about === 'quorum' || code === 'resource-blocked' ? text : [],
    );
    for (const text of texts) if (!printed.has(text) && !done.signal.aborted) warn(text);
    for (const text of texts) printed.add(text);
  }
  return shutdown;
}

/**
 * Prints which resources stay down until this node is back. An agent that cannot answer must not hold up the shutdown.
 */
export async function reportWhatStops({ socket }: Pick<CommonOptions, 'socket'>, kind: string): Promise<void> {
  const answer = new AgentClient(socket).act('/v1/node/shutdown/preview', { kind }, usualMs);
  const { staying = [] } = await answer.catch(() => ({ staying: [] }));
  for (const { sid, reason } of staying) warn(`${sid} stays down until this node is back, because ${reason}`);
}
