/** Says whether the configured fence bound is in force, and which is the shortest safe one on this cluster. */

import { type Budget, type BudgetInput, deriveBudget, echoAgeMs, restartTimes } from '../core/fencing/budget.js';
import { forcedStopLeadMs } from '../core/links/heartbeat-disk.js';
import { registeredBoundMs } from '../core/log/log.js';
import { patience } from '../core/node/heartbeat-disk/isolation.js';
import type { ClusterPart, LocalNode } from '../core/node/local-node.js';
import { type Problem, prefixed, problem } from '../core/problem.js';
import { clusterOptions, defaultOptions } from '../core/state/settings.js';
import { list } from '../core/text.js';
import { leaseForWritesMs } from './heartbeat-disk/report.js';
import { heartbeatDiskStatus } from './heartbeat-disk/verdict.js';
import { withMarkedRemedy } from './remedies.js';
import type { BoundAdvice, StatusReport } from './report.js';

/** An agent needs about 2 s until it pets again. */
const leastRestartMs = 3_000;

const s = (ms: number): string => `${Math.round(ms / 100) / 10} s`;

/** Returns null if this node has the bound and the watchdog timeout that it is configured for. */
export function whyBoundLags({ log, options }: LocalNode, { selfId, times }: ClusterPart): Problem | null {
  if (times.retimeFailure !== null)
    return prefixed('the new fence bound is not fully in force: ', withMarkedRemedy(times.retimeFailure.problem));
  const [registeredMs, { fenceBoundMs }] = [registeredBoundMs(log, selfId, options.bootId) ?? 0, times.budget];
  if (registeredMs <= fenceBoundMs) return null;
  const text = `this node's fence bound is still ${s(registeredMs)}, and becomes ${s(fenceBoundMs)} when its present lease has run out`;
  return problem(text, 'wait for that');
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
  const leaseMs = leaseForWritesMs(Math.max(...disk.nodes.map(({ tookMs }) => tookMs ?? 0)));
  const { budgetInput } = cluster.times;
  for (let boundS = clusterOptions.fenceBoundS.min; boundS <= defaultOptions.fenceBoundS; boundS++) {
    const input = { ...budgetInput, fenceBoundMs: boundS * 1_000 };
    const budget = deriveBudget(input);
    const isSafe = budget.leaseMs >= leaseMs && restartTimes(input, budget).cleanMs >= leastRestartMs;
    if (isSafe && budget.problems.length === 0) return advice(node, input, budget);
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

function advice({ options, log }: LocalNode, input: BudgetInput, budget: Budget): BoundAdvice {
  const { fenceBoundMs: boundMs, takeoverMs: failoverMs, leaseMs } = budget;
  const { cleanMs, crashMs } = restartTimes(input, budget);
  const isolation = `an isolated node stops its resources after ${s(leaseMs * patience)}, and forces them off after ${s(leaseMs - forcedStopLeadMs(leaseMs))}`;
  const costs = [
    `a node is reset if its agent hangs for ${s(leaseMs - echoAgeMs)}, or is not back within ${s(cleanMs)} of a restart or ${s(crashMs)} of a crash`,
    `all nodes with resources are reset if the network and the heartbeat disk fail together for ${s(leaseMs - echoAgeMs)}`,
    ...(log.committed.options.isolated === 'keep' ? [] : [isolation]),
  ];
  const set = `run 'holdfast options fence-bound=${boundMs / 1_000}'`;
  const why = problem(
    `with a fence bound of ${s(boundMs)}, a failover without a fence device begins after ${s(failoverMs)}`,
    options.fenceBoundMs === null ? set : `remove fenceBoundMs from holdfast.conf, restart the agent, and ${set}`,
  );
  return { boundMs, failoverMs, costs, ...why };
}
