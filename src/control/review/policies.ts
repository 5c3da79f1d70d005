/** Checks groups and rules, and what a change of a resource means for them. */

import { HoldfastError } from '../../core/errors.js';
import { nodeNameInLog } from '../../core/names.js';
import {
  checkRule,
  checkRuleAlone,
  compileRules,
  problemsOfChange,
  type RuleProblems,
} from '../../core/placement/compiled-rules.js';
import { type RuleInput, ruledAmong } from '../../core/placement/rules.js';
import type { Rule } from '../../core/state/cluster-state.js';
import { ruleInput } from '../changes/planned-change.js';
import { reviewFirstNodes } from './first-nodes.js';
import { RuleLinks } from './rule-links.js';
import { type Part, partsIn, type Scene } from './scene.js';

export async function reviewPolicies(scene: Scene): Promise<void> {
  for (const { group } of partsIn(scene, 'group-set')) {
    const unknown = group.nodes
      .map(({ name }) => nodeNameInLog(name))
      .filter((name) => !scene.nodeNames.includes(name));
    for (const name of unknown)
      scene.warn(`group ${group.name} names ${name}, which is not a node of this cluster: check the name`);
  }
  const rules = partsIn(scene, 'rule-set');
  if (rules.length > 0) reviewRules(scene, rules);
  if (!impliesRules(scene)) return;
  const [before, after] = inputsToCompare(scene);
  const { errors, warnings } = problemsOfChange(before, after);
  scene.warn(...errors, ...warnings);
  reviewFirstNodes(scene, after);
}

/** Groups, stacks and `failback` work like rules, and a rule takes effect when its resource is added. */
export function impliesRules({ parts, state }: Pick<Scene, 'parts' | 'state'>): boolean {
  const added = parts.filter((part) => part.type === 'resource-add');
  if (added.length > 0 && ruledAmong(added, Object.values(state.rules)).length > 0) return true;
  return parts.some((part) => {
    if (part.type !== 'resource-set') return part.type === 'group-set';
    const { group, failback, stack } = part.changes;
    return group !== undefined || failback !== undefined || stack !== undefined;
  });
}

/** Returns the rules before and after the change. In a list, compiling all of them for each resource would be quadratic. */
function inputsToCompare(scene: Scene): [before: RuleInput, after: RuleInput] {
  const { state, draft, nodeNames, parts } = scene;
  const [after, [part]] = [scene.after(), parts];
  if (draft === undefined || part === undefined || !('sid' in part))
    return [ruleInput(state, nodeNames), ruleInput(after, nodeNames)];
  const links = linksOf(scene);
  const around = [state, after].flatMap((each) => links.inputAround(each, [part.sid], nodeNames).services);
  const sids = around.map(({ sid }) => sid);
  return [links.inputAround(state, sids, nodeNames), links.inputAround(after, sids, nodeNames)];
}

function linksOf({ draft, state, parts }: Scene): RuleLinks {
  const links = draft?.links ?? new RuleLinks(state);
  for (const part of parts) links.note(part);
  return links;
}

function reviewRules(scene: Scene, parts: readonly Part<'rule-set'>[]): void {
  const [after, links, { nodeNames }] = [scene.after(), linksOf(scene), scene];
  // Rules that all share a resource are one connected part. If none has a problem, one compilation shows that for all.
  const isSound = parts.length > 1 && hasNoProblems(ruleInput(after, nodeNames));
  for (const part of parts) {
    const { resources, disabled } = part.rule;
    const alone = { rules: [], groups: [], services: resources.flatMap((sid) => after.services[sid] ?? []), nodeNames };
    const problems =
      isSound && !disabled
        ? checkRuleAlone(alone, part.rule)
        : checkRule(links.inputAround(after, resources, nodeNames), part.rule);
    reportRule(scene, part, problems);
  }
}

function hasNoProblems(input: RuleInput): boolean {
  const { dropped, warnings } = compileRules(input);
  return dropped.length + warnings.length === 0;
}

function reportRule(scene: Scene, part: Part<'rule-set'>, { errors: conflicts, warnings }: RuleProblems): void {
  const errors = [...conflicts, ...onlyWitnesses(scene, part.rule)];
  const text = `${errors.join('; ')} (to accept it anyway, repeat the command with --force)`;
  if (errors.length > 0 && !scene.scope.isForced) scene.refuse(part, new HoldfastError('HF_CONFLICT', text));
  scene.warn(...errors, ...warnings);
}

function onlyWitnesses({ state, isWitness }: Scene, rule: Rule): string[] {
  if (rule.type !== 'node-affinity' || !rule.strict || rule.disabled) return [];
  const named = rule.nodes.map(({ name }) => nodeNameInLog(name));
  const allowed = Object.values(state.nodes).filter(
    ({ name, state: nodeState }) => nodeState !== 'gone' && named.includes(name) === (rule.affinity === 'positive'),
  );
  if (allowed.length === 0 || !allowed.every(({ nodeId }) => isWitness(nodeId))) return [];
  return [`rule ${rule.id} allows only a witness, which runs no resources: allow a server`];
}
