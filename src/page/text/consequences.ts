/** Describes the effect of a change, before the user makes it. */

import type { Mutation } from '../../control/changes/table.js';
import type { Place, Preview } from '../../core/explain/preview.js';

/** A change that interrupts and removes nothing needs no confirmation. */
export function isHarmless({ path }: Mutation, preview: Preview): boolean {
  const { refused, moves, unplaced, staying, warnings, before, after } = preview;
  if (refused !== null || warnings.length > 0 || staying.length > 0 || path.endsWith('/remove')) return false;
  // These may have no effect until the next failure.
  if (path === '/v1/options' || path === '/v1/warnings/mute') return false;
  // Only a pause can be taken back.
  if (path.startsWith('/v1/cluster/reboot') && path !== '/v1/cluster/reboot/pause') return false;
  // A resource that already had no node is not a consequence of the change.
  if (unplaced.some(({ sid }) => Object.hasOwn(before, sid) || Object.hasOwn(after, sid))) return false;
  if (moves.some(({ how }) => how !== 'start' && how !== 'adopt')) return false;
  return Object.entries(before).every(([sid, place]) => !isInterrupted(place, after[sid]));
}

function isInterrupted(before: Place, after: Place | undefined): boolean {
  return before.state === 'started' && (after?.state !== 'started' || after.node !== before.node);
}
