/** `holdfast proxmox`: checks the cluster, and requests and follows a take-over or a give-back. The agents carry them out. */

import { HoldfastError } from '../../core/errors.js';
import { type Problem, withoutRemedy } from '../../core/problem.js';
import type { ProxmoxStage } from '../../core/protocol/messages.js';
import { counted, list } from '../../core/text.js';
import type { ProxmoxStatus } from '../../status/proxmox.js';
import { runningOf } from '../../status/running.js';
import { AgentClient, type CommonOptions } from '../kit/agent-client.js';
import { printAnswer, show } from '../kit/answers.js';
import {
  type ExitCode,
  exitCodes,
  interruption,
  output,
  type Paint,
  paintFor,
  printable,
  warn,
} from '../kit/output.js';
import { polled } from '../kit/polling.js';

const headlines: Readonly<Record<ProxmoxStatus['manager'], string>> = {
  proxmox: "Proxmox VE's HA manager is in charge, and Holdfast only observes",
  'taking-over': 'Holdfast is taking over, and is waiting for ',
  holdfast: 'Holdfast manages the guests',
  'giving-back': 'Holdfast is giving the guests back, and is waiting for ',
  unknown: 'it is not known which HA manager is in charge, because ',
};

const stages: Readonly<Record<ProxmoxStage, string>> = {
  observing: 'observing',
  switching: 'switching over',
  'lrm-stopped': 'switching over, pve-ha-lrm is stopped',
  'daemons-stopped': "switching over, Proxmox VE's HA daemons are stopped",
  managing: 'managing',
};

const hasProblem = ({ findings }: ProxmoxStatus): boolean => findings.some(({ level }) => level === 'problem');

export function renderProxmox(status: ProxmoxStatus, paint: Paint): string[] {
  const { manager, waitsFor, nodes, findings, differences = [] } = status;
  const entry = (label: string, found: Problem): string[] => [
    `${label}  ${printable(withoutRemedy(found))}`,
    ...(found.remedy === undefined ? [] : [`         -> ${printable(found.remedy)}`]),
  ];
  const verdict = hasProblem(status) ? 'Holdfast cannot take over yet' : "ready for 'holdfast proxmox take-over'";
  return [
    printable(headlines[manager] + (waitsFor ?? '')),
    ...nodes.map(({ name, stage, version }) => {
      const facts =
        stage === null ? 'no report' : `${stages[stage]}, pve-ha-manager ${version ?? 'of unknown version'}`;
      return `\t${printable(`${name}: ${facts}`)}`;
    }),
    ...findings.flatMap((each) =>
      entry(each.level === 'problem' ? paint('bad', 'PROBLEM') : paint('notable', 'WARNING'), each),
    ),
    ...differences.flatMap((each) => entry('DIFFERS', each)),
    ...(manager === 'proxmox' ? [verdict] : []),
  ];
}

export async function check(options: CommonOptions): Promise<ExitCode> {
  const status = await show(options, '/v1/proxmox', (answer) => renderProxmox(answer, paintFor()));
  if (hasProblem(status) || status.waitsFor !== null) return exitCodes.failed;
  return status.findings.length > 0 ? exitCodes.warned : exitCodes.done;
}

const directions = {
  'take-over': { path: '/v1/proxmox/take-over', during: 'taking-over', goal: 'holdfast' },
  'give-back': { path: '/v1/proxmox/give-back', during: 'giving-back', goal: 'proxmox' },
} as const;

const pollMs = 500;
const requestMs = 60_000;
/** Guests that were running are found within seconds. Those that still have to start are not waited for. */
const adoptionMs = 30_000;

export async function switchOver(
  name: keyof typeof directions,
  { socket, json, timeoutMs }: CommonOptions & { readonly timeoutMs: number },
): Promise<ExitCode> {
  const client = new AgentClient(socket);
  const { path, goal } = directions[name];
  const before = await client.get('/v1/proxmox');
  if (name === 'take-over' && before.manager === 'proxmox') {
    if (hasProblem(before) && !json)
      output.stderr.write(`${renderProxmox(before, paintFor(output.stderr)).join('\n')}\n`);
    for (const { level, text } of before.findings) if (level === 'warning' && !hasProblem(before)) warn(text);
  }
  await client.act(path, {}, requestMs);
  const unfinished = `the ${name} continues without this command: run 'holdfast proxmox ${name}' again to follow it`;
  const { passed, stop } = interruption(unfinished);
  const status = await Promise.race([follow(client, name, timeoutMs, unfinished), passed]).finally(stop);
  const line = goal === 'holdfast' ? await adopted(client) : headlines.proxmox;
  await printAnswer(status, json, () => [line]);
  return exitCodes.done;
}

async function follow(
  client: AgentClient,
  name: keyof typeof directions,
  timeoutMs: number,
  unfinished: string,
): Promise<ProxmoxStatus> {
  const { during, goal } = directions[name];
  const said = new Set<string>();
  const say = (text: string): void => {
    if (!said.has(text)) output.stderr.write(`${printable(text)}\n`);
    said.add(text);
  };
  /** The nodes that have taken part. Their agents restart, and do not report meanwhile. */
  const seen = new Set<string>();
  let reached: ProxmoxStatus | undefined;
  const read = async () => ({ status: await client.get('/v1/proxmox').catch(unlessRestarting) });
  await polled({ waitMs: timeoutMs, lookMs: pollMs }, read, async ({ status }) => {
    if (status === null || status.manager === 'unknown') return false;
    for (const node of status.nodes) if (node.stage !== null) seen.add(node.name);
    const silent = status.nodes.filter((node) => node.stage === null && seen.has(node.name)).map((node) => node.name);
    const isReported = status.nodes.some(({ stage }) => stage !== null);
    if (status.manager === goal && silent.length === 0 && isReported) reached = status;
    else if (status.manager !== goal && status.manager !== during)
      throw new HoldfastError('HF_CONFLICT', `the ${name} was undone meanwhile: see 'holdfast proxmox check'`);
    else if (isReported) say(`waiting for ${status.waitsFor ?? `the agent of ${list(silent)}`}`);
    if (status.manager === during) for (const { text } of status.findings) say(`warning: ${text}`);
    return reached !== undefined;
  });
  if (reached !== undefined) return reached;
  throw new HoldfastError('HF_OUTCOME_UNKNOWN', `after ${timeoutMs / 1_000} s, ${unfinished}`);
}

function unlessRestarting(error: unknown): null {
  if (error instanceof HoldfastError && error.code === 'HF_UNREACHABLE') return null;
  throw error;
}

/** Waits until the running guests are protected, and says so. */
async function adopted(client: AgentClient): Promise<string> {
  const read = async () => {
    // After an undone give-back, the guests that it has let go are adopted again.
    const { unadopted } = await client.get('/v1/proxmox');
    const status = await client.get('/v1/status');
    return { unadopted, status, missing: runningOf(status).missing };
  };
  const times = { waitMs: adoptionMs, lookMs: pollMs };
  const { last } = await polled(times, read, async ({ missing, unadopted }) => missing.length + unadopted.length === 0);
  const { missing, status } = last;
  if (missing.length > 0) warn(`${list(missing.map(({ sid }) => sid))} should be running: see 'holdfast status'`);
  for (const { about, text } of status.warnings) if (about === 'proxmox') warn(text);
  return `Holdfast manages ${counted(status.services.length, 'resource')}; 'holdfast proxmox give-back' undoes that`;
}
