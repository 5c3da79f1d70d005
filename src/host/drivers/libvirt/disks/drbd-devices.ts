/** Finds the disks of a VM that are DRBD devices. */

import { HoldfastError } from '../../../../core/errors.js';
import { readDomain } from '../domain.js';

const prefix = '/dev/drbd';
/** Not /dev/drbdpool/web, which is a logical volume. */
const devicePath = /^\/dev\/drbd(\/|\d+$|_[^/]*$)/;
/** The agent asks every second, and parsing is slow. Old definitions are dropped all at once. */
const known = new Map<string, readonly string[]>();
const mostKnown = 2_048;

export function drbdDevicesIn(definition: string): readonly string[] {
  if (!definition.includes(prefix)) return [];
  const devices = known.get(definition) ?? parse(definition);
  if (known.size >= mostKnown) known.clear();
  known.set(definition, devices);
  return devices;
}

/** A secondary cannot even be read, so read-only disks count too. */
function parse(definition: string): string[] {
  try {
    const { images, backingFiles } = readDomain(definition);
    return [...images, ...backingFiles].flatMap(({ file }) => (file !== null && devicePath.test(file) ? file : []));
  } catch (error) {
    // The operations on that VM report it.
    if (error instanceof HoldfastError) return [];
    throw error;
  }
}
