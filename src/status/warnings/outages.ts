/** The warnings about what is down. The status has lines of its own for these, so only the health check lists them. */

import type { ClusterPart } from '../../core/node/local-node.js';
import { problem } from '../../core/problem.js';
import type { ClusterState, ServiceRecord } from '../../core/state/cluster-state.js';
import type { ReportInput } from '../input.js';
import { resourcesIn } from '../listing.js';
import { resourceFaults } from '../resource-faults.js';
import type { Found } from './found.js';

const passingStates: readonly string[] = ['started', 'request_start', 'request_stop', 'relocate'];

function isPassing({ nodes }: ClusterState, { state, nodeId, failedStarts }: ServiceRecord): boolean {
  return passingStates.includes(state) && nodes[nodeId ?? 0]?.state === 'online' && failedStarts === 0;
}

/** @param passing those that are being started or moved, in place of the others */
export function downWarnings({ node, nowMs }: ReportInput, passing: boolean): Found[] {
  const { committed } = node.log;
  // One that could not be stopped is in error, too.
  const failed = resourcesIn(committed)
    .filter(({ state }) => state === 'error')
    .map(({ sid }) => sid);
  return [...new Set([...(resourceFaults(node, nowMs).down ?? []), ...failed])].flatMap((sid) => {
    const service = committed.services[sid];
    if (service === undefined || isPassing(committed, service) !== passing) return [];
    const down = service.state === 'error' ? 'is in error' : `should be running, but is not (${service.state})`;
    const cause = `${sid} ${passing ? 'is not running yet' : down}`;
    return { ...problem(cause, `run 'holdfast explain ${sid}'`), subjects: [sid] };
  });
}

/** A node in maintenance may be off on purpose. */
export function absenceWarnings({ electorate }: ClusterPart, { node }: ReportInput): Found[] {
  const { nodes, shutdown } = node.log.committed;
  return (shutdown === undefined ? electorate.nodes : []).flatMap(({ nodeId, name }) => {
    if (nodes[nodeId]?.state === 'online' || nodes[nodeId]?.maintenance) return [];
    return {
      ...problem(`${name} is not online`, 'power it on, or check its network, corosync and agent'),
      subjects: [name],
    };
  });
}

export function incidentWarnings({ incidents }: ReportInput): Found[] {
  return (incidents?.unseen(1) ?? []).map(({ title }) =>
    problem(`an incident is not acknowledged (${title})`, "read 'holdfast incidents', then run it with --ack"),
  );
}
