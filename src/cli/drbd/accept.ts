/** `holdfast drbd accept`: says what may be lost, asks, and makes a replica the current one. */

import { HoldfastError } from '../../core/errors.js';
import { AgentClient, resourcePath } from '../kit/agent-client.js';
import { type ChangeOptions, change } from '../kit/changes.js';
import { type ExitCode, printable, warn, withProgress } from '../kit/output.js';
import { canAsk, requireYes } from '../kit/question.js';

export async function acceptReplica(
  sid: string,
  node: string,
  isConfirmedAlready: boolean,
  options: ChangeOptions,
): Promise<ExitCode> {
  const [path, body] = [`${resourcePath(sid)}/accept-replica`, { node, confirmed: true }];
  if (!isConfirmedAlready && !options.dryRun) {
    const client = new AgentClient(options.socket);
    const { warnings } = await withProgress('the preview', client.preview(path, body, options.timeoutMs));
    for (const warning of warnings) warn(warning);
    if (!canAsk()) throw new HoldfastError('HF_ARGUMENT', 'nothing was changed, because data may be lost: add --yes');
    await requireYes(printable(`Use the replica on ${node}?`));
  }
  return change({ path, body, done: (name) => `the replica of ${name} on ${node} is now the current one` }, options);
}
