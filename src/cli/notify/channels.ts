/** `holdfast notify list` and `holdfast notify set`: the notification channels of the whole cluster. */

import { commandName, webhookName } from '../../core/secrets.js';
import type { CommonOptions } from '../kit/agent-client.js';
import { printAnswer, show } from '../kit/answers.js';
import { type ChangeOptions, change, made } from '../kit/changes.js';
import { type ExitCode, exitCodes, printable } from '../kit/output.js';
import { readSecrets } from '../kit/question.js';
import { exitCodeOfTest, renderTest, sendTest } from './test.js';

export async function listChannels(options: CommonOptions): Promise<ExitCode> {
  await show(options, '/v1/notifications', ({ channels }) =>
    channels.length > 0
      ? channels.map(printable)
      : ["the cluster has no notification channel: add one with 'holdfast notify set'"],
  );
  return exitCodes.done;
}

export async function setWebhook(typed: string | undefined, options: ChangeOptions): Promise<ExitCode> {
  const webhook = (typed ?? (await readSecrets(['URL'])).URL ?? '').trim();
  return setChannel({ webhook }, () => webhookName(webhook), options);
}

export function setCommand(command: readonly string[], options: ChangeOptions): Promise<ExitCode> {
  return setChannel({ command }, () => commandName(command), options);
}

/** @param name is called only after the agent has accepted the channel */
async function setChannel(body: object, name: () => string, options: ChangeOptions): Promise<ExitCode> {
  const wanted = { path: '/v1/notifications', body, done: () => `all nodes now use the ${printable(name())}` };
  if (options.dryRun) return change(wanted, options);
  const answer = await made(wanted, options);
  const channels = await sendTest(options.socket);
  await printAnswer({ ...answer, channels }, options.json, () => [wanted.done(), ...renderTest(channels)]);
  return exitCodeOfTest(channels);
}
