/** Checks whether systemd starts a unit at boot. Such a unit would run outside Holdfast's control. */

import { problem } from '../../../core/problem.js';
import type { Finding } from '../../../ports/finding.js';
import type { Systemd } from './systemd.js';
import { namesIn } from './workload.js';

export interface BootStart {
  /** Completes the sentence "nginx.service would start at boot, because ...". */
  readonly reason: string;
  /** How to keep it from starting, usually a command. */
  readonly remedy: string;
  /** Applies the same fix as the command; absent if there is none. */
  readonly fix?: () => Promise<void>;
}

const maxDependents = 200;

/** The properties that name the units which pull a unit in, or start it on success. */
const starters = ['WantedBy', 'RequiredBy', 'BoundBy', 'UpheldBy', 'OnSuccessOf'] as const;

interface UnitFile {
  /** Such as `enabled` or `static`. */
  readonly fileState: string;
  /** Sockets, timers and paths that start it. */
  readonly triggers: readonly string[];
  /** Units that pull it in. */
  readonly others: readonly string[];
}

/** @param isGuarded systemd skips its start on a node that does not own it */
export async function bootFindings(systemd: Systemd, unit: string, isGuarded: boolean): Promise<Finding[]> {
  if (isGuarded) return unit.endsWith('.mount') ? earlyUsersOf(systemd, unit) : [];
  const start = await findBootStart(systemd, unit);
  if (start === null) return [];
  const cause = `systemd would start it whenever the node boots, even if it runs elsewhere (${start.reason})`;
  return [{ ...problem(cause, start.remedy), effect: 'unsafe', ...(start.fix && { fix: start.fix }) }];
}

/** A skipped start does not fail a dependant, which would then write to the empty mount point. */
async function earlyUsersOf(systemd: Systemd, mount: string): Promise<Finding[]> {
  const target = await systemd.defaultTarget();
  for (const user of (await readUnit(systemd, mount)).others) {
    if (
      user.endsWith('.target') ||
      (await isGuardedUnit(systemd, user)) ||
      !(await startsAtBoot(systemd, user, target))
    )
      continue;
    const cause = `${user} needs it, and would start without it whenever the node boots`;
    return [{ ...problem(cause, `run 'systemctl disable ${user}', or add that unit first`), effect: 'unsafe' }];
  }
  return [];
}

/** See src/package/start-guard-generator. */
async function isGuardedUnit(systemd: Systemd, unit: string): Promise<boolean> {
  return (await namesIn(systemd, await systemd.stateOf(unit), 'Wants')).includes('holdfast-override.service');
}

/** Returns why and how a unit starts at boot, or null if it does not. */
export async function findBootStart(systemd: Systemd, unit: string): Promise<BootStart | null> {
  const file = await readUnit(systemd, unit);
  if (isEnabled(file)) {
    const remedy = `run 'systemctl disable ${unit}'`;
    return { reason: 'it is enabled', remedy, fix: () => systemd.disable(unit) };
  }
  const target = await systemd.defaultTarget();
  for (const starter of file.triggers) {
    if (!(await startsAtBoot(systemd, starter, target))) continue;
    const fix = async () => {
      await systemd.disable(starter);
      await systemd.stop(starter);
    };
    return { reason: `${starter} starts it`, remedy: `run 'systemctl disable --now ${starter}'`, fix };
  }
  for (const starter of file.others) {
    if (!(await startsAtBoot(systemd, starter, target))) continue;
    const reason = `${starter} needs it`;
    if (file.fileState === 'generated') return { reason, remedy: await remedyIfGenerated(systemd, unit) };
    return {
      reason,
      remedy: `remove ${unit} from the dependencies of ${starter}, or its link from ${starter}.wants`,
    };
  }
  return null;
}

/** A generated unit cannot be disabled, so its source has to change. */
async function remedyIfGenerated(systemd: Systemd, unit: string): Promise<string> {
  const source = String(await systemd.property(await systemd.stateOf(unit), 'Unit', 'SourcePath'));
  if (source.startsWith('/etc/init.d/')) return `run 'systemctl disable ${unit}'`;
  if (unit.endsWith('.mount')) return "add the option 'noauto' to its line in /etc/fstab";
  return `remove the section [Install] from ${source || 'its source file'}, and run 'systemctl daemon-reload'`;
}

/** Follows the dependencies up to a unit that is enabled, or to the target that is started at boot. */
async function startsAtBoot(systemd: Systemd, unit: string, target: string): Promise<boolean> {
  const known = new Set([unit]);
  for (const name of known) {
    // Only the basic targets have so many dependents.
    if (name === target || known.size > maxDependents) return true;
    const file = await readUnit(systemd, name);
    if (isEnabled(file)) return true;
    for (const next of [...file.triggers, ...file.others]) known.add(next);
  }
  return false;
}

function isEnabled({ fileState }: UnitFile): boolean {
  return fileState === 'enabled' || fileState === 'enabled-runtime';
}

async function readUnit(systemd: Systemd, name: string): Promise<UnitFile> {
  const state = await systemd.stateOf(name);
  const read = (property: string) => systemd.property(state, 'Unit', property);
  const [fileState, triggers, ...others] = await Promise.all(['UnitFileState', 'TriggeredBy', ...starters].map(read));
  return { fileState: String(fileState), triggers: triggers as string[], others: others.flat() as string[] };
}
