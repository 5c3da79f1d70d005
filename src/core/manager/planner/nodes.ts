/** Describes the cluster's nodes to placement: what the log and their reports say about each. */

import type { LastReport } from '../../log/membership.js';
import { brokenLink } from '../../migration-links.js';
import { migrationAddressIn } from '../../migration-network.js';
import { typeOf } from '../../names.js';
import type { MissingPart, NodeFault, PlacementNode, Replica, Unavailability } from '../../placement/context.js';
import type { NodeReport, Obstacle } from '../../protocol/messages.js';
import type { NodeRecord, ServiceRecord } from '../../state/cluster-state.js';
import { currentIdsOf, replicaStateOf } from '../../state/drbd.js';
import { votesOf } from '../../state/electorate.js';
import { awaitsTurn } from '../../state/rolling-reboot.js';
import { isDefinition, unacceptedOf, wordsForUnstored } from '../../state/unstored.js';
import { type HealthFault, healthFaults, isLasting, recentHealthFaults, wordsForLack } from '../health/faults.js';
import { type ManagerInput, presentLoads } from '../input.js';
import { poolsOf } from '../memory/huge-pages.js';
import { limitsMemory, memoryLimits } from '../memory/limit.js';
import { asksForReset } from '../unstoppable.js';

export function placementNodes(
  input: ManagerInput,
  pending: readonly ServiceRecord[],
  mayReset: boolean,
): PlacementNode[] {
  const stuckOn = new Map(pending.filter(asksForReset).map(({ nodeId, sid }) => [nodeId, sid]));
  const loads = presentLoads(input);
  const memoryLimitOf = memoryLimits(input);
  const faults = faultsByNode(loads);
  const lastKnown = new Map(
    [...loads].map(([id, each]) => [id, each.staleSupplies ? { ...each, supplies: each.staleSupplies } : each]),
  );
  // A fault lasts until a report clears it.
  const staleFaults = (nodeId: number): NodeFault[] | undefined =>
    faultsByNode(lastKnown)
      .get(nodeId)
      ?.map((fault) => ({ ...fault, text: `${fault.text}, as last reported` }));
  const isMonitored = [...lastKnown.values()].some(
    ({ supplies }) => supplies !== undefined && supplies.storage.length + supplies.bridges.length > 0,
  );
  // A new leader may have no reports yet, and a restarted agent reports no storage that hangs. So only a complete report of
  // its own node shows that a resource needs neither storage nor a network.
  const mayNeedCheck = (sid: string): boolean => {
    const { nodeId = null, definition } = input.state.services[sid] ?? {};
    return isMonitored || Boolean(definition) || (nodeId !== null && !hasChecked(input.loads.get(nodeId)));
  };
  return Object.values(input.state.nodes).map((record) => {
    const { nodeId, name } = record;
    const report = input.loads.get(nodeId);
    const stuckSid = stuckOn.get(nodeId) ?? null;
    // What cannot be migrated off a node that goes down is recovered like the resources of a failed one.
    const blockers = input.members.get(nodeId)?.lrm.leaving === false ? report?.migrationBlockers : undefined;
    const isStale = report?.staleSupplies !== undefined;
    const concerning = (what: Obstacle['concerns']) =>
      new Map(report?.obstacles.flatMap(({ sid, text, concerns }) => (concerns === what ? [[sid, text]] : [])));
    return {
      nodeId,
      name,
      unavailable: unavailability(record, input, mayReset ? stuckSid : null),
      load: report?.node ?? null,
      pools: poolsOf(input, nodeId),
      usableBytes: memoryLimitOf(nodeId),
      isMemoryUnknown: report === undefined && limitsMemory(input.state),
      otherGuests: report?.otherGuests ?? 0,
      obstacles: new Map(report?.obstacles.flatMap(({ sid, text, prevents }) => (prevents ? [[sid, text]] : []))),
      migrationBlockers: blockers && new Map(blockers.map((each) => [each.sid, each])),
      refusedStarts: concerning('refusal'),
      olderReplicas: new Map(
        report?.obstacles.flatMap((each) =>
          each.concerns === 'start' && each.isAboutData ? [[each.sid, each.text]] : [],
        ),
      ),
      differences: new Map(
        report?.obstacles.flatMap((each) => (each.isDifference && !each.prevents ? [[each.sid, each.text]] : [])),
      ),
      migrationObstacles: new Map([...concerning('migration'), ...withoutRoute(input, report)]),
      // The leader has its own record of the migrations that have really failed.
      migrationRefusals: new Map(
        report?.migrationRefusals?.flatMap((each) => (each.targets ? [] : [[each.sid, each]])),
      ),
      brokenLinkTo: (target) => brokenLink(name, report?.migrationLinks, target),
      replicaOf: (sid) => replicaOn(nodeId, sid, input),
      missingPartOf: (sid) => missingOn(nodeId, sid, input),
      faults: (isStale ? staleFaults(nodeId) : faults.get(nodeId)) ?? [],
      isUnchecked: (sid) => !hasChecked(report) && mayNeedCheck(sid),
      instability: instabilityOf(record),
      ...(awaitsTurn(input.state, nodeId) && { awaitsReboot: true }),
      unstoppableSid: mayReset ? null : stuckSid,
    };
  });
}

/** True if the report is current, and covers the storage and networks of all resources. */
function hasChecked(report: LastReport | undefined): boolean {
  return report !== undefined && report.staleSupplies === undefined && report.supplies?.isLooking !== true;
}

/** No VM can migrate to a node that has no address in the migration network. */
function withoutRoute({ state }: ManagerInput, report: NodeReport | undefined): [sid: string, obstacle: string][] {
  const { migrationNetwork } = state.options;
  if (migrationAddressIn(report, migrationNetwork) !== null) return [];
  const vms = Object.keys(state.services).filter((sid) => typeOf(sid) === 'vm');
  return vms.map((sid) => [sid, `it has no address in the migration network ${migrationNetwork}`]);
}

function replicaOn(nodeId: number, sid: string, { state, loads }: ManagerInput): Replica | null | undefined {
  const service = state.services[sid];
  if (service?.drbd === undefined) return undefined;
  const report = loads.get(nodeId)?.drbd?.find((each) => each.sid === sid);
  if (report === undefined && !service.drbd.nodeIds.includes(nodeId)) return null;
  const found = replicaStateOf(service.drbd, currentIdsOf(state, service), nodeId, report);
  return { state: found, resyncPercent: report?.resyncPercent ?? null, names: report?.names ?? [] };
}

function missingOn(nodeId: number, sid: string, { state }: ManagerInput): MissingPart | null {
  const unstored = unacceptedOf(state.services[sid]);
  if (unstored === undefined || unstored.nodeId === nodeId) return null;
  return { isDefinition: isDefinition(unstored), ...wordsForUnstored(state, sid, unstored) };
}

function phaseOf(fault: HealthFault): NodeFault['phase'] {
  if (fault.lastsS === null) return 'undated';
  return isLasting(fault) ? 'lasting' : 'new';
}

function faultsByNode(loads: ReadonlyMap<number, NodeReport>): Map<number, NodeFault[]> {
  const all = new Map<number, NodeFault[]>();
  const note = (nodeId: number, fault: NodeFault): void => void all.set(nodeId, [...(all.get(nodeId) ?? []), fault]);
  for (const fault of healthFaults(loads)) {
    const { nodeId, better, isSingledOut } = fault;
    const kind = fault.kind === 'storage' ? 'storage' : 'network';
    // A network that every node has lost must not prevent a start. A start on hung storage would block libvirt.
    const isOwn = kind === 'storage' || better.length > 0;
    if (!isOwn && !isSingledOut && fault.kind === 'silence') continue;
    const phase = isOwn ? phaseOf(fault) : isSingledOut ? 'suspected' : 'common';
    note(nodeId, { kind, phase, sids: new Set(fault.sids), ...wordsForLack(fault) });
  }
  for (const { kind, name, nodeId, sids } of recentHealthFaults(loads)) {
    const remedy = 'wait until it has been healthy for ten minutes';
    note(nodeId, { kind, phase: 'past', sids: new Set(sids), text: `${kind} ${name} has failed recently`, remedy });
  }
  return all;
}

/** One crash may be a one-off. services/crashes.ts resets the count. */
export function instabilityOf({ name, crashes = 0 }: NodeRecord): string | null {
  return crashes < 2 ? null : `${name} has crashed ${crashes} times, and has not been up for two hours since`;
}

/** Returns why the node cannot take resources now; null if it can. */
function unavailability(record: NodeRecord, input: ManagerInput, stuckSid: string | null): Unavailability | null {
  const { members, unheard, state, witnessIds, electorate } = input;
  const { nodeId, name } = record;
  const heartbeat = members.get(nodeId);
  if (record.state === 'gone') return { reason: 'is no longer part of the cluster', kind: 'idle' };
  if (witnessIds.includes(nodeId)) return { reason: 'is a witness', kind: 'idle' };
  if (unheard.has(nodeId)) return { reason: 'has not reported yet' };
  if (heartbeat === undefined) return { reason: 'is unreachable', remedy: `bring back ${name}` };
  if (heartbeat.lrm.awaitsReboot) return { reason: 'was declared fenced', remedy: `reboot ${name}` };
  const { leaving, canRun } = heartbeat.lrm;
  // A node that shuts down is still heard for some seconds after it has released its resources.
  if (record.state !== 'online' || record.bootId !== heartbeat.bootId)
    return { reason: leaving ? 'is shutting down' : 'is still joining the cluster' };
  const remedy = `fix ${name}`;
  // With an earlier log, such a node could get a lease from a quorum device, for which the forced votes do not wait.
  if (electorate.isForced && votesOf(electorate, [nodeId]) === 0)
    return { reason: 'has no vote while quorum is forced', remedy };
  if (record.maintenance) {
    const kind = record.power === undefined && canRun && !leaving ? 'maintenance' : undefined;
    return { reason: 'is in maintenance', remedy: `run 'holdfast maintenance disable ${name}'`, kind };
  }
  if (record.power !== undefined) return { reason: 'is being power-cycled', remedy };
  if (leaving) return { reason: 'is shutting down', remedy: `wait until ${name} is back` };
  if (stuckSid !== null) return { reason: `cannot stop ${stuckSid}`, remedy };
  if (state.disarm?.phase === 'disarmed') return { reason: 'is disarmed', remedy: "run 'holdfast arm'" };
  return canRun ? null : { reason: "may not run resources (see 'holdfast status' on that node)", remedy };
}
