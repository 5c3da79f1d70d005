/**
 * What the leader keeps between rounds, measured on its own clock. A new leader starts without it, so whatever depends
 * on it may happen later after a change of leader, but never earlier.
 */

import type { NodeSelection } from '../placement/placement.js';
import type { HealthFault } from './health/faults.js';

/** Measures for how long each subject, such as a resource or a node, has been in its present phase. */
export class Timers {
  private readonly started = new Map<string, { readonly phase: unknown; readonly atMs: number }>();

  /** Returns the age of the phase. A new one starts the timer, at `initialMs`. */
  ageMs(subject: string, phase: unknown, nowMs: number, initialMs = 0): number {
    const ageMs = this.peekMs(subject, phase, nowMs);
    if (ageMs === null) this.started.set(subject, { phase, atMs: nowMs - initialMs });
    return ageMs ?? initialMs;
  }

  /** The same without starting the timer; null if the phase is new. */
  peekMs(subject: string, phase: unknown, nowMs: number): number | null {
    const started = this.started.get(subject);
    return started !== undefined && started.phase === phase ? nowMs - started.atMs : null;
  }

  reset(subject: string): void {
    this.started.delete(subject);
  }
}

export class LeaderState {
  /** The leader to which this belongs; 0 without a view. */
  leaderId = 0;
  /** The epoch of its current view, and the last index of the log with which that began. */
  epoch = 0;
  baseIndex = 0;
  /** For waits that give the members of the current view time to report. */
  inView = new Timers();
  /** These outlast a view change as long as the leader stays. Otherwise one flapping node could postpone them for ever. */
  inOffice = new Timers();
  /** The same for the probes before each start, see services/probes.ts. */
  probes = new Timers();
  /** These also outlast a change of leader, or each reboot would prolong a long delay beyond its maximum. */
  readonly lasting = new Timers();
  /** Since when another node can use what a node cannot, keyed by both nodes and the missing storage or network. */
  betterSinceMs = new Map<string, number>();
  /** The faults of the last round, by node and name, and those that have just ended, with the time when that was seen. */
  readonly recentFaults = new Map<string, { readonly fault: HealthFault; endedMs: number | null }>();
  /** The targets of each resource's failed live migrations, the latest last, with its `uid` and its time. */
  readonly failedTargets = new Map<string, { nodeIds: readonly number[]; uid: number; atMs: number }>();
  /** The nodes of the starts that await their probes or their turn to boot. Only a failover's outlasts the round. */
  keptPlaces = new Map<string, NodeSelection>();
  /** Where the next round continues, if there are more evacuations than one round can try. */
  triedEvacuations = 0;
  /** When the first wait of the last round ends that must not be late. */
  dueMs = Number.POSITIVE_INFINITY;
  /** What the last round has left for the next one; null before the first. See agenda.ts. */
  agenda: { readonly awake: ReadonlySet<string>; readonly circumstances: string; readonly atMs: number } | null = null;

  beginView(epoch: number, baseIndex = 0): void {
    this.epoch = epoch;
    this.baseIndex = baseIndex;
    this.inView = new Timers();
    this.keptPlaces.clear();
  }

  changeLeader(leaderId: number): void {
    this.leaderId = leaderId;
    this.inOffice = new Timers();
    this.probes = new Timers();
    for (const facts of [this.betterSinceMs, this.recentFaults, this.failedTargets]) facts.clear();
  }

  /** Returns a copy for a round that must leave no trace. */
  copy(): LeaderState {
    const copy = Object.assign(new LeaderState(), structuredClone(this));
    for (const timers of [copy.inView, copy.inOffice, copy.probes, copy.lasting])
      Object.setPrototypeOf(timers, Timers.prototype);
    return copy;
  }
}
