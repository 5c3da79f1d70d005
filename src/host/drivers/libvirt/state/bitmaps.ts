/**
 * Finds the checkpoints whose bitmaps a crash has lost. QEMU writes a new bitmap to the image only when the VM stops or
 * migrates, and libvirt cannot delete a checkpoint without it, which every full backup does first.
 */

import { z } from 'zod';
import { parseXml, plainText, type XmlElement } from '../../../os/xml.js';
import { childOf, devicesOf, readDisk } from '../domain.js';
import { attribute, childrenOf } from '../elements.js';
import type { HostFiles } from './host-files.js';

const qcow2Schema = z.object({
  format: z.literal('qcow2'),
  'format-specific': z.object({ data: z.object({ bitmaps: z.array(z.object({ name: z.string() })).optional() }) }),
});
/** An image without bitmaps omits the field, so the rest has to show that the output is understood. */
const chainSchema = z.tuple(
  [qcow2Schema],
  z.union([qcow2Schema, z.object({ format: z.string().refine((format) => format !== 'qcow2') })]),
);

/** Returns the names of those that have no bitmap left. One that cannot be checked is kept. The VM must be off. */
export async function lostCheckpoints(records: readonly string[], xml: string, files: HostFiles): Promise<string[]> {
  const bitmaps = new Map<string | undefined, readonly string[] | null>();
  for (const disk of records.length === 0 ? [] : devicesOf(parseXml(xml)))
    bitmaps.set(attribute(disk, 'target', 'dev'), await bitmapsOf(disk, files).catch(() => null));
  return records.map(parseXml).flatMap((record) => {
    const disks = childrenOf(childOf(record, 'disks'), 'disk').filter(({ attributes }) => attributes.has('bitmap'));
    const isLost = ({ attributes }: XmlElement): boolean =>
      bitmaps.get(attributes.get('name'))?.includes(attributes.get('bitmap') ?? '') === false;
    const name = childOf(record, 'name');
    return name !== undefined && disks.length > 0 && disks.every(isLost) ? plainText(name) : [];
  });
}

/** Returns those of the whole backing chain; null if the disk is no local qcow2 image. */
async function bitmapsOf(disk: XmlElement, files: HostFiles): Promise<string[] | null> {
  const file = await files.fileOf(readDisk(disk));
  if (file === null || attribute(disk, 'driver', 'type') !== 'qcow2') return null;
  const chain = chainSchema.parse(JSON.parse(await files.describeQcow2(file)));
  return chain.flatMap(
    (image) => ('format-specific' in image && image['format-specific'].data.bitmaps?.map(({ name }) => name)) || [],
  );
}
