/**
 * The error policy of disks: it decides what becomes of a virtual machine whose storage fails (formatdomain.html).
 *
 * By default, only a full disk pauses the machine. Its system gets all other errors, and then often writes nothing more
 * until it is rebooted. With the policy `stop`, the machine waits for its storage, loses no write, and can still move.
 */

import { list } from '../../../core/names.js';
import { parseXml, type XmlElement } from '../xml.js';
import { edited } from './definition.js';
import { childOf, devicesOf, isWritableDisk } from './domain.js';

/** QEMU has an error policy for disks on these buses. It refuses to start a machine with a floppy disk that has one. */
const buses = ['ide', 'sata', 'scsi', 'usb', 'virtio'];
const attribute = /\s+([\w.:-]+)\s*=\s*(?:"[^"]*"|'[^']*')/g;

/** Returns the names, such as `vda`, of the disks that pass errors on to the system although nobody has chosen that. */
export function disksWithoutPolicy(definition: string): string[] {
  return disksIn(definition).map((disk) => childOf(disk, 'target')?.attributes.get('dev') ?? '');
}

/** Says what a storage failure would do to the VM that `withPolicy` prevents; null if there is nothing to fix. */
export function policyFlawOf(definition: string): string | null {
  const disks = disksWithoutPolicy(definition);
  if (disks.length === 0) return null;
  const named = `${disks.length === 1 ? 'its disk' : 'its disks'} ${list(disks)}`;
  return `if its storage fails, ${named} would pass the errors on to its system instead of pausing it`;
}

/** Returns the definition with the policy `stop` for these disks. All else stays as it is written. */
export function withPolicy(definition: string): string {
  const edits = disksIn(definition).map((disk) => {
    const driver = childOf(disk, 'driver');
    const forReads = driver?.attributes.has('rerror_policy') ? '' : " rerror_policy='stop'";
    const policy = ` error_policy='stop'${forReads}`;
    if (driver === undefined) return { from: disk.place.tagTo, to: disk.place.tagTo, by: `<driver${policy}/>` };
    const { from, tagTo: to } = driver.place;
    const others = definition
      .slice(from, to)
      .replace(attribute, (whole, name) => (name === 'error_policy' ? '' : whole));
    return { from, to, by: others.replace(/\s*\/?>$/, (end) => policy + end) };
  });
  return edited(definition, edits);
}

function disksIn(definition: string): XmlElement[] {
  return devicesOf(parseXml(definition)).filter((device) => {
    const bus = childOf(device, 'target')?.attributes.get('bus') ?? '';
    // libvirt refuses an error policy for a disk that another program serves.
    const isServed = device.attributes.get('type') === 'vhostuser';
    // `enospace` is the default in words. Other policies are a choice: a system that mirrors its disks needs the errors.
    const policy = childOf(device, 'driver')?.attributes.get('error_policy') ?? 'enospace';
    return isWritableDisk(device) && !isServed && buses.includes(bus) && policy === 'enospace';
  });
}
