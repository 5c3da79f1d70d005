/**
 * Encodes messages between nodes as bytes. Received bytes are hostile input until they have passed the schema. A
 * message that is too large for one multicast is split into parts. Corosync delivers the parts of one sender in order.
 *
 * During an upgrade, agents of two versions work together. So a later version may add optional fields to messages, and
 * earlier ones ignore them. Commands of the log are different: all nodes have to apply them identically, so a command
 * with an unknown field is refused. So is a message with an unknown word, such as a new mode or error code: like a new
 * command, it may be sent only once the cluster version allows it (§7).
 */

import * as z from 'zod';
import { type ErrorCode, errorCodes } from '../core/errors.js';
import { bugLimits } from '../core/protocol/bugs.js';
import { findingLevels, type Message, nodeRecordKinds, proxmoxStages } from '../core/protocol/messages.js';
import { answerKinds } from '../core/protocol/rolling-reboot.js';
import { limits } from '../core/state/cluster-state.js';
import { drbdConnections, drbdDisks } from '../core/state/drbd.js';
import { compiled } from './compiled.js';
import { diskHearing } from './disk-hearing.js';
import { forOlderAgents } from './older-agents.js';
import {
  commandSchema,
  count,
  electorateSchema,
  entriesSchema,
  fenceBound,
  footprintSchema,
  lastActive,
  lineage,
  longText,
  parameters,
  shortText,
  sid,
  snapshotSchema,
} from './schema.js';

const wireVersion = 3;
/** A snapshot with `limits.services` resources and ordinary parameters is smaller than this. */
const maxMessageBytes = 64 * 1024 * 1024;
/** Enough for `maxMessageBytes` in multicasts of 64 KiB. Without a limit, empty parts could pile up forever. */
const maxParts = 1_024;
/** Four 32-bit numbers: wire version, index of the part, number of parts, number of the message. */
const headerBytes = 16;
const encoder = new TextEncoder();
const decoder = new TextDecoder();

const foreignCopy = z.object({
  sid,
  sighting: z.exactOptional(count),
  uid: z.exactOptional(count),
  isDuplicate: z.exactOptional(z.literal(true)),
  isExpected: z.exactOptional(z.literal(true)),
  failure: z.exactOptional(z.string().max(16_384)),
});

const lrmReport = z.object({
  results: z
    .array(
      z.object({
        sid,
        uid: count,
        outcome: z.enum(['running', 'stopped', 'error', 'ready', 'left', 'moving']),
        permanent: z.boolean().optional(),
        isHalted: z.literal(true).optional(),
        isWitnessed: z.literal(true).optional(),
        hasVanished: z.literal(true).optional(),
        wasForced: z.literal(true).optional(),
        hasArrived: z.literal(true).optional(),
        detail: z.string().max(16_384),
      }),
    )
    .max(limits.services),
  strays: z.array(sid).max(limits.services),
  remains: z.exactOptional(z.array(sid).max(limits.services)),
  unseen: z.exactOptional(z.array(z.object({ sid, detail: z.string().max(16_384) })).max(limits.services)),
  down: z.exactOptional(
    z.array(z.object({ sid, detail: z.string().max(16_384), crashes: z.exactOptional(count) })).max(limits.services),
  ),
  crashing: z.exactOptional(
    z.array(z.object({ sid, detail: z.string().max(16_384), crashes: count })).max(limits.services),
  ),
  held: z.exactOptional(
    z.array(z.object({ sid, by: sid, role: z.enum(['requirement', 'dependant']) })).max(limits.services),
  ),
  warmingUp: z.exactOptional(z.array(sid).max(limits.services)),
  probesOverdue: z.exactOptional(z.array(sid).max(limits.services)),
  storageWaits: z.exactOptional(z.array(z.object({ sid, detail: z.string().max(16_384) })).max(limits.services)),
  outOfTime: z.exactOptional(z.array(sid).max(limits.services)),
  overdue: z.exactOptional(count),
  copies: z.exactOptional(z.array(foreignCopy).max(limits.services)),
  confirmed: z.exactOptional(z.array(z.object({ sid, nodeId: count, sighting: count })).max(limits.services)),
  probedThrough: z.int(),
  lookedThrough: z.exactOptional(z.int()),
  looking: z.exactOptional(
    z.object({ sids: z.array(sid).max(limits.probesListed), addedIndex: count, startIndex: count }),
  ),
  canRun: z.boolean(),
  active: z.boolean(),
  exposed: z.boolean(),
  isEnded: z.exactOptional(z.literal(true)),
  awaitsReboot: z.exactOptional(z.literal(true)),
  mode: z.enum(['active', 'maintenance', 'shutdown', 'restart', 'disarm']),
  leaving: z.boolean(),
  empty: z.boolean(),
  released: z.boolean(),
  migratesLive: z.array(shortText).max(64),
  revision: count,
});

/** See `partCharacters` in src/incidents/book.ts: a single record may be longer. */
const maxRecordCharacters = 262_144;
const maxRecords = 1_024;
/** More than any host has, and small enough that the sum of many is still finite. */
const amount = z
  .number()
  .nonnegative()
  .max(2 ** 60);

/** Limits of `StorageReport`. Its sender must respect them, or the others refuse the whole heartbeat. */
export const storageLimits = { shared: 64, pathCharacters: 512, textCharacters: 512, tookMs: 2 ** 40 } as const;
const path = z.string().max(storageLimits.pathCharacters);
const remark = z.string().max(storageLimits.textCharacters).nullable();
const storageReport = z.object({
  pulseDisk: z
    .object({
      path,
      id: shortText.nullable(),
      tookMs: z.number().nonnegative().max(storageLimits.tookMs).nullable(),
      problem: remark,
      hearing: z.exactOptional(diskHearing),
    })
    .nullable(),
  shared: z.array(z.object({ id: path, path, mayBeLocal: z.boolean(), against: remark })).max(storageLimits.shared),
});

const flag = z.exactOptional(z.literal(true));
const users = { sids: z.array(sid).max(limits.services), isSuspect: flag, isUnused: flag };
const locks = z.exactOptional(z.object({ leaseS: count.nullable() }));
const healthReport = z.object({
  storage: z
    .array(z.object({ place: path, silentS: count, error: shortText.nullable(), isRead: flag, locks, ...users }))
    .max(limits.supplies),
  bridges: z
    .array(
      z.object({
        bridge: shortText,
        device: z.exactOptional(shortText),
        downS: count,
        deafS: count.nullable(),
        isCarrierOnly: flag,
        isSettling: flag,
        ...users,
      }),
    )
    .max(limits.supplies),
  paused: z.exactOptional(z.array(sid).max(limits.services)),
  halted: z.exactOptional(z.array(sid).max(limits.services)),
  isLooking: flag,
});

/** Limits of `ProxmoxReport`, which its sender must respect. */
export const proxmoxLimits = { problems: 16, textCharacters: 512 } as const;
const problemText = z.string().max(proxmoxLimits.textCharacters);
const problems = z
  .array(z.object({ text: problemText, remedy: z.exactOptional(problemText) }))
  .max(proxmoxLimits.problems);
const proxmoxReport = z.object({
  stage: z.enum(proxmoxStages),
  version: shortText.nullable(),
  obstacles: problems,
  faults: problems,
  refusals: problems,
});

/** The most members that a group can have (CPG_MEMBERS_MAX of corosync). */
const maxGroupMembers = 128;

/** Limits of `HostReport`, which its sender must respect. */
export const hostLimits = {
  findings: 64,
  nameCharacters: 128,
  textCharacters: 512,
  sightings: 100,
  sightingCharacters: 256,
  forwardedCharacters: 262_144,
} as const;
const hostName = z.string().max(hostLimits.nameCharacters);
const hostText = z.string().max(hostLimits.textCharacters);
const hostFinding = z.object({
  check: hostName,
  level: z.enum(findingLevels),
  text: hostText,
  remedy: hostText.nullable(),
  missing: z.exactOptional(hostName),
  code: z.exactOptional(hostName),
  isMuted: z.exactOptional(z.literal(true)),
});
const hostReport = z.object({
  watchdog: z.object({ device: hostName, identity: hostName }).nullable(),
  request: z.exactOptional(shortText),
  answer: z.exactOptional(
    z.object({
      requests: z.array(shortText).max(maxGroupMembers),
      findings: z.array(hostFinding).max(hostLimits.findings),
      failure: z.exactOptional(hostText),
    }),
  ),
});

const precheckedResource = z.object({
  replaced: z.exactOptional(z.object({ agent: shortText, parameters })),
  targetId: z.exactOptional(count),
  hasNewAddress: z.boolean(),
  sid,
  nodeId: count.nullable(),
  agent: shortText,
  parameters,
  definition: z.string().max(limits.definition),
  requires: z.array(sid),
  after: z.array(sid),
  footprint: z.exactOptional(footprintSchema),
  probe: z.exactOptional(longText),
  probeTimeoutS: z.exactOptional(count),
});
const hostQuestion = z.discriminatedUnion('kind', [
  z.object({
    kind: z.literal('vms'),
    vms: z.array(z.object({ sid, uuid: shortText, disks: z.array(z.string()) })).max(hostLimits.sightings),
  }),
  z.object({ kind: z.literal('heartbeat-disk'), path: longText, clusterName: shortText }),
  z.object({ kind: z.literal('migration-links'), node: shortText }),
  z.object({ kind: z.literal('reboot') }),
  z.object({
    kind: z.literal('precheck'),
    resources: z.array(precheckedResource).max(hostLimits.sightings),
    sought: z.exactOptional(z.array(z.object({ sid, agent: shortText, parameters })).max(hostLimits.sightings)),
    checked: z.exactOptional(sid),
  }),
]);
const sighting = z.object({
  about: shortText,
  problem: z.string().max(hostLimits.sightingCharacters).nullable(),
  effect: z.exactOptional(z.enum(['harm', 'failed-probe', 'obstacle', 'unprobed', 'slow'])),
  copy: z.exactOptional(z.enum(['running', 'parts', 'none'])),
});
const inquiry = z.object({
  asked: z.exactOptional(z.object({ id: shortText, question: hostQuestion })),
  replies: z
    .array(z.object({ id: shortText, sightings: z.array(sighting).max(hostLimits.sightings).nullable() }))
    .max(maxGroupMembers),
});

const forwardedText = z.string().max(hostLimits.forwardedCharacters);
const forwardedRequest = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('guests') }),
  z.object({ kind: z.literal('record'), node: longText.nullable(), record: z.enum(nodeRecordKinds) }),
  z.object({
    kind: z.literal('add'),
    node: longText,
    body: forwardedText,
    user: longText.nullable(),
    isDryRun: z.boolean(),
    digest: z.exactOptional(shortText),
  }),
]);
const forwarding = z.object({
  asked: z.exactOptional(z.object({ id: shortText, question: forwardedRequest })),
  replies: z
    .array(
      z.union([
        z.object({ id: shortText, answer: forwardedText }),
        z.object({ id: shortText, code: shortText, message: forwardedText }),
      ]),
    )
    .max(maxGroupMembers),
});

const hugePagePool = z.object({
  pageKiB: amount,
  isDefault: z.boolean(),
  bytes: amount,
  freeBytes: amount,
  canGrow: z.boolean(),
});

const migrationBlocker = z.object({
  sid,
  reason: z.string().max(limits.obstacleText),
  remedy: z.exactOptional(z.string().max(limits.obstacleText)),
  shortcut: z.exactOptional(z.string().max(limits.obstacleText)),
});
/** It goes into the files of ssh. */
const sshKey = z.string().regex(/^ssh-ed25519 [A-Za-z0-9+/=]{1,200}$/);
const linkText = z.string().max(limits.obstacleText);
const migrationLinks = z.object({
  login: z.exactOptional(z.object({ key: sshKey, hostKey: sshKey, address: shortText })),
  port: z.exactOptional(z.int().min(1).max(65_535)),
  broken: z
    .array(z.object({ node: shortText, reason: linkText, error: z.exactOptional(linkText), remedy: linkText }))
    .max(limits.members),
});
const migrationRefusal = migrationBlocker.extend({
  targets: z.exactOptional(z.array(z.string().max(limits.text)).max(limits.members)),
});

const rebootProblem = z.object({ text: longText, remedy: z.exactOptional(longText) });
const rebootReport = z.object({
  need: z.exactOptional(longText),
  okToStop: z.exactOptional(
    z.discriminatedUnion('answer', [
      z.object({ answer: z.enum(['yes', 'unknown']) }),
      z.object({ answer: z.literal('no'), problem: rebootProblem }),
    ]),
  ),
  answer: z.exactOptional(
    z.object({ step: count, wait: z.object({ kind: z.enum(answerKinds), problem: rebootProblem }).nullable() }),
  ),
});

const nodeReport = z.object({
  sinceIndex: count,
  node: z.object({
    cpus: amount,
    memoryBytes: amount,
    usedCpus: amount,
    usedMemoryBytes: amount,
    hugePages: z.exactOptional(z.array(hugePagePool).max(32)),
  }),
  otherGuests: count,
  services: z
    .array(z.object({ sid, maxCpus: amount, maxMemoryBytes: amount, cpus: amount, memoryBytes: amount }))
    .max(limits.services),
  obstacles: z
    .array(
      z.object({
        sid,
        text: z.string().max(limits.obstacleText),
        remedyAt: z.exactOptional(z.int().min(0).max(limits.obstacleText)),
        prevents: z.boolean(),
        concerns: z.exactOptional(z.enum(['migration', 'start', 'refusal'])),
        isAboutData: z.exactOptional(z.literal(true)),
        isDifference: z.exactOptional(z.literal(true)),
      }),
    )
    .max(limits.obstacles),
  arrivals: z.exactOptional(
    z
      .array(z.object({ sid, uid: count, refusal: z.string().max(limits.obstacleText).nullable() }))
      .max(limits.obstacles),
  ),
  migrationBlockers: z.exactOptional(z.array(migrationBlocker).max(limits.obstacles)),
  migrationRefusals: z.exactOptional(z.array(migrationRefusal).max(limits.obstacles)),
  drbd: z.exactOptional(
    z
      .array(
        z.object({
          sid,
          names: z.array(shortText).max(limits.drbdNames),
          pair: z.string().max(limits.text),
          isPrimary: z.boolean(),
          disk: z.enum(drbdDisks),
          connection: z.enum(drbdConnections),
          isFrozen: z.boolean(),
          resyncPercent: z.int().min(0).max(100).nullable(),
        }),
      )
      .max(limits.drbdReports),
  ),
  incidents: z.exactOptional(
    z.object({ digest: shortText, records: z.array(z.string().max(maxRecordCharacters)).max(maxRecords) }),
  ),
  fenceProblems: z.exactOptional(z.array(z.object({ id: shortText, problem: longText })).max(limits.fenceProblems)),
  storage: z.exactOptional(storageReport),
  supplies: z.exactOptional(healthReport),
  proxmox: z.exactOptional(proxmoxReport),
  host: z.exactOptional(hostReport),
  inquiry: z.exactOptional(inquiry),
  forwarding: z.exactOptional(forwarding),
  conf: z.exactOptional(z.object({ version: z.number(), digest: shortText })),
  migrationLinks: z.exactOptional(migrationLinks),
  reboot: z.exactOptional(rebootReport),
  migration: z.exactOptional(z.object({ network: shortText, address: z.union([z.ipv4(), z.ipv6()]).nullable() })),
});

const protocol = z.exactOptional(count);
const ack = z.object({ type: z.literal('ack'), epoch: count, index: count, valid: z.boolean() });

const heartbeat = z.object({
  type: z.literal('heartbeat'),
  incarnation: shortText,
  bootId: shortText,
  protocol,
  logVersion: z.exactOptional(count),
  fenceBoundMs: fenceBound,
  protection: shortText,
  vmUuid: z.exactOptional(shortText),
  seq: count,
  epoch: count,
  enteredEpoch: count,
  commitIndex: count,
  storing: z.boolean(),
  digest: z.exactOptional(count),
  resyncFrom: z.exactOptional(count),
  isLogHalted: flag,
  bugs: z.exactOptional(
    z.array(z.object({ part: shortText, subject: longText, message: longText })).max(bugLimits.reports),
  ),
  slowSaveMs: z.exactOptional(count),
  leadsLast: flag,
  cannotDecide: z.exactOptional(shortText),
  ...lineage,
  lastActive,
  electorate: shortText,
  configured: longText,
  deviceIsVoting: z.exactOptional(z.boolean()),
  wantsNewView: z.literal(true).exactOptional(),
  apart: z.exactOptional(z.array(z.object({ nodeId: count, ms: count })).max(maxGroupMembers)),
  stored: ack.nullable(),
  echoes: z.array(z.object({ nodeId: count, incarnation: shortText, seq: count })).max(maxGroupMembers),
  silences: z
    .array(
      z.object({
        nodeId: count,
        silenceMs: count,
        acrossRingsMs: z.exactOptional(count),
        unheardMs: z.exactOptional(count),
      }),
    )
    .max(maxGroupMembers),
  lrm: lrmReport,
  resetFor: z.exactOptional(z.array(sid).max(limits.selfResetsKept)),
  load: nodeReport.nullable(),
});

const message: z.ZodType<Message> = z.discriminatedUnion('type', [
  heartbeat,
  z.object({ type: z.literal('start-view-change'), epoch: count, protocol, ...lineage }),
  z.object({
    type: z.literal('do-view-change'),
    protocol,
    epoch: count,
    to: count,
    incarnation: shortText,
    entered: z.boolean(),
    storing: z.boolean(),
    enteredEpoch: count,
    viewEpoch: count,
    lastIndex: count,
    commitIndex: count,
    valid: z.boolean(),
    blank: z.boolean(),
    electorate: electorateSchema.nullable(),
    unbrokenEpoch: count,
    confirmedIds: z.array(count).max(maxGroupMembers).exactOptional(),
    heldMs: count.exactOptional(),
    ...lineage,
    storingIds: z.array(count).max(maxGroupMembers).exactOptional(),
  }),
  z.object({ type: z.literal('fetch'), epoch: count, from: count, afterIndex: count }),
  z.object({
    type: z.literal('log-part'),
    epoch: count,
    snapshot: snapshotSchema.nullable(),
    entries: entriesSchema,
    commitIndex: count,
  }),
  z.object({
    type: z.literal('start-view'),
    epoch: count,
    members: z.array(z.object({ nodeId: count, incarnation: shortText })).max(maxGroupMembers),
    bootstrap: z.boolean(),
    storingIds: z.array(count).max(maxGroupMembers).exactOptional(),
    snapshot: snapshotSchema.nullable(),
    afterIndex: count,
    entries: entriesSchema,
    commitIndex: count,
  }),
  z.object({ type: z.literal('append'), epoch: count, entries: entriesSchema, commitIndex: count }),
  ack,
  z.object({ type: z.literal('commit'), epoch: count, commitIndex: count }),
  z.object({ type: z.literal('state-transfer'), epoch: count, snapshot: snapshotSchema }),
  z.object({ type: z.literal('request'), requestId: shortText, command: commandSchema }),
  z.object({
    type: z.literal('refusal'),
    to: count,
    requestId: shortText,
    code: z.enum(Object.keys(errorCodes) as [ErrorCode, ...ErrorCode[]]),
    message: longText,
  }),
]);

export interface MessageCodec {
  /**
   * Returns the message as multicasts of at most `maxPartBytes` bytes each. A sender gives each of its messages another
   * `number`, so that receivers do not mix the parts of two messages.
   */
  encode(message: Message, number: number, maxPartBytes: number): readonly Uint8Array[];
  /** Each connection to corosync needs a new decoder, because incomplete messages do not survive a reconnect. */
  newDecoder(): MessageDecoder;
}

export interface MessageDecoder {
  decode(sender: string, data: Uint8Array): Decoded;
  /** Drops the incomplete message of a sender that has left the group. */
  forget(sender: string): void;
}

export function encode(value: Message, number: number, maxPartBytes: number): Uint8Array[] {
  return encodeText(textOf(value), number, maxPartBytes);
}

export function textOf(value: Message): string {
  return JSON.stringify(forOlderAgents(value));
}

export function encodeText(text: string, number: number, maxPartBytes: number): Uint8Array[] {
  return split(encoder.encode(text), number, maxPartBytes);
}

export function split(body: Uint8Array, number: number, maxPartBytes: number): Uint8Array[] {
  const room = maxPartBytes - headerBytes;
  const parts = Math.max(1, Math.ceil(body.length / room));
  return Array.from({ length: parts }, (_, part) => {
    const payload = body.subarray(part * room, (part + 1) * room);
    const bytes = new Uint8Array(headerBytes + payload.length);
    const header = new DataView(bytes.buffer);
    for (const [i, field] of [wireVersion, part, parts, number].entries()) header.setUint32(4 * i, field);
    bytes.set(payload, headerBytes);
    return bytes;
  });
}

/** The parts of a message that have arrived so far. */
interface PartialMessage {
  readonly number: number;
  readonly parts: number;
  readonly received: Uint8Array[];
  bytes: number;
}

export type Decoded =
  | { readonly type: 'message'; readonly message: Message }
  /** More parts follow, or the message is not meant for this agent. */
  | { readonly type: 'incomplete' }
  /** `detail` says what is wrong with the message. */
  | { readonly type: 'refused'; readonly detail: string };

export class Decoder implements MessageDecoder {
  readonly #partials = new Map<string, PartialMessage>();
  readonly #read: (body: Uint8Array, sender: string) => Decoded;

  /** @param read receives each message once all its parts have arrived */
  constructor(read: (body: Uint8Array, sender: string) => Decoded = parse) {
    this.#read = read;
  }

  decode(sender: string, data: Uint8Array): Decoded {
    if (data.length < headerBytes) return refused('it is shorter than a header');
    const header = new DataView(data.buffer, data.byteOffset, headerBytes);
    const version = header.getUint32(0);
    if (version !== wireVersion)
      return refused(`it has wire version ${version}, and this agent speaks version ${wireVersion}`);
    const [part, parts, number] = [header.getUint32(4), header.getUint32(8), header.getUint32(12)];
    const body = data.subarray(headerBytes);
    if (parts === 1 && part === 0) return this.#read(body, sender);
    return this.#add(sender, part, parts, number, body);
  }

  forget(sender: string): void {
    this.#partials.delete(sender);
  }

  #add(sender: string, part: number, parts: number, number: number, body: Uint8Array): Decoded {
    if (parts > maxParts) return refused(`it has ${parts} parts, and ${maxParts} is the maximum`);
    if (part === 0 && parts > 1) this.#partials.set(sender, { number, parts, received: [], bytes: 0 });
    const partial = this.#partials.get(sender);
    const expected = partial !== undefined && partial.number === number && partial.parts === parts;
    if (!expected || partial.received.length !== part) {
      this.#partials.delete(sender);
      return refused('an earlier part of it is missing');
    }
    // Copied, because the caller may reuse its buffer. `Buffer.slice` would not copy.
    partial.received.push(new Uint8Array(body));
    partial.bytes += body.length;
    if (partial.bytes > maxMessageBytes) {
      this.#partials.delete(sender);
      return refused(`it is larger than ${maxMessageBytes} bytes`);
    }
    if (partial.received.length < parts) return { type: 'incomplete' };
    this.#partials.delete(sender);
    const whole = new Uint8Array(partial.bytes);
    let at = 0;
    for (const each of partial.received) {
      whole.set(each, at);
      at += each.length;
    }
    return this.#read(whole, sender);
  }
}

export const wireCodec: MessageCodec = { encode, newDecoder: () => new Decoder() };

const compiledHeartbeat = compiled(heartbeat);

export function refused(detail: string): Decoded {
  return { type: 'refused', detail };
}

export function parse(body: Uint8Array): Decoded {
  let value: unknown;
  try {
    value = JSON.parse(decoder.decode(body));
  } catch {
    return refused('it is not JSON');
  }
  const isHeartbeat = typeof value === 'object' && value !== null && 'type' in value && value.type === 'heartbeat';
  const checked = isHeartbeat ? compiledHeartbeat().safeParse(value) : message.safeParse(value);
  if (checked.success) return { type: 'message', message: checked.data };
  const issue = checked.error.issues[0];
  return refused(`its field ${issue?.path.join('.') || '(top level)'} is malformed: ${issue?.message ?? 'no details'}`);
}
