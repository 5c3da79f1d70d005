/** Checks an upgrade by what the lab has recorded. Instants are milliseconds of CLOCK_BOOTTIME. */

import type { Instance } from '../cluster/records.js';

/** The release, or the checkout. */
export type Side = 'old' | 'new';

export interface Commit {
  readonly name: string;
  /** The node whose agent has taken the change. */
  readonly node: number;
  readonly side: Side;
  readonly atMs: number;
}

export interface Evidence {
  readonly fromMs: number;
  readonly toMs: number;
  readonly nodes: readonly {
    readonly name: string;
    /** By the log of its watchdog. */
    readonly resets: number;
    /** By its chassis, and as the scenario has caused them. More than that means that its BMC was used. */
    readonly boots: number;
    readonly expectedBoots: number;
    readonly missingChanges: number;
  }[];
  readonly resources: readonly {
    readonly sid: string;
    readonly instances: readonly Instance[];
    readonly doubleRuns: readonly string[];
    /** How often its node has lost power. */
    readonly failovers: number;
    readonly isRunning: boolean;
  }[];
  readonly commits: readonly Commit[];
  readonly views: number;
  /** How often an agent has come or gone. */
  readonly disturbances: number;
  /** For how long the scenario has stopped all agents. Absent if it has not. */
  readonly stoppedMs?: number;
}

/** Corosync needs 4.4 s to drop a node, and an agent up to 6 s to restart on a busy host. A view follows within 3 s. */
export const gapLimitMs = 12_000;
/** A restart is one view without the agent and one with it. Either may need a second attempt. */
const viewsPerDisturbance = 4;

export function longestGapMs({ fromMs, toMs, commits }: Evidence): number {
  const times = [fromMs, ...commits.map(({ atMs }) => atMs), toMs].sort((a, b) => a - b);
  return Math.max(...times.slice(1).map((atMs, i) => atMs - (times[i] ?? atMs)));
}

/** Returns one sentence for each promise that was broken. */
export function faultsIn(evidence: Evidence): string[] {
  const { nodes, resources, commits, views, disturbances, stoppedMs = 0 } = evidence;
  const gapMs = longestGapMs(evidence);
  const faults = [
    ...nodes.flatMap(({ name, resets, boots, expectedBoots, missingChanges }) => [
      resets > 0 && `${name} was reset by its watchdog`,
      boots !== expectedBoots && `${name} has booted ${boots} times, not ${expectedBoots}`,
      missingChanges > 0 && `${name} lacks ${missingChanges} committed changes`,
    ]),
    ...resources.flatMap(({ sid, instances, doubleRuns, failovers, isRunning }) => [
      ...doubleRuns.map((text) => `${sid} ${text}`),
      instances.length !== 1 + failovers && `${sid} was started ${instances.length} times, not ${1 + failovers}`,
      !isRunning && `${sid} does not run in the end`,
    ]),
    gapMs > gapLimitMs + stoppedMs && `nothing was committed for ${(gapMs / 1_000).toFixed(1)} s`,
    ...(['old', 'new'] as const).map(
      (side) => !commits.some((commit) => commit.side === side) && `nothing was committed through the ${side} agents`,
    ),
    views > viewsPerDisturbance * disturbances && `${views} views were formed for ${disturbances} restarts and losses`,
  ];
  return faults.filter((fault) => fault !== false);
}
