/** `holdfast force-quorum`: explains the risk, asks, and lets the reachable nodes continue without the others. */

import { HoldfastError } from '../../core/errors.js';
import { list, plural } from '../../core/text.js';
import { AgentClient } from '../kit/agent-client.js';
import { type ChangeOptions, change } from '../kit/changes.js';
import { type ExitCode, exitCodes, print, printable, printJson, warn, withProgress } from '../kit/output.js';
import { canAsk, isConfirmed } from '../kit/question.js';

export async function forceQuorum(options: ChangeOptions, isConfirmedAlready: boolean): Promise<ExitCode> {
  const plan = await withProgress('holdfastd', new AgentClient(options.socket).get('/v1/force-quorum'));
  const { present, off, risks } = plan;
  const without = off.length === 0 ? '' : ` without ${list(off)}`;
  if (options.dryRun && options.json) {
    await printJson(plan);
    return exitCodes.done;
  }
  for (const risk of risks) warn(risk);
  if (options.dryRun) {
    await print(printable(`${list(present)} would continue${without}`));
    return exitCodes.done;
  }
  if (!isConfirmedAlready) await confirm(off);
  const done = (): string => `quorum is forced: the cluster continues on ${list(present)}${without}`;
  return change({ path: '/v1/force-quorum', body: { off }, done }, options);
}

async function confirm(off: readonly string[]): Promise<void> {
  const claim =
    off.length === 0
      ? 'there is no newer copy of the store to restore'
      : `${list(off)} ${plural(off.length, 'is', 'are')} powered off`;
  if (!canAsk()) throw new HoldfastError('HF_ARGUMENT', `nothing was changed: check that ${claim}, then add --yes`);
  if (!(await isConfirmed(printable(`Have you checked that ${claim}?`))))
    throw new HoldfastError('HF_ARGUMENT', 'not confirmed: nothing was done');
}
