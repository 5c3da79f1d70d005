/**
 * Checks this host for a `holdfast doctor` that runs on another node. The agent's sandbox hides most of what is checked,
 * so the command itself is run, outside the sandbox.
 */

import { resolve } from 'node:path';
import * as z from 'zod';
import { checkMs, HostChecks } from '../agent/host-checks.js';
import { findingLevels, type HostFinding } from '../core/protocol/messages.js';
import type { CommandRunner } from '../host/os/process.js';
import { packageFile } from '../host/package-files.js';
import type { Clock } from '../ports/clock.js';
import type { WatchdogInfo } from '../ports/watchdog.js';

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
export async function checkHost({ configFile, socket, run }: HostCheckSettings): Promise<HostFinding[]> {
  const { PATH = '', COROSYNC_MAIN_CONFIG_FILE } = process.env;
  const config = configFile === undefined ? [] : ['--config', resolve(configFile)];
  const end = await run('doctor', {
    file: process.execPath,
    args: [packageFile('dist/bundle/bin/holdfast.js'), '--json', '--socket', socket, 'doctor', '--local', ...config],
    environment: { PATH, ...(COROSYNC_MAIN_CONFIG_FILE && { COROSYNC_MAIN_CONFIG_FILE }) },
    timeoutMs: checkMs,
    killGraceMs: 1_000,
    keepBytes: 1024 * 1024,
    endsGroup: true,
  });
  if (end.kind === 'timeout') throw new Error(`its checks did not finish within ${checkMs / 1_000} s`);
  const findings = printed.safeParse(parsed(end.stdout)).data;
  if (findings === undefined) throw new Error(`its checks failed (${end.stderr.trim().split('\n')[0] || end.kind})`);
  return findings.flatMap(({ nodes, ...finding }) => (nodes.length === 0 ? [] : finding));
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}
