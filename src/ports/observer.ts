/** Finds out what the workloads of one type use on this node, and compares this node with what another one has found. */

import { type DiskOwner, volumeIn } from '../core/state/disk-locations.js';
import { type Footprint, type Trait, unobservedPath } from '../core/state/footprint.js';

/** The part of a resource that says what to look for. */
export interface ObservedResource extends DiskOwner {
  readonly agent: string;
  readonly parameters: Readonly<Record<string, string>>;
}

/**
 * - `urgent`: a start or a stop waits for it. It leaves out files and packages, whose difference prevents no start.
 * - `routine`: it may rely on what cannot have changed without a restart, and on answers that are a few minutes old.
 * - `thorough`: it asks everything again.
 */
export type Depth = 'urgent' | 'routine' | 'thorough';

/** What one look at a workload has found. */
export interface Observation extends Footprint {
  /** It has no other data. Absent if that may show later, as a process opens files at any time. */
  readonly isComplete?: true;
}

/** A trait that this node does not share. */
export interface Difference {
  readonly trait: Trait;
  /** What this node has instead, for display. Null if nothing. */
  readonly found: string | null;
  /** `local`: `provide` needs only what this node has. `remote`: it has to download something. Absent if it cannot. */
  readonly supply?: 'local' | 'remote';
}

export interface DeclaredData {
  readonly data: readonly string[];
  /** This node may have more of its data, which only a run shows. */
  readonly mayHaveMore: boolean;
}

export interface Observer {
  /**
   * Returns null if nothing of the workload is on this node. Rejects if that cannot be determined now. Calls that are made
   * together share their work.
   */
  observe(resource: ObservedResource, depth: Depth): Promise<Observation | null>;
  /** Returns what a workload that was observed before its stop has written while it stopped; null if that cannot show. */
  observeStop?(resource: ObservedResource): Promise<Observation | null>;
  /**
   * Compares this node with the resource's footprint, and with what its next start here would need.
   * @param hasRunHere this node has made the footprint, so what it has changed since is meant
   */
  differencesFrom(resource: ObservedResource, depth: Depth, hasRunHere: boolean): Promise<readonly Difference[]>;
  /** Gives this node the trait of a difference that has a `supply`. Rejects with the cause if that fails. */
  provide?(resource: ObservedResource, difference: Difference): Promise<void>;
  /** Returns what the definition of a resource says about its data. That serves until it has run. */
  declaredData?(resource: ObservedResource): Promise<DeclaredData>;
}

/** True for the traits that an `urgent` look leaves out. */
export function isAdvisory({ kind }: Trait): boolean {
  return kind === 'file' || kind === 'package';
}

/** Returns the paths of its data. Until it has been observed, those are the ones that its addition or an older release has found. */
export function knownDataOf({ footprint, diskLocations = [] }: ObservedResource): readonly string[] {
  const recorded = () =>
    diskLocations.map(({ path }) => (volumeIn(path) === null ? path.replace(/(.)\/$/, '$1') : path));
  return footprint?.data ?? recorded().filter((path) => path !== unobservedPath);
}

/** True if the resource is known to have data, or may have some that could not be observed. */
export function hasKnownData({ footprint, diskLocations = [] }: ObservedResource): boolean {
  return diskLocations.length > 0 || (footprint !== undefined && (footprint.data.length > 0 || 'unknown' in footprint));
}
