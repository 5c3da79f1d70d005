/** Works out from Proxmox VE's answers which nodes have a guest's data, and what keeps it where it is. */

import type { MigrationBlocker } from '../../core/migration-blocker.js';
import { type Problem, problem } from '../../core/problem.js';
import { list } from '../../core/text.js';
import type { Guest } from '../files/snapshot.js';
import type { Volume } from './answer.js';

export function localVolumes({ preconditions }: Guest): Volume[] {
  return preconditions?.volumes.filter(({ isShared }) => !isShared) ?? [];
}

/** True if its file is all that has to move with it. Without an answer, that is not known. */
export function isOnSharedStorage(guest: Guest): boolean {
  return guest.preconditions !== null && localVolumes(guest).length === 0;
}

/** True if other nodes have copies of its volumes, which lack the latest writes. */
export function isReplicated(guest: Guest): boolean {
  return guest.replicas.length > 0 && !isOnSharedStorage(guest);
}

/**
 * Returns why a node does not have a guest's data, as a clause about the guest; null if it has. Without an answer, only
 * its replication jobs restrict it. Proxmox VE's HA manager would try any node.
 */
export function missingData(guest: Guest, node: string): Problem | null {
  const lacks = guest.preconditions?.lacks[node] ?? [];
  if (lacks.length > 0) return problem(`${node} lacks its ${list(lacks)}`, `enable that for ${node}`);
  const local = localVolumes(guest);
  if (node === guest.node || (local.length === 0 && !isReplicated(guest))) return null;
  const single = local.find(({ isReplicable }) => !isReplicable);
  if (single !== undefined)
    return problem(`its volume ${single.id} exists only on ${guest.node}`, 'move that volume to shared storage');
  const replicaNodes = guest.replicas.map((each) => each.node);
  if (replicaNodes.includes(node)) return null;
  const nodes = list([...new Set([guest.node, ...replicaNodes])].sort());
  return problem(`its ZFS volumes exist only on ${nodes}`, `add a replication job to ${node}`);
}

/** Like `missingData`, for the node that has asked. Only that knows which media and paths it has. */
export function missingHere(guest: Guest, self: string): Problem | null {
  const missing = guest.node === self ? undefined : guest.preconditions?.unmovable.find(({ isMissing }) => isMissing);
  if (missing === undefined) return missingData(guest, self);
  return problem(`${missing.id} does not exist on ${self}`, 'provide it there, or detach it from the guest');
}

/** Returns why Proxmox VE refuses to migrate the guest, live or not; null if it has no such objection. */
export function refusalToMigrate({ preconditions }: Guest): Omit<MigrationBlocker, 'sid'> | null {
  const [first] = preconditions?.unmovable ?? [];
  if (first === undefined) return null;
  const remedy = first.id.startsWith('/')
    ? 'mark it with shared=1 if all nodes have it'
    : 'eject it, and delete any snapshot that has it';
  return {
    reason: `Proxmox VE migrates no guest with the local ${first.id.startsWith('/') ? 'path' : 'medium'} ${first.id}`,
    remedy,
  };
}

/** Returns what keeps a guest on the node that has its file; null if nothing does. */
export function blockerOf(guest: Guest, nodes: readonly string[]): Omit<MigrationBlocker, 'sid'> | null {
  const refusal = refusalToMigrate(guest);
  if (refusal !== null) return refusal;
  const others = nodes.filter((node) => node !== guest.node);
  const [volume] = localVolumes(guest);
  if (volume !== undefined && others.every((node) => missingData(guest, node) !== null))
    return {
      reason: `no other node has its volume ${volume.id}`,
      remedy: 'move that to shared storage, or replicate it',
    };
  // A migration is Holdfast's own, and its lock outlasts the move by a moment.
  return guest.lock === null || guest.lock === 'migrate' ? null : { reason: `it is locked (${guest.lock})` };
}
