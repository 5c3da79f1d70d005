/** `holdfast drbd fence-peer`, for src/package/drbd-fence-peer. Only exit code 0 lets DRBD write without its peer. */

import { setTimeout as sleep } from 'node:timers/promises';
import { type ErrorCode, HoldfastError } from '../../core/errors.js';
import { AgentClient, type CommonOptions } from '../kit/agent-client.js';
import { printAnswer } from '../kit/answers.js';
import { type ExitCode, exitCodes } from '../kit/output.js';

/** I/O is frozen meanwhile, so the retries through an election or a restart of the agent are quick. */
const retryMs = 200;
const patienceMs = 10_000;
const passing: readonly ErrorCode[] = ['HF_NO_QUORUM', 'HF_BUSY', 'HF_OUTCOME_UNKNOWN', 'HF_UNREACHABLE'];

export async function fencePeer(name: string, { socket, json }: CommonOptions): Promise<ExitCode> {
  for (const endMs = performance.now() + patienceMs; ; await sleep(retryMs)) {
    try {
      const answer = await new AgentClient(socket).act('/v1/drbd/fence-peer', { name }, patienceMs);
      await printAnswer(answer, json, () => [`this node has the only current replica of ${answer.sid}`]);
      return exitCodes.done;
    } catch (error) {
      if (!(error instanceof HoldfastError && passing.includes(error.code)) || performance.now() >= endMs) throw error;
    }
  }
}
