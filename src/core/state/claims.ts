/**
 * The claim rule (§2.10): what a resource must have alone, and when two resources conflict. Changes, placement, starts and
 * the status all get their answer from `conflictBetween`.
 */

import { compareText } from '../names.js';
import { type Problem, problem } from '../problem.js';
import { type Claim, claimIndexOf } from './claim-index.js';
import { type ApplyResult, type ClusterState, configuredState, refuse, type ServiceRecord } from './cluster-state.js';
import { allRequirementsOf } from './dependencies.js';
import { asConfigured } from './pending-change.js';
import type { RequestedState } from './settings.js';
import { mayBeActive } from './workloads.js';

/** Two resources that must not both run as they are. */
export interface Conflict {
  readonly resource: ServiceRecord;
  readonly claim: Claim;
  readonly rival: ServiceRecord;
  readonly rivalClaim: Claim;
}

export function isStorage({ kind }: Claim): boolean {
  return kind !== 'workload';
}

/** An operator may start one that is ignored. */
export function mayWrite(requested: RequestedState): boolean {
  return requested === 'started' || requested === 'ignored';
}

/** Two parts of one whole, such as two volumes on one disk, do not overlap. */
function overlap(a: Claim, b: Claim): boolean {
  return a.id === b.id || a.parents?.includes(b.id) === true || b.parents?.includes(a.id) === true;
}

/** True if `upper` only ever runs on the node of `lower`, and while that does. One kernel may mount a disk twice. */
function isStackedOn(state: ClusterState, upper: ServiceRecord, lower: ServiceRecord): boolean {
  if (upper.stack === '' || upper.stack !== lower.stack) return false;
  return allRequirementsOf(state, upper).some(({ sid }) => sid === lower.sid);
}

/** Returns the first overlap of their claims, whether they run or not; null if there is none. */
export function conflictBetween(state: ClusterState, resource: ServiceRecord, rival: ServiceRecord): Conflict | null {
  if (resource.sid === rival.sid) return null;
  for (const claim of resource.claims ?? [])
    for (const rivalClaim of rival.claims ?? []) {
      if (!overlap(claim, rivalClaim)) continue;
      const areMounts = claim.kind === 'mount' && rivalClaim.kind === 'mount';
      if (areMounts && (isStackedOn(state, resource, rival) || isStackedOn(state, rival, resource))) continue;
      return { resource, claim, rival, rivalClaim };
    }
  return null;
}

/** Returns the resources whose recorded claims may overlap those of this one, by name. */
export function candidatesFor({ services }: ClusterState, { sid, claims = [] }: ServiceRecord): ServiceRecord[] {
  if (claims.length === 0) return [];
  const sids = [...claimIndexOf(services).candidatesFor(claims)].filter((other) => other !== sid);
  return sids.sort(compareText).flatMap((other) => services[other] ?? []);
}

// ---- changes ----

/**
 * Returns the resource with the claims that its configuration needs. One that is to stay stopped writes nothing. It still
 * claims its workload, because its probes would find the run of a twin, and have it stopped.
 */
function asRequested(resource: ServiceRecord): ServiceRecord {
  const configured = asConfigured(resource);
  if (resource.removing) return { ...configured, claims: [] };
  if (mayWrite(configuredState(resource))) return configured;
  return { ...configured, claims: configured.claims?.filter((claim) => !isStorage(claim)) ?? [] };
}

/**
 * Refuses a new or changed resource that conflicts with another one.
 * @param others default: all that have recorded their claims
 */
export function refuseConflict(
  state: ClusterState,
  resource: ServiceRecord,
  others: readonly ServiceRecord[] = candidatesFor(state, asConfigured(resource)),
): (ApplyResult & { readonly ok: false }) | null {
  for (const other of others) {
    const conflict = conflictBetween(state, asRequested(resource), asRequested(other));
    if (conflict === null) continue;
    return refuse(isStorage(conflict.claim) ? 'HF_CONFLICT' : 'HF_EXISTS', wordsFor(conflict, 'would').text);
  }
  return null;
}

// ---- starts and moves ----

/** A conflict with a resource that may be running. */
export interface Rivalry extends Problem {
  /** The only node on which this resource may start or arrive; null while there is none. */
  readonly nodeId: number | null;
}

/** False if the resource certainly has no conflict. That takes no search. */
export function isSuspect({ services }: ClusterState, { sid, claims }: ServiceRecord): boolean {
  return claims !== undefined && claims.length > 0 && claimIndexOf(services).suspects.has(sid);
}

/** Returns the nodes on which a resource may be running, or to which it is moving. */
export function nodesOf(state: ClusterState, resource: ServiceRecord): number[] {
  return mayBeActive(state, resource) ? [resource.nodeId, resource.targetId].filter((nodeId) => nodeId !== null) : [];
}

/** Returns the conflicts that restrict where the resource may run. */
export function rivalriesOf(
  state: ClusterState,
  resource: ServiceRecord,
  nodesOfRival = (rival: ServiceRecord): readonly number[] => nodesOf(state, rival),
): Rivalry[] {
  return candidatesFor(state, resource).flatMap((rival) => {
    const [nodeId, targetId] = nodesOfRival(rival);
    const conflict = conflictBetween(state, resource, rival);
    if (nodeId === undefined || conflict === null) return [];
    const host = state.nodes[nodeId]?.name ?? 'its node';
    const cause = `it conflicts with ${rival.sid} on ${host}, which has ${objectOf(conflict)}`;
    // It is about to give up its claim, and until then QEMU's lock would only make a start beside it fail.
    if (rival.removing || !mayWrite(rival.requested))
      return { ...problem(cause, 'wait until that has stopped'), nodeId: null };
    return { ...problem(cause, remedyFor(conflict)), nodeId: targetId === undefined ? nodeId : null };
  });
}

// ---- the status ----

/** Returns each conflict that a change would be refused for, once. */
export function conflictsIn(state: ClusterState): Conflict[] {
  const suspects = [...claimIndexOf(state.services).suspects].sort(compareText);
  return suspects.flatMap((sid) => {
    const resource = state.services[sid];
    if (resource === undefined) return [];
    const later = candidatesFor(state, asConfigured(resource)).filter((other) => compareText(sid, other.sid) < 0);
    // Many copies of one definition would make a quadratic number of pairs.
    for (const other of later) {
      const conflict = conflictBetween(state, asRequested(resource), asRequested(other));
      if (conflict !== null) return conflict;
    }
    return [];
  });
}

// ---- words ----

/** Names what is claimed, as the object of a clause about the rival. */
function objectOf({ claim, rivalClaim }: Conflict): string {
  const [own, other] = [claim.name ?? claim.id, rivalClaim.name ?? rivalClaim.id];
  if (claim.id !== rivalClaim.id) return `${other} (overlapping ${own})`;
  if (!isStorage(claim)) return own;
  return own === other ? `the disk ${own}` : `the disk ${other} (also named ${own})`;
}

function remedyFor({ claim, rivalClaim }: Conflict): string {
  if (!isStorage(claim)) return 'only one resource may have that, so change or remove one of them';
  const areVms = claim.kind === 'disk' && rivalClaim.kind === 'disk';
  const shared = areVms ? '. If they share a cluster file system on it, mark the disk <shareable/> in both VMs' : '';
  return `give each its own disk, or keep one of them stopped${shared}`;
}

/** @param mood `would`: for a change that is refused */
export function wordsFor(conflict: Conflict, mood: 'would' | 'is'): Problem {
  const { resource, claim, rival } = conflict;
  const [would, does, harm] = isStorage(claim)
    ? ['write to the same storage as', 'writes to the same storage as', ', and two writers destroy its data']
    : ['conflict with', 'conflicts with', ''];
  const [clash, has] = mood === 'would' ? [`would ${would}`, 'already has'] : [does, 'has'];
  return problem(
    `${resource.sid} ${clash} ${rival.sid}, which ${has} ${objectOf(conflict)}${harm}`,
    remedyFor(conflict),
  );
}
