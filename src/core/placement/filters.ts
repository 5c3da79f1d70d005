/**
 * The placement constraints, one filter per row. Every start and every move is checked against this table, and
 * `explain`, dry runs and refusals print what it returns. See README.md.
 */

import { typeOf } from '../names.js';
import { withoutRemedy } from '../problem.js';
import { remedyForReplica, wordsForReplica } from '../state/drbd.js';
import { list } from '../text.js';
import { headingFor, isPresentOn, type NodeFault, type PlacedResource, type PlacementNode, sizeOf } from './context.js';
import { lackOfFreeMemory, lackOfMemory, lackText } from './memory.js';
import { classOf, isOrigin, type Situation, type urgencies } from './query.js';
import { nameOfChoice } from './rules.js';

/** What a filter has against a node. */
export interface Reason {
  /** A clause that names the node, and calls the resource that asks "it". */
  readonly reason: string;
  /** What the operator can do about it. Absent if it resolves by itself. */
  readonly remedy?: string | undefined;
}

export interface Filter {
  /**
   * `set`: it is asked once. `member`: for each member that would have to run on the node, unless the set stays there.
   * `newcomer`: only for members that are not on that node, and did not last run there.
   */
  readonly scope: 'set' | 'member' | 'newcomer';
  /** It forbids the node up to this urgency. For more urgent queries, the node is a last resort. Null: it always is. */
  readonly forbidsUpTo: (typeof urgencies)[number] | null;
  /** It also forbids a node that an operator has chosen. */
  readonly refusesRequest?: true;
  /**
   * No start could succeed against it. So a member that is down may not even try its own node, and the rest of its set does
   * not start where it could not follow.
   */
  readonly isCertain?: true;
  /** It ends within a minute, or becomes another objection. So it also forbids the node to a query that can wait. */
  readonly isBrief?: true;
  /** Returns why a running resource has to leave this node. */
  readonly evicts?: (situation: Situation, node: PlacementNode) => Reason | null;
  readonly test: (situation: Situation, node: PlacementNode, member: PlacedResource) => Reason | null;
}

const always = { forbidsUpTo: 'down', refusesRequest: true } as const;
/** The node may be fine, and is worth the risk only for what cannot stay where it is. */
const unproven = { scope: 'newcomer', forbidsUpTo: 'should-leave' } as const;

/** The gravest comes first: of two last resorts, the one whose first objection stands lower is taken. */
export const filters = {
  'node-rule': { scope: 'set', ...always, evicts: nodeRule, test: nodeRule },
  availability: { scope: 'set', ...always, test: availability },
  'anti-affinity': { scope: 'set', ...always, evicts: lastingConflict, test: antiAffinity },
  cause: { scope: 'set', ...always, test: ({ query }, node) => because(query.excludes?.(node)) },
  colocation: { scope: 'set', forbidsUpTo: 'down', test: colocation },
  // The report may be a second old. The driver refuses a request itself.
  'migration-blocker': { scope: 'member', forbidsUpTo: 'down', test: migrationBlocker },
  claim: { scope: 'member', ...always, isCertain: true, test: claim },
  replica: { scope: 'member', ...always, isCertain: true, test: replica },
  'older-definition': { scope: 'member', ...always, isCertain: true, test: olderDefinition },
  preflight: { scope: 'newcomer', ...always, test: preflight },
  storage: { scope: 'member', ...always, test: fault('storage', 'lasting') },
  network: { scope: 'member', forbidsUpTo: 'down', test: fault('network', 'lasting') },
  memory: { scope: 'set', ...always, test: memoryLimit },
  'older-state': { scope: 'member', forbidsUpTo: 'must-leave', refusesRequest: true, test: olderState },
  'pending-reset': { scope: 'member', forbidsUpTo: 'must-leave', test: pendingReset },
  'undated-network-fault': { scope: 'newcomer', forbidsUpTo: 'must-leave', test: fault('network', 'undated') },
  'failed-start': { scope: 'newcomer', forbidsUpTo: 'optional', test: failedStart },
  'free-memory': { scope: 'set', forbidsUpTo: 'should-leave', test: freeMemory },
  'new-storage-fault': { ...unproven, isBrief: true, refusesRequest: true, test: fault('storage', 'new') },
  'new-network-fault': { ...unproven, isBrief: true, test: fault('network', 'new') },
  'suspected-network-fault': { ...unproven, test: fault('network', 'suspected') },
  unchecked: { ...unproven, isBrief: true, test: unchecked },
  'older-replica': { scope: 'newcomer', forbidsUpTo: null, test: olderReplica },
  difference: { scope: 'newcomer', forbidsUpTo: 'optional', test: difference },
  'migration-obstacle': { scope: 'newcomer', forbidsUpTo: 'optional', test: migrationObstacle },
  'failed-migration': { scope: 'newcomer', forbidsUpTo: null, test: failedMigration },
  // The other resource would only have to take the node with the milder objection instead.
  'expected-anti-affinity': { scope: 'set', forbidsUpTo: 'optional', test: expectedAntiAffinity },
  'common-network-fault': { scope: 'newcomer', forbidsUpTo: 'optional', test: commonNetworkFault },
  'past-fault': { scope: 'newcomer', forbidsUpTo: 'optional', test: pastFault },
  unstable: { scope: 'newcomer', forbidsUpTo: 'optional', test: unstable },
} as const satisfies Record<string, Filter>;

export type FilterKind = keyof typeof filters;

function because(reason: string | false | null | undefined, remedy?: string): Reason | null {
  return reason ? { reason, remedy } : null;
}

function subject({ asker }: Situation, member: PlacedResource): string {
  return member === asker ? 'it' : member.sid;
}

/** The beginning of a clause: `rule a keeps`, `rules a and b keep`. */
export function rulesKeep(ruleIds: readonly string[]): string {
  return ruleIds.length === 1 ? `rule ${ruleIds[0]} keeps` : `rules ${list(ruleIds)} keep`;
}

// ---- rules ----

function nodeRule({ set, asker }: Situation, node: PlacementNode): Reason | null {
  const { choice } = set;
  if (choice === null || classOf(set, node) >= 0) return null;
  const limit = `${nameOfChoice(choice)} allows only ${list(choice.classes.flat()) || 'no node'}`;
  const bound = choice.sids.includes(asker.sid) ? undefined : set.sids.find((sid) => choice.sids.includes(sid));
  const reason = bound === undefined ? limit : `it is kept together with ${bound}, for which ${limit}`;
  return because(reason, `change the ${choice.group === null ? 'rule' : 'group'}`);
}

function antiAffinity({ context, set }: Situation, { nodeId, name }: PlacementNode): Reason | null {
  const rule = context.conflictOn(set, nodeId);
  if (rule === undefined) return null;
  const others = rule.sids.filter((sid) => context.setOf(sid) !== set && isPresentOn(context.resource(sid), nodeId));
  const stays = (sid: string): boolean => {
    const other = context.resource(sid);
    return other !== null && headingFor(other) === nodeId && !other.isStopping;
  };
  const reason = `rule ${rule.ruleId} keeps it apart from ${list(others)} on ${name}`;
  return because(reason, others.some(stays) ? 'change the rule' : undefined);
}

/** A set that is already leaving or stopping evicts no other. Otherwise two that are kept apart would both move. */
function lastingConflict({ context, set }: Situation, { nodeId, name }: PlacementNode): Reason | null {
  if (context.conflictOn(set, nodeId) === undefined) return null;
  const isLeaving = (each: PlacedResource): boolean => each.nodeId === nodeId && each.targetNodeId !== null;
  const stays = (sid: string): boolean => {
    const [other, its] = [context.resource(sid), context.setOf(sid)];
    return (
      its !== set && isPresentOn(other, nodeId) && !other?.isStopping && !context.resources(its.sids).some(isLeaving)
    );
  };
  const rule = set.antiAffinities.find(({ sids }) => sids.some(stays));
  return because(
    rule && `rule ${rule.ruleId} keeps it apart from ${list(rule.sids.filter(stays))} on ${name}`,
    'change the rule',
  );
}

/** Waiting for the other resource would be wrong, because it may be waiting for this one. */
function expectedAntiAffinity({ context, set, asker }: Situation, { nodeId, name }: PlacementNode): Reason | null {
  const rule = isPresentOn(asker, nodeId) ? undefined : context.conflictOn(set, nodeId, 'expected');
  return because(rule && `rule ${rule.ruleId} keeps it apart from a resource that is about to start on ${name}`);
}

/** A resource starts beside its set, unless it cannot, or the set is about to leave for this node. */
function colocation(situation: Situation, node: PlacementNode): Reason | null {
  const { context, query, set, asker, homes } = situation;
  if (query.kind === 'move' || query.targetId !== undefined || homes.has(node.nodeId)) return null;
  for (const [homeId, others] of homes) {
    const home = context.node(homeId);
    if (home?.unavailable !== null || classOf(set, home) < 0 || context.conflictOn(set, homeId)) continue;
    if (query.excludes?.(home) || (asker.failedNodeIds.includes(homeId) && asker.nodeId !== homeId)) continue;
    if (set.failback && (classOf(set, node) < classOf(set, home) || isOrigin(situation, node.nodeId))) continue;
    const sids = list(others.map(({ sid }) => sid));
    return because(`${rulesKeep(set.ruleIds)} it together with ${sids} on ${home.name}`, 'change the rule');
  }
  return null;
}

// ---- the node ----

function availability({ query }: Situation, { name, unavailable }: PlacementNode): Reason | null {
  // What cannot leave a node in maintenance runs there rather than nowhere.
  if (unavailable === null || (query.isConfined && unavailable.kind === 'maintenance')) return null;
  return because(`${name} ${unavailable.reason}`, unavailable.remedy);
}

function migrationBlocker(situation: Situation, node: PlacementNode, member: PlacedResource): Reason | null {
  const host = situation.context.blockingNode(member.sid);
  const blocker = host === node ? undefined : host?.migrationBlockers?.get(member.sid);
  if (host === undefined || blocker === undefined) return null;
  const reason =
    member === situation.asker ? blocker.reason : `${member.sid} cannot leave ${host.name}, since ${blocker.reason}`;
  return because(reason, blocker.remedy);
}

/** The prediction may be wrong, so a resource that has to leave still tries such a node last. */
function migrationObstacle(situation: Situation, node: PlacementNode, member: PlacedResource): Reason | null {
  const { context, query } = situation;
  const { sid, running, nodeId } = member;
  // A resource on DRBD is relocated anyway.
  if (query.kind === 'start' || query.isOffline || !running || node.replicaOf?.(sid) !== undefined) return null;
  const whose = member === situation.asker ? '' : ` for ${sid}`;
  const obstacle = node.migrationObstacles?.get(sid);
  if (obstacle !== undefined)
    return because(`${node.name} reports${whose} that ${obstacle}`, `fix that on ${node.name}`);
  // The last test may be minutes old, and an operator may just have fixed the cause.
  const link = typeOf(sid) === 'vm' && query.urgency !== 'requested' && context.node(nodeId)?.brokenLinkTo?.(node.name);
  if (link) return because(withoutRemedy(link), link.remedy);
  // It holds for all nodes alike, so it does not help to choose one.
  const refusal = query.urgency === 'optional' ? context.node(nodeId)?.migrationRefusals?.get(sid) : undefined;
  return refusal === undefined
    ? null
    : because(whose === '' ? refusal.reason : `${sid} stays, since ${refusal.reason}`, refusal.remedy);
}

function claim(situation: Situation, { nodeId }: PlacementNode, member: PlacedResource): Reason | null {
  const rivalry = member.rivalries?.(situation.context).find((each) => each.nodeId !== nodeId);
  if (rivalry === undefined) return null;
  const whose = member === situation.asker ? '' : `${member.sid} cannot run there, since `;
  return because(`${whose}${withoutRemedy(rivalry)}`, rivalry.remedy);
}

/** A move sends the newest data first. */
function olderReplica({ query }: Situation, node: PlacementNode, { sid }: PlacedResource): Reason | null {
  const text = query.kind === 'start' ? node.olderReplicas?.get(sid) : undefined;
  return because(text !== undefined && `${node.name} reports for ${sid} that ${text}`);
}

function difference(_: Situation, node: PlacementNode, { sid }: PlacedResource): Reason | null {
  const text = node.differences?.get(sid);
  return because(text !== undefined && `${node.name} reports for ${sid} that ${text}`);
}

function replica(situation: Situation, { name, replicaOf }: PlacementNode, member: PlacedResource): Reason | null {
  const found = replicaOf?.(member.sid);
  if (found === undefined || found?.state === 'current') return null;
  if (found === null)
    return because(`${name} has no DRBD replica of ${subject(situation, member)}`, 'use another node');
  const whose = member === situation.asker ? 'its DRBD replica' : `the DRBD replica of ${member.sid}`;
  const words = wordsForReplica(found.state, found.resyncPercent);
  return because(`${whose} on ${name} ${words}`, remedyForReplica(found.state, name, found.names));
}

function olderDefinition(_: Situation, { missingPartOf }: PlacementNode, { sid }: PlacedResource): Reason | null {
  const missing = missingPartOf?.(sid);
  return missing?.isDefinition ? because(missing.reason, missing.remedy) : null;
}

function olderState({ query }: Situation, { missingPartOf }: PlacementNode, { sid }: PlacedResource): Reason | null {
  const missing = query.kind === 'start' || query.isOffline ? missingPartOf?.(sid) : null;
  return missing?.isDefinition === false ? because(missing.reason, missing.remedy) : null;
}

function preflight(situation: Situation, { name, obstacles }: PlacementNode, member: PlacedResource): Reason | null {
  const text = obstacles.get(member.sid);
  if (text === undefined) return null;
  return because(`${name} cannot run ${subject(situation, member)}, since ${text}`, `fix that on ${name}`);
}

function faultOf({ faults }: PlacementNode, sid: string, phase: NodeFault['phase'], kind?: NodeFault['kind']) {
  return faults.find((each) => each.phase === phase && each.kind === (kind ?? each.kind) && each.sids.has(sid));
}

function fault(kind: NodeFault['kind'], phase: NodeFault['phase']): Filter['test'] {
  return (situation, node, member) => {
    const found = faultOf(node, member.sid, phase, kind);
    if (found === undefined) return null;
    return because(`${node.name} cannot run ${subject(situation, member)}, since its ${found.text}`, found.remedy);
  };
}

/** Nodes recover from a shared outage one by one, and the resource's own may be the first. Other moves have no better choice. */
function commonNetworkFault(
  { query }: Situation,
  node: PlacementNode,
  { sid, running }: PlacedResource,
): Reason | null {
  const found = running && query.urgency === 'optional' ? faultOf(node, sid, 'common') : undefined;
  return found === undefined ? null : because(`on ${node.name}, its ${found.text}`, found.remedy);
}

function pastFault(_: Situation, node: PlacementNode, { sid, running }: PlacedResource): Reason | null {
  const found = running ? faultOf(node, sid, 'past') : undefined;
  return found === undefined ? null : because(`on ${node.name}, its ${found.text}`, found.remedy);
}

/** A network seems lost on all nodes as long as the resource's own, which may be the last to have it, has not reported. */
function unchecked({ context }: Situation, node: PlacementNode, member: PlacedResource): Reason | null {
  const { sid, nodeId, running } = member;
  if (!running) return null;
  const host = faultOf(node, sid, 'common') === undefined ? null : context.node(nodeId);
  const late = [node, host].find((each) => each?.isUnchecked(sid));
  return late ? because(`${late.name} has not checked its VM storage and networks yet`) : null;
}

/** A VM that has lost its storage or network is no better off where it is, so for that one this is only `unstable`. */
function pendingReset({ context, members }: Situation, node: PlacementNode): Reason | null {
  if (node.unstoppableSid === null) return null;
  const isDegraded = ({ sid, nodeId }: PlacedResource): boolean => {
    const host = context.node(nodeId);
    return host !== null && faultOf(host, sid, 'lasting') !== undefined;
  };
  return members.some(isDegraded) ? null : unstoppable(node);
}

function unstoppable({ name, unstoppableSid }: PlacementNode): Reason | null {
  return because(unstoppableSid && `${name} cannot stop ${unstoppableSid}`, `fix ${name}`);
}

function unstable(_: Situation, node: PlacementNode): Reason | null {
  return because(node.instability) ?? unstoppable(node);
}

// ---- memory ----

function needsUnknownMemory({ members }: Situation, { isMemoryUnknown = false }: PlacementNode): boolean {
  return isMemoryUnknown && members.some((member) => sizeOf(member) > 0);
}

function memoryLimit(situation: Situation, node: PlacementNode): Reason | null {
  // Only what has been running is worth the risk that the node has no room. This may have found none before.
  if (situation.asker.isPlainStart && needsUnknownMemory(situation, node))
    return because(`${node.name} has not reported its memory yet`);
  const lack = lackOfMemory(situation, node);
  if (lack === null) return null;
  if (node.load === null) return because(`${node.name} has not reported its memory yet`);
  return because(`${lackText(lack, node)} that it needs`, "free memory there, or run 'holdfast options overcommit=1'");
}

function freeMemory(situation: Situation, node: PlacementNode): Reason | null {
  const { query, asker, homes } = situation;
  if (homes.has(node.nodeId) || (query.isSticky && asker.nodeId === node.nodeId)) return null;
  if (needsUnknownMemory(situation, node)) return because(`${node.name} has not reported its memory yet`);
  const lack = lackOfFreeMemory(situation, node);
  return lack && because(`${lackText(lack, node)} that it may use`, 'free memory there');
}

// ---- earlier attempts ----

function failedStart(_: Situation, node: PlacementNode, { sid, failedNodeIds }: PlacedResource): Reason | null {
  if (failedNodeIds.includes(node.nodeId)) return because(`${sid} has failed to start on ${node.name}`);
  const refusal = node.refusedStarts?.get(sid);
  return because(refusal !== undefined && `${node.name} reports for ${sid} that ${refusal}`);
}

/** An optional move has no better choice than to try again. A set that is half there gets a second attempt too. */
function failedMigration({ query, homes }: Situation, node: PlacementNode, member: PlacedResource): Reason | null {
  if (query.urgency === 'optional' || query.kind === 'start' || query.isOffline || member.failedTargetIds.length === 0)
    return null;
  const failures = member.failedTargetIds.filter((nodeId) => nodeId === node.nodeId).length;
  return because(failures > Number(homes.has(node.nodeId)) && `${member.sid} has failed to migrate to ${node.name}`);
}
