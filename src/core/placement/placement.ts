/**
 * Decides on which node a resource should run, and says why: see `selectNode`.
 *
 * Strict rules are never broken. If no preferred node can take the resource, the next class of nodes is tried. A node
 * without enough memory is selected only with `overcommit`, and only if there is no other. Ties are broken by name, so
 * that the result is deterministic.
 */

import { compareText } from '../names.js';
import type { PlacementContext, PlacementNode } from './context.js';
import { type ConsideredNode, considerNodes, lackOfRoom, rulesKeep, whyNone, whyNoRoom } from './reasons.js';
import { sparingNodes } from './room.js';
import {
  hasRoom,
  holdingMate,
  homeAmong,
  isOpen,
  lackOfMemory,
  type PlacementQuery,
  returnsTogether,
  type Situation,
  situationOf,
} from './situation.js';
import type { Scheduling } from './usage.js';

export interface NodeSelection {
  readonly nodeId: number | null;
  /** The reason for this node, or for none, as a clause that could follow "because". */
  readonly reason: string;
  /** No allowed node has enough free memory, so this one has too little as well, or there is none. */
  readonly lacksMemory: boolean;
  /** Every node of the cluster, by name; empty unless requested. */
  readonly considered: readonly ConsideredNode[];
}

interface Choice {
  readonly node: PlacementNode;
  readonly reason: string;
  readonly lacksMemory?: boolean;
}

export function selectNode(context: PlacementContext, query: PlacementQuery): NodeSelection {
  const situation = situationOf(context, query);
  // Some nodes are avoided at first (`isChoosy`), and used if there is no other.
  const choice = choose(situationOf(context, query, true)) ?? choose(situation) ?? whereItFailed(context, query);
  const noRoom = choice === null ? whyNoRoom(situation) : null;
  return {
    nodeId: choice?.node.nodeId ?? null,
    reason: choice?.reason ?? noRoom ?? whyNone(situation),
    lacksMemory: choice?.lacksMemory ?? noRoom !== null,
    considered: query.explain ? considerNodes(situation, choice?.node ?? null) : [],
  };
}

function choose(situation: Situation): Choice | null {
  if (holdingMate(situation) !== null) return null;
  const choice = unmoved(situation) ?? settled(situation) ?? inBestClass(situation) ?? asLastResort(situation);
  if (choice !== null && lackOfMemory(situation.context, situation.query.sid, choice.node) !== null) return null;
  if (choice === null || choice.node === situation.current || hasRoom(situation, choice.node)) return choice;
  return {
    node: choice.node,
    reason: `${choice.reason}; it ${lackOfRoom(situation, choice.node)}`,
    lacksMemory: true,
  };
}

/** A resource that must leave, and that no other node can take, tries a node where it failed to start before. */
function whereItFailed(context: PlacementContext, query: PlacementQuery): Choice | null {
  if (query.preference !== 'none' || query.failedNodeIds.length === 0) return null;
  const choice = choose(situationOf(context, { ...query, failedNodeIds: [] }));
  return (
    choice && {
      ...choice,
      reason: `${choice.reason}; it has failed to start there, but no other node can take it`,
    }
  );
}

/** The fast path: the resource is on a node of the best class, and no rule binds it to others. */
function unmoved(situation: Situation): Choice | null {
  const { query, current, mates, originNodeId, classes } = situation;
  if (query.preference !== 'none' || current === null || originNodeId !== null || mates.size > 0) return null;
  if (!classes[0]?.includes(current) || !isOpen(situation, current)) return null;
  return staying(current);
}

/** A bundle that does not fail back stays where it is, and gathers on the node that has most of it. */
function settled(situation: Situation): Choice | null {
  const { query, bundle, classes, current } = situation;
  if (bundle.failback) return null;
  const home = homeAmong(situation, openNodes(situation, classes.flat()));
  if (home !== null) return joining(situation, home);
  if (query.preference !== 'none' || current === null || !isOpen(situation, current)) return null;
  return { node: current, reason: `it was on ${current.name} before, and does not fail back automatically` };
}

/** Chooses from the best class that has a node with enough free memory. */
function inBestClass(situation: Situation): Choice | null {
  for (const nodes of situation.classes) {
    const choice = among(situation, openNodes(situation, nodes), (node) => hasRoom(situation, node));
    if (choice !== null) return choice;
  }
  return null;
}

/** No node has enough free memory: chooses the node that has the rest of the bundle, or one of the best class. */
function asLastResort(situation: Situation): Choice | null {
  const open = situation.classes.map((nodes) => openNodes(situation, nodes));
  const home = homeAmong(situation, open.flat());
  if (home !== null) return joining(situation, home);
  const choice = best(situation, open.find((nodes) => nodes.length > 0) ?? []);
  return choice && { node: choice.node, reason: `${choice.reason}; no allowed node has enough free memory` };
}

function openNodes(situation: Situation, nodes: readonly PlacementNode[]): PlacementNode[] {
  return nodes.filter((node) => isOpen(situation, node));
}

/** Chooses from one class. Free memory does not matter on the node of its bundle, because it cannot run elsewhere. */
function among(
  situation: Situation,
  open: readonly PlacementNode[],
  fits: (node: PlacementNode) => boolean,
): Choice | null {
  const { query, current, originNodeId } = situation;
  const origin = open.find((node) => node.nodeId === originNodeId);
  if (origin !== undefined && fits(origin) && returnsTogether(situation)) {
    return { node: origin, reason: `it returns to ${origin.name} after maintenance` };
  }
  const home = homeAmong(situation, open);
  if (home !== null) return joining(situation, home);
  if (query.preference === 'none' && current !== null && open.includes(current)) {
    return staying(current);
  }
  return best(situation, open.filter(fits));
}

function staying(current: PlacementNode): Choice {
  return { node: current, reason: `it was on ${current.name} before` };
}

function joining({ bundle }: Situation, home: PlacementNode): Choice {
  return { node: home, reason: `${rulesKeep(bundle.ruleIds)} it together with resources on ${home.name}` };
}

function best(situation: Situation, nodes: readonly PlacementNode[]): Choice | null {
  if (nodes.length === 0) return null;
  const { context, query } = situation;
  const service = context.service(query.sid);
  const { by, byNode } = context.usage.scores(service?.load ?? null);
  const score = (node: PlacementNode): number => byNode.get(node.nodeId) ?? 0;
  const compare = (a: PlacementNode, b: PlacementNode): number => score(a) - score(b) || compareText(a.name, b.name);
  const sparing = sparingNodes(situation, nodes);
  const last = query.preference === 'try-next' ? sparing.find(({ nodeId }) => nodeId === service?.nodeId) : undefined;
  const later = last === undefined ? [] : sparing.filter((node) => compare(node, last) > 0);
  const candidates = later.length > 0 ? later : sparing;
  if (candidates.length === 0) return null;
  const node = candidates.reduce((first, other) => (compare(other, first) < 0 ? other : first));
  return { node, reason: merit(situation, node, by) };
}

function merit({ context, bundle, query }: Situation, node: PlacementNode, by: Scheduling): string {
  const services = context.usage.services(node.nodeId);
  const lightest =
    by === 'basic' ? `${node.name} runs the fewest resources (${services})` : `${node.name} balances the load best`;
  const merit = query.preference === 'try-next' ? `${node.name} is the next node to try` : lightest;
  const preferred = bundle.choice?.classes[0]?.includes(node.name) ?? true;
  return preferred ? merit : `${merit}; no node that rule ${bundle.choice?.ruleId} prefers can take it`;
}
