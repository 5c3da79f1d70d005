/** Matches request paths against the patterns of the route table, and extracts the names in them. */

import { type NameKind, pathNames } from '../control/fields.js';
import { quoted } from '../control/parse-body.js';
import { HoldfastError } from '../core/errors.js';

const pathVariable = /^\{(sid|group|rule|node|agent|device)\}$/;

interface NameInPath {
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

/** @throws HF_ARGUMENT */
export function decodeName({ kind, encoded }: NameInPath): string {
  try {
    return parseName(kind, decodeURIComponent(encoded));
  } catch (error) {
    if (error instanceof HoldfastError) throw error;
    throw new HoldfastError('HF_ARGUMENT', 'the path has a % that is not followed by two hexadecimal digits');
  }
}

function parseName(kind: NameKind, value: string): string {
  const { what, rule, schema } = pathNames[kind];
  if (schema.safeParse(value).success) return value;
  throw new HoldfastError('HF_ARGUMENT', `the name of the ${what} ${rule}, not ${quoted(value)}`);
}
