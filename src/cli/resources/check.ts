/** `holdfast check`: shows on which nodes a resource can run. */

import type { CheckReport } from '../../control/resource-check.js';
import { HoldfastError } from '../../core/errors.js';
import { AgentClient, type CommonOptions } from '../kit/agent-client.js';
import { printAnswer } from '../kit/answers.js';
import { type ExitCode, exitCodes, type Paint, paintFor, printable, warn, withProgress } from '../kit/output.js';

/** Timeout for a check. The node may have to wait for systemd, libvirt or network storage. */
const checkMs = 90_000;

/** Checks which nodes can run a resource. Fails if `node` cannot, or if no node can. */
export async function check(
  request: Readonly<Record<string, unknown>>,
  node: string | undefined,
  { socket, json }: CommonOptions,
): Promise<ExitCode> {
  const answer = new AgentClient(socket, warn).act('/v1/check', request, checkMs);
  const { sid, nodes, warnings } = await withProgress('the check', answer);
  const asked = nodes.filter((each) => node === undefined || each.node === node);
  if (asked.length === 0) {
    const known = nodes.map((each) => each.node).join(', ');
    const text =
      nodes.length > 1
        ? `there is no node ${node}: the nodes are ${known}`
        : `${node} does not know ${sid} yet: run this command there, or add ${sid} first`;
    throw new HoldfastError('HF_NOT_FOUND', text);
  }
  const paint = paintFor();
  const report = { sid, nodes: asked, warnings };
  await printAnswer(report, json, () => asked.flatMap((each) => renderCheck(sid, each, paint)));
  if (!json) for (const warning of warnings) warn(warning);
  return asked.some(({ canRun }) => canRun === true) ? exitCodes.done : exitCodes.failed;
}

export function renderCheck(
  sid: string,
  { node, canRun, findings, isFresh }: CheckReport['nodes'][number],
  paint: Paint,
): readonly string[] {
  const verdict = canRun === null ? paint('notable', 'unknown') : canRun ? paint('good', 'yes') : paint('bad', 'no');
  const age = isFresh || canRun === null ? '' : paint('faint', ' (as of its last check)');
  return [
    `${printable(sid)} on ${printable(node)}: ${verdict}${age}`,
    ...findings.map((each) => `  ${printable(each)}`),
  ];
}
