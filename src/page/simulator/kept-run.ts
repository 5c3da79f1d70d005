/** What the page and `holdfast simulate --ui` share to keep a run, so that neither drops what a user has done. */

import type { Recording } from '../../sim/recording.js';
import { beginMs } from './messages.js';

/** The answer to GET /run. Recordings are text. */
export interface ServedRun {
  /** Identifies the directory and its cluster; null if the command has no directory, and saves nothing. */
  readonly id: string | null;
  /** Null if none has been saved yet. */
  readonly recording: string | null;
  /** The directory's cluster; null if it describes none. */
  readonly start: string | null;
  /** Where that cluster differs from the files. */
  readonly notes: readonly string[];
}

/** The answer to POST /run. */
export interface SavedRun {
  /** The file that now has the run which this one has replaced; null if nothing was replaced. */
  readonly earlier: string | null;
}

/** True if a user has done something in the run. Earlier actions only set up its cluster. */
export function hasWork({ actions }: Recording): boolean {
  return actions.some(({ atMs }) => atMs >= beginMs);
}

/** True if `run` has the cluster and all actions of `other`. */
export function keepsWorkOf(run: Recording, other: Recording): boolean {
  const workOf = ({ seed, nodes, actions }: Recording): string =>
    JSON.stringify([seed, nodes, actions.slice(0, other.actions.length)], withSortedKeys);
  return workOf(run) === workOf(other);
}

/** A recording that was opened has its keys in the order of the schema, and a new one in that of the code. */
function withSortedKeys(_key: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
}
