/** Describes the effect of a change, before the user makes it. */

import type { Mutation } from '../../control/changes/table.js';
import type { Place, Preview } from '../../core/explain/preview.js';
import { list, plural } from '../../core/text.js';

/** A change that interrupts and removes nothing needs no confirmation. */
export function isHarmless({ path }: Mutation, preview: Preview): boolean {
  const { refused, moves, unplaced, staying, warnings, before, after } = preview;
  if (refused !== null || warnings.length > 0 || staying.length > 0 || path.endsWith('/remove')) return false;
  // An option may have no effect until the next failure.
  if (path === '/v1/options') return false;
  // A resource that already had no node is not a consequence of the change.
  if (unplaced.some(({ sid }) => Object.hasOwn(before, sid) || Object.hasOwn(after, sid))) return false;
  if (moves.some(({ how }) => how !== 'start' && how !== 'adopt')) return false;
  return Object.entries(before).every(([sid, place]) => !isInterrupted(place, after[sid]));
}

function isInterrupted(before: Place, after: Place | undefined): boolean {
  return before.state === 'started' && (after?.state !== 'started' || after.node !== before.node);
}

/** Counts what happens, so that the moves themselves can stay folded. */
export function summaryOf({ moves, interrupted = [] }: Preview): string {
  const live = moves.filter(({ how, sid }) => how === 'migrate' && !interrupted.includes(sid));
  const kinds = [
    [live, 'migrates live', 'migrate live'],
    [moves.filter(({ how }) => how === 'relocate'), 'restarts on another node', 'restart on other nodes'],
    [moves.filter(({ how }) => how === 'stop'), 'stops', 'stop'],
    [moves.filter(({ how }) => how === 'start'), 'starts', 'start'],
    [moves.filter(({ how }) => how === 'adopt'), 'keeps running', 'keep running'],
  ] as const;
  const clauses = kinds.flatMap(([some, one, many]) => {
    const sids = [...new Set(some.map(({ sid }) => sid))];
    return sids.length === 0 ? [] : `${list(sids)} ${plural(sids.length, one, many)}`;
  });
  return clauses.length === 0 ? 'No resource stops, starts or moves.' : `${clauses.join('; ')}.`;
}
