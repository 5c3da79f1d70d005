import type { Operation } from '../core/protocol/effects.js';
import type { Entry } from '../core/protocol/messages.js';
import { type FencingProof, fencingProofs } from '../core/state/cluster-state.js';
import { type ServiceState, serviceStates } from '../core/state/service-states.js';
import type { OperationResult } from '../ports/resource-driver.js';

/**
 * Counts what has happened since this agent started. One agent counts each event, so the sum over all nodes is right:
 * operations are counted where they run, and decisions by the agent that has put them into the log.
 */
export class EventCounts {
  readonly operations = zeros<Operation>(['start', 'stop', 'monitor', 'migrate']);
  /** The part of `operations` that has failed. */
  readonly failures = zeros<Operation>(['start', 'stop', 'monitor', 'migrate']);
  readonly fences = zeros<FencingProof>(fencingProofs);
  /** The number of times that resources have entered each state. */
  readonly transitions = zeros<ServiceState>(serviceStates);
  /**
   * The last epoch in which this agent has ordered commands. Those of its earlier epochs were committed by then. A node
   * that catches up applies only commands of other epochs, so it does not count them again.
   */
  #orderedEpoch = 0;

  onOrdered(epoch: number): void {
    this.#orderedEpoch = epoch;
  }

  /** Takes note of a command that was committed and carried out. */
  onApplied({ epoch, command }: Entry): void {
    if (epoch !== this.#orderedEpoch) return;
    if (command.type === 'node-fenced') this.fences[command.proof]++;
    if (command.type === 'service-state') this.transitions[command.state]++;
  }

  /**
   * Takes note of an operation that has ended. A monitor operation fails if it does not find the resource running that
   * ought to run here. If none ought to, it cannot fail.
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
