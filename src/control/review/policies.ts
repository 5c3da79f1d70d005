/** Checks groups and rules, and what a change of a resource means for them. */

import { HoldfastError } from '../../core/errors.js';
import { nodeNameInLog } from '../../core/names.js';
import { checkRule, problemsOfChange } from '../../core/placement/compiled-rules.js';
import { type RuleInput, ruledAmong } from '../../core/placement/rules.js';
import type { Rule } from '../../core/state/cluster-state.js';
import { ruleInput } from '../changes/planned-change.js';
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
  const input = rules.length === 0 ? null : ruleInput(scene.after(), scene.nodeNames);
  for (const part of rules) {
    if (input !== null) reviewRule(scene, part, input);
    await scene.scope.pause?.();
  }
  if (!impliesRules(scene)) return;
  const { errors, warnings } = problemsOfChange(
    ruleInput(scene.state, scene.nodeNames),
    ruleInput(scene.after(), scene.nodeNames),
  );
  scene.warn(...errors, ...warnings);
}

/** Groups, stacks and `failback` work like rules, and a rule takes effect when its resource is added. */
export function impliesRules(scene: Pick<Scene, 'parts' | 'state'>): boolean {
  return scene.parts.some((part) => {
    if (part.type === 'resource-add') return ruledAmong([part], Object.values(scene.state.rules)).length > 0;
    if (part.type !== 'resource-set') return part.type === 'group-set';
    const { group, failback, stack } = part.changes;
    return group !== undefined || failback !== undefined || stack !== undefined;
  });
}

function reviewRule(scene: Scene, part: Part<'rule-set'>, input: RuleInput): void {
  const { errors: conflicts, warnings } = checkRule(input, part.rule);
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
