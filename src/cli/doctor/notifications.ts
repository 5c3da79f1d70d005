/** `holdfast notify test`: sends a test message through every channel. */

import { HoldfastError } from '../../core/errors.js';
import { AgentClient, type CommonOptions } from '../kit/agent-client.js';
import { printAnswer } from '../kit/answers.js';
import { type ExitCode, exitCodes, printable, warn, withProgress } from '../kit/output.js';

/** Timeout for a notification test. It waits for the message that is being sent, and each may take 30 s. */
const testMs = 90_000;

/** Fails if a channel does not work, or if there is none. */
export async function testNotifications({ socket, json }: CommonOptions): Promise<ExitCode> {
  const answer = new AgentClient(socket, warn).act('/v1/notifications/test', {}, testMs);
  const { channels } = await withProgress('the test messages', answer);
  if (channels.length === 0) {
    const remedy = 'set command or webhook in the [notify] table of its holdfast.conf, and restart holdfastd';
    throw new HoldfastError('HF_CONFIG', `this node sends no notifications: ${remedy}`);
  }
  await printAnswer({ channels }, json, () =>
    channels.map(({ channel, problem }) =>
      printable(`${channel}: ${problem === null ? 'sent' : `FAILED, ${problem}`}`),
    ),
  );
  return channels.every(({ problem }) => problem === null) ? exitCodes.done : exitCodes.failed;
}
