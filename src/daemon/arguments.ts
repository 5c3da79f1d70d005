import { parseArgs } from 'node:util';
import { versionText } from '../api/version.js';
import { HoldfastError } from '../core/errors.js';
import { type Config, defaultConfigFile, loadConfig } from '../host/config.js';
import { HostCorosyncService } from '../host/corosync/service.js';
import { sandboxProblem } from '../host/heartbeat-disk/problems.js';
import { FileStore } from '../host/store/file-store.js';
import { ResetFiles } from '../resets/history.js';

const usage = `usage: holdfastd [--config FILE] [--check] [--trust-store]

Runs the Holdfast agent of this node. FILE defaults to ${defaultConfigFile}.

--check        Does not run the agent. Exits with 0 if the configuration and the store are usable.
--trust-store  Does not run the agent. Declares that the log restored on this node is the newest one that the node
               has written. If it is not, committed changes are lost.`;

/** Returns the configuration file if one is named. */
export function parseArguments(args: readonly string[]): {
  readonly config?: string;
  readonly check?: boolean;
  readonly 'trust-store'?: boolean;
} {
  const options = {
    config: { type: 'string' },
    check: { type: 'boolean' },
    'trust-store': { type: 'boolean' },
    help: { type: 'boolean', short: 'h' },
    version: { type: 'boolean' },
  } as const;
  try {
    const { help, version: wantsVersion, ...rest } = parseArgs({ args: [...args], options }).values;
    if (!help && !wantsVersion) return rest;
    process.stdout.write(`${help ? usage : versionText}\n`);
    process.exit(0);
  } catch (error) {
    throw new HoldfastError('HF_ARGUMENT', `${(error as Error).message}: 'holdfastd --help' lists the options`);
  }
}

/** For `--check`. */
export async function checkFiles(configFile: string | undefined): Promise<void> {
  const { heartbeatDisk, stateDir, corosync } = loadConfig(configFile);
  // Each of these refuses a newer format, as it would at the start of the agent.
  await Promise.all([
    new FileStore(stateDir).checkFormat(),
    new HostCorosyncService(corosync, stateDir).recall(),
    new ResetFiles(stateDir).loadNotes(),
  ]);
  // An agent starts anyway, because it can do without the disk.
  const hidden = heartbeatDisk && sandboxProblem(heartbeatDisk);
  if (hidden) throw new HoldfastError('HF_CONFIG', `the heartbeat disk ${heartbeatDisk} ${hidden}`);
}

/** For `--trust-store`. */
export async function trustStore({ stateDir }: Config): Promise<void> {
  await new FileStore(stateDir).trustUnusable();
  process.stdout.write(`the store in ${stateDir} has been accepted as it is: start holdfastd\n`);
}
