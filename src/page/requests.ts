/** Turns a mutation into the request for the agent's socket. */

import type { Mutation } from '../control/changes/table.js';

export function requestOf({ path, name, body }: Mutation): { readonly path: string; readonly change: unknown } {
  return { path: path.replace(/\{\w+\}/, encodeURIComponent(name)), change: body };
}
