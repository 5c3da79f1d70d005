/**
 * Reports which VM storage and networks a node has lost, and which resources are affected. The core compares the nodes.
 */

import { loadsOf } from '../core/log/membership.js';
import {
  faultsToReport,
  type HealthFault,
  healthFaults,
  oldFaults,
  readOnlyError,
  wordsForLack,
} from '../core/manager/health/faults.js';
import type { ClusterPart } from '../core/node/local-node.js';
import { type Problem, problem, withoutRemedy } from '../core/problem.js';
import type { HealthReport, NodeReport, Obstacle } from '../core/protocol/messages.js';
import type { ClusterState } from '../core/state/cluster-state.js';
import { nodeName } from '../core/state/electorate.js';
import { durationText, list } from '../core/text.js';
import { parseNetworkName } from '../ports/guest-networks.js';
import type { HealthFaultStatus, TimingLine } from './report.js';
import type { Found } from './warnings/found.js';

type Known = Pick<ClusterPart, 'electorate' | 'peers'>;

/** Returns the faults that have lasted, by name. */
export function lostSupplies(
  { services }: ClusterState,
  { electorate, peers }: Known,
  nowMs: number,
): HealthFaultStatus[] {
  return faultsToReport(loadsOf(peers, nowMs)).map((fault) => {
    const { kind, name, nodeId, better, sids } = fault;
    return {
      kind: kind === 'storage' || kind === 'subnet' ? kind : 'bridge',
      name,
      node: nodeName(electorate, nodeId),
      isElsewhere: better.length > 0,
      sids: sids.filter((sid) => services[sid]?.nodeId === nodeId && services[sid]?.bootId !== null),
      ...problemOf(fault, (id) => nodeName(electorate, id)),
    };
  });
}

function problemOf(fault: HealthFault, nameOf: (nodeId: number) => string): Problem {
  const { kind, name, lastsS, error, isShared } = fault;
  const node = nameOf(fault.nodeId);
  const better = list(fault.better.map(nameOf));
  const time = lastsS === null ? '' : ` (for ${durationText(lastsS * 1_000)}${error === null ? '' : `, ${error}`})`;
  const { device, vlan } = parseNetworkName(name);
  const network = vlan === null ? `the bridge ${name}` : `VLAN ${vlan} of the bridge ${device}`;
  switch (kind) {
    case 'storage':
      if (error === readOnlyError)
        return problem(
          `${node} cannot write to ${name}${time}, which is read-only there`,
          'check the kernel log, then remount it',
        );
      if (better !== '')
        return problem(
          `${node} cannot read ${name}${time}, while ${better} can`,
          `check the path from ${node} to the storage`,
        );
      return problem(
        `${node} cannot read ${name}${time}${isShared ? ', and no other node can either' : ''}`,
        'repair the storage',
      );
    case 'uplink':
      return problem(`${network} on ${node} has no uplink${time}`, 'check its cable and switch port');
    case 'subnet':
      return problem(
        `${fault.device} on ${node}, its link to ${name}, has no carrier${time}`,
        'check its cable and switch port',
      );
    case 'silence':
      if (better === '') return problem(`${node} receives no beacons on ${network}${time}`, 'check the switch');
      return problem(`${node} receives no beacons on ${network}${time}, while ${better} do`, 'check its switch port');
  }
}

/** Returns the faults as warnings, with the affected resources. */
export function healthWarnings(lost: readonly HealthFaultStatus[]): Found[] {
  return lost.map((each) => {
    const { sids, remedy, node } = each;
    const who = sids.length === 1 ? `${sids[0]} is` : `${sids.length} resources there are`;
    const cause = withoutRemedy(each) + (sids.length === 0 ? '' : `; ${who} affected`);
    return { ...problem(cause, remedy), node, subjects: [node, ...sids] };
  });
}

/** Returns for how long this node's oldest fault has lasted at least. */
export function ownFaultAgeMs(cluster: ClusterPart | null): number {
  return 1_000 * Math.max(0, ...ownFaults(cluster).map(({ lastsS }) => lastsS ?? 0));
}

function ownFaults(cluster: ClusterPart | null): HealthFault[] {
  const own = cluster?.peers.get(cluster.selfId);
  return own?.load == null ? [] : oldFaults(new Map([[own.nodeId, own.load]])).filter(({ isUnused }) => !isUnused);
}

/** Only the node's own report counts: its fault does not end when other nodes leave, or when corosync delivers nothing. */
export function hasOwnFault(cluster: ClusterPart | null): boolean {
  return cluster?.peers.get(cluster.selfId)?.load == null || ownFaults(cluster).length > 0;
}

/**
 * A full disk pauses VMs although it can be read, so no other warning covers that. After a failed flush, QEMU may
 * neither migrate nor, with a disk that uses the page cache, ever resume. Only a restart helps then.
 */
export function ioErrorWarnings({ services }: ClusterState, { electorate, peers }: Known, nowMs: number): Found[] {
  return [...loadsOf(peers, nowMs)].flatMap(([nodeId, { supplies }]) => {
    const halted = supplies?.halted ?? [];
    const stranded = halted.find((sid) => (services[sid]?.failedMoves ?? 0) > 0);
    const sid = stranded ?? halted[0];
    if (sid === undefined) return [];
    const who = halted.length === 1 ? sid : `${sid} and ${halted.length - 1} more`;
    const about = { node: nodeName(electorate, nodeId), subjects: halted };
    const what = `an I/O error has paused ${who} on ${about.node}`;
    if (stranded === undefined) {
      const restart = `if ${sid} then stays paused, run 'holdfast stop ${sid} 0' and 'holdfast start ${sid}'`;
      const hasRbd = supplies?.storage.some(({ place }) => place.startsWith('rbd://'));
      const lock = hasRbd
        ? `; on Ceph, a failed node may still hold the image's lock, see 'holdfast check ${sid}'`
        : '';
      return { ...problem(what, `repair the storage or free up space${lock}; ${restart}`), ...about };
    }
    const remedy = `repair the storage, or restart the VM elsewhere with 'holdfast relocate ${sid} NODE'`;
    return { ...problem(`${what}, and its live migration has failed`, remedy), ...about };
  });
}

/** Describes the resource's pause, according to the report of its node; null if it is not paused. */
export function pauseOf(supplies: HealthReport | undefined, sid: string): string | null {
  if (supplies?.halted?.includes(sid)) return 'paused on an I/O error';
  return supplies?.paused?.includes(sid) ? 'paused' : null;
}

/**
 * Returns the storage and the networks that a node lacks for the resource. A driver's check only sees that they exist.
 * A VM can run without its network, so the operator may still move it there.
 */
export function healthObstacles(
  loads: ReadonlyMap<number, Pick<NodeReport, 'supplies'>>,
  nodeId: number,
  sid: string,
): Obstacle[] {
  return healthFaults(loads).flatMap((fault) => {
    const isCertain = fault.kind !== 'silence' || fault.better.length > 0;
    if (!isCertain || fault.nodeId !== nodeId || !fault.sids.includes(sid)) return [];
    const { text, remedy } = wordsForLack(fault);
    return { sid, text: `its ${text}: ${remedy}`, prevents: fault.kind === 'storage' };
  });
}

/** Returns a line for each NFS mount on which a failover has to wait for the server's lease. */
export function lockTimes(reports: readonly (Pick<NodeReport, 'supplies'> | null)[]): TimingLine[] {
  const leasesS = new Map<string, number>();
  for (const report of reports) {
    for (const { place, locks } of report?.supplies?.storage ?? []) {
      if (locks?.leaseS != null) leasesS.set(place, Math.max(locks.leaseS, leasesS.get(place) ?? 0));
    }
  }
  return [...leasesS].map(([place, leaseS]) => ({
    name: `NFS lock: ${place}`,
    valueMs: leaseS * 1_000,
    source: "the server's lease, from the power loss or the reset of a node; its VMs on this mount start no sooner",
  }));
}
