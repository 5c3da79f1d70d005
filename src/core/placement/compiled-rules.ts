/**
 * Compiles the operator's rules into the form that placement uses, dropping those that contradict each other, and
 * reports in advance what a change of the rules would break.
 */

import { compareText, nodeNameInLog } from '../names.js';
import type { NodeAffinityRule, ResourceAffinityRule, Rule } from '../state/cluster-state.js';
import { list, plural } from '../text.js';
import {
  checkOneNodeRuleEach,
  checkOneNodeRulePerSet,
  checkOneNodeRulePerStack,
  checkOnePriority,
  checkStrictlyApart,
  checkTogetherOrApart,
  checkTwoResources,
  firstPerRule,
  warnOfNoNode,
  warnOfTooFewNodes,
} from './rule-checks.js';
import {
  type AntiAffinity,
  type ColocationSet,
  type CompiledRules,
  enabledRules,
  isOfStack,
  nodeChoice,
  type RuleInput,
  type RuleNote,
  ruledAmong,
  type SortedRules,
  type TogetherSet,
  togetherSets,
} from './rules.js';

/** Depends only on rules, groups, resources and the list of nodes. Call it when these change, not in every round. */
export function compileRules(all: RuleInput): CompiledRules {
  const input = { ...all, services: ruledAmong(all.services, all.rules) };
  const { rules, sets, dropped } = consistentRules(enabledRules(input));
  const grouped = setsOf(input, rules, sets);
  const separated = rules.apart.map((rule) => antiAffinityOf(rule, grouped));
  const impossible = separated.flatMap(({ antiAffinity, sets }) => checkStrictlyApart(antiAffinity, sets));
  const kept = separated.filter(({ antiAffinity }) => !impossible.some((note) => note.ruleId === antiAffinity.ruleId));
  return {
    sets: new Map([...withAntiAffinities(grouped, kept)].filter(([, set]) => isBound(set))),
    dropped: sortedNotes([...dropped, ...impossible]),
    warnings: sortedNotes([
      ...kept.flatMap(({ antiAffinity, sets }) => warnOfTooFewNodes(antiAffinity, sets, input.nodeNames)),
      ...warnOfNoNode(strictRules(rules.nodeAffinity, input.nodeNames), input.nodeNames),
    ]),
  };
}

function isBound({ sids, choice, antiAffinities, failback }: ColocationSet): boolean {
  return sids.length > 1 || choice !== null || antiAffinities.length > 0 || !failback;
}

/** Drops the rules that contradict each other. The later checks rely on what the earlier ones have left. */
function consistentRules(enabled: SortedRules): {
  rules: SortedRules;
  sets: TogetherSet[];
  dropped: RuleNote[];
} {
  const twice = checkOneNodeRuleEach(enabled.nodeAffinity);
  const doubled = [
    ...twice,
    ...checkOneNodeRulePerStack(enabled.together.filter(isOfStack), without(enabled.nodeAffinity, twice)),
  ];
  const nodeAffinity = without(enabled.nodeAffinity, doubled);
  const nodeRuleOf = new Map(nodeAffinity.flatMap((rule) => rule.resources.map((sid) => [sid, rule] as const)));
  const resourceRules = [...enabled.together, ...enabled.apart];
  const unusable = [
    ...checkTwoResources(resourceRules),
    ...checkOnePriority(
      resourceRules.filter((rule) => !isOfStack(rule)),
      nodeRuleOf,
    ),
  ];
  const joinable = without(enabled.together, unusable);
  const torn = sparingStacks(checkOneNodeRulePerSet(togetherSets(joinable), nodeRuleOf));
  const whole = without(joinable, torn);
  const apart = without(enabled.apart, unusable);
  const opposed = sparingStacks(checkTogetherOrApart(togetherSets(whole), apart));
  const together = without(whole, opposed);
  return {
    rules: { nodeAffinity, together, apart: without(apart, opposed) },
    sets: togetherSets(together),
    dropped: [...doubled, ...unusable, ...torn, ...opposed],
  };
}

/** The parts of a stack cannot run apart, so the rules that contradict it give way. */
function sparingStacks(notes: readonly RuleNote[]): RuleNote[] {
  return notes.filter(({ ruleId }) => !isOfStack({ id: ruleId }));
}

function without<R extends { readonly id: string }>(rules: readonly R[], notes: readonly RuleNote[]): R[] {
  const ids = new Set(notes.map((note) => note.ruleId));
  return rules.filter((rule) => !ids.has(rule.id));
}

/**
 * Returns the set of every resource, still without anti-affinity rules. A set has the node rule of any of its resources.
 */
function setsOf(
  input: RuleInput,
  rules: SortedRules,
  sets: readonly TogetherSet[],
): ReadonlyMap<string, ColocationSet> {
  const choices = rules.nodeAffinity.map((rule) => ({ rule, choice: nodeChoice(rule, input.nodeNames) }));
  const choiceOf = new Map(choices.flatMap(({ rule, choice }) => rule.resources.map((sid) => [sid, choice] as const)));
  const failsBack = failbackPerService(input);
  const inSet = new Set(sets.flatMap((set) => set.sids));
  const singles = input.services.filter(({ sid }) => !inSet.has(sid)).map(({ sid }) => ({ sids: [sid], ruleIds: [] }));
  const all = [...sets, ...singles].map(({ sids, ruleIds }): ColocationSet => {
    const choice = sids.flatMap((sid) => choiceOf.get(sid) ?? [])[0] ?? null;
    return { sids, ruleIds, choice, antiAffinities: [], failback: sids.every((sid) => failsBack.get(sid) ?? true) };
  });
  return new Map(all.flatMap((set) => set.sids.map((sid) => [sid, set] as const)));
}

function failbackPerService({ services, groups }: RuleInput): ReadonlyMap<string, boolean> {
  const stay = new Set(groups.filter((group) => group.nofailback).map((group) => group.name));
  return new Map(
    services.map(({ sid, failback, group }) => [sid, failback && !(group !== null && stay.has(group))] as const),
  );
}

interface SeparatedSets {
  readonly antiAffinity: AntiAffinity;
  readonly sets: readonly ColocationSet[];
}

function antiAffinityOf(rule: ResourceAffinityRule, grouped: ReadonlyMap<string, ColocationSet>): SeparatedSets {
  const sets = [...new Set(rule.resources.flatMap((sid) => grouped.get(sid) ?? []))];
  return { antiAffinity: { ruleId: rule.id, sids: sets.flatMap((set) => set.sids) }, sets };
}

function withAntiAffinities(
  grouped: ReadonlyMap<string, ColocationSet>,
  separated: readonly SeparatedSets[],
): ReadonlyMap<string, ColocationSet> {
  const result = new Map(grouped);
  for (const { antiAffinity, sets } of separated) {
    for (const { sids } of sets) {
      const set = result.get(sids[0] ?? '');
      if (set === undefined) continue;
      const extended: ColocationSet = { ...set, antiAffinities: [...set.antiAffinities, antiAffinity] };
      for (const sid of sids) result.set(sid, extended);
    }
  }
  return result;
}

function strictRules(
  rules: readonly NodeAffinityRule[],
  nodeNames: readonly string[],
): { readonly id: string; readonly allowed: readonly string[] }[] {
  return rules
    .filter((rule) => rule.strict)
    .map((rule) => ({ id: rule.id, allowed: nodeChoice(rule, nodeNames).classes.flat() }));
}

function sortedNotes(notes: readonly RuleNote[]): RuleNote[] {
  return firstPerRule(notes).sort((a, b) => compareText(a.ruleId, b.ruleId));
}

// ---- what a change would break ----

/** Each entry is one sentence. */
export interface RuleProblems {
  /** These rules would no longer be in force. */
  readonly errors: readonly string[];
  /** The change works, but perhaps not as intended. */
  readonly warnings: readonly string[];
}

/**
 * Checks a rule before it is added, or replaces the rule with the same id. A disabled rule is checked as if it were
 * enabled, but yields only warnings.
 */
export function checkRule(input: RuleInput, changed: Rule): RuleProblems {
  const others = input.rules.filter((rule) => rule.id !== changed.id);
  const after = { ...input, rules: [...others, { ...changed, disabled: false }] };
  const problems = problemsOfChange({ ...input, rules: others }, after);
  const errors = [...emptyParts(changed), ...problems.errors];
  const warnings = [...problems.warnings, ...unknownNames(input, changed)];
  if (!changed.disabled) return { errors, warnings };
  return { errors: [], warnings: [...errors.map((error) => `when it is enabled: ${error}`), ...warnings] };
}

/** Returns the problems that exist after the change but not before it. */
export function problemsOfChange(before: RuleInput, after: RuleInput): RuleProblems {
  const old = compileRules(before);
  const next = compileRules(after);
  return { errors: added(old.dropped, next.dropped), warnings: added(old.warnings, next.warnings) };
}

function added(before: readonly RuleNote[], after: readonly RuleNote[]): string[] {
  const known = new Set(before.map(sentence));
  return ruleSentences(after.filter((note) => !known.has(sentence(note))));
}

/** Rules with the same reason share a sentence, such as two that contradict each other. */
export function ruleSentences(notes: readonly RuleNote[]): string[] {
  const idsByReason = new Map<string, string[]>();
  for (const { ruleId, reason } of notes) idsByReason.set(reason, [...(idsByReason.get(reason) ?? []), ruleId]);
  return [...idsByReason].map(([reason, ids]) => `${plural(ids.length, 'rule')} ${list(ids)}: ${reason}`);
}

export function sentence({ ruleId, reason }: RuleNote): string {
  return `rule ${ruleId}: ${reason}`;
}

function emptyParts(rule: Rule): string[] {
  if (rule.resources.length === 0) return [`rule ${rule.id} names no resource: name at least one`];
  const hasNoNode = rule.type === 'node-affinity' && rule.nodes.length === 0;
  return hasNoNode ? [`rule ${rule.id} names no node: name at least one`] : [];
}

function unknownNames(input: RuleInput, rule: Rule): string[] {
  const resources = new Set(input.services.map((service) => service.sid));
  const nodes = new Set(input.nodeNames);
  const namedNodes = rule.type === 'node-affinity' ? rule.nodes.map((node) => nodeNameInLog(node.name)) : [];
  const missing = rule.resources.filter((sid) => !resources.has(sid));
  const unknown = namedNodes.filter((name) => !nodes.has(name));
  return [
    ...(missing.length === 0
      ? []
      : [`there is no resource ${list(missing)} yet: the rule ignores it until it is added`]),
    ...(unknown.length === 0 ? [] : [`there is no node ${list(unknown)} in the cluster: check the name`]),
  ];
}
