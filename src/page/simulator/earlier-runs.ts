/** The runs that going back, opening a recording or starting a new cluster has discarded, so that the user can return. */

import type { Recording } from '../../sim/recording.js';
import { hasWork, keepsWorkOf } from './kept-run.js';
import type { Replacement } from './messages.js';

export interface EarlierRun {
  /** `resume`: it is the last run of another tab, or of an earlier visit. */
  readonly why: Replacement;
  readonly recording: Recording;
}

/** Beyond this number, runs are forgotten unless they have work that no other has. */
const maxRuns = 10;

/** Returns the list with one more run at its end. */
export function withEarlierRun(runs: readonly EarlierRun[], added: EarlierRun): readonly EarlierRun[] {
  const { why, recording } = added;
  const last = runs.at(-1);
  // Several steps back are undone together.
  const isFurtherBack = why === 'back' && last?.why === 'back' && recording.endMs <= last.recording.endMs;
  if (isFurtherBack && keepsWorkOf(last.recording, recording)) return runs;
  const all = [...runs, added];
  if (all.length <= maxRuns) return all;
  const isSpare = (run: EarlierRun): boolean =>
    !hasWork(run.recording) || all.some((other) => other !== run && keepsWorkOf(other.recording, run.recording));
  const spare = runs.find(isSpare);
  return all.filter((run) => run !== spare);
}

/** Returns the run that Undo brings back. */
export function runToUndo(runs: readonly EarlierRun[]): EarlierRun | undefined {
  return runs.findLast(({ why }) => why !== 'undo' && why !== 'resume');
}
