/** What the page needs from the place where it is shown: Cockpit, `holdfast ui`, or a file. */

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
}

export interface NodeLinks {
  /** @param local the node that serves this page */
  pageOf(node: string, local: string | null): string;
  /** Returns the address of a VM's consoles and disks; null if there is none. */
  vmOf(name: string, node: string, local: string | null): string | null;
}

/** Keeps the selection in the address, so that it survives a reload and can be shared. */
export interface Address {
  read(): Readonly<Record<string, string | undefined>>;
  replace(values: Readonly<Record<string, string>>): void;
  onChange(listener: () => void): void;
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
export class Refusal extends Error {}

/** Returns the error that the agent or the page's server has sent; null if the answer is none. */
export function errorIn(answer: unknown): Error | null {
  const { code, message } = (answer as { readonly error?: Readonly<Record<string, string>> } | null)?.error ?? {};
  if (message === undefined) return null;
  return code === 'HF_OUTCOME_UNKNOWN' ? new Error(message) : new Refusal(message);
}

/** The link to a recording of the simulator is in the address too, and stays there. */
export const hashAddress: Address = {
  read: () => Object.fromEntries(new URLSearchParams(location.hash.slice(1))),
  replace: (values) => {
    const { run } = hashAddress.read();
    const hash = new URLSearchParams({ ...(run !== undefined && { run }), ...values }).toString();
    history.replaceState(null, '', hash === '' ? location.pathname : `#${hash}`);
  },
  onChange: (listener) => addEventListener('hashchange', listener),
};
