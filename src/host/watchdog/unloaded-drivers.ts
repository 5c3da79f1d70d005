/**
 * Finds watchdogs that the board has but that cannot be used until a driver is loaded. The hardware is recognised in
 * /sys, by what the drivers of Linux 6.1 bind to. No device is opened, and no module is loaded.
 */

import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { type Problem, problem } from '../../core/problem.js';
import { readAttribute } from '../os/files.js';
import type { FoundWatchdog } from './devices.js';

export interface UnloadedDriver extends Problem {
  /** The name to give to modprobe. */
  readonly module: string;
}

interface Host {
  readonly watchdogs: readonly FoundWatchdog[];
  /** The modules that are loaded or built in. */
  readonly modules: ReadonlySet<string>;
  /** The names of the platform devices without their instance numbers, and the modaliases of the PCI devices. */
  readonly devices: readonly string[];
  readonly isProxmox: boolean;
}

/**
 * The drivers that udev loads unless they are blacklisted. Those that only raise an alarm, such as mei_wdt, must not be
 * listed. Super I/O chips cannot be: they are found only by probing I/O ports.
 */
const autoloaded: readonly { readonly module: string; readonly name: string; readonly device: RegExp }[] = [
  // The kernel creates only the first of these two devices if the firmware has a WDAT table that it can use.
  { module: 'wdat_wdt', name: 'an ACPI watchdog (WDAT)', device: /^wdat_wdt$/ },
  { module: 'iTCO_wdt', name: 'an Intel chipset watchdog', device: /^iTCO_wdt$/ },
  {
    module: 'sp5100_tco',
    name: 'an AMD chipset watchdog',
    // The SMBus controllers of ATI, AMD and Hygon.
    device: /^pci:v0000(1002d00004385|1022d00007[89]0B|1D94d0000790B)/,
  },
  {
    module: 'hpwdt',
    name: 'an HPE iLO watchdog',
    // The driver requires HP or HPE as the subsystem vendor, and refuses two subsystems of 103C:3306.
    device:
      /^pci:v0000(0E11d0000B203|1590d00000389|103Cd00003306(?!sv0000103Csd00001979|sv00001590sd00000289))sv0000(103C|1590)/,
  },
  { module: 'i6300esb', name: 'an Intel 6300ESB watchdog', device: /^pci:v00008086d000025AB/ },
  { module: 'sbsa_gwdt', name: 'an Arm SBSA watchdog', device: /^sbsa-gwdt$/ },
];

const ipmiModule = 'ipmi_watchdog';

/**
 * Lists the watchdogs whose driver is not loaded, or was loaded too late to create a device. The BMC's comes last.
 * @param watchdogs all that this node has, usable or not
 * @param root prefix of /sys and /usr, for tests
 */
export async function unloadedDrivers(
  watchdogs: readonly FoundWatchdog[],
  root = '/',
): Promise<readonly UnloadedDriver[]> {
  const host = await readHost(watchdogs, root);
  const missing = autoloaded
    .filter(({ module, device }) => !host.modules.has(module) && host.devices.some((each) => device.test(each)))
    .map(({ module, name }) => ({ module, ...problem(notLoaded(name, module), howToAutoload(host, module)) }));
  const bmc = bmcProblem(host);
  return bmc === null ? missing : [...missing, { module: ipmiModule, ...bmc }];
}

async function readHost(watchdogs: readonly FoundWatchdog[], root: string): Promise<Host> {
  const list = (folder: string) => readdir(join(root, folder)).catch((): string[] => []);
  const devices = (await list('/sys/bus/platform/devices')).map((name) => name.replace(/[.:].*/, ''));
  for (const address of await list('/sys/bus/pci/devices')) {
    devices.push((await readAttribute(join(root, '/sys/bus/pci/devices', address), 'modalias')) ?? '');
  }
  return {
    watchdogs,
    modules: new Set([...(await list('/sys/module')), ...modulesOf(watchdogs)]),
    devices,
    // The condition of holdfast-watchdog-module.service.
    isProxmox: existsSync(join(root, '/usr/sbin/pve-ha-lrm')),
  };
}

/** A driver may have a hyphen where its module has an underscore. */
function modulesOf(watchdogs: readonly FoundWatchdog[]): string[] {
  return watchdogs.flatMap(({ driver }) => driver?.replaceAll('-', '_') ?? []);
}

function notLoaded(name: string, module: string): string {
  return `this node has ${name}, but its driver ${module} is not loaded`;
}

/** An entry in modules-load.d would not help: it obeys the same blacklists as udev. */
function howToAutoload({ isProxmox }: Host, module: string): string {
  if (isProxmox) return `${proxmoxSetting(module)}, and reboot`;
  return `run 'modprobe ${module}', and to have it loaded at every boot, remove it from the blacklists in /etc/modprobe.d, /lib/modprobe.d and the kernel command line`;
}

/** Each kernel package of Proxmox VE blacklists all watchdog drivers anew. This setting ignores blacklists. */
function proxmoxSetting(module: string): string {
  return `set WATCHDOG_MODULE=${module} in /etc/default/pve-ha-manager`;
}

function bmcProblem(host: Host): Problem | null {
  const { devices, modules, watchdogs } = host;
  const transport = devices.includes('dmi-ipmi-ssif') ? 'ipmi_ssif' : 'ipmi_si';
  const hasAnswered = devices.includes('ipmi_bmc');
  const isDeclared = ['dmi-ipmi-si', 'dmi-ipmi-ssif', 'IPI0001'].some((name) => devices.includes(name));
  // The firmware's word counts only until a driver has looked for the BMC.
  if (!hasAnswered && (!isDeclared || modules.has(transport))) return null;
  const remedy = howToLoadFirst(host, transport);
  if (!modules.has(ipmiModule)) return problem(notLoaded('a BMC watchdog (IPMI)', ipmiModule), remedy);
  if (watchdogs.some(({ inSysfs }) => !inSysfs)) return null;
  const cause = `${ipmiModule} is loaded but has created no watchdog`;
  if (!hasAnswered) return problem(`${cause}, because ${transport} is not loaded`, remedy);
  const isTaken = watchdogs.some(({ device }) => device === '/dev/watchdog0');
  return problem(isTaken ? `${cause}, because it cannot register while there is a /dev/watchdog0` : cause, remedy);
}

/**
 * ipmi_watchdog needs the device number of /dev/watchdog, which any watchdog0 takes. If it comes first, the others are
 * numbered from 1. udev runs alongside modules-load.d, so only a softdep settles the order.
 */
function howToLoadFirst({ isProxmox, watchdogs }: Host, transport: string): string {
  if (isProxmox) return `${proxmoxSetting(ipmiModule)}, load no other watchdog driver at boot, and reboot`;
  const others = new Set([...modulesOf(watchdogs.filter(({ inSysfs }) => inSysfs)), 'softdog']);
  const lines = [...others].map((module) => `'softdep ${module} pre: ${transport} ${ipmiModule}'`).join(' and ');
  return `add the lines '${transport}' and '${ipmiModule}' to /etc/modules-load.d/ipmi.conf, add ${lines} to /etc/modprobe.d/ipmi.conf, remove both modules from any blacklist, and reboot`;
}
