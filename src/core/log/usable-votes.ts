/**
 * The single answer to "can the cluster lose this node?". Corosync counts every host in its ring, but a lease needs a
 * quorum of agents that grant it, and a failover needs a quorum of agents that store the log. So only agents count here.
 *
 * No proof of §2 rests on this. A wrong answer costs a reset or a needless wait.
 */

import type { Heartbeat } from '../protocol/messages.js';
import { type ClusterState, isFenced } from '../state/cluster-state.js';
import { type Electorate, isDeviceQuorum, isQuorum } from '../state/electorate.js';

/** The agents that are there. node/attendance.ts collects them, and the manager's input has the required fields too. */
export interface Attendance {
  readonly state: ClusterState;
  /** While the votes change, it includes the former ones, and a quorum is needed of both. */
  readonly electorate: Electorate;
  /** The last heartbeat of each agent in the view. */
  readonly members: ReadonlyMap<number, Heartbeat>;
  /** Agents that are heard only over the heartbeat disk, each with the nodes to which it grants leases there. */
  readonly isolated?: ReadonlyMap<number, readonly number[]>;
}

/** What becomes of the other nodes. */
export interface Prospect {
  /** They keep their leases and can commit, so resources keep running and fail over. */
  readonly isSafe: boolean;
  /** If not, those that run resources are reset. */
  readonly keepsLeases: boolean;
}

/** True if the agent can take part in a failover. A lost store counts again once it has caught up, and so does a halted log. */
export function canStore({ storing, stored, isLogHalted }: Heartbeat): boolean {
  return storing && stored?.valid === true && !isLogHalted;
}

/** True if the agent has just joined, and has stored nothing yet. That is no fault. */
export function isJoining({ storing, stored }: Heartbeat): boolean {
  return storing && stored === null;
}

/** True if the agent may be gone at any moment: it is being stopped, or its node is about to go down or to be reset. */
export function isDeparting(state: ClusterState, nodeId: number, { lrm, bootId }: Heartbeat): boolean {
  const power = state.nodes[nodeId]?.power;
  const isPoweredOff = power?.phase === 'off' && power.bootId === bootId;
  return lrm.leaving || lrm.isEnded === true || isPoweredOff || (isFenced(state, nodeId, bootId) && !lrm.awaitsReboot);
}

/**
 * May these nodes go down together, or their agents?
 * @param staysOn says which of the departing agents count all the same, because they will stay if they are needed
 */
export function mayGoDown(
  { state, electorate, members, isolated }: Attendance,
  nodeIds: readonly number[],
  staysOn: (nodeId: number, heartbeat: Heartbeat) => boolean = () => false,
): Prospect {
  const left = [...members].filter(
    ([id, heartbeat]) => !nodeIds.includes(id) && (!isDeparting(state, id, heartbeat) || staysOn(id, heartbeat)),
  );
  // A node that does not reach the quorum device gets no lease from it, and holds up a failover (§3).
  const haveDevice = left.every(([, { deviceIsVoting }]) => deviceIsVoting);
  const suffice = (ids: readonly number[]): boolean =>
    isQuorum(electorate, ids) || (haveDevice && ids.length > 0 && isDeviceQuorum(electorate, ids));
  const storingIds = left.filter(([, heartbeat]) => canStore(heartbeat)).map(([id]) => id);
  if (suffice(storingIds)) return { isSafe: true, keepsLeases: true };
  const leftIds = left.map(([id]) => id);
  const diskIds = [...(isolated ?? [])].flatMap(([id, granteeIds]) =>
    !nodeIds.includes(id) && leftIds.every((each) => granteeIds.includes(each)) ? id : [],
  );
  return { isSafe: false, keepsLeases: suffice(leftIds) || isQuorum(electorate, [...leftIds, ...diskIds]) };
}

/** The quorum of the other nodes if one is powered off: it survives a further loss, it survives none, or it is lost. */
export type QuorumLeft = 'spare' | 'bare' | 'none';

export function quorumLeftBy(attendance: Attendance, nodeId: number): QuorumLeft {
  if (!mayGoDown(attendance, [nodeId]).isSafe) return 'none';
  return [...attendance.members.keys()].every((id) => mayGoDown(attendance, [nodeId, id]).isSafe) ? 'spare' : 'bare';
}

/** Returns what an unsafe loss causes, as a clause. */
export function consequenceOf({ keepsLeases }: { readonly keepsLeases?: boolean }, others = 'the others'): string {
  return keepsLeases
    ? `${others} cannot commit, so nothing fails over`
    : `${others} lose quorum and all resources stop`;
}
