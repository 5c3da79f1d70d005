/** Explains to the operator the pros and cons of each node, or why no node can take a resource. */

import { capitalized, counted, list } from '../text.js';
import { headingFor, type PlacedService, type PlacementContext, type PlacementNode } from './context.js';
import type { Separation } from './rules.js';
import {
  barredBy,
  hasRoom,
  holdingMate,
  homeAmong,
  isFailed,
  isOpen,
  lackOfMemory,
  room,
  type Situation,
} from './situation.js';

export interface ConsideredNode {
  readonly nodeId: number;
  readonly name: string;
  readonly suitability: 'best' | 'possible' | 'excluded';
  readonly sentences: readonly string[];
}

export function considerNodes(situation: Situation, chosen: PlacementNode | null): ConsideredNode[] {
  const reachable = situation.classes.flat();
  return situation.context.nodes.map((node): ConsideredNode => {
    const obstacles = obstaclesOn(situation, node, reachable, chosen);
    const possible = obstacles.length === 0 ? 'possible' : 'excluded';
    return {
      nodeId: node.nodeId,
      name: node.name,
      suitability: node === chosen ? 'best' : possible,
      sentences: [...obstacles, ...remarksOn(situation, node)],
    };
  });
}

/** Returns what rules the node out. */
function obstaclesOn(
  situation: Situation,
  node: PlacementNode,
  reachable: readonly PlacementNode[],
  chosen: PlacementNode | null,
): string[] {
  const { bundle, query, context } = situation;
  const obstacles = node.unavailable === null ? [] : [`${node.name} ${node.unavailable}.`];
  if (bundle.choice !== null && !bundle.choice.classes.some((names) => names.includes(node.name))) {
    obstacles.push(`Rule ${bundle.choice.ruleId} does not allow ${node.name}.`);
  }
  obstacles.push(...bundle.separations.flatMap((separation) => rivals(situation, separation, node)));
  const bar = barredBy(situation, node);
  if (bar !== null) obstacles.push(`${query.sid} cannot start on ${node.name}, because ${bar}.`);
  const tooSmall = node.unavailable === null ? whyTooSmall(context, query.sid, node) : null;
  if (tooSmall !== null) obstacles.push(`${capitalized(tooSmall)}.`);
  if (isFailed(situation, node)) obstacles.push(`${query.sid} failed to start on ${node.name}.`);
  const home = homeAmong(
    situation,
    reachable.filter((other) => isOpen(situation, other)),
  );
  if (obstacles.length === 0 && node !== chosen && home !== null && home === chosen) {
    const mates = bundle.sids.filter((sid) => sid !== query.sid && heads(context.service(sid), home));
    obstacles.push(`${capitalized(rulesKeep(bundle.ruleIds))} it together with ${list(mates)} on ${home.name}.`);
  }
  return obstacles;
}

function rivals({ context, bundle }: Situation, separation: Separation, node: PlacementNode): string[] {
  const there = separation.sids.filter((sid) => {
    const service = bundle.sids.includes(sid) ? null : context.service(sid);
    return service !== null && (isAt(service, node) || heads(service, node));
  });
  return there.length === 0 ? [] : [`Rule ${separation.ruleId} keeps it apart from ${list(there)} on ${node.name}.`];
}

function isAt(service: PlacedService, node: PlacementNode): boolean {
  return service.occupies && service.nodeId === node.nodeId;
}

function heads(service: PlacedService | null, node: PlacementNode): boolean {
  return service !== null && headingFor(service) === node.nodeId;
}

/** The beginning of a clause: `rule a keeps`, `rules a and b keep`. */
export function rulesKeep(ruleIds: readonly string[]): string {
  return ruleIds.length === 1 ? `rule ${ruleIds[0]} keeps` : `rules ${list(ruleIds)} keep`;
}

/** Returns what else matters about the node but does not rule it out. */
function remarksOn(situation: Situation, node: PlacementNode): string[] {
  const { context, query, bundle } = situation;
  const { choice } = bundle;
  const remarks: string[] = [];
  const level = choice?.classes.findIndex((names) => names.includes(node.name)) ?? -1;
  const only = choice?.strict && choice.classes.length === 1;
  if (choice !== null && level === 0)
    remarks.push(`Rule ${choice.ruleId} ${only ? 'allows' : 'prefers'} ${node.name}.`);
  if (choice !== null && level > 0) remarks.push(`Rule ${choice.ruleId} prefers ${list(choice.classes[0] ?? [])}.`);
  if (context.service(query.sid)?.nodeId === node.nodeId) remarks.push(`${query.sid} is on ${node.name} now.`);
  if (situation.originNodeId === node.nodeId) remarks.push(`It returns to ${node.name} after maintenance.`);
  if (node.unavailable !== null) return remarks;
  if (!hasRoom(situation, node) && lackOfMemory(context, query.sid, node) === null)
    remarks.push(`It ${lackOfRoom(situation, node)}.`);
  remarks.push(`${node.name} runs ${services(context.usage.services(node.nodeId))}.`);
  return remarks;
}

/** The end of a sentence that begins with the resource. */
export function lackOfRoom(situation: Situation, node: PlacementNode): string {
  const { neededBytes, freeBytes, isOfHugePages } = room(situation, node);
  const left = gibibytes(Math.max(0, freeBytes ?? 0));
  return `may need ${gibibytes(neededBytes)} of ${isOfHugePages ? 'huge pages' : 'memory'}, and ${node.name} has ${left} free`;
}

/** Returns how the memory limit keeps the resource off the node, as a clause; null if it does not. */
export function whyTooSmall(context: PlacementContext, sid: string, node: PlacementNode): string | null {
  const lack = lackOfMemory(context, sid, node);
  if (lack !== null && node.load === null) return `${node.name} has not reported its memory yet`;
  return (
    lack &&
    `it needs ${gibibytes(lack.neededBytes)} of ${lack.isOfHugePages ? 'huge pages' : 'memory'}, and ${node.name} has ${gibibytes(Math.max(0, lack.freeBytes))} left`
  );
}

/** Returns a clause if only the memory limit keeps the resource from starting on some node; otherwise null. */
export function whyNoRoom(situation: Situation): string | null {
  const { context, query, bundle, classes, mates } = situation;
  const isTooSmall = (node: PlacementNode): boolean =>
    lackOfMemory(context, query.sid, node) !== null &&
    barredBy(situation, node) === null &&
    !isFailed(situation, node) &&
    !context.isKeptApart(bundle, node.nodeId);
  const rank = ({ nodeId }: PlacementNode): number =>
    mates.has(nodeId) ? Number.MAX_VALUE : context.spareBytes(nodeId, query.sid);
  const [best] = classes
    .flat()
    .filter(isTooSmall)
    .sort((a, b) => rank(b) - rank(a));
  return best === undefined ? null : `no allowed node has enough memory (${whyTooSmall(context, query.sid, best)})`;
}

/** Returns why no node can take the resource, as a clause that could follow "because". */
export function whyNone(situation: Situation): string {
  const { classes, bundle, query } = situation;
  const held = holdingMate(situation);
  if (held !== null) return `it is kept together with ${held}, which runs on a node where it failed to start`;
  const usable = classes.flat();
  if (usable.length === 0) return whyNoneAllowed(situation);
  const barred = usable.find((node) => barredBy(situation, node) !== null);
  const able = usable.filter((node) => barredBy(situation, node) === null);
  if (barred !== undefined && able.length === 0) {
    const first = usable.length === 1 ? '' : `no node can start it (${names(usable)}); for instance, `;
    return `${first}it cannot start on ${barred.name}, because ${barredBy(situation, barred)}`;
  }
  const separated = able.filter((node) => !isFailed(situation, node));
  if (separated.length === 0) return `it failed to start on every allowed node (${names(usable)})`;
  const keepApart = rulesKeep(bundle.separations.map((separation) => separation.ruleId));
  const failed = query.preference === 'try-next' && separated.length < usable.length;
  return `every allowed node (${names(separated)}) has a resource that ${keepApart} it apart from${
    failed ? '; on the other nodes it failed to start' : ''
  }`;
}

function whyNoneAllowed({ context, bundle }: Situation): string {
  if (context.available.length === 0) return 'no node can take resources now';
  const allowed = bundle.choice?.classes.flat() ?? [];
  if (allowed.length === 0) return `rule ${bundle.choice?.ruleId} allows no node`;
  return `rule ${bundle.choice?.ruleId} allows only ${list(allowed)}, and no such node can take resources now`;
}

function names(nodes: readonly PlacementNode[]): string {
  return list(nodes.map((node) => node.name));
}

function services(count: number): string {
  return counted(count, 'resource');
}

function gibibytes(bytes: number): string {
  return `${Math.round((bytes / 2 ** 30) * 10) / 10} GiB`;
}
