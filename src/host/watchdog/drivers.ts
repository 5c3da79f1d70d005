/**
 * Knowledge about watchdog drivers that is not in /sys/class/watchdog: legacy drivers, which have no entry there, and
 * drivers that report only in the kernel log that they cannot reset the node.
 */

import { closeSync, constants, openSync, readFileSync, readSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { readAttribute, readNumberAttribute } from '../os/files.js';

/** Identity of softdog, a timer of the same kernel that it is supposed to watch. */
export const softdogIdentity = 'Software Watchdog';

/**
 * Drivers of Linux 6.1 that do not use the kernel's watchdog core. They create /dev/watchdog themselves, but neither
 * /dev/watchdog0 nor an entry in /sys/class/watchdog.
 */
const legacyDrivers: ReadonlySet<string> = new Set(
  (
    'acquirewdt advantechwdt alim1535_wdt alim7101_wdt cpu5wdt eurotechwdt geodewdt ib700wdt ibmasr ipmi_watchdog ' +
    'it8712f_wdt machzwd mixcomwd nv_tco pc87413_wdt pcwd pcwd_pci pcwd_usb sbc60xxwdt sbc7240_wdt sbc8360 sbc_epx_c3 ' +
    'sbc_fitpc2_wdt sc1200wdt sc520_wdt sch311x_wdt smsc37b787_wdt w83877f_wdt w83977f_wdt wafer5823wdt wdt wdt_pci'
  ).split(' '),
);

export interface LegacyDriver {
  /** `a or b` if several are loaded that could have created the device; null if none is. */
  readonly name: string | null;
  /** The parameters of the module, or 0 and false if it does not show them. */
  readonly timeoutS: number;
  readonly pretimeoutS: number;
  readonly nowayout: boolean;
  /** A sentence that says why it cannot reset the node, or null. */
  readonly problem: string | null;
}

/** Finds the legacy driver of /dev/watchdog among the loaded modules. @param root prefix of /sys, for tests */
export async function findLegacyDriver(root: string): Promise<LegacyDriver> {
  const modules = await readdir(join(root, '/sys/module')).catch((): string[] => []);
  const loaded = modules.filter((name) => legacyDrivers.has(name)).sort();
  const parameters = join(root, '/sys/module', loaded[0] ?? '', 'parameters');
  const isCertain = loaded.length === 1;
  const action = isCertain ? await readAttribute(parameters, 'action') : undefined;
  return {
    name: loaded.length === 0 ? null : loaded.join(' or '),
    timeoutS: (isCertain && (await readNumberAttribute(parameters, 'timeout'))) || 0,
    pretimeoutS: (isCertain && (await readNumberAttribute(parameters, 'pretimeout'))) || 0,
    nowayout: isCertain && ['Y', '1'].includes((await readAttribute(parameters, 'nowayout')) ?? ''),
    problem:
      action === 'none' ? `${loaded[0]} is configured to do nothing when it expires: load it with action=reset` : null,
  };
}

/** WDIOF_ALARMONLY of linux/watchdog.h. */
const alarmOnly = 0x0400;

/** Linux 6.1 does not show the options in sysfs. Intel AMT's is common enough to be known by name, and others show it once they are open. */
export function alarmOnlyProblem(
  device: string,
  { identity, options }: { readonly identity: string; readonly options: number },
): string | null {
  if (identity !== 'iamt_wdt' && (options & alarmOnly) === 0) return null;
  return `${device} only raises an alarm, and cannot reset this node: use another watchdog`;
}

interface LogLineMeaning {
  readonly driver: string;
  readonly line: RegExp;
  /** A sentence that says why the watchdog cannot reset the node; null if the line says that it can. */
  readonly problem: string | null;
}

/** Log lines in which a driver reports whether it can reset the node. The last one in the log counts. */
const logLineMeanings: readonly LogLineMeaning[] = [
  {
    driver: 'iTCO_wdt',
    line: /^iTCO_wdt\b.*NO_REBOOT flag.*disabled by hardware/,
    problem:
      "this board's firmware forbids the reset (NO_REBOOT in the kernel log): allow it in the firmware settings, or choose another device",
  },
  { driver: 'iTCO_wdt', line: /^iTCO_wdt\b.*: initialized\./, problem: null },
  {
    driver: 'softdog',
    line: /^softdog: initialized\..*\bsoft_noboot=[1-9]/,
    problem: 'softdog was loaded with soft_noboot=1: load it without that option',
  },
  { driver: 'softdog', line: /^softdog: initialized\..*\bsoft_noboot=0/, problem: null },
];

/** Returns why a driver cannot reset the node according to the kernel log, or null. */
export function problemInLog(driver: string, log: readonly string[]): string | null {
  const meanings = logLineMeanings.filter((meaning) => meaning.driver === driver);
  const last = log.findLast((line) => meanings.some((meaning) => meaning.line.test(line)));
  return last === undefined ? null : (meanings.find((meaning) => meaning.line.test(last))?.problem ?? null);
}

/** Returns the loaded drivers for which the kernel log is worth reading. @param root prefix of /sys, for tests */
export async function driversThatLog(root: string): Promise<readonly string[]> {
  const modules = await readdir(join(root, '/sys/module')).catch((): string[] => []);
  return [...new Set(logLineMeanings.map(({ driver }) => driver))].filter((name) => modules.includes(name));
}

/** Returns a sentence for each loaded driver that has created no device and says why in the log. */
export function driversWithoutDevice(
  loaded: readonly string[],
  withDevice: readonly (string | null)[],
  log: readonly string[],
): readonly string[] {
  return loaded
    .filter((name) => !withDevice.includes(name))
    .flatMap((name) => {
      const problem = problemInLog(name, log);
      return problem === null ? [] : [`${name} is loaded but has created no watchdog: ${problem}`];
    });
}

/** More lines than the kernel's buffer of some megabytes can hold. */
const maxLines = 50_000;
/** CONSOLE_EXT_LOG_MAX, the kernel's limit for one record. Each read returns one record. */
const recordBytes = 8_192;

/**
 * Returns the lines of the kernel log without time and level, oldest first. In the agent's sandbox, they are those
 * that holdfast-softdog.service has copied. Returns none if neither can be read.
 * @param root prefix of /dev, for tests
 */
export function readKernelLog(root = '/'): readonly string[] {
  let fd: number;
  try {
    fd = openSync(join(root, '/dev/kmsg'), constants.O_RDONLY | constants.O_NONBLOCK);
  } catch {
    return copiedLog(root);
  }
  try {
    const lines: string[] = [];
    const buffer = Buffer.alloc(recordBytes);
    for (let text = readRecord(fd, buffer); text !== '' && lines.length < maxLines; text = readRecord(fd, buffer)) {
      lines.push(...text.split('\n').flatMap(messageOf));
    }
    return lines;
  } finally {
    closeSync(fd);
  }
}

function copiedLog(root: string): readonly string[] {
  try {
    return readFileSync(join(root, '/run/holdfast/watchdog-drivers.log'), 'utf8').split('\n');
  } catch {
    return [];
  }
}

/** Returns an empty string at the end of the log. */
function readRecord(fd: number, buffer: Buffer): string {
  for (;;) {
    try {
      return buffer.toString('utf8', 0, readSync(fd, buffer));
    } catch (error) {
      // EPIPE: the kernel has overwritten the record before it was read. The next read returns the next one.
      if ((error as NodeJS.ErrnoException).code !== 'EPIPE') return '';
    }
  }
}

/** Extracts the text from a line such as `6,339,5140900,-;text`. Other lines of a record hold keys and are dropped. */
function messageOf(line: string): string[] {
  const [, message] = /^\d+,\d+,\d+,[^;]*;(.*)$/.exec(line) ?? [];
  return message === undefined ? [] : [message];
}
