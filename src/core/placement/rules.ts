/**
 * What the operator's rules and groups mean for placement: which resources share a node, which are kept apart, and
 * which nodes each may use. `compileRules` in compiled-rules.ts puts the parts together.
 */

import { compareText, nodeNameInLog, sortedUnique } from '../names.js';
import type { Group, NodeAffinityRule, ResourceAffinityRule, Rule } from '../state/cluster-state.js';

export interface RuleInput {
  readonly rules: readonly Rule[];
  readonly groups: readonly Group[];
  /** All resources that exist. */
  readonly services: readonly RuledService[];
  /** All nodes of the cluster, online or not. */
  readonly nodeNames: readonly string[];
}

/** The part of a resource that matters to the rules. */
export interface RuledService {
  readonly sid: string;
  readonly group: string | null;
  readonly failback: boolean;
  /** Absent or empty if it is in none. */
  readonly stack?: string;
}

export interface CompiledRules {
  /** By sid, without the resources to which no rule or group applies. */
  readonly sets: ReadonlyMap<string, ColocationSet>;
  /** Rules that are not in force, because they contradict another rule or cannot be satisfied. Sorted by rule. */
  readonly dropped: readonly RuleNote[];
  /** Rules that are in force but cannot be fully satisfied at present. Sorted by rule. */
  readonly warnings: readonly RuleNote[];
}

/** Resources that share a node. A resource that no rule keeps together with others is a set of its own. */
export interface ColocationSet extends TogetherSet {
  /** Null: any node will do. */
  readonly choice: NodeChoice | null;
  /** Rules that keep resources of this set apart from others. */
  readonly antiAffinities: readonly AntiAffinity[];
  /** Whether it fails back to a better node automatically. True only if that is true of all its resources. */
  readonly failback: boolean;
}

/** The nodes that a set may use. It runs on a node of the first class that has an available one. */
export interface NodeChoice {
  readonly ruleId: string;
  /** The group that the rule stands for; null if an operator has written it as a rule. */
  readonly group: string | null;
  /** The resources that the rule names. */
  readonly sids: readonly string[];
  /** Names of nodes, best class first. A node that is in no class is forbidden. */
  readonly classes: readonly (readonly string[])[];
  readonly strict: boolean;
}

/** A rule that keeps resources apart. It also covers the resources that share a set with those that the rule names. */
export interface AntiAffinity {
  readonly ruleId: string;
  readonly sids: readonly string[];
}

/** Says what is wrong with a rule, and what to change. */
export interface RuleNote {
  readonly ruleId: string;
  readonly reason: string;
}

/** Enabled rules, by kind. */
export interface SortedRules {
  readonly nodeAffinity: readonly NodeAffinityRule[];
  readonly together: readonly ResourceAffinityRule[];
  readonly apart: readonly ResourceAffinityRule[];
}

/** Such as `rule web` or `group rack1`. The rule that stands for a group has an id that users do not know. */
export function nameOfChoice({ ruleId, group }: Pick<NodeChoice, 'ruleId' | 'group'>): string {
  return group === null ? `rule ${ruleId}` : `group ${group}`;
}

/** Returns the resources that have an effect on the compiled rules. Most have none. */
export function ruledAmong(services: readonly RuledService[], rules: readonly Rule[]): RuledService[] {
  const named = new Set(rules.flatMap(({ resources }) => resources));
  return services.filter((resource) => hasOwnRules(resource) || named.has(resource.sid));
}

/** True if its settings imply rules. */
export function hasOwnRules({ group, failback, stack }: RuledService): boolean {
  return group !== null || !failback || Boolean(stack);
}

/** Returns the enabled rules, and the groups and stacks as rules, sorted by id. They name only resources that exist. */
export function enabledRules({ rules, groups, services }: RuleInput): SortedRules {
  const exists = new Set(services.map((resource) => resource.sid));
  const enabled = rules.filter((rule) => !rule.disabled);
  const named = new Set(enabled.flatMap(({ type, resources }) => (type === 'node-affinity' ? resources : [])));
  const ofGroups = groups.map((group) => ruleOfGroup(group, services, named));
  const all = [...enabled, ...ofGroups.filter((rule) => rule.resources.length > 0), ...rulesOfStacks(services)]
    .map((rule): Rule => ({ ...rule, resources: sortedUnique(rule.resources.filter((sid) => exists.has(sid))) }))
    .sort((a, b) => compareText(a.id, b.id));
  const resourceAffinity = all.filter((rule) => rule.type === 'resource-affinity');
  return {
    nodeAffinity: all.filter((rule) => rule.type === 'node-affinity').filter((rule) => rule.resources.length > 0),
    together: resourceAffinity.filter((rule) => rule.affinity === 'positive'),
    apart: resourceAffinity.filter((rule) => rule.affinity === 'negative'),
  };
}

type NodeRule = NodeAffinityRule & { readonly group?: string };

/** A group counts as a node-affinity rule for its resources, except for those that such a rule names itself. */
function ruleOfGroup(group: Group, services: RuleInput['services'], named: ReadonlySet<string>): NodeRule {
  const resources = services.flatMap(({ sid, group: own }) => (own === group.name && !named.has(sid) ? sid : []));
  const { name, nodes, restricted: strict, comment } = group;
  const common = { type: 'node-affinity', affinity: 'positive', disabled: false } as const;
  return { ...common, id: `ha-group-${name}`, group: name, resources, nodes, strict, comment };
}

/** A stack counts as a rule that keeps its parts together. */
function rulesOfStacks(services: RuleInput['services']): ResourceAffinityRule[] {
  const stacks = new Map<string, string[]>();
  for (const { sid, stack } of services) if (stack) stacks.set(stack, [...(stacks.get(stack) ?? []), sid]);
  const common = { type: 'resource-affinity', affinity: 'positive', disabled: false, comment: '' } as const;
  return [...stacks].flatMap(([name, resources]) =>
    resources.length > 1 ? { ...common, id: `stack:${name}`, resources } : [],
  );
}

/** No operator-defined rule has a colon in its id. */
export function isOfStack({ id }: Pick<Rule, 'id'>): boolean {
  return id.startsWith('stack:');
}

/** Resources that keep-together rules join, directly or through other resources, and these rules. */
export interface TogetherSet {
  readonly sids: readonly string[];
  readonly ruleIds: readonly string[];
}

/** Joins the resources of all rules that share a resource. The sets and their contents are sorted. */
export function togetherSets(rules: readonly ResourceAffinityRule[]): TogetherSet[] {
  const setOf = new Map<string, { sids: string[]; ruleIds: string[] }>();
  for (const rule of rules) {
    const joined = [...new Set(rule.resources.flatMap((sid) => setOf.get(sid) ?? []))];
    const merged = {
      sids: sortedUnique([...joined.flatMap((set) => set.sids), ...rule.resources]),
      ruleIds: sortedUnique([...joined.flatMap((set) => set.ruleIds), rule.id]),
    };
    for (const sid of merged.sids) setOf.set(sid, merged);
  }
  const sets = [...new Set(setOf.values())];
  return sets.sort((a, b) => compareText(a.sids[0] ?? '', b.sids[0] ?? ''));
}

/**
 * Sorts the nodes into classes. The nodes of a positive rule form one class per priority; a negative rule wants all the
 * other nodes, in one class. Unless the rule is strict, the unwanted nodes are the last class.
 */
export function nodeChoice(rule: NodeRule, nodeNames: readonly string[]): NodeChoice {
  const listed = new Map<string, number>();
  for (const { name: logged, priority } of rule.nodes) {
    const name = nodeNameInLog(logged);
    listed.set(name, Math.max(priority, listed.get(name) ?? priority));
  }
  const others = nodeNames.filter((name) => !listed.has(name)).sort(compareText);
  const isPositive = rule.affinity === 'positive';
  const wanted = isPositive ? priorityClasses(listed) : [others];
  const unwanted = isPositive ? others : [...listed.keys()].sort(compareText);
  const classes = rule.strict ? wanted : [...wanted, unwanted];
  const { id: ruleId, group = null, resources: sids, strict } = rule;
  return { ruleId, group, sids, classes: classes.filter((names) => names.length > 0), strict };
}

function priorityClasses(priorities: ReadonlyMap<string, number>): string[][] {
  const levels = [...new Set(priorities.values())].sort((a, b) => b - a);
  return levels.map((level) =>
    [...priorities].flatMap(([name, priority]) => (priority === level ? [name] : [])).sort(compareText),
  );
}
