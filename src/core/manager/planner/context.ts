/** Describes the cluster's resources to placement. nodes.ts does the same for its nodes. */

import type { PlacedResource } from '../../placement/context.js';
import { PlacementContext } from '../../placement/context.js';
import type { ClusterState, ServiceRecord } from '../../state/cluster-state.js';
import type { Findings } from '../../state/dependencies.js';
import { lostRequirement } from '../../state/dependencies.js';
import type { ServiceLoad } from '../../state/load.js';
import { bytesPerMiB } from '../../state/load.js';
import { mayRun, seeksNode } from '../../state/service-states.js';
import type { ManagerInput } from '../input.js';
import { isRestarting, movesLive, spreadsStarts, wasEvacuated } from '../input.js';
import { asksForReset } from '../unstoppable.js';
import { backOffLeftMs, failedTargetsOf } from './back-off.js';
import { placementNodes } from './nodes.js';

/**
 * @param mayReset a node that cannot stop a resource is about to be reset, which requires all nodes to be present.
 * Otherwise it still takes what can run nowhere else.
 */
export function placementOf(
  input: ManagerInput,
  services: readonly ServiceRecord[],
  stuck: readonly ServiceRecord[] = services.filter(asksForReset),
  mayReset = input.electorate.nodes.every(({ nodeId }) => input.members.has(nodeId)),
): PlacementContext {
  const lost: Findings = new Map();
  const placedResource = (resource: ServiceRecord): PlacedResource =>
    placed(resource, input, input.serviceLoads.get(resource.sid));
  return new PlacementContext({
    rules: input.rules,
    nodes: placementNodes(input, services, stuck, mayReset),
    resources: {
      get: (sid) => {
        const resource = input.state.services[sid];
        return resource !== undefined && isPlaced(input.state, resource, lost) ? placedResource(resource) : undefined;
      },
      forEach: (visit) => {
        for (const resource of services) if (isPlaced(input.state, resource, lost)) visit(placedResource(resource));
      },
    },
    scheduling: input.state.options.scheduler,
  });
}

/** True if the resource has a node or will need one. One that cannot run must not claim memory for its set. */
function isPlaced(state: ClusterState, resource: ServiceRecord, lost: Findings): boolean {
  if (resource.state === 'stopped') return isRestarting(state, resource, lost);
  return seeksNode(resource.state) ? lostRequirement(state, resource, lost) === null : resource.state !== 'ignored';
}

function placed(resource: ServiceRecord, input: ManagerInput, measured: ServiceLoad | undefined): PlacedResource {
  const { sid, nodeId, state, running, cpus, memoryMiB } = resource;
  const stated = cpus > 0 || memoryMiB > 0;
  const load: ServiceLoad | null =
    measured === undefined && !stated
      ? null
      : {
          maxCpus: cpus > 0 ? cpus : (measured?.maxCpus ?? 0),
          maxMemoryBytes: memoryMiB > 0 ? memoryMiB * bytesPerMiB : (measured?.maxMemoryBytes ?? 0),
          cpus: measured?.cpus ?? 0,
          memoryBytes: measured?.memoryBytes ?? 0,
        };
  const occupies = mayRun(state);
  // A resource that is moving or stopping has been running.
  const hasRun = occupies && state !== 'started';
  // Its node was lost during a live migration.
  const mayHaveArrived = state === 'fence' && resource.targetBootId !== null;
  const measuredSince = input.loads.get(nodeId ?? 0)?.sinceIndex ?? 0;
  return {
    sid,
    nodeId,
    occupies,
    isActive: state === 'started' || state === 'migrate' || state === 'relocate',
    isStopping: state === 'request_stop',
    expectedNodeId: state === 'request_start' ? expectedNode(resource, input) : null,
    targetNodeId: state === 'migrate' || state === 'relocate' || mayHaveArrived ? resource.targetId : null,
    running: running || hasRun,
    measured: hasRun || (running && measuredSince >= resource.uid),
    originNodeId: resource.maintenanceNodeId,
    load,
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
