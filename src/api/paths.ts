/**
 * Matches request paths against the patterns of the route table, and extracts the names in them. Every command loads
 * this file, so it must not load zod.
 */

import type { NameKind } from '../control/fields.js';

const pathVariable = /^\{(sid|group|rule|node|agent|device)\}$/;

export interface NameInPath {
  readonly kind: NameKind;
  readonly encoded: string;
}

/** Returns the name that `path` has in the place of the braces, or null if it does not match the pattern. */
export function matchPath(pattern: string, path: string): { readonly name: NameInPath | null } | null {
  const wanted = pattern.split('/');
  const given = path.split('/');
  const fits =
    wanted.length === given.length && wanted.every((part, at) => pathVariable.test(part) || part === given[at]);
  if (!fits) return null;
  const at = wanted.findIndex((part) => pathVariable.test(part));
  const kind = pathVariable.exec(wanted[at] ?? '')?.[1] as NameKind | undefined;
  return { name: kind === undefined ? null : { kind, encoded: given[at] ?? '' } };
}
