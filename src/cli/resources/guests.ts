/** `holdfast guests`: the VMs and containers that could be added. */

import { replyMs } from '../../agent/inquiries.js';
import type { UnmanagedGuest } from '../../control/guests.js';
import { remedyForNewName } from '../../control/unusable-names.js';
import { sidPattern, sidRule } from '../../core/names.js';
import { AgentClient, type CommonOptions } from '../kit/agent-client.js';
import { printAnswer } from '../kit/answers.js';
import { type ExitCode, exitCodes, printable, warn, withProgress } from '../kit/output.js';

export async function guests({ socket, json }: CommonOptions): Promise<ExitCode> {
  const answer = await withProgress('the nodes', new AgentClient(socket).get('/v1/guests', {}, 2 * replyMs));
  for (const { node, reason } of answer.unknown) warn(`the guests of ${node} are unknown: ${reason}`);
  await printAnswer(answer, json, () =>
    answer.guests.length === 0 ? ['no unmanaged guest was found'] : answer.guests.flatMap(renderGuest),
  );
  return exitCodes.done;
}

function renderGuest({ sid, node, isRunning, title }: UnmanagedGuest): string[] {
  const line = `${sid} (${node}, ${isRunning ? 'running' : 'stopped'})${title === '' ? '' : ` ${title}`}`;
  if (sidPattern.test(sid)) return [printable(line)];
  return [line, `  cannot be added, because its name ${sidRule}`, `  ${remedyForNewName('resource', sid)}`].map(
    (each) => printable(each),
  );
}
