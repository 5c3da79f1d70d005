/** Gives each trial a process: a warm one where that is sound, because a cold start takes longer than most tests. */

import { needsOwnProcess } from '../../tap/groups.js';
import type { Runner } from './hunt.js';
import type { Result, Trial } from './trial.js';
import { WorkerProcess } from './worker-process.js';

/** One without static mutants, one with all that are alive, and one for the trials in between. */
const mostKept = 3;

export class Workers implements Runner {
  cpuMs = 0;
  readonly statics = new Set<string>();
  readonly #copy: string;
  /** By the static mutants that were active while its modules were loaded. The one used last comes last. */
  readonly #warm = new Map<string, WorkerProcess>();
  #cold: WorkerProcess | null = null;

  constructor(copy: string) {
    this.#copy = copy;
  }

  /** Finds the mutants that run while the simulator is loaded, and with it the core. */
  async findStatics(): Promise<void> {
    const check = 'dist/src/sim/fuzz/run.js';
    const { failure, executed } = await this.runCold({ check, first: 0, last: 0, active: [], limitMs: 60_000 });
    if (failure !== null) throw new Error(`loading ${check} ${failure}: run npm run build`);
    for (const name of executed) this.statics.add(name);
  }

  async run(trial: Trial): Promise<Result> {
    if (needsOwnProcess(trial.check)) return this.runCold(trial);
    const key = trial.active.filter((name) => this.statics.has(name)).join();
    const kept = this.#warm.get(key);
    const worker = kept?.isAlive ? kept : new WorkerProcess(this.#copy);
    this.#warm.delete(key);
    this.#warm.set(key, worker);
    for (const [oldKey, old] of [...this.#warm].slice(0, -mostKept)) {
      old.end();
      this.#warm.delete(oldKey);
    }
    return this.#runIn(worker, trial);
  }

  async runCold(trial: Trial): Promise<Result> {
    const worker = new WorkerProcess(this.#copy);
    this.#cold = worker;
    return this.#runIn(worker, trial).finally(() => worker.end());
  }

  discard(): void {
    for (const worker of [...this.#warm.values(), this.#cold]) worker?.end();
    this.#warm.clear();
  }

  async #runIn(worker: WorkerProcess, trial: Trial): Promise<Result> {
    const result = await worker.run(trial);
    this.cpuMs += result.cpuMs;
    return result;
  }
}
