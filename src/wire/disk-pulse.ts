/**
 * Encodes pulses as slots of the heartbeat disk. A slot is signed like a pulse datagram (pulse.ts). It may be torn,
 * because a disk writes only single sectors atomically, and it may contain anything. Everything is validated before it
 * is used.
 */

import { timingSafeEqual } from 'node:crypto';
import * as z from 'zod';
import type { DiskPulse } from '../core/links/heartbeat-disk.js';
import { diskHearing } from './disk-hearing.js';
import { sign, signatureBytes } from './pulse.js';
import { count, lastActive, lineage, shortText, sid } from './schema.js';

export const slotBytes = 4_096;
/** Block 0 of the disk is its header. So this is also the highest id of a node that has a slot. */
export const highestSlot = 1_023;

/** The first bytes of each slot in use. The digit is the version of the format; holdfast-disk knows the letters. */
const magic = Buffer.from('HFD1');
/** The signature covers all that follows it: the length of the text in two bytes, and the text. */
const lengthAt = magic.length + signatureBytes;
const headBytes = lengthAt + 2;

const ids = z.array(count).max(highestSlot);
const slotSchema = z.object({
  nodeId: count,
  incarnation: shortText,
  bootId: shortText,
  number: count,
  seq: count,
  electorate: shortText,
  // Without field names, the echoes of 90 nodes fit.
  echoes: z.array(z.tuple([count, shortText, count])).max(highestSlot),
  leads: z
    .object({ epoch: count, memberIds: ids, targetIds: z.exactOptional(ids), holderIds: z.exactOptional(ids) })
    .nullable(),
  withdrawn: z
    .object({
      epoch: count,
      commitIndex: count,
      isArmed: z.exactOptional(z.literal(true)),
      unprobed: z.exactOptional(z.object({ sids: z.array(sid), commitIndex: count })),
    })
    .nullable(),
  isHandingOver: z.exactOptional(z.literal(true)),
  needsTime: z.exactOptional(z.literal(true)),
  cannotRestart: z.exactOptional(z.literal(true)),
  ...lineage,
  lastActive,
  hearing: z.exactOptional(diskHearing),
});

/**
 * If the pulse of a very large cluster does not fit, what only the status needs is dropped first, and then the last
 * echoes.
 */
export function encodeDiskPulse(nodeId: number, pulse: DiskPulse, key: Uint8Array): Buffer {
  const echoes = pulse.echoes.map((echo) => [echo.nodeId, echo.incarnation, echo.seq]);
  const text = Buffer.from(JSON.stringify({ nodeId, ...pulse, echoes }));
  const excess = (headBytes + text.length) / slotBytes;
  const { hearing, ...essential } = pulse;
  if (excess > 1 && hearing !== undefined) return encodeDiskPulse(nodeId, essential, key);
  if (excess > 1 && echoes.length > 0) {
    const fewer = pulse.echoes.slice(0, Math.floor(echoes.length / excess));
    return encodeDiskPulse(nodeId, { ...pulse, echoes: fewer }, key);
  }
  const slot = Buffer.alloc(headBytes + text.length);
  magic.copy(slot);
  slot.writeUInt16LE(text.length, lengthAt);
  text.copy(slot, headBytes);
  sign(slot.subarray(lengthAt), key).copy(slot, magic.length);
  return slot;
}

/** Returns null for anything but an intact pulse from the node that the slot belongs to. */
export function decodeDiskPulse(slot: Buffer, number: number, key: Uint8Array): DiskPulse | null {
  if (slot.length < headBytes || !slot.subarray(0, magic.length).equals(magic)) return null;
  const signed = slot.subarray(lengthAt, headBytes + slot.readUInt16LE(lengthAt));
  if (!timingSafeEqual(slot.subarray(magic.length, lengthAt), sign(signed, key))) return null;
  try {
    const { nodeId, ...pulse } = slotSchema.parse(JSON.parse(signed.toString('utf8', 2)));
    const echoes = pulse.echoes.map(([from, incarnation, seq]) => ({ nodeId: from, incarnation, seq }));
    return nodeId === number ? { ...pulse, echoes } : null;
  } catch {
    return null;
  }
}
