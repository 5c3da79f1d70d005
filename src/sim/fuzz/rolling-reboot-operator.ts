/**
 * Sees a rolling reboot to its end after the repair. The operator resumes a run that has paused, and skips a node whose
 * turn pauses again. A run that neither advances nor pauses breaks a rule.
 */

import type { Command } from '../../core/state/cluster-state.js';
import { activeReboot } from '../../core/state/rolling-reboot.js';
import type { Verdict } from '../invariants/verdict.js';
import { ageRollingReboot } from '../world/aging.js';
import type { SimNode } from '../world/node.js';
import type { World } from '../world/world.js';

/** Longer than a reboot, a hook or an evacuation takes here. A step that still waits then has its hours pass at once. */
const patienceMs = 180_000;
/** The longest limit of a phase, according to holdfast-reboot(7). */
const phaseLimitMs = 6 * 3_600_000;
/** A leader has had time to pause the run. */
const pauseMs = 60_000;
/** After the last turn there is no node to skip. A move that is backing off is over within this many waits. */
const mostResumptions = 4;

export class RebootOperator {
  /** When the run last made progress. The cluster cannot settle before it has ended. */
  advancedMs: number;
  readonly #world: World;
  readonly #verdict: Verdict;
  readonly #ask: (node: SimNode, command: Command) => unknown;
  #step: number | undefined;
  /** Since when all nodes have been in one view, in this step. */
  #wholeSinceMs = 0;
  /** The steps of the current turn at which the run has paused. */
  #pauses = { turn: '', steps: new Set<number>() };

  constructor(world: World, verdict: Verdict, ask: (node: SimNode, command: Command) => unknown) {
    this.#world = world;
    this.#verdict = verdict;
    this.#ask = ask;
    this.advancedMs = world.nowMs;
  }

  /** Call this every two seconds. */
  check(): void {
    const { state, nodes, nowMs } = this.#world;
    const run = activeReboot(state);
    if (run?.step !== this.#step) [this.#step, this.advancedMs, this.#wholeSinceMs] = [run?.step, nowMs, nowMs];
    if (run === undefined) return;
    this.#verdict.exercised.add('reboot-stalls');
    const leader = this.#world.leader();
    const isBack = ({ nodeId, bootId }: SimNode): boolean =>
      state.nodes[nodeId]?.state === 'online' && state.nodes[nodeId].bootId === bootId;
    if (leader === null || !nodes.every(isBack) || state.disarm !== null || state.shutdown !== undefined) {
      this.#wholeSinceMs = nowMs;
      return;
    }
    const alarm = (text: string): void => this.#verdict.alarm('reboot-stalls', `the run ${text} (${run.phase})`);
    const waitedMs = nowMs - this.#wholeSinceMs;
    if (waitedMs > patienceMs + pauseMs) alarm(run.pause ? 'cannot be resumed' : 'neither advances nor pauses');
    if (run.pause === null) {
      if (waitedMs > patienceMs) ageRollingReboot(leader, phaseLimitMs);
      return;
    }
    const reason = run.pause.by === 'manager' ? run.pause.problem.text : 'an operator has asked for that';
    const turn = `${run.index}/${run.position}`;
    if (turn !== this.#pauses.turn) this.#pauses = { turn, steps: new Set() };
    const { size } = this.#pauses.steps.add(run.step);
    if (reason === '') alarm('has paused without a reason');
    if (size > mostResumptions) alarm(`keeps pausing, because ${reason}`);
    void this.#ask(leader, { type: 'rolling-reboot-resume', skips: size > 1 });
  }
}
