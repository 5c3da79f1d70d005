/**
 * The status of this node and of the cluster as this node knows it: what `holdfast status` and `holdfast timing` show.
 */

import { misplacedResources } from '../core/explain/blocked.js';
import { whyHeld, whyWaiting } from '../core/explain/explanation.js';
import { budgetLines } from '../core/fencing/budget.js';
import { isHeld } from '../core/fencing/lease.js';
import { untilTakeoverMs } from '../core/fencing/takeover.js';
import { largePacketProblems } from '../core/links/large-packets.js';
import { protocolOf } from '../core/log/compatibility.js';
import { isLive, isPeerLeaseOnly, isQuorate, loadsOf } from '../core/log/membership.js';
import type { LocalResource } from '../core/lrm/local-resource.js';
import { isMine } from '../core/lrm/lrm.js';
import { conditionOf, isRunning } from '../core/lrm/states.js';
import { Round } from '../core/manager/round.js';
import { isHeardOnDiskOnly } from '../core/node/heartbeat-disk/exchange.js';
import { isIsolated } from '../core/node/heartbeat-disk/isolation.js';
import type { ClusterPart, LocalNode } from '../core/node/local-node.js';
import { managerInput } from '../core/node/manager-turn.js';
import { isWitness } from '../core/node/members.js';
import { linkReports } from '../core/node/pulses.js';
import { risksOf } from '../core/node/risks.js';
import { effectiveMsOf } from '../core/node/times.js';
import { aside, type Problem, problem, textsOf } from '../core/problem.js';
import type { ClusterState, Disarm, NodeRecord, ServiceRecord } from '../core/state/cluster-state.js';
import { configuredState, selfFences } from '../core/state/cluster-state.js';
import { levelInStack } from '../core/state/dependencies.js';
import { nodeName, type Votes } from '../core/state/electorate.js';
import { hypervisorsOf } from '../core/state/fence-devices.js';
import { mayRun, needsFencing, serviceStates } from '../core/state/service-states.js';
import { durationText } from '../core/text.js';
import type { Protection } from '../ports/watchdog.js';
import { blockedIn } from './blocked.js';
import { drbdStatus } from './drbd.js';
import { zeros } from './event-counts.js';
import { currentBoundRisks, shorterBound, shortestBound, whyBoundLags } from './fence-bound.js';
import { fenceDeviceStatus, fenceTimes } from './fence-devices.js';
import { lockTimes, lostSupplies, pauseOf } from './health.js';
import { heartbeatDiskTimes } from './heartbeat-disk/report.js';
import { heartbeatDiskStatus } from './heartbeat-disk/verdict.js';
import { type BlockedByNode, presentProtection, type ReportInput } from './input.js';
import { interpreted } from './interpretation.js';
import { isolationOf } from './isolation.js';
import { resourcesIn, withOneListing } from './listing.js';
import { lossStatus } from './losses.js';
import { failoverTimes, reportedDetails } from './node-details.js';
import { withDeviceTimes } from './quorum-device.js';
import { reportBug } from './replicas.js';
import type {
  LeaseStatus,
  NodeFacts,
  NodeStatus,
  ServiceFacts,
  ServiceStatus,
  StatusReport,
  StatusSummary,
  TimingReport,
  WatchdogStatus,
} from './report.js';
import { hasRebooted } from './resource-faults.js';
import { rollingRebootStatus } from './rolling-reboot/describe.js';
import { isOpen } from './rolling-reboot/report.js';
import { storeProblemOf, storeState } from './store.js';
import { versionStatus } from './upgrade.js';
import { survivedStall } from './vm-nodes.js';
import { countedVotes, unusableVotes, voteStatus } from './votes.js';
import { badLinkStatus } from './warnings/nodes.js';
import { warningTable } from './warnings/table.js';
import { allWarnings } from './warnings/warnings.js';

export function statusReport(input: ReportInput): StatusReport {
  return withOneListing(() => reportOn(input));
}

function reportOn(input: ReportInput): StatusReport {
  const { node, nowMs } = input;
  const { cluster } = node;
  const gaps: Problem[] = [];
  const round = orElse(undefined, gaps, () =>
    cluster === null ? undefined : new Round(managerInput(node, cluster, nowMs)),
  );
  const staying = orElse<BlockedByNode>(new Map(), gaps, () => blockedIn(input, round));
  const whyWaits = orElse(waitsOf(undefined), gaps, () => waitsOf(round));
  const details = {
    titleOf: input.titleOf,
    wallMs: input.wallMs,
    whyWaits: (service: ServiceRecord) => orElse(null, gaps, () => whyWaits(service)),
    staying: new Map([
      ...orElse([], gaps, () => (round ? [...misplacedResources(round)] : [])),
      ...reasonsToStay(staying),
    ]),
  };
  const services = [...resourcesIn(node.log.committed)]
    .sort((a, b) => (a.sid < b.sid ? -1 : 1))
    .map((service) => serviceStatus(cluster, service, details));
  const nodes = cluster?.electorate.nodes ?? [];
  const rollingReboot = orElse(null, gaps, () => (round ? rollingRebootStatus(round) : null));
  const facts = {
    ...summaryOf({ ...input, blocked: staying }, gaps),
    nodes: cluster === null ? [] : nodes.map(({ nodeId }) => nodeStatus(input, cluster, nodeId, staying)),
    badLinks: cluster === null ? [] : badLinkStatus(cluster, nowMs),
    services,
    rulesDropped: round?.input.rules.dropped ?? [],
    ...(rollingReboot !== null && isOpen(rollingReboot) && { rollingReboot }),
  };
  return interpreted(facts, warningTable);
}

/** The status runs much of the manager's code, and is needed most when that has a bug. `gaps` says what is missing. */
function orElse<Value>(fallback: Value, gaps: Problem[], compute: () => Value): Value {
  try {
    return compute();
  } catch (error) {
    gaps[0] ??= problem(`this status is incomplete because of a bug${aside(String(error))}`, reportBug, String(error));
    return fallback;
  }
}

export function statusSummary(input: ReportInput): StatusSummary {
  return withOneListing(() => summaryOf(input, []));
}

function summaryOf(given: ReportInput, gaps: Problem[]): StatusSummary {
  const input = {
    ...given,
    get gap() {
      return gaps[0];
    },
  };
  const { node, proxmox } = input;
  const { cluster } = node;
  const electorate = cluster?.electorate ?? { nodes: [], expectedVotes: 0 };
  const view = cluster?.replica.view ?? null;
  const drbd = cluster === null ? [] : drbdStatus(node.log.committed, cluster, input.nowMs);
  return {
    version: input.version,
    versions: versionStatus(node, input.nowMs),
    wallMs: input.wallMs,
    cluster: {
      name: cluster?.configuration.clusterName ?? null,
      connected: input.connected,
      quorate: isQuorate(node.membership),
      ...countedVotes(node),
      ...unusableVotes(node),
    },
    local: {
      nodeId: cluster?.selfId ?? null,
      name: cluster === null ? null : nodeName(electorate, cluster.selfId),
      bootId: node.options.bootId,
    },
    leader: view === null ? null : nodeName(electorate, view.leaderId),
    epoch: view?.epoch ?? 0,
    commitIndex: node.log.record.commitIndex,
    protection: presentProtection(input),
    watchdog: watchdogStatus(input),
    lease: leaseStatus(cluster, input.nowMs),
    cutOff: cluster && isolationOf(node, cluster, input.nowMs),
    store: {
      ok: cluster?.replica.storing ?? true,
      detail: storeProblemOf(input)?.text ?? null,
      state: storeState(node, input.nowMs),
      clusterId: node.log.committed.clusterId ?? null,
    },
    pulseDisk: cluster && heartbeatDiskStatus(cluster),
    fenceDevices: fenceDeviceStatus(node, cluster),
    losses: lossStatus(node, input.losses ?? new Map()),
    lostSupplies: cluster === null ? [] : lostSupplies(node.log.committed, cluster, input.nowMs),
    ...(drbd.length > 0 && { drbd }),
    incidents: unseenIncidents(input),
    ...(proxmox && { proxmox: proxmox.manager }),
    ...allWarnings(input, (find) => orElse([], gaps, find)),
    disarm: node.log.committed.disarm && disarmStatus(node.log.committed.disarm),
    ...(node.log.committed.shutdown && { shutdown: node.log.committed.shutdown.phase }),
    ...(cluster && shorterBound(node, cluster)),
    ...(cluster && { survivedStallMs: survivedStall(node, cluster).valueMs }),
    options: node.log.committed.options,
    resourceTypes: input.resourceTypes,
    states: countStates(node.log.committed, electorate),
    counts: input.counts,
  };
}

/** Only the newest are listed. The rest are too old to matter. */
const mostUnseen = 20;

function unseenIncidents({ incidents }: ReportInput): StatusReport['incidents'] {
  return (incidents?.unseen(mostUnseen) ?? []).map(({ id, beganMs, endedMs, title, outcome, node, resources }) => ({
    id,
    beganMs,
    endedMs,
    title,
    outcome,
    node,
    resources,
  }));
}

function countStates({ nodes, services }: ClusterState, electorate: Votes): StatusReport['states'] {
  const byState = { online: 0, maintenance: 0, unknown: 0, released: 0, fence: 0, fenced: 0, gone: 0 };
  for (const { nodeId } of electorate.nodes) byState[nodeStateShown(nodes[nodeId])]++;
  const resources = zeros(serviceStates);
  for (const { state } of resourcesIn({ services })) resources[state]++;
  return { nodes: byState, resources };
}

function disarmStatus({ mode, phase }: Disarm): Pick<Disarm, 'mode' | 'phase'> {
  return { mode, phase };
}

function watchdogStatus({
  watchdog,
  keeper,
  node,
  watchdogProblem,
  secondaryWatchdog,
  nowMs,
}: ReportInput): WatchdogStatus {
  const state = node.cluster?.watchdog.state ?? 'idle';
  const refusal = node.cluster === null ? node.options.refusal : node.cluster.refusal;
  const keeperState = keeper?.state ?? 'idle';
  return {
    device: watchdog?.device ?? null,
    kind: watchdog?.kind ?? null,
    identity: watchdog?.identity ?? null,
    state: state === 'failed' ? 'failed' : keeperState === 'idle' && refusal !== null ? 'refused' : keeperState,
    timeoutS: node.cluster?.times.timeoutS ?? null,
    effectiveMs: node.cluster && effectiveMsOf(node.cluster.times),
    lastPetAgoMs: keeper === null || keeper.lastPetMs === 0 ? null : Math.round(nowMs - keeper.lastPetMs),
    pets: keeper?.pets ?? 0,
    worstLatenessMs: keeper?.worstLatenessMs ?? 0,
    wakeups: keeper?.wakeups ?? 0,
    realtime: keeper?.realtime ?? false,
    memoryLocked: keeper?.memoryLocked ?? false,
    secondary: secondaryWatchdog ?? null,
    detail: node.cluster?.watchdog.detail ?? watchdogProblem?.text ?? refusal,
  };
}

function leaseStatus(cluster: ClusterPart | null, nowMs: number): LeaseStatus {
  if (cluster === null) return { held: false, remainingMs: 0, leaseMs: 0 };
  const { lease } = cluster;
  return { held: isHeld(lease, nowMs), remainingMs: Math.max(0, lease.deadlineMs - nowMs), leaseMs: lease.leaseMs };
}

function nodeStatus(input: ReportInput, cluster: ClusterPart, nodeId: number, staying: BlockedByNode): NodeFacts {
  const { node, nowMs } = input;
  const heartbeat = cluster.peers.get(nodeId)?.heartbeat ?? null;
  const heardMs = cluster.heartbeats.heardMs.get(nodeId);
  const reported = cluster.peers.get(nodeId)?.load;
  // A node that cannot measure its load reports zeros.
  const measured = reported?.node.cpus === 0 && reported.node.memoryBytes === 0 ? null : reported;
  const record = node.log.committed.nodes[nodeId];
  const services = resourcesIn(node.log.committed);
  const peer = cluster.peers.get(nodeId);
  const isHeard = peer !== undefined && isLive(peer, cluster.selfId, nowMs);
  const failover = failoverTimes(node, cluster, nodeId);
  const { need, okToStop } = reported?.reboot ?? {};
  const awaitsReboot = heartbeat?.lrm.awaitsReboot === true;
  const votes = cluster.electorate.nodes.find((each) => each.nodeId === nodeId)?.votes ?? 0;
  return {
    nodeId,
    name: nodeName(cluster.electorate, nodeId),
    state: nodeStateShown(record),
    ...(record && { bootId: record.bootId }),
    ...(isWitness(cluster, nodeId) && { isWitness: true }),
    ...(votes !== 1 && { votes }),
    ...(awaitsReboot && { awaitsReboot }),
    maintenance: record?.maintenance ?? false,
    mode: heartbeat?.lrm.mode ?? null,
    // A disarm marks every node, and a fenced boot cannot clear that. It runs no resource either.
    unprotected: !awaitsReboot && (record?.unprotected ?? false),
    ...(record?.isSuspended && { isSuspended: true }),
    ...(record?.vmUuid !== undefined && { vmUuid: record.vmUuid }),
    lastHeardAgoMs: heardMs === undefined ? null : Math.max(0, nowMs - heardMs),
    heardOnDiskOnly: isHeardOnDiskOnly(cluster, nodeId, nowMs),
    protection: (heartbeat?.protection as Protection | undefined) ?? null,
    lrm: heartbeat === null ? 'unknown' : heartbeat.lrm.active ? 'active' : 'idle',
    // An agent that only renews leases stores nothing, and knows nothing about its disk.
    storeOk: isPeerLeaseOnly(peer) ? null : (heartbeat?.storing ?? null),
    version: heartbeat?.incarnation.split('/')[1] ?? null,
    protocol: heartbeat ? protocolOf(heartbeat) : null,
    takeoverInMs: takeoverIn(input, cluster, nodeId),
    power: record?.power === undefined ? null : record.power.phase === 'off' ? 'off' : 'on',
    ...(record?.isValidationCancelled && { isValidationCancelled: true }),
    services: services.filter((service) => service.nodeId === nodeId && mayRun(service.state)).length,
    staying: staying.get(nodeId) ?? [],
    empty: heartbeat?.lrm.empty ?? null,
    otherGuests: measured?.otherGuests ?? null,
    ...voteStatus(node, cluster, nodeId),
    load: measured?.node ?? null,
    ...(isHeard && reportedDetails(loadsOf(new Map([[nodeId, peer]]), nowMs).get(nodeId))),
    ...(failover && { failover }),
    ...(need !== undefined && { needsReboot: need }),
    ...(record?.maintenance && okToStop && { okToStop }),
  };
}

function nodeStateShown(record: NodeRecord | undefined): NodeStatus['state'] {
  if (record === undefined) return 'unknown';
  if (record.state === 'online') return record.maintenance ? 'maintenance' : 'online';
  if (record.state === 'gone') return 'gone';
  if (record.fencedBootIds.includes(record.bootId)) return 'fenced';
  return record.releasedBootId === record.bootId ? 'released' : record.state;
}

function takeoverIn({ node, nowMs }: ReportInput, cluster: ClusterPart, nodeId: number): number | null {
  const record = node.log.committed.nodes[nodeId];
  const inView = cluster.replica.view?.members.some((member) => member.nodeId === nodeId) ?? true;
  const holds = resourcesIn(node.log.committed).some((s) => s.nodeId === nodeId && needsFencing(s.state));
  if (record === undefined || inView || !holds || !selfFences(record) || record.fencedBootIds.includes(record.bootId))
    return null;
  const reports = managerInput(node, cluster, nowMs).silences.get(nodeId) ?? [];
  const inMs = untilTakeoverMs(cluster.electorate, reports, record.fenceBoundMs);
  // Only the leader knows for how much longer it watches a VM.
  return inMs === 0 && hypervisorsOf(node.log.committed, nodeId, record.bootId).length > 0 ? null : inMs;
}

function serviceStatus(cluster: ClusterPart | null, service: ServiceRecord, details: Details): ServiceFacts {
  const name = (nodeId: number | null): string | null =>
    nodeId === null || cluster === null ? null : nodeName(cluster.electorate, nodeId);
  const { order, state, comment, probePausedUntilMs = 0 } = service;
  const title = details.titleOf?.(service.sid) ?? '';
  // The search for a vanished VM ends when the operator stops it.
  const isSought = service.hasVanished === true && service.requested === 'started';
  const isUnknown = isSought || reported(cluster, service, 'unseen') !== undefined;
  const hasFailed = reported(cluster, service, 'down') !== undefined;
  const isWarmingUp = whyUnready(cluster, service) !== null;
  const isPaused = pauseOf(cluster?.peers.get(service.nodeId ?? 0)?.load?.supplies, service.sid) !== null;
  return {
    sid: service.sid,
    state,
    requested: configuredState(service),
    ...(service.isRestarting && { isRestarting: true }),
    ...(probePausedUntilMs > details.wallMs && { probePausedUntilMs }),
    ...(service.pendingChange && { hasPendingChange: true }),
    group: service.group,
    ...(title !== '' && { title }),
    ...(comment !== '' && { comment }),
    ...(service.stack !== '' && { stack: { name: service.stack, level: levelInStack(cluster?.lrm.state, service) } }),
    node: name(service.nodeId),
    running: service.running && !isUnknown && !hasRebooted(cluster, service) && !hasFailed,
    ...(isWarmingUp && { isWarmingUp }),
    ...(isPaused && { isPaused }),
    ...(hasFailed && { hasFailed }),
    ...(service.requires.length > 0 && { requires: service.requires }),
    ...(isUnknown && { isUnknown }),
    target: name(service.targetId),
    order: order && { kind: order.kind, node: name(order.nodeId) ?? '' },
    failedNodes: [...new Set(service.failedNodeIds.map((nodeId) => name(nodeId) ?? ''))],
    origin: name(service.maintenanceNodeId),
    restarts: localServiceOf(cluster, service)?.restarts ?? null,
    ...(service.removing ? removalOf(service, details) : detailOf(cluster, service, details)),
  };
}

function whyUnready(cluster: ClusterPart | null, { sid, nodeId }: ServiceRecord): string | null {
  const { warmingUp, probesOverdue } = cluster?.peers.get(nodeId ?? 0)?.heartbeat?.lrm ?? {};
  if (probesOverdue?.includes(sid)) return 'its health probe has not succeeded yet';
  return warmingUp?.includes(sid) ? 'its health probe or start delay is pending' : null;
}

function removalOf(service: ServiceRecord, { whyWaits }: Details): Pick<ServiceStatus, 'detail' | 'isRemoving'> {
  const failure = service.state === 'error' ? service.reason : [];
  return { isRemoving: true, detail: ['being removed', failure, whyWaits(service) ?? []].flat().join('; ') };
}

/** Returns what the LRM of this node knows about the resource, if the resource is here. */
function localServiceOf(cluster: ClusterPart | null, service: ServiceRecord): LocalResource | undefined {
  return cluster !== null && isMine(cluster.lrm, service) ? cluster.lrm.resources.get(service.sid) : undefined;
}

/**
 * Returns why the resource's node cannot determine whether it runs, why it has ended there, or what it waits for
 * on its storage; undefined if that does not apply.
 */
function reported(
  cluster: ClusterPart | null,
  { sid, nodeId }: ServiceRecord,
  list: 'unseen' | 'down' | 'storageWaits',
): string | undefined {
  return cluster?.peers.get(nodeId ?? 0)?.heartbeat?.lrm[list]?.find((each) => each.sid === sid)?.detail;
}

function detailOf(
  cluster: ClusterPart | null,
  service: ServiceRecord,
  details: Details,
): Pick<ServiceStatus, 'detail' | 'waitsFor'> {
  const detail = serviceDetail(cluster, service, details);
  return detail === null || typeof detail === 'string'
    ? { detail }
    : { ...detail, detail: `waiting: ${detail.waitsFor}` };
}

function serviceDetail(
  cluster: ClusterPart | null,
  service: ServiceRecord,
  details: Details,
): string | { readonly waitsFor: string } | null {
  const { whyWaits, staying } = details;
  const host = cluster?.peers.get(service.nodeId ?? 0);
  const { lrm } = host?.heartbeat ?? {};
  const hidden = reported(cluster, service, 'unseen');
  if (hidden !== undefined) {
    const why = service.state === 'started' ? whyWaits(service) : null;
    return `it is unknown whether it is running: ${why ?? hidden}`;
  }
  const held = mayRun(service.state) ? lrm?.held?.find(({ sid }) => sid === service.sid) : undefined;
  if (held !== undefined) return { waitsFor: whyHeld(held) };
  const waitsFor = service.state === 'error' ? undefined : reported(cluster, service, 'storageWaits');
  if (waitsFor !== undefined) return { waitsFor };
  switch (service.state) {
    case 'error':
      return [service.reason, whyWaits(service) ?? []].flat().join('; ');
    case 'request_stop':
      return 'stopping';
    case 'started': {
      if (hasRebooted(cluster, service)) return 'not running, because its node has rebooted';
      const local = localServiceOf(cluster, service);
      if (local && conditionOf(local) === 'broken' && local.detail !== '') return `starting: ${local.detail}`;
      if (local?.request.startFailure && !isRunning(local)) return `starting: ${local.request.startFailure}`;
      const ended = reported(cluster, service, 'down');
      const isHandedOver = cluster !== null && service.nodeId === cluster.selfId && isIsolated(cluster);
      if (ended !== undefined) return isHandedOver ? 'stopped, because this node is isolated' : `restarting: ${ended}`;
      const pausedMs = (service.probePausedUntilMs ?? 0) - details.wallMs;
      const warming =
        pausedMs > 0 ? `its health probe is paused for ${durationText(pausedMs)}` : whyUnready(cluster, service);
      const facts = [warming, pauseOf(host?.load?.supplies, service.sid), staying.get(service.sid)].filter(Boolean);
      return facts.join('; ') || (service.running ? null : 'starting');
    }
    case 'migrate': {
      return lrm?.results.find(({ sid, outcome }) => sid === service.sid && outcome === 'moving')?.detail ?? null;
    }
    case 'relocate':
    case 'ignored':
      return null;
    default: {
      const why = whyWaits(service);
      if (why !== null) return { waitsFor: why };
      return service.state === 'stopped' ? null : service.reason;
    }
  }
}

/** What the records of individual resources do not say. */
interface Details {
  readonly wallMs: number;
  readonly whyWaits: WhyWaits;
  readonly titleOf: ReportInput['titleOf'];
  /** For each resource that cannot leave its node, the reason in words. */
  readonly staying: ReadonlyMap<string, string>;
}

function reasonsToStay(staying: BlockedByNode): Details['staying'] {
  const all = [...staying.values()].flat();
  return new Map(all.map(({ sid, reason }) => [sid, `cannot leave, because ${reason}`]));
}

/** Returns what a resource is waiting for; null if nothing, or if too many others have been explained already. */
type WhyWaits = (service: ServiceRecord) => string | null;

/** Explaining why a resource waits means checking every node, so one status explains only this many. */
const explainedWaits = 100;

function waitsOf(round: Round | undefined): WhyWaits {
  if (round === undefined) return () => null;
  let explained = 0;
  return (service) => {
    if (service.state !== 'stopped' && ++explained > explainedWaits) return null;
    return whyWaiting(service, round);
  };
}

export function timingReport(node: LocalNode, kappaSource: string): TimingReport {
  const { cluster } = node;
  if (cluster === null)
    return {
      lines: [],
      fits: false,
      problems: ['corosync has not reported its timeouts yet: check that it is running'],
    };
  const large = largePacketProblems(linkReports(cluster, cluster.links.sentMs), cluster.electorate);
  const lag = whyBoundLags(node, cluster);
  const problems = textsOf([
    ...cluster.times.budget.problems,
    ...(lag === null ? [] : [lag]),
    ...currentBoundRisks(node, cluster),
    ...risksOf(node, cluster),
    ...large,
  ]);
  return {
    lines: [
      ...withDeviceTimes(budgetLines(cluster.times.budgetInput, cluster.times.budget, kappaSource), cluster),
      ...fenceTimes(node, cluster),
      survivedStall(node, cluster),
      ...heartbeatDiskTimes(node, cluster),
      ...lockTimes([...cluster.peers.values()].map(({ load }) => load)),
    ],
    fits: problems.length === 0,
    problems,
    shortestBound: shortestBound(node, cluster),
  };
}
