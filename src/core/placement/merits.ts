/** Says why a node was selected, by naming the step that decided. Displays put it in parentheses, so it has none. */

import { list } from '../text.js';
import type { PlacementNode } from './context.js';
import { classOf, type Situation } from './query.js';
import { nameOfChoice } from './rules.js';

/** The steps that narrow down the available nodes, in their order. */
const steps = ['allowed', 'permitted', 'mildest', 'preferred', 'due', 'sparing', 'settled'] as const;
type Step = (typeof steps)[number];

/** The nodes that are left after each step. A step that was skipped is absent. */
export type Shortlists = { readonly [Each in Step]?: readonly PlacementNode[] };

export interface Scored {
  readonly node: PlacementNode;
  /** The other nodes with its score. */
  readonly equals: readonly PlacementNode[];
  /** False: the score is the number of resources. */
  readonly isByLoad: boolean;
}

export function meritOf(situation: Situation, shortlists: Shortlists, scored: Scored): string {
  const { node } = scored;
  if (situation.query.targetId !== undefined) return `${node.name} was chosen for it`;
  let left = situation.context.available.length;
  const narrowing: Step[] = [];
  for (const step of steps) {
    const count = shortlists[step]?.length ?? left;
    if (count < left) narrowing.push(step);
    left = count;
  }
  if (left > 1) return byScore(scored, scopeOf(situation, narrowing, node));
  const decisive = narrowing.pop();
  return decisive === undefined
    ? `${node.name} is the only available node`
    : byStep(situation, decisive, narrowing, node);
}

function byScore({ node, equals, isByLoad }: Scored, scope: string): string {
  if (equals.length === 0)
    return `${node.name} ${isByLoad ? 'balances the load best' : 'runs the fewest resources'}${scope}`;
  const names = list([node, ...equals].map(({ name }) => name));
  return `${names} ${isByLoad ? 'balance the load best' : 'run the fewest resources'}${scope}, and ${node.name} is first by name`;
}

/** @param earlier the steps that have dropped nodes before this one */
function byStep(situation: Situation, step: Step, earlier: readonly Step[], node: PlacementNode): string {
  const { name } = node;
  const { choice } = situation.set;
  const rule = choice === null ? '' : nameOfChoice(choice);
  switch (step) {
    case 'allowed':
      return `${name} is the only available node that ${rule} allows`;
    case 'permitted':
      return `${name} is the only node that can take it`;
    case 'mildest':
      return `${name} has the mildest drawbacks of the nodes that can take it`;
    case 'preferred': {
      const isFavourite = classOf(situation.set, node) === 0;
      return isFavourite
        ? `${rule} prefers ${name}`
        : `${rule} ranks ${name} highest${scopeOf(situation, earlier, node) || ' of the available nodes'}`;
    }
    case 'due':
      return `${name} has its turn, because migrations to other nodes have failed more recently`;
    case 'sparing':
      return `${name} leaves the most room for the resources that it is kept apart from`;
    case 'settled':
      return `${name} has no reboot ahead of it`;
  }
}

/** Returns which nodes a comparison is about, to follow it; empty for all that are available. */
function scopeOf({ set }: Situation, narrowing: readonly Step[], node: PlacementNode): string {
  if (narrowing.length === 0) return '';
  const rule = set.choice === null ? '' : nameOfChoice(set.choice);
  const clauses: Readonly<Record<Step, string>> = {
    allowed: `that ${rule} allows`,
    permitted: 'that can take it',
    mildest: 'that have the mildest drawbacks',
    preferred: `that ${rule} ${classOf(set, node) === 0 ? 'prefers' : 'ranks next'}`,
    due: 'whose turn it is',
    sparing: 'that leave the most room for others',
    settled: 'that have no reboot ahead of them',
  };
  // Every later step of the rule or the filters implies the first.
  const isImplied = (step: Step): boolean =>
    step === 'allowed' && (narrowing.includes('permitted') || narrowing.includes('preferred'));
  return ` of the nodes ${narrowing.flatMap((step) => (isImplied(step) ? [] : clauses[step])).join(' and ')}`;
}
