/** Finds the DRBD resources behind a resource on this node, and what is wrong with them. */

import { sortedUnique, typeOf } from '../../core/names.js';
import { type Problem, problem } from '../../core/problem.js';
import type { DrbdRecord, DrbdReport } from '../../core/state/drbd.js';
import { type DrbdResource, worstOf } from '../../ports/drbd.js';
import type { Finding } from '../../ports/finding.js';
import type { ResourceDefinition, ResourceDriver } from '../../ports/resource-driver.js';

export type DrbdUser = ResourceDefinition & { readonly drbd?: DrbdRecord };

/** What this node has of a resource. */
export interface Replica {
  /** Without those that a resource of type `drbd`, which it requires, promotes for it. */
  readonly parts: readonly DrbdResource[];
  /** Those that the definition has lost while this node is still primary. An edit takes effect only at the next start. */
  readonly leftovers: readonly DrbdResource[];
  /** A device that DRBD's configuration lacks here; null if there is none. */
  readonly missing: string | null;
  /** Holdfast promotes it. An operator opts in by configuring the handler, so a VM on any other DRBD is left alone. */
  readonly isManaged: boolean;
}

export function devicesOf(drivers: ReadonlyMap<string, ResourceDriver>, resource: DrbdUser): readonly string[] {
  return drivers.get(typeOf(resource.sid))?.drbdDevicesOf?.(resource) ?? [];
}

export function replicaOf(resource: DrbdUser, devices: readonly string[], all: readonly DrbdResource[]): Replica {
  const used = all.filter((each) => devices.some((device) => each.devices.includes(device)));
  const isOwn = ({ name }: DrbdResource): boolean => !resource.requires?.includes(`drbd:${name}`);
  const parts = used.filter(isOwn);
  const isRecorded = ({ name }: DrbdResource): boolean => resource.drbd?.names.includes(name) === true;
  const missing = devices.find((device) => !used.some((each) => each.devices.includes(device))) ?? null;
  const isOptedIn = typeOf(resource.sid) === 'drbd' || parts.some((each) => each.hasHandler && !each.isShared);
  return {
    parts,
    leftovers: all.filter((each) => isRecorded(each) && isOwn(each) && each.state.isPrimary && !parts.includes(each)),
    missing,
    isManaged: isOptedIn || (resource.drbd !== undefined && (parts.length > 0 || missing !== null)),
  };
}

/** Returns the DRBD resources that Holdfast answers for on this node. */
export function managedIn({ parts, leftovers, isManaged }: Replica): DrbdResource[] {
  return [...(isManaged ? parts : []), ...leftovers].filter(({ isShared }) => !isShared);
}

export function namesOf(resources: readonly DrbdResource[]): string[] {
  return sortedUnique(resources.map(({ name }) => name));
}

/** Returns undefined if this node has no replica that Holdfast promotes. */
export function reportOf(sid: string, replica: Replica): DrbdReport | undefined {
  const managed = managedIn(replica);
  if (managed.length === 0) return undefined;
  const { peer: _, disk, ...state } = worstOf(managed.map((each) => each.state));
  const [pair = ''] = replica.parts.map((each) => each.pair).sort();
  return { sid, names: namesOf(replica.parts), pair, ...state, disk: replica.missing === null ? disk : 'Down' };
}

/** Returns what keeps Holdfast from promoting it here until an operator acts; null if nothing does. */
export function obstacleTo({ parts, missing }: Replica): Problem | null {
  if (missing !== null) return unknownDevice(missing);
  const shared = parts.find(({ isShared }) => isShared);
  if (shared === undefined) return parts.find(({ flaw }) => flaw !== null)?.flaw ?? null;
  return problem(
    `DRBD 9 promotes ${shared.name} by itself`,
    'use its device like shared storage, see holdfast-drbd(7)',
  );
}

export function unknownDevice(path: string): Problem {
  const remedy = "check that its file in /etc/drbd.d has a section 'on' with this node's host name";
  return problem(`DRBD has no device ${path} on this node`, remedy);
}

export function findingsOn(resource: DrbdUser, replica: Replica): Finding[] {
  const hazards = replica.parts.flatMap(({ flaw, hazard }): Finding | [] =>
    flaw || !hazard ? [] : { ...hazard, effect: 'unsafe' },
  );
  if (replica.isManaged) {
    const obstacle = obstacleTo(replica);
    // The status shows only what does not prevent a start. On the primary, it endangers the next failover.
    const isPrimary = replica.parts.some(({ state }) => state.isPrimary);
    return obstacle === null ? hazards : [{ ...obstacle, effect: isPrimary ? 'unsafe' : 'cannot-run' }];
  }
  // Nobody promotes a secondary for it. With `replicated`, the operator keeps both nodes primary.
  const isVouchedFor = resource.unsharedDisks === 'replicated';
  const flaws = replica.parts.flatMap(({ flaw, isShared, state }): Finding | [] => {
    const isUsable = isShared || state.isPrimary;
    return flaw === null || (isVouchedFor && isUsable)
      ? []
      : { ...flaw, effect: isUsable ? 'unsafe' : 'cannot-run-yet' };
  });
  if (isVouchedFor) return flaws;
  // Nothing is known about the settings of such a device.
  return [
    ...(replica.missing === null ? [] : [{ ...unknownDevice(replica.missing), effect: 'cannot-run-yet' } as const]),
    ...flaws,
    ...hazards,
  ];
}
