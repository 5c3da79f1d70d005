import { setTimeout as sleep } from 'node:timers/promises';
import { sentenceOn } from '../../core/explain/blocked.js';
import { durationText } from '../../core/text.js';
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
    for (const { key, text } of await delaysOf(new AgentClient(socket)).catch(() => [])) {
      if (!printed.has(key) && !done.signal.aborted) warn(text);
      printed.add(key);
    }
  }
  return shutdown;
}

/** A key stays the same while the countdown in its text runs. */
async function delaysOf(client: AgentClient): Promise<{ readonly key: string; readonly text: string }[]> {
  const { warnings, nodes, services, local } = await client.get('/v1/status');
  const own = nodes.find(({ name }) => name === local.name);
  const migrating = services.filter(({ state, node }) => state === 'migrate' && node === local.name);
  const resources = migrating.length === 0 ? [] : (await client.get('/v1/resources')).resources;
  return [
    ...warnings.flatMap(({ about, text }) => (about === 'quorum' ? { key: text, text } : [])),
    ...(own?.staying ?? []).map((each) => ({
      key: each.sid + each.restart,
      text: sentenceOn(each, local.name ?? '').text,
    })),
    ...resources.flatMap(({ sid, timeoutMigrateS }) => {
      const text = `${sid} is still migrating: it is restarted on another node if that takes longer than ${durationText(timeoutMigrateS * 1_000)}`;
      return migrating.some((each) => each.sid === sid) ? { key: text, text } : [];
    }),
  ];
}

/**
 * Prints which resources stay down until this node is back. An agent that cannot answer must not hold up the shutdown.
 */
export async function reportWhatStops({ socket }: Pick<CommonOptions, 'socket'>, kind: string): Promise<void> {
  const answer = new AgentClient(socket).act('/v1/node/shutdown/preview', { kind }, usualMs);
  const { staying = [] } = await answer.catch(() => ({ staying: [] }));
  for (const { sid, reason } of staying) warn(`${sid} stays down until this node is back, because ${reason}`);
}
