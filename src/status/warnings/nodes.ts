/** The warnings about single nodes, and about the links between them. */

import { countedPulses, missingPulses, provenBadLinks } from '../../core/links/links.js';
import { instabilityOf } from '../../core/manager/planner/nodes.js';
import { refusalOf } from '../../core/node/configuration.js';
import { rebootRequest } from '../../core/node/fenced-boot.js';
import type { ClusterPart, LocalNode } from '../../core/node/local-node.js';
import { memberIds, roleOf } from '../../core/node/members.js';
import { linkReports } from '../../core/node/pulses.js';
import { aside, prefixed, problem } from '../../core/problem.js';
import { provedDead } from '../../core/state/cluster-state.js';
import { nodeName } from '../../core/state/electorate.js';
import type { ReportInput } from '../input.js';
import { remedyForUnfenceable } from '../remedies.js';
import type { StatusReport } from '../report.js';
import type { Found } from './found.js';

function about(node: string, cause: string, remedy: string): Found {
  return { ...problem(cause, remedy), node };
}

export function agentFailure({ failed }: ReportInput): Found | null {
  return (
    failed && problem(`this agent has failed and stopped working${aside(failed.message)}`, 'restart it', failed.message)
  );
}

/** The watchdog has a warning of its own. */
export function refusalWarning(
  { refusal, configuration }: ClusterPart,
  { watchdogProblem }: ReportInput,
): Found | null {
  if (refusal === null || refusal === watchdogProblem?.text) return null;
  return {
    ...prefixed('nothing can start on this node: ', refusalOf(configuration) ?? problem(refusal)),
    isLocal: true,
  };
}

export function rebootWarnings({ peers, electorate, selfId, fencedBoot }: ClusterPart): Found[] {
  return electorate.nodes.flatMap(({ nodeId, name: node }) => {
    const isOwn = nodeId === selfId && fencedBoot.phase === 'awaiting-reboot';
    return isOwn || peers.get(nodeId)?.heartbeat?.lrm.awaitsReboot ? { ...rebootRequest(node), node } : [];
  });
}

export function crashWarnings({ log }: LocalNode): Found[] {
  const remedy = "run 'holdfast why' there, then put it into maintenance and repair it";
  return Object.values(log.committed.nodes).flatMap((record) => {
    const why = record.state === 'online' ? instabilityOf(record) : null;
    return why === null ? [] : about(record.name, `${why}, so nothing fails back to it`, remedy);
  });
}

export function newcomerWarnings(cluster: ClusterPart, { node }: ReportInput): Found[] {
  return memberIds(cluster).flatMap((nodeId) => {
    const name = nodeName(cluster.electorate, nodeId);
    const cause = `${name} is a new host, and gets no resources until the previous host with its node id is fenced`;
    const remedy = `if the old host is powered off, run 'holdfast confirm-off ${name}'`;
    return roleOf(node, cluster, nodeId) === 'newcomer' ? about(name, cause, remedy) : [];
  });
}

/** A disarm has a warning of its own. */
export function exposedWarnings({ log: { committed } }: LocalNode): Found[] {
  return Object.values(committed.disarm === null ? committed.nodes : {}).flatMap((record) => {
    const { nodeId, name, bootId, unprotected, state } = record;
    const cause = `${name} may run resources without an armed watchdog, so they could not fail over`;
    const isExposed = unprotected && state !== 'gone' && !provedDead(committed, nodeId, bootId);
    return isExposed ? about(name, cause, remedyForUnfenceable(name)) : [];
  });
}

/** Names the other nodes that are not in corosync's ring, although their agents are heard. */
export function outOfRing(cluster: ClusterPart, { nowMs }: ReportInput): Found[] {
  const remedy = "check its network links, then corosync's journal there";
  return linkReports(cluster, nowMs)
    .filter(({ nodeId, inRing }) => !inRing && nodeId !== cluster.selfId)
    .map(({ nodeId }) => nodeName(cluster.electorate, nodeId))
    .map((name) => about(name, `corosync is not running on ${name}, but its agent is`, remedy));
}

export function badLinkStatus(cluster: ClusterPart, nowMs: number): StatusReport['badLinks'] {
  const name = (nodeId: number): string => nodeName(cluster.electorate, nodeId);
  return provenBadLinks(linkReports(cluster, nowMs)).map(({ a, b, pulses }) => ({
    nodes: [name(a), name(b)],
    lost: pulses / countedPulses,
  }));
}

/** Returns by node the share of its last direct heartbeats that have not arrived here. */
export function linkLoss(cluster: ClusterPart | null, nowMs: number): Record<string, number> {
  if (cluster === null) return {};
  const { otherIds, electorate, links } = cluster;
  return Object.fromEntries(
    otherIds.map((id) => [nodeName(electorate, id), missingPulses(links, id, nowMs) / countedPulses]),
  );
}

export function linkWarnings(cluster: ClusterPart, { nowMs }: ReportInput): Found[] {
  return badLinkStatus(cluster, nowMs).map(({ nodes, lost }) => {
    const cause = `${Math.round(lost * 100)} % of the messages between ${nodes.join(' and ')} are lost`;
    return { ...problem(cause, 'check the network between them'), subjects: nodes };
  });
}
