/** Says what the cluster would survive in its present state, and how long each recovery would take. */

import { consequenceOf } from '../../core/log/usable-votes.js';
import { lastingS } from '../../core/manager/health/faults.js';
import { patience } from '../../core/node/heartbeat-disk/isolation.js';
import { durationText, list, plural } from '../../core/text.js';
import type { FailureVerdict, NodeStatus, StatusReport } from '../../status/report.js';
import { isUp } from '../../status/running.js';
import {
  clusterFate,
  ifNodeFails,
  lockText,
  longestWaitMs,
  slowLocks,
  startText,
} from '../../status/verdicts/failure.js';
import { type Facts, type Finding, linksOf, rulesOutGood } from './checks.js';

export interface Outlook extends Finding {
  readonly survives: 'yes' | 'partly' | 'no' | 'unknown';
  /** The longest time until resources start elsewhere, if all works as it does now; null if they do not, or it is unknown. */
  readonly recoveryMs: number | null;
}

type Verdict = readonly [survives: Outlook['survives'], text: string, recoveryMs?: number | null];
type Judge = (status: StatusReport, facts: Facts, findings: readonly Finding[]) => Verdict;

const judges: Readonly<Record<string, Judge>> = {
  'node-failure': nodeFailure,
  'switch-failure': switchFailure,
  'storage-failure': storageFailure,
};

export const outlooks: readonly string[] = Object.keys(judges);

/** Never above a note: whatever causes a "no" has its own finding, which sets the exit code. */
export function survival(facts: Facts, findings: readonly Finding[]): Outlook[] {
  return Object.entries(judges).map(([check, judge]) => {
    const [survives, text, recoveryMs = null] = verdictOf(judge, facts, findings);
    return { check, level: survives === 'yes' ? 'good' : 'note', text, remedy: null, nodes: [], survives, recoveryMs };
  });
}

function verdictOf(judge: Judge, facts: Facts, findings: readonly Finding[]): Verdict {
  const { status } = facts;
  if (status === null) return ['unknown', 'the agent does not answer'];
  if (status.cluster.quorate && status.shutdown !== undefined)
    return ['unknown', 'the cluster is shut down, or not fully started'];
  const [outcome, text] = clusterFate(status) ?? [];
  return text === undefined ? judge(status, facts, findings) : [outcome === 'unknown' ? outcome : 'no', text];
}

const isPresent = (node: NodeStatus): boolean => node.mode !== null && isUp(node);

type Failure = NodeStatus & FailureVerdict;
const named = (nodes: readonly NodeStatus[]): string => list(nodes.map(({ name }) => name));

/** Sums up the verdicts on all nodes. One that is idle counts too, because it may get resources. */
function nodeFailure(status: StatusReport): Verdict {
  const present = status.nodes.filter(isPresent).map((node): Failure => ({ ...node, ...ifNodeFails(status, node) }));
  for (const worst of ['no-quorum', 'no-commit']) {
    const needed = present.filter(({ outcome }) => outcome === worst);
    const who = needed.length === present.length ? 'any node' : needed.map(({ name }) => name).join(' or ');
    if (needed.length > 0) return ['no', `if ${who} fails, ${consequenceOf({ keepsLeases: worst === 'no-commit' })}`];
  }
  const hosts = present.filter(({ isWitness }) => !isWitness);
  if (hosts.filter(({ state }) => state === 'online').length < 2)
    return ['no', 'no other node could take the resources'];
  const unknown = hosts.find(({ outcome }) => outcome === 'unknown');
  if (unknown !== undefined) return ['unknown', unknown.text];
  const unfenced = hosts.filter(({ fenceMs }) => fenceMs === null);
  if (unfenced.length > 0) {
    return ['no', `nothing can fence ${named(unfenced)}, so a failover waits for 'holdfast confirm-off'`];
  }
  const locks = slowLocks(hosts);
  const times = [failoverText(hosts), ...locks.map(lockText)].join('; ');
  const unprotected = hosts.filter(({ isUnproved }) => isUnproved);
  if (unprotected.length > 0) {
    const are = plural(unprotected.length, 'is', 'are');
    return ['no', `${named(unprotected)} ${are} not protected by a watchdog; with one, ${times}`];
  }
  const recoveryMs = longestWaitMs(longest(hosts, 'fenceMs'), locks);
  const left = [...new Set(hosts.flatMap(({ stranded, onlyReplicas }) => [...stranded, ...onlyReplicas]))];
  const text = left.length === 0 ? times : `${times}, but no other node can take ${list(left)}`;
  return [left.length === 0 && recoveryMs !== null ? 'yes' : 'partly', text, recoveryMs];
}

function longest(nodes: readonly Failure[], time: 'fenceMs' | 'watchdogMs'): number {
  return Math.max(...nodes.map((node) => node[time] ?? 0));
}

function failoverText(hosts: readonly Failure[]): string {
  const [fast, slow] = [hosts.filter(({ isByDevice }) => isByDevice), hosts.filter(({ isByDevice }) => !isByDevice)];
  const isByDevice = fast.length > 0;
  const hasFallback = slow.length === 0 && fast.every(({ watchdogMs }) => watchdogMs !== null);
  const watchdogMs = hasFallback ? longest(fast, 'watchdogMs') : null;
  const text = startText({ fenceMs: longest(isByDevice ? fast : slow, 'fenceMs'), isByDevice, watchdogMs });
  if (!isByDevice || slow.length === 0) return text;
  return `${text}, and those of ${named(slow)} after ${durationText(longest(slow, 'fenceMs'))}`;
}

function switchFailure(
  { nodes, pulseDisk, lease, options }: StatusReport,
  facts: Facts,
  findings: readonly Finding[],
): Verdict {
  const isSound = (name: string): boolean => !findings.some((each) => each.check === name && rulesOutGood(each));
  const hasSpareLink = linksOf(facts) > 1 && isSound('links');
  const spare = 'corosync continues on its other link without interruption, if that uses another switch';
  const reset = `self-fence after ${durationText(lease.leaseMs)}`;
  const present = nodes.filter(isPresent).map(({ name }) => name);
  const without = (pulseDisk?.nodes ?? []).flatMap(({ node, state }) =>
    state !== 'ok' && present.includes(node) ? node : [],
  );
  if (pulseDisk?.isReachedByMajority && without.length === 0 && isSound('disk')) {
    const kept = 'the heartbeat disk keeps all resources running, even if all links fail';
    if (options.isolated === 'keep') return ['yes', `${kept}; an isolated node keeps its resources`, 0];
    return [
      'yes',
      `${kept}; an isolated node hands its resources over after ${durationText(lease.leaseMs * patience)}`,
      0,
    ];
  }
  if (hasSpareLink) return ['yes', `${spare}; if all links fail, nodes with resources may ${reset}`, 0];
  if (pulseDisk === null) return ['no', `all nodes with resources ${reset}, unless the network is back by then`];
  if (pulseDisk.isReachedByMajority && without.length > 0) {
    return ['partly', `the heartbeat disk does not protect ${list(without)}, which would ${reset}`];
  }
  return ['no', `the heartbeat disk cannot be relied on, so all nodes with resources may ${reset}`];
}

/** Failing storage is detected within 20 s, and the fault then has to last. */
const evacuationMs = (20 + lastingS) * 1_000;
/** See holdfast-figures(7). Most of it is waiting for the storage, and then for writes in flight or a reset. */
const restartMs = 300_000;

function storageFailure({ nodes, services, options }: StatusReport): Verdict {
  if (!services.some(({ sid }) => sid.startsWith('vm:'))) {
    return ['unknown', 'only the storage of VMs is monitored, and there are none'];
  }
  const hosts = nodes.filter((node) => isPresent(node) && !node.isWitness);
  const places = [...new Set(hosts.flatMap(({ storage = [] }) => storage.map(({ name }) => name)))];
  if (places.length === 0) return ['unknown', "no node reports that it monitors the VMs' storage"];
  if (options.uselessNodes === 'tell') return ['no', 'VMs stay on a node that has lost its storage (on-degraded=warn)'];
  const isUsable = (place: string) => (node: NodeStatus) =>
    node.storage?.some(({ name, state }) => name === place && state === 'ok');
  const single = places.filter((place) => hosts.filter(isUsable(place)).length < 2);
  if (single.length > 0) {
    return [single.length < places.length ? 'partly' : 'no', `fewer than two nodes are known to reach ${list(single)}`];
  }
  const moved = `a VM that pauses on an I/O error is live-migrated after about ${durationText(evacuationMs)}`;
  const stuck = 'one with hung storage or unflushed writes';
  if (options.uselessNodes === 'move') {
    return ['partly', `${moved}; ${stuck} waits for the storage (on-degraded=migrate)`, evacuationMs];
  }
  return ['yes', `${moved}; ${stuck} is restarted elsewhere after about ${durationText(restartMs)}`, restartMs];
}
