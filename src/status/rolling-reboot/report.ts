/** What an agent says about a rolling reboot. Displays import this, and so need not load the manager. */

import { type Problem, problem } from '../../core/problem.js';
import type { RebootPhase } from '../../core/state/rolling-reboot.js';

export interface RollingRebootStatus {
  /** The log index of its request. */
  readonly id: number;
  /** That of the current node's turn. `refilling` follows the last turn. */
  readonly phase: RebootPhase;
  /** The node whose turn it is; null after the last. */
  readonly node: string | null;
  /** In the order of their turns. `skipped`: an operator has ended its turn, or has cancelled the run before that was over. */
  readonly nodes: readonly { readonly name: string; readonly state: 'done' | 'current' | 'pending' | 'skipped' }[];
  /** One sentence about the phase. */
  readonly summary: string;
  /** What the phase waits for, as a clause; null if nothing, or if the run is paused or has ended. */
  readonly waitsFor: string | null;
  /** Why it is paused, and how to continue; null if it is not. `fix` is the part of the remedy that precedes the resumption. */
  readonly pause: (Problem & { readonly by: 'operator' | 'manager'; readonly fix: string | null }) | null;
  /** The nodes whose turn was broken off, and that stay in maintenance until an operator ends that. */
  readonly leftInMaintenance: readonly string[];
  /** The nodes that have yet to run their after-run hooks. `problem` is their last failure; null if there is none. */
  readonly cleanups: readonly { readonly node: string; readonly isOnline: boolean; readonly problem: string | null }[];
}

/** True until the run has ended, even while it is paused. */
export function isInProgress({ phase }: Pick<RollingRebootStatus, 'phase'>): boolean {
  return phase !== 'done' && phase !== 'cancelled';
}

/** True if the status has to mention the run. */
export function isOpen(run: RollingRebootStatus): boolean {
  return isInProgress(run) || run.leftInMaintenance.length > 0 || run.cleanups.some(({ isOnline }) => isOnline);
}

export function leftInMaintenance(node: string): Problem {
  const cause = `${node} stays in maintenance, because its turn in a rolling reboot was broken off`;
  return problem(cause, `check it, then run 'holdfast maintenance disable ${node}'`);
}
