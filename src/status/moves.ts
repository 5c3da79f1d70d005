/** The words for what a preview says, in the command line and on the page. */

import type { PreviewedMove } from '../core/explain/forecast.js';
import type { Preview } from '../core/explain/preview.js';

/** Follows the name of the resource. */
export function moveText({ from, to, how, isDelayed, isPending }: PreviewedMove): string {
  const words = {
    start: `starts on ${to}`,
    adopt: `is adopted on ${to}, where it is running`,
    stop: from === null ? 'stops' : `stops on ${from}`,
    migrate: `migrates live from ${from} to ${to}`,
    relocate: `stops on ${from}, and starts on ${to}`,
  };
  return `${words[how]}${isDelayed ? ', minutes later' : ''}${isPending ? ', instead of on another node' : ''}`;
}

/** Returns what changes without a move, for instance that a resource is no longer managed. The text follows its name. */
export function quietChanges({ before, after, moves }: Preview): { readonly sid: string; readonly text: string }[] {
  const moved = new Set(moves.map(({ sid }) => sid));
  return [...new Set([...Object.keys(before), ...Object.keys(after)])].flatMap((sid) => {
    const [was, is] = [before[sid], after[sid]];
    if (moved.has(sid)) return [];
    if (is === undefined) return { sid, text: 'is no longer managed' };
    if (was === undefined) return { sid, text: `is added in the state ${is.state}` };
    return {
      sid,
      text: was.state === is.state ? `is assigned to ${is.node}` : `changes from ${was.state} to ${is.state}`,
    };
  });
}
