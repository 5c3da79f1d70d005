/** `holdfast notify test`: sends a test message through every channel. */

import type { Acts } from '../../api/answers.js';
import { HoldfastError } from '../../core/errors.js';
import { AgentClient, type CommonOptions } from '../kit/agent-client.js';
import { printAnswer } from '../kit/answers.js';
import { type ExitCode, exitCodes, printable, warn, withProgress } from '../kit/output.js';

type Results = Acts['/v1/notifications/test']['channels'];

/** Timeout for a notification test. It waits for the message that is being sent, and each may take 30 s. */
const testMs = 90_000;

/** Fails if a channel does not work, or if there is none. */
export async function testNotifications({ socket, json }: CommonOptions): Promise<ExitCode> {
  const channels = await sendTest(socket);
  if (channels.length === 0)
    throw new HoldfastError('HF_CONFIG', "this node sends no notifications: add a channel with 'holdfast notify set'");
  await printAnswer({ channels }, json, () => renderTest(channels));
  return exitCodeOfTest(channels);
}

export async function sendTest(socket: string): Promise<Results> {
  const answer = new AgentClient(socket, warn).act('/v1/notifications/test', {}, testMs);
  return (await withProgress('the test messages', answer)).channels;
}

export function renderTest(channels: Results): readonly string[] {
  return channels.map(({ channel, problem }) =>
    printable(`${channel}: ${problem === null ? 'sent' : `FAILED, ${problem}`}`),
  );
}

export function exitCodeOfTest(channels: Results): ExitCode {
  return channels.every(({ problem }) => problem === null) ? exitCodes.done : exitCodes.failed;
}
