/** `holdfast accept-older`: says what may be lost, asks, and lets other nodes start a VM from what the cluster has. */

import { HoldfastError } from '../../core/errors.js';
import { AgentClient, resourcePath } from '../kit/agent-client.js';
import { type ChangeOptions, change } from '../kit/changes.js';
import { type ExitCode, printable, warn, withProgress } from '../kit/output.js';
import { canAsk, requireYes } from '../kit/question.js';

export async function acceptOlder(sid: string, isConfirmedAlready: boolean, options: ChangeOptions): Promise<ExitCode> {
  const [path, body] = [`${resourcePath(sid)}/accept-older`, { confirmed: true }];
  if (!isConfirmedAlready && !options.dryRun) {
    const client = new AgentClient(options.socket);
    const { warnings } = await withProgress('the preview', client.preview(path, body, options.timeoutMs));
    for (const warning of warnings) warn(warning);
    if (!canAsk()) throw new HoldfastError('HF_ARGUMENT', 'nothing was changed, because data may be lost: add --yes');
    await requireYes(printable(`Let other nodes start ${sid}?`));
  }
  return change({ path, body, done: (name) => `other nodes may now start ${name} from what the cluster has` }, options);
}
