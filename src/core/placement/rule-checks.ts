/**
 * Finds rules that contradict each other or cannot be satisfied. Every check names all the rules involved, so the
 * result does not depend on the order of the rules.
 */

import { sortedUnique } from '../names.js';
import type { NodeAffinityRule, ResourceAffinityRule } from '../state/cluster-state.js';
import { list } from '../text.js';
import type { AntiAffinity, ColocationSet, RuleNote, TogetherSet } from './rules.js';

/** A resource may be in one node-affinity rule only. */
export function checkOneNodeRuleEach(rules: readonly NodeAffinityRule[]): RuleNote[] {
  const rulesOf = new Map<string, NodeAffinityRule[]>();
  for (const rule of rules) {
    for (const sid of rule.resources) rulesOf.set(sid, [...(rulesOf.get(sid) ?? []), rule]);
  }
  return rules.flatMap((rule): RuleNote[] => {
    const shared = rule.resources.find((sid) => (rulesOf.get(sid)?.length ?? 0) > 1);
    if (shared === undefined) return [];
    const ids = list((rulesOf.get(shared) ?? []).map(({ id }) => id));
    const reason = `${shared} is in several node-affinity rules (${ids}), so none of them is in force: leave it in one`;
    return [{ ruleId: rule.id, reason }];
  });
}

/** A resource-affinity rule needs at least two resources. */
export function checkTwoResources(rules: readonly ResourceAffinityRule[]): RuleNote[] {
  return rules
    .filter((rule) => rule.resources.length < 2)
    .map((rule) => {
      const existing = rule.resources[0] === undefined ? 'none' : `only ${rule.resources[0]}`;
      const reason =
        `a resource-affinity rule needs two existing resources, but this one has ${existing}: ` +
        'add a resource or remove the rule';
      return { ruleId: rule.id, reason };
    });
}

/**
 * Resources of a resource-affinity rule may not be in a node-affinity rule that gives its nodes different priorities.
 */
export function checkOnePriority(
  rules: readonly ResourceAffinityRule[],
  nodeRuleOf: ReadonlyMap<string, NodeAffinityRule>,
): RuleNote[] {
  return rules.flatMap((rule): RuleNote[] => {
    for (const sid of rule.resources) {
      const nodeRule = nodeRuleOf.get(sid);
      if (nodeRule === undefined || nodeRule.affinity === 'negative') continue;
      if (new Set(nodeRule.nodes.map((node) => node.priority)).size < 2) continue;
      const reason =
        `${sid} is also in the node-affinity rule ${nodeRule.id}, which gives its nodes different priorities: ` +
        'give them all the same priority, or remove the resource from one of the two rules';
      return [{ ruleId: rule.id, reason }];
    }
    return [];
  });
}

/** A stack follows one node-affinity rule, the first by id. */
export function checkOneNodeRulePerStack(
  stacks: readonly ResourceAffinityRule[],
  rules: readonly NodeAffinityRule[],
): RuleNote[] {
  return stacks.flatMap(({ id, resources }) => {
    const [first, ...others] = rules.filter((rule) => rule.resources.some((sid) => resources.includes(sid)));
    const reason = `${id} already follows the node-affinity rule ${first?.id}: name its parts in only one of the two rules`;
    return others.map((rule) => ({ ruleId: rule.id, reason }));
  });
}

/** Resources that are kept together may not be in different node-affinity rules. */
export function checkOneNodeRulePerSet(
  sets: readonly TogetherSet[],
  nodeRuleOf: ReadonlyMap<string, NodeAffinityRule>,
): RuleNote[] {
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
export function checkTogetherOrApart(sets: readonly TogetherSet[], apart: readonly ResourceAffinityRule[]): RuleNote[] {
  const setOf = new Map(sets.flatMap((set) => set.sids.map((sid) => [sid, set] as const)));
  const notes = apart.flatMap((rule): RuleNote[] => {
    const conflicts = [...new Set(rule.resources.flatMap((sid) => setOf.get(sid) ?? []))].flatMap((set) => {
      const shared = rule.resources.filter((sid) => setOf.get(sid) === set);
      return shared.length < 2 ? [] : [{ set, shared }];
    });
    return conflicts.flatMap(({ set, shared }) => {
      const reason =
        `${rule.id} keeps ${list(shared)} apart, but ${list(set.ruleIds)} ${set.ruleIds.length > 1 ? 'keep' : 'keeps'} ` +
        'them together, so none of these rules is in force: remove the resources from one of them';
      return [rule.id, ...set.ruleIds].map((ruleId) => ({ ruleId, reason }));
    });
  });
  return firstPerRule(notes);
}

/**
 * Resources that are kept apart need a node each. This finds strict node-affinity rules that do not allow enough nodes
 * for that, even if every node that they name is in the cluster.
 */
export function checkStrictlyApart(antiAffinity: AntiAffinity, sets: readonly ColocationSet[]): RuleNote[] {
  const strict = sets.filter((set) => set.choice?.strict);
  const possible = distinctNodes(strict.map((set) => set.choice?.classes.flat() ?? []));
  if (possible === strict.length) return [];
  const nodeRules = sortedUnique(strict.flatMap((set) => set.choice?.ruleId ?? []));
  const reason =
    `it keeps ${strict.length} resources apart that ${list(nodeRules)} ${nodeRules.length > 1 ? 'restrict' : 'restricts'} ` +
    `to certain nodes, on which only ${possible} of them can have a node of their own: ` +
    'allow more nodes, or remove resources from this rule';
  return [{ ruleId: antiAffinity.ruleId, reason }];
}

/**
 * The cluster has too few nodes to run all resources of a keep-apart rule at the same time. The rule stays in force.
 */
export function warnOfTooFewNodes(
  antiAffinity: AntiAffinity,
  sets: readonly ColocationSet[],
  nodeNames: readonly string[],
): RuleNote[] {
  const inCluster = new Set(nodeNames);
  const accepted = sets.map((set) =>
    set.choice === null ? nodeNames : set.choice.classes.flat().filter((name) => inCluster.has(name)),
  );
  const possible = distinctNodes(accepted);
  if (possible === sets.length) return [];
  const reason =
    `it keeps ${sets.length} resources apart, but only ${possible} of them can get a separate node, ` +
    'so the others will wait: add nodes, or remove resources from the rule';
  return [{ ruleId: antiAffinity.ruleId, reason }];
}

/** A strict rule allows no node that is in the cluster. */
export function warnOfNoNode(
  rules: readonly { readonly id: string; readonly allowed: readonly string[] }[],
  nodeNames: readonly string[],
): RuleNote[] {
  const inCluster = new Set(nodeNames);
  return rules
    .filter((rule) => !rule.allowed.some((name) => inCluster.has(name)))
    .map((rule) => ({
      ruleId: rule.id,
      reason: 'it is strict and allows no node of the cluster, so its resources cannot run: change its nodes',
    }));
}

export function firstPerRule(notes: readonly RuleNote[]): RuleNote[] {
  const seen = new Set<string>();
  return notes.filter(({ ruleId }) => !seen.has(ruleId) && seen.add(ruleId));
}

/**
 * Returns how many parties can have a node of their own at the same time if each accepts only the nodes listed for it.
 * This is a maximum bipartite matching, found with augmenting paths.
 */
export function distinctNodes(accepted: readonly (readonly string[])[]): number {
  const holder = new Map<string, number>();
  return accepted.filter((_, party) => takesNode(party, accepted, holder, new Set())).length;
}

/** Gives the party a free node, or one whose holder can move to another node. */
function takesNode(
  party: number,
  accepted: readonly (readonly string[])[],
  holder: Map<string, number>,
  tried: Set<string>,
): boolean {
  for (const node of accepted[party] ?? []) {
    if (tried.has(node)) continue;
    tried.add(node);
    const other = holder.get(node);
    if (other !== undefined && !takesNode(other, accepted, holder, tried)) continue;
    holder.set(node, party);
    return true;
  }
  return false;
}
