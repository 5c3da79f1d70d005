/**
 * The host that this agent runs on: its boot id, its clocks, whether a directory survives a reset, and why systemd is
 * stopping the agent.
 */

import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { statfs } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Problem } from '../../core/problem.js';
import { problem } from '../../core/problem.js';
import type { Clock } from '../../ports/clock.js';
import type { WatchdogNative } from './native.js';
import { runProgram } from './programs.js';

/**
 * Returns the id of this boot, `MACHINE.BOOT`. The second part is the kernel's and changes with every boot. The first part
 * stays the same as long as both the installation and the hardware do. If neither can be identified, it changes too.
 * An operator may replace the machine id at any time, so compare the result with `isSameBoot`.
 * @param root prefix of /proc, /sys and /etc, for tests
 */
export function readBootId(root = '/'): string {
  const boot = readFileSync(join(root, '/proc/sys/kernel/random/boot_id'), 'utf8').trim();
  const marks = machineMarks.map((path) => readText(join(root, path)));
  const machine = createHash('sha256').update(JSON.stringify(marks.some((mark) => mark !== '') ? marks : [boot]));
  return `${machine.digest('hex').slice(0, 16)}.${boot}`;
}

/** Identify the installation, and the hardware by its firmware or device tree. */
const machineMarks = [
  '/etc/machine-id',
  '/sys/class/dmi/id/product_uuid',
  '/sys/firmware/devicetree/base/serial-number',
] as const;

function readText(path: string): string {
  try {
    return readFileSync(path, 'utf8').trim();
  } catch {
    return '';
  }
}

/** Vendor and product names that only the firmware of a VM reports. */
const virtualNames = /\b(QEMU|KVM|Bochs|VMware|VirtualBox|OpenStack|Virtual Machine)\b/;

/**
 * Returns the name of the hypervisor if this node is a VM, which can be paused from outside; otherwise null.
 * @param root prefix of /proc and /sys, for tests
 */
export function hypervisorOf(root = '/'): string | null {
  const read = (path: string): string => readText(join(root, path));
  // Xen's dom0 has the flag too, but it is the one that pauses others.
  if (read('/proc/xen/capabilities').includes('control_d')) return null;
  const firmware = `${read('/sys/class/dmi/id/sys_vendor')} ${read('/sys/class/dmi/id/product_name')}`.trim();
  // Only x86 has the flag.
  const isFlagged = /^flags\s*:.*\bhypervisor\b/m.test(read('/proc/cpuinfo'));
  if (!isFlagged && !virtualNames.test(firmware)) return null;
  return firmware || read('/sys/hypervisor/type') || 'unknown hypervisor';
}

/** Returns the UUID by which the hypervisor knows this node; empty if the firmware has none, null if this is no VM. */
export function vmUuidOf(root = '/'): string | null {
  if (hypervisorOf(root) === null) return null;
  return /^[\da-f-]{36}$/.exec(readText(join(root, '/sys/class/dmi/id/product_uuid')).toLowerCase())?.[0] ?? '';
}

/** Returns the host's clocks and Node's timers. */
export function createHostClock(native: Pick<WatchdogNative, 'boottimeMs'>): Clock {
  return {
    bootMs: () => Math.floor(native.boottimeMs()),
    wallMs: () => Date.now(),
    after(delayMs, run) {
      const timer = setTimeout(run, delayMs);
      return () => clearTimeout(timer);
    },
  };
}

/** TMPFS_MAGIC and RAMFS_MAGIC of linux/magic.h. */
const inMemory: ReadonlySet<number> = new Set([0x01021994, 0x858458f6]);

/**
 * Returns whether a directory is on an in-memory file system, so that a reset loses it. For a directory that does not
 * exist yet, the nearest existing parent is checked. False if the file system cannot be determined.
 */
export async function isVolatile(directory: string): Promise<boolean> {
  try {
    return inMemory.has((await statfs(directory)).type);
  } catch (error) {
    const parent = dirname(directory);
    const isMissing = (error as NodeJS.ErrnoException).code === 'ENOENT' && parent !== directory;
    return isMissing ? isVolatile(parent) : false;
  }
}

/** Returns a warning if the state directory would not survive a reset; otherwise null. */
export async function volatileWarning(stateDir: string): Promise<Problem | null> {
  if (!(await isVolatile(stateDir))) return null;
  return problem(
    `${stateDir} is in memory, so this node loses its cluster state at every reset`,
    'set stateDir to a directory on a disk',
  );
}

/** systemctl normally answers at once. It is killed after this time, which doubles with each attempt. */
const firstAnswerMs = 5_000;
const longestAnswerMs = 120_000;
/** The pause between two attempts. */
const retryMs = 1_000;

/** Paths that only tests change. */
export interface Systemd {
  /** Exists if systemd booted this host. sd_booted(3) makes the same test. */
  readonly mark: string;
  readonly systemctl: string;
}

const systemd: Systemd = { mark: '/run/systemd/system', systemctl: 'systemctl' };

/**
 * Why an agent is exiting: its node is going down, or it was stopped and will not be restarted soon. In all other
 * cases, such as a restart, an upgrade or a signal, the next agent starts at once.
 */
export type Ending = 'reboot' | 'poweroff' | 'stop';

/**
 * Asks systemd why this agent is being stopped. Resolves with null if the next agent starts at once, or if systemd does
 * not run here.
 *
 * It asks until systemd answers, because no guess is harmless: a stop that is taken for a restart leaves the watchdog
 * armed, and a reboot that is taken for either skips the shutdown policy.
 * @param onProblem called after the first failure, and then ever more rarely
 */
export async function endingUnderWay(
  onProblem: (why: string) => void,
  { mark, systemctl }: Systemd = systemd,
): Promise<Ending | null> {
  if (!existsSync(mark)) return null;
  for (let failures = 0; ; await sleep(retryMs)) {
    try {
      return endingIn(await listJobs(systemctl, Math.min(longestAnswerMs, firstAnswerMs * 2 ** failures)));
    } catch (error) {
      if (Number.isInteger(Math.log2(++failures)))
        onProblem(`cannot ask systemd why this agent is being stopped (${(error as Error).message.trim()})`);
    }
  }
}

async function listJobs(file: string, timeoutMs: number): Promise<string> {
  const args = ['list-jobs', '--no-legend', '--plain'];
  const { failure, stdout } = await runProgram({ file, args, timeoutMs, keepBytes: 1024 ** 2 });
  if (failure !== null) throw new Error(failure);
  return stdout;
}

/** The systemd targets that stop all services. A soft reboot keeps the kernel, and so the boot id. */
const shutdownTargets: Readonly<Record<string, 'reboot' | 'poweroff'>> = {
  'reboot.target': 'reboot',
  'kexec.target': 'reboot',
  'soft-reboot.target': 'reboot',
  'poweroff.target': 'poweroff',
  'halt.target': 'poweroff',
};

/** Finds a shutdown in the output of `systemctl list-jobs`. */
export function shutdownIn(output: string): 'reboot' | 'poweroff' | null {
  const kinds = jobsIn(output).flatMap(({ unit, type }) => (type === 'start' ? [shutdownTargets[unit]] : []));
  return kinds.find((kind) => kind === 'reboot') ?? kinds.find((kind) => kind !== undefined) ?? null;
}

/**
 * The same for the exit of this agent. A unit has one job at a time. To restart a unit, systemd gives it a `restart`
 * job, which becomes a `start` once the unit has stopped. A `stop` leaves it stopped, whether it comes from an
 * operator, a conflicting unit or `systemctl isolate`.
 */
export function endingIn(output: string): Ending | null {
  const isStopped = jobsIn(output).some(({ unit, type }) => unit === 'holdfast.service' && type === 'stop');
  return shutdownIn(output) ?? (isStopped ? 'stop' : null);
}

/** Each line has the job's number, unit, type and state. It throws for any other, which may hide a shutdown. */
function jobsIn(output: string): readonly { readonly unit: string; readonly type: string }[] {
  return (output.match(/\S.*/g) ?? []).map((line) => {
    const [, unit, type] = /^\d+\s+(\S+\.[a-z]+)\s+([a-z-]+)\s+\S/.exec(line) ?? [];
    if (unit === undefined || type === undefined) throw new Error(`its answer "${line}" is not understood`);
    return { unit, type };
  });
}
