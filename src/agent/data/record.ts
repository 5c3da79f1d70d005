/**
 * Maintains the record of where a resource's data is (core/state/disk-locations.ts), and reports the data that a node is not
 * known to have.
 */

import { limits, type ServiceRecord } from '../../core/state/cluster-state.js';
import {
  type DataDoubt,
  type DataSite,
  doubtsAbout,
  mayVouch,
  problemOf,
  remedyForUnknown,
  remedyForUnshared,
  unboundOf,
  unobservedProblem,
  wordsForDisk,
} from '../../core/state/data-evidence.js';
import { hashOf } from '../../core/state/digest.js';
import {
  awaitsMount,
  compareLocations,
  type DiskLocation,
  type DiskOwner,
  dependsOnOthers,
  hasLostItsMount,
  isPresumed,
  isPrivate,
  type LocatedDisks,
  type RecordedLocation,
} from '../../core/state/disk-locations.js';
import { unobservedPath } from '../../core/state/footprint.js';
import { type Finding, preventsStart } from '../../ports/finding.js';
import type { ResourceDefinition } from '../../ports/resource-driver.js';

/** Returns a finding for the first path under which this node is not known to have the resource's data. */
export function sharingFindings(resource: ResourceDefinition, located: LocatedDisks, site: DataSite): Finding[] {
  const findings = doubtsAbout(resource, located, site).flatMap((doubt) => findingOn(doubt, resource, site) ?? []);
  // A long chain of snapshots would repeat one cause for each of its files.
  const first = findings.find(preventsStart) ?? findings[0];
  return first === undefined ? [] : [{ ...first, isAboutData: true }];
}

function findingOn(doubt: DataDoubt, resource: ResourceDefinition, site: DataSite): Finding | null {
  const warning = (result: string): Finding => ({ ...problemOf(doubt, resource, site, result), effect: 'unsafe' });
  const isBarred = resource.unsharedDisks === 'refuse';
  // The record is about to follow it here.
  if (resource.place === 'here' && (doubt.recorded?.nodeId !== site.nodeId || doubt.kind === 'unread')) return null;
  if (resource.place === 'here') return isBarred ? warning(', so it would not start here again') : null;
  if (mayClearUp(doubt, resource)) return null;
  if (isBarred) return { ...problemOf(doubt, resource, site), effect: 'cannot-run' };
  // A missing disk is reported by the driver.
  if ((doubt.found === null && doubt.kind === 'different') || doubt.kind === 'unread') return null;
  return warning(', but it would start here anyway because of --unshared-disks warn');
}

/** True if another resource may activate the right storage before the start, which then compares again. */
function mayClearUp({ kind, recorded, found }: DataDoubt, resource: DiskOwner): boolean {
  if (!dependsOnOthers(resource) || kind === 'unbound') return false;
  if (recorded === undefined) return true;
  const isActive = found !== null && recorded.kind === 'device' && found.kind === 'device';
  // The resource that mounts a service's file system answers for the disks below it.
  const isMounted = resource.footprint !== undefined && recorded.kind === 'local';
  return !(recorded.kind === 'root' || (lacksIdentity(recorded) && !isMounted) || isActive);
}

/** True if no other node can show that it has the same storage. */
function lacksIdentity({ kind, backends, content }: DiskLocation): boolean {
  return content === undefined && (kind === 'unknown' || backends?.every((id) => id === '') === true);
}

/** Returns what this node alone can determine about the data of a resource that is being added. */
export function sharingRemarks(owner: DiskOwner, located: LocatedDisks): string[] {
  if (owner.unsharedDisks === 'replicated') return [];
  const effect =
    owner.unsharedDisks === 'refuse'
      ? 'so it cannot fail over'
      : 'so another node would start it from any file of that name';
  const remarks = dataIn(located, owner).flatMap((location) => {
    if (location.isReplicated) return [];
    if (location.path === unobservedPath) return unobservedProblem(owner.sid, location, `, ${effect}`).text;
    const [disk, where] = [wordsForDisk(location), `(it is on ${location.storage}), ${effect}`];
    if (isPrivate(location, owner)) return `${disk} is not shared ${where}: ${remedyForUnshared(owner.sid)}`;
    if (!lacksIdentity(location)) return [];
    return `it is unknown whether ${disk} is shared ${where}: ${remedyForUnknown(owner.sid)}`;
  });
  return remarks.slice(0, maxRemarks);
}

const maxRemarks = 3;

/** True if only this node can start a resource that has this location. */
export function bindsToNode(location: DiskLocation, owner: DiskOwner): boolean {
  return isPrivate(location, owner) || lacksIdentity(location);
}

/** Returns the record for a resource whose data is on this node. */
export function firstRecord(owner: DiskOwner, located: LocatedDisks, site: DataSite): RecordedLocation[] {
  return dataIn(located, owner)
    .map((location) => entryOf(location, site))
    .slice(0, limits.diskLocations);
}

function entryOf(
  { isEmpty: _isEmpty, isReplicated: _isReplicated, claims: _claims, ...location }: DiskLocation,
  { nodeId, node }: DataSite,
): RecordedLocation {
  return { ...location, nodeId, node };
}

/** True if this node may have something to add to the record. */
export function isRecorder(service: ServiceRecord, nodeId: number): boolean {
  if (service.nodeId === nodeId) return true;
  const isNamed = service.lastRun?.nodeId === nodeId || service.diskLocations?.some((each) => each.nodeId === nodeId);
  return isNamed === true && !service.running;
}

/**
 * Returns the record that the resource should have; null if it is up to date. Its assignment to a node proves nothing about
 * its data, so an entry changes to other storage only while the resource is seen running there.
 * @param wasUnmanaged it may have been started by hand since this node last looked
 */
export function nextRecord(
  service: ServiceRecord,
  located: LocatedDisks,
  site: DataSite,
  wasUnmanaged: boolean,
): RecordedLocation[] | null {
  const before = service.diskLocations ?? [];
  const runsHere = service.nodeId === site.nodeId && service.state === 'started' && service.running;
  const isTakenOver = (recorded: RecordedLocation, found: DiskLocation): boolean => {
    const sameness = compareLocations(recorded, found, site.nodeId, service);
    if (recorded.nodeId !== site.nodeId) return runsHere && sameness !== 'unread';
    // The operator's choice also holds for a file system that is mounted only for the start.
    if (sameness === 'same')
      return runsHere || !(isPresumed(recorded) && found.kind === 'root' && dependsOnOthers(service));
    // It has started on the recorded storage, and keeps that open whatever happens to the path.
    const wasCompared = service.unsharedDisks === 'refuse' && !wasUnmanaged;
    const isCommitted = recorded.content !== undefined && recorded.content.inode === found.content?.inode;
    const isLeftover = hasLostItsMount(recorded, found) && service.unsharedDisks !== 'replicated';
    // As after pvmove: the volume that it has open is on other disks now.
    const isMoved = recorded.id !== '' && recorded.id === found.id && recorded.content === undefined;
    return runsHere && (isCommitted || isMoved || !(wasCompared || isLeftover));
  };
  const entries = [...located].flatMap(([path, found]) => {
    const recorded = before.find((each) => each.path === path);
    if (found === null) return recorded === undefined || (runsHere && isPresumed(recorded)) ? [] : recorded;
    if (!runsHere && awaitsMount(found, service)) return recorded ?? [];
    const isOwn = recorded === undefined ? runsHere || mayVouch(service, site) : isTakenOver(recorded, found);
    return isOwn ? entryOf(found, site) : (recorded ?? []);
  });
  // The backing files of a missing disk cannot be listed.
  const isComplete = runsHere || (mayVouch(service, site) && present(located).length === located.size);
  const lacking = new Set(runsHere ? [] : unboundOf(service, located, site));
  const unlisted = before.filter((entry) => !located.has(entry.path) && (!isComplete || lacking.has(entry)));
  const record = [...entries, ...unlisted].slice(0, limits.diskLocations);
  return hashOf(record) === hashOf(before) ? null : record;
}

function dataIn(located: LocatedDisks, owner: DiskOwner): DiskLocation[] {
  return present(located).filter((location) => !awaitsMount(location, owner));
}

function present(located: LocatedDisks): DiskLocation[] {
  return [...located.values()].filter((location) => location !== null);
}
