/**
 * This node's fence bound may change while resources run: an operator sets it, corosync's times change, the cluster
 * grows, or pulses are blocked. This file adjusts the bound, the lease and the watchdog's timeout so that the
 * others always wait long enough (§2.3).
 */

import { afterLeaseMs, type BudgetInput, deriveBudget } from '../fencing/budget.js';
import { badPulses, countedPulses, pulseMs } from '../links/links.js';
import { amend, registeredBoundMs } from '../log/log.js';
import { isLive } from '../log/membership.js';
import { save } from '../log/saving.js';
import { textsOf } from '../problem.js';
import type { DurableRecord } from '../protocol/durable-record.js';
import { type Effect, notice } from '../protocol/effects.js';
import type { ClusterPart, Configuration, LocalNode, Turn } from './local-node.js';
import type { Times } from './memory.js';
import { linkReports } from './pulses.js';

/** Returns the timeouts of the quorum device; 0 without one. The defaults are those of corosync. */
export function deviceTimesOf({ deviceVotes, deviceTimeoutMs = 10_000, deviceSyncTimeoutMs = 30_000 }: Configuration) {
  return deviceVotes > 0 ? { deviceTimeoutMs, deviceSyncTimeoutMs } : { deviceTimeoutMs: 0, deviceSyncTimeoutMs: 0 };
}

export function configuredBoundMs({ options, log }: LocalNode): number {
  return options.fenceBoundMs ?? log.committed.options.fenceBoundS * 1_000;
}

export function budgetInputOf(node: LocalNode, configuration: Configuration, lacksPulses: boolean): BudgetInput {
  const { watchdog, fenceBoundMs } = node.options;
  return {
    fenceBoundMs: configuredBoundMs(node),
    isClusterOption: fenceBoundMs === null,
    kappa: watchdog?.kappa ?? 1,
    minTimeoutS: watchdog?.minTimeoutS ?? 1,
    maxTimeoutS: watchdog?.maxTimeoutS ?? 0,
    tokenMs: configuration.tokenMs,
    consensusMs: configuration.consensusMs,
    ...deviceTimesOf(configuration),
    detectLinkMs: configuration.nodes.length > 2 ? badPulses * pulseMs : 0,
    lacksPulses,
  };
}

/** Derives the budget again, and logs any new problems with it. */
export function setBudget(times: Times, input: BudgetInput, effects: Effect[]): void {
  const before = textsOf(times.budget.problems);
  times.budgetInput = input;
  times.budget = deriveBudget(input);
  const { problems } = times.budget;
  for (const { text } of problems) if (!before.includes(text)) notice(effects, 'cluster', 'warn', text);
  if (before.length > 0 && problems.length === 0) {
    notice(effects, 'cluster', 'info', "corosync's times fit the configured fence bound again");
  }
}

/**
 * Adjusts the bound and the lease to the budget. It must be called before the lease is renewed.
 *
 * `boundMs` is the bound that this node announces. The leader registers it in the log, and fencing decisions about this
 * node use the registered value. Four rules keep every lease, and the reset after it, within that:
 *
 * 1. A lease is never longer than the registered bound allows. So a longer bound, and the longer watchdog timeout that
 *    goes with it, are used only after its commit.
 * 2. A shorter bound is announced only when the watchdog has its shorter timeout, and no longer lease is left. Every
 *    node that stores it has then granted a heartbeat that was sent later, and counts the shorter wait from there.
 * 3. The next change is announced only after the last one is registered. So an earlier change can never take effect
 *    late.
 * 4. A shorter bound is stored before it is announced, and a restarted agent continues with it. Its log may lack the
 *    registration.
 */
export function followTimes(turn: Turn): void {
  watchPulses(turn);
  const { node, cluster, nowMs, effects } = turn;
  const { lease, replica, selfId } = cluster;
  const times: Times = cluster.times;
  const { fenceBoundMs, lacksPulses = false } = times.budgetInput;
  if (fenceBoundMs !== configuredBoundMs(node))
    setBudget(times, budgetInputOf(node, cluster.configuration, lacksPulses), effects);
  const { budget } = times;
  const registeredMs = registeredBoundMs(node.log, selfId, node.options.bootId);
  // Outside a view, the log may be a stale one from an earlier agent.
  if (replica.view !== null && node.log.halt === null && registeredMs === times.boundMs) {
    followTimeout(turn, times);
    const mayShorten = times.timeoutS <= budget.timeoutS && lease.deadlineMs - nowMs <= budget.leaseMs;
    const isStored = storeBound(turn, mayShorten ? Math.min(times.boundMs, budget.fenceBoundMs) : times.boundMs);
    if (budget.fenceBoundMs > times.boundMs || (mayShorten && isStored)) times.boundMs = budget.fenceBoundMs;
  }
  limitLease(node, cluster);
}

/** Sets the length of the next renewal, by rule 1 above. */
export function limitLease({ log, options }: LocalNode, { lease, times, selfId }: ClusterPart): void {
  const { budget } = times;
  const registeredMs = registeredBoundMs(log, selfId, options.bootId);
  const allowedMs = Math.min(times.boundMs, registeredMs ?? times.boundMs) - afterLeaseMs(effectiveMsOf(times));
  // A shorter lease would only cost tolerance while the watchdog keeps the bound from following.
  const isBlocked = times.timeoutS > budget.timeoutS && (times.retiming === null || times.retimeFailure !== null);
  lease.leaseMs = isBlocked ? allowedMs : Math.min(allowedMs, budget.leaseMs);
}

/** T_eff with the timeout that the watchdog has now. It differs from the budget's while the bound is changing. */
export function effectiveMsOf({ timeoutS, budgetInput }: Readonly<Times>): number {
  return timeoutS * budgetInput.kappa * 1_000;
}

/** The longest that a lease of this node can last from now on. */
export function longestLeaseMs({ times }: ClusterPart): number {
  return times.boundMs - afterLeaseMs(effectiveMsOf(times));
}

/** Returns the bound with which the previous agent of this boot has ended; null if there was none. */
export function earlierBoundMs({ log, options: { bootId } }: LocalNode, selfId: number): number | null {
  const { bound } = log.record;
  return bound?.bootId === bootId ? bound.boundMs : registeredBoundMs(log, selfId, bootId);
}

/** Stores the bound for the next agent of this boot. Returns true once it is on disk. */
function storeBound({ node: { log, options }, cluster, effects }: Turn, boundMs: number): boolean {
  const { bootId } = options;
  if (log.record.bound?.bootId !== bootId || log.record.bound.boundMs !== boundMs) {
    amend(log, { bound: { bootId, boundMs } });
    save(cluster.replica, effects);
  }
  return cluster.times.storedBound === log.record.bound;
}

export function noteStoredBound(times: Times, { bound }: DurableRecord): void {
  times.storedBound = bound;
}

const retimeRetryMs = 60_000;

/** Gives the watchdog the timeout of the budget, as far as the registered bound allows. */
function followTimeout({ cluster: { lease, watchdog }, nowMs, effects }: Turn, times: Times): void {
  const { budget, timeoutS: fromS } = times;
  const toS = budget.timeoutS;
  if (times.retiming !== null) return;
  if (toS === fromS) times.retimeFailure = null;
  if (toS === fromS || nowMs < (times.retimeFailure?.retryMs ?? 0)) return;
  const leaseMs = times.boundMs - afterLeaseMs(budget.effectiveMs);
  if (toS > fromS && (times.boundMs < budget.fenceBoundMs || lease.deadlineMs > lease.echoedMs + leaseMs)) return;
  // It may still be counting with the old timeout. The leader registers no shorter bound before it is armed again.
  if (watchdog.state === 'idle' || watchdog.state === 'failed') times.timeoutS = toS;
  if (watchdog.state !== 'armed') return;
  times.timeoutS = Math.max(fromS, toS);
  times.retiming = { fromS, toS };
  effects.push({ type: 'watchdog-retime', timeoutS: toS });
}

export function onRetimed(times: Times, problem: string | null, nowMs: number, effects: Effect[]): void {
  if (times.retiming === null) return;
  times.timeoutS = problem === null ? times.retiming.toS : times.retiming.fromS;
  times.retiming = null;
  if (problem !== null && problem !== times.retimeFailure?.problem) notice(effects, 'watchdog', 'warn', problem);
  times.retimeFailure = problem === null ? null : { problem, retryMs: nowMs + retimeRetryMs };
}

const checkGapMs = 1_000;
/** Briefly missing pulses mean nothing: an agent may have just started. */
const blockedAfterMs = 10_000;
/** Keeps the bound from flapping. */
const freeAfterMs = 60_000;

/**
 * Records whether pulses are blocked between agents that hear each other through corosync. All agents see the same,
 * since they exchange their link reports.
 */
function watchPulses({ node, cluster, nowMs, effects }: Turn): void {
  const { times, peers, selfId } = cluster;
  const watch = times.pulseWatch;
  if (nowMs - watch.checkedMs < checkGapMs) return;
  watch.checkedMs = nowMs;
  const hears = (nodeId: number): boolean => {
    const peer = peers.get(nodeId);
    return peer !== undefined && peer.heartbeat !== null && isLive(peer, selfId, nowMs);
  };
  const areBlocked = linkReports(cluster, nowMs).some(
    ({ nodeId, missing }) =>
      hears(nodeId) && missing.some((link) => link.pulses >= countedPulses && hears(link.nodeId)),
  );
  const { lacksPulses = false } = times.budgetInput;
  if (areBlocked === lacksPulses) watch.sinceMs = nowMs;
  if (nowMs - watch.sinceMs < (lacksPulses ? freeAfterMs : blockedAfterMs)) return;
  watch.sinceMs = nowMs;
  setBudget(times, budgetInputOf(node, cluster.configuration, areBlocked), effects);
}
