/** The connection to the command that serves the page, `holdfast ui` or `holdfast simulate --ui`. */

import { localTimeText } from '../text/times.js';
import { type Connection, errorIn } from './host.js';

/** Longer than the server waits for the agent. */
const patienceMs = 140_000;

export interface Server {
  readonly kind: 'simulator' | 'live' | 'live read-only';
  /** Rejects with a message for the user. */
  ask(method: 'GET' | 'POST', path: string, body?: unknown): Promise<unknown>;
}

/** This tab keeps its key, so that it can be reloaded. */
const storedAs = 'holdfast-key';

/**
 * Resolves with null if the page was opened from disk or from an ordinary web server. Rejects if its link is no longer
 * valid.
 */
export async function connect(): Promise<Server | null> {
  const kind = document.documentElement.dataset.server as Server['kind'] | undefined;
  if (kind === undefined) return null;
  const tokenInLink = (): string | null => new URLSearchParams(location.hash.slice(1)).get('token');
  // A new link differs from this tab's address only in its hash, so the browser does not load the page again.
  addEventListener('hashchange', () => tokenInLink() !== null && location.reload());
  const token = tokenInLink();
  if (token !== null) {
    // The link must not stay in the browser's history.
    history.replaceState(null, '', '/');
    const answer = await call('POST', '/key', {}, { token });
    sessionStorage.setItem(storedAs, (answer as { readonly key: string }).key);
  }
  const authorization = `Bearer ${sessionStorage.getItem(storedAs) ?? ''}`;
  return { kind, ask: (method, path, body) => call(method, `/api${path}`, { authorization }, body) };
}

export function connectionOf({ kind, ask }: Server): Connection {
  const howToChange = "To make changes, start 'holdfast ui --allow-changes' as root.";
  return {
    request: ask,
    allowsChanges: kind === 'live',
    howToChange,
    links: null,
    pollMs: 1_000,
    timeText: localTimeText,
  };
}

async function call(
  method: string,
  path: string,
  headers: Readonly<Record<string, string>>,
  body: unknown,
): Promise<unknown> {
  const sent = body === undefined ? {} : { body: JSON.stringify(body) };
  const type = { 'content-type': 'application/json' };
  const signal = AbortSignal.timeout(patienceMs);
  const response = await fetch(path, { method, headers: { ...type, ...headers }, signal, ...sent }).catch(() => {
    throw new Error(
      signal.aborted
        ? 'The command that serves this page does not answer.'
        : 'The command that serves this page has exited, or its node is unreachable.',
    );
  });
  const answer: unknown = await response.json();
  if (response.ok) return answer;
  throw errorIn(answer) ?? new Error(`the request failed (${response.status})`);
}
