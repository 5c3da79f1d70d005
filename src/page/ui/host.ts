/** What the page needs from the place where it is shown: Cockpit, `holdfast ui`, or the simulator. */

import type { Reads } from '../../api/answers.js';

/** The way to the agent's socket. */
export interface Connection {
  /** Resolves with the agent's answer. Rejects with a message for the user. */
  request(method: 'GET' | 'POST', path: string, body?: unknown): Promise<unknown>;
  /** False if the page is read-only, whoever uses it. */
  readonly allowsChanges: boolean;
  /** Tells a reader how to get the right to make changes. */
  readonly howToChange: string;
  /** Null if the other nodes have no page that is always there. */
  readonly links: NodeLinks | null;
  /** The pause between two polls. */
  readonly pollMs: number;
  /** Shows a time of the agent's wall clock. */
  readonly timeText: (wallMs: number) => string;
}

export interface NodeLinks {
  /** @param local the node that serves this page */
  pageOf(node: string, local: string | null): string;
  /** Returns the address of a VM's consoles and disks; null if there is none. */
  vmOf(name: string, node: string, local: string | null): string | null;
}

/** @param name replaces the braces in the path */
export function get<Path extends keyof Reads>(
  connection: Connection,
  path: Path,
  name = '',
  query = '',
): Promise<Reads[Path]> {
  const full = path.replace(/\{\w+\}/, encodeURIComponent(name)) + (query === '' ? '' : `?${query}`);
  return connection.request('GET', full) as Promise<Reads[Path]>;
}

/** Nothing was changed. After any other error, that is unknown. */
export class Refusal extends Error {
  readonly code: string;

  constructor(code: string, message: string) {
    super(message);
    this.code = code;
  }
}

/** Returns the error that the agent or the page's server has sent; null if the answer is none. */
export function errorIn(answer: unknown): Error | null {
  const { code = '', message } = (answer as { readonly error?: Readonly<Record<string, string>> } | null)?.error ?? {};
  if (message === undefined) return null;
  return code === 'HF_OUTCOME_UNKNOWN' ? new Error(message) : new Refusal(code, message);
}
