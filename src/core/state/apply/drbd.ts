/** The command that changes the record of a resource's DRBD replicas. See ../drbd.ts. */

import { sometimes } from '../../marks.js';
import { sortedUnique } from '../../names.js';
import type { ApplyResult, ClusterState, Command, ServiceRecord } from '../cluster-state.js';
import { done, provedDead, refuse } from '../cluster-state.js';
import { currentIdsOf, type DrbdClaim, type DrbdRecord } from '../drbd.js';
import { mayRun } from '../service-states.js';
import { noSuchResource, without } from './resources.js';

type Change = Command & { type: 'service-drbd-changed' };

export function changeReplicas(state: ClusterState, command: Change, index: number): ApplyResult {
  const { sid, nodeId, claim } = command;
  const service = state.services[sid];
  if (service === undefined) return noSuchResource(sid);
  const obstacle = whyClaimFails(state, service, command);
  if (obstacle !== null) return refuse('HF_CONFLICT', obstacle);
  const drbd = recordAfter(service.drbd, nodeId, claim, index);
  state.services[sid] = drbd === undefined ? without(service, ['drbd']) : { ...service, drbd };
  return done;
}

function recordAfter(
  before: DrbdRecord | undefined,
  nodeId: number,
  claim: DrbdClaim,
  index: number,
): DrbdRecord | undefined {
  const { names } = claim;
  const alone = { nodeIds: sorted(...(before?.nodeIds ?? []), nodeId), currentIds: [nodeId], index };
  switch (claim.kind) {
    case 'alone':
      sometimes('replica-alone');
      return { ...alone, names: sortedUnique([...(before?.names ?? []), ...names]) };
    case 'accepted':
      sometimes('replica-accepted');
      return { ...alone, names, isAccepted: true };
    case 'connected': {
      const nodeIds = sorted(nodeId, claim.peerId);
      return { names, nodeIds, currentIds: claim.isInSync ? nodeIds : [nodeId], index };
    }
    case 'unused': {
      // The index stays, because this confirms nothing about the others.
      const left = before?.names.filter((name) => !names.includes(name)) ?? [];
      return before === undefined || left.length === 0 ? undefined : { ...before, names: left };
    }
  }
}

/** Returns the `expectIndex` of a claim. It differs for a resource that was removed and added again. */
export function recordIndexOf({ drbd, addedIndex }: ServiceRecord): number {
  return drbd?.index ?? addedIndex;
}

/** Returns why the log would refuse the claim, with the remedy; null if it would not. */
export function whyClaimFails(state: ClusterState, service: ServiceRecord, { nodeId, claim }: Change): string | null {
  const { sid, nodeId: hostId, bootId } = service;
  const nameOf = (id: number | null): string => state.nodes[id ?? 0]?.name ?? `node ${id}`;
  const currentIds = currentIdsOf(state, service);
  const isListed = currentIds.includes(nodeId);
  const unlisted = `the replica of ${sid} on ${nameOf(nodeId)} may be stale: connect it to its peer, or see 'holdfast drbd accept'`;
  if (claim.kind === 'connected') {
    // A secondary still looks connected for seconds after a cut, while its peer may already write alone.
    if (!isListed && currentIds.length > 0) return unlisted;
    // An `alone` that was committed since the node looked at DRBD wins.
    return claim.expectIndex === recordIndexOf(service) ? null : `the replicas of ${sid} have changed in the meantime`;
  }
  if (mayRun(service.state) && hostId !== nodeId && !provedDead(state, hostId, bootId))
    return `${sid} may be running on ${nameOf(hostId)}: stop it there, or wait until that node is fenced`;
  return claim.kind === 'alone' && !isListed ? unlisted : null;
}

function sorted(...nodeIds: readonly number[]): number[] {
  return [...new Set(nodeIds)].sort((a, b) => a - b);
}
