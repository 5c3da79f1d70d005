/** Puts the objections of the filters into sentences: about each node, or about all of them together. */

import { maxListed } from '../names.js';
import { capitalized, counted, list } from '../text.js';
import type { PlacementNode } from './context.js';
import type { FilterKind, Reason } from './filters.js';
import { type Objection, objectionsTo, vetoOf } from './objections.js';
import { classOf, type Situation } from './query.js';
import { nameOfChoice } from './rules.js';

export interface ConsideredNode {
  readonly nodeId: number;
  readonly name: string;
  readonly suitability: 'best' | 'possible' | 'excluded';
  readonly sentences: readonly string[];
}

export function considerNodes(situation: Situation, chosenId: number | null): ConsideredNode[] {
  return situation.context.nodes.map((node): ConsideredNode => {
    const { nodeId, name } = node;
    const objections = objectionsTo(situation, node);
    const suitability = objections.some(({ forbids }) => forbids) ? 'excluded' : 'possible';
    const names = [name, ...situation.set.sids];
    const sentence = (clause: string): string =>
      `${names.some((each) => clause.startsWith(`${each} `)) ? clause : capitalized(clause)}.`;
    const clauses = [...new Set(objections.map(({ reason }) => reason)), ...remarksOn(situation, node)];
    return { nodeId, name, suitability: nodeId === chosenId ? 'best' : suitability, sentences: clauses.map(sentence) };
  });
}

/** Returns what else matters about the node, as clauses. */
function remarksOn({ context, set, asker }: Situation, node: PlacementNode): string[] {
  const { choice } = set;
  const remarks: string[] = [];
  const level = classOf(set, node);
  const verb = choice?.strict && choice.classes.length === 1 ? 'allows' : 'prefers';
  if (choice !== null && level >= 0) {
    const favoured = level === 0 ? node.name : `${list(choice.classes[0] ?? [])} to ${node.name}`;
    remarks.push(`${nameOfChoice(choice)} ${verb} ${favoured}`);
  }
  if (asker.nodeId === node.nodeId) remarks.push(`${asker.sid} is on ${node.name} now`);
  if (asker.originNodeId === node.nodeId) remarks.push(`it returns to ${node.name} after maintenance`);
  if (node.unavailable === null)
    remarks.push(`${node.name} runs ${counted(context.usage.resources(node.nodeId), 'resource')}`);
  return remarks;
}

/** Returns what forbids each node that the set could go to; null if nothing forbids one of them. */
function vetoesOf(situation: Situation): Objection[] | null {
  const { context, query, asker } = situation;
  const vetoes: Objection[] = [];
  for (const node of context.nodes) {
    const isLeft = query.kind === 'move' && node.nodeId === asker.nodeId;
    if (query.targetId === undefined ? isLeft || node.unavailable?.kind === 'idle' : node.nodeId !== query.targetId)
      continue;
    const veto = vetoOf(situation, node);
    if (veto === undefined) return null;
    vetoes.push(veto);
  }
  return vetoes;
}

/** A rule gives the same reason for many nodes. What concerns a node that is up says the most, so it comes first. */
function summaryOf(vetoes: readonly Objection[]): string {
  const reasons = (isMeant: (kind: FilterKind) => boolean): string[] => [
    ...new Set(vetoes.flatMap(({ kind, reason }) => (isMeant(kind) ? reason : []))),
  ];
  const isRule = (kind: FilterKind): boolean => kind === 'node-rule' || kind === 'colocation';
  const ofNodes = [
    ...reasons((kind) => !isRule(kind) && kind !== 'availability'),
    ...reasons((kind) => kind === 'availability'),
  ];
  // The text of a check ends with its remedy, into which a plain "and" would run.
  const hasRemedies = vetoes.some(({ kind }) => kind === 'preflight');
  const more = ofNodes.length > maxListed ? [`${ofNodes.length - maxListed} more`] : [];
  const joined = hasRemedies ? [...ofNodes.slice(0, maxListed), ...more].join('; and ') : list(ofNodes);
  return [...reasons(isRule), joined].filter(Boolean).join(', and ') || 'the cluster has no other node';
}

/** Returns why no node can take the set, as a clause that could follow "because". */
export function whyNone(situation: Situation): string {
  const vetoes = vetoesOf(situation) ?? [];
  const isFreeStart = situation.query.kind === 'start' && situation.query.targetId === undefined;
  const allowsNone = isFreeStart && vetoes.length > 0 && vetoes.every(({ kind }) => kind === 'node-rule');
  return summaryOf(vetoes) + (allowsNone ? ', and no such node can take resources now' : '');
}

/** Returns why the set cannot leave its node; null if it can, or will be able to in a moment. */
export function whyStuck(situation: Situation): Reason | null {
  const vetoes = vetoesOf(situation);
  if (vetoes === null || vetoes.some(({ remedy }) => remedy === undefined)) return null;
  const first = [false, true].flatMap((isRule) => vetoes.find(({ kind }) => (kind === 'node-rule') === isRule) ?? []);
  const remedies = new Set([...first.map(({ remedy }) => remedy), `stop ${situation.asker.sid}`]);
  return { reason: summaryOf(vetoes), remedy: [...remedies].join(', or ') };
}
