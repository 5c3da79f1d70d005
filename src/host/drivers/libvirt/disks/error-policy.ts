/**
 * The error policy of disks, which decides what happens to a VM whose storage fails (formatdomain.html).
 *
 * With QEMU's default, only a full disk pauses the VM. The guest sees all other errors, and then often stops writing until it is
 * rebooted. With the policy `stop`, the VM waits for its storage and loses no write.
 *
 * That needs a disk that bypasses the page cache. The kernel may drop cached pages that it could not write, so after
 * one failed flush, QEMU fails all later ones on a cached disk (block/file-posix.c), and the VM can never resume.
 */

import { type Problem, problem } from '../../../../core/problem.js';
import { list, plural } from '../../../../core/text.js';
import { parseXml, type XmlElement } from '../../../os/xml.js';
import { edited } from '../definitions/definition.js';
import { childOf, devicesOf, isWritableDisk } from '../domain.js';

/** QEMU supports an error policy for disks on these buses. It refuses to start a VM with a floppy disk that has one. */
const buses = ['ide', 'sata', 'scsi', 'usb', 'virtio'];
const attribute = /\s+([\w.:-]+)\s*=\s*(?:"[^"]*"|'[^']*')/g;

/**
 * The cache modes that flush through the host's page cache, each mapped to the mode that bypasses it and behaves the
 * same for the guest. `unsafe` never flushes.
 */
const directModes: ReadonlyMap<string, string> = new Map([
  ['default', 'none'],
  ['writeback', 'none'],
  ['writethrough', 'directsync'],
]);

/**
 * Returns the XML with which a VM is started, the best first. Whatever its definition leaves open is chosen so that it
 * pauses when its storage fails. The second is for storage on which QEMU cannot bypass the page cache.
 */
export function startXmlsOf(definition: string): string[] {
  const xmlWith = (mayBypass: boolean) =>
    withAttributes(definition, (disk) => {
      // Even `enospace` is the operator's choice.
      if (settingOf(disk, 'error_policy') === 'enospace') return [];
      const isOpen = mayBypass && (settingOf(disk, 'cache') ?? 'default') === 'default';
      return [...(isOpen ? cacheFor(disk) : []), ...policyFor(disk)];
    });
  return [...new Set([xmlWith(true), xmlWith(false)])];
}

/** Returns the names, such as `vda`, of the disks that have no error policy, and would get one at a start. */
export function disksWithoutPolicy(xml: string): string[] {
  return disksIn(xml)
    .filter((disk) => settingOf(disk, 'error_policy') === undefined)
    .map(nameOf);
}

/** Describes a running VM that was started without the policy; null if it has one. QEMU cannot change it meanwhile. */
export function runningWithoutPolicy(sid: string, liveXml: string): Problem | null {
  const disks = disksWithoutPolicy(liveXml);
  if (disks.length === 0) return null;
  return problem(
    `it runs without an error policy, so if its storage fails, ${passesErrors(disks)}`,
    `run 'holdfast restart ${sid}' when convenient; a reboot of the guest is not enough`,
  );
}

/** Describes the effects of a storage failure that the definition asks for, and `withPolicy` would prevent; null if there are none. */
export function policyFlawOf(definition: string): string | null {
  const disks = disksIn(startXmlsOf(definition)[0] ?? definition);
  const unprotected = disks.filter(lacksPolicy).map(nameOf);
  const cached = disks.filter((disk) => !lacksPolicy(disk) && directModeFor(disk) !== undefined);
  const effects = [
    unprotected.length > 0 && passesErrors(unprotected),
    cached.length > 0 && `it may stay paused permanently, because the host caches ${named(cached.map(nameOf))}`,
  ].filter((effect) => effect !== false);
  return effects.length === 0 ? null : `if its storage fails, ${effects.join(', and ')}`;
}

function passesErrors(disks: readonly string[]): string {
  return `${named(disks)} would pass the errors to the guest instead of pausing the VM`;
}

function named(disks: readonly string[]): string {
  return `${plural(disks.length, 'its disk')} ${list(disks)}`;
}

/**
 * Returns the definition with the policy `stop`, and with a cache mode in which the VM can resume. Everything else is
 * preserved.
 */
export function withPolicy(definition: string): string {
  return withAttributes(definition, (disk) => [...cacheFor(disk), ...policyFor(disk)]);
}

type Attribute = readonly [name: string, value: string];

function cacheFor(disk: XmlElement): Attribute[] {
  const mode = directModeFor(disk);
  return mode === undefined ? [] : [['cache', mode]];
}

function policyFor(disk: XmlElement): Attribute[] {
  if (!lacksPolicy(disk)) return [];
  const names = settingOf(disk, 'rerror_policy') === undefined ? ['error_policy', 'rerror_policy'] : ['error_policy'];
  return names.map((name) => [name, 'stop']);
}

/** Sets attributes of each disk's `<driver>`. */
function withAttributes(definition: string, attributesFor: (disk: XmlElement) => readonly Attribute[]): string {
  const edits = disksIn(definition).flatMap((disk) => {
    const driver = childOf(disk, 'driver');
    const wanted = new Map(attributesFor(disk));
    if (wanted.size === 0) return [];
    const added = [...wanted].map(([name, value]) => ` ${name}='${value}'`).join('');
    if (driver === undefined) return { from: disk.place.tagTo, to: disk.place.tagTo, by: `<driver${added}/>` };
    const { from, tagTo: to } = driver.place;
    const others = definition.slice(from, to).replace(attribute, (whole, name) => (wanted.has(name) ? '' : whole));
    return { from, to, by: others.replace(/\s*\/?>$/, (end) => added + end) };
  });
  return edited(definition, edits);
}

/** Returns the disks that pause the VM on an error, or should. */
function disksIn(definition: string): XmlElement[] {
  return devicesOf(parseXml(definition)).filter((device) => {
    const bus = childOf(device, 'target')?.attributes.get('bus') ?? '';
    // libvirt refuses an error policy for a disk that another program serves.
    const isServed = device.attributes.get('type') === 'vhostuser';
    // Other policies are deliberate: a guest that mirrors its disks needs the errors.
    const pauses = lacksPolicy(device) || settingOf(device, 'error_policy') === 'stop';
    return isWritableDisk(device) && !isServed && buses.includes(bus) && pauses;
  });
}

/** `enospace` is QEMU's default, spelled out. */
function lacksPolicy(disk: XmlElement): boolean {
  return (settingOf(disk, 'error_policy') ?? 'enospace') === 'enospace';
}

/** Returns the cache mode that the disk should have instead; undefined if its own is fine. */
function directModeFor(disk: XmlElement): string | undefined {
  // QEMU accesses these without the page cache. By default, libvirt also bypasses it for a shareable disk.
  if (['network', 'nvme', 'vhostvdpa'].includes(disk.attributes.get('type') ?? '')) return undefined;
  return directModes.get(settingOf(disk, 'cache') ?? (childOf(disk, 'shareable') === undefined ? 'default' : 'none'));
}

function settingOf(disk: XmlElement, name: string): string | undefined {
  return childOf(disk, 'driver')?.attributes.get(name);
}

function nameOf(disk: XmlElement): string {
  return childOf(disk, 'target')?.attributes.get('dev') ?? '';
}
