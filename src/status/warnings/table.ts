/**
 * All warnings, by their stable codes and in the order in which they are shown. The status, `doctor`, notifications,
 * incidents, the metrics and the page have no other source. holdfast-warnings(7) lists each code.
 */

import { largePacketProblems } from '../../core/links/large-packets.js';
import { mayBeReset } from '../../core/node/fenced-boot.js';
import { linkReports } from '../../core/node/pulses.js';
import { type Risk, risksOf } from '../../core/node/risks.js';
import { prefixed, problem } from '../../core/problem.js';
import { list, plural } from '../../core/text.js';
import { blockedIn, blockedWarnings } from '../blocked.js';
import { shutdownWarnings } from '../cluster-shutdown.js';
import { confWarning, keyWarning } from '../corosync-files.js';
import { drbdStatus, drbdWarnings } from '../drbd.js';
import { duplicateWarnings } from '../duplicates.js';
import { currentBoundRisks, whyBoundLags } from '../fence-bound.js';
import { failedDeviceWarnings, fenceDeviceStatus, unvalidatedDeviceWarning } from '../fence-devices.js';
import { hasOwnFault, healthWarnings, ioErrorWarnings, lostSupplies, reportedAfterMs } from '../health.js';
import { type DiskFault, heartbeatDiskWarnings } from '../heartbeat-disk/report.js';
import { heartbeatDiskStatus } from '../heartbeat-disk/verdict.js';
import { isolationOf, isolationWarning, othersIsolated } from '../isolation.js';
import { lossWarnings } from '../losses.js';
import { observingWarning, proxmoxWarnings } from '../proxmox.js';
import { bugWarnings, leadershipWarnings, logConflicts, slowDiskWarnings } from '../replicas.js';
import { versionWarnings } from '../upgrade.js';
import * as nodes from './nodes.js';
import * as quorum from './quorum.js';
import * as resources from './resources.js';
import { failureOfNode, inCluster, lasting, lastingOnNode, type Notice, type Row } from './row.js';
import * as watchdog from './watchdog.js';

/** An agent or corosync restart takes less than this. */
const restartS = 15;
/** A cluster that has just been powered on, a view change, or a restart of libvirtd or of the storage takes less. */
const minuteS = 60;

const risks = (kind: Risk['kind']) =>
  inCluster((cluster, { node }) =>
    risksOf(node, cluster).flatMap(({ kind: own, ...risk }) => (own === kind ? risk : [])),
  );
/** Another key looks like a firewall, and like a broken heartbeat disk. */
const withSameKey =
  (find: Row['find']): Row['find'] =>
  (input) =>
    !input.otherKeyIds?.length && find(input);
const disk = (fault: DiskFault) =>
  withSameKey(inCluster((cluster) => heartbeatDiskWarnings(heartbeatDiskStatus(cluster), fault)));
const drbd = (isDown: boolean) =>
  inCluster((cluster, { node, nowMs }) => drbdWarnings(drbdStatus(node.log.committed, cluster, nowMs), isDown));

const noQuorum: Notice = {
  ...lastingOnNode('has no quorum', minuteS),
  event: 'no-quorum',
  solved: ({ node }) => `${node} has quorum again`,
};
const noDecisions: Notice = {
  event: 'no-decisions',
  afterS: minuteS,
  scope: 'cluster',
  title: () => 'The cluster cannot commit',
  effect: quorum.effectOfStall,
  solved: () => 'The cluster can commit again',
  isIncident: true,
};
const drbdDegraded: Notice = {
  event: 'drbd-degraded',
  // A reboot and the resync after it usually take less.
  afterS: 600,
  scope: 'cluster',
  title: ({ subjects }) => `DRBD is degraded for ${list(subjects)}`,
  solved: () => 'All DRBD replicas are current again',
};
const byNodeLost = 'node-lost is sent';
const byRequest = 'an operator has requested it';
const noLoss = 'no protection is lost';

// biome-ignore format: one row for each line or two is easier to scan
export const warningTable = {
  'internal-error': { about: 'agent', level: 'problem', find: ({ node }) => bugWarnings(node), notify: failureOfNode('internal-error', 0, 'has hit a bug', 'has not hit its bug again') },
  'leader-impaired': { about: 'agent', level: 'problem', find: inCluster(leadershipWarnings), notify: lasting('A node is unfit to lead') },
  'agent-failed': { about: 'agent', level: 'problem', find: nodes.agentFailure, notify: 'the next agent sends internal-error' },

  'no-watchdog': { about: 'watchdog', level: 'problem', find: watchdog.warningFor('UNPROTECTED (no watchdog)'),
    notify: { ...failureOfNode('node-unprotected', restartS, 'is not protected by its watchdog', 'is protected by its watchdog again'), effect: () => 'If it is lost now, its resources cannot fail over until it is back.' } },
  'watchdog-unproved': { about: 'watchdog', level: 'problem', find: watchdog.warningFor('UNPROTECTED (unvalidated)', 'UNPROTECTED (emulated)'), notify: lastingOnNode('relies on a watchdog that is not known to reset it') },
  'watchdog-weak': { about: 'watchdog', level: 'warning', find: watchdog.warningFor('protected', 'protected (not by hardware)', 'protected (hardware not validated)'), notify: lastingOnNode('is not fully protected by its watchdog') },
  'node-is-vm': { about: 'watchdog', level: 'note', find: watchdog.vmWarning, notify: 'it is advice' },

  'corosync-unreachable': { about: 'corosync', level: 'problem', find: quorum.notConnected, notify: noQuorum },
  'corosync-key-differs': { about: 'corosync', level: 'problem', find: inCluster((cluster, { otherKeyIds = [] }) => keyWarning(cluster, otherKeyIds)), notify: lasting('The nodes have different corosync keys') },
  'corosync-conf-differs': { about: 'corosync', level: 'warning', find: inCluster(confWarning), notify: lasting('corosync.conf differs between the nodes') },
  'corosync-silent': { about: 'corosync', level: 'problem', find: inCluster(quorum.deliversNothing), notify: lastingOnNode('gets no messages from corosync') },
  'node-refuses-resources': { about: 'quorum', level: 'problem', find: inCluster(nodes.refusalWarning), notify: lastingOnNode('cannot start resources') },
  'cluster-shutdown': { about: 'services', level: 'warning', find: inCluster((cluster, { node, nowMs }) => shutdownWarnings(node, cluster, nowMs)), notify: 'cluster-shutdown is sent when it is requested' },
  'log-conflict': { about: 'store', level: 'problem', find: inCluster((cluster, { nowMs }) => logConflicts(cluster, nowMs)),
    notify: { ...failureOfNode('log-conflict', restartS, 'hears nodes with a different log', 'no longer hears a node with a different log'), scope: 'view' } },
  'store-slow': { about: 'store', level: 'warning', find: inCluster(slowDiskWarnings), notify: lastingOnNode('has a slow disk') },
  'agent-too-old': { about: 'versions', level: 'problem', find: inCluster(versionWarnings), notify: lasting('A node is excluded, because its agent is too old') },

  'link-lossy': { about: 'links', level: 'warning', find: withSameKey(inCluster(nodes.linkWarnings)), notify: lasting('Messages are lost between the nodes') },
  'mtu-mismatch': { about: 'links', level: 'warning', find: withSameKey(inCluster((cluster, { nowMs }) => largePacketProblems(linkReports(cluster, nowMs), cluster.electorate))),
    notify: { afterS: minuteS, scope: 'cluster', title: () => 'Large packets are lost between the nodes', solved: () => 'Large packets pass between all nodes again', isIncident: true } },
  'node-outside-ring': { about: 'nodes', level: 'warning', find: inCluster(nodes.outOfRing), notify: byNodeLost },
  'peer-isolated': { about: 'nodes', level: 'warning', find: inCluster((cluster, { node, nowMs }) => othersIsolated(node, cluster, nowMs)), notify: byNodeLost },
  'quorum-device-unreachable': { about: 'quorum', level: 'problem', find: inCluster(quorum.deviceVoteWarnings), notify: { ...lasting('Nodes cannot reach the quorum device', 2 * minuteS), event: 'quorum-device-lost' } },
  'timing-inconsistent': { about: 'times', level: 'warning', find: inCluster(({ times }) => times.budget.problems), notify: lastingOnNode('has times that make a failover late or impossible') },
  'fence-bound-pending': { about: 'times', level: 'warning', find: inCluster((cluster, { node }) => whyBoundLags(node, cluster)), notify: lastingOnNode('does not use the new fence bound') },
  'fence-bound-risky': { about: 'times', level: 'warning', find: inCluster((cluster, { node }) => currentBoundRisks(node, cluster)), notify: lasting('The fence bound is too short for this cluster') },
  'shutdown-waits': { about: 'quorum', level: 'warning', find: risks('exit-waits'), notify: byRequest },
  'quorum-forced': { about: 'quorum', level: 'warning', find: risks('forced'), notify: lasting('Quorum is still forced') },
  'vote-change-stuck': { about: 'quorum', level: 'warning', find: risks('stuck-change'), notify: 'no-decisions is sent' },
  'quorum-at-risk': { about: 'quorum', level: 'warning', find: risks('node-needed'), notify: lasting('The cluster would not survive the loss of a node') },
  'quorum-device-silent': { about: 'quorum', level: 'warning', find: risks('device-gone'), notify: { ...lasting('The quorum device is not voting', 2 * minuteS), event: 'quorum-device-lost' } },
  'vote-missing': { about: 'quorum', level: 'warning', find: risks('vote-missing'), notify: lasting('The vote of a node is of no use') },
  'lease-expiring': { about: 'quorum', level: 'problem', find: quorum.leaseWarning,
    notify: { ...noQuorum, afterS: restartS, title: ({ node, status }) => `${node} ${status().cluster.quorate ? 'is about to self-fence' : 'has no quorum'}` } },

  'heartbeat-disk-failed': { about: 'disk', level: 'warning', find: disk('failed'),
    notify: { event: 'pulse-disk-failed', afterS: minuteS, scope: 'cluster', title: ({ subjects }) => `${list(subjects)} cannot reach the heartbeat disk`, effect: () => 'Resources keep running. If the whole network fails before the disk is back, nodes will self-fence.', solved: nodes.diskSolved, isIncident: true } },
  'heartbeat-disk-missing': { about: 'disk', level: 'warning', find: disk('missing'), notify: lasting('Some nodes have no heartbeat disk') },
  'heartbeat-disk-slow': { about: 'disk', level: 'warning', find: disk('slow'), notify: lasting('The heartbeat disk is slow') },
  'fence-device-unvalidated': { about: 'fence-devices', level: 'warning', find: ({ node }) => unvalidatedDeviceWarning(fenceDeviceStatus(node, node.cluster)), notify: noLoss },
  // A BMC restart takes less than five minutes.
  'fence-device-failed': { about: 'fence-devices', level: 'warning', find: ({ node }) => failedDeviceWarnings(fenceDeviceStatus(node, node.cluster)),
    notify: { afterS: 300, scope: 'cluster', title: (occasion) => `The fence devices of ${list(nodes.ownersOf(occasion))} are not working`, effect: nodes.effectOfDevices, solved: () => 'All fence devices are working again', isIncident: true } },

  'resource-duplicate': { about: 'services', level: 'problem', find: inCluster((cluster, { node }) => duplicateWarnings(node.log.committed, cluster)), limit: [10, "see 'holdfast incidents'"], notify: 'resource-duplicate is sent when the copy is found' },
  'resource-unknown': { about: 'services', level: 'problem', find: inCluster(resources.unknownWarnings), limit: [5, "see 'holdfast status'"],
    notify: { ...failureOfNode('resource-unknown', minuteS, '', 'knows the state of its resources again'), title: ({ node, subjects }) => `${node} cannot determine whether ${list(subjects)} ${plural(subjects.length, 'is', 'are')} running` } },
  'resource-check-failed': { about: 'services', level: 'problem', find: inCluster(resources.findingsOfChecks), limit: [5, "see 'holdfast check SID'"], notify: lasting('The checks have found faults in resources') },
  'supply-lost': { about: 'services', level: 'problem', find: inCluster((cluster, { node, nowMs }) => healthWarnings(lostSupplies(node.log.committed, cluster, nowMs))),
    notify: { ...failureOfNode('supply-lost', 0, '', 'can use its VM storage and networks again'), title: resources.lostSupplyTitle, isUnknown: ({ node }) => hasOwnFault(node.cluster), ageMs: () => reportedAfterMs } },
  'vm-paused': { about: 'services', level: 'problem', find: inCluster((cluster, { node, nowMs }) => ioErrorWarnings(node.log.committed, cluster, nowMs)), notify: lastingOnNode('has VMs that an I/O error has paused', 5 * minuteS) },
  'drbd-down': { about: 'services', level: 'problem', find: drbd(true), limit: [5, "see 'holdfast status'"], notify: { ...drbdDegraded, afterS: minuteS } },
  'drbd-degraded': { about: 'services', level: 'warning', find: drbd(false), limit: [5, "see 'holdfast status'"], notify: drbdDegraded },
  'storage-unmonitored': { about: 'services', level: 'warning', find: ({ unwatched }) => unwatched && { ...unwatched, isLocal: true }, notify: lastingOnNode('does not monitor all VM storage') },
  'monitors-overdue': { about: 'services', level: 'warning', find: inCluster(resources.overdueWarnings), notify: lastingOnNode('detects crashes late') },
  'migration-refused': { about: 'moves', level: 'warning', find: inCluster(resources.refusalWarnings), limit: [5, "see 'holdfast check SID'"], notify: noLoss },
  'node-crashing': { about: 'nodes', level: 'warning', find: ({ node }) => nodes.crashWarnings(node), notify: byNodeLost },
  'no-failover-target': { about: 'services', level: 'warning', find: ({ node, losses }) => lossWarnings(node, losses, 'nowhere'), notify: lasting('Resources have no failover target') },
  'no-failover-memory': { about: 'services', level: 'warning', find: ({ node, losses }) => lossWarnings(node, losses, 'lackingMemory'), notify: lasting('A failover would find too little memory') },

  'node-replaced': { about: 'nodes', level: 'warning', find: inCluster(nodes.newcomerWarnings), notify: lasting('A new host gets no resources') },
  'node-unfenceable': { about: 'nodes', level: 'problem', find: ({ node }) => nodes.exposedWarnings(node), notify: lasting('Resources could not fail over, because no watchdog would reset their node', 5 * minuteS) },
  'node-fenced': { about: 'quorum', level: 'problem', find: inCluster((cluster) => mayBeReset(cluster) && problem('this node was declared fenced, and is about to be reset')), notify: 'the other nodes send node-fenced' },
  // The agent of the next boot does not know this alert. `node-lost` ends when the node is back.
  'reboot-required': { about: 'nodes', level: 'problem', find: inCluster(nodes.rebootWarnings), notify: { ...lastingOnNode('has to be rebooted', 0), solved: ({ node }) => `${node} takes resources again` } },
  'removal-stuck': { about: 'services', level: 'problem', find: ({ node }) => resources.removalWarnings(node), notify: 'resource-error is sent' },
  'node-isolated': { about: 'quorum', level: 'problem', find: inCluster((cluster, { node, nowMs }) => { const cutOff = isolationOf(node, cluster, nowMs); return cutOff !== null && cutOff.kind !== 'no-network' && isolationWarning(cutOff); }), notify: noQuorum },
  'no-network': { about: 'quorum', level: 'problem', find: (input) => { const outage = quorum.outageOf(input); return outage && isolationWarning(outage); },
    notify: { ...noDecisions, title: () => 'The network between the nodes is down', effect: () => '', ageMs: (input) => quorum.outageOf(input)?.ms, isUnknown: quorum.isAlone } },
  'no-quorum': { about: 'quorum', level: 'problem', find: inCluster(quorum.noQuorumWarning), notify: noQuorum },
  'cannot-commit': { about: 'quorum', level: 'problem', find: inCluster(quorum.noCommitWarning), notify: noDecisions },
  'resource-blocked': { about: 'services', level: 'warning', find: (input) => blockedWarnings(input.node, blockedIn(input)), limit: [5, "see 'holdfast status'"], notify: byRequest },
  'store-failed': { about: 'store', level: 'problem', find: ({ storeProblem }) => storeProblem && prefixed('this node cannot store the log: ', storeProblem),
    notify: { ...failureOfNode('store-failed', restartS, 'cannot write to its disk', 'can write to its disk again'), effect: () => 'The cluster continues without its vote. If too many nodes have this fault, the cluster cannot commit.' } },
  'keeper-weak': { about: 'watchdog', level: 'warning', find: ({ keeper }) => keeper?.state === 'armed' && watchdog.keeperWeaknesses(keeper), notify: lastingOnNode('may pet its watchdog too late') },
  // Planned work takes less, so it has probably been forgotten.
  disarmed: { about: 'watchdog', level: 'warning', find: ({ node }) => node.log.committed.disarm && problem('the cluster is disarmed, so failed resources are not recovered', "run 'holdfast arm' when you are done"),
    notify: { ...lasting('The cluster is still disarmed', 12 * 3_600), ignoresDisarm: true } },

  'proxmox-observing': { about: 'proxmox', level: 'note', find: ({ proxmox }) => proxmox?.manager === 'proxmox' && observingWarning, notify: noLoss },
  // A switchover takes less than three minutes.
  'proxmox-problem': { about: 'proxmox', level: 'problem', find: ({ proxmox }) => proxmox && proxmoxWarnings(proxmox, 'problem'), limit: [8, "run 'holdfast proxmox check'"],
    notify: { afterS: 180, scope: 'cluster', title: () => 'Guests of Proxmox VE may be unprotected', solved: () => 'The problem with Proxmox VE is solved', isIncident: true } },
  'proxmox-warning': { about: 'proxmox', level: 'warning', find: ({ proxmox }) => proxmox && proxmoxWarnings(proxmox, 'warning'), limit: [8, "run 'holdfast proxmox check'"], notify: noLoss },
  'config-invalid': { about: 'agent', level: 'warning', find: ({ configProblem }) => configProblem, notify: lastingOnNode('has an invalid holdfast.conf') },
  'channel-failed': { about: 'notifications', level: 'warning', find: ({ channelProblems }) => channelProblems, notify: lastingOnNode('cannot send notifications through a channel') },
  'unexpected-reset': { about: 'resets', level: 'warning', find: ({ resets }) => resets, notify: byNodeLost },
  'status-incomplete': { about: 'agent', level: 'problem', find: ({ gap }) => gap, notify: 'it is found only when the status is read' },
} as const satisfies Readonly<Record<string, Row>>;

export type WarningCode = keyof typeof warningTable;

export function isWarningCode(text: string): text is WarningCode {
  return Object.hasOwn(warningTable, text);
}
