/**
 * The alerts, with the text of each. They are written for an operator who is paged at night: what has happened, why,
 * and what comes next. The report for the next morning is in src/incidents.
 *
 * An alert begins with one committed command, or with a state of this node. All its consequences belong to it, so the
 * loss of a node with 200 resources leads to two or three messages and not to 600.
 */

import type { Proof } from '../core/fencing/proofs.js';
import { isProof, proofWords } from '../core/fencing/proofs.js';
import { isEnforced } from '../core/fencing/watchdog-control.js';
import { largePacketProblems } from '../core/links/large-packets.js';
import { isInquorate } from '../core/log/membership.js';
import { leads } from '../core/log/replica.js';
import { unseen } from '../core/lrm/report.js';
import { healthFaults, lastingS } from '../core/manager/health/faults.js';
import { isWanted } from '../core/manager/input.js';
import { sortedUnique } from '../core/names.js';
import { rebootRequest } from '../core/node/fenced-boot.js';
import { protectionOf } from '../core/node/heartbeats.js';
import type { LocalNode } from '../core/node/local-node.js';
import { isInView } from '../core/node/members.js';
import { linkReports } from '../core/node/pulses.js';
import { textsOf } from '../core/problem.js';
import type { NodeRecord, ServiceRecord } from '../core/state/cluster-state.js';
import { needsFencing } from '../core/state/service-states.js';
import { list, plural } from '../core/text.js';
import type { NotificationEvent } from '../ports/notifier.js';
import { oneLine } from '../resets/report.js';
import { fenceDeviceStatus, fenceWarnings } from '../status/fence-devices.js';
import { healthWarnings, lostSupplies } from '../status/health.js';
import { heartbeatDiskStatus } from '../status/heartbeat-disk/verdict.js';
import { isolationWarning } from '../status/isolation.js';
import type { AgentEvent, FenceDeviceStatus, NodeHeartbeatDisk, NodeStatus, StatusReport } from '../status/report.js';
import { isKept } from '../status/running.js';
import type { StallDetector } from './stall-detector.js';

export interface Alert {
  readonly event: NotificationEvent;
  /** Tells apart local alerts of one event that can be open together. */
  readonly key?: string;
  readonly node: string | null;
  /** It concerns the notifying node itself, so it continues without a view of the cluster. */
  readonly isLocal?: true;
  /** Returns the notification to send; null while it is too early for that. */
  begin(ageMs: number): Account | null;
  /** An alert that is over before it was sent is dropped. */
  isOver(): boolean;
  end(): Account;
  /**
   * Called before `begin` has returned anything. True if it will include this event, which then needs no alert of its
   * own.
   */
  covers?(event: AgentEvent['detail']): boolean;
  /** Called after `begin` has returned something. True if this event only repeats it. */
  repeats?(event: AgentEvent['detail']): boolean;
}

export interface Account {
  readonly title: string;
  /** Sentences and lines that follow the title. */
  readonly more: string;
  readonly resources?: readonly string[];
  /** False if all is well again, so that no `solved` message follows. Default true. */
  readonly isProblem?: boolean;
  /** The age of the fault, if it began before the alert. */
  readonly ageMs?: number | null;
}

/** Everything that alerts are evaluated on. The report is expensive, so it is only built for a notification. */
export interface Knowledge {
  readonly node: LocalNode;
  readonly status: () => StatusReport;
  readonly decisions: Pick<StallDetector, 'areMissing' | 'isNotifier'>;
}

/** An agent or corosync restart takes less than this. */
const patienceMs = 15_000;
/** A cluster that has just been powered on reaches quorum within this time. */
const assemblyMs = 60_000;
/** The resources of a lost node have this long to start elsewhere. Those that take longer are named as not running. */
const recoveryMs = 120_000;
/**
 * How long the cluster must be unable to commit. A view change takes less, as does a corosync restart that clears the
 * fault.
 */
const undecidedMs = 60_000;
/** Resources that fail together share one notification. */
const gatherMs = 10_000;
const maxLines = 10;
const maxMonitored = 3;

/** Returns the alert that begins with a committed command, as the event stream describes it; null if none does. */
export function alertFor(known: Knowledge, { command, nodeId, sid, state, proof }: AgentEvent['detail']) {
  const record = known.node.log.committed.nodes[Number(nodeId)];
  if (command === 'service-state' && state === 'error') return resourceError(known, String(sid));
  if (command === 'node-fenced' && record !== undefined && typeof proof === 'string' && isProof(proof))
    return nodeFenced(known, record, proof);
  // A node that shuts down cleanly is still in the view when it reports that it runs nothing.
  const { cluster } = known.node;
  const isIsolated = command === 'node-released' && (cluster === null || !isInView(cluster, record?.nodeId ?? null));
  if (isIsolated && record !== undefined) return nodeFenced(known, record, 'withdrawal');
  // The loss of a node in maintenance is planned, so it needs no notification.
  const isUnplanned = command === 'node-state' && state === 'unknown' && record?.maintenance === false;
  return isUnplanned ? nodeLost(known, record) : null;
}

// ---- nodes ----

function nodeLost({ node, status }: Knowledge, { nodeId, name }: NodeRecord): Alert {
  const now = (): string | undefined => node.log.committed.nodes[nodeId]?.state;
  return {
    event: 'node-lost',
    node: name,
    begin: (ageMs) => {
      if (ageMs < patienceMs) return null;
      const sids = Object.values(node.log.committed.services)
        .filter((service) => service.nodeId === nodeId && needsFencing(service.state) && isWanted(service))
        .map(({ sid }) => sid);
      const shown = status().nodes.find((each) => each.nodeId === nodeId);
      const more = `It is unreachable from the other nodes. ${shown === undefined ? '' : fateOf(shown, sids, isKept(shown, status()))}`;
      return { title: `${name} is lost`, more, resources: sids };
    },
    isOver: () => now() !== 'unknown' && now() !== 'fence',
    end: () => ({ title: now() === 'online' ? `${name} is back` : `${name} was removed from the cluster`, more: '' }),
  };
}

/** Describes what happens to the resources of a lost node. */
function fateOf(node: NodeStatus, sids: readonly string[], isKept: boolean): string {
  const { name, unprotected, takeoverInMs, state, heardOnDiskOnly } = node;
  if (state === 'released') return 'It is isolated and has released its resources, which now start elsewhere.';
  if (sids.length === 0) return 'It ran nothing that needs to fail over.';
  if (unprotected) {
    const remedy = `Start its agent, or power the node off and run 'holdfast confirm-off ${name} --yes' to start them elsewhere`;
    return `No watchdog will reset it, so its resources cannot fail over until it is back: ${list(sids)}. ${remedy}.`;
  }
  if (isKept) return `It is isolated and keeps running its resources, which cannot be moved: ${list(sids)}.`;
  if (heardOnDiskOnly)
    return `It is isolated and is releasing its resources, so that they can start elsewhere: ${list(sids)}.`;
  const inS = Math.ceil((takeoverInMs ?? 0) / 1_000);
  const when = state === 'fenced' || inS <= 0 ? 'now' : `in about ${inS} s, when it must have been reset`;
  return `Its resources fail over ${when}: ${list(sids)}.`;
}

/** Returns null if the node ran nothing that has to be recovered. */
function nodeFenced(known: Knowledge, { nodeId, name }: NodeRecord, proof: Proof): Alert | null {
  const { services } = known.node.log.committed;
  const sids = Object.values(services)
    .filter((service) => service.nodeId === nodeId && (service.state === 'fence' || service.state === 'recovery'))
    .filter(isWanted)
    .map(({ sid }) => sid);
  if (sids.length === 0) return null;
  let down: readonly string[] | null = null;
  return {
    event: 'node-fenced',
    node: name,
    begin: (ageMs) => {
      const left = sids.filter((sid) => !isFine(known, sid));
      if (ageMs < recoveryMs && left.some((sid) => known.node.log.committed.services[sid]?.state !== 'error'))
        return null;
      down = left;
      const head = `${name} ${proofWords[proof].title}`;
      if (left.length === 0) {
        const title = `${head}, and its resources are running again`;
        return { title, more: `Recovered: ${list(sids)}.`, resources: sids, isProblem: false };
      }
      const title = `${head}, and ${left.length} of its ${sids.length} resources ${plural(left.length, 'is', 'are')} still down`;
      return { title, more: reasons(known, left), resources: left };
    },
    isOver: () => down?.every((sid) => isFine(known, sid)) ?? false,
    end: () => recovered(known, down ?? []),
    covers: ({ command, sid }) => command === 'service-state' && sids.includes(String(sid)),
    repeats: ({ command, sid }) => command === 'service-state' && down?.includes(String(sid)) === true,
  };
}

// ---- resources ----

function resourceError(known: Knowledge, first: string): Alert {
  let sids = [first];
  return {
    event: 'resource-error',
    node: null,
    begin: (ageMs) => {
      if (ageMs < gatherMs) return null;
      sids = sids.filter((sid) => !isFine(known, sid));
      const title = `${list(sids)} ${plural(sids.length, 'is', 'are')} in error`;
      const name = sids.length === 1 ? sids[0] : 'SID';
      const next = known.node.log.committed.options.retryErrors
        ? `Holdfast retries every few minutes until the cause is fixed. 'holdfast disable ${name}' ends the attempts.`
        : `Holdfast does not retry. Fix the cause, then run 'holdfast disable ${name}' and 'holdfast enable ${name}'.`;
      return { title, more: `${reasons(known, sids)}\n${next}`, resources: sids };
    },
    isOver: () => sids.every((sid) => isFine(known, sid)),
    end: () => recovered(known, sids),
    covers: ({ command, sid, state }) => {
      if (command !== 'service-state' || state !== 'error') return false;
      sids = sortedUnique([...sids, String(sid)]);
      return true;
    },
    repeats: ({ command, sid, state }) =>
      command === 'service-state' && state === 'error' && sids.includes(String(sid)),
  };
}

function serviceOf({ node }: Knowledge, sid: string): ServiceRecord | undefined {
  return node.log.committed.services[sid];
}

function isRunning(known: Knowledge, sid: string): boolean {
  const service = serviceOf(known, sid);
  return service?.state === 'migrate' || (service?.state === 'started' && service.running);
}

/** True if the resource runs, or is no longer supposed to. */
function isFine(known: Knowledge, sid: string): boolean {
  const service = serviceOf(known, sid);
  return service === undefined || !isWanted(service) || isRunning(known, sid);
}

/** Returns one line for each resource that does not run, with the reason. */
function reasons({ status }: Knowledge, sids: readonly string[]): string {
  const shown = new Map(status().services.map((service) => [service.sid, service]));
  const lines = sids.slice(0, maxLines).map((sid) => {
    const { state = 'removed', node = null, detail = null } = shown.get(sid) ?? {};
    const where = state === 'error' && node !== null ? ` on ${node}` : '';
    return oneLine(`${sid}${where}: ${detail ?? state}`);
  });
  const rest = sids.length - lines.length;
  return [...lines, ...(rest > 0 ? [`and ${rest} more: see 'holdfast status'`] : [])].join('\n');
}

function recovered(known: Knowledge, sids: readonly string[]): Account {
  const running = sids.filter((sid) => isRunning(known, sid));
  const title =
    running.length > 0
      ? `${list(running)} ${plural(running.length, 'is', 'are')} running again`
      : `${list(sids)} ${plural(sids.length, 'is', 'are')} no longer supposed to run`;
  return { title, more: '', resources: sids };
}

// ---- the whole cluster ----

// Both last as long as all nodes see them, and the node with the lowest id notifies. So a change of that node ends
// neither.

function noDecisions({ decisions, node, status }: Knowledge): Alert {
  return {
    event: 'no-decisions',
    node: null,
    isLocal: true,
    begin: (ageMs) => {
      if (ageMs < undecidedMs || !decisions.isNotifier) return null;
      const { cutOff } = status();
      if (cutOff?.kind === 'no-network') {
        const title = 'The network between the nodes is down';
        return { title, more: `${isolationWarning(cutOff).text}.`, ageMs: cutOff.ms };
      }
      const causes = ['links', 'corosync', 'quorum'].flatMap((about) =>
        status().warnings.filter((warning) => warning.about === about && warning.level !== 'note'),
      );
      const more = [
        'Nothing has been committed for a minute. If a resource or a node fails now, there is no failover.',
        ...causes.map(({ text }) => oneLine(text)),
        ...[node.cluster?.replica.waitingFor ?? []].flat(),
      ].join('\n');
      return { title: 'The cluster cannot commit', more };
    },
    isOver: () => !decisions.areMissing,
    end: () => ({ title: 'The cluster can commit again', more: '' }),
  };
}

function largePacketsLost({ node, decisions }: Knowledge): Alert {
  const problems = (): readonly string[] => {
    const { cluster } = node;
    return cluster === null
      ? []
      : textsOf(largePacketProblems(linkReports(cluster, cluster.links.sentMs), cluster.electorate));
  };
  return {
    event: 'mtu-mismatch',
    node: null,
    isLocal: true,
    begin: (ageMs) => {
      if (ageMs < assemblyMs || !decisions.isNotifier) return null;
      return { title: 'Large packets are lost between the nodes', more: problems().join('\n') };
    },
    isOver: () => problems().length === 0,
    end: () => ({ title: 'Large packets pass between all nodes again', more: '' }),
  };
}

/** The disk is only needed when the network fails, so a short storage restart needs no notification. */
const diskPatienceMs = 60_000;

function heartbeatDiskFailed({ node, decisions }: Knowledge): Alert {
  const all = (): readonly NodeHeartbeatDisk[] => (node.cluster && heartbeatDiskStatus(node.cluster))?.nodes ?? [];
  const failing = () => all().filter(({ state }) => state === 'failed' || state === 'other');
  return {
    event: 'pulse-disk-failed',
    node: null,
    isLocal: true,
    begin: (ageMs) => {
      if (ageMs < diskPatienceMs || !decisions.isNotifier) return null;
      const nodes = failing();
      const reasons = nodes.map(({ node: name, path, problem }) =>
        oneLine(`${name}: ${path} ${problem ?? 'is not the same disk as on the other nodes'}`),
      );
      return {
        title: `${list(nodes.map(({ node: name }) => name))} cannot reach the heartbeat disk`,
        more: [
          'Resources keep running. If the whole network fails before the disk is back, nodes will self-fence.',
          ...reasons,
        ].join('\n'),
      };
    },
    isOver: () => failing().length === 0,
    end: () => {
      const unproven = all().flatMap(({ node: name, state }) => (state === 'ok' ? [] : [name]));
      if (unproven.length === 0) return { title: 'All nodes can reach the heartbeat disk again', more: '' };
      const more = `It is not known to work on ${list(unproven)}: see 'holdfast disk'.`;
      return { title: 'No node reports a heartbeat disk fault any more', more };
    },
  };
}

/** A BMC restart takes less than this. */
const devicePatienceMs = 300_000;

function fenceDevicesFailed({ node, decisions }: Knowledge): Alert {
  const failing = (): readonly FenceDeviceStatus[] =>
    fenceDeviceStatus(node, node.cluster).filter(({ state, failures }) => state === 'doubted' || failures.length > 0);
  return {
    event: 'fence-device-failed',
    node: null,
    isLocal: true,
    begin: (ageMs) => {
      if (ageMs < devicePatienceMs || !decisions.isNotifier) return null;
      const devices = failing();
      const names = sortedUnique(devices.map((device) => device.node));
      const nodes = list(names);
      return {
        title: `The fence devices of ${nodes} are not working`,
        more: [
          `If ${plural(names.length, nodes, 'one of these nodes')} is lost now, its failover takes a minute.`,
          ...textsOf(fenceWarnings(devices)).map(oneLine),
        ].join('\n'),
      };
    },
    isOver: () => failing().length === 0,
    end: () => ({ title: 'All fence devices are working again', more: '' }),
  };
}

// ---- this node ----

function healthFaultAlert({ node }: Knowledge, name: string): Alert {
  const self = () => node.cluster?.peers.get(node.cluster.selfId);
  return {
    event: 'supply-lost',
    node: name,
    isLocal: true,
    begin: () => {
      const all = node.cluster === null ? [] : lostSupplies(node.log.committed, node.cluster, self()?.heardMs ?? 0);
      const lost = all.filter((each) => each.node === name);
      if (lost.length === 0) return null;
      const names = lost.slice(0, maxMonitored).map((each) => `the ${each.kind} ${each.name}`);
      return {
        title: oneLine(`${name} cannot use ${list(lost.length > maxMonitored ? [...names, 'more'] : names)}`),
        more: textsOf(healthWarnings(lost)).slice(0, maxLines).map(oneLine).join('\n'),
        resources: sortedUnique(lost.flatMap(({ sids }) => sids)),
        ageMs: lastingS * 1_000,
      };
    },
    // Only its own report counts: the fault does not end when other nodes leave, or when corosync delivers nothing.
    isOver: () => {
      const own = self();
      return own?.load != null && healthFaults(new Map([[own.nodeId, own.load]])).every(({ isUnused }) => isUnused);
    },
    end: () => ({ title: `The VM storage and networks of ${name} are working again`, more: '' }),
  };
}

/** A restart of libvirtd or systemd, or the search for a vanished VM, takes less than this. */
const unknownMs = 60_000;

function resourcesUnknown(known: Knowledge, name: string): Alert {
  const sids = (): string[] => {
    const { cluster, log } = known.node;
    if (cluster === null) return [];
    // A vanished VM belongs to no node, so the leader notifies.
    const all = leads(cluster.replica) ? Object.values(log.committed.services) : [];
    const vanished = all.filter((service) => service.hasVanished && isWanted(service));
    return sortedUnique([...unseen(cluster.lrm), ...vanished].map(({ sid }) => sid));
  };
  return {
    event: 'resource-unknown',
    node: name,
    isLocal: true,
    begin: (ageMs) => {
      if (ageMs < unknownMs) return null;
      const resources = sids();
      const title = `${name} cannot determine whether ${list(resources)} ${plural(resources.length, 'is', 'are')} running`;
      return { title, more: `Nothing is restarted until that is known.\n${reasons(known, resources)}`, resources };
    },
    isOver: () => sids().length === 0,
    end: () => ({ title: `${name} knows the state of its resources again`, more: '' }),
  };
}

/** Returns the alerts that only this node can raise, because they are not in the log or the log is unavailable. */
export function localAlerts(known: Knowledge, name: string): readonly Alert[] {
  const { node, status } = known;
  return [
    noDecisions(known),
    largePacketsLost(known),
    heartbeatDiskFailed(known),
    fenceDevicesFailed(known),
    healthFaultAlert(known, name),
    resourcesUnknown(known, name),
    {
      event: 'node-unprotected',
      node: name,
      isLocal: true,
      begin: (ageMs) => {
        if (ageMs < patienceMs) return null;
        const more =
          `Reason: ${status().watchdog.detail ?? 'its watchdog does not work'}. The node gets no new resources. If it ` +
          "is lost now, its resources cannot fail over until it is back. See 'holdfast watchdog list'.";
        return { title: `${name} is not protected by its watchdog`, more };
      },
      isOver: () => node.cluster === null || protectionOf(node, node.cluster) !== 'UNPROTECTED (no watchdog)',
      end: () => ({ title: `${name} is protected by its watchdog again`, more: '' }),
    },
    {
      event: 'reboot-required',
      node: name,
      isLocal: true,
      begin: () => ({ title: `${name} has to be rebooted`, more: `${rebootRequest(name).text}.` }),
      // The agent of the next boot does not know this alert. `node-lost` ends when the node is back.
      isOver: () => node.cluster?.fencedBoot.phase !== 'awaiting-reboot',
      end: () => ({ title: `${name} takes resources again`, more: '' }),
    },
    {
      event: 'store-failed',
      node: name,
      isLocal: true,
      begin: (ageMs) => {
        if (ageMs < patienceMs) return null;
        const more = `Reason: ${status().store.detail ?? 'unknown'}. The cluster continues without its vote. If too many nodes have this fault, the cluster cannot commit.`;
        return { title: `${name} cannot write to its disk`, more };
      },
      isOver: () => node.cluster?.replica.storing !== false,
      end: () => ({ title: `${name} can write to its disk again`, more: '' }),
    },
    {
      event: 'no-quorum',
      node: name,
      isLocal: true,
      begin: (ageMs) => {
        const { cluster } = node;
        const isDoomed = cluster?.leaseWatch.isRunningOut === true && isEnforced(cluster.watchdog);
        if (ageMs < (isDoomed ? patienceMs : assemblyMs)) return null;
        const { cutOff, lease } = status();
        // All nodes have this fault, and one of them reports that the cluster cannot commit.
        if (cutOff?.kind === 'no-network') return null;
        if (cutOff !== null)
          return { title: `${name} has no quorum`, more: `Reason: ${isolationWarning(cutOff).text}.` };
        const inS = Math.round(lease.remainingMs / 1_000);
        const next = isDoomed
          ? `Unless it regains quorum, it self-fences in ${inS} s, so that its resources can fail over.`
          : 'No resource starts there until it regains quorum.';
        return { title: `${name} has no quorum`, more: `Too few other nodes are reachable. ${next}` };
      },
      isOver: () => !isInquorate(node.membership),
      end: () => ({ title: `${name} has quorum again`, more: '' }),
    },
  ];
}
