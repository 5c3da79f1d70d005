/** Asks the hosts about the new addresses, parameters and probes of a change (agent/prechecks.ts). */

import { precheckHere } from '../../agent/prechecks.js';
import { isInService, shouldRun } from '../../core/explain/outages.js';
import { typeOf } from '../../core/names.js';
import type { PrecheckedResource, Sighting } from '../../core/protocol/messages.js';
import type { ClusterState, ServiceRecord } from '../../core/state/cluster-state.js';
import { asConfigured, isSameIdentity } from '../../core/state/pending-change.js';
import { guestAgentProbe } from '../../core/state/settings.js';
import { hostLimits } from '../../wire/codec.js';
import type { ChangeContext } from '../changes/planned-change.js';

export interface HostAnswer extends Required<Pick<Sighting, 'effect'>> {
  readonly sid: string;
  readonly nodeId: number;
  readonly problem: string;
}

/** So that a host runs no more programs at once than its LRM might. */
const perQuestion = 16;

/** Returns what the hosts should try for a resource that the change adds or sets; null if nothing. */
export function precheckOf(
  { drivers, state }: ChangeContext,
  { services }: ClusterState,
  sid: string,
): PrecheckedResource | null {
  const [before, changed] = [state.services[sid], services[sid]];
  if (changed === undefined) return null;
  const after = asConfigured(changed);
  const addressOf = (resource?: ServiceRecord) => resource && drivers.get(typeOf(sid))?.addressOf?.(resource);
  const address = addressOf(after);
  // A resource that is renamed takes over an address that is known to float.
  const isFloating = (): boolean =>
    Object.values(state.services).some(
      (each) => each.running && Object.values(each.parameters).includes(address ?? '') && addressOf(each) === address,
    );
  const hasNewAddress = Boolean(address) && address !== addressOf(before) && !isFloating();
  const { agent, parameters, requires, probe, probeTimeoutS, nodeId } = after;
  const resource = { sid, agent, parameters, definition: '', requires, after: after.after, nodeId, hasNewAddress };
  const restarts = before !== undefined && isInService(before) && shouldRun(changed) && !isSameIdentity(before, after);
  if (restarts) return { ...resource, replaced: { agent: before.agent, parameters: before.parameters } };
  if (hasNewAddress) return resource;
  if (!before?.running || changed.requested !== 'started' || probe === '' || probe === before.probe) return null;
  // The guest agent is found through the definition.
  return { ...resource, definition: probe === guestAgentProbe ? after.definition : '', probe, probeTimeoutS };
}

/** Returns what a node should try before a resource is stopped in order to start there. A VM's checks are in its reports. */
export function arrivalOf({ services }: ClusterState, sid: string, targetId: number): PrecheckedResource | [] {
  const resource = services[sid];
  if (resource?.definition !== '') return [];
  const { agent, parameters, definition, requires, after, nodeId } = resource;
  return { sid, agent, parameters, definition, requires, after, nodeId, targetId, hasNewAddress: false };
}

/** @param members the nodes whose probes the manager waits for. One that does not reply counts as `unprobed`. */
export async function askHostsAbout(
  context: ChangeContext,
  resources: readonly PrecheckedResource[],
  members: readonly number[],
): Promise<HostAnswer[]> {
  const answers: HostAnswer[] = [];
  for (const slice of slicesOf(resources, perQuestion)) {
    for (const [nodeId, sightings] of await repliesTo(context, slice)) {
      for (const { sid, replaced, targetId } of slice) {
        const found = sightings?.find(({ about }) => about === sid);
        const isAwaited =
          sightings === null && members.includes(nodeId) && (replaced !== undefined || targetId === nodeId);
        if (isAwaited) answers.push({ sid, nodeId, effect: 'unprobed', problem: 'no reply' });
        else if (found?.effect) answers.push({ sid, nodeId, effect: found.effect, problem: found.problem ?? '' });
      }
    }
  }
  const slow = new Set(answers.flatMap(({ sid, effect }) => (effect === 'slow' ? sid : [])));
  return answers.filter(({ sid, effect }) => effect !== 'slow' && !(effect === 'unprobed' && slow.has(sid)));
}

/** Divides resources among questions, each with no more than `most` and within the limit of a report. */
export function slicesOf<Resource>(resources: readonly Resource[], most: number): Resource[][] {
  const slices: Resource[][] = [];
  let characters = 0;
  for (const resource of resources) {
    const [last, size] = [slices.at(-1), JSON.stringify(resource).length];
    const fits = last !== undefined && last.length < most && characters + size <= hostLimits.forwardedCharacters;
    characters = size + (fits ? characters : 0);
    if (fits) last.push(resource);
    else slices.push([resource]);
  }
  return slices;
}

async function repliesTo(
  { state, hosts, drivers, selfId, isWitness }: ChangeContext,
  resources: readonly PrecheckedResource[],
): Promise<(readonly [nodeId: number, sightings: readonly Sighting[] | null])[]> {
  const replies = await hosts.askHosts({ kind: 'precheck', resources });
  const self = { selfId, isWitness: isWitness(selfId ?? 0) };
  if (replies.length === 0) return [[selfId ?? 0, await precheckHere(drivers, resources, self).catch(() => null)]];
  return replies.flatMap(({ node, sightings }) => {
    const nodeId = Object.values(state.nodes).find(({ name }) => name === node)?.nodeId;
    // Nothing waits for the probes of a witness.
    return nodeId === undefined ? [] : [[nodeId, sightings ?? (isWitness(nodeId) ? [] : null)] as const];
  });
}
