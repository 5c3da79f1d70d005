/** Selects the node on which a resource starts. One with a requirement on its own node has no choice. */

import { type NodeSelection, selectNode } from '../../placement/placement.js';
import type { PlacementQuery } from '../../placement/situation.js';
import type { ServiceRecord } from '../../state/cluster-state.js';
import { hostOf, nodeOf, type Round } from '../round.js';
import { obstacleToPlace } from './moves.js';
import { basesOf } from './requirements.js';

/** Call this only when all of the resource's requirements are running. */
export function selectStart(
  service: ServiceRecord,
  round: Round,
  query: PlacementQuery,
): Pick<NodeSelection, 'nodeId' | 'reason'> {
  const [base, ...others] = basesOf(service, round);
  const node = round.placement.node(base?.nodeId ?? 0);
  if (base === undefined || node === null) {
    const selection = selectNode(round.placement, query);
    if (selection.nodeId === null && selection.lacksMemory) round.withoutRoom.add(service.sid);
    return selection;
  }
  const beside = `it has to run together with ${base.sid} on ${node.name}`;
  const apart = others.find(({ nodeId }) => nodeId !== base.nodeId);
  if (apart !== undefined) return { nodeId: null, reason: `${beside}, and ${apart.sid} is not there yet` };
  const unavailable =
    node.unavailable === null || isOnlyInMaintenance(base, round) ? null : `${node.name} ${node.unavailable}`;
  const obstacle = unavailable ?? obstacleToPlace(service, round, node);
  return obstacle === null
    ? { nodeId: node.nodeId, reason: beside }
    : { nodeId: null, reason: `${beside}, but ${obstacle}` };
}

/** If the base of a stack cannot leave a node in maintenance, the stack runs there rather than nowhere. */
function isOnlyInMaintenance(base: ServiceRecord, round: Round): boolean {
  const record = nodeOf(round, base.nodeId);
  const lrm = hostOf(round, base)?.lrm;
  return (
    record?.maintenance === true &&
    record.state === 'online' &&
    record.power === undefined &&
    lrm?.canRun === true &&
    !lrm.leaving
  );
}
