/** When the warnings of the table are notified, and in which words. Most rows need only `lasting` or `lastingOnNode`. */

import { isInquorate } from '../../core/log/membership.js';
import { stallOf } from '../../core/node/progress.js';
import { risksOf } from '../../core/node/risks.js';
import type { NodeRecord } from '../../core/state/cluster-state.js';
import { list, plural } from '../../core/text.js';
import { hasOwnFault, ownFaultAgeMs } from '../health.js';
import type { ReportInput } from '../input.js';
import { ifNodeFails } from '../verdicts/failure.js';
import { outageOf } from './quorum.js';
import type { Notice, Occasion } from './row.js';

/** An agent or corosync restart takes less than this. */
const restartS = 15;
/** A cluster that has just been powered on, a view change, or a restart of libvirtd or of the storage takes less. */
const minuteS = 60;
/** A reboot takes less than this. */
export const lastingS = 900;
/** Planned work takes less, so it has probably been forgotten. */
export const forgottenS = 12 * 3_600;

/** For a loss of protection that the cluster as a whole has. */
export function lasting(afterS = lastingS): Notice {
  const isUnknown = ({ node }: ReportInput): boolean => node.cluster?.replica.view == null;
  return { afterS, scope: 'cluster', isUnknown };
}

/** For a loss of protection that one node has. */
export function lastingOnNode(afterS = lastingS): Notice {
  return { afterS, scope: 'node' };
}

/** @param predicate follows the name of the node */
function titledOnNode(predicate: string, afterS: number): Notice {
  return { ...lastingOnNode(afterS), title: ({ node }) => `${node} ${predicate}` };
}

/** For a loss of redundancy, which is no news while a node is in maintenance or lost, or the cluster cannot commit. */
export function noSpare(title: string): Notice {
  // Nothing else is sent if a node does not return from a clean shutdown.
  const isAway = ({ maintenance, state, bootId, shutDownBootId }: NodeRecord): boolean =>
    maintenance || ((state === 'unknown' || state === 'fence') && shutDownBootId !== bootId);
  const isExpected = ({ node }: ReportInput): boolean =>
    Object.values(node.log.committed.nodes).some(isAway) || (node.cluster && stallOf(node, node.cluster)) !== null;
  return { ...lasting(), title: () => title, isExpected, coveredBy: 'drbd-degraded' };
}

/** For a failure of one node, which is recorded as an incident. */
function ofNode(afterS: number, predicate: string, solved: string): Notice {
  return { ...titledOnNode(predicate, afterS), solved: ({ node }) => `${node} ${solved}`, isIncident: true };
}

/** For a failure of the cluster, which is recorded as an incident. */
function ofCluster(afterS: number, title: string, solved: string): Notice {
  return { afterS, scope: 'cluster', title: () => title, solved: () => solved, isIncident: true };
}

/** `risksOf` returns only the most urgent kind, and nothing without quorum. */
function hidesRisks({ node }: ReportInput): boolean {
  if (node.cluster?.replica.view == null || isInquorate(node.membership)) return true;
  return risksOf(node, node.cluster).some(({ kind }) => ['exit-waits', 'forced', 'stuck-change'].includes(kind));
}

function lostSupplyTitle({ node, status }: Occasion): string {
  const names = status().lostSupplies.flatMap((each) => (each.node === node ? `the ${each.kind} ${each.name}` : []));
  return `${node} cannot use ${list(names.length > 3 ? [...names.slice(0, 3), 'more'] : names)}`;
}

/** Only the manager knows which node the search for a vanished VM waits for. */
function awaitedProbes({ subjects, status }: Occasion): string {
  const waiting = status().services.filter(({ sid, waitsFor }) => waitsFor !== undefined && subjects.includes(sid));
  return waiting.map(({ sid, detail }) => `${sid}: ${detail}`)[0] ?? '';
}

function effectOfStall({ status }: Occasion): string {
  const causes = status().warnings.filter(({ about }) => about === 'links' || about === 'corosync');
  const effect = 'Nothing has been committed for a minute. If a resource or a node fails now, there is no failover.';
  return [effect, ...causes.map(({ text }) => text)].join('\n');
}

function diskSolved({ status }: Occasion): string {
  const isProved = status().pulseDisk?.nodes.every(({ state }) => state === 'ok') ?? false;
  return isProved ? 'All nodes can reach the heartbeat disk again' : 'No node reports a heartbeat disk fault any more';
}

/** Returns the nodes of the fence devices that a notification is about. */
function ownersOf({ subjects, status }: Occasion): string[] {
  return [...new Set(status().fenceDevices.flatMap(({ id, node }) => (subjects.includes(id) ? node : [])))];
}

function effectOfDevices(occasion: Occasion): string {
  const [report, names] = [occasion.status(), ownersOf(occasion)];
  const nodes = report.nodes.filter(({ name }) => names.includes(name));
  return nodes.map((node) => `If ${node.name} fails now, ${ifNodeFails(report, node).text}.`).join('\n');
}

// ---- one node ----

export const bug = ofNode(0, 'has hit a bug', 'has not hit its bug again');
export const unprotected: Notice = {
  ...ofNode(restartS, 'is not protected by its watchdog', 'is protected by its watchdog again'),
  event: 'node-unprotected',
  effect: () => 'If it is lost now, its resources cannot fail over until it is back.',
};
export const noQuorum: Notice = {
  ...titledOnNode('has no quorum', minuteS),
  event: 'no-quorum',
  solved: ({ node }) => `${node} has quorum again`,
  isUnknown: ({ node }) => isInquorate(node.membership),
};
export const selfFence: Notice = {
  ...noQuorum,
  afterS: restartS,
  title: ({ node, status }) => `${node} ${status().cluster.quorate ? 'is about to self-fence' : 'has no quorum'}`,
};
export const logConflict: Notice = {
  ...ofNode(restartS, 'hears nodes with a different log', 'no longer hears a node with a different log'),
  scope: 'view',
};
export const storeFailed: Notice = {
  ...ofNode(restartS, 'cannot write to its disk', 'can write to its disk again'),
  effect: () => 'The cluster continues without its vote. If too many nodes have this fault, the cluster cannot commit.',
};
export const unknownState: Notice = {
  ...ofNode(minuteS, '', 'knows the state of its resources again'),
  title: ({ node, subjects }) =>
    `${node} cannot determine whether ${list(subjects)} ${plural(subjects.length, 'is', 'are')} running`,
  effect: awaitedProbes,
};
export const supplyLost: Notice = {
  ...ofNode(0, '', 'can use its storage and networks again'),
  title: lostSupplyTitle,
  isUnknown: ({ node }) => hasOwnFault(node.cluster),
  ageMs: ({ node }) => ownFaultAgeMs(node.cluster),
};
export const paused = { ...titledOnNode('has VMs that an I/O error has paused', 300), coveredBy: 'supply-lost' };
/** The agent of the next boot does not know this alert. `node-lost` ends when the node is back. */
export const reboot = lastingOnNode(0);

// ---- the cluster ----

export const noDecisions: Notice = {
  ...ofCluster(minuteS, 'The cluster cannot commit', 'The cluster can commit again'),
  event: 'no-decisions',
  effect: effectOfStall,
};
export const noNetwork: Notice = {
  ...ofCluster(minuteS, 'The network between the nodes is down', 'The cluster can commit again'),
  event: 'no-decisions',
  ageMs: (input) => outageOf(input)?.ms,
  // If the heartbeat disk fails too, the network is still down.
  isUnknown: ({ node: { cluster } }) => cluster?.replica.view === null && cluster.isolation.others === null,
};
export const mtu = ofCluster(
  minuteS,
  'Large packets are lost between the nodes',
  'Large packets pass between all nodes again',
);
export const quorumAtRisk = { ...noSpare('The cluster would not survive the loss of a node'), isUnknown: hidesRisks };
export const deviceLost: Notice = {
  ...lasting(2 * minuteS),
  title: () => 'The quorum device is unreachable',
  event: 'quorum-device-lost',
};
export const diskFailed: Notice = {
  ...ofCluster(minuteS, '', ''),
  event: 'pulse-disk-failed',
  title: ({ subjects }) => `${list(subjects)} cannot reach the heartbeat disk`,
  effect: () => 'Resources keep running. If the whole network fails before the disk is back, nodes will self-fence.',
  solved: diskSolved,
};
/** A BMC restart takes less than five minutes. */
export const devicesFailed: Notice = {
  ...ofCluster(5 * minuteS, '', 'All fence devices are working again'),
  title: (occasion) => `The fence devices of ${list(ownersOf(occasion))} are not working`,
  effect: effectOfDevices,
};
/** A reboot and the resync after it usually take less than ten minutes. */
export const drbdDegraded: Notice = {
  event: 'drbd-degraded',
  afterS: 10 * minuteS,
  scope: 'cluster',
  title: ({ subjects }) => `DRBD is degraded for ${list(subjects)}`,
  solved: () => 'All DRBD replicas are current again',
};
export const drbdDown: Notice = { ...drbdDegraded, afterS: minuteS };
export const disarmed: Notice = {
  ...lasting(forgottenS),
  title: () => 'The cluster is still disarmed',
  ignoresDisarm: true,
};
/** Nobody may be watching a run. An operator who has paused it is only reminded. */
export const rebootPaused: Notice = {
  ...lasting(0),
  solved: () => 'The rolling reboot is no longer paused',
  isExpected: ({ node }) => node.log.committed.rollingReboot?.pause?.by === 'operator',
};
/** A switchover takes less than three minutes. */
export const proxmox = ofCluster(
  180,
  'Guests of Proxmox VE may be unprotected',
  'The problem with Proxmox VE is solved',
);
