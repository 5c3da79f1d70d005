/** Describes the cluster's resources to placement. nodes.ts does the same for its nodes. */

import { assert } from '../../errors.js';
import { type PlacedResource, PlacementContext } from '../../placement/context.js';
import { Tally } from '../../placement/tallies.js';
import { isSuspect, nodesOf, rivalriesOf } from '../../state/claims.js';
import type { ClusterState, ServiceRecord } from '../../state/cluster-state.js';
import { type Findings, lostRequirement } from '../../state/dependencies.js';
import { bytesPerMiB, type ServiceLoad } from '../../state/load.js';
import { mayRun, seeksNode } from '../../state/service-states.js';
import { isNew } from '../../state/workloads.js';
import {
  isMeasured,
  isRestarting,
  type ManagerInput,
  movesLive,
  pendingOf,
  spreadsStarts,
  wasEvacuated,
} from '../input.js';
import { limitsMemory } from '../memory/limit.js';
import { isAtRest } from '../resource-index.js';
import { backOffLeftMs, failedTargetsOf } from './back-off.js';
import { placementNodes } from './nodes.js';

/**
 * @param mayReset a node that cannot stop a resource is about to be reset, which requires all nodes to be present.
 * Otherwise it still takes what can run nowhere else.
 */
export function placementOf(
  input: ManagerInput,
  pending: readonly ServiceRecord[] = pendingOf(input),
  mayReset = input.electorate.nodes.every(({ nodeId }) => input.members.has(nodeId)),
): PlacementContext {
  const { state, index, rules } = input;
  const lost: Findings = new Map();
  const get = (sid: string): PlacedResource | undefined => {
    const resource = state.services[sid];
    return resource !== undefined && isPlaced(state, resource, lost) ? placed(resource, input) : undefined;
  };
  const placement = new PlacementContext({
    rules,
    nodes: placementNodes(input, pending, mayReset),
    resources: { get, keys: () => index.order },
    counted: { tallies: talliesOf(input), others: pending.map(({ sid }) => sid) },
    scheduling: state.options.scheduler,
  });
  for (const { sid, state: now } of limitsMemory(state) ? pending : [])
    if (now === 'request_start' && neverFits(sid, placement)) placement.expectNowhere(sid);
  return placement;
}

/** True if the resource's set is larger than the node where it is expected. It would keep others off that node for ever. */
function neverFits(sid: string, placement: PlacementContext): boolean {
  const nodeBytes = placement.node(placement.resource(sid)?.expectedNodeId ?? null)?.load?.memoryBytes;
  return Boolean(nodeBytes) && placement.memoryOfSetBytes(sid) > (nodeBytes ?? 0);
}

/** Counts again the resources at rest whose record has changed, or whose node has sent a new report. */
function talliesOf(input: ManagerInput): ReadonlyMap<number, Tally> {
  const { index, state, loads } = input;
  const { tallies, untallied } = index;
  for (const nodeId of [...loads.keys(), ...index.resting.keys()])
    if (!tallies.has(nodeId)) tallies.set(nodeId, new Tally());
  for (const [nodeId, tally] of tallies) {
    const [before, report] = [tally.report, loads.get(nodeId)];
    if (report?.services === before?.services) continue;
    tally.report = report;
    // What a report has covered, a later one covers too.
    const advance = (report?.sinceIndex ?? 0) - (before?.sinceIndex ?? 0);
    if (advance !== 0)
      for (const each of tally.resources.values()) if (advance < 0 || !each.measured) untallied.add(each.sid);
    for (const { sid } of [...(before?.services ?? []), ...(report?.services ?? [])]) untallied.add(sid);
  }
  for (const sid of untallied) {
    const resource = state.services[sid];
    if (resource?.state !== 'started' || !isAtRest(resource)) continue;
    const tally = tallies.get(resource.nodeId ?? 0);
    assert(tally !== undefined, `${sid} runs on a node that has no tally`);
    tally.set(sid, { sid, load: loadOf(resource, input), measured: isMeasured(resource, input) });
  }
  untallied.clear();
  return tallies;
}

/** True if the resource has a node or will need one. One that cannot run must not claim memory for its set. */
function isPlaced(state: ClusterState, resource: ServiceRecord, lost: Findings): boolean {
  if (resource.state === 'stopped') return isRestarting(state, resource, lost);
  return seeksNode(resource.state) ? lostRequirement(state, resource, lost) === null : resource.state !== 'ignored';
}

function loadOf({ sid, cpus, memoryMiB }: ServiceRecord, { serviceLoads }: ManagerInput): ServiceLoad | null {
  const measured = serviceLoads.get(sid);
  if (cpus === 0 && memoryMiB === 0) return measured ?? null;
  return {
    maxCpus: cpus > 0 ? cpus : (measured?.maxCpus ?? 0),
    maxMemoryBytes: memoryMiB > 0 ? memoryMiB * bytesPerMiB : (measured?.maxMemoryBytes ?? 0),
    cpus: measured?.cpus ?? 0,
    memoryBytes: measured?.memoryBytes ?? 0,
  };
}

function placed(resource: ServiceRecord, input: ManagerInput): PlacedResource {
  const { sid, nodeId, state, running } = resource;
  const occupies = mayRun(state);
  // A resource that is moving or stopping has been running.
  const hasRun = occupies && state !== 'started';
  // Its node was lost during a live migration.
  const mayHaveArrived = state === 'fence' && resource.targetBootId !== null;
  return {
    sid,
    nodeId,
    unusedNode: occupies ? undefined : unusedNodeOf(resource, input),
    occupies,
    isActive: state === 'started' || state === 'migrate' || state === 'relocate',
    isStopping: state === 'request_stop',
    isPlainStart: state === 'request_start' && resource.isInterrupted !== true,
    expectedNodeId: state === 'request_start' ? expectedNode(resource, input) : null,
    targetNodeId: state === 'migrate' || state === 'relocate' || mayHaveArrived ? resource.targetId : null,
    running: running || hasRun,
    measured: hasRun || isMeasured(resource, input),
    originNodeId: resource.maintenanceNodeId,
    load: loadOf(resource, input),
    failedNodeIds: resource.failedNodeIds,
    failedTargetIds: failedTargetsOf(input, sid),
    rivalries: isSuspect(input.state, resource)
      ? (placement) => rivalriesIn(placement, resource, input.state)
      : undefined,
    balanced: input.state.options.autoRebalance && mayBeBalanced(resource, input),
  };
}

/** The starts and moves of this round count too, although the log does not have them yet. */
function rivalriesIn(placement: PlacementContext, resource: ServiceRecord, state: ClusterState) {
  return rivalriesOf(state, resource, (rival) => {
    const planned = placement.resource(rival.sid);
    if (!planned?.occupies) return nodesOf(state, rival);
    return [planned.nodeId, planned.targetNodeId].filter((nodeId) => nodeId !== null);
  });
}

function unusedNodeOf(resource: ServiceRecord, { state }: ManagerInput): PlacedResource['unusedNode'] {
  const { nodeId, lastRun, uid, addedIndex } = resource;
  // An older log has no `lastRun`.
  if (lastRun !== undefined) return lastRun.nodeId === nodeId ? undefined : 'assigned';
  if (!isNew(state, resource)) return undefined;
  return resource.state === 'request_start' && uid === addedIndex ? 'requested' : 'assigned';
}

function mayBeBalanced(resource: ServiceRecord, input: ManagerInput): boolean {
  if (resource.state !== 'started' || !resource.running || !resource.autoRebalance) return false;
  const isSettled = !wasEvacuated(resource) && backOffLeftMs(resource, input) === 0;
  return isSettled && movesLive(resource, input.members.get(resource.nodeId ?? 0));
}

/**
 * Returns the node on which a waiting resource will most likely start: its previous one, or the only one that its rules
 * allow. It counts there already, so that resources that start before it do not take its place. Returns null if there
 * are several.
 */
function expectedNode({ sid, nodeId }: ServiceRecord, { rules, state, members }: ManagerInput): number | null {
  if (nodeId === null || spreadsStarts(state)) return null;
  const allowed = rules.sets.get(sid)?.choice?.classes.flat();
  if (allowed === undefined || allowed.includes(state.nodes[nodeId]?.name ?? '')) return nodeId;
  const present = [...members.keys()].filter((each) => allowed.includes(state.nodes[each]?.name ?? ''));
  return present.length === 1 ? (present[0] ?? null) : null;
}
