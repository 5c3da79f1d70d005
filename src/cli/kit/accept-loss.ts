/** Makes a change that may lose data: says what may be lost, and asks first. */

import { HoldfastError } from '../../core/errors.js';
import { AgentClient, resourcePath } from './agent-client.js';
import { type ChangeOptions, change } from './changes.js';
import { type ExitCode, printable, warn, withProgress } from './output.js';
import { canAsk, requireYes } from './question.js';

export interface Acceptance {
  readonly sid: string;
  /** The node whose data is accepted, if the route takes one. */
  readonly node?: string;
  /** The last part of the route. */
  readonly verb: 'accept-replica' | 'accept-data' | 'accept-older';
  readonly question: string;
  readonly done: (name: string) => string;
}

export async function acceptLoss(
  { sid, node, verb, question, done }: Acceptance,
  isConfirmedAlready: boolean,
  options: ChangeOptions,
): Promise<ExitCode> {
  const [path, body] = [`${resourcePath(sid)}/${verb}`, { node, confirmed: true }];
  if (!isConfirmedAlready && !options.dryRun) {
    const client = new AgentClient(options.socket);
    const { warnings } = await withProgress('the preview', client.preview(path, body, options.timeoutMs));
    for (const warning of warnings) warn(warning);
    if (!canAsk()) throw new HoldfastError('HF_ARGUMENT', 'nothing was changed, because data may be lost: add --yes');
    await requireYes(printable(question));
  }
  return change({ path, body, done }, options);
}
