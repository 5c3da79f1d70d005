/**
 * Encodes pulses as datagrams. A datagram is signed with corosync's key, so that only members of the cluster can keep a
 * lease alive. But corosync has a key only if corosync.conf sets crypto_cipher or crypto_hash. Without one, anyone can
 * sign. Everything in a datagram is validated before it is used.
 */

import { createHmac, type KeyObject, timingSafeEqual } from 'node:crypto';
import * as z from 'zod';
import type { Pulse } from '../core/links/links.js';
import { compiled } from './compiled.js';
import { count, lastActive, lineage, shortText } from './schema.js';

/** The first bytes of each datagram. The digit is the version of the format. */
const magic = Buffer.from('HFP1');
/** The same for an MTU probe. */
const probeMagic = Buffer.from('HFS1');
export const signatureBytes = 16;
const headBytes = magic.length + signatureBytes;
/** A UDP datagram has room for 65 507 bytes. */
const maxBytes = 60_000;
const maxNodes = 384;

const pulses = z.int().min(0).max(32);
const largeSchema = z.object({
  lost: z.array(z.object({ nodeId: count, link: count, bytes: count, passes: count })).max(8 * maxNodes),
  isStuck: z.boolean(),
  restarts: count,
  mayRestart: z.boolean(),
});
const pulseSchema: z.ZodType<Pulse> = z.object({
  incarnation: shortText,
  bootId: shortText,
  number: count,
  seq: count,
  electorate: shortText,
  echo: z.object({ incarnation: shortText, seq: count }).nullable(),
  currentSeq: z.exactOptional(count),
  isIdle: z.exactOptional(z.literal(true)),
  isOdd: z.exactOptional(z.boolean()),
  ping: z.exactOptional(z.enum(['request', 'reply'])),
  ...lineage,
  lastActive,
  reports: z
    .array(
      z.object({
        nodeId: count,
        ageMs: count,
        inRing: z.boolean(),
        hasLease: z.boolean(),
        cannotVote: z.exactOptional(z.literal(true)),
        newVotes: z.exactOptional(count),
        services: count,
        missing: z
          .array(z.object({ nodeId: count, pulses, isRecovering: z.exactOptional(z.literal(true)) }))
          .max(maxNodes),
        large: z.exactOptional(largeSchema),
      }),
    )
    .min(1)
    .max(maxNodes),
  largest: z.exactOptional(count),
});
const envelope = z.object({ fromId: count, toId: count, pulse: pulseSchema });
const compiledEnvelope = compiled(envelope);
const probeSchema = z.object({ fromId: count, toId: count });

/** Bytes are converted for each signature. */
type Key = Uint8Array | KeyObject;

export type PulseEnvelope = z.infer<typeof envelope>;

/** Returns the key for signing pulses. `secret` is corosync's key; empty if it has none. */
export function pulseKey(clusterName: string, secret: Uint8Array): Buffer {
  return createHmac('sha256', secret).update(`holdfast pulse ${clusterName}`).digest();
}

/**
 * If many links are bad, as when half of 100 nodes are lost, not all reports fit, and the last ones are dropped. Most
 * nodes receive those directly from the reporting nodes.
 */
export function encodePulse(message: PulseEnvelope, key: Key): Buffer {
  const { pulse } = message;
  const body = Buffer.from(JSON.stringify(message));
  const excess = (headBytes + body.length) / maxBytes;
  if (excess > 1 && pulse.reports.length > 1) {
    const reports = pulse.reports.slice(0, Math.max(1, Math.floor(pulse.reports.length / excess)));
    return encodePulse({ ...message, pulse: { ...pulse, reports } }, key);
  }
  return Buffer.concat([magic, sign(body, key), body]);
}

/** Returns null for anything but a pulse of this cluster for the node `selfId`. */
export function decodePulse(data: Buffer, key: Key, selfId: number): PulseEnvelope | null {
  return decode(data, magic, compiledEnvelope(), key, selfId);
}

/**
 * Returns a datagram of `bytes` bytes that only shows whether packets of this size arrive. It is padded with spaces.
 */
export function encodeProbe(message: z.infer<typeof probeSchema>, key: Key, bytes: number): Buffer {
  const body = Buffer.from(JSON.stringify(message).padEnd(Math.min(bytes, maxBytes) - headBytes));
  return Buffer.concat([probeMagic, sign(body, key), body]);
}

/** Returns null for anything but an MTU probe of this cluster for the node `selfId`. */
export function decodeProbe(data: Buffer, key: Key, selfId: number): z.infer<typeof probeSchema> | null {
  return decode(data, probeMagic, probeSchema, key, selfId);
}

function decode<Message extends { readonly toId: number }>(
  data: Buffer,
  head: Buffer,
  schema: z.ZodType<Message>,
  key: Key,
  selfId: number,
): Message | null {
  if (data.length <= headBytes || data.length > maxBytes || !data.subarray(0, head.length).equals(head)) return null;
  const body = data.subarray(headBytes);
  if (!timingSafeEqual(data.subarray(head.length, headBytes), sign(body, key))) return null;
  try {
    const parsed = schema.safeParse(JSON.parse(body.toString('utf8')));
    return parsed.success && parsed.data.toId === selfId ? parsed.data : null;
  } catch {
    return null;
  }
}

export function sign(body: Uint8Array, key: Key): Buffer {
  return createHmac('sha256', key).update(body).digest().subarray(0, signatureBytes);
}
