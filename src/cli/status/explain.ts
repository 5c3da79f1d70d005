/** `holdfast explain`: says why a resource runs where it does, or where it would fail over to. */

import { stackNamed } from '../../control/changes/stacks.js';
import { HoldfastError } from '../../core/errors.js';
import type { CandidateNode, Explanation } from '../../core/explain/explanation.js';
import { consequenceOf } from '../../core/log/usable-votes.js';
import type { LossReport } from '../../status/report.js';
import type { CommonOptions } from '../kit/agent-client.js';
import { ask, printAnswer, show } from '../kit/answers.js';
import { section } from '../kit/format.js';
import { type ExitCode, exitCodes, type Paint, paintFor, printable, type Tone } from '../kit/output.js';
import { moveLine } from '../kit/preview.js';
import { withStacks } from '../kit/service-names.js';

export async function explain(sid: string, options: CommonOptions): Promise<ExitCode> {
  const render = (explanation: Explanation) => renderExplanation(explanation, paintFor());
  const path = '/v1/resources/{sid}/explanation';
  if (stackNamed(sid) === null) {
    await show(options, path, render, { name: sid });
    return exitCodes.done;
  }
  const { services } = await ask(options.socket, '/v1/status');
  const parts = await Promise.all(withStacks([sid], services).map((name) => ask(options.socket, path, { name })));
  await printAnswer({ stack: stackNamed(sid), parts }, options.json, () =>
    parts.flatMap((part, at) => [...(at === 0 ? [] : ['']), ...render(part)]),
  );
  return exitCodes.done;
}

/** Shows the effect of a node's loss on all its resources, or on one of them. */
export async function explainLoss(
  node: string,
  sid: string | undefined,
  { socket, json }: CommonOptions,
): Promise<ExitCode> {
  const all = await ask(socket, '/v1/nodes/{node}/loss', { name: node });
  const isMeant = (each: string): boolean => sid === undefined || each === sid || each.endsWith(`:${sid}`);
  const report = { ...all, resources: all.resources.filter((each) => isMeant(each.sid)) };
  if (sid !== undefined && report.resources.length === 0)
    throw new HoldfastError('HF_NOT_FOUND', `${sid} is not running on ${all.node}: 'holdfast status' shows what is`);
  await printAnswer(report, json, () => renderLoss(report, paintFor()));
  return exitCodes.done;
}

const suitabilityTones: Readonly<Record<CandidateNode['suitability'], Tone>> = {
  best: 'good',
  possible: 'faint',
  excluded: 'notable',
};

export function renderExplanation(explanation: Explanation, paint: Paint): readonly string[] {
  const { sid, state, node, sentences, nodes } = explanation;
  const place = ({ current, suitability }: CandidateNode) =>
    current ? paint('good', 'here') : paint(suitabilityTones[suitability], suitability);
  return [
    `${printable(sid)}: ${printable(state)}${node === null ? '' : ` on ${printable(node)}`}`,
    ...sentences.map((sentence) => `  ${printable(sentence)}`),
    ...nodes.flatMap((each) => [
      `${printable(each.name)}: ${place(each)}`,
      ...each.sentences.map((sentence) => `  ${printable(sentence)}`),
    ]),
  ];
}

export function renderLoss(report: LossReport, paint: Paint): readonly string[] {
  const { node, isOutOfReach, endsQuorum, resources, moves = [], verdict } = report;
  if (isOutOfReach && resources.length === 0)
    return [`${printable(node)} is already unreachable, and has nothing left to fail over`];
  const ifItFailed = `if ${printable(node)} failed now`;
  if (endsQuorum) {
    const consequence =
      verdict?.text ?? consequenceOf({ keepsLeases: report.othersKeepLeases === true }, 'the other nodes');
    return [paint('bad', `${ifItFailed}, ${printable(consequence)}`)];
  }
  if (resources.length === 0 && !verdict?.onlyReplicas.length)
    return [`${ifItFailed}, nothing would need to fail over`];
  const lines = resources.map(({ sid, node: target, lacksMemory, isDelayed, reason }) => {
    const place = target === null ? paint('bad', 'NOWHERE') : `-> ${printable(target)}`;
    const lack = lacksMemory ? `${paint('notable', 'NOT ENOUGH MEMORY')}, ` : '';
    return `${printable(sid)} ${place}${isDelayed ? ', minutes later' : ''} (${lack}${printable(reason)})`;
  });
  return [
    ...section(`if ${node} failed now:`, lines),
    ...(moves.length === 0 ? [] : ['on the other nodes:', ...moves.map(moveLine)]),
    ...(verdict === undefined ? [] : [printable(verdict.text)]),
  ];
}
