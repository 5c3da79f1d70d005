/** `holdfast force-quorum`: explains the risk, asks, and lets the reachable nodes continue without the others. */

import type { ForcedQuorumPlan } from '../../control/changes/forced-quorum.js';
import { HoldfastError } from '../../core/errors.js';
import { counted, durationText, list, plural } from '../../core/text.js';
import { readRing } from '../../host/corosync/ring.js';
import { runTool } from '../../host/corosync/service.js';
import { localTime } from '../../host/os/local-time.js';
import { isProxmoxHost } from '../../proxmox/host.js';
import { AgentClient } from '../kit/agent-client.js';
import { type ChangeOptions, change } from '../kit/changes.js';
import { type ExitCode, exitCodes, print, printable, printJson, warn, withProgress } from '../kit/output.js';
import { canAsk, requireYes } from '../kit/question.js';

export async function forceQuorum(
  options: ChangeOptions,
  isConfirmedAlready: boolean,
  emptyStore: boolean,
): Promise<ExitCode> {
  const client = new AgentClient(options.socket);
  const plan = await withProgress('holdfastd', client.get('/v1/force-quorum'));
  const { present, off, risks, log } = plan;
  const body = { off, ...(log === null && { emptyStore }) };
  // The agent's refusal comes before the question.
  if (log === null) await client.preview('/v1/force-quorum', body, options.timeoutMs);
  const without = off.length === 0 ? '' : ` without ${list(off)}`;
  if (options.dryRun && options.json) {
    await printJson(plan);
    return exitCodes.done;
  }
  if (log) warn(describeLog(log));
  for (const risk of risks) warn(risk);
  if (options.dryRun) {
    await print(printable(`${list(present)} would continue${without}`));
    return exitCodes.done;
  }
  if (!isConfirmedAlready) await confirm(off);
  const done = (): string => `quorum is forced: the cluster continues on ${list(present)}${without}`;
  const code = await change({ path: '/v1/force-quorum', body, done }, options);
  if (code === exitCodes.done && isProxmoxHost()) await lowerExpectedVotes(present.length);
  return code;
}

/** As 'pvecm expected' does. Without it, /etc/pve stays read-only, and no guest can start. */
async function lowerExpectedVotes(nodes: number): Promise<void> {
  const remedy = `run 'pvecm expected ${nodes}', or no guest can start`;
  const ring = await readRing().catch(() => null);
  if (ring?.quorate) return;
  await runTool(['corosync-quorumtool', '-e', String(ring?.votes ?? nodes)], remedy).catch((error: Error) =>
    warn(error.message),
  );
}

function describeLog({ resources, writtenMs, newerOn }: NonNullable<ForcedQuorumPlan['log']>): string {
  const age =
    writtenMs === null ? 'of unknown age' : `${durationText(Date.now() - writtenMs)} old (${localTime(writtenMs)})`;
  const newer = newerOn.length === 0 ? '' : `; 'holdfast store list' on ${list(newerOn)} shows a newer log`;
  return `the log of this node has ${counted(resources, 'resource')}, and its last entry is ${age}${newer}`;
}

async function confirm(off: readonly string[]): Promise<void> {
  const claim =
    off.length === 0
      ? 'there is no newer copy of the store to restore'
      : `${list(off)} ${plural(off.length, 'is', 'are')} powered off`;
  if (!canAsk()) throw new HoldfastError('HF_ARGUMENT', `nothing was changed: check that ${claim}, then add --yes`);
  await requireYes(printable(`Have you checked that ${claim}?`));
}
