/**
 * Selects the node for a colocation set, and says why. The filters rule nodes out, and of the rest, those with the
 * mildest objections are scored. Nodes stay in the order of their names, which breaks all ties.
 */

import { assert } from '../errors.js';
import { headingFor, type PlacedResource, type PlacementContext, type PlacementNode } from './context.js';
import { rulesKeep } from './filters.js';
import { meritOf, type Shortlists } from './merits.js';
import { type Objection, objectionsTo, penaltyOf } from './objections.js';
import { classOf, isOrigin, least, type PlacementQuery, type Situation, situationOf, turnOf } from './query.js';
import { whyNone } from './reasons.js';
import { sparingNodes } from './room.js';

export interface NodeSelection {
  readonly nodeId: number | null;
  /** The reason for this node, or for none, as a clause that could follow "because". */
  readonly reason: string;
  /** This node has too little free memory, or there is none because of memory. */
  readonly lacksMemory: boolean;
}

interface Choice {
  readonly node: PlacementNode;
  readonly reason: string;
}

export function selectNode(context: PlacementContext, query: PlacementQuery): NodeSelection {
  const situation = situationOf(context, query);
  const target = context.node(query.targetId ?? null);
  const isAllowed = (node: PlacementNode): boolean => classOf(situation.set, node) >= 0;
  const candidates = query.targetId === undefined ? context.available.filter(isAllowed) : target ? [target] : [];
  // Usually the best node passes all filters, and the others need not be asked.
  const isPlain = query.urgency !== 'joining' && situation.set.antiAffinities.length === 0;
  const first = isPlain ? choose(situation, candidates, { allowed: candidates }) : null;
  if (first !== null && objectionsTo(situation, first.node, () => true).length === 0)
    return { nodeId: first.node.nodeId, reason: first.reason, lacksMemory: false };
  const permitted = new Map<PlacementNode, readonly Objection[]>();
  let lacksMemory = false;
  for (const node of candidates) {
    const objections = objectionsTo(situation, node, ({ forbids }) => forbids);
    const veto = objections.find(({ forbids }) => forbids);
    if (veto === undefined) permitted.set(node, objections);
    lacksMemory ||= veto?.kind === 'memory';
  }
  const left = mildest(situation, permitted);
  const choice = choose(situation, left, { allowed: candidates, permitted: [...permitted.keys()], mildest: left });
  if (choice === null) return { nodeId: null, lacksMemory, reason: whyNone(situation) };
  const objections = permitted.get(choice.node);
  assert(objections !== undefined, `${choice.node.name} is selected, although a filter forbids it`);
  const [gravest] = objections;
  const reason = gravest ? `${choice.reason}; ${gravest.reason}, but no other node is better` : choice.reason;
  return { nodeId: choice.node.nodeId, reason, lacksMemory: objections.some(({ kind }) => kind === 'free-memory') };
}

/** Returns the node on which the resource would start now, on this one if given; null if there is none. */
export function nodeForStart(context: PlacementContext, sid: string, targetId?: number): number | null {
  return selectNode(context, { sid, kind: 'start', urgency: 'down', isSticky: true, targetId }).nodeId;
}

/** Returns where the resource would run if its node were lost; null if there is no such node. */
export function otherNodeFor(context: PlacementContext, sid: string): number | null {
  const hostId = context.resource(sid)?.nodeId;
  const excludes = ({ nodeId, name }: PlacementNode): string | null => (nodeId === hostId ? `it leaves ${name}` : null);
  return selectNode(context, { sid, kind: 'start', urgency: 'down', excludes }).nodeId;
}

/** A set that runs apart gathers on one of its own nodes, which takes the fewest moves, unless that has kept failing. */
function mildest(situation: Situation, permitted: ReadonlyMap<PlacementNode, readonly Objection[]>): PlacementNode[] {
  const { query, homes, asker } = situation;
  const all = [...permitted.keys()];
  const isOwn = (node: PlacementNode): boolean =>
    (homes.has(node.nodeId) || node.nodeId === asker.nodeId) &&
    !permitted.get(node)?.some(({ kind }) => kind === 'failed-migration');
  const own = query.urgency === 'joining' ? all.filter(isOwn) : [];
  return least(own.length > 0 ? own : all, (node) => penaltyOf(permitted.get(node) ?? []));
}

/** @param shortlists how the nodes were found, which only the reason needs */
function choose(situation: Situation, nodes: readonly PlacementNode[], shortlists: Shortlists): Choice | null {
  const { set } = situation;
  const settled = set.failback ? null : (joining(situation, nodes) ?? staying(situation, nodes));
  if (settled !== null) return settled;
  const preferred = least(nodes, (node) => classOf(set, node));
  const origin = preferred.find(({ nodeId }) => isOrigin(situation, nodeId));
  if (origin !== undefined) return { node: origin, reason: `it returns to ${origin.name} after maintenance` };
  return joining(situation, preferred) ?? staying(situation, preferred) ?? best(situation, preferred, shortlists);
}

/** Follows a member that is on its way. Otherwise chooses the node with the most members, and on a tie not its own. */
function joining({ query, set, asker, members, homes }: Situation, nodes: readonly PlacementNode[]): Choice | null {
  if (members.length === 1) return null;
  const others = ({ nodeId }: PlacementNode): readonly PlacedResource[] =>
    query.kind === 'move'
      ? (homes.get(nodeId) ?? [])
      : members.filter((each) => each !== asker && (headingFor(each) ?? each.expectedNodeId) === nodeId);
  const isOwn = ({ nodeId }: PlacementNode): boolean => query.kind === 'move' && nodeId === asker.nodeId;
  const awaited = least(
    nodes.filter((node) => others(node).length > 0),
    (node) => -Number(others(node).some(({ targetNodeId }) => targetNodeId !== null)),
  );
  const [node] = least(awaited, (each) => -others(each).length - (isOwn(each) ? 0.5 : 0));
  return node ? { node, reason: `${rulesKeep(set.ruleIds)} it together with resources on ${node.name}` } : null;
}

function staying({ query, set, asker }: Situation, nodes: readonly PlacementNode[]): Choice | null {
  const node = query.isSticky ? nodes.find(({ nodeId }) => nodeId === asker.nodeId) : undefined;
  if (node === undefined) return null;
  const rest = set.failback ? '' : ', and does not fail back automatically';
  if (asker.unusedNode === undefined)
    return { node, reason: `${asker.isActive ? 'it has no reason to move' : `it was on ${node.name} before`}${rest}` };
  // A resource on DRBD gets the node on which it is added, even if nobody asks for that.
  const isRequested = asker.unusedNode === 'requested' && node.replicaOf?.(asker.sid) === undefined;
  return {
    node,
    reason: isRequested
      ? `${node.name} was asked for when it was added`
      : `it was already assigned to ${node.name}${rest}`,
  };
}

function best(situation: Situation, nodes: readonly PlacementNode[], shortlists: Shortlists): Choice | null {
  const { context, asker } = situation;
  if (nodes.length === 0) return null;
  const due = least(nodes, (node) => turnOf(situation, node));
  const scores = context.usage.scores(asker.load);
  const scoreOf = ({ nodeId }: PlacementNode): number => scores?.get(nodeId) ?? context.usage.resources(nodeId);
  const sparing = sparingNodes(situation, due);
  const settled = situation.query.kind === 'move' ? least(sparing, (node) => Number(node.awaitsReboot ?? 0)) : sparing;
  const [node, ...equals] = least(settled, scoreOf);
  assert(node !== undefined, 'scoring has dropped every node');
  const scored = { node, equals, isByLoad: scores !== null };
  return { node, reason: meritOf(situation, { ...shortlists, preferred: nodes, due, sparing, settled }, scored) };
}
