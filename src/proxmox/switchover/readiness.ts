/** Checks whether this host could manage guests, without opening its watchdog. Each agent reports that to the others. */

import { HoldfastError } from '../../core/errors.js';
import { type Problem, prefixed, problem } from '../../core/problem.js';
import { list } from '../../core/text.js';
import type { Config } from '../../host/config.js';
import type { CommandRunner } from '../../host/os/process.js';
import { runProgram } from '../../host/os/programs.js';
import { findConfiguredWatchdog, knownWatchdogs, trustIn } from '../../host/watchdog/choice.js';
import { loadSoftdog } from '../../host/watchdog/softdog.js';
import type { ClusterView } from '../cluster-view.js';

/** Returns the version of the package pve-ha-manager; null if it is not known. */
export async function readVersion(run: CommandRunner): Promise<string | null> {
  const end = await runProgram(
    {
      name: 'dpkg-query',
      file: 'dpkg-query',
      // biome-ignore lint/suspicious/noTemplateCurlyInString: this is the syntax of dpkg-query
      args: ['-W', '-f', '${Version}', 'pve-ha-manager'],
      timeoutMs: 30_000,
    },
    run,
  );
  return (end.failure === null && end.stdout.trim()) || null;
}

/** @param root prefix of /dev, /proc and /sys, for tests */
export async function watchdogObstacle(
  { watchdog, stateDir }: Pick<Config, 'watchdog' | 'stateDir'>,
  root = '/',
): Promise<Problem | null> {
  if (watchdog.kind === 'emulated') return null;
  try {
    const { watchdogs } = await knownWatchdogs(stateDir, root);
    const unstoppable = watchdogs.find(({ nowayout }) => nowayout);
    if (unstoppable !== undefined) {
      const cause = `${unstoppable.device} cannot be stopped, so the node would be reset when the watchdog changes hands`;
      return problem(cause, 'load its driver with nowayout=0');
    }
    // Proxmox VE releases its watchdog in the take-over.
    const policy = { ...watchdog, whyTaken: () => null };
    const hasSoftdog = watchdogs.some(({ kind }) => kind === 'software');
    const load = hasSoftdog || root !== '/' ? async () => undefined : loadSoftdog;
    const { device, known, insteadOf } = await findConfiguredWatchdog(watchdog.device, stateDir, root, load, policy);
    const trust = trustIn(device, known, policy, insteadOf);
    if (trust.problem === null) return null;
    if (trust.protection !== 'UNPROTECTED (unvalidated)')
      return prefixed('its watchdog cannot be used: ', trust.problem);
    return problem(`${device} has not been validated`, "see 'Validate the watchdogs' in holdfast-proxmox(7)");
  } catch (error) {
    if (error instanceof HoldfastError) return prefixed('its watchdog cannot be used: ', error.problem);
    throw error;
  }
}

/** The firewall is judged by what arrives, not by its rules. */
export function networkObstacles({ hosts, corosyncRefusal }: ClusterView, port: number): Problem[] {
  const unheard = hosts.filter((host) => host.isReachable && host.losesPulses).map(({ name }) => name);
  const rule = `if Proxmox VE's firewall is on, add 'IN ACCEPT -p udp -dport ${port}' under [RULES] in /etc/pve/firewall/cluster.fw`;
  return [
    ...(unheard.length === 0 ? [] : [problem(`it misses the direct heartbeats of ${list(unheard)}`, rule)]),
    ...(corosyncRefusal === null ? [] : [problem(corosyncRefusal)]),
  ];
}
