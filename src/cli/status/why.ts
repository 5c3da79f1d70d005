/** `holdfast why`: explains why a node was reset. */

import { readFileSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { HoldfastError } from '../../core/errors.js';
import { loadConfig, loadConfigOrDefaults, type UsableConfig } from '../../host/config.js';
import { readNumberAttribute } from '../../host/os/files.js';
import { localTime } from '../../host/os/local-time.js';
import { readBootId } from '../../host/os/machine.js';
import { runProcess } from '../../host/os/process.js';
import type { WatchdogWord } from '../../resets/evidence.js';
import { examineLastReset, ResetFiles } from '../../resets/history.js';
import { isIntended, type ResetReport, type ResetsReport } from '../../resets/report.js';
import { AgentClient } from '../kit/agent-client.js';
import { printAnswer } from '../kit/answers.js';
import { type ExitCode, exitCodes, type Paint, paintFor, printable, warn, withProgress } from '../kit/output.js';
import { renderAcknowledged } from './incidents.js';

export interface WhyOptions {
  readonly json: boolean;
  /** The agent's socket; null for the configured one. */
  readonly socket: string | null;
  /** The agent's configuration file, if the user named one. */
  readonly config: string | undefined;
  /** Show all resets instead of the newest one. */
  readonly all: boolean;
  /** Another node to ask. */
  readonly node?: string | undefined;
}

const acknowledgeMs = 30_000;
/** The polling interval while the agent is still reading the logs. */
const pollMs = 500;

export async function why({ json, all, node, ...where }: WhyOptions): Promise<ExitCode> {
  const report = await withProgress('the logs of the last boot', reportFrom(socketOf(where), where.config, node));
  const name = printable(node ?? 'this node');
  const noReset = `no reset of ${name} is known`;
  const notKnown = `it is unknown whether ${name} was reset, because its history cannot be read`;
  const { problem } = report;
  if (problem !== null) warn(problem);
  const resets = all ? report.resets : report.resets.slice(0, 1);
  const paint = paintFor();
  await printAnswer({ ...report, resets }, json, () => {
    if (resets.length === 0) return [problem === null ? noReset : notKnown];
    return resets.flatMap((reset) => (all ? renderLine(reset, paint, node) : renderReset(reset, paint, node)));
  });
  return problem !== null && (all || resets.length === 0) ? exitCodes.failed : exitCodes.done;
}

/** Needs the agent, because only the agent writes the history. */
export async function acknowledge({ json, ...where }: WhyOptions): Promise<ExitCode> {
  const client = new AgentClient(socketOf(where));
  const ids = (await client.get('/v1/resets')).resets.flatMap(({ incidentId }) => incidentId ?? []);
  const answer = await client.act('/v1/resets/acknowledge', {}, acknowledgeMs);
  if (ids.length > 0) await client.act('/v1/incidents/acknowledge', { ids }, acknowledgeMs);
  await printAnswer(answer, json, () => renderAcknowledged(answer.acknowledged, 'reset'));
  return exitCodes.done;
}

function socketOf({ socket, config }: Pick<WhyOptions, 'socket' | 'config'>): string {
  return socket ?? settingsFrom(config).config.socket;
}

/**
 * Returns the defaults if the usual configuration is invalid, or unreadable for a user who may still query the agent.
 */
function settingsFrom(named: string | undefined): UsableConfig {
  return named === undefined ? loadConfigOrDefaults(named) : { config: loadConfig(named), problem: null };
}

async function reportFrom(socket: string, config: string | undefined, node?: string): Promise<ResetsReport> {
  try {
    const client = new AgentClient(socket, warn);
    for (;;) {
      const report = await (node === undefined
        ? client.get('/v1/resets')
        : client.get('/v1/nodes/{node}/resets', { name: node }));
      if (!report.examining) return report;
      await sleep(pollMs);
    }
  } catch (error) {
    if (!(error instanceof HoldfastError) || error.code !== 'HF_UNREACHABLE' || node !== undefined) throw error;
    if (process.getuid?.() !== 0)
      throw new HoldfastError('HF_FORBIDDEN', `${error.message}; only root can read its files instead`);
    warn(`${error.message}; reading its files instead`);
    return reportFromFiles(config);
  }
}

/** Examines the node as the agent would, but leaves it to the agent to store the result. */
async function reportFromFiles(config: string | undefined): Promise<ResetsReport> {
  const { config: used, problem: fault } = settingsFrom(config);
  if (fault !== null) warn(fault.text);
  const files = new ResetFiles(used.stateDir);
  let known: readonly ResetReport[] = [];
  let problem: string | null = null;
  try {
    known = await files.loadHistory();
  } catch (error) {
    problem = `earlier resets cannot be read: ${(error as Error).message}`;
  }
  const uptimeS = Number.parseFloat(readFileSync('/proc/uptime', 'utf8'));
  const boot = {
    bootId: readBootId(),
    bootedMs: Math.round(Date.now() - uptimeS * 1_000),
    watchdogs: await watchdogsInSysfs(),
  };
  const machine = { root: '/', run: runProcess };
  const newest = await examineLastReset(files, known, await files.loadNotes(), boot, machine);
  return { resets: newest === null ? known : [newest, ...known], problem, examining: false };
}

async function watchdogsInSysfs(): Promise<readonly WatchdogWord[]> {
  const parent = '/sys/class/watchdog';
  const names = await readdir(parent).catch(() => []);
  return Promise.all(
    names.map(async (name) => {
      const bootStatus = (await readNumberAttribute(`${parent}/${name}`, 'bootstatus')) ?? 0;
      return { device: `/dev/${name}`, bootStatus };
    }),
  );
}

function renderReset(reset: ResetReport, paint: Paint, node?: string): readonly string[] {
  const { evidence, lastLines, lastSeenMs, bootedMs } = reset;
  const seen = lastSeenMs === null ? '' : `last seen alive at ${localTime(lastSeenMs)}, `;
  return [
    headline(reset, paint, node),
    `  ${seen}booted again at ${localTime(bootedMs)}`,
    'evidence:',
    ...evidence.map(({ source, text }) => `  ${source.padEnd(8)}  ${printable(text)}`),
    ...(lastLines.length === 0 ? [] : ['last lines of the journal before the reset:']),
    ...lastLines.map(({ atMs, text }) => `  ${paint('faint', localTime(atMs))} ${printable(text)}`),
  ];
}

function renderLine(reset: ResetReport, paint: Paint, node?: string): string {
  return `${localTime(reset.lastSeenMs ?? reset.bootedMs)}  ${headline(reset, paint, node)}`;
}

function headline(reset: ResetReport, paint: Paint, node?: string): string {
  const remedy = `run 'holdfast why --ack'${node === undefined ? '' : ' there'}`;
  const summary = paint(isIntended(reset) ? 'good' : 'bad', printable(reset.summary));
  if (isIntended(reset)) return summary;
  return `${summary} (${reset.acknowledgedMs === null ? `not acknowledged: ${remedy}` : 'acknowledged'})`;
}
