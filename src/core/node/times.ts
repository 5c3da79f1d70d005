/**
 * This node's fence bound may change while resources run: corosync's times change, the cluster grows, or pulses are
 * blocked. This file adjusts the bound and the lease so that the others always wait long enough (§2.3).
 */

import { afterLeaseMs, type BudgetInput, deriveBudget } from '../fencing/budget.js';
import { badPulses, countedPulses, pulseMs } from '../links/links.js';
import { registeredBoundMs } from '../log/log.js';
import { isLive } from '../log/membership.js';
import { textsOf } from '../problem.js';
import { type Effect, notice } from '../protocol/effects.js';
import type { ClusterPart, Configuration, NodeOptions, Turn } from './local-node.js';
import type { Times } from './memory.js';
import { linkReports } from './pulses.js';

/** Returns the timeouts of the quorum device; 0 without one. The defaults are those of corosync. */
export function deviceTimesOf({ deviceVotes, deviceTimeoutMs = 10_000, deviceSyncTimeoutMs = 30_000 }: Configuration) {
  return deviceVotes > 0 ? { deviceTimeoutMs, deviceSyncTimeoutMs } : { deviceTimeoutMs: 0, deviceSyncTimeoutMs: 0 };
}

export function budgetInputOf(
  { fenceBoundMs, watchdog }: NodeOptions,
  configuration: Configuration,
  lacksPulses: boolean,
): BudgetInput {
  return {
    fenceBoundMs,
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
 * node use the registered value. Three rules keep every lease within it:
 *
 * 1. A lease is never longer than the registered bound allows. So a longer bound is used only after its commit.
 * 2. A shorter bound is announced only when no longer lease is left. Every node that stores it has then granted a
 *    heartbeat that was sent later, and counts the shorter wait from there.
 * 3. The next change is announced only after the last one is registered. So an earlier change can never take effect
 *    late.
 */
export function followTimes(turn: Turn): void {
  watchPulses(turn);
  const { node, cluster, nowMs } = turn;
  const { lease, replica, selfId } = cluster;
  const times: Times = cluster.times;
  const { budget } = times;
  const leaseOf = (boundMs: number): number => boundMs - afterLeaseMs(budget.effectiveMs);
  const registeredMs = registeredBoundMs(node.log, selfId, node.options.bootId);
  // Outside a view, the log may be a stale one from an earlier agent.
  const isRegistered = replica.view !== null && registeredMs === times.boundMs;
  if (isRegistered && lease.deadlineMs - nowMs <= leaseOf(budget.fenceBoundMs)) times.boundMs = budget.fenceBoundMs;
  lease.leaseMs = leaseOf(Math.min(budget.fenceBoundMs, times.boundMs, registeredMs ?? times.boundMs));
}

/** The longest that a lease of this node can last from now on. */
export function longestLeaseMs({ times: { boundMs, budget } }: ClusterPart): number {
  return boundMs - afterLeaseMs(budget.effectiveMs);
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
  setBudget(times, budgetInputOf(node.options, cluster.configuration, areBlocked), effects);
}
