/** Rules and groups in words, for the command line and the page alike. */

import type { Group, NodePriority, Rule } from '../core/state/cluster-state.js';

/** Such as `node1:2,node2`, as operators type it. */
export function nodesText(nodes: readonly NodePriority[]): string {
  const nameOf = (name: string): string => (/[:,;]/.test(name) ? `[${name}]` : name);
  return nodes.map(({ name, priority }) => `${nameOf(name)}${priority === 0 ? '' : `:${priority}`}`).join(',');
}

export function ruleText(rule: Rule): string {
  const resources = rule.resources.join(', ');
  if (rule.type === 'resource-affinity') {
    return `${resources} on ${rule.affinity === 'positive' ? 'the same node' : 'different nodes'}`;
  }
  const modal = rule.strict ? 'must' : 'should';
  return `${resources} ${modal} ${rule.affinity === 'positive' ? 'run' : 'not run'} on ${nodesText(rule.nodes)}`;
}

/** Returns the settings that are set, by the names of their options. */
export function groupFlags({ restricted, nofailback }: Group): string[] {
  return [...(restricted ? ['restricted'] : []), ...(nofailback ? ['nofailback'] : [])];
}
