/** Checks requested changes to groups and rules, and turns them into commands. */

import { HoldfastError } from '../../core/errors.js';
import { loggedNodeName, loggedNodeNamePattern, nodeNameInLog } from '../../core/names.js';
import type { Group, NodePriority, Rule } from '../../core/state/cluster-state.js';
import { groupNamed, ruleNamed, serviceNamed, settingOf } from '../known-names.js';
import type { GroupAdd, GroupOptions, GroupSet, RuleAdd, RuleOptions, RuleSet } from './bodies.js';
import { type ChangeContext, type PlannedChange, planned } from './planned-change.js';
import { isSame } from './unchanged.js';
import { unknownName } from './unset.js';

const groupDefaults = { restricted: false, nofailback: false, comment: '' } as const;

export function planGroupAdd({ name, ...options }: GroupAdd): PlannedChange {
  return planGroup(name, options, 'add');
}

export function planGroupSet(context: ChangeContext, name: string, { unset, ...options }: GroupSet): PlannedChange {
  const known = groupNamed(context.state, name);
  return planGroup(name, { ...known, ...defaultsOf(unset, groupDefaults), ...options }, 'set');
}

function planGroup(name: string, options: GroupOptions, mode: 'add' | 'set'): PlannedChange {
  return planned(name, { type: 'group-set', group: newGroup(name, options), mode });
}

export function newGroup(name: string, options: GroupOptions): Group {
  const { nodes = [], ...rest } = { ...groupDefaults, ...options };
  if (nodes.length === 0) {
    throw new HoldfastError(
      'HF_ARGUMENT',
      `group ${name} needs nodes: add them, for example with --nodes node1:2,node2`,
    );
  }
  return { ...rest, name, nodes: loggedNodes(nodes) };
}

export function planGroupRemove(context: ChangeContext, given: string): PlannedChange {
  const { name } = groupNamed(context.state, given);
  return planned(name, { type: 'group-remove', name });
}

/** A group as users see it. The log encodes some node names differently. */
export function shownGroup(group: Group): Group {
  return { ...group, nodes: shownNodes(group.nodes) };
}

/** A rule as users see it. */
export function shownRule(rule: Rule): Rule {
  return rule.type === 'node-affinity' ? { ...rule, nodes: shownNodes(rule.nodes) } : rule;
}

function shownNodes(nodes: readonly NodePriority[]): NodePriority[] {
  return nodes.map(({ name, priority }) => ({ name: nodeNameInLog(name), priority }));
}

function loggedNodes(nodes: readonly NodePriority[]): NodePriority[] {
  return nodes.map(({ name, priority }) => {
    const logged = loggedNodeName(name);
    if (loggedNodeNamePattern.test(logged)) return { name: logged, priority };
    const text = `the node name ${name} is too long for groups and rules: shorten it in corosync.conf`;
    throw new HoldfastError('HF_ARGUMENT', text);
  });
}

const ruleDefaults = { strict: false, affinity: 'positive', disabled: false, comment: '' } as const;

export function planRuleAdd(context: ChangeContext, { force = false, ...body }: RuleAdd): PlannedChange {
  const rule = newRule(context, body);
  if (Object.hasOwn(context.state.rules, body.id) && !isSame(rule, context.state.rules[body.id]))
    throw new HoldfastError('HF_EXISTS', `rule ${body.id} already exists: change it with 'holdfast rules set'`);
  return planRule(rule, force, 'add');
}

export function planRuleSet(context: ChangeContext, id: string, { force = false, ...body }: RuleSet): PlannedChange {
  return planRule(changedRule(context, id, body), force, 'set');
}

function planRule(rule: Rule, isForced: boolean, mode: 'add' | 'set'): PlannedChange {
  return { ...planned(rule.id, { type: 'rule-set', rule, mode }), isForced };
}

export function planRuleRemove(context: ChangeContext, given: string): PlannedChange {
  const { id } = ruleNamed(context.state, given);
  return planned(id, { type: 'rule-remove', id });
}

export function newRule(context: ChangeContext, { id, type: ruleType, ...options }: Omit<RuleAdd, 'force'>): Rule {
  const { disabled, comment } = ruleDefaults;
  const common = { id, resources: [], disabled, comment };
  if (ruleType === 'node-affinity') {
    const { strict, affinity } = ruleDefaults;
    return withOptions(context, { ...common, type: ruleType, nodes: [], strict, affinity }, options);
  }
  if (options.affinity === undefined) {
    const text = `rule ${id} needs --affinity positive (keep together) or negative (keep apart)`;
    throw new HoldfastError('HF_ARGUMENT', text);
  }
  return withOptions(context, { ...common, type: ruleType, affinity: options.affinity }, options);
}

function changedRule(
  context: ChangeContext,
  id: string,
  { type: ruleType, unset, ...options }: Omit<RuleSet, 'force'>,
): Rule {
  const known = ruleNamed(context.state, id);
  if (ruleType !== undefined && ruleType !== known.type) {
    throw new HoldfastError(
      'HF_ARGUMENT',
      `rule ${id} is of type ${known.type}, which cannot change to ${ruleType}: remove it and add it again`,
    );
  }
  const { strict, affinity, ...common } = ruleDefaults;
  const defaults = known.type === 'node-affinity' ? { ...common, strict, affinity } : common;
  return withOptions(context, known, { ...defaultsOf(unset, defaults), ...options });
}

function withOptions(context: ChangeContext, rule: Rule, options: RuleOptions): Rule {
  const { nodes, strict, resources, ...common } = options;
  const named = resources === undefined ? {} : { resources: resourcesOf(context, resources) };
  if (rule.type === 'node-affinity') {
    return {
      ...rule,
      ...common,
      ...named,
      ...(nodes && { nodes: loggedNodes(nodes) }),
      ...(strict === undefined ? {} : { strict }),
    };
  }
  if (nodes !== undefined || strict !== undefined) {
    const name = nodes === undefined ? 'strict' : 'nodes';
    throw new HoldfastError(
      'HF_ARGUMENT',
      `rule ${rule.id} is a resource-affinity rule and cannot have '${name}': only node-affinity rules can`,
    );
  }
  return { ...rule, ...common, ...named };
}

/** A rule may name a resource that does not exist yet, but not by its number alone. */
function resourcesOf({ state }: ChangeContext, sids: readonly string[]): string[] {
  return [...new Set(sids.map((sid) => (sid.includes(':') ? sid : serviceNamed(state, sid).sid)))];
}

/** Returns the defaults of the settings to unset. */
function defaultsOf<Defaults extends object>(unset: readonly string[], defaults: Defaults): Partial<Defaults> {
  const known = Object.keys(defaults);
  const named = unset.map(settingOf);
  const unknown = unset.find((_name, at) => !known.includes(named[at] ?? ''));
  if (unknown !== undefined) throw new HoldfastError('HF_ARGUMENT', unknownName(unknown, known));
  const chosen = Object.entries(defaults).filter(([name]) => named.includes(name));
  return Object.fromEntries(chosen) as Partial<Defaults>;
}
