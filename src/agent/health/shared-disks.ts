/**
 * Maintains the record of where a VM's disks are (core/state/disk-locations.ts), and reports the disks that are not
 * shared.
 */

import { problem } from '../../core/problem.js';
import { limits, type ServiceRecord } from '../../core/state/cluster-state.js';
import {
  compareLocations,
  type DiskLocation,
  type DiskMismatch,
  type DiskOwner,
  dependsOnOthers,
  isPrivate,
  type LocatedDisks,
  mismatchesOf,
  type RecordedLocation,
  remedyForUnshared,
  wordsForDisk,
  wordsForMismatch,
} from '../../core/state/disk-locations.js';
import type { Finding } from '../../ports/resource-driver.js';

/** This node. */
export type Recorder = Pick<RecordedLocation, 'nodeId' | 'node'>;

/** Returns a finding for each disk that this node is not known to share with the node that has the data. */
export function sharingFindings(owner: DiskOwner, located: LocatedDisks, nodeId: number | null): Finding[] {
  return mismatchesOf(owner, located, nodeId).flatMap((mismatch) => findingOn(mismatch, owner) ?? []);
}

function findingOn(mismatch: DiskMismatch, owner: DiskOwner): Finding | null {
  const { sid, unsharedDisks } = owner;
  const what = wordsForMismatch(mismatch);
  // Another resource may activate the storage before the start, which then compares again.
  if (dependsOnOthers(owner) && mismatch.recorded.kind !== 'root') return null;
  if (mismatch.sameness === 'unknown') {
    const remedy = `if it is shared or replicated, run 'holdfast set ${sid} --unshared-disks replicated'`;
    return { ...problem(`${what}, but it would start here anyway`, remedy), prevents: false };
  }
  if (unsharedDisks === 'refuse') return { ...problem(what, remedyForUnshared(sid)), prevents: true, isFinal: true };
  // A missing disk is reported by the driver.
  if (mismatch.found === null) return null;
  const remedy = `run 'holdfast set ${sid} --unshared-disks refuse', or 'replicated' if the copies are kept in sync`;
  return { ...problem(`${what}, so it would start here from a different file`, remedy), prevents: false };
}

/** Returns what this node alone can determine about the disks of a VM that is being added. */
export function sharingRemarks(owner: DiskOwner, located: LocatedDisks): string[] {
  if (owner.unsharedDisks === 'replicated') return [];
  const effect =
    owner.unsharedDisks === 'refuse'
      ? 'so it cannot fail over'
      : 'so another node would start it from any file of that name';
  return present(located).flatMap((location) => {
    const { kind, storage } = location;
    if (isPrivate(location, owner)) {
      return `${wordsForDisk(location)} is not shared (it is on ${storage}), ${effect}: ${remedyForUnshared(owner.sid)}`;
    }
    if (kind !== 'unknown' || dependsOnOthers(owner)) return [];
    const remedy = `if it is shared or replicated, run 'holdfast set ${owner.sid} --unshared-disks replicated'`;
    return `it is unknown whether ${wordsForDisk(location)} is shared (it is on ${storage}): ${remedy}`;
  });
}

/** Returns the record for a VM whose data is on this node. */
export function firstRecord(located: LocatedDisks, self: Recorder): RecordedLocation[] {
  return present(located)
    .slice(0, limits.diskLocations)
    .map((location) => ({ ...location, ...self }));
}

/**
 * Returns the record that a VM of this node should have; null if it is up to date. A VM's assignment to a node proves
 * nothing about its data, so another node's entry is replaced only while the VM runs here.
 */
export function nextRecord(service: ServiceRecord, located: LocatedDisks, self: Recorder): RecordedLocation[] | null {
  const before = service.diskLocations ?? [];
  const runsHere = service.state === 'started' && service.running;
  const entries = [...located].flatMap(([path, found]) => {
    const recorded = before.find((each) => each.path === path);
    if (found === null) return recorded ?? [];
    if (recorded === undefined) return { ...found, ...self };
    const isDifferent = compareLocations(recorded, found, self.nodeId, service) === 'different';
    const isOutdated =
      recorded.nodeId === self.nodeId
        ? hasChanged(recorded, found) && (!isDifferent || service.unsharedDisks === 'replicated')
        : runsHere && isDifferent;
    return isOutdated ? { ...found, ...self } : recorded;
  });
  const record = entries.slice(0, limits.diskLocations);
  return record.length === before.length && record.every((entry) => before.includes(entry)) ? null : record;
}

function hasChanged(recorded: DiskLocation, found: DiskLocation): boolean {
  return recorded.kind !== found.kind || recorded.id !== found.id || recorded.inode !== found.inode;
}

function present(located: LocatedDisks): DiskLocation[] {
  return [...located.values()].filter((location) => location !== null);
}
