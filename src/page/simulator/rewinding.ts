/**
 * Makes going back fast. A simulated cluster cannot be copied, and replaying a long run from its start takes as long as
 * the run took. So replays follow the run at a distance, and going back continues one of them.
 */

import type { Recording } from '../../sim/recording.js';
import { Simulation } from './simulation.js';

/** The second serves while the first is being replaced. It is also behind all that the timeline shows. */
const distancesMs = [1_200_000, 4_200_000];

export class Rewinder {
  /** The most advanced first. */
  #replays: Simulation[] = [];

  /** Advances each replay that is too far behind the run by at most this time. Resolves with false if none is. */
  async follow(run: Simulation, byMs: number): Promise<boolean> {
    let isBehind = false;
    for (const [at, distanceMs] of distancesMs.entries()) {
      const endMs = Math.min(run.nowMs - distanceMs, (this.#replays[at]?.nowMs ?? 0) + byMs);
      if (endMs <= (this.#replays[at]?.nowMs ?? 0)) continue;
      const { recording } = run;
      const replay = this.#replays[at] ?? new Simulation(recording);
      this.#replays[at] = replay;
      await replay.replay({ ...recording, endMs });
      isBehind = true;
    }
    return isBehind;
  }

  /** Resolves with the run at the end of a recording, which must be a part of the run that was followed. */
  async rewind(recording: Recording, onProgress?: (share: number) => void): Promise<Simulation> {
    const usable = this.#replays.filter(({ nowMs }) => nowMs < recording.endMs).sort((a, b) => b.nowMs - a.nowMs);
    const [nearest = new Simulation(recording), ...others] = usable;
    this.#replays = others;
    await nearest.replay(recording, onProgress);
    return nearest;
  }
}
