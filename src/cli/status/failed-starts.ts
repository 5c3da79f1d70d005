/** `holdfast failed-starts`: why resources have failed to start, in the words of their own commands. */

import type { FailedStarts } from '../../control/node-records.js';
import { localTime } from '../../host/os/local-time.js';
import type { CommonOptions } from '../kit/agent-client.js';
import { ask, printAnswer } from '../kit/answers.js';
import { section } from '../kit/format.js';
import { type ExitCode, exitCodes, printable, warn } from '../kit/output.js';

export async function failedStarts(name: string | undefined, { socket, json }: CommonOptions): Promise<ExitCode> {
  const { failedStarts: all, unknown } = await ask(socket, '/v1/failed-starts');
  const chosen = all.filter(({ sid }) => name === undefined || sid === name || sid.endsWith(`:${name}`));
  for (const { node, reason } of unknown) warn(`${node} cannot be asked, because ${reason}`);
  await printAnswer({ failedStarts: chosen, unknown }, json, () =>
    chosen.length === 0 ? ['no failed start is known'] : [...chosen].reverse().flatMap(render),
  );
  return unknown.length === 0 ? exitCodes.done : exitCodes.warned;
}

function render({ sid, node, atMs, detail, command, exitStatus, lastLines }: FailedStarts['failedStarts'][number]) {
  const status = exitStatus === null ? '' : ` (exit status ${exitStatus})`;
  const lines = [
    detail,
    ...(command === null ? [] : [`command: ${command}${status}`]),
    ...lastLines.map((line) => `> ${line}`),
  ];
  return section(`${localTime(atMs)}  ${printable(sid)} on ${printable(node)}`, lines.map(printable));
}
