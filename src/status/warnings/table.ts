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
import { conflictWarnings } from '../claims.js';
import { shutdownWarnings } from '../cluster-shutdown.js';
import { confWarning, keyWarning } from '../corosync-files.js';
import { dataWarnings } from '../data.js';
import { differenceWarnings } from '../differences.js';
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
import * as rollingReboot from '../rolling-reboot/describe.js';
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
const byBeginning = 'every host begins like this';
const byRequest = 'an operator has requested it';
const noLoss = 'no protection is lost';
const inDoctor = { find: () => null, notify: 'only `holdfast doctor` looks for it', onlyIn: 'doctor' } as const;

// biome-ignore format: one line for each row is easier to scan
export const warningTable = {
  'internal-error': { about: 'agent', level: 'problem', title: 'The agent has hit a bug', find: ({ node }) => bugWarnings(node), notify: notices.bug, explains: ['leader-impaired', 'agent-failed', 'status-incomplete'] },
  'leader-impaired': { about: 'agent', level: 'problem', title: 'A bug keeps a node from leading the cluster', find: inCluster(leadershipWarnings), notify: 'internal-error or log-conflict is sent' },
  'agent-failed': { about: 'agent', level: 'problem', title: 'The agent has stopped working', find: nodes.agentFailure, notify: 'the next agent sends internal-error' },

  'no-cluster': { about: 'corosync', level: 'problem', title: 'This host is not in a cluster', find: quorum.noClusterWarning, notify: byBeginning },
  'single-node': { about: 'quorum', level: 'warning', title: 'The cluster has only one node', find: inCluster(quorum.singleNodeWarning), notify: byBeginning },
  'no-watchdog': { about: 'watchdog', level: 'problem', title: '{node} has no working watchdog', find: watchdog.warningFor('no-watchdog'), notify: notices.unprotected, explains: ['node-unfenceable', 'node-refuses-resources'] },
  'watchdog-unproved': { about: 'watchdog', level: 'problem', title: '{node} relies on a watchdog that is not known to reset it', find: watchdog.warningFor('watchdog-unproved'), notify: lastingOnNode() },
  'watchdog-weak': { about: 'watchdog', level: 'warning', title: '{node} is not fully protected by its watchdog', find: watchdog.warningFor('watchdog-weak'), notify: lastingOnNode() },
  'node-is-vm': { about: 'watchdog', level: 'warning', title: '{node} is a VM that its hypervisor does not fence', find: vmWarning, notify: lastingOnNode() },

  'corosync-unreachable': { about: 'corosync', level: 'problem', title: 'The agent cannot reach corosync', find: quorum.notConnected, notify: notices.noQuorum, explains: ['no-quorum', 'lease-expiring', 'cannot-commit'] },
  'corosync-key-differs': { about: 'corosync', level: 'problem', title: 'The nodes have different corosync keys', find: inCluster((cluster, { otherKeyIds = [] }) => keyWarning(cluster, otherKeyIds)), notify: lasting() },
  'corosync-conf-differs': { about: 'corosync', level: 'warning', title: 'corosync.conf differs between the nodes', find: inCluster(confWarning), notify: lasting() },
  'secrets-unprotected': { about: 'encryption', level: 'warning', title: 'Secrets cross the network unprotected', find: ({ node }) => exposureOf(node), notify: 'it is advice' },
  'corosync-silent': { about: 'corosync', level: 'problem', title: '{node} gets no messages from corosync', find: inCluster(quorum.deliversNothing), notify: lastingOnNode() },
  'node-refuses-resources': { about: 'quorum', level: 'problem', title: 'No resource can start with this corosync.conf', find: inCluster(nodes.refusalWarning), notify: lasting() },
  'cluster-shutdown': { about: 'services', level: 'warning', title: 'The cluster is shut down, or not fully started', find: inCluster((cluster, { node, nowMs }) => shutdownWarnings(node, cluster, nowMs)), notify: 'cluster-shutdown is sent when it is requested', explains: ['resource-down'] },
  'log-conflict': { about: 'store', level: 'problem', title: 'The logs of the nodes are in conflict', find: inCluster((cluster, { nowMs }) => logConflicts(cluster, nowMs)), notify: notices.logConflict, explains: ['cannot-commit'] },
  'store-slow': { about: 'store', level: 'warning', title: '{node} has a slow disk', find: inCluster(slowDiskWarnings), notify: lastingOnNode() },
  'agent-too-old': { about: 'versions', level: 'problem', title: 'A node is excluded, because its agent is too old', find: inCluster(versionWarnings), notify: lasting() },

  'link-lossy': { about: 'links', level: 'warning', title: 'Messages are lost between the nodes', find: withSameKey(inCluster(nodes.linkWarnings)), notify: lasting() },
  'mtu-mismatch': { about: 'links', level: 'warning', title: 'Large packets are lost between the nodes', find: withSameKey(inCluster((cluster, { nowMs }) => largePacketProblems(linkReports(cluster, nowMs), cluster.electorate))), notify: notices.mtu },
  'node-outside-ring': { about: 'nodes', level: 'warning', title: 'Corosync is not running on {node}', find: inCluster(nodes.outOfRing), notify: byNodeLost },
  'peer-isolated': { about: 'nodes', level: 'warning', title: '{node} is isolated', find: inCluster((cluster, { node, nowMs }) => othersIsolated(node, cluster, nowMs)), notify: byNodeLost },
  'quorum-device-unreachable': { about: 'quorum', level: 'problem', title: '{node} cannot reach the quorum device', find: inCluster(quorum.deviceVoteWarnings), notify: notices.deviceLost },
  'timing-inconsistent': { about: 'times', level: 'warning', title: '{node} has times that make a failover late or impossible', find: inCluster(({ times }) => times.budget.problems), notify: lastingOnNode() },
  'fence-bound-pending': { about: 'times', level: 'warning', title: '{node} does not use the new fence bound', find: inCluster((cluster, { node }) => whyBoundLags(node, cluster)), notify: lastingOnNode() },
  'fence-bound-risky': { about: 'times', level: 'warning', title: 'The fence bound is too short for this cluster', find: inCluster((cluster, { node }) => currentBoundRisks(node, cluster)), notify: lasting() },
  'shutdown-waits': { about: 'quorum', level: 'warning', title: 'This node waits before it shuts down', find: risks('exit-waits'), notify: byRequest },
  'quorum-forced': { about: 'quorum', level: 'warning', title: 'Quorum is still forced', find: risks('forced'), notify: lasting() },
  'vote-change-stuck': { about: 'quorum', level: 'warning', title: 'A change of the votes is stuck', find: risks('stuck-change'), notify: 'no-decisions is sent', explains: ['cannot-commit'] },
  'quorum-at-risk': { about: 'quorum', level: 'warning', title: 'The cluster would not survive the loss of a node', find: risks('node-needed'), notify: notices.quorumAtRisk },
  'quorum-device-silent': { about: 'quorum', level: 'warning', title: 'The quorum device is not voting', find: risks('device-gone'), notify: notices.deviceLost },
  'vote-missing': { about: 'quorum', level: 'warning', title: 'A vote is missing', find: risks('vote-missing'), notify: 'that node sends store-failed or internal-error' },
  'lease-expiring': { about: 'quorum', level: 'problem', title: '{node} is about to self-fence', find: quorum.leaseWarning, notify: notices.selfFence },

  'heartbeat-disk-failed': { about: 'disk', level: 'warning', title: 'The heartbeat disk has failed', find: disk('failed'), notify: notices.diskFailed },
  'heartbeat-disk-missing': { about: 'disk', level: 'warning', title: 'Some nodes have no heartbeat disk', find: disk('missing'), notify: lasting() },
  'heartbeat-disk-slow': { about: 'disk', level: 'warning', title: 'The heartbeat disk is slow', find: disk('slow'), notify: lasting() },
  'fence-device-unvalidated': { about: 'fence-devices', level: 'warning', title: 'Fence devices have not been validated', find: ({ node }) => unvalidatedDeviceWarning(fenceDeviceStatus(node, node.cluster)), notify: noLoss },
  'fence-device-failed': { about: 'fence-devices', level: 'warning', title: 'Fence devices are not working', find: ({ node }) => failedDeviceWarnings(fenceDeviceStatus(node, node.cluster)), notify: notices.devicesFailed },

  'resource-down': { about: 'services', level: 'problem', title: '{resources} should be running', find: (input) => outages.downWarnings(input, false), limit: inStatus, notify: 'resource-failed or node-lost is sent', onlyIn: 'health' },
  'resource-starting': { about: 'services', level: 'warning', title: '{resources} will be running soon', find: (input) => outages.downWarnings(input, true), limit: inStatus, notify: noLoss, onlyIn: 'health' },
  'node-offline': { about: 'nodes', level: 'warning', title: '{node} is not online', find: inCluster(outages.absenceWarnings), notify: byNodeLost, onlyIn: 'health', explains: ['node-suspended', 'node-unfenceable', 'peer-isolated', 'node-outside-ring', 'reboot-required', 'node-replaced', 'quorum-at-risk'] },
  'resource-duplicate': { about: 'services', level: 'problem', title: 'A second copy of {resources} was found', find: inCluster((cluster, { node }) => duplicateWarnings(node.log.committed, cluster)), limit: [10, "see 'holdfast incidents'"], notify: 'resource-duplicate is sent when the copy is found' },
  'resource-conflict': { about: 'services', level: 'problem', title: '{resources} need the same disk, address or workload', find: ({ node }) => conflictWarnings(node.log.committed), limit: inStatus, notify: { ...lasting(60), since: 7 }, explains: ['resource-down', 'resource-blocked'] },
  'resource-unknown': { about: 'services', level: 'problem', title: 'The state of {resources} is unknown', find: inCluster(resources.unknownWarnings), limit: inStatus, notify: notices.unknownState, explains: ['resource-down'] },
  'resource-crashing': { about: 'services', level: 'warning', title: 'Resources keep crashing', find: inCluster(resources.crashWarnings), limit: [5, "see 'holdfast incidents'"], notify: lasting(120), explains: ['resource-down'] },
  'resource-check-failed': { about: 'services', level: 'problem', title: 'The checks have found faults in resources', find: inCluster(resources.findingsOfChecks), limit: inCheck, notify: lasting() },
  'definition-unstored': { about: 'services', level: 'problem', title: 'The cluster cannot store the newest definition or state of a VM', find: ({ node }) => resources.unstoredWarnings(node), limit: inCheck, notify: lasting(60) },
  'supply-lost': { about: 'services', level: 'problem', title: '{node} has lost storage or a network', find: inCluster((cluster, { node, nowMs }) => healthWarnings(lostSupplies(node.log.committed, cluster, nowMs))), notify: notices.supplyLost, explains: ['vm-paused'] },
  'vm-paused': { about: 'services', level: 'problem', title: 'An I/O error has paused {resources}', find: inCluster((cluster, { node, nowMs }) => ioErrorWarnings(node.log.committed, cluster, nowMs)), notify: notices.paused },
  'drbd-down': { about: 'services', level: 'problem', title: 'DRBD cannot provide the data of {resources}', find: drbd(true), limit: inStatus, notify: notices.drbdDown, explains: ['resource-down'] },
  'drbd-degraded': { about: 'services', level: 'warning', title: 'DRBD is degraded for {resources}', find: drbd(false), limit: inStatus, notify: notices.drbdDegraded },
  'data-unproved': { about: 'services', level: 'warning', title: 'Some nodes are not known to have the data of a resource', find: inCluster((cluster, { node }) => dataWarnings(node.log.committed, cluster)), limit: inCheck, notify: lasting() },
  'nodes-differ': { about: 'services', level: 'warning', title: 'Some nodes differ from the one that runs {resources}', find: inCluster(differenceWarnings), limit: inCheck, notify: { ...lasting(), since: 7 } },
  'storage-unmonitored': { about: 'services', level: 'warning', title: '{node} does not monitor all VM storage', find: ({ unwatched }) => unwatched && { ...unwatched, isLocal: true }, notify: lastingOnNode() },
  'monitors-overdue': { about: 'services', level: 'warning', title: '{node} detects crashes late', find: inCluster(resources.overdueWarnings), notify: lastingOnNode() },
  'migration-refused': { about: 'moves', level: 'warning', title: '{resources} cannot be live-migrated', find: inCluster(resources.refusalWarnings), limit: inCheck, notify: noLoss },
  'migration-link-broken': { about: 'moves', level: 'warning', title: 'Live migration does not work between some nodes', find: inCluster((cluster) => brokenLinkWarnings(cluster)), limit: [3, "see 'holdfast check SID'"], notify: noLoss },
  'migration-network-missing': { about: 'moves', level: 'warning', title: 'Nodes have no address in the migration network', find: inCluster((cluster, { node }) => migrationNetworkWarnings(node.log.committed, cluster)), notify: noLoss },
  'node-crashing': { about: 'nodes', level: 'warning', title: '{node} keeps crashing', find: ({ node }) => nodes.crashWarnings(node), notify: byNodeLost },
  'no-failover-target': { about: 'services', level: 'warning', title: 'No failover target for {resources}', find: ({ node, losses }) => lossWarnings(node, losses, 'nowhere'), notify: noSpare('Resources have no failover target') },
  'no-failover-memory': { about: 'services', level: 'warning', title: 'Too little memory for a failover of {resources}', find: ({ node, losses }) => lossWarnings(node, losses, 'lackingMemory'), notify: noSpare('A failover would find too little memory') },

  'node-replaced': { about: 'nodes', level: 'warning', title: 'A new host gets no resources', find: inCluster(nodes.newcomerWarnings), notify: lasting() },
  'node-unfenceable': { about: 'nodes', level: 'problem', title: '{node} cannot be fenced', find: ({ node }) => nodes.exposedWarnings(node), notify: 'node-unprotected or node-lost is sent' },
  'node-suspended': { about: 'nodes', level: 'problem', title: 'A failover waits for a suspended node to be powered off', find: ({ node }) => suspendedWarnings(node), notify: lasting(60) },
  'node-fenced': { about: 'quorum', level: 'problem', title: 'This node is about to be reset', find: inCluster((cluster) => mayBeReset(cluster) && problem('this node was declared fenced, and is about to be reset')), notify: 'the other nodes send node-fenced' },
  'reboot-required': { about: 'nodes', level: 'problem', title: '{node} has to be rebooted', find: inCluster(nodes.rebootWarnings), notify: notices.reboot },
  'reboot-paused': { about: 'nodes', level: 'warning', title: 'The rolling reboot is paused', find: ({ node }) => rollingReboot.pauseWarning(node), notify: notices.rebootPaused },
  'reboot-left-node': { about: 'nodes', level: 'warning', title: 'A rolling reboot has left {node} in maintenance', find: ({ node }) => rollingReboot.leftWarnings(node), notify: lasting() },
  'reboot-cleanup-failed': { about: 'nodes', level: 'warning', title: 'An after-run hook has failed on {node}', find: inCluster((cluster, { node }) => rollingReboot.cleanupWarnings(cluster, node.log)), notify: lasting(300) },
  'removal-stuck': { about: 'services', level: 'problem', title: 'A removed resource cannot be stopped', find: ({ node }) => resources.removalWarnings(node), notify: lasting(300), explains: ['resource-down'] },
  'node-isolated': { about: 'quorum', level: 'problem', title: '{node} is isolated', find: inCluster(quorum.isolatedWarning), notify: notices.noQuorum, explains: ['lease-expiring', 'corosync-silent'] },
  'no-network': { about: 'quorum', level: 'problem', title: 'The network between the nodes is down', find: quorum.outageWarning, notify: notices.noNetwork, explains: ['lease-expiring', 'corosync-silent'] },
  'no-quorum': { about: 'quorum', level: 'problem', title: '{node} has no quorum', find: inCluster(quorum.noQuorumWarning), notify: notices.noQuorum, explains: ['lease-expiring', 'corosync-silent', 'quorum-device-unreachable'] },
  'cannot-commit': { about: 'quorum', level: 'problem', title: 'The cluster cannot commit', find: inCluster(quorum.noCommitWarning), notify: notices.noDecisions },
  'resource-blocked': { about: 'services', level: 'warning', title: '{resources} cannot leave {node}', find: (input) => blockedWarnings(input.node, blockedIn(input)), limit: inStatus, notify: byRequest, explains: ['migration-link-broken', 'migration-network-missing', 'migration-refused'] },
  'store-failed': { about: 'store', level: 'problem', title: '{node} cannot write to its disk', find: storeWarning, notify: notices.storeFailed, explains: ['store-slow', 'quorum-at-risk'] },
  'keeper-weak': { about: 'watchdog', level: 'warning', title: '{node} may pet its watchdog too late', find: ({ keeper }) => keeper?.state === 'armed' && watchdog.keeperWeaknesses(keeper), notify: lastingOnNode() },
  disarmed: { about: 'watchdog', level: 'warning', title: 'The cluster is disarmed', find: ({ node }) => node.log.committed.disarm && problem('the cluster is disarmed, so failed resources are not recovered', "run 'holdfast arm' when you are done"), notify: notices.disarmed },

  'proxmox-observing': { about: 'proxmox', level: 'note', title: 'Holdfast only observes', find: ({ proxmox }) => proxmox?.manager === 'proxmox' && observingWarning, notify: noLoss },
  'proxmox-problem': { about: 'proxmox', level: 'problem', title: 'Guests of Proxmox VE may be unprotected', find: ({ proxmox }) => proxmox && proxmoxWarnings(proxmox, 'problem'), limit: inProxmox, notify: notices.proxmox },
  'proxmox-warning': { about: 'proxmox', level: 'warning', title: 'Holdfast differs from the configuration of Proxmox VE', find: ({ proxmox }) => proxmox && proxmoxWarnings(proxmox, 'warning'), limit: inProxmox, notify: noLoss },
  'config-invalid': { about: 'agent', level: 'warning', title: '{node} has an invalid holdfast.conf', find: ({ configProblem }) => configProblem, notify: lastingOnNode() },
  'channel-failed': { about: 'notifications', level: 'warning', title: '{node} cannot send notifications through a channel', find: ({ channelProblems }) => channelProblems, notify: lastingOnNode() },
  'unexpected-reset': { about: 'resets', level: 'warning', title: '{node} was reset unexpectedly', find: ({ resets }) => resets, notify: byNodeLost },
  'incident-unacknowledged': { about: 'resets', level: 'warning', title: 'An incident is not acknowledged', find: outages.incidentWarnings, notify: 'failures are notified when they happen', onlyIn: 'health' },
  'status-incomplete': { about: 'agent', level: 'problem', title: 'This status is incomplete', find: ({ gap }) => gap, notify: 'it is found only when the status is read' },

  'agent-unreachable': { about: 'agent', level: 'problem', title: 'The agent does not answer, or would not start again', ...inDoctor },
  'agent-not-enabled': { about: 'agent', level: 'warning', title: 'Nothing starts the agent at boot', ...inDoctor },
  'corosync-conf-invalid': { about: 'corosync', level: 'problem', title: 'corosync.conf cannot be used', ...inDoctor },
  'watchdog-contended': { about: 'watchdog', level: 'warning', title: 'Another program wants the watchdog', ...inDoctor },
  'watchdog-held': { about: 'watchdog', level: 'problem', title: 'Another program holds the watchdog', ...inDoctor },
  'all-links-down': { about: 'links', level: 'problem', title: 'All links of a node are down', ...inDoctor },
  'sleep-allowed': { about: 'watchdog', level: 'warning', title: '{node} may be suspended', ...inDoctor },
  'single-link': { about: 'links', level: 'warning', title: 'Corosync has a single link', ...inDoctor },
  'link-down': { about: 'links', level: 'warning', title: 'A link of corosync is down', ...inDoctor },
  'heartbeat-disk-unsafe': { about: 'disk', level: 'warning', title: 'The heartbeat disk may fail with the network', ...inDoctor },
  'votes-on-one-host': { about: 'quorum', level: 'warning', title: 'One hypervisor has too many votes', ...inDoctor },
  'node-unchecked': { about: 'nodes', level: 'warning', title: '{node} could not be checked', ...inDoctor },
  'versions-differ': { about: 'versions', level: 'warning', title: 'The agents have different versions', ...inDoctor },
  'double-run': { about: 'services', level: 'problem', title: 'A resource may have run twice', ...inDoctor },
  'start-guard-inactive': { about: 'services', level: 'warning', title: 'Nothing prevents a second start on {node}', ...inDoctor },
  'nfs-locks-kept': { about: 'services', level: 'warning', title: 'An NFS server keeps the locks of a failed node', ...inDoctor },
  'migration-unready': { about: 'moves', level: 'warning', title: '{node} is not ready for live migration', ...inDoctor },
  'store-volatile': { about: 'store', level: 'warning', title: 'The store of {node} does not survive a reset', ...inDoctor },
  'option-overridden': { about: 'agent', level: 'warning', title: 'holdfast.conf overrides a cluster option', ...inDoctor },
  'file-permissions': { about: 'agent', level: 'problem', title: 'Files of {node} are open to other users', ...inDoctor },
  'clock-unsynchronized': { about: 'agent', level: 'warning', title: 'The clock of {node} is not synchronized', ...inDoctor },
} as const satisfies Readonly<Record<string, Row>>;

export type WarningCode = keyof typeof warningTable;

export function isWarningCode(text: string): text is WarningCode {
  return Object.hasOwn(warningTable, text);
}
