/**
 * Detects Pacemaker features that a resource agent expects and Holdfast does not offer: promotion, clones and
 * Pacemaker's tools.
 *
 * The meta-data declares only promotion. The rest is inferred heuristically from the agent's description and source, so
 * it leads to remarks, and never to a refusal.
 */

import { open } from 'node:fs/promises';
import { list } from '../../../core/text.js';
import { type AgentMetaData, findAction } from './metadata.js';

/** Ten times the size of Debian's longest agent. */
const maxSourceBytes = 1024 * 1024;

/** Returns the beginning of an agent's file. */
export async function readSource(path: string): Promise<string> {
  const file = await open(path);
  try {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(maxSourceBytes), 0, maxSourceBytes, 0);
    return buffer.toString('latin1', 0, bytesRead);
  } finally {
    await file.close();
  }
}

/** Returns one sentence, with a remedy, for each thing that will not work. */
export function remarksOn(agent: string, metaData: AgentMetaData, source: string): string[] {
  const lines = codeOf(source);
  const isPromotable = findAction(metaData, 'promote') !== undefined;
  const instead = "use another agent, or run the service's systemd unit on each node outside Holdfast";
  if (refusesSingleInstance(lines)) {
    const clone = isPromotable ? 'a promotable clone' : 'a clone';
    return [`${agent} works only as ${clone}, which Holdfast does not support, so it will fail: ${instead}`];
  }
  // An agent that asks whether it is a clone has a standalone mode, and needs the tools only for replication.
  if (isPromotable && lines.some((line) => asksForClone.test(line))) {
    return [`${agent} runs as a single instance and is never promoted: use shared storage instead of its replication`];
  }
  const tools = toolsIn(lines);
  const remarks = [
    isPromotable &&
      `${agent} is promotable, but Holdfast runs a single instance and never promotes it: use another agent if you need the promoted role`,
    recommendsClone.test(metaData.description) &&
      `${agent} is meant to run as a clone, but Holdfast runs it on one node only: ${instead}`,
    tools.length > 0 &&
      `${agent} calls Pacemaker's ${list(tools)}, so it may fail or have no effect under Holdfast: test it first, or use another agent`,
  ];
  return remarks.filter((remark) => remark !== false);
}

/** The default that replaces such a timeout may be too short, and a failed stop resets the node. */
export function remarksOnTimeouts(agent: string, metaData: AgentMetaData): string[] {
  return ['start', 'stop', 'monitor']
    .filter((name) => findAction(metaData, name)?.hasUnknownTimeout)
    .map((name) => `the ${name} timeout that ${agent} recommends is not understood: set --${name}-timeout`);
}

/** Returns a sentence if the agent would make the same checks at this level as at level 0. */
export function remarksOnLevel(agent: string, checkLevel: number, source: string): string[] {
  // Debian 13's pgsql overwrites the level with 10, and reads it only to validate its parameters.
  const isOverwritten = /^\[ "\$__OCF_ACTION" != "validate-all" \] && OCF_CHECK_LEVEL=/m.test(source);
  if (checkLevel === 0 || (source.includes('OCF_CHECK_LEVEL') && !isOverwritten)) return [];
  return [`${agent} does not seem to have check levels, so --check-level has no effect: use --probe instead`];
}

const asksForClone = /\bocf_is_ms\b|-n "\$OCF_RESKEY_CRM_meta_clone_max"/;
/** An instruction, unlike "you may set it up as a clone". */
const recommendsClone =
  /(?<!\b(?:may|can) )\b(?:(?:run|configure) (?:this|the) (?:RA|(?:resource )?agent)|must be (?:run|configured|used)) as a clone/i;

/** Returns the lines that are executed: without comments, and without the meta-data, which mentions tools in examples. */
function codeOf(source: string): string[] {
  let isMetaData = false;
  return source.split('\n').filter((line) => {
    if (line.includes('<resource-agent')) isMetaData = true;
    const isCode = !isMetaData && !/^\s*(?:#|: \w|$)/.test(line);
    if (line.includes('</resource-agent>')) isMetaData = false;
    return isCode;
  });
}

/** True if the agent returns an error when it is not a clone, whatever its parameters are. */
function refusesSingleInstance(lines: readonly string[]): boolean {
  return lines.some((line, at) => {
    if (!/^\s*if ! ocf_is_(?:ms|clone) *(?:; *then)?\s*$/.test(line)) return false;
    const rest = lines.slice(at + 1, at + 6);
    const end = rest.findIndex((each) => /^\s*(?:fi|else|elif)\b/.test(each));
    const fails = (end === -1 ? rest : rest.slice(0, end)).some((each) =>
      /\b(?:return|exit) "?\$\{?OCF_ERR_/.test(each),
    );
    return fails && !isConditional(lines, at);
  });
}

/** True if the line is inside an `if`, as its indentation shows. The operator does not choose the validation depth. */
function isConditional(lines: readonly string[], at: number): boolean {
  let depth = indentOf(lines[at] ?? '');
  for (const line of lines.slice(0, at).reverse()) {
    if (indentOf(line) >= depth) continue;
    depth = indentOf(line);
    if (/^\s*(?:if|elif|else|then)\b/.test(line) && !line.includes('OCF_CHECK_LEVEL')) return true;
  }
  return false;
}

function indentOf(line: string): number {
  return line.replaceAll('\t', '        ').search(/\S/);
}

const toolRule =
  /(?<![\w$])(?:crm_(?:attribute|master|resource|node|mon|simulate|failcount|standby|ticket)|attrd_updater|cibadmin|crmadmin|stonith_admin|ocf_promotion_score|crm_mon_no_validation)\b/g;
/** The functions of ocf-shellfuncs that cannot work without a tool. */
const wrappers: ReadonlyMap<string, string> = new Map([
  ['ocf_promotion_score', 'crm_attribute'],
  ['crm_mon_no_validation', 'crm_mon'],
]);

function toolsIn(lines: readonly string[]): string[] {
  const called = lines.flatMap((line) => line.match(toolRule) ?? []);
  return [...new Set(called.map((name) => wrappers.get(name) ?? name))].sort();
}
