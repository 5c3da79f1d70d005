/** Accepting a DRBD replica that may be stale. */

import { HoldfastError } from '../../core/errors.js';
import { presentLoads } from '../../core/manager/input.js';
import { whyClaimFails } from '../../core/state/apply/drbd.js';
import { currentIdsOf, isAcceptable, replicaStateOf } from '../../core/state/drbd.js';
import { managerInputOf } from '../controlled-agent.js';
import { serviceNamed } from '../known-names.js';
import { knownNode } from '../known-nodes.js';
import { type PlannedChange, planned, type RowContext } from './planned-change.js';
import { movedFor } from './stacks.js';

export function refuseUnconfirmedLoss(sid: string, isConfirmed: boolean): void {
  if (isConfirmed) return;
  const text = `accepting a replica of ${sid} may lose data: send "confirmed": true, at first in a dry run`;
  throw new HoldfastError('HF_ARGUMENT', text);
}

export function planAcceptReplica({ state, agent }: RowContext, name: string, node: string): PlannedChange {
  const service = serviceNamed(state, movedFor(state, name));
  const { sid } = service;
  const { nodeId, name: host } = knownNode(state, node);
  const loads = presentLoads(managerInputOf(agent));
  const reportOf = (id: number) => loads.get(id)?.drbd?.find((each) => each.sid === sid);
  const stateOf = (id: number) => replicaStateOf(service.drbd, currentIdsOf(state, service), id, reportOf(id));
  const refuse = (text: string): never => {
    throw new HoldfastError('HF_CONFLICT', `nothing was changed, because ${text}`);
  };
  const { disk, names } =
    reportOf(nodeId) ?? refuse(`${host} reports no DRBD replica of ${sid}: see 'holdfast status'`);
  const current = [...loads.keys()].find((id) => stateOf(id) === 'current');
  if (current !== undefined)
    refuse(
      `the replica of ${sid} on ${state.nodes[current]?.name} is current: use that, or take its DRBD resource down`,
    );
  if (!isAcceptable(disk)) refuse(`the replica of ${sid} on ${host} is ${disk}, and unusable: bring back its peer`);
  const command = { type: 'service-drbd-changed', sid, nodeId, claim: { kind: 'accepted', names } } as const;
  const obstacle = whyClaimFails(state, service, command);
  if (obstacle !== null) refuse(obstacle);
  const loss =
    stateOf(nodeId) === 'stale'
      ? `the replica on ${host} is stale: everything that ${sid} has written since it lost its peer will be lost`
      : `the replica on ${host} may be stale: nothing is lost if it was in sync when its peer failed, and otherwise everything that ${sid} has written without it`;
  return planned(sid, command, [
    loss,
    'if the peer comes back, DRBD reports a split brain and keeps both replicas: see holdfast-drbd(7)',
  ]);
}
