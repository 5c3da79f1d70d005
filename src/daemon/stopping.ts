/** The wait of an agent that an operator has stopped. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Agent } from '../agent/agent.js';
import type { Ending } from '../host/os/machine.js';

const pollMs = 50;
const askGapMs = 1_000;

/**
 * Lets the resources here keep running without an agent, once the core allows that. Meanwhile the operator may start the
 * service again or reboot, which systemd queues behind this stop. Resolves with what is under way by then.
 */
export async function leaveServices(
  agent: Pick<Agent, 'dispatch' | 'failed' | 'node'>,
  ask: () => Promise<Ending | null>,
): Promise<Ending | null> {
  agent.dispatch({ type: 'end' });
  while (agent.failed === null && agent.node.end?.isPrepared === false) {
    const isDelayed = agent.node.end.delay !== null;
    const ending = isDelayed ? await ask() : 'stop';
    if (ending !== 'stop') return ending;
    await sleep(isDelayed ? askGapMs : pollMs);
  }
  return 'stop';
}
