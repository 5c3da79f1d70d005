/** Compares the VMs that are about to be added with the definitions that libvirt on this node already has of them. */

import type { Sighting, VmOutline } from '../../../../core/protocol/messages.js';
import { isPathOf, type Libvirt } from '../libvirt.js';
import { outlineOf } from './differences.js';

/**
 * Reports each VM that has a disk here which its outline lacks, as after a snapshot. One that runs here with the same
 * disks is reported without a problem, because that proves the outline current.
 */
export async function findSightings(libvirt: Libvirt, vms: readonly VmOutline[]): Promise<Sighting[]> {
  const paths = await libvirt.coldStart().list();
  const sightings: Sighting[] = [];
  for (const { sid, uuid, disks } of vms) {
    const path = paths.find((each) => isPathOf(each, uuid));
    if (path === undefined) continue;
    const [other] = outlineOf(await libvirt.definitionOf(path)).disks.filter((disk) => !disks.includes(disk));
    if (other !== undefined) sightings.push({ about: sid, problem: other });
    else if ((await libvirt.statusOf(path)).state !== 'off') sightings.push({ about: sid, problem: null });
  }
  return sightings;
}
