/**
 * Schemas of the log and of the cluster state. Everything that is read from a store or received from another node is
 * validated against them. Every field is bounded, and unknown fields are refused. Some fields are optional or have a
 * default, so that what an earlier version wrote stays readable.
 */

import * as z from 'zod';
import { isIdentifier, isWebhook, loggedNodeNamePattern, parameterNamePattern, sidPattern } from '../core/names.js';
import type { Entry, Snapshot } from '../core/protocol/messages.js';
import { longestHoldMs, maxReads } from '../core/state/basis.js';
import { claimKinds } from '../core/state/claim-index.js';
import { longestShutdownWaitS, shutdownPhases } from '../core/state/cluster-shutdown.js';
import { type Command, fencingProofs, limits, rescues } from '../core/state/cluster-state.js';
import { storageKinds } from '../core/state/disk-locations.js';
import type { Electorate, Votes } from '../core/state/electorate.js';
import { traitKinds } from '../core/state/footprint.js';
import { maxHosts } from '../core/state/lineage.js';
import { activePhases, partKinds, rebootPhases } from '../core/state/rolling-reboot.js';
import { serviceStates } from '../core/state/service-states.js';
import type { Setting, ValuesOf } from '../core/state/settings.js';
import { clusterOptions, omittedValueOf, requestedStates, resourceSettings } from '../core/state/settings.js';
import { type UnstoredPart, unstoredCauses } from '../core/state/unstored.js';

export const count = z.int().nonnegative();
export const shortText = z.string().max(256);
export const longText = z.string().max(limits.text);
export const sid = z.string().regex(sidPattern);
const nodeName = z.string().regex(loggedNodeNamePattern);
const identifier = z.string().refine(isIdentifier);
const parameterName = z.string().regex(parameterNamePattern);
const members = z.array(sid).max(limits.members);
const announcedRestarts = z.exactOptional(z.array(sid).max(limits.services));
export const parameters = z
  .record(parameterName, longText)
  .refine((record) => Object.keys(record).length <= limits.parameters);

const serviceState = z.enum(serviceStates);

/**
 * Returns one schema per row of a table of settings.
 * @param isStored an earlier version may have written this. It lacks the newest settings.
 */
function shapeOf<Table extends Readonly<Record<string, Setting>>>(table: Table, isStored = false) {
  type Shape = { [Name in keyof Table]: z.ZodType<ValuesOf<Table>[Name]> };
  const schema = (row: Setting): z.ZodType => (isStored ? schemaOf(row).default(omittedValueOf(row)) : schemaOf(row));
  return Object.fromEntries(Object.entries(table).map(([name, row]) => [name, schema(row)])) as Shape;
}

function schemaOf(row: Setting): z.ZodType {
  switch (row.type) {
    case 'integer':
      return z.int().min(row.min).max(row.max);
    case 'number':
      return z.number().min(row.min).max(row.max);
    case 'boolean':
      return z.boolean();
    case 'choice':
      return z.enum(row.words);
    case 'text':
    case 'probe':
      return longText;
    case 'group':
      return identifier.nullable();
    case 'resources':
      return z.array(sid).max(limits.dependencies);
  }
}

const settings = {
  ...shapeOf(resourceSettings),
  agent: shortText,
  parameters,
  definition: z.string().max(limits.definition),
  requested: z.enum(requestedStates),
};
const revision = z.exactOptional(shortText);
const storedSettings = { ...settings, ...shapeOf(resourceSettings, true) };
const diskLocations = z
  .array(
    z.strictObject({
      path: longText,
      kind: z.enum(storageKinds),
      storage: longText,
      id: longText,
      inode: shortText,
      backends: z.exactOptional(z.array(shortText).max(limits.backends)),
      content: z.exactOptional(z.strictObject({ digest: shortText, inode: shortText })),
      nodeId: count,
      node: shortText,
    }),
  )
  .max(limits.diskLocations);
const footprint = z.strictObject({
  data: z.array(longText).max(limits.diskLocations),
  unknown: z.exactOptional(longText),
  traits: z.array(z.strictObject({ kind: z.enum(traitKinds), name: longText, value: longText })).max(limits.traits),
});

export { footprint as footprintSchema };

const claims = z
  .array(
    z.strictObject({
      kind: z.enum(claimKinds),
      id: longText,
      name: z.exactOptional(longText),
      parents: z.exactOptional(z.array(longText).max(limits.claimParents)),
    }),
  )
  .max(limits.claims);
const tpm = z.strictObject({
  id: shortText,
  data: z.string().max(limits.tpmState),
  isOutdated: z.exactOptional(z.literal(true)),
  nodeId: count,
});
const unstoredPart = z.strictObject({
  cause: z.enum(Object.keys(unstoredCauses) as UnstoredPart['cause'][]),
  digest: shortText,
});
const drbdNames = z.array(shortText).max(limits.drbdNames);
const drbdClaim = z.discriminatedUnion('kind', [
  z.strictObject({ kind: z.enum(['alone', 'accepted', 'unused']), names: drbdNames }),
  z.strictObject({
    kind: z.literal('connected'),
    names: drbdNames,
    peerId: count,
    isInSync: z.boolean(),
    expectIndex: count,
  }),
]);
const options = shapeOf(clusterOptions);
const channels = z.strictObject({
  command: z.array(longText).min(1).max(limits.commandWords).nullable(),
  webhook: longText.refine(isWebhook).nullable(),
});

const nodePriorities = z
  .array(z.strictObject({ name: nodeName, priority: z.int().min(0).max(limits.nodePriority) }))
  .max(limits.members);

const group = z.strictObject({
  name: identifier,
  nodes: nodePriorities,
  restricted: z.boolean(),
  nofailback: z.boolean(),
  comment: longText,
});

const ruleParts = {
  id: identifier,
  resources: members,
  affinity: z.enum(['positive', 'negative']),
  disabled: z.boolean(),
  comment: longText,
};

const rule = z.discriminatedUnion('type', [
  z.strictObject({ ...ruleParts, type: z.literal('node-affinity'), nodes: nodePriorities, strict: z.boolean() }),
  z.strictObject({ ...ruleParts, type: z.literal('resource-affinity') }),
]);

/** Returns the schema of an object that has any of the fields. */
function changesOf<Shape extends Readonly<Record<string, z.ZodType>>>(shape: Shape) {
  const optional = Object.entries(shape).map(([name, schema]) => [name, z.exactOptional(schema)]);
  return z.strictObject(Object.fromEntries(optional) as { [Name in keyof Shape]: z.ZodExactOptional<Shape[Name]> });
}

const memo = z.strictObject({
  failedStarts: count,
  failedNodeIds: z.array(count).max(limits.failedNodesKept),
  maintenanceNodeId: count.nullable(),
  failedMoves: count,
  rescue: z.exactOptional(z.enum(rescues)),
  hasVanished: z.exactOptional(z.literal(true)),
  isToResume: z.exactOptional(z.boolean()),
  wasForced: z.exactOptional(z.literal(true)),
});

/** The most nodes that corosync's node list can have (PROCESSOR_COUNT_MAX). */
const maxVoters = 384;
/** Includes nodes that are no longer in corosync's node list and not forgotten yet. */
const maxNodes = 1_024;
const votes = {
  nodes: z.array(z.strictObject({ nodeId: count, name: shortText, votes: count })).max(maxVoters),
  expectedVotes: count,
  deviceVotes: z.exactOptional(count),
  deviceTimeoutMs: z.exactOptional(count),
};
/** If fewer votes were expected than there are, two quorums could have no node in common. */
const expectsAll = ({ nodes, expectedVotes, deviceVotes = 0 }: Votes): boolean =>
  nodes.reduce((sum, node) => sum + node.votes, deviceVotes) <= expectedVotes;
const tooFew = { error: 'expects fewer votes than there are' };
export const electorateSchema: z.ZodType<Electorate> = z
  .strictObject({
    ...votes,
    version: z.exactOptional(shortText),
    former: z.exactOptional(z.strictObject(votes).refine(expectsAll, tooFew).nullable()),
    isForced: z.exactOptional(z.literal(true)),
  })
  .refine(expectsAll, tooFew);

/** It leaves room for all entries that can follow it. */
const forceIndex = count.max(2 ** 48);
const forcedIndex = z.exactOptional(forceIndex);
const clusterId = z.exactOptional(z.string().regex(/^[0-9a-f]{16}$/));

/** The fields of a `Lineage`. */
export const lineage = {
  clusterId,
  hosts: z.exactOptional(z.array(count).min(1).max(maxHosts)),
  forcedIndex,
  overruled: z.exactOptional(z.object({ afterIndex: forceIndex, throughIndex: forceIndex })),
  provisional: z.exactOptional(
    z.object({
      absentIds: z.array(count).max(maxVoters),
      isIdle: z.boolean(),
      hearsAll: z.exactOptional(z.literal(true)),
    }),
  ),
  contests: z.exactOptional(z.literal(true)),
};

export const lastActive = z.exactOptional(z.object({ atMs: count, agoMs: count }).nullable());

/** The same range as the command line and holdfast.conf(5) accept. */
export const fenceBound = z.int().min(limits.shortestFenceBoundMs).max(limits.longestFenceBoundMs);

const fenceDevice = {
  id: shortText,
  nodeId: count,
  level: z.int().min(1).max(limits.fenceLevel),
  agent: identifier,
  parameters,
};
/** No log records an earlier one. */
const clusterVersion = z.int().min(3);
const powerPhases = ['off', 'on', 'undo'] as const;
const power = { bootId: shortText, testedLevel: count.nullable() };

const shutdownWait = count.max(longestShutdownWaitS);
const shutdownSettings = {
  powersOff: z.boolean(),
  autoStart: z.boolean(),
  deadlineS: shutdownWait.nullable(),
  nodeWaitS: shutdownWait,
};

const nodeIds = z.array(count).max(maxNodes);
const sids = z.array(sid).max(limits.services);
const rebootRequest = { nodeIds, acceptedRestarts: z.union([z.literal('all'), sids]), stopsUnmanaged: z.boolean() };
const baseline = z.strictObject({
  canRun: z.boolean(),
  protection: shortText,
  parts: z.array(z.strictObject({ kind: z.enum(partKinds), name: longText })).max(limits.workingParts),
  unfitSids: sids,
});
const pauseProblem = z.strictObject({ text: longText, remedy: z.exactOptional(longText) });
const rollingReboot = z.strictObject({
  ...rebootRequest,
  index: count,
  step: count,
  phase: z.enum(rebootPhases),
  position: count,
  skippedIds: nodeIds,
  ownsMaintenance: z.boolean(),
  baseline: baseline.nullable(),
  boots: z.array(z.strictObject({ nodeId: count, bootId: shortText })).max(maxNodes),
  shares: z.array(z.strictObject({ nodeId: count, resources: count })).max(maxNodes),
  downSids: sids,
  pause: z
    .discriminatedUnion('by', [
      z.strictObject({ by: z.literal('operator') }),
      z.strictObject({ by: z.literal('manager'), problem: pauseProblem }),
    ])
    .nullable(),
  leftIds: nodeIds,
  cleanupIds: nodeIds,
});

const batchParts = [
  z.strictObject({
    type: z.literal('resource-add'),
    sid,
    nodeId: count.nullable(),
    ...storedSettings,
    diskLocations: z.exactOptional(diskLocations),
    claims: z.exactOptional(claims),
    tpm: z.exactOptional(tpm),
    mayBeRunning: z.exactOptional(z.literal(true)),
    revision,
  }),
  z.strictObject({
    type: z.literal('resource-set'),
    sid,
    changes: changesOf({ ...settings, revision: shortText }),
    unset: z.array(parameterName).max(limits.parameters),
    edit: z.exactOptional(z.strictObject({ summary: longText, expectUid: count.nullable() })),
    claims: z.exactOptional(claims),
    retriedAs: z.exactOptional(settings.requested),
  }),
  z.strictObject({ type: z.literal('resource-remove'), sid, purge: z.boolean() }),
  z.strictObject({ type: z.literal('group-set'), group, mode: z.enum(['add', 'set']) }),
  z.strictObject({ type: z.literal('group-remove'), name: identifier }),
  z.strictObject({ type: z.literal('rule-set'), rule, mode: z.enum(['add', 'set']) }),
  z.strictObject({ type: z.literal('rule-remove'), id: identifier }),
  z.strictObject({ type: z.literal('options-set'), changes: changesOf(options) }),
  z.strictObject({ type: z.literal('channels-set'), channels }),
  z.strictObject({
    type: z.literal('fence-device-set'),
    device: z.strictObject(fenceDevice),
    mode: z.enum(['add', 'set']),
  }),
  z.strictObject({ type: z.literal('fence-device-remove'), id: shortText }),
] as const;
/** Each item can be changed, and another removed. */
const maxBatchParts = 2 * (limits.services + limits.groups + limits.rules + limits.fenceDevices);

const loggedCommand = z.discriminatedUnion('type', [
  ...batchParts,
  z.strictObject({
    type: z.literal('batch'),
    parts: z.array(z.discriminatedUnion('type', batchParts)).max(maxBatchParts),
  }),
  z.strictObject({
    type: z.literal('resource-stop'),
    sid,
    timeoutS: z.int().min(0).max(86_400).nullable(),
  }),
  z.strictObject({ type: z.literal('resource-restart'), sid }),
  z.strictObject({ type: z.literal('resource-pause-probe'), sid, untilMs: count.nullable() }),
  z.strictObject({
    type: z.literal('resource-move'),
    sid,
    kind: z.enum(['migrate', 'relocate']),
    nodeId: count,
  }),
  z.strictObject({ type: z.literal('node-maintenance'), nodeId: count, enabled: z.boolean(), announcedRestarts }),
  z.strictObject({ type: z.literal('disarm'), mode: z.enum(['freeze', 'ignore']) }),
  z.strictObject({ type: z.literal('arm') }),
  z.strictObject({ type: z.literal('cluster-shutdown'), ...shutdownSettings }),
  z.strictObject({ type: z.literal('cluster-stopped'), expectIndex: count }),
  z.strictObject({ type: z.literal('cluster-start'), nodeWaitS: shutdownWait }),
  z.strictObject({ type: z.literal('cluster-started'), expectIndex: count }),
  z.strictObject({ type: z.literal('rolling-reboot-start'), ...rebootRequest }),
  z.strictObject({ type: z.literal('rolling-reboot-pause') }),
  z.strictObject({ type: z.literal('rolling-reboot-resume'), skips: z.boolean() }),
  z.strictObject({ type: z.literal('rolling-reboot-cancel') }),
  z.strictObject({
    type: z.literal('rolling-reboot-step'),
    expectStep: count,
    completed: z.enum(activePhases),
    nodeId: count.nullable(),
    baseline: z.exactOptional(baseline),
  }),
  z.strictObject({ type: z.literal('rolling-reboot-halt'), expectStep: count, problem: pauseProblem }),
  z.strictObject({ type: z.literal('rolling-reboot-cleaned'), expectStep: count, nodeId: count }),
  z.strictObject({ type: z.literal('cluster-version'), version: clusterVersion, clusterId }),
  z.strictObject({ type: z.literal('quorum-forced'), offIds: z.array(count).max(maxNodes) }),
  z.strictObject({ type: z.literal('electorate'), electorate: electorateSchema }),
  z.strictObject({ type: z.literal('disarmed'), expectIndex: count }),
  z.strictObject({
    type: z.literal('node-up'),
    nodeId: count,
    name: shortText,
    bootId: shortText,
    fenceBoundMs: fenceBound,
    vmUuid: z.exactOptional(shortText),
  }),
  z.strictObject({ type: z.literal('node-state'), nodeId: count, state: z.enum(['unknown', 'fence', 'gone']) }),
  z.strictObject({
    type: z.literal('node-fenced'),
    nodeId: count,
    bootId: shortText,
    proof: z.enum(fencingProofs),
  }),
  z.strictObject({ type: z.literal('node-released'), nodeId: count, bootId: shortText }),
  z.strictObject({ type: z.literal('node-protected'), nodeId: count, bootId: shortText }),
  z.strictObject({
    type: z.literal('node-unprotected'),
    nodeId: count,
    bootId: shortText,
    isEnded: z.exactOptional(z.literal(true)),
  }),
  z.strictObject({ type: z.literal('node-suspended'), nodeId: count, bootId: shortText }),
  z.strictObject({ type: z.literal('node-forget'), nodeId: count }),
  z.strictObject({ type: z.literal('node-reading'), nodeId: count, bootId: shortText, hasFailed: z.boolean() }),
  z.strictObject({ type: z.literal('node-stable'), nodeId: count }),
  z.strictObject({
    type: z.literal('node-power'),
    nodeId: count,
    phase: z.enum([...powerPhases, 'done']),
    ...power,
    endsMaintenance: z.exactOptional(z.literal(true)),
    isCancelled: z.exactOptional(z.literal(true)),
  }),
  z.strictObject({ type: z.literal('fence-devices-check') }),
  z.strictObject({
    type: z.literal('fence-device-judged'),
    ids: z.array(shortText).max(limits.fenceDevices),
    machine: shortText.nullable(),
    problem: longText,
  }),
  z.strictObject({
    type: z.literal('service-state'),
    sid,
    expectUid: count,
    state: serviceState,
    nodeId: count.nullable(),
    targetId: count.nullable(),
    memo,
    isWithdrawn: z.exactOptional(z.literal(true)),
    reason: longText,
  }),
  z.strictObject({ type: z.literal('service-order-dropped'), sid, expectUid: count, reason: longText }),
  z.strictObject({ type: z.literal('service-found'), sid, expectUid: count, nodeId: count }),
  z.strictObject({ type: z.literal('service-probe'), sid, expectUid: count }),
  z.strictObject({ type: z.literal('service-change-applied'), sid, expectUid: count }),
  z.strictObject({ type: z.literal('service-running'), sid, uid: count }),
  z.strictObject({ type: z.literal('service-rescue-expired'), sid, expectUid: count }),
  z.strictObject({ type: z.literal('service-disks-located'), sid, expectUid: count, diskLocations }),
  z.strictObject({ type: z.literal('service-observed'), sid, expectUid: count, footprint, diskLocations }),
  z.strictObject({ type: z.literal('service-claims-changed'), sid, expectUid: count, claims }),
  z.strictObject({ type: z.literal('service-tpm-changed'), sid, tpm, claimUid: count.nullable() }),
  z.strictObject({
    type: z.literal('service-unstored'),
    sid,
    expectUid: count,
    nodeId: count,
    part: unstoredPart.nullable(),
  }),
  z.strictObject({ type: z.literal('resource-accept-older'), sid, digest: shortText }),
  z.strictObject({ type: z.literal('service-drbd-changed'), sid, nodeId: count, claim: drbdClaim }),
  z.strictObject({ type: z.literal('service-forget'), sid, expectUid: count }),
]);

const basis = z.exactOptional(
  z.strictObject({
    index: count,
    reads: z.array(longText).max(maxReads),
    list: z.exactOptional(shortText),
    holdMs: z.exactOptional(count.max(longestHoldMs)),
  }),
);
const [firstCommand, ...otherCommands] = loggedCommand.options;
const withBasis = (option: z.ZodObject) => option.extend({ basis });
/** A command as it is requested. `withBasis` loses the types of the fields, which `entriesSchema` checks. */
export const commandSchema = z.discriminatedUnion('type', [
  withBasis(firstCommand),
  ...otherCommands.map(withBasis),
]) as z.ZodType as z.ZodType<Command>;

/** Times beyond this are not valid dates in JavaScript. */
const lastDateMs = 8.64e15;
const entry = z.strictObject({
  index: count,
  epoch: count,
  command: loggedCommand,
  origin: z.strictObject({ nodeId: count, requestId: shortText }).nullable(),
  wallMs: z.number().min(-lastDateMs).max(lastDateMs),
});

const nodeRecord = z.strictObject({
  nodeId: count,
  name: shortText,
  bootId: shortText,
  fenceBoundMs: fenceBound,
  state: z.enum(['online', 'unknown', 'fence', 'gone']),
  fencedBootIds: z.array(shortText).max(limits.fencedBootsKept),
  maintenance: z.boolean(),
  releasedBootId: shortText.nullable(),
  shutDownBootId: z.exactOptional(shortText),
  unprotected: z.boolean(),
  isEnded: z.exactOptional(z.literal(true)),
  isSuspended: z.exactOptional(z.literal(true)),
  hasFailedReading: z.exactOptional(z.literal(true)),
  vmUuid: z.exactOptional(shortText),
  power: z.exactOptional(z.strictObject({ ...power, phase: z.enum(powerPhases) })),
  announcedRestarts,
  isValidationCancelled: z.exactOptional(z.literal(true)),
  crashes: z.exactOptional(count),
});

const serviceRecord = z.strictObject({
  ...storedSettings,
  ...memo.shape,
  sid,
  state: serviceState,
  nodeId: count.nullable(),
  bootId: shortText.nullable(),
  targetId: count.nullable(),
  targetBootId: shortText.nullable(),
  uid: count,
  running: z.boolean(),
  reason: longText,
  removing: z.boolean(),
  stopFailed: z.boolean(),
  stopTimeoutS: count.nullable(),
  order: z.strictObject({ kind: z.enum(['migrate', 'relocate']), nodeId: count }).nullable(),
  addedIndex: count,
  lastRun: z.exactOptional(z.strictObject({ nodeId: count, uid: count })),
  tpm: z.exactOptional(tpm),
  unstored: z.exactOptional(unstoredPart.extend({ nodeId: count, isAccepted: z.exactOptional(z.literal(true)) })),
  definedIndex: z.exactOptional(count),
  revision,
  isInterrupted: z.exactOptional(z.literal(true)),
  isRestarting: z.exactOptional(z.literal(true)),
  retriedAs: z.exactOptional(settings.requested),
  probePausedUntilMs: z.exactOptional(count),
  pendingChange: z.exactOptional(z.strictObject({ agent: shortText, parameters, claims: z.exactOptional(claims) })),
  isProbing: z.exactOptional(z.literal(true)),
  mayBeResized: z.exactOptional(z.literal(true)),
  hasRun: z.exactOptional(z.literal(true)),
  replaces: z.exactOptional(z.array(count).max(limits.services)),
  removal: z.exactOptional(
    z.strictObject({
      index: count,
      dependants: z.array(sid).max(limits.services),
      isConfirmed: z.exactOptional(z.literal(true)),
    }),
  ),
  diskLocations: z.exactOptional(diskLocations),
  footprint: z.exactOptional(footprint),
  claims: z.exactOptional(claims),
  drbd: z.exactOptional(
    z.strictObject({
      names: drbdNames,
      nodeIds: z.array(count).max(maxNodes),
      currentIds: z.array(count).max(maxNodes),
      index: count,
      isAccepted: z.exactOptional(z.literal(true)),
    }),
  ),
});

const disarm = z.strictObject({
  mode: z.enum(['freeze', 'ignore']),
  phase: z.enum(['disarming', 'disarmed']),
  index: count,
});

const shutdown = z.strictObject({
  ...shutdownSettings,
  phase: z.enum(shutdownPhases),
  index: count,
  boots: z.array(z.strictObject({ nodeId: count, bootId: shortText })).max(maxNodes),
});

/** Returns the schema of a record with at most `max` entries, in which the key of each entry is its name. */
function recordOf<Schema extends z.ZodType>(
  name: z.ZodString,
  schema: Schema,
  max: number,
  nameOf: (value: z.output<Schema>) => string,
) {
  return z.record(name, schema).refine(
    (record) => {
      const all = Object.entries(record);
      return all.length <= max && all.every(([key, value]) => nameOf(value) === key);
    },
    { error: `has more than ${max} entries, or an entry under the wrong key` },
  );
}

export const snapshotSchema: z.ZodType<Snapshot> = z.strictObject({
  index: count,
  changedMs: z.exactOptional(count.max(lastDateMs)),
  state: z.strictObject({
    nodes: recordOf(z.string(), nodeRecord, maxNodes, ({ nodeId }) => String(nodeId)),
    services: recordOf(sid, serviceRecord, limits.services, (service) => service.sid),
    electorate: z.exactOptional(electorateSchema),
    clusterVersion: z.exactOptional(clusterVersion),
    clusterId,
    forcedIndex,
    isFreezeLimitSet: z.exactOptional(z.literal(true)),
    groups: recordOf(identifier, group, limits.groups, ({ name }) => name),
    rules: recordOf(identifier, rule, limits.rules, ({ id }) => id),
    fenceDevices: z.exactOptional(
      recordOf(
        z.string(),
        z.strictObject({ ...fenceDevice, machine: shortText.nullable(), problem: longText }),
        limits.fenceDevices,
        ({ id }) => id,
      ),
    ),
    deviceCheckIndex: z.exactOptional(count),
    options: z.strictObject(shapeOf(clusterOptions, true)),
    channels: z.exactOptional(channels),
    disarm: disarm.nullable(),
    shutdown: z.exactOptional(shutdown),
    rollingReboot: z.exactOptional(rollingReboot),
    armedIndex: count,
    configurationIndex: count,
    placedIndex: count,
  }),
});

export const entriesSchema: z.ZodType<Entry[]> = z.array(entry).max(4_096);
