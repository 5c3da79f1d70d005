/** Checks for `holdfast doctor` whether the start guard is in effect on this node. See src/package/start-guard. */

import { constants, existsSync } from 'node:fs';
import { access, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Problem } from '../../core/problem.js';
import { problem } from '../../core/problem.js';
import { guardGenerators } from '../../host/unit-guard.js';
import { outputOf } from './corosync-facts.js';

const script = '/usr/lib/holdfast/src/package/start-guard';
const hooks = ['/etc/libvirt/hooks/qemu.d/holdfast', '/etc/libvirt/hooks/daemon.d/holdfast'];
const dropIns = ['/usr/lib', '/etc'].map((base) => `${base}/systemd/system/systemd-nspawn@.service.d/holdfast.conf`);
const override = '/run/holdfast-override';
const overrideMs = 600_000;
const daemons = ['libvirtd', 'virtqemud'];

/** Returns the pid of a daemon; 0 if it is not running, NaN if that is unknown. */
type PidOf = (daemon: string) => Promise<number>;

const mainPid: PidOf = async (daemon) =>
  Number((await outputOf('systemctl', 'show', '--property=MainPID', '--value', `${daemon}.service`)) || Number.NaN);

/**
 * Returns each reason why a second start would not be refused.
 * @param types the types of the resources in the cluster
 * @param root the prefix of all paths, for tests
 */
export async function startGuardProblems(types: readonly string[], root = '/', pidOf = mainPid): Promise<Problem[]> {
  const has = (path: string) => existsSync(join(root, path));
  const missing = has(script) ? [] : [script];
  const hasLibvirt = types.includes('vm') && daemons.some((daemon) => has(`/usr/sbin/${daemon}`));
  for (const hook of hasLibvirt ? hooks : []) {
    await access(join(root, hook), constants.X_OK).catch(() => missing.push(hook));
  }
  if (types.includes('ct') && !dropIns.some(has)) missing.push(...dropIns.slice(0, 1));
  if (types.includes('unit') && !guardGenerators.some(has)) missing.push(...guardGenerators.slice(0, 1));
  const problems: Problem[] = [];
  if (missing.length > 0) {
    const text = `nothing prevents a second start on this node, because these files are missing or not executable (${missing.join(', ')})`;
    problems.push(problem(text, 'restore them as described in holdfast-start-guard(7)'));
  }
  for (const daemon of hasLibvirt && missing.length === 0 ? daemons : []) {
    const pid = await pidOf(daemon);
    const loaded = await readFile(join(root, 'run/holdfast/start-guard/loaded', daemon), 'utf8').catch(() => '');
    if (Number.isNaN(pid))
      problems.push(problem(`it is unknown whether ${daemon} has loaded the hook`, `see 'systemctl status ${daemon}'`));
    if (!(pid > 0) || Number(loaded) === pid) continue;
    problems.push(
      problem(`${daemon} has not loaded the hook that prevents a second start`, `run 'systemctl reload ${daemon}'`),
    );
  }
  const sinceMs = Date.now() - ((await stat(join(root, override)).catch(() => null))?.mtimeMs ?? 0);
  if (Math.abs(sinceMs) < overrideMs) {
    const leftMin = Math.ceil((overrideMs - sinceMs) / 60_000);
    problems.push(
      problem(`it is overridden for another ${leftMin} min, so anything can be started twice`, `run 'rm ${override}'`),
    );
  }
  return problems;
}
