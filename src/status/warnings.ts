/** The warnings about this node, and about the cluster as this node knows it. Every status shows them. */

import { isEnforced } from '../core/fencing/watchdog-control.js';
import { largePacketProblems } from '../core/links/large-packets.js';
import { countedPulses, provenBadLinks } from '../core/links/links.js';
import { forceQuorum } from '../core/log/forced-quorum.js';
import { overdueMs } from '../core/lrm/queue.js';
import { instabilityOf } from '../core/manager/planner/nodes.js';
import { confirmRemoval } from '../core/manager/planner/start-gate.js';
import { mayBeReset, rebootRequest } from '../core/node/fenced-boot.js';
import { heartbeatMs, protectionOf } from '../core/node/heartbeats.js';
import type { ClusterPart, LocalNode } from '../core/node/local-node.js';
import { memberIds, reportOf, roleOf } from '../core/node/members.js';
import { type Stall, stallOf } from '../core/node/progress.js';
import { linkReports } from '../core/node/pulses.js';
import { reportsNoDeviceVote } from '../core/node/quorum-device/vote.js';
import { risksOf } from '../core/node/risks.js';
import type { Problem } from '../core/problem.js';
import { prefixed, problem } from '../core/problem.js';
import { nodeName } from '../core/state/electorate.js';
import { counted } from '../core/text.js';
import type { IncidentBook } from '../incidents/book.js';
import type { KeeperStats, Protection, SecondaryWatchdog, WatchdogInfo } from '../ports/watchdog.js';
import { type BlockedByNode, blockedWarnings } from './blocked.js';
import { shutdownWarnings } from './cluster-shutdown.js';
import { confWarning, keyWarning } from './corosync-files.js';
import { drbdStatus, drbdWarnings } from './drbd.js';
import { duplicateWarnings } from './duplicates.js';
import type { EventCounts } from './event-counts.js';
import { currentBoundRisks, whyBoundLags } from './fence-bound.js';
import { fenceDeviceStatus, fenceWarnings } from './fence-devices.js';
import { healthWarnings, ioErrorWarnings, lostSupplies } from './health.js';
import { heartbeatDiskWarnings } from './heartbeat-disk/report.js';
import { heartbeatDiskStatus } from './heartbeat-disk/verdict.js';
import { isolationOf, isolationWarning, othersIsolated } from './isolation.js';
import { type Losses, lossWarnings } from './losses.js';
import { withMarkedRemedy } from './remedies.js';
import { logConflicts, slowDiskWarnings } from './replicas.js';
import type { StatusReport, Warning } from './report.js';
import { forceObstacle, onlyWitnesses } from './store.js';
import { versionWarnings } from './upgrade.js';

export interface ReportInput {
  readonly node: LocalNode;
  readonly nowMs: number;
  readonly wallMs: number;
  readonly version: string;
  readonly connected: boolean;
  /** The error that has stopped the agent; null if it works. */
  readonly failed: Error | null;
  readonly protection: Protection;
  readonly watchdog: WatchdogInfo | null;
  /** Why there is no usable watchdog, or why it is not trusted. */
  readonly watchdogProblem: Problem | null;
  /** Why the node is protected less well than it could be. */
  readonly watchdogCaveat?: Problem | null;
  readonly secondaryWatchdog?: SecondaryWatchdog | null;
  readonly keeper: KeeperStats | null;
  readonly storeProblem: string | null;
  /** The hypervisor, if this node is a VM; otherwise null. */
  readonly hypervisor: string | null;
  readonly resourceTypes: readonly string[];
  readonly counts: EventCounts;
  /** Absent if they are not simulated. */
  readonly losses?: Losses;
  /** The VM storage that is not monitored; null or absent if all of it is. */
  readonly unwatched?: Problem | null;
  /** The nodes whose direct heartbeats are signed with another key. */
  readonly otherKeyIds?: readonly number[];
  /** Absent if incidents are not recorded. */
  readonly incidents?: Pick<IncidentBook, 'unseen'>;
}

type Line = readonly [Warning['about'], Warning['level'], Problem | null | false | undefined];

function local(found: Problem): Problem & Pick<Warning, 'isLocal'> {
  return { ...found, isLocal: true };
}

export function warnings(input: ReportInput, staying: BlockedByNode): Warning[] {
  const { node, keeper, watchdog } = input;
  const { cluster } = node;
  const protection = presentProtection(input);
  const failure = cluster?.watchdog.detail ?? null;
  const fault = failure === null ? input.watchdogProblem : withMarkedRemedy(failure);
  const watchdogProblem = protection.startsWith('protected') ? (input.watchdogCaveat ?? null) : fault;
  const needsWatchdog = !protection.startsWith('not needed');
  const otherKey = cluster && keyWarning(cluster, input.otherKeyIds ?? []);
  const lines: readonly Line[] = [
    [
      'agent',
      'problem',
      input.failed !== null &&
        problem(`this agent has failed and stopped working (${input.failed.message})`, 'restart it'),
    ],
    ['watchdog', protectionLevel(protection), protectionWarning(protection, watchdog?.device ?? null, watchdogProblem)],
    [
      'watchdog',
      'note',
      needsWatchdog && watchdog?.kind === 'kernel' && input.hypervisor !== null && pauseWarning(input.hypervisor),
    ],
    ['corosync', 'problem', !input.connected && notConnected(cluster)],
    ['corosync', 'problem', otherKey],
    ['corosync', 'warning', cluster && confWarning(cluster)],
    // Another key looks like a firewall, and like a broken heartbeat disk.
    ...(cluster === null ? [] : clusterWarnings(input, cluster)).filter(
      ([about]) => otherKey === null || (about !== 'links' && about !== 'disk'),
    ),
    ...blockedWarnings(node, staying).map((found): Line => ['services', 'warning', found]),
    [
      'store',
      'problem',
      input.storeProblem !== null && prefixed('this node cannot store the log: ', withMarkedRemedy(input.storeProblem)),
    ],
    ...(keeper?.state === 'armed' ? keeperWeaknesses(keeper) : []).map((found): Line => ['watchdog', 'warning', found]),
    [
      'quorum',
      'problem',
      keeper?.state === 'expired' && problem('the lease has expired, and this node is about to self-fence'),
    ],
  ];
  return lines.flatMap(([about, level, found]) => (found ? [{ about, level, ...found }] : []));
}

function clusterWarnings(input: ReportInput, cluster: ClusterPart): Line[] {
  const { node, nowMs } = input;
  const { refusal, electorate } = cluster;
  const cutOff = isolationOf(node, cluster, nowMs);
  const each = (about: Warning['about'], level: Warning['level'], problems: readonly Problem[]): Line[] =>
    problems.map((found) => [about, level, found]);
  return [
    ['corosync', 'problem', input.connected && deliversNothing(input, cluster)],
    // The watchdog has a warning of its own.
    [
      'quorum',
      'problem',
      refusal !== null &&
        refusal !== input.watchdogProblem?.text &&
        local(prefixed('nothing can start on this node: ', withMarkedRemedy(refusal))),
    ],
    ...each('services', 'warning', shutdownWarnings(node, cluster, nowMs)),
    ...each('store', 'problem', logConflicts(cluster, nowMs)),
    ...each('store', 'warning', slowDiskWarnings(cluster)),
    ...each('versions', 'problem', versionWarnings(cluster)),
    ...each('links', 'warning', linkWarnings(cluster, nowMs)),
    ...each('links', 'warning', largePacketProblems(linkReports(cluster, nowMs), electorate)),
    ...each('nodes', 'warning', outOfRing(cluster, nowMs)),
    ...each('nodes', 'warning', othersIsolated(node, cluster, nowMs)),
    ...each('quorum', 'problem', deviceVoteWarnings(cluster)),
    ...each('times', 'warning', cluster.times.budget.problems),
    ['times', 'warning', whyBoundLags(node, cluster)],
    ...each('times', 'warning', currentBoundRisks(node, cluster)),
    ...each('quorum', 'warning', risksOf(node, cluster)),
    ['quorum', 'problem', cluster.leaseWatch.isRunningOut && cutOff === null && runsOut(cluster, nowMs)],
    ...each('disk', 'warning', heartbeatDiskWarnings(heartbeatDiskStatus(cluster))),
    ...each('fence-devices', 'warning', fenceWarnings(fenceDeviceStatus(node, cluster))),
    ...each('services', 'problem', duplicateWarnings(node.log.committed, cluster)),
    ...each('services', 'problem', findingsOfChecks(cluster)),
    ...each('services', 'problem', healthWarnings(lostSupplies(node.log.committed, cluster, nowMs))),
    ...each('services', 'problem', ioErrorWarnings(node.log.committed, cluster, nowMs)),
    ...drbdWarnings(drbdStatus(node.log.committed, cluster, nowMs))
      .slice(0, maxFindings)
      .map(({ sid: _, isDown, ...found }): Line => ['services', isDown ? 'problem' : 'warning', found]),
    ['services', 'warning', input.unwatched && local(input.unwatched)],
    ...each('services', 'warning', overdueWarnings(cluster)),
    ...each('nodes', 'warning', crashWarnings(node)),
    ...each('services', 'warning', lossWarnings(node, input.losses ?? new Map())),
    ...each(
      'nodes',
      'warning',
      memberIds(cluster).flatMap((nodeId) =>
        roleOf(node, cluster, nodeId) === 'newcomer' ? heldByOther(nodeName(electorate, nodeId)) : [],
      ),
    ),
    ['quorum', 'problem', mayBeReset(cluster) && problem('this node was declared fenced, and is about to be reset')],
    ...each('nodes', 'problem', rebootWarnings(cluster)),
    ...each('services', 'problem', removalWarnings(node)),
    ['quorum', 'problem', cutOff !== null && isolationWarning(cutOff)],
    ['quorum', 'problem', input.connected && cutOff === null && stallWarning(stallOf(node, cluster), cluster, nowMs)],
  ];
}

function removalWarnings({ log: { committed } }: LocalNode): Problem[] {
  return Object.values(committed.services).flatMap(({ sid, removing, stopFailed, nodeId }) => {
    if (!removing || !stopFailed) return [];
    const text = `${sid} was removed, but may still be running on ${committed.nodes[nodeId ?? 0]?.name}, which cannot stop it`;
    return problem(text, confirmRemoval(sid));
  });
}

function rebootWarnings({ peers, electorate }: ClusterPart): Problem[] {
  return [...peers.values()].flatMap(({ nodeId, heartbeat }) =>
    heartbeat?.lrm.awaitsReboot ? rebootRequest(nodeName(electorate, nodeId)) : [],
  );
}

function overdueWarnings(cluster: ClusterPart): Problem[] {
  return memberIds(cluster).flatMap((nodeId) => {
    const overdue = reportOf(cluster, nodeId)?.lrm.overdue;
    if (overdue === undefined) return [];
    const what = counted(overdue, 'monitor is', 'monitors are');
    return problem(
      `${what} more than ${overdueMs / 1_000} s overdue on ${nodeName(cluster.electorate, nodeId)}, so crashes are detected late`,
      "raise the option max_workers, or the resources' --monitor-interval",
    );
  });
}

function crashWarnings({ log }: LocalNode): Problem[] {
  return Object.values(log.committed.nodes).flatMap((record) => {
    const why = record.state === 'online' ? instabilityOf(record) : null;
    return why === null
      ? []
      : problem(
          `${why}, so nothing fails back to it`,
          "run 'holdfast why' there, then put it into maintenance and repair it",
        );
  });
}

function deviceVoteWarnings(cluster: ClusterPart): Problem[] {
  const nodeIds = memberIds(cluster).filter((nodeId) => reportsNoDeviceVote(cluster, nodeId));
  return nodeIds.map((nodeId) =>
    problem(
      `${nodeName(cluster.electorate, nodeId)} cannot reach the quorum device, so it cannot run resources and may delay a failover`,
      'check corosync-qdevice there',
    ),
  );
}

function linkWarnings(cluster: ClusterPart, nowMs: number): Problem[] {
  return badLinkStatus(cluster, nowMs).map(({ nodes, lost }) =>
    problem(
      `${Math.round(lost * 100)} % of the messages between ${nodes.join(' and ')} are lost`,
      'check the network between them',
    ),
  );
}

/** Names the other nodes that are not in corosync's ring, although their agents are heard. */
function outOfRing(cluster: ClusterPart, nowMs: number): Problem[] {
  return linkReports(cluster, nowMs)
    .filter(({ nodeId, inRing }) => !inRing && nodeId !== cluster.selfId)
    .map(({ nodeId }) => nodeName(cluster.electorate, nodeId))
    .map((name) =>
      problem(
        `corosync is not running on ${name}, but its agent is`,
        "check its network links, then corosync's journal there",
      ),
    );
}

function notConnected(cluster: ClusterPart | null): Problem {
  return (cluster?.aside.state ?? 'in') === 'in'
    ? problem('corosync does not answer, so this status may be out of date', 'start corosync, or check its journal')
    : problem(
        'corosync was stopped on this node because of bad links, and will be restarted when they recover',
        'check the network',
      );
}

/** Returns a warning for each permission that the watchdog thread lacks, with the possible consequence. */
export function keeperWeaknesses({ realtime, memoryLocked }: KeeperStats): Problem[] {
  const lacks = [
    !realtime &&
      problem('the watchdog thread has no real-time priority, so it may pet too late under load', 'raise LimitRTPRIO='),
    !memoryLocked &&
      problem(
        'the memory of the watchdog thread is not locked, so it may pet too late under memory pressure',
        'raise LimitMEMLOCK=',
      ),
  ];
  return lacks.filter((line) => line !== false);
}

export function pauseWarning(hypervisor: string): Problem {
  return problem(
    `this node is a VM (${hypervisor})`,
    'never pause it, because neither its watchdog nor its clocks notice a pause, and its resources would then run twice',
  );
}

/** More warnings than this would hide the others. */
const maxFindings = 5;

/**
 * Returns the findings of all nodes that do not prevent a start, such as a resource that runs twice or starts at boot.
 */
function findingsOfChecks({ peers, electorate }: ClusterPart): Problem[] {
  const found = [...peers.values()].flatMap(({ nodeId, load }) =>
    (load?.obstacles ?? []).flatMap(({ sid, text, prevents, remedyAt }) =>
      prevents
        ? []
        : prefixed(
            `${sid} on ${nodeName(electorate, nodeId)}: `,
            remedyAt ? { text, remedy: text.slice(remedyAt) } : withMarkedRemedy(text),
          ),
    ),
  );
  const rest = found.length - maxFindings;
  return [
    ...found.slice(0, maxFindings),
    ...(rest > 0 ? [problem(`${rest} more of this kind`, "see 'holdfast check SID'")] : []),
  ];
}

function heldByOther(name: string): Problem {
  return problem(
    `${name} is a new host, and gets no resources until the previous host with its node id is fenced`,
    `if the old host is powered off, run 'holdfast confirm-off ${name}'`,
  );
}

function runsOut({ lease, watchdog }: ClusterPart, nowMs: number): Problem | false {
  const leftS = Math.max(0, Math.round((lease.deadlineMs - nowMs) / 1_000));
  return (
    isEnforced(watchdog) &&
    problem(`this node will self-fence in ${leftS} s unless it reaches enough other nodes again`, 'check its network')
  );
}

export function protectionLevel(protection: Protection): Warning['level'] {
  return protection.startsWith('protected') ? 'warning' : 'problem';
}

/** Returns a warning about what this node's watchdog does not protect against; null if the protection is complete. */
export function protectionWarning(
  protection: Protection,
  device: string | null,
  cause: Problem | null,
): Problem | null {
  switch (protection) {
    case 'protected':
      return cause;
    case 'not needed (witness)':
    case 'not needed (observing)':
      return null;
    case 'protected (hardware not validated)':
      return prefixed(
        'protected by softdog, and by hardware that is not yet proved to reset a hung kernel; ',
        cause ?? problem('it is not validated', "run 'holdfast watchdog validate'"),
      );
    case 'protected (not by hardware)':
      if (cause !== null) return prefixed('protected only by softdog, which cannot reset a hung kernel; ', cause);
      return problem(
        `protected, but ${device} is not hardware, and cannot reset a hung kernel`,
        "load this board's watchdog driver, see 'holdfast watchdog list'",
      );
    case 'UNPROTECTED (emulated)':
      return problem(
        'UNPROTECTED, because an emulated watchdog cannot reset a real host',
        'remove watchdog.emulator from holdfast.conf',
      );
    case 'UNPROTECTED (unvalidated)':
    case 'UNPROTECTED (no watchdog)':
      if (cause !== null) return prefixed('UNPROTECTED, so this node gets no new resources: ', cause);
      return problem(
        `UNPROTECTED, because ${device} has never been seen to reset this node`,
        "run 'holdfast watchdog validate', or remove watchdog.allowUnvalidated from holdfast.conf",
      );
  }
}

/** Corosync delivers every message to its sender too, so silence means that it is hung. */
function deliversNothing({ nowMs }: ReportInput, cluster: ClusterPart): Problem | false {
  const silentMs = nowMs - (cluster.heartbeats.heardMs.get(cluster.selfId) ?? nowMs);
  if (silentMs < 3 * heartbeatMs) return false;
  const silence = `corosync has delivered nothing for ${Math.round(silentMs / 1_000)} s`;
  const { otherIds, links } = cluster;
  const isHeard = (nodeId: number): boolean => nowMs - (links.heard.get(nodeId)?.atMs ?? 0) < 3 * heartbeatMs;
  // After a network failure, its ring takes a few seconds to form again.
  if (otherIds.length > 0 && !otherIds.some(isHeard)) {
    return problem(
      `${silence}, and no other node is reachable over the network`,
      "check the network, then corosync's journal",
    );
  }
  return problem(`${silence}, so this status may be out of date`, "check corosync's journal");
}

/** A cluster that is merely forming has a view by then. */
const unexplainedMs = 30_000;

function stallWarning(stall: Stall | null, cluster: ClusterPart, nowMs: number): Problem | null {
  if (stall === null || stall.cause === 'no-device-vote') return null;
  const { progress, replica } = cluster;
  const obstacle = forceObstacle(cluster, nowMs);
  if (stall.cause === 'no-quorum')
    return problem(
      'there is no quorum, so nothing can be committed and this status may be out of date',
      obstacle === onlyWitnesses
        ? obstacle.remedy
        : `bring back the missing nodes${obstacle === null ? `, or ${forceQuorum} if they are off for good` : ''}`,
    );
  if (stall.cause === 'no-view' && logConflicts(cluster, nowMs).length > 0)
    return problem('this node cannot commit while the logs are in conflict');
  // Only the candidate knows why no view starts, and a view that cannot commit gives no cause.
  const isUnexplained = replica.waitingFor === null && progress.stalledMs > unexplainedMs;
  const hint = isUnexplained
    ? (obstacle?.remedy ??
      `see 'holdfast status' on the other nodes, and if nodes or stores are lost for good, ${forceQuorum}`)
    : undefined;
  if (stall.cause === 'no-view' && replica.waitingFor !== null)
    return problem('the cluster cannot commit yet', replica.waitingFor);
  return problem(`the cluster cannot commit${stall.cause === 'no-view' ? ' yet' : ''} (${stall.text})`, hint);
}

export function badLinkStatus(cluster: ClusterPart, nowMs: number): StatusReport['badLinks'] {
  const name = (nodeId: number): string => nodeName(cluster.electorate, nodeId);
  return provenBadLinks(linkReports(cluster, nowMs)).map(({ a, b, pulses }) => ({
    nodes: [name(a), name(b)],
    lost: pulses / countedPulses,
  }));
}

export function presentProtection({ node, protection }: ReportInput): Protection {
  return node.cluster === null ? protection : (protectionOf(node, node.cluster) as Protection);
}
