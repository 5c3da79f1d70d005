/** Checks requested changes to resources, as far as this node can, and turns them into commands. */

import { HoldfastError } from '../../core/errors.js';
import { typeOf } from '../../core/names.js';
import { beingRemoved, refuseAddition } from '../../core/state/apply/resources.js';
import { configuredState, type ServiceRecord } from '../../core/state/cluster-state.js';
import { asConfigured } from '../../core/state/pending-change.js';
import type { RequestedState, ResourceSettings } from '../../core/state/settings.js';
import { agentNamed, defaultsFor, driverOf } from '../drivers.js';
import { fixFindings, fixFlaw } from '../fixes.js';
import { serviceNamed } from '../known-names.js';
import { knownNode } from '../known-nodes.js';
import { withClaims } from '../review/claims.js';
import { review } from '../review/review.js';
import type { ResourceAdd, ResourceOptions, ResourceSet } from './bodies.js';
import { refuseOtherData, withDiskLocations } from './data.js';
import { type ChangeContext, fulfilled, type PlannedChange, planned } from './planned-change.js';
import { movedFor, stackedRequires } from './stacks.js';
import { withTpm } from './tpm.js';
import { isSame } from './unchanged.js';
import { resolveUnset } from './unset.js';

export async function planAdd(
  context: ChangeContext,
  { sid, node, source, fix, ...options }: ResourceAdd,
): Promise<PlannedChange> {
  const { agent: typed = '', parameters = {}, state: requested = 'started', ...rest } = options;
  refuseAgentless(sid, typed);
  if (source !== undefined && knownNode(context.state, source).nodeId !== context.selfId)
    throw new HoldfastError(
      'HF_ARGUMENT',
      `${sid} is on ${source}, so it cannot be part of a list of changes: add it alone`,
    );
  if ([...(options.requires ?? []), ...(options.after ?? [])].includes(sid)) {
    throw new HoldfastError(
      'HF_ARGUMENT',
      `${sid} cannot depend on itself: name other resources in 'requires' and 'after'`,
    );
  }
  const place = knownPlace(context, sid, node);
  const driver = driverOf(context, sid);
  const agent = await agentNamed(driver, typed);
  const given = { ...rest, ...dependenciesOf(context, options) };
  const known = context.state.services[sid];
  if (known !== undefined && hasSettings(known, { ...given, agent, parameters, ...(options.state && { requested }) }))
    return fulfilled(sid, { type: 'resource-set', sid, changes: {}, unset: [] });
  const { definition = '', ...found } = (await driver.vms?.find(sid)) ?? {};
  const resource = { sid, agent, parameters, definition };
  await driver.validate(resource);
  // Until its replicas are recorded, the manager does not know which nodes have one.
  const replicaId = context.agent?.drbd?.uses(resource) ? context.selfId : null;
  const nodeId = place ?? replicaId ?? firstOwner(context, { definition, requested });
  const settings = {
    ...defaultsFor(driver),
    ...found,
    ...given,
    ...stackedRequires(context.state, sid, given),
  };
  const command = { type: 'resource-add', sid, nodeId, agent, parameters, definition, requested, ...settings } as const;
  const refusal = refuseAddition(context.state, command);
  // Nothing is fixed for a resource that is refused anyway.
  if (refusal?.ok === false) throw new HoldfastError(refusal.code, refusal.message);
  const wish = { fix: fix === true, isReal: context.isReal };
  const verdict = await review(context, command, { fixes: wish.fix });
  // A guest that already runs on another node shows that its data is there.
  const runsElsewhere = (verdict.found?.get(sid) ?? context.selfId) !== context.selfId;
  const isOwnGuest = (definition !== '' || driver.listGuests !== undefined) && !runsElsewhere;
  if (isOwnGuest) await refuseOtherData(context, command);
  const fixes = await fixFindings(verdict.fixes, wish);
  if (wish.isReal && fixes.length > 0) await context.checks.of(command);
  const { warnings, ...kept } = await fixFlaw(driver, resource, wish);
  const tpm = await withTpm(context, driver, { ...command, ...kept });
  const { added, unshared } = await withDiskLocations(context, tpm.added, isOwnGuest);
  const isAlone = context.state.electorate?.nodes.length === 1;
  const alone = isAlone ? [`${sid} cannot fail over, because there is no other node: see 'holdfast status'`] : [];
  const all = [...alone, ...fixes, ...unshared, ...warnings, ...tpm.warnings, ...verdict.warnings];
  return { ...planned(sid, withClaims(context.state, added, verdict.claims), all), found: verdict.found };
}

/** The settings that an addition leaves out do not count, because a script may set them afterwards. */
function hasSettings(known: ServiceRecord, wanted: Partial<ResourceSettings>): boolean {
  const configured = { ...asConfigured(known), requested: configuredState(known) };
  const parameters = { ...configured.parameters, ...wanted.parameters };
  return !known.removing && isSame({ ...configured, ...wanted, parameters }, configured);
}

function refuseAgentless(sid: string, agent: string): void {
  if (agent !== '' || typeOf(sid) !== 'ocf') return;
  const text = `${sid} needs a resource agent: name one, for example with --agent ocf:heartbeat:IPaddr2`;
  throw new HoldfastError('HF_ARGUMENT', text);
}

/** Returns the id of the node that a new resource is added for; null if none is named. */
export function knownPlace(context: ChangeContext, sid: string, node: string | undefined): number | null {
  const place = node === undefined ? null : knownNode(context.state, node);
  if (context.isWitness(context.selfId ?? 0))
    throw new HoldfastError('HF_CONFLICT', `this node is a witness, and cannot check ${sid}: add it on another node`);
  if (place !== null && context.isWitness(place.nodeId))
    throw new HoldfastError('HF_CONFLICT', `${place.name} is a witness, and runs no resources: choose another node`);
  return place?.nodeId ?? null;
}

/** A definition needs an owner. A resource that should run gets one when it is placed. */
export function firstOwner(
  { selfId }: ChangeContext,
  { definition, requested }: Pick<ResourceSettings, 'definition' | 'requested'>,
): number | null {
  return definition !== '' && requested !== 'started' ? selfId : null;
}

export async function planSet(
  context: ChangeContext,
  name: string,
  { unset, force = false, ...options }: ResourceSet,
): Promise<PlannedChange> {
  const known = asConfigured(serviceNamed(context.state, name));
  const { sid } = known;
  refuseChange(context, known, options.state);
  const agent = options.agent && (await agentNamed(driverOf(context, sid), options.agent));
  const merged = { ...known.parameters, ...options.parameters };
  const defaults = defaultsFor(context.drivers.get(typeOf(sid)));
  const { parameters: parametersToUnset, settings: reset } = resolveUnset(sid, unset, merged, defaults);
  const kept = Object.entries(merged).filter(([name]) => !parametersToUnset.includes(name));
  if (options.agent !== undefined || options.parameters !== undefined || parametersToUnset.length > 0) {
    await driverOf(context, sid).validate({
      sid,
      agent: agent ?? known.agent,
      parameters: Object.fromEntries(kept),
      definition: known.definition,
    });
  }
  const { state, agent: _typed, ...rest } = options;
  const requested = state === undefined ? {} : { requested: state };
  const named = agent === undefined ? {} : { agent };
  const given = { ...reset, ...rest, ...named, ...requested, ...dependenciesOf(context, options) };
  const changes = { ...given, ...stackedRequires(context.state, sid, given) };
  return { ...planned(sid, { type: 'resource-set', sid, changes, unset: parametersToUnset }), isForced: force };
}

export function refuseChange(
  context: ChangeContext,
  known: ServiceRecord,
  requested: RequestedState | undefined,
): void {
  const { sid } = known;
  if (known.removing) throw new HoldfastError('HF_CONFLICT', beingRemoved(sid, ', then add it again'));
  if (known.state === 'error' && requested === 'started') {
    throw new HoldfastError('HF_CONFLICT', `${sid} is in error (${known.reason}): ${remedyFor(context, known)}`);
  }
}

function remedyFor({ state }: ChangeContext, { sid, nodeId, stopFailed }: ServiceRecord): string {
  if (!stopFailed) return `fix the cause, then run 'holdfast retry ${sid}'`;
  const node = state.nodes[nodeId ?? 0]?.name;
  return `find out why ${node} cannot stop it, or reboot ${node}, then run 'holdfast retry ${sid}'`;
}

/** @param timeoutS 0 forces the stop at once; null leaves the limit to the resource agent */
export function planStop(context: ChangeContext, name: string, timeoutS: number | null): PlannedChange {
  const { sid, state, reason } = serviceNamed(context.state, name);
  if (state === 'error') {
    throw new HoldfastError(
      'HF_CONFLICT',
      `${sid} is in error (${reason}): run 'holdfast disable ${sid}', which stops it and clears the error`,
    );
  }
  return planned(sid, { type: 'resource-stop', sid, timeoutS });
}

export function planPauseProbe({ state }: ChangeContext, name: string, untilMs: number | null): PlannedChange {
  const { sid } = serviceNamed(state, name);
  return planned(sid, { type: 'resource-pause-probe', sid, untilMs });
}

export function planRestart({ state }: ChangeContext, name: string): PlannedChange {
  const { sid } = serviceNamed(state, movedFor(state, name));
  return planned(sid, { type: 'resource-restart', sid });
}

/** Returns the dependencies by their full names. */
function dependenciesOf(
  { state }: ChangeContext,
  { requires, after }: ResourceOptions,
): Pick<ResourceOptions, 'requires' | 'after'> {
  const named = (name: string): string => {
    const { sid, removing } = serviceNamed(state, name);
    if (!removing) return sid;
    throw new HoldfastError(
      'HF_CONFLICT',
      `${sid} is being removed, so nothing can depend on it: name another resource`,
    );
  };
  const full = (sids: readonly string[]): string[] => [...new Set(sids.map(named))];
  return {
    ...(requires === undefined ? {} : { requires: full(requires) }),
    ...(after === undefined ? {} : { after: full(after) }),
  };
}
