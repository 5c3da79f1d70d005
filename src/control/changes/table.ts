/**
 * Every change that a client can request, one row each, keyed by the path of its POST request. The routes, dry runs and
 * batch previews of the socket, and the `Mutation` type, all derive from this table.
 */

import * as z from 'zod';
import { HoldfastError } from '../../core/errors.js';
import { defaultNodeWaitS, longestShutdownWaitS } from '../../core/state/cluster-shutdown.js';
import { noChannels } from '../../core/state/cluster-state.js';
import { clusterOptions, resourceSettings } from '../../core/state/settings.js';
import { clusterOf, managerInputOf } from '../controlled-agent.js';
import {
  boolean,
  command,
  instant,
  integer,
  level,
  type NameKind,
  node,
  optionalShapeOf,
  webhook,
  word,
} from '../fields.js';
import { newSid, settingOf } from '../known-names.js';
import { type BodySchema, parseBody } from '../parse-body.js';
import { planRetry } from '../retry.js';
import { fenceAdd, fenceSet, groupAdd, groupSet, resourceAdd, resourceSet, ruleAdd, ruleSet } from './bodies.js';
import { planClusterShutdown, planClusterStart } from './cluster-shutdown.js';
import { planAcceptData, refuseUnconfirmedData } from './data.js';
import { planAcceptReplica, refuseUnconfirmedLoss } from './drbd.js';
import { planFenceAdd, planFenceRemove, planFenceSet, planFenceValidate } from './fence-devices.js';
import { planForcedQuorum } from './forced-quorum.js';
import { planMaintenance } from './maintenance.js';
import { muteBody, planMute, planUnmute, unmuteBody } from './mutes.js';
import { planCancel, planConfirmOff, planMoveAfterJob } from './nodes.js';
import { type PlannedChange, planned, type RowContext } from './planned-change.js';
import { planGroupAdd, planGroupRemove, planGroupSet, planRuleAdd, planRuleRemove, planRuleSet } from './policies.js';
import { planRemove } from './removal.js';
import { planAdd, planPauseProbe, planRestart, planSet, planStop } from './resources.js';
import { planRollingReboot, rebootBody } from './rolling-reboot.js';
import { planRebootCancel, planRebootPause, planRebootResume } from './rolling-reboot-steering.js';
import { refuseUnmanagedGuests } from './unmanaged-guests.js';
import { planAcceptOlder, refuseUnconfirmedOlder } from './unstored.js';
import { planFinishUpgrade } from './upgrade.js';

/** `name` is the part of the path in braces, or empty if there is none. */
interface Row<Body> {
  /** Shown by `GET /v1`. */
  readonly description: string;
  /** The field of the answer that holds the full name of what was changed; null for the cluster itself. */
  readonly subject: NameKind | null;
  readonly body: BodySchema<Body>;
  /** Validates what the schema cannot, without knowing the cluster. @throws HF_ARGUMENT */
  readonly check?: (name: string, body: Body) => void;
  /** Runs after `check`. @throws HF_ARGUMENT */
  readonly normalize?: (body: Body) => Body;
  /** Checks the change against the cluster state, and returns its command. */
  readonly plan: (context: RowContext, name: string, body: Body) => PlannedChange | Promise<PlannedChange>;
}

/** Infers the body's type from the schema, and checks the row's functions against it. */
function row<Schema extends z.ZodObject>(
  definition: Row<z.output<Schema>> & { readonly body: Schema },
): Row<z.output<Schema>> {
  return definition;
}

const empty = z.strictObject({});
const resourceFields = ['agent', 'parameters', 'state', ...Object.keys(resourceSettings)].join(', ');

const rows = {
  '/v1/resources': row({
    description: `adds a resource: {sid, node, source, ${resourceFields}}`,
    subject: 'sid',
    body: resourceAdd,
    normalize: (body) => ({ ...body, sid: newSid(body.sid, body.agent ?? '') }),
    plan: (context, _name, body) => planAdd(context, body),
  }),
  '/v1/resources/{sid}': row({
    description: `changes its settings: {${resourceFields}, unset, force}`,
    subject: 'sid',
    body: resourceSet,
    check: (sid, { unset, force: _force, ...options }) =>
      refuseNoChange(sid, { ...options, ...options.parameters }, unset),
    normalize: (body) => ({ ...body, unset: [...new Set(body.unset)] }),
    plan: planSet,
  }),
  '/v1/resources/{sid}/remove': row({
    description: 'stops it and deletes its configuration: {purge}',
    subject: 'sid',
    body: z.strictObject({ purge: boolean.default(false) }),
    plan: (context, sid, { purge }) => planRemove(context, sid, purge),
  }),
  '/v1/resources/{sid}/enable': row({
    description: 'starts it',
    subject: 'sid',
    body: empty,
    plan: (context, sid) => planSet(context, sid, { state: 'started', unset: [] }),
  }),
  '/v1/resources/{sid}/disable': row({
    description: 'stops it, and clears the error state',
    subject: 'sid',
    body: empty,
    plan: (context, sid) => planSet(context, sid, { state: 'disabled', unset: [] }),
  }),
  '/v1/resources/{sid}/retry': row({
    description: 'retries it if it is in error, by disabling and re-enabling it',
    subject: 'sid',
    body: empty,
    plan: planRetry,
  }),
  '/v1/resources/{sid}/stop': row({
    description: 'stops it within {timeoutS} seconds; 0 forces it',
    subject: 'sid',
    body: z.strictObject({ timeoutS: z.exactOptional(integer(0, 86_400)) }),
    plan: (context, sid, { timeoutS = null }) => planStop(context, sid, timeoutS),
  }),
  '/v1/resources/{sid}/restart': row({
    description: 'stops it after its dependants, and starts them all again',
    subject: 'sid',
    body: empty,
    plan: planRestart,
  }),
  '/v1/resources/{sid}/pause-probe': row({
    description: 'pauses its health probe: {untilMs}',
    subject: 'sid',
    body: z.strictObject({ untilMs: instant }),
    plan: (context, sid, { untilMs }) => planPauseProbe(context, sid, untilMs),
  }),
  '/v1/resources/{sid}/resume-probe': row({
    description: 'resumes its health probe',
    subject: 'sid',
    body: empty,
    plan: (context, sid) => planPauseProbe(context, sid, null),
  }),
  '/v1/resources/{sid}/migrate': row({
    description: 'moves it to {node}, live if its type allows it',
    subject: 'sid',
    body: z.strictObject({ node }),
    plan: (context, sid, { node }) => planMoveAfterJob(context, sid, node, 'migrate'),
  }),
  '/v1/resources/{sid}/cancel': row({
    description: 'cancels its move, so that it stays where it is',
    subject: 'sid',
    body: empty,
    plan: planCancel,
  }),
  '/v1/resources/{sid}/relocate': row({
    description: 'stops it and starts it on {node}',
    subject: 'sid',
    body: z.strictObject({ node }),
    plan: (context, sid, { node }) => planMoveAfterJob(context, sid, node, 'relocate'),
  }),
  '/v1/resources/{sid}/accept-replica': row({
    description: 'uses its DRBD replica on {node} although that may be stale: {node, confirmed}',
    subject: 'sid',
    body: z.strictObject({ node, confirmed: boolean.default(false) }),
    check: (sid, { confirmed }) => refuseUnconfirmedLoss(sid, confirmed),
    plan: (context, sid, body) => planAcceptReplica(context, sid, body.node),
  }),
  '/v1/resources/{sid}/accept-data': row({
    description: 'uses what {node} has under the paths of its disks: {node, confirmed}',
    subject: 'sid',
    body: z.strictObject({ node, confirmed: boolean.default(false) }),
    check: (sid, { confirmed }) => refuseUnconfirmedData(sid, confirmed),
    plan: (context, sid, body) => planAcceptData(context, sid, body.node),
  }),
  '/v1/resources/{sid}/accept-older': row({
    description: 'lets other nodes start it without what the cluster could not store: {confirmed}',
    subject: 'sid',
    body: z.strictObject({ confirmed: boolean.default(false) }),
    check: (sid, { confirmed }) => refuseUnconfirmedOlder(sid, confirmed),
    plan: (context, sid) => planAcceptOlder(context, sid),
  }),
  '/v1/groups': row({
    description: 'adds a group: {name, nodes, restricted, nofailback, comment}',
    subject: 'group',
    body: groupAdd,
    plan: (_context, _name, body) => planGroupAdd(body),
  }),
  '/v1/groups/{group}': row({
    description: 'changes its settings: {nodes, restricted, nofailback, comment, unset}',
    subject: 'group',
    body: groupSet,
    check: (name, { unset, ...options }) => refuseNoChange(`group ${name}`, options, unset),
    plan: planGroupSet,
  }),
  '/v1/groups/{group}/remove': row({ description: 'removes it', subject: 'group', body: empty, plan: planGroupRemove }),
  '/v1/rules': row({
    description: 'adds a rule: {type, id, resources, nodes, strict, affinity, disabled, comment, force}',
    subject: 'rule',
    body: ruleAdd,
    plan: (context, _name, body) => planRuleAdd(context, body),
  }),
  '/v1/rules/{rule}': row({
    description: 'changes its settings: {type, resources, nodes, strict, affinity, disabled, comment, unset, force}',
    subject: 'rule',
    body: ruleSet,
    check: (id, { type: _type, force: _force, unset, ...options }) => refuseNoChange(`rule ${id}`, options, unset),
    plan: planRuleSet,
  }),
  '/v1/rules/{rule}/remove': row({ description: 'removes it', subject: 'rule', body: empty, plan: planRuleRemove }),
  '/v1/options': row({
    description: 'changes some of the cluster options',
    subject: null,
    body: z.strictObject(optionalShapeOf(clusterOptions)),
    check: (_name, changes) => refuseNoChange('the cluster options', changes, []),
    plan: (_context, _name, changes) => planned('', { type: 'options-set', changes }),
  }),
  '/v1/notifications': row({
    description: "sets the cluster's notification channels; null removes one: {command, webhook}",
    subject: null,
    body: z.strictObject({
      command: z.exactOptional(command.nullable()),
      webhook: z.exactOptional(webhook.nullable()),
    }),
    check: (_name, changes) => refuseNoChange('the notification channels', changes, []),
    plan: ({ state }, _name, changes) =>
      planned('', { type: 'channels-set', channels: { ...noChannels, ...state.channels, ...changes } }),
  }),
  '/v1/warnings/mute': row({
    description: 'mutes a warning for these subjects or all, until a time or for good: {code, subjects, untilMs}',
    subject: null,
    body: muteBody,
    plan: (context, _name, body) => planMute(context, body),
  }),
  '/v1/warnings/unmute': row({
    description: 'shows it again: {code, subjects}',
    subject: null,
    body: unmuteBody,
    plan: (context, _name, body) => planUnmute(context, body),
  }),
  '/v1/nodes/{node}/maintenance': row({
    description: 'starts or ends its maintenance: {enabled}',
    subject: 'node',
    body: z.strictObject({ enabled: boolean }),
    plan: (context, node, { enabled }) => planMaintenance(context, node, enabled),
  }),
  '/v1/nodes/{node}/confirm-off': row({
    description: 'confirms that it is powered off: {confirmed}',
    subject: 'node',
    body: z.strictObject({ confirmed: boolean.default(false) }),
    check: (node, { confirmed }) => refuseUnconfirmed(node, confirmed),
    plan: planConfirmOff,
  }),
  '/v1/fence-devices': row({
    description: 'adds a fence device: {node, level, agent, parameters}',
    subject: 'device',
    body: fenceAdd,
    plan: (context, _name, body) => planFenceAdd(context, body),
  }),
  '/v1/fence-devices/{device}': row({
    description: 'changes its settings: {level, parameters, unset}',
    subject: 'device',
    body: fenceSet,
    check: (id, { parameters, unset, ...options }) => refuseNoChange(id, { ...options, ...parameters }, unset),
    plan: planFenceSet,
  }),
  '/v1/fence-devices/{device}/remove': row({
    description: 'removes it',
    subject: 'device',
    body: empty,
    plan: planFenceRemove,
  }),
  '/v1/nodes/{node}/fence-validation': row({
    description: 'power-cycles an empty node to validate its fence devices: {level, endsMaintenance}',
    subject: 'node',
    body: z.strictObject({ level: z.exactOptional(level), endsMaintenance: z.exactOptional(boolean) }),
    plan: (context, node, { level, endsMaintenance }) => {
      refuseUnmanagedGuests(context, node);
      return planFenceValidate(context, node, level, endsMaintenance);
    },
  }),
  '/v1/disarm': row({
    description: 'suspends fencing and recovery: {mode: freeze or ignore}',
    subject: null,
    body: z.strictObject({ mode: word(['freeze', 'ignore']) }),
    plan: (_context, _name, { mode }) => planned('', { type: 'disarm', mode }),
  }),
  '/v1/arm': row({
    description: 'resumes fencing and recovery',
    subject: null,
    body: empty,
    plan: () => planned('', { type: 'arm' }),
  }),
  '/v1/cluster/shutdown': row({
    description: 'stops all resources in order: {powersOff, autoStart, deadlineS, nodeWaitS}',
    subject: null,
    body: z.strictObject({
      powersOff: boolean.default(false),
      autoStart: boolean.default(false),
      deadlineS: integer(0, longestShutdownWaitS).nullable().default(null),
      nodeWaitS: integer(0, longestShutdownWaitS).default(defaultNodeWaitS),
    }),
    plan: (context, _name, settings) => planClusterShutdown(context, settings),
  }),
  '/v1/cluster/start': row({
    description: 'starts the resources again after a shutdown of the cluster: {nodeWaitS}',
    subject: null,
    body: z.strictObject({ nodeWaitS: z.exactOptional(integer(0, longestShutdownWaitS)) }),
    plan: (context, _name, { nodeWaitS }) => planClusterStart(context, nodeWaitS),
  }),
  '/v1/cluster/reboot': row({
    description: 'reboots these nodes, or all, one after another: {nodes, ifNeeded, allowRestart, stopUnmanaged}',
    subject: null,
    body: rebootBody,
    plan: (context, _name, body) => planRollingReboot(context, body),
  }),
  '/v1/cluster/reboot/pause': row({
    description: 'pauses the rolling reboot',
    subject: null,
    body: empty,
    plan: planRebootPause,
  }),
  '/v1/cluster/reboot/resume': row({
    description: 'resumes it, perhaps without the current node: {skip}',
    subject: null,
    body: z.strictObject({ skip: boolean.default(false) }),
    plan: (context, _name, { skip }) => planRebootResume(context, skip),
  }),
  '/v1/cluster/reboot/cancel': row({ description: 'cancels it', subject: null, body: empty, plan: planRebootCancel }),
  '/v1/force-quorum': row({
    description: 'continues without these nodes, which are confirmed to be off: {off, emptyStore}',
    subject: null,
    body: z.strictObject({
      off: z.array(z.string().max(256)).max(1_024).readonly(),
      emptyStore: z.exactOptional(boolean),
    }),
    plan: ({ agent }, _name, { off, emptyStore }) =>
      planForcedQuorum(agent.node, clusterOf(agent), off, managerInputOf(agent).nowMs, emptyStore),
  }),
  '/v1/upgrade/finish': row({
    description: 'raises the cluster version: {force}',
    subject: null,
    body: z.strictObject({ force: boolean.default(false) }),
    plan: ({ agent }, _name, { force }) => planFinishUpgrade(clusterOf(agent), force),
  }),
};

export type ChangePath = keyof typeof rows;
type BodyOf<Path extends ChangePath> = (typeof rows)[Path] extends Row<infer Body> ? Body : never;

/** The mapped type lets the compiler match a row with the body for the same path. */
export const changeTable: { readonly [Path in ChangePath]: Row<BodyOf<Path>> } = rows;
export const changePaths = Object.keys(rows).filter((path): path is ChangePath => path in rows);

/** A validated request for a change. `name` replaces the braces in `path`, and is empty if there are none. */
export type Mutation<Paths extends ChangePath = ChangePath> = {
  [Path in Paths]: { readonly path: Path; readonly name: string; readonly body: BodyOf<Path> };
}[Paths];

/** @throws HF_ARGUMENT */
export function parseMutation<Path extends ChangePath>(path: Path, name: string, sent: unknown): Mutation<Path> {
  const { body: schema, check, normalize } = changeTable[path];
  const body = parseBody(schema, sent);
  check?.(name, body);
  return { path, name, body: normalize?.(body) ?? body };
}

/** Returns the name that a mutation refers to: the one in its path or, for an addition, in its body. */
export function targetOf({ name, body }: Mutation): string {
  if (name !== '') return name;
  if ('sid' in body) return body.sid;
  if ('name' in body) return body.name;
  if ('id' in body) return body.id;
  return 'node' in body ? body.node : '';
}

function refuseUnconfirmed(node: string, confirmed: boolean): void {
  if (confirmed) return;
  throw new HoldfastError(
    'HF_ARGUMENT',
    `if ${node} is still running, its resources will run twice and damage their data: check that it is powered off, then send "confirmed": true`,
  );
}

/** Refuses a request that sets and unsets the same setting, or that changes nothing. */
function refuseNoChange(what: string, settings: object, unset: readonly string[]): void {
  const given = Object.keys(settings);
  const both = unset.find((each) => given.includes(each) || given.includes(settingOf(each)));
  if (both !== undefined) throw new HoldfastError('HF_ARGUMENT', `"${both}" cannot be both set and unset`);
  if (given.length > 0 || unset.length > 0) return;
  throw new HoldfastError('HF_ARGUMENT', `no change to ${what} was requested: name a setting`);
}
