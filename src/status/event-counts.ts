import type { AdoptedView } from '../core/log/replica.js';
import type { Operation } from '../core/protocol/effects.js';
import type { Entry } from '../core/protocol/messages.js';
import { type FencingProof, fencingProofs } from '../core/state/cluster-state.js';
import { type ServiceState, serviceStates } from '../core/state/service-states.js';
import { type NearMiss, nearMisses } from '../incidents/near-misses.js';
import type { OperationResult } from '../ports/resource-driver.js';

type View = Pick<AdoptedView, 'leaderId' | 'members'>;

const mostDuplicates = 100;

/**
 * Counts what has happened since this agent started. Each event is counted by one agent, so the sum over all nodes is
 * correct: operations are counted where they run, and decisions by the agent that appended them to the log.
 */
export class EventCounts {
  readonly operations = zeros<Operation>(['start', 'stop', 'monitor', 'migrate']);
  /** The failed part of `operations`. */
  readonly failures = zeros<Operation>(['start', 'stop', 'monitor', 'migrate']);
  readonly fences = zeros<FencingProof>(fencingProofs);
  /** The number of times that resources have entered each state. */
  readonly transitions = zeros<ServiceState>(serviceStates);
  /** When each resource last ran twice, with a copy on this node or on a fenced one, in wall-clock milliseconds. */
  readonly duplicates: Record<string, number> = {};
  readonly nearMisses = zeros<NearMiss>(nearMisses);
  /** The writes of the log to this node's disk, and the time that they have taken together. */
  readonly store = { writes: 0, totalMs: 0 };
  /** Unlike the others, every node counts these. */
  readonly views = { leaderChanges: 0, membershipChanges: 0 };
  /** When this agent started, in wall-clock milliseconds. */
  readonly startedMs: number;
  #view: View | null = null;
  /**
   * The last epoch in which this agent has ordered commands. Those of its earlier epochs were committed by then. A node
   * that catches up applies only commands of other epochs, so it does not count them again.
   */
  #orderedEpoch = 0;

  constructor(startedMs = 0) {
    this.startedMs = startedMs;
  }

  onStored(tookMs: number): void {
    this.store.writes++;
    this.store.totalMs += Math.round(tookMs);
  }

  /** A node whose agent was restarted is a new member. */
  onView(view: View | null): void {
    const before = this.#view;
    if (view === null || view === before) return;
    this.#view = view;
    const membersOf = ({ members }: View): string => members.map(({ incarnation }) => incarnation).join();
    if (before !== null && before.leaderId !== view.leaderId) this.views.leaderChanges++;
    if (before !== null && membersOf(before) !== membersOf(view)) this.views.membershipChanges++;
  }

  /** Remembers that a resource ran twice. The second copy is stopped too quickly for a scrape to see it. */
  onDuplicate(sid: string, wallMs: number): void {
    if (wallMs <= (this.duplicates[sid] ?? 0)) return;
    delete this.duplicates[sid];
    this.duplicates[sid] = wallMs;
    for (const old of Object.keys(this.duplicates).slice(0, -mostDuplicates)) delete this.duplicates[old];
  }

  onOrdered(epoch: number): void {
    this.#orderedEpoch = epoch;
  }

  /** Counts a command that was committed and applied. */
  onApplied({ epoch, command }: Entry): void {
    if (epoch !== this.#orderedEpoch) return;
    if (command.type === 'node-fenced') this.fences[command.proof]++;
    if (command.type === 'service-state') this.transitions[command.state]++;
  }

  /**
   * Counts a finished operation. A monitor fails if a resource that should run here is not running. If it should not
   * run here, the monitor cannot fail.
   */
  onOperated(operation: Operation, outcome: OperationResult['outcome'], isHere: boolean): void {
    this.operations[operation]++;
    const wanted = operation === 'start' || operation === 'monitor' ? 'running' : 'stopped';
    if (outcome !== wanted && (operation !== 'monitor' || isHere)) this.failures[operation]++;
  }
}

export function zeros<Key extends string>(keys: readonly Key[]): Record<Key, number> {
  return Object.fromEntries(keys.map((key) => [key, 0])) as Record<Key, number>;
}
