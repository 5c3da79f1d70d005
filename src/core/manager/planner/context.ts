/** Describes the cluster's resources to placement. nodes.ts does the same for its nodes. */

import type { PlacedResource } from '../../placement/context.js';
import { PlacementContext } from '../../placement/context.js';
import type { Tally } from '../../placement/tallies.js';
import type { ClusterState, ServiceRecord } from '../../state/cluster-state.js';
import type { Findings } from '../../state/dependencies.js';
import { lostRequirement } from '../../state/dependencies.js';
import type { ServiceLoad } from '../../state/load.js';
import { bytesPerMiB } from '../../state/load.js';
import { mayRun, seeksNode } from '../../state/service-states.js';
import type { ManagerInput } from '../input.js';
import { isRestarting, movesLive, pendingOf, servicesOf, spreadsStarts, wasEvacuated } from '../input.js';
import { isAtRest } from '../resource-index.js';
import { asksForReset } from '../unstoppable.js';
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
  const { state } = input;
  const lost: Findings = new Map();
  const isIncluded = (resource: ServiceRecord): boolean => isPlaced(state, resource, lost);
  const others = pending.filter(isIncluded).map((resource) => placed(resource, input));
  return new PlacementContext({
    rules: input.rules,
    nodes: placementNodes(input, pending.filter(asksForReset), mayReset),
    resources: {
      get: (sid) => {
        const resource = state.services[sid];
        return resource !== undefined && isIncluded(resource) ? placed(resource, input) : undefined;
      },
      forEach: (visit) => {
        for (const resource of servicesOf(input)) if (isIncluded(resource)) visit(placed(resource, input));
      },
      counted: { tallies: talliesOf(input), others },
    },
    scheduling: state.options.scheduler,
  });
}

/** Counts again the resources at rest whose record has changed, or whose node has sent a new report. */
export function talliesOf(input: ManagerInput): ReadonlyMap<number, Tally> {
  const { index, state, loads } = input;
  const { tallies, untallied } = index;
  for (const nodeId of new Set([...loads.keys(), ...tallies.sources.keys()])) {
    const [before, report] = [tallies.sources.get(nodeId), loads.get(nodeId)];
    if (report?.services === before?.services) continue;
    tallies.sources.set(nodeId, report);
    // What a report has covered, a later one covers too.
    const isLater = (report?.sinceIndex ?? 0) >= (before?.sinceIndex ?? 0);
    for (const { sid, measured } of tallies.byNode.get(nodeId)?.resources.values() ?? [])
      if (!measured || !isLater) untallied.add(sid);
    for (const { sid } of [...(before?.services ?? []), ...(report?.services ?? [])]) untallied.add(sid);
  }
  for (const sid of untallied) {
    const resource = state.services[sid];
    const nodeId = resource?.state === 'started' && isAtRest(resource) ? resource.nodeId : null;
    const isCounted = resource !== undefined && nodeId !== null;
    tallies.set(
      sid,
      isCounted ? { sid, nodeId, load: loadOf(resource, input), measured: isMeasured(resource, input) } : null,
    );
  }
  untallied.clear();
  return tallies.byNode;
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

function isMeasured({ running, nodeId, uid }: ServiceRecord, { loads }: ManagerInput): boolean {
  return running && (loads.get(nodeId ?? 0)?.sinceIndex ?? 0) >= uid;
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
    occupies,
    isActive: state === 'started' || state === 'migrate' || state === 'relocate',
    isStopping: state === 'request_stop',
    expectedNodeId: state === 'request_start' ? expectedNode(resource, input) : null,
    targetNodeId: state === 'migrate' || state === 'relocate' || mayHaveArrived ? resource.targetId : null,
    running: running || hasRun,
    measured: hasRun || isMeasured(resource, input),
    originNodeId: resource.maintenanceNodeId,
    load: loadOf(resource, input),
    failedNodeIds: resource.failedNodeIds,
    failedTargetIds: failedTargetsOf(input, sid),
    balanced: input.state.options.autoRebalance && mayBeBalanced(resource, input),
  };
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
