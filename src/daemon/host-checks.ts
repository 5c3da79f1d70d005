/**
 * Runs `holdfast doctor` for another node, or for a client of the socket. The agent's sandbox hides most of what is
 * checked, so the command itself is run, outside the sandbox.
 */

import { resolve } from 'node:path';
import * as z from 'zod';
import { answerMs, checkMs, HostChecks } from '../agent/host-checks.js';
import { HoldfastError } from '../core/errors.js';
import { findingLevels, type HostFinding } from '../core/protocol/messages.js';
import type { CommandRunner } from '../host/os/process.js';
import { runProgram } from '../host/os/programs.js';
import { packageFile } from '../host/package-files.js';
import type { Clock } from '../ports/clock.js';
import type { WatchdogInfo } from '../ports/watchdog.js';
import type { DoctorFinding } from '../status/report.js';

export interface HostCheckSettings {
  /** Undefined for the default file. */
  readonly configFile: string | undefined;
  readonly socket: string;
  readonly run: CommandRunner;
}

/** After a package upgrade, the command is newer than this agent, and may print more fields. */
const printed = z.array(
  z.object({
    check: z.string(),
    level: z.enum(findingLevels),
    text: z.string(),
    remedy: z.string().nullable(),
    missing: z.exactOptional(z.string()),
    code: z.exactOptional(z.string()),
    isMuted: z.exactOptional(z.literal(true)),
    nodes: z.array(z.string()).default([]),
    survives: z.exactOptional(z.enum(['yes', 'partly', 'no', 'unknown'])),
  }),
);

export function createHostChecks(
  settings: HostCheckSettings,
  incarnation: string,
  watchdog: WatchdogInfo | null,
  clock: Clock,
): HostChecks {
  return new HostChecks({ clock, incarnation, watchdog, check: () => checkHost(settings) });
}

/** Returns the findings about this host. The asking node knows those about the cluster itself. */
export async function checkHost(settings: HostCheckSettings): Promise<HostFinding[]> {
  const findings = await runDoctor(settings, ['--local'], checkMs);
  return findings.flatMap(({ nodes, ...finding }) => (nodes.length === 0 ? [] : finding));
}

/** Returns a function that checks all nodes. Concurrent calls share one run. */
export function clusterDoctor(settings: HostCheckSettings): () => Promise<readonly DoctorFinding[]> {
  let running: Promise<readonly DoctorFinding[]> | null = null;
  const refuse = ({ message }: Error): never => {
    throw new HoldfastError(
      'HF_BUSY',
      `the cluster cannot be checked, because ${message}: run 'holdfast doctor' as root`,
    );
  };
  return () => {
    running ??= runDoctor(settings, [], answerMs + 10_000)
      .catch(refuse)
      .finally(() => {
        running = null;
      });
    return running;
  };
}

async function runDoctor(
  { configFile, socket, run }: HostCheckSettings,
  options: readonly string[],
  timeoutMs: number,
): Promise<DoctorFinding[]> {
  const { COROSYNC_MAIN_CONFIG_FILE } = process.env;
  const config = configFile === undefined ? [] : ['--config', resolve(configFile)];
  const end = await runProgram(
    {
      name: 'doctor',
      file: process.execPath,
      args: [packageFile('dist/bundle/bin/holdfast.js'), '--json', '--socket', socket, 'doctor', ...options, ...config],
      environment: COROSYNC_MAIN_CONFIG_FILE ? { COROSYNC_MAIN_CONFIG_FILE } : {},
      timeoutMs,
      keepBytes: 1024 * 1024,
      endsGroup: true,
    },
    run,
  );
  if (end.kind === 'timeout') throw new Error(`its checks did not finish within ${timeoutMs / 1_000} s`);
  const findings = printed.safeParse(parsed(end.stdout)).data;
  if (findings === undefined) throw new Error(`its checks failed (${end.failure ?? 'its answer is not understood'})`);
  return findings;
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}
