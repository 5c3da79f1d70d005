/** `holdfast explain`: says why a resource runs where it does, or where it would fail over to. */

import { stackNamed } from '../../control/changes/stacks.js';
import { HoldfastError } from '../../core/errors.js';
import type { CandidateNode, Explanation } from '../../core/explain/explanation.js';
import { consequenceOf } from '../../core/log/usable-votes.js';
import { activityClause } from '../../status/activity.js';
import type { LossReport, ServiceStatus } from '../../status/report.js';
import type { CommonOptions } from '../kit/agent-client.js';
import { ask, printAnswer } from '../kit/answers.js';
import { table } from '../kit/format.js';
import { type ExitCode, exitCodes, type Paint, paintFor, printable, type Tone } from '../kit/output.js';
import { moveLines } from '../kit/preview.js';
import { withStacks } from '../kit/service-names.js';

export async function explain(sid: string, { socket, json }: CommonOptions): Promise<ExitCode> {
  const { services } = await ask(socket, '/v1/status');
  const stack = stackNamed(sid);
  const names = stack === null ? [sid] : withStacks([sid], services);
  const parts = await Promise.all(names.map((name) => ask(socket, '/v1/resources/{sid}/explanation', { name })));
  const render = (part: Explanation) =>
    renderExplanation(
      part,
      services.find((each) => each.sid === part.sid),
      paintFor(),
    );
  await printAnswer(stack === null ? parts[0] : { stack, parts }, json, () =>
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

/** @param service undefined if it was added after the status was read */
export function renderExplanation(
  explanation: Explanation,
  service: ServiceStatus | undefined,
  paint: Paint,
): string[] {
  const { sid, sentences, nodes } = explanation;
  const rows = nodes.flatMap(({ name, current, suitability, sentences: own }) => {
    const place = current ? paint('good', 'here') : paint(suitabilityTones[suitability], suitability);
    const [first = '', ...others] = own.map(printable);
    return [[printable(name), place, first], ...others.map((sentence) => ['', '', sentence])];
  });
  return [
    printable(`${sid} ${service === undefined ? 'is being added' : activityClause(service)}.`),
    ...sentences.map((sentence) => `  ${printable(sentence)}`),
    ...(rows.length === 0 ? [] : ['', ...table(['NODE', 'CHOICE', 'WHY'], rows, paint)]),
  ];
}

export function renderLoss(report: LossReport, paint: Paint): readonly string[] {
  const { node, isOutOfReach, endsQuorum, resources, moves, interrupted, verdict } = report;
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
  const rows = resources.map(({ sid, node: target, lacksMemory, isDelayed, reason }) => {
    const place = target === null ? paint('bad', 'NOWHERE') : printable(target);
    const lack = lacksMemory ? `${paint('notable', 'NOT ENOUGH MEMORY')}, ` : '';
    return [printable(sid), `${place}${isDelayed ? ', minutes later' : ''}`, lack + printable(reason)];
  });
  return [
    `${ifItFailed}${verdict === undefined ? '' : `, ${printable(verdict.text)}`}:`,
    ...table(['RESOURCE', 'STARTS ON', 'WHY'], rows, paint).map((row) => `  ${row}`),
    ...(moves.length === 0 ? [] : ['', 'this also affects the other nodes', ...moveLines(moves, interrupted, paint)]),
  ];
}
