/** Resolves the names and patterns of a command to resources. */

import { noSuchStack, stackNamed } from '../../control/changes/stacks.js';
import { sidNamed } from '../../control/known-names.js';
import { HoldfastError } from '../../core/errors.js';
import { nearestName } from '../../core/names.js';
import type { ServiceStatus } from '../../status/report.js';

type Known = readonly Pick<ServiceStatus, 'sid' | 'stack'>[];

/** Replaces each `stack:NAME` with its parts, the lowest first. @throws HF_NOT_FOUND */
export function withStacks(names: readonly string[], services: Known): string[] {
  return names.flatMap((name) => {
    const meant = stackNamed(name);
    if (meant === null) return name;
    const parts = services.filter(({ stack }) => stack?.name === meant);
    if (parts.length === 0) throw noSuchStack(meant);
    return parts.sort((a, b) => (a.stack?.level ?? 0) - (b.stack?.level ?? 0)).map(({ sid }) => sid);
  });
}

export function isPattern(name: string): boolean {
  return /[*?]/.test(name);
}

/**
 * Returns the resources that the names match, in the order of `known`. In a pattern, `*` stands for any characters and
 * `?` for one. Without a colon, it is matched against the names without their types.
 * @throws HF_NOT_FOUND with the nearest name if a name or a pattern matches nothing; HF_ARGUMENT
 */
export function sidsNamed(names: readonly string[], known: readonly string[]): readonly string[] {
  const meant = new Set(
    names.flatMap((name) => (isPattern(name) ? sidsFitting(name, known) : [sidNamed(known, checked(name))])),
  );
  return known.filter((sid) => meant.has(sid));
}

function sidsFitting(typed: string, known: readonly string[]): readonly string[] {
  const pattern = checked(typed);
  const shown = (sid: string): string => (pattern.includes(':') ? sid : sid.slice(sid.indexOf(':') + 1));
  const fitting = known.filter((sid) => fits(pattern, shown(sid)));
  if (fitting.length > 0) return fitting;
  // The pattern's literal prefix is compared with prefixes of the same length.
  const [beginning = ''] = pattern.split(/[*?]/);
  const cut = (sid: string): string => shown(sid).slice(0, beginning.length);
  const near = nearestName(beginning, known.map(cut));
  const meant = known.find((sid) => near !== undefined && cut(sid) === near);
  const hint = meant === undefined ? "'holdfast status' lists all resources" : `did you mean ${meant}?`;
  throw new HoldfastError('HF_NOT_FOUND', `no resource matches "${pattern}": ${hint}`);
}

/** Its running time grows with the length of the text, however many stars the pattern has. */
function fits(pattern: string, text: string): boolean {
  const parts = pattern.split('*');
  const [first = ''] = parts;
  if (parts.length === 1) return text.length === first.length && findPart(first, text, 0) === 0;
  const last = parts.at(-1) ?? '';
  let from = first.length;
  if (findPart(first, text.slice(0, from), 0) !== 0) return false;
  for (const part of parts.slice(1, -1)) {
    const at = findPart(part, text, from);
    if (at < 0) return false;
    from = at + part.length;
  }
  const end = text.length - last.length;
  return end >= from && findPart(last, text.slice(end), 0) === 0;
}

/** Returns where a part without stars first matches the text, or -1. */
function findPart(part: string, text: string, from: number): number {
  for (let at = from; at + part.length <= text.length; at++) {
    if ([...part].every((character, i) => character === '?' || character === text[at + i])) return at;
  }
  return -1;
}

function checked(name: string): string {
  if (/^[A-Za-z0-9*?][A-Za-z0-9_.:*?-]{0,127}$/.test(name)) return name;
  const text = `"${name}" is not a resource name: write TYPE:NAME with letters, digits, "_", "." and "-", or a pattern such as 'ocf:app*'; 'holdfast status' lists the names`;
  throw new HoldfastError('HF_ARGUMENT', text);
}
