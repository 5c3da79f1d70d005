/** The configuration with which holdfastd starts. */

import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { HoldfastError } from '../core/errors.js';
import { prefixed } from '../core/problem.js';
import { type Config, defaultConfigFile, loadConfig, type UsableConfig } from '../host/config.js';
import { writeDurably } from '../host/os/files.js';

/**
 * Reads the configuration. If it is invalid, an agent under systemd falls back to its copy of the last good one:
 * without an agent, the watchdog would reset a node that runs resources.
 */
export async function usableConfig(file: string | undefined): Promise<UsableConfig> {
  const directory = process.env.STATE_DIRECTORY;
  if (directory === undefined) return { config: loadConfig(file), problem: null };
  const copy = join(directory, 'last-good.conf');
  try {
    const config = loadConfig(file);
    const text = await readFile(file ?? defaultConfigFile, 'utf8').catch(() => '');
    // A full disk only means that there is no copy, and a slow one must not delay the lease.
    writeDurably(copy, () => text).catch(() => undefined);
    return { config, problem: null };
  } catch (error) {
    if (!(error instanceof HoldfastError) || !existsSync(copy)) throw error;
    const problem = prefixed(
      'this agent is using the last good configuration, because the current one is invalid: ',
      error.problem,
    );
    return { config: loadConfig(copy), problem };
  }
}

export function runtimeDirectoryOf({ socket }: Config): string {
  return process.env.RUNTIME_DIRECTORY ?? dirname(socket);
}
