/** Finds the paths of the host in a device of any kind, so that one which this code has never heard of is checked too. */

import { dirname } from 'node:path';
import type { XmlElement } from '../../os/xml.js';

export interface Need {
  /** One of these has to exist. */
  readonly files: readonly string[];
  /** What is missing and, after the last colon, the remedy. */
  readonly problem: string;
}

/** The guest's side, and what has a check of its own in domain.ts. */
const otherElements = ['target', 'rom', 'disk', 'emulator', 'tpm'];
/** libvirt or the kernel creates these for each run. */
const createdPath = /^\/(dev\/(pts|tap\d)|(var\/)?run\/libvirt\/qemu\/|var\/lib\/libvirt\/qemu\/)/;
const devicePath = /^\/(sys|dev)\/(?!shm\/|hugepages\/)/;

/** QEMU creates most files, such as logs and listening sockets. So only their directory has to exist. */
export function hostPathsOf(device: XmlElement): Need[] {
  const needsIn = (element: XmlElement): Need[] => {
    const { name, attributes, children, text } = element;
    const mayBeMissing =
      attributes.get('startupPolicy') === 'optional' || children.some((each) => each.name === 'reconnect');
    if (otherElements.includes(name) || mayBeMissing || (device.name === 'filesystem' && name === 'source')) return [];
    const isRead = ['connect', 'client'].includes(attributes.get('mode') ?? '') || ['script', 'binary'].includes(name);
    const paths = [...attributes.values(), text.trim()].filter(
      (value) => value.startsWith('/') && !createdPath.test(value),
    );
    return [...paths.map((path) => needOf(path, device.name, isRead)), ...children.flatMap(needsIn)];
  };
  return needsIn(device);
}

function needOf(path: string, device: string, isRead: boolean): Need {
  const remedy = 'provide it, or keep the VM off this node with a rule';
  if (isRead || devicePath.test(path))
    return { files: [path], problem: `${path} of its ${device} device is missing: ${remedy}` };
  return { files: [dirname(path)], problem: `the directory for ${path} of its ${device} device is missing: create it` };
}
