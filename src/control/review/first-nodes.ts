/** Warns of a new resource that a group or rule keeps off the node for which it is added. */

import { compileRules } from '../../core/placement/compiled-rules.js';
import { type ColocationSet, nameOfChoice, type RuleInput } from '../../core/placement/rules.js';
import type { ClusterState, NodeRecord } from '../../core/state/cluster-state.js';
import { mayRun } from '../../core/state/service-states.js';
import { list } from '../../core/text.js';
import { partsIn, type Scene } from './scene.js';

/** @param rules those that concern the new resources, as they are after the change */
export function reviewFirstNodes(scene: Scene, rules: RuleInput): void {
  // The node of a VM that is not to run only keeps its definition, and may not have been chosen by the user.
  const placed = partsIn(scene, 'resource-add').filter(
    ({ nodeId, definition, requested }) => nodeId !== null && (definition === '' || requested === 'started'),
  );
  if (placed.length === 0) return;
  const { sets } = compileRules(rules);
  for (const { sid, nodeId } of placed) {
    const [set, node] = [sets.get(sid), scene.state.nodes[nodeId ?? 0]];
    if (set === undefined || node === undefined) continue;
    const [ban, preference] = [whyNotOn(node, set, scene.state), whyLeaving(node, set, scene.state)];
    if (ban !== null) scene.warn(`${sid} starts on another node than ${node.name}, because ${ban}`);
    else if (preference !== null) scene.warn(`${sid} does not stay on ${node.name}, because ${preference}`);
  }
}

function whyNotOn({ nodeId, name }: NodeRecord, set: ColocationSet, { services }: ClusterState): string | null {
  const { choice, sids, antiAffinities } = set;
  const allowed = choice?.classes.flat() ?? [];
  if (choice !== null && !allowed.includes(name))
    return `${nameOfChoice(choice)} allows only ${list(allowed) || 'no node'}`;
  const active = (among: readonly string[]) =>
    among.flatMap((sid) => services[sid] ?? []).filter(({ state }) => mayRun(state));
  for (const rule of antiAffinities) {
    const rival = active(rule.sids).find((each) => each.nodeId === nodeId && !sids.includes(each.sid));
    if (rival !== undefined) return `rule ${rule.ruleId} keeps it apart from ${rival.sid}`;
  }
  const partners = active(sids);
  if (partners.length === 0 || partners.some((each) => each.nodeId === nodeId)) return null;
  return `it is kept together with ${list(partners.map(({ sid }) => sid))}`;
}

/** With failback, a resource leaves an allowed node for a better one. */
function whyLeaving({ name }: NodeRecord, { choice, failback }: ColocationSet, { nodes }: ClusterState): string | null {
  if (choice === null || !failback) return null;
  const usable = Object.values(nodes).flatMap((each) =>
    each.state === 'online' && !each.maintenance ? each.name : [],
  );
  const best = choice.classes.find((names) => names.some((each) => each === name || usable.includes(each))) ?? [name];
  if (best.includes(name)) return null;
  return `${nameOfChoice(choice)} prefers ${list(best.filter((each) => usable.includes(each)))}`;
}
