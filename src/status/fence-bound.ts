/** Says whether the configured fence bound is in force, what it puts at risk, and which is the shortest safe one. */

import { type Budget, type BudgetInput, deriveBudget, echoAgeMs, restartTimes } from '../core/fencing/budget.js';
import { forcedStopLeadMs } from '../core/links/heartbeat-disk.js';
import { registeredBoundMs } from '../core/log/log.js';
import { requiredSilenceMs } from '../core/node/fence-devices/hearing.js';
import { patience } from '../core/node/heartbeat-disk/isolation.js';
import { type ClusterPart, hasHeartbeatDisk, type LocalNode } from '../core/node/local-node.js';
import { isWitness } from '../core/node/members.js';
import { configuredBoundMs } from '../core/node/times.js';
import { type Problem, problem } from '../core/problem.js';
import { type ClusterOptions, clusterOptions, defaultOptions } from '../core/state/settings.js';
import { list } from '../core/text.js';
import { outrunsDevices } from './fence-devices.js';
import { leaseForWritesMs } from './heartbeat-disk/report.js';
import { heartbeatDiskStatus } from './heartbeat-disk/verdict.js';
import type { BoundAdvice, HeartbeatDiskStatus, StatusReport } from './report.js';

/** An agent needs about 2 s until it pets again. */
const leastRestartMs = 3_000;

const s = (ms: number): string => `${Math.round(ms / 100) / 10} s`;

/** Returns null if this node has the bound and the watchdog timeout that it is configured for. */
export function whyBoundLags({ log, options }: LocalNode, { selfId, times }: ClusterPart): Problem | null {
  if (times.retimeFailure !== null)
    return problem(`the new fence bound is not fully in force: ${times.retimeFailure.problem}`);
  const [registeredMs, { fenceBoundMs }] = [registeredBoundMs(log, selfId, options.bootId) ?? 0, times.budget];
  if (registeredMs <= fenceBoundMs) return null;
  const text = `this node's fence bound is still ${s(registeredMs)}, and becomes ${s(fenceBoundMs)} when its present lease has run out`;
  return problem(text, 'no action is needed');
}

/** Returns the risks of the option `fence-bound` as it is now; none if holdfast.conf overrides it on this node. */
export function currentBoundRisks(node: LocalNode, cluster: ClusterPart): Problem[] {
  return node.options.fenceBoundMs === null ? boundRisks(node, cluster, node.log.committed.options) : [];
}

/** Returns what the option `fence-bound` puts at risk with these options, on the nodes that follow it. */
export function boundRisks(node: LocalNode, cluster: ClusterPart, options: ClusterOptions): Problem[] {
  const { fenceBoundS } = options;
  if (fenceBoundS >= defaultOptions.fenceBoundS) return [];
  const { input, budget } = timesWith(cluster, fenceBoundS);
  const disk = heartbeatDiskStatus(cluster);
  // A witness knows of a disk in the holdfast.conf of the others only from their reports.
  const hasUnlistedDisk = disk !== null && node.log.committed.options.heartbeatDisk === '';
  const hasDisk = hasHeartbeatDisk(node, options) || (isWitness(cluster, cluster.selfId) && hasUnlistedDisk);
  const asAdvised = "set it as 'holdfast timing' recommends";
  const risk = (effect: string, remedy: string) => problem(`with fence-bound=${fenceBoundS}, ${effect}`, remedy);
  const outage = `a network outage of ${s(budget.leaseMs - echoAgeMs)} resets all nodes with resources`;
  const risks = [
    !hasDisk &&
      risk(outage, `run 'holdfast disk set PATH', or 'holdfast options fence-bound=${defaultOptions.fenceBoundS}'`),
    !hasMargin(input, budget, disk) && risk('an agent restart or a slow heartbeat disk can reset a node', asAdvised),
    disablesDevices(node, cluster, budget, options) &&
      risk('the lease ends too soon for the fence devices to be used', asAdvised),
  ];
  return risks.filter((each) => each !== false);
}

function timesWith({ times }: ClusterPart, boundS: number): { input: BudgetInput; budget: Budget } {
  const input = { ...times.budgetInput, fenceBoundMs: boundS * 1_000 };
  return { input, budget: deriveBudget(input) };
}

function hasMargin(input: BudgetInput, budget: Budget, disk: HeartbeatDiskStatus | null): boolean {
  const writeMs = Math.max(0, ...(disk?.nodes ?? []).map(({ tookMs }) => tookMs ?? 0));
  return budget.leaseMs >= leaseForWritesMs(writeMs) && restartTimes(input, budget).cleanMs >= leastRestartMs;
}

/** A `fence-silence` that is too long even for the default bound is deliberate: it protects crash dumps. */
function disablesDevices(node: LocalNode, cluster: ClusterPart, budget: Budget, options: ClusterOptions): boolean {
  const silenceMs = requiredSilenceMs(node, cluster, options);
  const outruns = (each: Budget): boolean => outrunsDevices(node, cluster, each, silenceMs);
  return outruns(budget) && !outruns(timesWith(cluster, defaultOptions.fenceBoundS).budget);
}

export function shortestBound(node: LocalNode, cluster: ClusterPart): BoundAdvice {
  const disk = heartbeatDiskStatus(cluster);
  if (disk === null) {
    const cause = 'without a heartbeat disk, a network outage that outlasts the lease resets all nodes with resources';
    return none(problem(cause, "run 'holdfast disk set PATH' before you shorten the fence bound"));
  }
  const unsure = disk.nodes.flatMap(({ node, state }) => (state === 'ok' ? [] : node));
  if (unsure.length > 0)
    return none(problem(`the heartbeat disk is not known to work on ${list(unsure)}`, "see 'holdfast disk'"));
  const { options } = node.log.committed;
  for (let boundS = clusterOptions.fenceBoundS.min; boundS <= defaultOptions.fenceBoundS; boundS++) {
    const { input, budget } = timesWith(cluster, boundS);
    const isSafe = hasMargin(input, budget, disk) && budget.problems.length === 0;
    if (isSafe && !disablesDevices(node, cluster, budget, options)) return advice(node, input, budget);
  }
  return none(problem("this node's watchdog, corosync's times or the heartbeat disk are too slow for a shorter bound"));
}

export function shorterBound(node: LocalNode, cluster: ClusterPart): Pick<StatusReport, 'shorterBound'> {
  const found = shortestBound(node, cluster);
  return found.boundMs !== null && found.boundMs < cluster.times.budget.fenceBoundMs ? { shorterBound: found } : {};
}

function none(why: Problem): BoundAdvice {
  return { boundMs: null, failoverMs: null, costs: [], ...why };
}

/** The agents need up to this long to see which end of a link loses packets. */
const lossSeenMs = 20_000;
const lossyLink = 'a healthy node may be reset if another one loses packets, before the agents can tell which it is';

function advice(node: LocalNode, input: BudgetInput, budget: Budget): BoundAdvice {
  const { options, log } = node;
  const { fenceBoundMs: boundMs, takeoverMs: failoverMs, leaseMs } = budget;
  const { cleanMs, crashMs } = restartTimes(input, budget);
  const isolation = `an isolated node stops its resources after ${s(leaseMs * patience)}, and forces them off after ${s(leaseMs - forcedStopLeadMs(leaseMs))}`;
  const costs = [
    `a node is reset if its agent hangs for ${s(leaseMs - echoAgeMs)}, or is not back within ${s(cleanMs)} of a restart or ${s(crashMs)} of a crash`,
    `all nodes with resources are reset if the network and the heartbeat disk fail together for ${s(leaseMs - echoAgeMs)}`,
    ...(log.committed.options.isolated === 'keep' ? [] : [isolation]),
    ...(leaseMs < 2 * lossSeenMs ? [lossyLink] : []),
  ];
  const set = `run 'holdfast options fence-bound=${boundMs / 1_000}'`;
  const remedy =
    options.fenceBoundMs === null ? set : `remove fenceBoundMs from holdfast.conf, restart the agent, and ${set}`;
  const gain = `with a fence bound of ${s(boundMs)}, a failover without a fence device begins after ${s(failoverMs)}`;
  return {
    boundMs,
    failoverMs,
    costs,
    ...(boundMs === configuredBoundMs(node) ? problem(gain) : problem(gain, remedy)),
  };
}
