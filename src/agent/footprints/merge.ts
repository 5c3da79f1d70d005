/** Works out the next footprint of a resource from its last one and a new observation. */

import { compareText } from '../../core/names.js';
import { limits } from '../../core/state/cluster-state.js';
import type { Footprint, Trait } from '../../core/state/footprint.js';
import { type Depth, isAdvisory, type Observation } from '../../ports/observer.js';

/** A mail server may write to a directory for each of its users. */
const mostSiblings = 8;

/** A path stays in the footprint while it is not in use, because a process may open it again at any time. */
export function mergeFootprint(before: Footprint, seen: Observation, depth: Depth): Footprint {
  const data = seen.isComplete ? [...new Set(seen.data)].sort(compareText) : joined(before.data, seen.data);
  const isLookedFor = (trait: Trait): boolean =>
    isAdvisory(trait) ? depth !== 'urgent' : seen.isComplete || seen.traits.some(({ kind }) => kind === trait.kind);
  const traits = [...before.traits.filter((trait) => !isLookedFor(trait)), ...seen.traits];
  const unknown = data.length > limits.diskLocations ? 'it writes to too many places' : seen.unknown;
  return {
    data: data.slice(0, limits.diskLocations),
    ...(unknown !== undefined && { unknown }),
    traits: [...new Map(traits.map((trait) => [keyOf(trait), trait])).values()]
      .sort((a, b) => compareText(keyOf(a), keyOf(b)))
      .slice(0, limits.traits),
  };
}

/** The advisory ones come last, and so are the first to be cut off. */
function keyOf(trait: Trait): string {
  return `${Number(isAdvisory(trait))} ${trait.kind} ${trait.name}`;
}

function joined(before: readonly string[], seen: readonly string[]): string[] {
  const all = [...new Set([...before, ...seen])];
  const counts = new Map<string, number>();
  for (const path of all) counts.set(parentOf(path), (counts.get(parentOf(path)) ?? 0) + 1);
  const isCrowded = (parent: string): boolean => parent !== '' && (counts.get(parent) ?? 0) > mostSiblings;
  return [...new Set(all.map((path) => (isCrowded(parentOf(path)) ? parentOf(path) : path)))].sort(compareText);
}

/** Returns an empty text for a volume, and for what is directly below the root. */
export function parentOf(path: string): string {
  return path.startsWith('/') ? path.slice(0, path.lastIndexOf('/')) : '';
}

/**
 * Returns a recorded path that a workload has left behind when it started on a new node; null if there is none. Its
 * configuration there may name other data, and no comparison of the recorded paths can show that.
 */
export function abandonedPath({ data }: Footprint, seen: Observation): string | null {
  const overlap = (a: string, b: string): boolean => `${a}/`.startsWith(`${b}/`) || `${b}/`.startsWith(`${a}/`);
  const unused = data.filter((path) => !seen.data.some((each) => overlap(path, each)));
  // A process that has opened nothing yet may still open the right data.
  const isElsewhere = seen.isComplete || (seen.data.length > 0 && unused.length === data.length);
  return isElsewhere ? (unused[0] ?? null) : null;
}
