/** Lists groups and rules. */

import type { RuleReport } from '../../control/control.js';
import type { Group } from '../../core/state/cluster-state.js';
import { groupFlags, ruleText } from '../../status/policies.js';
import type { CommonOptions } from '../kit/agent-client.js';
import { ask, printAnswer, show } from '../kit/answers.js';
import { comment, nodeList, section, word } from '../kit/format.js';
import { type ExitCode, exitCodes, type Paint, paintFor, printable } from '../kit/output.js';
import { renderManagerGroup } from '../proxmox/ha-manager.js';

export async function groups(options: CommonOptions & { readonly asHaManager?: boolean }): Promise<ExitCode> {
  const render = options.asHaManager ? renderManagerGroup : renderGroup;
  await show(options, '/v1/groups', (answer) => answer.groups.flatMap(render));
  return exitCodes.done;
}

export interface RuleFilter {
  readonly id?: string | undefined;
  readonly type?: string;
  readonly resource?: string;
}

/** @param brief prints one line per rule */
export async function rules(filter: RuleFilter, brief: boolean, { socket, json }: CommonOptions): Promise<ExitCode> {
  const reports =
    filter.id === undefined
      ? (await ask(socket, '/v1/rules')).rules
      : [await ask(socket, '/v1/rules/{rule}', { name: filter.id })];
  const { type, resource } = filter;
  const wanted = reports
    .filter(({ rule }) => type === undefined || rule.type === type)
    .filter(({ rule }) => resource === undefined || rule.resources.some((sid) => hasName(sid, resource)));
  const paint = paintFor();
  const render = (each: RuleReport) => (brief ? [ruleLine(each, paint)] : renderRule(each, paint));
  await printAnswer({ rules: wanted }, json, () => wanted.flatMap(render));
  return exitCodes.done;
}

/** Accepts `vm:100` and `100` for `vm:100`. */
function hasName(sid: string, name: string): boolean {
  return sid === name || sid.slice(sid.indexOf(':') + 1) === name;
}

export function renderGroup(group: Group): readonly string[] {
  const { name, nodes, comment: text } = group;
  return section(`group: ${name}`, [
    `nodes ${nodeList(nodes)}`,
    ...groupFlags(group).map((flag) => `${flag} 1`),
    ...comment(text),
  ]);
}

export function renderRule(report: RuleReport, paint: Paint): readonly string[] {
  const { rule } = report;
  const nodes =
    rule.type === 'node-affinity' ? [`nodes ${nodeList(rule.nodes)}`, ...(rule.strict ? ['strict 1'] : [])] : [];
  const isDefault = rule.type === 'node-affinity' && rule.affinity === 'positive';
  return section(`${rule.type}: ${rule.id}`, [
    `resources ${word(rule.resources.join(','))}`,
    ...nodes,
    ...(isDefault ? [] : [`affinity ${rule.affinity}`]),
    ...(rule.disabled ? ['disable 1'] : []),
    ...comment(rule.comment),
    ...remarks(report, paint).map((remark) => `# ${remark}`),
  ]);
}

function remarks({ dropped, warnings }: RuleReport, paint: Paint): readonly string[] {
  const reason = dropped === null ? [] : [`${paint('bad', 'NOT IN FORCE:')} ${printable(dropped)}`];
  return [...reason, ...warnings.map(printable)];
}

/** Returns one line with the meaning of the rule in words. */
export function ruleLine(report: RuleReport, paint: Paint): string {
  const { rule } = report;
  const facts = rule.disabled ? ['disabled'] : remarks(report, paint);
  const note = facts.length === 0 ? '' : ` - ${facts.join('; ')}`;
  return `${printable(rule.id)}: ${printable(ruleText(rule))}${note}`;
}
