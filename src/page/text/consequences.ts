/** Describes the effect of a change, before the user makes it. */

import type { Mutation } from '../../control/changes/table.js';
import type { PreviewedMove } from '../../core/explain/forecast.js';
import type { Place, Preview } from '../../core/explain/preview.js';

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

/** Returns the confirmation prompt for the change. */
export function questionOf({ path, name, body }: Mutation): string {
  switch (path) {
    case '/v1/resources':
      return `Add ${body.sid}?`;
    case '/v1/resources/{sid}': {
      const { state } = body;
      if (state === 'started') return `Start ${name}?`;
      if (state === 'ignored') return `Leave ${name} unmanaged?`;
      return `${state === undefined ? 'Change' : 'Stop'} ${name}?`;
    }
    case '/v1/resources/{sid}/remove':
      return `Stop and remove ${name}?`;
    case '/v1/resources/{sid}/stop':
      return `Stop ${name}${body.timeoutS === 0 ? ' by force' : ''}?`;
    case '/v1/resources/{sid}/cancel':
      return `Cancel the move of ${name}?`;
    case '/v1/resources/{sid}/migrate':
    case '/v1/resources/{sid}/relocate':
      return `Move ${name} to ${body.node}?`;
    case '/v1/nodes/{node}/maintenance':
      return `${body.enabled ? 'Start' : 'End'} the maintenance of ${name}?`;
    case '/v1/groups':
      return `Add the group ${body.name}?`;
    case '/v1/groups/{group}':
      return `Change the group ${name}?`;
    case '/v1/groups/{group}/remove':
      return `Remove the group ${name}?`;
    case '/v1/rules':
      return 'Add this rule?';
    case '/v1/rules/{rule}':
      return `Change the rule ${name}?`;
    case '/v1/rules/{rule}/remove':
      return `Remove the rule ${name}?`;
    case '/v1/options':
      return 'Change the cluster options?';
    default:
      return 'Change the cluster?';
  }
}

/** Follows the name of the resource. */
export function moveText({ from, to, how }: PreviewedMove): string {
  switch (how) {
    case 'start':
      return `starts on ${to}`;
    case 'adopt':
      return `is adopted on ${to}, where it is running`;
    case 'stop':
      return from === null ? 'stops' : `stops on ${from}`;
    case 'migrate':
      return `migrates from ${from} to ${to}, without an interruption`;
    case 'relocate':
      return `stops on ${from}, and starts on ${to}`;
  }
}

/** Returns what changes without a move, for instance that a resource is no longer managed. */
export function quietChanges({ before, after, moves }: Preview): readonly string[] {
  const moved = new Set(moves.map(({ sid }) => sid));
  return Object.entries(before).flatMap(([sid, place]) => {
    const now = after[sid];
    if (moved.has(sid) || !isInterrupted(place, now)) return [];
    return [now === undefined ? `${sid} is no longer managed` : `${sid} changes from ${place.state} to ${now.state}`];
  });
}
