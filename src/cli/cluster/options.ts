/** `holdfast options`: shows the cluster options, and parses changes to them. */

import { HoldfastError } from '../../core/errors.js';
import { nearestName } from '../../core/names.js';
import type { ClusterOptions } from '../../core/state/settings.js';
import { optionNames, parseOption, shownOptions } from '../../proxmox/formats/datacenter.js';
import type { CommonOptions } from '../kit/agent-client.js';
import { show } from '../kit/answers.js';
import { type ExitCode, exitCodes, warn } from '../kit/output.js';

export async function options(common: CommonOptions): Promise<ExitCode> {
  await show(common, '/v1/options', renderOptions);
  const { config } = (await import('../../host/config.js')).loadConfigOrDefaults(undefined);
  if (config.fenceBoundMs !== null)
    warn(
      `this node's holdfast.conf overrides fence-bound with ${config.fenceBoundMs / 1_000} s: see 'holdfast timing'`,
    );
  return exitCodes.done;
}

/** Reads the arguments of `holdfast options NAME=VALUE...`. @throws HF_ARGUMENT */
export function optionChanges(pairs: Readonly<Record<string, string>>): Partial<ClusterOptions> {
  let changes: Partial<ClusterOptions> = {};
  for (const [name, text] of Object.entries(pairs)) {
    const parsed = parseOption(name, text);
    if (parsed === null) {
      const near = nearestName(name, optionNames);
      const hint = near === undefined ? `the options are ${optionNames.join(', ')}` : `did you mean ${near}?`;
      throw new HoldfastError('HF_ARGUMENT', `there is no cluster option "${name}": ${hint}`);
    }
    if ('problem' in parsed) throw new HoldfastError('HF_ARGUMENT', parsed.problem);
    if (parsed.note !== null) warn(`${name}: ${parsed.note}`);
    changes = { ...changes, ...parsed.changes };
  }
  return changes;
}

export function renderOptions(options: ClusterOptions): readonly string[] {
  return Object.entries(shownOptions(options)).map(([name, text]) => `${name}=${text}`);
}
