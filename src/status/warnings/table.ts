/**
 * All warnings, by their stable codes and in the order in which they are shown. The status, `doctor`, notifications,
 * incidents, the metrics and the page have no other source. holdfast-warnings(7) lists each code.
 */

import { largePacketProblems } from '../../core/links/large-packets.js';
import { mayBeReset } from '../../core/node/fenced-boot.js';
import { linkReports } from '../../core/node/pulses.js';
import { type Risk, risksOf } from '../../core/node/risks.js';
import { prefixed, problem } from '../../core/problem.js';
import { blockedIn, blockedWarnings } from '../blocked.js';
import { shutdownWarnings } from '../cluster-shutdown.js';
import { confWarning, keyWarning } from '../corosync-files.js';
import { dataWarnings } from '../data.js';
import { drbdStatus, drbdWarnings } from '../drbd.js';
import { duplicateWarnings } from '../duplicates.js';
import { exposureOf } from '../encryption.js';
import { currentBoundRisks, whyBoundLags } from '../fence-bound.js';
import { failedDeviceWarnings, fenceDeviceStatus, unvalidatedDeviceWarning } from '../fence-devices.js';
import { healthWarnings, ioErrorWarnings, lostSupplies } from '../health.js';
import { type DiskFault, heartbeatDiskWarnings } from '../heartbeat-disk/report.js';
import { heartbeatDiskStatus } from '../heartbeat-disk/verdict.js';
import { othersIsolated } from '../isolation.js';
import { lossWarnings } from '../losses.js';
import { brokenLinkWarnings, migrationNetworkWarnings } from '../migration-network.js';
import { observingWarning, proxmoxWarnings } from '../proxmox.js';
import { bugWarnings, leadershipWarnings, logConflicts, slowDiskWarnings } from '../replicas.js';
import { storeProblemOf } from '../store.js';
import { versionWarnings } from '../upgrade.js';
import { suspendedWarnings, vmWarning } from '../vm-nodes.js';
import * as nodes from './nodes.js';
import * as notices from './notices.js';
import * as outages from './outages.js';
import * as quorum from './quorum.js';
import * as resources from './resources.js';
import { inCluster, type Row } from './row.js';
import * as watchdog from './watchdog.js';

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

const storeWarning: Row['find'] = (input) => {
  const found = storeProblemOf(input);
  return found && prefixed('this node cannot store the log: ', found);
};

const { lasting, lastingOnNode, noSpare } = notices;
const inStatus = [5, "see 'holdfast status'"] as const;
const inCheck = [5, "see 'holdfast check SID'"] as const;
const inProxmox = [8, "run 'holdfast proxmox check'"] as const;
const byNodeLost = 'node-lost is sent';
const byRequest = 'an operator has requested it';
const noLoss = 'no protection is lost';

// biome-ignore format: one line for each row is easier to scan
export const warningTable = {
  'internal-error': { about: 'agent', level: 'problem', find: ({ node }) => bugWarnings(node), notify: notices.bug },
  'leader-impaired': { about: 'agent', level: 'problem', find: inCluster(leadershipWarnings), notify: 'internal-error or log-conflict is sent' },
  'agent-failed': { about: 'agent', level: 'problem', find: nodes.agentFailure, notify: 'the next agent sends internal-error' },

  'no-watchdog': { about: 'watchdog', level: 'problem', find: watchdog.warningFor('UNPROTECTED (no watchdog)'), notify: notices.unprotected },
  'watchdog-unproved': { about: 'watchdog', level: 'problem', find: watchdog.warningFor('UNPROTECTED (unvalidated)', 'UNPROTECTED (emulated)'), notify: lastingOnNode('relies on a watchdog that is not known to reset it') },
  'watchdog-weak': { about: 'watchdog', level: 'warning', find: watchdog.warningFor('protected', 'protected (not by hardware)', 'protected (hardware not validated)'), notify: lastingOnNode('is not fully protected by its watchdog') },
  'node-is-vm': { about: 'watchdog', level: 'warning', find: vmWarning, notify: lastingOnNode('is a VM that its hypervisor does not fence') },

  'corosync-unreachable': { about: 'corosync', level: 'problem', find: quorum.notConnected, notify: notices.noQuorum },
  'corosync-key-differs': { about: 'corosync', level: 'problem', find: inCluster((cluster, { otherKeyIds = [] }) => keyWarning(cluster, otherKeyIds)), notify: lasting('The nodes have different corosync keys') },
  'corosync-conf-differs': { about: 'corosync', level: 'warning', find: inCluster(confWarning), notify: lasting('corosync.conf differs between the nodes') },
  'secrets-unprotected': { about: 'encryption', level: 'warning', find: ({ node }) => exposureOf(node), notify: 'it is advice' },
  'corosync-silent': { about: 'corosync', level: 'problem', find: inCluster(quorum.deliversNothing), notify: lastingOnNode('gets no messages from corosync') },
  'node-refuses-resources': { about: 'quorum', level: 'problem', find: inCluster(nodes.refusalWarning), notify: lasting('No resource can start with this corosync.conf') },
  'cluster-shutdown': { about: 'services', level: 'warning', find: inCluster((cluster, { node, nowMs }) => shutdownWarnings(node, cluster, nowMs)), notify: 'cluster-shutdown is sent when it is requested' },
  'log-conflict': { about: 'store', level: 'problem', find: inCluster((cluster, { nowMs }) => logConflicts(cluster, nowMs)), notify: notices.logConflict },
  'store-slow': { about: 'store', level: 'warning', find: inCluster(slowDiskWarnings), notify: lastingOnNode('has a slow disk') },
  'agent-too-old': { about: 'versions', level: 'problem', find: inCluster(versionWarnings), notify: lasting('A node is excluded, because its agent is too old') },

  'link-lossy': { about: 'links', level: 'warning', find: withSameKey(inCluster(nodes.linkWarnings)), notify: lasting('Messages are lost between the nodes') },
  'mtu-mismatch': { about: 'links', level: 'warning', find: withSameKey(inCluster((cluster, { nowMs }) => largePacketProblems(linkReports(cluster, nowMs), cluster.electorate))), notify: notices.mtu },
  'node-outside-ring': { about: 'nodes', level: 'warning', find: inCluster(nodes.outOfRing), notify: byNodeLost },
  'peer-isolated': { about: 'nodes', level: 'warning', find: inCluster((cluster, { node, nowMs }) => othersIsolated(node, cluster, nowMs)), notify: byNodeLost },
  'quorum-device-unreachable': { about: 'quorum', level: 'problem', find: inCluster(quorum.deviceVoteWarnings), notify: notices.deviceLost },
  'timing-inconsistent': { about: 'times', level: 'warning', find: inCluster(({ times }) => times.budget.problems), notify: lastingOnNode('has times that make a failover late or impossible') },
  'fence-bound-pending': { about: 'times', level: 'warning', find: inCluster((cluster, { node }) => whyBoundLags(node, cluster)), notify: lastingOnNode('does not use the new fence bound') },
  'fence-bound-risky': { about: 'times', level: 'warning', find: inCluster((cluster, { node }) => currentBoundRisks(node, cluster)), notify: lasting('The fence bound is too short for this cluster') },
  'shutdown-waits': { about: 'quorum', level: 'warning', find: risks('exit-waits'), notify: byRequest },
  'quorum-forced': { about: 'quorum', level: 'warning', find: risks('forced'), notify: lasting('Quorum is still forced') },
  'vote-change-stuck': { about: 'quorum', level: 'warning', find: risks('stuck-change'), notify: 'no-decisions is sent' },
  'quorum-at-risk': { about: 'quorum', level: 'warning', find: risks('node-needed'), notify: notices.quorumAtRisk },
  'quorum-device-silent': { about: 'quorum', level: 'warning', find: risks('device-gone'), notify: notices.deviceLost },
  'vote-missing': { about: 'quorum', level: 'warning', find: risks('vote-missing'), notify: 'that node sends store-failed or internal-error' },
  'lease-expiring': { about: 'quorum', level: 'problem', find: quorum.leaseWarning, notify: notices.selfFence },

  'heartbeat-disk-failed': { about: 'disk', level: 'warning', find: disk('failed'), notify: notices.diskFailed },
  'heartbeat-disk-missing': { about: 'disk', level: 'warning', find: disk('missing'), notify: lasting('Some nodes have no heartbeat disk') },
  'heartbeat-disk-slow': { about: 'disk', level: 'warning', find: disk('slow'), notify: lasting('The heartbeat disk is slow') },
  'fence-device-unvalidated': { about: 'fence-devices', level: 'warning', find: ({ node }) => unvalidatedDeviceWarning(fenceDeviceStatus(node, node.cluster)), notify: noLoss },
  'fence-device-failed': { about: 'fence-devices', level: 'warning', find: ({ node }) => failedDeviceWarnings(fenceDeviceStatus(node, node.cluster)), notify: notices.devicesFailed },

  'resource-down': { about: 'services', level: 'problem', find: (input) => outages.downWarnings(input, false), limit: inStatus, notify: 'resource-failed or node-lost is sent', onlyIn: 'health' },
  'resource-starting': { about: 'services', level: 'warning', find: (input) => outages.downWarnings(input, true), limit: inStatus, notify: noLoss, onlyIn: 'health' },
  'node-offline': { about: 'nodes', level: 'warning', find: inCluster(outages.absenceWarnings), notify: byNodeLost, onlyIn: 'health' },
  'resource-duplicate': { about: 'services', level: 'problem', find: inCluster((cluster, { node }) => duplicateWarnings(node.log.committed, cluster)), limit: [10, "see 'holdfast incidents'"], notify: 'resource-duplicate is sent when the copy is found' },
  'resource-unknown': { about: 'services', level: 'problem', find: inCluster(resources.unknownWarnings), limit: inStatus, notify: notices.unknownState },
  'resource-crashing': { about: 'services', level: 'warning', find: inCluster(resources.crashWarnings), limit: [5, "see 'holdfast incidents'"], notify: { ...lasting('Resources keep crashing', 120), since: 6 } },
  'resource-check-failed': { about: 'services', level: 'problem', find: inCluster(resources.findingsOfChecks), limit: inCheck, notify: lasting('The checks have found faults in resources') },
  'definition-unstored': { about: 'services', level: 'problem', find: ({ node }) => resources.unstoredWarnings(node), limit: inCheck, notify: { ...lasting('The cluster cannot store the newest definition or state of a VM', 60), since: 6 } },
  'supply-lost': { about: 'services', level: 'problem', find: inCluster((cluster, { node, nowMs }) => healthWarnings(lostSupplies(node.log.committed, cluster, nowMs))), notify: notices.supplyLost },
  'vm-paused': { about: 'services', level: 'problem', find: inCluster((cluster, { node, nowMs }) => ioErrorWarnings(node.log.committed, cluster, nowMs)), notify: notices.paused },
  'drbd-down': { about: 'services', level: 'problem', find: drbd(true), limit: inStatus, notify: notices.drbdDown },
  'drbd-degraded': { about: 'services', level: 'warning', find: drbd(false), limit: inStatus, notify: notices.drbdDegraded },
  'data-unproved': { about: 'services', level: 'warning', find: inCluster((cluster, { node }) => dataWarnings(node.log.committed, cluster)), limit: inCheck, notify: lasting('Some nodes are not known to have the data of a resource') },
  'storage-unmonitored': { about: 'services', level: 'warning', find: ({ unwatched }) => unwatched && { ...unwatched, isLocal: true }, notify: lastingOnNode('does not monitor all VM storage') },
  'monitors-overdue': { about: 'services', level: 'warning', find: inCluster(resources.overdueWarnings), notify: lastingOnNode('detects crashes late') },
  'migration-refused': { about: 'moves', level: 'warning', find: inCluster(resources.refusalWarnings), limit: inCheck, notify: noLoss },
  'migration-link-broken': { about: 'moves', level: 'warning', find: inCluster((cluster) => brokenLinkWarnings(cluster)), limit: [3, "see 'holdfast check SID'"], notify: noLoss },
  'migration-network-missing': { about: 'moves', level: 'warning', find: inCluster((cluster, { node }) => migrationNetworkWarnings(node.log.committed, cluster)), notify: noLoss },
  'node-crashing': { about: 'nodes', level: 'warning', find: ({ node }) => nodes.crashWarnings(node), notify: byNodeLost },
  'no-failover-target': { about: 'services', level: 'warning', find: ({ node, losses }) => lossWarnings(node, losses, 'nowhere'), notify: noSpare('Resources have no failover target') },
  'no-failover-memory': { about: 'services', level: 'warning', find: ({ node, losses }) => lossWarnings(node, losses, 'lackingMemory'), notify: noSpare('A failover would find too little memory') },

  'node-replaced': { about: 'nodes', level: 'warning', find: inCluster(nodes.newcomerWarnings), notify: lasting('A new host gets no resources') },
  'node-unfenceable': { about: 'nodes', level: 'problem', find: ({ node }) => nodes.exposedWarnings(node), notify: 'node-unprotected or node-lost is sent' },
  'node-suspended': { about: 'nodes', level: 'problem', find: ({ node }) => suspendedWarnings(node), notify: lasting('A failover waits for a suspended node to be powered off', 60) },
  'node-fenced': { about: 'quorum', level: 'problem', find: inCluster((cluster) => mayBeReset(cluster) && problem('this node was declared fenced, and is about to be reset')), notify: 'the other nodes send node-fenced' },
  'reboot-required': { about: 'nodes', level: 'problem', find: inCluster(nodes.rebootWarnings), notify: notices.reboot },
  'removal-stuck': { about: 'services', level: 'problem', find: ({ node }) => resources.removalWarnings(node), notify: lasting('A removed resource cannot be stopped', 300) },
  'node-isolated': { about: 'quorum', level: 'problem', find: inCluster(quorum.isolatedWarning), notify: notices.noQuorum },
  'no-network': { about: 'quorum', level: 'problem', find: quorum.outageWarning, notify: notices.noNetwork },
  'no-quorum': { about: 'quorum', level: 'problem', find: inCluster(quorum.noQuorumWarning), notify: notices.noQuorum },
  'cannot-commit': { about: 'quorum', level: 'problem', find: inCluster(quorum.noCommitWarning), notify: notices.noDecisions },
  'resource-blocked': { about: 'services', level: 'warning', find: (input) => blockedWarnings(input.node, blockedIn(input)), limit: inStatus, notify: byRequest },
  'store-failed': { about: 'store', level: 'problem', find: storeWarning, notify: notices.storeFailed },
  'keeper-weak': { about: 'watchdog', level: 'warning', find: ({ keeper }) => keeper?.state === 'armed' && watchdog.keeperWeaknesses(keeper), notify: lastingOnNode('may pet its watchdog too late') },
  disarmed: { about: 'watchdog', level: 'warning', find: ({ node }) => node.log.committed.disarm && problem('the cluster is disarmed, so failed resources are not recovered', "run 'holdfast arm' when you are done"), notify: notices.disarmed },

  'proxmox-observing': { about: 'proxmox', level: 'note', find: ({ proxmox }) => proxmox?.manager === 'proxmox' && observingWarning, notify: noLoss },
  'proxmox-problem': { about: 'proxmox', level: 'problem', find: ({ proxmox }) => proxmox && proxmoxWarnings(proxmox, 'problem'), limit: inProxmox, notify: notices.proxmox },
  'proxmox-warning': { about: 'proxmox', level: 'warning', find: ({ proxmox }) => proxmox && proxmoxWarnings(proxmox, 'warning'), limit: inProxmox, notify: noLoss },
  'config-invalid': { about: 'agent', level: 'warning', find: ({ configProblem }) => configProblem, notify: lastingOnNode('has an invalid holdfast.conf') },
  'channel-failed': { about: 'notifications', level: 'warning', find: ({ channelProblems }) => channelProblems, notify: lastingOnNode('cannot send notifications through a channel') },
  'unexpected-reset': { about: 'resets', level: 'warning', find: ({ resets }) => resets, notify: byNodeLost },
  'incident-unacknowledged': { about: 'resets', level: 'warning', find: outages.incidentWarnings, notify: 'failures are notified when they happen', onlyIn: 'health' },
  'status-incomplete': { about: 'agent', level: 'problem', find: ({ gap }) => gap, notify: 'it is found only when the status is read' },
} as const satisfies Readonly<Record<string, Row>>;

export type WarningCode = keyof typeof warningTable;

export function isWarningCode(text: string): text is WarningCode {
  return Object.hasOwn(warningTable, text);
}
