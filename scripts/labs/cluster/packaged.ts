/**
 * The settings of `scripts/lab` for a cluster that runs as a user's would. They are read from the package's units and
 * from what `holdfast cluster create` writes, so that they follow the product.
 */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { takeoverMs } from '../../../src/core/fencing/budget.js';
import { newConf } from '../../../src/host/corosync/conf.js';
import { root, until } from '../command.js';
import { type Lab, machines } from './lab.js';

export type Settings = Readonly<Record<string, string>>;

/** Returns the values of a key in a systemd unit, with continued lines joined. */
function valuesIn(unit: string, key: string): string[] {
  const lines = unit.replaceAll('\\\n', ' ').split('\n');
  return lines.filter((line) => line.startsWith(`${key}=`)).map((line) => line.slice(key.length + 1).trim());
}

/** The nice value with at most the unit's share of the CPU. Each step is worth 25 %, and the default weight is 100. */
function niceOf(unit: string): string {
  const weight = Number(valuesIn(unit, 'CPUWeight').at(-1) ?? 100);
  return String(Math.ceil(-Math.log(weight / 100) / Math.log(1.25)));
}

export function settingsOfUnits(agentUnit: string, diskUnit: string): Settings {
  const words = valuesIn(agentUnit, 'ExecStart').at(-1)?.split(/\s+/) ?? [];
  const restartMs = /^(\d+)ms$/.exec(valuesIn(agentUnit, 'RestartSec').at(-1) ?? '')?.[1];
  if (!words[0]?.endsWith('/node') || !words.at(-1)?.endsWith('/holdfastd.js') || restartMs === undefined) {
    throw new Error('the lab cannot read ExecStart or RestartSec of holdfast.service: adapt labs/cluster/packaged.ts');
  }
  const inCheckout = (list: readonly string[]) => list.join(' ').replaceAll('/usr/lib/holdfast/', root);
  return {
    NODE_FLAGS: inCheckout(words.slice(1, -1)),
    AGENT_ENV: inCheckout(valuesIn(agentUnit, 'Environment')),
    AGENT_NICE: niceOf(agentUnit),
    DISK_NICE: niceOf(diskUnit),
    RESTART_MS: restartMs,
  };
}

/** The programs run as their units say, and holdfast.conf has no fence bound, so that the cluster option applies. */
export function asPackaged(): Settings {
  const unit = (name: string) => readFileSync(join(root, 'src', 'package', name), 'utf8');
  return { ...settingsOfUnits(unit('holdfast.service'), unit('holdfast-disk.service')), BOUND: '0', SCHED_RR: '1' };
}

export const defaultToken = { TOKEN: '3000', COEF: '650', PING: '0' } as const;

/** Returns the token settings of a corosync.conf. What it does not set is corosync's default. */
export function tokenIn(conf: string): Settings {
  const value = (key: string) => new RegExp(`^\\s*${key}: *(\\d+)`, 'm').exec(conf)?.[1];
  const others = conf.match(/\b(seqno_unchanged_const|join): *\d+/g);
  return {
    ...defaultToken,
    ...(others !== null && { EXTRA_TOTEM: others.join('\n') }),
    TOKEN: value('token') ?? defaultToken.TOKEN,
    COEF: value('token_coefficient') ?? defaultToken.COEF,
  };
}

/** The token settings that `holdfast cluster create` writes. */
export function createdToken(size: number = machines.length): Settings {
  const nodes = Array.from({ length: size }, (_, i) => ({ name: `node${i + 1}`, addresses: [`10.77.0.${i + 1}`] }));
  return tokenIn(newConf('lab', nodes).text);
}

/** The shortest token that holdfast-tuning(7) recommends. */
export function shortestToken(): Settings {
  return { ...createdToken(), TOKEN: '1000', COEF: '0' };
}

/** Sets cluster options, such as `fence-silence=3`, and waits until they apply. */
export async function setOptions(lab: Lab, options: readonly string[]): Promise<void> {
  if (options.length > 0) await lab.run('cli', 1, 'options', ...options);
  const boundS = options.find((option) => option.startsWith('fence-bound='))?.split('=')[1];
  if (boundS === undefined) return;
  // A shorter bound applies only when the longer leases have run out.
  const applies = async (): Promise<boolean> => {
    const { nodes = [] } = (await lab.status(1)) ?? {};
    return (
      nodes.length > 0 && nodes.every(({ failover }) => failover?.watchdogMs === takeoverMs(Number(boundS) * 1_000))
    );
  };
  await until(`all nodes to have a fence bound of ${boundS} s`, applies, 120_000);
}
