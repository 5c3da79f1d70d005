/**
 * This node's watchdogs: their state, which program has them open, and why one must not be used. All of this comes from
 * /sys, /dev, /proc and the kernel log. No device is opened, because opening an idle watchdog arms it.
 */

import type { Stats } from 'node:fs';
import { readdir, readlink, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { HoldfastError } from '../../core/errors.js';
import type { Problem } from '../../core/problem.js';
import { problem } from '../../core/problem.js';
import { readAttribute, readLinkName, readNumberAttribute } from '../os/files.js';
import {
  alarmOnlyProblem,
  driversThatLog,
  driversWithoutDevice,
  findLegacyDriver,
  problemInLog,
  readKernelLog,
  softdogIdentity,
} from './drivers.js';

export interface KernelWatchdogState {
  /**
   * Name that the driver gives to the device; `unknown` for a legacy driver, which reports it only once it is opened.
   */
  readonly identity: string;
  /** Name of the driver; null if it cannot be determined. */
  readonly driver: string | null;
  /** True if the watchdog is counting down. */
  readonly active: boolean;
  readonly timeoutS: number;
  readonly minTimeoutS: number;
  /** 0 if the driver states no limit. */
  readonly maxTimeoutS: number;
  readonly pretimeoutS: number;
  /** Null if the watchdog is not counting down or the driver does not report it. */
  readonly timeLeftS: number | null;
  readonly nowayout: boolean;
  readonly bootStatus: number;
  /**
   * True if every close stops the watchdog, not only a magic close. The death of the agent would then disarm it. This
   * is the case for drivers without WDIOF_MAGICCLOSE unless nowayout is set. False if sysfs does not show it.
   */
  readonly stopsOnClose: boolean;
  /** False for a legacy driver (ib700, IPMI), which has no entry in sysfs. Most of its state is unknown. */
  readonly inSysfs: boolean;
}

export interface FoundWatchdog extends KernelWatchdogState {
  readonly device: string;
  /** `software` is softdog, a kernel timer. It cannot reset a node whose kernel hangs. */
  readonly kind: 'hardware' | 'software';
  /** The program that has the device open, and the setting that made it do so, if known; null if none can be found. */
  readonly holder: (Holder & { readonly setting: string | null }) | null;
  /** A sentence that says why the watchdog must not be used, or null. */
  readonly problem: string | null;
}

export interface Holder {
  readonly pid: number;
  readonly program: string;
}

export interface WatchdogInventory {
  /** Sorted by number. The device of a legacy driver, /dev/watchdog, comes last. */
  readonly watchdogs: readonly FoundWatchdog[];
  /** Problems that concern no watchdog in the list, such as a driver that is loaded but has created no device. */
  readonly notes: readonly string[];
}

/** MAX_DOGS of the kernel. */
const maxWatchdogs = 32;

/** Lists all of this node's watchdogs. @param root prefix of /dev, /proc and /sys, for tests */
export async function findWatchdogs(root = '/'): Promise<WatchdogInventory> {
  const logging = await driversThatLog(root);
  // Reading the log blocks for tens of milliseconds, so it is read only if it can contain something useful.
  const log = logging.length === 0 ? [] : readKernelLog(root);
  const watchdogs: FoundWatchdog[] = [];
  const notes: string[] = [];
  for (const device of await deviceNames(root)) {
    try {
      watchdogs.push(await inspect(device, root, log));
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error;
      notes.push(error.message);
    }
  }
  const drivers = watchdogs.map(({ driver }) => driver);
  return { watchdogs, notes: [...notes, ...driversWithoutDevice(logging, drivers, log)] };
}

async function deviceNames(root: string): Promise<readonly string[]> {
  const numbered = (await readdir(join(root, '/sys/class/watchdog')).catch((): string[] => []))
    .filter((name) => /^watchdog\d{1,2}$/.test(name))
    .sort((a, b) => Number(a.slice('watchdog'.length)) - Number(b.slice('watchdog'.length)))
    .slice(0, maxWatchdogs)
    .map((name) => `/dev/${name}`);
  // If there is a watchdog0, /dev/watchdog is another name for it. Otherwise it belongs to a legacy driver.
  if (numbered.includes('/dev/watchdog0')) return numbered;
  const others = await readdir(join(root, '/dev')).catch((): string[] => []);
  return others.includes('watchdog') ? [...numbered, '/dev/watchdog'] : numbered;
}

async function inspect(device: string, root: string, log: readonly string[]): Promise<FoundWatchdog> {
  const state = await readKernelWatchdog(device, root);
  const found = await findHolder(device, root);
  const holder = found === undefined ? null : { ...found, setting: holderSetting(found, state.timeoutS) };
  const kind = state.identity === softdogIdentity ? 'software' : 'hardware';
  return { ...state, device, kind, holder, problem: await problemOf(device, state, root, log) };
}

async function problemOf(
  device: string,
  state: KernelWatchdogState,
  root: string,
  log: readonly string[],
): Promise<string | null> {
  const folder = join(root, '/sys/class/watchdog', basename(device));
  const alarmOnly = alarmOnlyProblem(device, {
    ...state,
    options: (await readNumberAttribute(folder, 'options')) ?? 0,
  });
  if (alarmOnly !== null) return alarmOnly;
  const logged = state.driver === null ? null : problemInLog(state.driver, log);
  const cause = logged ?? (state.inSysfs ? null : (await findLegacyDriver(root)).problem);
  return cause === null ? refusalToArm(device, state) : `${device} cannot reset this node: ${cause}`;
}

/**
 * Returns why a device must not be armed, or null. If its driver stops the watchdog on every close, the death of the
 * agent would leave the resources on this node running without a watchdog.
 */
export function refusalToArm(device: string, { stopsOnClose }: KernelWatchdogState): string | null {
  if (!stopsOnClose) return null;
  return `cannot arm ${device}, because its driver stops it when the agent dies (no WDIOF_MAGICCLOSE): load the driver with nowayout=1, or choose another device`;
}

/**
 * The same check, using the options that the driver reports once the device is open (`struct watchdog_info`). Not every
 * kernel has them in sysfs, and those of legacy drivers are often wrong. A watchdog that was already counting may be
 * guarding resources here, so it is kept.
 */
export function refusalOnceOpen(device: string, state: KernelWatchdogState, options: number): string | null {
  const { inSysfs, active, nowayout } = state;
  return refusalToArm(device, { ...state, stopsOnClose: inSysfs && !active && isStoppedByClose(options, nowayout) });
}

function isStoppedByClose(options: number, nowayout: boolean): boolean {
  return !nowayout && (options & magicClose) === 0;
}

/** WDIOF_MAGICCLOSE of linux/watchdog.h. */
const magicClose = 0x0100;

/** WDIOF_CARDRESET of linux/watchdog.h. In the boot status it means that the watchdog caused the last reset. */
export const cardReset = 0x20;

/** The reserved device number of /dev/watchdog. If there is a watchdog0, both numbers belong to the same watchdog. */
const miscWatchdog = '10:130';

const unknownState: KernelWatchdogState = {
  identity: 'unknown',
  driver: null,
  active: false,
  timeoutS: 0,
  minTimeoutS: 0,
  maxTimeoutS: 0,
  pretimeoutS: 0,
  timeLeftS: null,
  nowayout: false,
  bootStatus: 0,
  stopsOnClose: false,
  inSysfs: false,
};

/**
 * Reads the state of one watchdog.
 * @param root prefix of /dev and /sys, for tests
 * @throws HF_WATCHDOG if the device does not exist or is not a watchdog
 */
export async function readKernelWatchdog(device: string, root = '/'): Promise<KernelWatchdogState> {
  const file = await statDevice(device, root);
  const number = deviceNumber(file);
  const folder = file.isCharacterDevice() ? (await sysfsFolders(root)).get(number) : undefined;
  if (!folder && !(file.isCharacterDevice() && number === miscWatchdog)) {
    throw new HoldfastError('HF_WATCHDOG', `${device} is not a watchdog: choose one of /dev/watchdog*`);
  }
  return folder ? readFolder(folder, root) : readLegacyDriver(root);
}

async function statDevice(device: string, root: string): Promise<Stats> {
  try {
    return await stat(join(root, device));
  } catch (error) {
    const code = (error as NodeJS.ErrnoException).code;
    if (code !== 'ENOENT') throw new HoldfastError('HF_WATCHDOG', `cannot access ${device}: ${code}`, { cause: error });
    throw new HoldfastError(
      'HF_WATCHDOG',
      `there is no ${device} (ENOENT): load this board's watchdog driver, or softdog, or choose another device`,
      { cause: error },
    );
  }
}

/** Returns a `dev_t` as sysfs writes it; see makedev(3). */
function deviceNumber(file: Stats): string {
  const rdev = BigInt(file.rdev);
  const major = ((rdev >> 8n) & 0xfffn) | ((rdev >> 32n) & 0xfffff000n);
  const minor = (rdev & 0xffn) | ((rdev >> 12n) & 0xffffff00n);
  return `${major}:${minor}`;
}

/** Returns the folder of each watchdog in sysfs by device number. watchdog0 also has the number of /dev/watchdog. */
async function sysfsFolders(root: string): Promise<Map<string, string>> {
  const folders = new Map<string, string>();
  const parent = join(root, '/sys/class/watchdog');
  for (const name of await readdir(parent).catch((): string[] => [])) {
    const folder = join(parent, name);
    const number = await readAttribute(folder, 'dev');
    if (number) folders.set(number, folder);
    if (name === 'watchdog0') folders.set(miscWatchdog, folder);
  }
  return folders;
}

async function readFolder(folder: string, root: string): Promise<KernelWatchdogState> {
  const number = async (name: string) => (await readNumberAttribute(folder, name)) ?? 0;
  const identity = (await readAttribute(folder, 'identity')) || unknownState.identity;
  const active = (await readAttribute(folder, 'state')) === 'active';
  const nowayout = (await number('nowayout')) === 1;
  const options = await readNumberAttribute(folder, 'options');
  const driver = await readLinkName(join(folder, 'device'), 'driver');
  const named = identity === softdogIdentity ? 'softdog' : await driverWithoutLink(root);
  return {
    identity,
    driver: driver ?? named,
    active,
    timeoutS: await number('timeout'),
    minTimeoutS: await number('min_timeout'),
    maxTimeoutS: await number('max_timeout'),
    pretimeoutS: await number('pretimeout'),
    timeLeftS: active ? ((await readNumberAttribute(folder, 'timeleft')) ?? null) : null,
    nowayout,
    bootStatus: await number('bootstatus'),
    stopsOnClose: options !== undefined && isStoppedByClose(options, nowayout),
    inSysfs: true,
  };
}

/**
 * Finds the driver of a watchdog without a `device` link in sysfs, such as i6300esb. It is the one module that uses the
 * kernel's watchdog core but to which no other watchdog links. Returns null if there is no such module, or more than
 * one.
 */
async function driverWithoutLink(root: string): Promise<string | null> {
  const users = await readdir(join(root, '/sys/module/watchdog/holders')).catch((): string[] => []);
  const linked = new Set<string | undefined>(['softdog']);
  for (const folder of (await sysfsFolders(root)).values()) {
    linked.add(await readLinkName(join(folder, 'device'), 'driver'));
  }
  const [only, ...others] = users.filter((name) => !linked.has(name));
  return only === undefined || others.length > 0 ? null : only;
}

async function readLegacyDriver(root: string): Promise<KernelWatchdogState> {
  const { name, timeoutS, pretimeoutS, nowayout } = await findLegacyDriver(root);
  return { ...unknownState, driver: name, timeoutS, pretimeoutS, nowayout };
}

/**
 * Returns a key that is equal for all paths of the same device: links, other device nodes with its number, and both
 * /dev/watchdog and /dev/watchdog0. Null if the device does not exist.
 * @param root prefix of /dev and /sys, for tests
 */
export async function deviceKey(device: string, root = '/'): Promise<string | null> {
  const file = await stat(join(root, device)).catch(() => null);
  if (!file?.isCharacterDevice()) return null;
  const number = deviceNumber(file);
  return (await sysfsFolders(root)).get(number) ?? number;
}

/** The name under which the agent appears as a holder. The process itself is named after its interpreter, node. */
export const agentProgram = 'holdfastd';

/** Finds the program that has a device open. Only root sees the open files of other users. */
export async function findHolder(device: string, root = '/'): Promise<Holder | undefined> {
  const file = await stat(join(root, device)).catch(() => undefined);
  if (file === undefined) return undefined;
  const own = deviceNumber(file);
  const folders = await sysfsFolders(root);
  // Two device numbers with the same folder in sysfs belong to the same watchdog.
  const isSame = (number: string): boolean =>
    number === own || (folders.has(own) && folders.get(number) === folders.get(own));
  const pids = (await readdir(join(root, '/proc')).catch((): string[] => [])).filter((name) => /^[0-9]+$/.test(name));
  // systemd comes last, because it also holds the agent's watchdog open for the agent's next start.
  for (const pid of pids.sort((a, b) => Number(b) - Number(a))) {
    if (await holds(join(root, '/proc', pid, 'fd'), join(root, '/dev/'), isSame)) {
      return { pid: Number(pid), program: await programOf(join(root, '/proc', pid)) };
    }
  }
  return undefined;
}

async function holds(folder: string, devices: string, isSame: (number: string) => boolean): Promise<boolean> {
  for (const fd of await readdir(folder).catch((): string[] => [])) {
    const path = join(folder, fd);
    // stat(2) hangs if the file is on a hung network file system. readlink(2) never does.
    const target = await readlink(path).catch(() => '');
    if (!target.startsWith(devices)) continue;
    const file = await stat(path).catch(() => undefined);
    if (file?.isCharacterDevice() && isSame(deviceNumber(file))) return true;
  }
  return false;
}

async function programOf(folder: string): Promise<string> {
  const words = (await readAttribute(folder, 'cmdline'))?.split('\0') ?? [];
  if (words.some((word) => basename(word, '.js') === agentProgram)) return agentProgram;
  return (await readAttribute(folder, 'comm')) ?? 'unknown';
}

/** Returns the setting that made a program open the device, or null. systemd does so because of RuntimeWatchdogSec. */
function holderSetting({ pid, program }: Holder, timeoutS: number): string | null {
  if (pid !== 1 || program !== 'systemd') return null;
  return timeoutS > 0 ? `RuntimeWatchdogSec=${timeoutS}` : 'RuntimeWatchdogSec';
}

/** Explains why a device could not be opened, with the remedy. @param code name of the errno */
export async function openCause(
  { path, emulated }: { readonly path: string; readonly emulated: boolean },
  code: string,
): Promise<string> {
  if (emulated) {
    if (code === 'EBUSY') return 'another agent has the emulated device open: stop that agent';
    return `the emulator does not answer (${code}): start watchdog-emulator with --socket ${path}`;
  }
  if (code === 'ENOTTY') return 'it is not a watchdog: choose one of /dev/watchdog*';
  if (code === 'ENOENT')
    return `it does not exist (ENOENT): load this board's watchdog driver, or choose another device`;
  if (code !== 'EBUSY') return `${code}: check the kernel log, or choose another device`;
  return busyCause(path, '/');
}

/** Explains who has a device open, with the remedy. @param root prefix of /dev, /sys and /proc, for tests */
export async function busyCause(path: string, root: string): Promise<string> {
  const holder = await findHolder(path, root).catch(() => undefined);
  if (!holder) return 'a program that cannot be found in /proc has it open (EBUSY): stop it, or choose another device';
  const timeoutS = await readKernelWatchdog(path, root)
    .then((state) => state.timeoutS)
    .catch(() => 0);
  return heldBy({ ...holder, setting: holderSetting(holder, timeoutS) }).text;
}

/** A drop-in overrides system.conf, and some distributions ship one. */
export const systemdRemedy =
  "set RuntimeWatchdogSec=0 under [Manager] in /etc/systemd/system.conf.d/zz-holdfast.conf, and run 'systemctl daemon-reexec'";

/** Names the program that has a device open, with the remedy. */
export function heldBy({ pid, program, setting }: Holder & { readonly setting: string | null }): Problem {
  if (program === agentProgram)
    return problem(
      `held by pid ${pid} (${program}), which releases it when no resource runs on this node`,
      'evacuate this node, and do not kill that program before it has released the device, or this node will be reset',
    );
  if (program === 'watchdog-mux')
    return problem(
      `held by pid ${pid} (${program}), which belongs to Proxmox VE's HA manager`,
      "see 'Validate the watchdogs' in holdfast-proxmox(7), because stopping it too early resets this node",
    );
  if (setting === null)
    return problem(`held by pid ${pid} (${program})`, 'stop that program, or choose another device');
  return problem(`held by pid ${pid} (${program}, ${setting})`, `${systemdRemedy}, or choose another device`);
}
