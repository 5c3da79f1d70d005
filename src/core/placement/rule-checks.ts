/**
 * Finds rules that contradict each other or cannot be satisfied. Every check names all the rules involved, so the
 * result does not depend on the order of the rules.
 */

import { sortedUnique } from '../names.js';
import type { NodeAffinityRule, ResourceAffinityRule } from '../state/cluster-state.js';
import { list } from '../text.js';
import type { ColocationSet, NodeChoice, RuleNote, SortedRules, TogetherSet } from './rules.js';
import { isOfStack } from './rules.js';

type NodeRules = ReadonlyMap<string, NodeAffinityRule>;

/** A resource may be in one node-affinity rule only. */
export function oneNodeRuleEach(rules: readonly NodeAffinityRule[]): RuleNote[] {
  const idsOf = new Map<string, string[]>();
  for (const { id, resources } of rules) for (const sid of resources) idsOf.set(sid, [...(idsOf.get(sid) ?? []), id]);
  return rules.flatMap(({ id: ruleId, resources }) => {
    const shared = resources.find((sid) => (idsOf.get(sid)?.length ?? 0) > 1);
    if (shared === undefined) return [];
    const ids = list(idsOf.get(shared) ?? []);
    const reason = `${shared} is in several node-affinity rules (${ids}), so none of them is in force: leave it in one`;
    return { ruleId, reason };
  });
}

/** A resource-affinity rule needs at least two resources. */
export function twoResources(rules: readonly ResourceAffinityRule[]): RuleNote[] {
  return rules.flatMap(({ id: ruleId, resources: [first, second] }) => {
    const has = first === undefined ? 'none' : `only ${first}`;
    const reason = `a resource-affinity rule needs two existing resources, but this one has ${has}`;
    return second === undefined ? { ruleId, reason: `${reason}: add a resource or remove the rule` } : [];
  });
}

/** Resources of a resource-affinity rule may not be in a node-affinity rule that gives its nodes different priorities. */
export function onePriority(rules: readonly ResourceAffinityRule[], nodeRuleOf: NodeRules): RuleNote[] {
  const isRanked = (rule: NodeAffinityRule | undefined): boolean =>
    rule?.affinity === 'positive' && new Set(rule.nodes.map((node) => node.priority)).size > 1;
  return rules.flatMap((rule) => {
    const sid = isOfStack(rule) ? undefined : rule.resources.find((each) => isRanked(nodeRuleOf.get(each)));
    if (sid === undefined) return [];
    const reason =
      `${sid} is also in the node-affinity rule ${nodeRuleOf.get(sid)?.id}, which gives its nodes different priorities: ` +
      'give them all the same priority, or remove the resource from one of the two rules';
    return { ruleId: rule.id, reason };
  });
}

/** A stack follows one node-affinity rule, the first by id. */
export function oneNodeRulePerStack(together: SortedRules['together'], rules: readonly NodeAffinityRule[]): RuleNote[] {
  return together.filter(isOfStack).flatMap(({ id, resources }) => {
    const [first, ...others] = rules.filter((rule) => rule.resources.some((sid) => resources.includes(sid)));
    const reason = `${id} already follows the node-affinity rule ${first?.id}: name its parts in only one of the two rules`;
    return others.map((rule) => ({ ruleId: rule.id, reason }));
  });
}

/** Resources that are kept together may not be in different node-affinity rules. */
export function oneNodeRulePerSet(sets: readonly TogetherSet[], nodeRuleOf: NodeRules): RuleNote[] {
  return sets.flatMap((set): RuleNote[] => {
    const nodeRules = sortedUnique(set.sids.flatMap((sid) => nodeRuleOf.get(sid)?.id ?? []));
    if (nodeRules.length < 2) return [];
    const reason =
      `it keeps ${list(set.sids)} together, but they are in different node-affinity rules (${list(nodeRules)}): ` +
      'leave them in only one of these';
    return set.ruleIds.map((ruleId) => ({ ruleId, reason }));
  });
}

/** Two resources cannot be kept both together and apart. */
export function togetherOrApart(sets: readonly TogetherSet[], apart: readonly ResourceAffinityRule[]): RuleNote[] {
  const setOf = new Map(sets.flatMap((set) => set.sids.map((sid) => [sid, set] as const)));
  return apart.flatMap(({ id, resources }) =>
    [...new Set(resources.flatMap((sid) => setOf.get(sid) ?? []))].flatMap((set) => {
      const shared = resources.filter((sid) => setOf.get(sid) === set);
      const reason =
        `${id} keeps ${list(shared)} apart, but ${list(set.ruleIds)} ${set.ruleIds.length > 1 ? 'keep' : 'keeps'} ` +
        'them together, so none of these rules is in force: remove the resources from one of them';
      return shared.length < 2 ? [] : [id, ...set.ruleIds].map((ruleId) => ({ ruleId, reason }));
    }),
  );
}

/**
 * Resources that are kept apart need a node each. This finds strict node-affinity rules that do not allow enough nodes
 * for that, even if every node that they name is in the cluster.
 */
export function strictlyApart(ruleId: string, sets: readonly ColocationSet[]): RuleNote[] {
  const strict = sets.filter((set) => set.choice?.strict);
  const possible = distinctNodes(strict.map((set) => set.choice?.classes.flat() ?? []));
  if (possible === strict.length) return [];
  const nodeRules = sortedUnique(strict.flatMap((set) => set.choice?.ruleId ?? []));
  const reason =
    `it keeps ${strict.length} resources apart that ${list(nodeRules)} ${nodeRules.length > 1 ? 'restrict' : 'restricts'} ` +
    `to certain nodes, on which only ${possible} of them can have a node of their own: ` +
    'allow more nodes, or remove resources from this rule';
  return [{ ruleId, reason }];
}

/**
 * The cluster has too few nodes to run all resources of a keep-apart rule at the same time. The rule stays in force.
 */
export function tooFewNodes(ruleId: string, sets: readonly ColocationSet[], nodeNames: readonly string[]): RuleNote[] {
  const accepted = sets.map(({ choice }) => choice?.classes.flat().filter((n) => nodeNames.includes(n)) ?? nodeNames);
  const possible = distinctNodes(accepted);
  if (possible === sets.length) return [];
  const reason =
    `it keeps ${sets.length} resources apart, but only ${possible} of them can get a separate node, ` +
    'so the others will wait: add nodes, or remove resources from the rule';
  return [{ ruleId, reason }];
}

/** A strict rule allows no node that is in the cluster. */
export function noNode({ ruleId, strict, classes }: NodeChoice, nodeNames: readonly string[]): RuleNote[] {
  const reason = 'it is strict and allows no node of the cluster, so its resources cannot run: change its nodes';
  return strict && !classes.flat().some((name) => nodeNames.includes(name)) ? [{ ruleId, reason }] : [];
}

/**
 * Returns how many parties can have a node of their own at the same time if each accepts only the nodes listed for it.
 * This is a maximum bipartite matching, found with augmenting paths.
 */
export function distinctNodes(accepted: readonly (readonly string[])[]): number {
  const owners = new Map<string, number>();
  // The party gets a free node, or one whose owner can move to another.
  const takesNode = (party: number, tried: Set<string>): boolean =>
    (accepted[party] ?? []).some((node) => {
      if (tried.has(node)) return false;
      const owner = owners.get(node);
      const isFree = owner === undefined || takesNode(owner, tried.add(node));
      if (isFree) owners.set(node, party);
      return isFree;
    });
  return accepted.filter((_, party) => takesNode(party, new Set())).length;
}
