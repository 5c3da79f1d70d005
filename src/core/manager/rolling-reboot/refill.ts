/**
 * Ends a rolling reboot with as many resources on each node as it had. Otherwise the last node would stay empty. Only what
 * the run has moved anyway moves again, and only by live migration.
 */

import type { PlacementNode } from '../../placement/context.js';
import { classOf } from '../../placement/query.js';
import { resourcesByNode } from '../../state/apply/rolling-reboot.js';
import type { ServiceRecord } from '../../state/cluster-state.js';
import { activeReboot, type RollingReboot } from '../../state/rolling-reboot.js';
import { movesLive, resourcesOf } from '../input.js';
import { plan } from '../planner/planner.js';
import type { Round } from '../round.js';
import { isSteady } from '../services/moves.js';

export function refill(round: Round): void {
  const run = activeReboot(round.state);
  if (run?.phase !== 'refilling' || run.pause !== null || round.moving > 0) return;
  const surplus = resourcesByNode(round.state);
  const add = (nodeId: number, count: number): void => void surplus.set(nodeId, (surplus.get(nodeId) ?? 0) + count);
  for (const { nodeId, resources } of run.shares) add(nodeId, -resources);
  for (const resource of resourcesOf(round.input)) {
    const host = round.placement.node(resource.nodeId);
    const spare = surplus.get(host?.nodeId ?? 0) ?? 0;
    if (host === null || spare <= 0 || round.decided.has(resource.sid)) continue;
    const members = round.membersOf(resource).filter(({ state }) => state !== 'stopped');
    if (members.length > spare || !mayRefill(resource, members, run, round)) continue;
    const set = round.placement.setOf(resource.sid);
    const excludes = (node: PlacementNode): string | null => {
      if (classOf(set, node) > classOf(set, host)) return `its rules prefer ${host.name} to ${node.name}`;
      return (surplus.get(node.nodeId) ?? 0) + members.length > 0 ? `${node.name} has its resources back` : null;
    };
    const reason = (_: string, targetId: number): string =>
      `${round.nameOf(targetId)} has fewer resources than before the rolling reboot`;
    plan([{ cause: 'refill', resource, excludes, reason }], round);
    const targetId = round.placement.resource(resource.sid)?.targetNodeId;
    if (targetId == null) continue;
    add(host.nodeId, -members.length);
    add(targetId, members.length);
  }
}

function mayRefill(
  resource: ServiceRecord,
  members: readonly ServiceRecord[],
  run: RollingReboot,
  round: Round,
): boolean {
  const isFree = (member: ServiceRecord): boolean =>
    isSteady(member, round) &&
    member.nodeId === resource.nodeId &&
    member.autoRebalance &&
    member.failedMoves === 0 &&
    movesLive(member, round.hostOf(member));
  const mayReturn = resource.uid > run.index && round.placement.setOf(resource.sid).failback;
  return mayReturn && members.includes(resource) && members.every(isFree);
}
