/** Runs plans in a thread of its own, so that a run which crashes or never ends is a result like any other. */

import { Worker } from 'node:worker_threads';
import type { FuzzPlan } from '../../../src/sim/fuzz/plan.js';
import { messageOf } from '../command.js';
import type { Build } from './instrument/build.js';
import type { Job, Reached } from './worker.js';

/** The longest plans take a few seconds. */
const runLimitMs = 180_000;

export class Runner {
  readonly #build: Build;
  #worker: Worker | null = null;

  constructor(build: Build) {
    this.#build = build;
  }

  /** One at a time. */
  async run(plan: FuzzPlan, bugs: readonly number[] = [], untilMs = Number.POSITIVE_INFINITY): Promise<Reached> {
    this.#worker ??= new Worker(this.#build.script, { eval: true, resourceLimits: { maxYoungGenerationSizeMb: 192 } });
    const worker = this.#worker;
    let timer: NodeJS.Timeout | undefined;
    try {
      return await new Promise<Reached>((resolve, reject) => {
        timer = setTimeout(() => reject(new Error('the run does not end')), runLimitMs);
        worker.once('message', resolve).once('error', reject);
        worker.postMessage({ plan, bugs, untilMs } satisfies Job);
      });
    } catch (error) {
      await this.close();
      const violation = { atMs: plan.faultsEndMs, rule: 'crash', text: messageOf(error) } as const;
      return { violation, firstMs: new Map(), cost: 0, simulatedMs: 0, activeMs: 0 };
    } finally {
      clearTimeout(timer);
      worker.removeAllListeners('message').removeAllListeners('error');
    }
  }

  async close(): Promise<void> {
    await this.#worker?.terminate();
    this.#worker = null;
  }
}

/** Calls `work` with each of `jobs` runners, all at once. */
export async function withRunners(build: Build, jobs: number, work: (runner: Runner) => Promise<void>): Promise<void> {
  const runners = Array.from({ length: jobs }, () => new Runner(build));
  try {
    await Promise.all(runners.map(work));
  } finally {
    await Promise.all(runners.map((runner) => runner.close()));
  }
}

/** The CPU time of all threads so far. */
export function cpuMinutes(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 60_000_000;
}
