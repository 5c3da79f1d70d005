/** Says why no other node can take a resource that has to leave its node. */

import { headingFor, type PlacementNode } from '../placement/context.js';
import { whyTooSmall } from '../placement/reasons.js';
import type { Bundle } from '../placement/rules.js';
import { barredBy, situationOf } from '../placement/situation.js';
import type { ServiceRecord } from '../state/cluster-state.js';
import { list } from '../text.js';
import { nodeOf, type Round } from './round.js';

export interface Cause {
  /** A clause that could follow "because". */
  readonly reason: string;
  /** What the operator can do about it, as a clause. Absent if it resolves by itself. */
  readonly remedy?: string;
  /** A failed move is retried within this time. */
  readonly retryInS?: number;
}

/**
 * Returns null if another node can take it, or will be able to in a moment, for instance once a resource with negative
 * affinity has left that node. Placement would give the same answer, but compares all nodes to find the best one. Here
 * the first one settles it.
 */
export function whyNoOtherNode(service: ServiceRecord, round: Round): Cause | null {
  const bundle = round.placement.bundle(service.sid);
  const obstacles: Cause[] = [];
  let forbidden = 0;
  for (const node of round.placement.nodes) {
    if (node.nodeId === service.nodeId || nodeOf(round, node.nodeId)?.state === 'gone') continue;
    if (round.input.witnessIds.includes(node.nodeId)) continue;
    if (bundle.choice?.classes.some((names) => names.includes(node.name)) === false) {
      forbidden += 1;
      continue;
    }
    const obstacle = obstacleOn(node, service, bundle, round);
    if (obstacle === null) return null;
    obstacles.push(obstacle);
  }
  const limit = forbidden > 0 ? limitOf(service, bundle, round) : null;
  const reasons = list(obstacles.map(({ reason }) => reason));
  const remedies = [obstacles[0]?.remedy, limit?.remedy].filter((remedy) => remedy !== undefined);
  return {
    reason: [limit?.reason, reasons].filter(Boolean).join(', and ') || 'the cluster has no other node',
    remedy: [...new Set(remedies), `stop ${service.sid}`].join(', or '),
  };
}

/** Names the rule or the group that allows only some nodes. */
function limitOf({ sid, group }: ServiceRecord, { choice, sids }: Bundle, round: Round): Cause | null {
  if (choice === null) return null;
  const { rules, services } = round.input.state;
  const rule = rules[choice.ruleId];
  // Placement treats a group as a rule whose id ends with the group's name.
  const isBound = (other: string): boolean =>
    rule?.resources.includes(other) ?? choice.ruleId.endsWith(`-${services[other]?.group}`);
  const bound = isBound(sid) ? undefined : sids.find(isBound);
  const kind = rule === undefined ? 'group' : 'rule';
  const name = rule?.id ?? services[bound ?? sid]?.group ?? group;
  const allowed = list(choice.classes.flat()) || 'no node';
  const limit = `${kind} ${name} allows only ${allowed}`;
  return {
    reason: bound === undefined ? limit : `it is kept together with ${bound}, for which ${limit}`,
    remedy: `change the ${kind}`,
  };
}

/** Returns what rules the node out; null if nothing does, or if that is about to end. */
function obstacleOn(node: PlacementNode, { sid }: ServiceRecord, bundle: Bundle, round: Round): Cause | null {
  const { name, nodeId, unavailable } = node;
  if (unavailable !== null) return absence(node, unavailable, round);
  const situation = situationOf(round.placement, { sid, preference: 'none', failedNodeIds: [] });
  const tooSmall = whyTooSmall(round.placement, sid, node);
  if (tooSmall !== null)
    return { reason: tooSmall, remedy: "free memory there, or run 'holdfast options overcommit=1'" };
  const barred = barredBy(situation, node);
  if (barred !== null) return { reason: `${name} cannot run it (${barred})`, remedy: `fix that on ${name}` };
  for (const { ruleId, sids } of bundle.separations) {
    const rivals = sids.filter((other) => !bundle.sids.includes(other) && remainsOn(other, nodeId, round));
    if (rivals.length > 0)
      return { reason: `rule ${ruleId} keeps it apart from ${list(rivals)} on ${name}`, remedy: 'change the rule' };
  }
  return null;
}

/** True if the resource is on the node or moving there, and is neither leaving nor being stopped. */
function remainsOn(sid: string, nodeId: number, { placement, input }: Round): boolean {
  const service = placement.service(sid);
  return service !== null && headingFor(service) === nodeId && input.state.services[sid]?.state !== 'request_stop';
}

/** Returns null if the node is about to join. */
function absence({ name, nodeId }: PlacementNode, unavailable: string, round: Round): Cause | null {
  const { members, unheard } = round.input;
  const record = nodeOf(round, nodeId);
  const heartbeat = members.get(nodeId);
  const reason = `${name} ${unavailable}`;
  if (unheard.has(nodeId)) return null;
  if (heartbeat === undefined) return { reason, remedy: `bring back ${name}` };
  if (record?.state !== 'online' || record.bootId !== heartbeat.bootId) return null;
  if (record.maintenance) return { reason, remedy: `take ${name} out of maintenance` };
  return { reason, remedy: heartbeat.lrm.leaving ? `wait until ${name} is back` : `fix ${name}` };
}
