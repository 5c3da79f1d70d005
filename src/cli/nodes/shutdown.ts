/** `holdfast shutdown`: prepares the shutdown of this node. */

import { whyNeeded } from '../../status/verdicts/power-off.js';
import { AgentClient, type CommonOptions } from '../kit/agent-client.js';
import { interruptibly } from '../kit/changes.js';
import { type ExitCode, exitCodes, print, printJson, warn } from '../kit/output.js';

/** The agent answers within 60 s, whether or not the shutdown is prepared. */
const shutdownAnswerMs = 90_000;

/** Asks the agent to prepare the shutdown of this node, and returns when that is done. */
export async function shutdown(kind: string, { socket, json }: CommonOptions): Promise<ExitCode> {
  const message = 'interrupted: this node continues to prepare its shutdown; repeat the command to wait for it';
  await interruptibly("this node's resources to stop or move", message, prepared(new AgentClient(socket), kind));
  // An agent that cannot answer must not hold up the shutdown.
  const report = await new AgentClient(socket).get('/v1/status').catch(() => null);
  const need = report && whyNeeded(report, report.local.name ?? '');
  const empty = 'no longer runs any resources';
  if (need) warn(need);
  if (json) await printJson({ prepared: true, ...(need && { warnings: [need] }) });
  else if (need) await print(`this node ${empty}, but the other nodes still need it`);
  else await print(`this node can ${kind === 'reboot' ? 'reboot' : 'power off'} now: it ${empty}`);
  return exitCodes.done;
}

async function prepared(client: AgentClient, kind: string): Promise<void> {
  while (!(await client.act('/v1/node/shutdown', { kind }, shutdownAnswerMs)).prepared);
}
