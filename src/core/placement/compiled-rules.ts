/**
 * Compiles the operator's rules into the form that placement uses, dropping those that contradict each other, and
 * reports in advance what a change of the rules would break.
 */

import { compareText, nodeNameInLog } from '../names.js';
import type { Rule } from '../state/cluster-state.js';
import { list, plural } from '../text.js';
import * as checks from './rule-checks.js';
import type {
  AntiAffinity,
  ColocationSet,
  CompiledRules,
  NodeChoice,
  RuleInput,
  RuleNote,
  SortedRules,
  TogetherSet,
} from './rules.js';
import { enabledRules, isOfStack, nodeChoice, ruledAmong, togetherSets } from './rules.js';

/** Depends only on rules, groups, resources and the list of nodes. Call it when these change, not in every round. */
export function compileRules(all: RuleInput): CompiledRules {
  const input = { ...all, services: ruledAmong(all.services, all.rules) };
  const { nodeAffinity, together, apart, dropped } = consistentRules(enabledRules(input));
  const choices = nodeAffinity.map((rule) => nodeChoice(rule, input.nodeNames));
  const sets = setsOf(input, choices, togetherSets(together));
  const warnings: RuleNote[] = [];
  for (const { id: ruleId, resources } of apart) {
    const separated = [...new Set(resources.flatMap((sid) => sets.get(sid) ?? []))];
    const impossible = checks.strictlyApart(ruleId, separated);
    dropped.push(...impossible);
    if (impossible.length > 0) continue;
    warnings.push(...checks.tooFewNodes(ruleId, separated, input.nodeNames));
    const antiAffinity = { ruleId, sids: separated.flatMap((set) => set.sids) };
    for (const set of separated) set.antiAffinities.push(antiAffinity);
  }
  for (const choice of choices) warnings.push(...checks.noNode(choice, input.nodeNames));
  for (const [sid, { sids, choice, antiAffinities, failback }] of sets)
    if (sids.length === 1 && choice === null && antiAffinities.length === 0 && failback) sets.delete(sid);
  return { sets, dropped: firstPerRule(dropped), warnings: firstPerRule(warnings) };
}

/** Drops the rules that contradict each other. Each check relies on what the earlier ones have left. */
function consistentRules(enabled: SortedRules): SortedRules & { dropped: RuleNote[] } {
  const twice = checks.oneNodeRuleEach(enabled.nodeAffinity);
  const doubled = [...twice, ...checks.oneNodeRulePerStack(enabled.together, without(enabled.nodeAffinity, twice))];
  const nodeAffinity = without(enabled.nodeAffinity, doubled);
  const nodeRuleOf = new Map(nodeAffinity.flatMap((rule) => rule.resources.map((sid) => [sid, rule] as const)));
  const resourceRules = [...enabled.together, ...enabled.apart];
  const unusable = [...checks.twoResources(resourceRules), ...checks.onePriority(resourceRules, nodeRuleOf)];
  const joinable = without(enabled.together, unusable);
  const torn = sparingStacks(checks.oneNodeRulePerSet(togetherSets(joinable), nodeRuleOf));
  const whole = without(joinable, torn);
  const apart = without(enabled.apart, unusable);
  const opposed = sparingStacks(checks.togetherOrApart(togetherSets(whole), apart));
  const dropped = [...doubled, ...unusable, ...torn, ...opposed];
  return { nodeAffinity, together: without(whole, opposed), apart: without(apart, opposed), dropped };
}

/** The parts of a stack cannot run apart, so the rules that contradict it give way. */
function sparingStacks(notes: readonly RuleNote[]): RuleNote[] {
  return notes.filter(({ ruleId }) => !isOfStack({ id: ruleId }));
}

function without<Kind extends Rule>(rules: readonly Kind[], notes: readonly RuleNote[]): Kind[] {
  const ids = new Set(notes.map(({ ruleId }) => ruleId));
  return rules.filter(({ id }) => !ids.has(id));
}

/** Returns the set of every resource, still without anti-affinity rules. A set has the node rule of any of its members. */
function setsOf({ services, groups }: RuleInput, choices: readonly NodeChoice[], joined: readonly TogetherSet[]) {
  const choiceOf = new Map(choices.flatMap((choice) => choice.sids.map((sid) => [sid, choice] as const)));
  const sticky = new Set(groups.flatMap(({ name, nofailback }) => (nofailback ? name : [])));
  const staying = new Set(
    services.flatMap(({ sid, failback, group }) => (failback && !sticky.has(group ?? '') ? [] : sid)),
  );
  const sets = new Map<string, ColocationSet & { antiAffinities: AntiAffinity[] }>();
  for (const { sids, ruleIds } of [...joined, ...services.map(({ sid }) => ({ sids: [sid], ruleIds: [] }))]) {
    const choice = sids.flatMap((sid) => choiceOf.get(sid) ?? [])[0] ?? null;
    const set = { sids, ruleIds, choice, antiAffinities: [], failback: !sids.some((sid) => staying.has(sid)) };
    for (const sid of sids) if (!sets.has(sid)) sets.set(sid, set);
  }
  return sets;
}

/** Returns the first note about each rule, sorted by rule. */
function firstPerRule(notes: readonly RuleNote[]): RuleNote[] {
  const byRule = new Map([...notes].reverse().map((note) => [note.ruleId, note]));
  return [...byRule.values()].sort((a, b) => compareText(a.ruleId, b.ruleId));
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
  const own = checkRuleAlone(input, changed);
  const errors = [...own.errors, ...problems.errors];
  const warnings = [...problems.warnings, ...own.warnings];
  if (!changed.disabled) return { errors, warnings };
  return { errors: [], warnings: [...errors.map((error) => `when it is enabled: ${error}`), ...warnings] };
}

/** The part of `checkRule` that needs no other rule, and no compilation. */
export function checkRuleAlone(input: RuleInput, rule: Rule): RuleProblems {
  return { errors: emptyParts(rule), warnings: unknownNames(input, rule) };
}

/** Returns the problems that exist after the change but not before it. */
export function problemsOfChange(before: RuleInput, after: RuleInput): RuleProblems {
  const old = compileRules(before);
  const next = compileRules(after);
  return { errors: addedNotes(old.dropped, next.dropped), warnings: addedNotes(old.warnings, next.warnings) };
}

/** Returns the notes that are new, as sentences. */
export function addedNotes(before: readonly RuleNote[], after: readonly RuleNote[]): string[] {
  const known = new Set(before.map(sentence));
  return ruleSentences(after.filter((note) => !known.has(sentence(note))));
}

/** Rules with the same reason share a sentence, such as two that contradict each other. */
function ruleSentences(notes: readonly RuleNote[]): string[] {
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

function unknownNames({ services, nodeNames }: RuleInput, rule: Rule): string[] {
  const sids = new Set(services.map(({ sid }) => sid));
  const namedNodes = rule.type === 'node-affinity' ? rule.nodes.map((node) => nodeNameInLog(node.name)) : [];
  const missing = list(rule.resources.filter((sid) => !sids.has(sid)));
  const unknown = list(namedNodes.filter((name) => !nodeNames.includes(name)));
  return [
    missing && `there is no resource ${missing} yet: the rule ignores it until it is added`,
    unknown && `there is no node ${unknown} in the cluster: check the name`,
  ].filter(Boolean);
}
