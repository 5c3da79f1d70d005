/** Summarizes a rule or a group in a few words. */

import type { Group, Rule } from '../../core/state/cluster-state.js';
import { list } from '../../core/text.js';

export function ruleText(rule: Rule): string {
  const who = list(rule.resources);
  const isPositive = rule.affinity === 'positive';
  if (rule.type === 'resource-affinity') return `${who} ${isPositive ? 'stay together' : 'keep apart'}`;
  const where = list(rule.nodes.map(({ name }) => name));
  const verb = isPositive ? (rule.strict ? 'must run on' : 'should run on') : 'should not run on';
  return `${who} ${verb} ${where}`;
}

export function groupText({ name, nodes, restricted }: Group): string {
  const names = nodes.map((node) => (node.priority === 0 ? node.name : `${node.name} (priority ${node.priority})`));
  return `${name}: ${restricted ? 'only ' : ''}${list(names)}`;
}
