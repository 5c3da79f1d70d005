/** Says what follows from a change, before a person makes it. */

import type { Mutation } from '../../control/control.js';
import type { Place, Preview, PreviewedMove } from '../../core/explain/preview.js';

/** The changes that delete something which a person would have to write again. */
const removals: ReadonlySet<Mutation['type']> = new Set(['remove', 'rule-remove', 'group-remove']);

/** A change that interrupts and removes nothing can be made without a question. */
export function isHarmless({ type }: Mutation, preview: Preview): boolean {
  const { refused, moves, unplaced, staying, warnings, before, after } = preview;
  if (refused !== null || warnings.length > 0 || staying.length > 0 || removals.has(type)) return false;
  // A service that had no node before is no consequence of the change.
  if (unplaced.some(({ sid }) => Object.hasOwn(before, sid) || Object.hasOwn(after, sid))) return false;
  if (moves.some(({ how }) => how !== 'start')) return false;
  return Object.entries(before).every(([sid, place]) => !isInterrupted(place, after[sid]));
}

function isInterrupted(before: Place, after: Place | undefined): boolean {
  return before.state === 'started' && (after?.state !== 'started' || after.node !== before.node);
}

/** Asks for the change in a few words. */
export function questionOf(mutation: Mutation): string {
  switch (mutation.type) {
    case 'add':
      return `Add ${mutation.sid}?`;
    case 'set': {
      const { state } = mutation.options;
      if (state === 'started') return `Start ${mutation.sid}?`;
      if (state === 'ignored') return `Leave ${mutation.sid} unmanaged?`;
      return `${state === undefined ? 'Change' : 'Stop'} ${mutation.sid}?`;
    }
    case 'remove':
      return `Stop and remove ${mutation.sid}?`;
    case 'stop':
      return `Stop ${mutation.sid}${mutation.timeoutS === 0 ? ' by force' : ''}?`;
    case 'cancel':
      return `Cancel the move of ${mutation.sid}?`;
    case 'move':
      return `Move ${mutation.sid} to ${mutation.node}?`;
    case 'maintenance':
      return `${mutation.enabled ? 'Begin' : 'End'} the maintenance of ${mutation.node}?`;
    case 'group-add':
      return `Add the group ${mutation.name}?`;
    case 'group-set':
      return `Change the group ${mutation.name}?`;
    case 'group-remove':
      return `Remove the group ${mutation.name}?`;
    case 'rule-add':
      return 'Add this rule?';
    case 'rule-set':
      return `Change the rule ${mutation.id}?`;
    case 'rule-remove':
      return `Remove the rule ${mutation.id}?`;
    case 'options':
      return 'Change the options of the cluster?';
    default:
      return 'Change the cluster?';
  }
}

/** Follows the name of the service. */
export function moveText({ from, to, how }: PreviewedMove): string {
  switch (how) {
    case 'start':
      return `starts on ${to}`;
    case 'stop':
      return from === null ? 'stops' : `stops on ${from}`;
    case 'migrate':
      return `moves from ${from} to ${to}, while it runs if its type allows that`;
    case 'relocate':
      return `stops on ${from}, and starts on ${to}`;
  }
}

/** Returns what changes without a move, for instance that a service is no longer managed. */
export function quietChanges({ before, after, moves }: Preview): readonly string[] {
  const moved = new Set(moves.map(({ sid }) => sid));
  return Object.entries(before).flatMap(([sid, place]) => {
    const now = after[sid];
    if (moved.has(sid) || !isInterrupted(place, now)) return [];
    return [now === undefined ? `${sid} is no longer managed` : `${sid} changes from ${place.state} to ${now.state}`];
  });
}
