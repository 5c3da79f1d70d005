/**
 * The in-memory state of the parts in this directory. Each group has one owner, which its comment names. None of it survives a
 * restart of the agent.
 *
 * The groups are not declared in their owners' files because `ClusterPart` refers to them and the owners refer to `ClusterPart`,
 * which would be an import cycle.
 */

import { armedTimeoutS, type Budget, type BudgetInput, deriveBudget } from '../fencing/budget.js';
import type { Standing } from '../lrm/standing.js';
import { LeaderState } from '../manager/leader.js';
import { ResourceIndex } from '../manager/resource-index.js';
import type { DurableRecord } from '../protocol/durable-record.js';
import type { Heartbeat, NodeReport } from '../protocol/messages.js';
import type { ServiceLoad } from '../state/load.js';

/** Owned by heartbeats.ts. */
export interface Heartbeats {
  last: SentHeartbeat;
  /** Something has changed that the other nodes should learn at once. */
  isDue: boolean;
  /** The newest report of this node; null until the agent has made one. */
  report: NodeReport | null;
  reportMs: number;
  /** When corosync delivered the last heartbeat of each node, or a pulse repeated it (quiet.ts). */
  readonly heardMs: Map<number, number>;
  /** The load of each resource, as last reported by the node that ran it. It is still needed when that node is lost. */
  readonly serviceLoads: Map<string, ServiceLoad>;
}

export interface SentHeartbeat {
  /** When it was last sent, or skipped as a repetition. */
  atMs: number;
  readonly sentMs: number;
  readonly message: Heartbeat | null;
  readonly epoch: number;
  /** The facts in it that the other nodes should learn at once when they change. */
  readonly facts: readonly (string | number | boolean | undefined)[];
  /** The newest report at that time. */
  readonly report: NodeReport | null;
  /** It listed no lost node that has to be declared fenced. */
  readonly awaitsNone: boolean;
}

export function newHeartbeats(): Heartbeats {
  return {
    last: { atMs: 0, sentMs: 0, message: null, epoch: 0, facts: [], report: null, awaitsNone: false },
    isDue: true,
    report: null,
    reportMs: 0,
    heardMs: new Map(),
    serviceLoads: new Map(),
  };
}

/** Owned by quiet.ts. */
export interface Quiet {
  /** When this node last saw anything unusual. */
  troubleMs: number;
  /** Its last pulses have said that it is idle. */
  isIdle: boolean;
  /** The nodes whose newest pulse has said so. */
  readonly idleIds: Set<number>;
  /** When corosync last delivered a heartbeat of any node. */
  deliveredMs: number;
}

export function newQuiet(startedMs: number): Quiet {
  return {
    troubleMs: startedMs,
    isIdle: false,
    idleIds: new Set(),
    deliveredMs: Number.NEGATIVE_INFINITY,
  };
}

/** Owned by times.ts. */
export interface Times {
  budgetInput: BudgetInput;
  /** Always derived from `budgetInput`. */
  budget: Budget;
  /** The fence bound that this node announces. It follows the budget as `followTimes` allows. */
  boundMs: number;
  /** The timeout with which the watchdog is armed, or will be. While it is being changed, the longer of the two. */
  timeoutS: number;
  /** The change of that timeout that is in progress; null if there is none. */
  retiming: { readonly fromS: number; readonly toS: number } | null;
  /** Why the last such change has failed, and when it is retried; null if it has not. */
  retimeFailure: { readonly problem: string; readonly retryMs: number } | null;
  /** `bound` in the last record that the disk has confirmed. */
  storedBound: DurableRecord['bound'];
  /** When this node last checked whether pulses are blocked, and since when the answer differs from `budgetInput`. */
  readonly pulseWatch: { checkedMs: number; sinceMs: number };
}

/** @param earlierBoundMs the bound of the previous agent in this boot, which this one continues with; null if there was none */
export function newTimes(
  budgetInput: BudgetInput,
  earlierBoundMs: number | null,
  storedBound: Times['storedBound'],
  startedMs: number,
): Times {
  const budget = deriveBudget(budgetInput);
  const boundMs = earlierBoundMs ?? budget.fenceBoundMs;
  return {
    budgetInput,
    // `setBudget` logs only problems that are new, and has to log the first ones too.
    budget: { ...budget, problems: [] },
    boundMs,
    timeoutS: Math.min(budget.timeoutS, armedTimeoutS(budgetInput, boundMs)),
    retiming: null,
    retimeFailure: null,
    storedBound,
    pulseWatch: { checkedMs: startedMs, sinceMs: startedMs },
  };
}

/** Owned by manager-turn.ts. */
export interface Managing {
  /** What the manager keeps between its rounds while this node leads. */
  readonly leader: LeaderState;
  lastRound: ManagerRound;
  /** When the leader last checked between two rounds whether a decision about a lost node is due. */
  nodesCheckedMs: number;
  readonly index: ResourceIndex;
}

export interface ManagerRound {
  readonly atMs: number;
  readonly commitIndex: number;
  /** The reports of the members, if they led to no decision; otherwise null. See `manage`. */
  readonly reports: string | null;
}

export function newManaging(): Managing {
  return {
    leader: new LeaderState(),
    lastRound: { atMs: 0, commitIndex: 0, reports: null },
    nodesCheckedMs: 0,
    index: new ResourceIndex(),
  };
}

/** Owned by `act` in acting.ts. */
export interface Acting {
  /** What this node may do with its resources, see standing.ts. */
  standing: Standing;
  /**
   * This agent has at least once known every committed entry. Before that, it cannot know which resources an earlier
   * agent was given.
   */
  hasKnownAll: boolean;
  /** When that was first so; null if it has not been. */
  knownAllSinceMs: number | null;
  /** When this node was last in a view; the start of the agent if it has not been. */
  inViewMs: number;
}

export function newActing(startedMs: number): Acting {
  return { standing: 'detached', hasKnownAll: false, knownAllSinceMs: null, inViewMs: startedMs };
}

/** Owned by `watchLease` in acting.ts. */
export interface LeaseWatch {
  /** The lease was not renewed in time. */
  isRunningOut: boolean;
  /** The agent has logged that the lease is about to expire. Implies `isRunningOut`. */
  isNearEnd: boolean;
}

export function newLeaseWatch(): LeaseWatch {
  return { isRunningOut: false, isNearEnd: false };
}

/** Owned by fenced-boot.ts. It matters only once this boot was declared fenced. */
export interface FencedBoot {
  phase: 'probing' | 'resetting' | 'awaiting-reboot';
  /** When this agent learned of the declaration; null if it has not. */
  sinceMs: number | null;
}

export function newFencedBoot(): FencedBoot {
  return { phase: 'probing', sinceMs: null };
}

/** Owned by progress.ts. */
export interface Progress {
  /** When the cluster was last seen to be able to commit. */
  atMs: number;
  /** The age of `atMs`, and the commit index, at the last `noteProgress`. */
  stalledMs: number;
  commitIndex: number;
}

export function newProgress(startedMs: number): Progress {
  return { atMs: startedMs, stalledMs: 0, commitIndex: 0 };
}

/** Owned by pulses.ts. */
export interface BadLinkWatch {
  /** Whether any link is bad, and since when that has been so. */
  present: boolean;
  sinceMs: number;
  /** The value of `present` that was logged last. */
  logged: boolean;
}

export function newBadLinkWatch(): BadLinkWatch {
  return { present: false, sinceMs: 0, logged: false };
}

/** Owned by risks.ts. */
export interface RiskWatch {
  /** What `risksOf` returns, and since when. */
  text: string;
  sinceMs: number;
  /** The value of `text` that was logged last. */
  logged: string;
  checkedMs: number;
}

export function newRiskWatch(startedMs: number): RiskWatch {
  return { text: '', sinceMs: startedMs, logged: '', checkedMs: startedMs };
}

/** Owned by shutdown/cluster-shutdown.ts. */
export interface ShutdownWatch {
  /** The log index of the cluster's shutdown or start, and when this agent learned of it. All nodes keep the time, for the next leader. */
  index: number;
  sinceMs: number;
  /** When it learned that the shutdown is complete; null if it is not. */
  stoppedMs: number | null;
  /** This node no longer waits for the manager, and stops everything itself. */
  stopsAll: boolean;
  isPoweringOff: boolean;
}

export function newShutdownWatch(): ShutdownWatch {
  return { index: 0, sinceMs: 0, stoppedMs: null, stopsAll: false, isPoweringOff: false };
}
