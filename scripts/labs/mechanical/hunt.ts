/**
 * Finds out which mutants a check kills. All living mutants are active at once, so the survivors together cost one pass
 * of the checks. When a test fails, bisection finds the mutants that fail it.
 *
 * A kill is never inferred: the test passes without mutants, and fails in a new process with only that one. Mutants
 * that hide each other can therefore lower the count, but not raise it.
 */

import type { Result, Trial } from './trial.js';

export interface Runner {
  /** The mutants that run while modules are loaded. Switching one costs a new process. */
  readonly statics: ReadonlySet<string>;
  run(trial: Trial): Promise<Result>;
  runCold(trial: Trial): Promise<Result>;
  /** Ends the warm processes, in which a mutant may have damaged the state of a module. */
  discard(): void;
}

export interface Findings {
  killed(name: string, check: string, result: Result): void;
  /** A test fails without any mutant, so it cannot kill one. */
  broken(check: string, result: Result): void;
}

/** Runs only what is outside a file's tests. */
const noTest = -1;
const lastTest = Number.MAX_SAFE_INTEGER;
/** Few tests take longer. Exceeding it kills no mutant: the test is then timed without them. */
const usualLimitMs = 30_000;
const longestMs = 600_000;
const coldStartMs = 5_000;

export class Hunt {
  readonly alive: Set<string>;
  readonly executed = new Set<string>();
  readonly #runner: Runner;
  readonly #findings: Findings;

  constructor(names: readonly string[], runner: Runner, findings: Findings) {
    this.alive = new Set(names);
    this.#runner = runner;
    this.#findings = findings;
  }

  async check(check: string): Promise<void> {
    for (let first = 0; this.alive.size > 0; ) {
      const trial = { check, first, last: lastTest, active: [...this.alive], limitMs: usualLimitMs };
      const { failure, test } = await this.#run(trial);
      if (failure === null) return;
      const index = test?.index ?? noTest;
      await this.#blame({ ...trial, first: index, last: index });
      // A plan, or a file that has failed before its first test, is repeated only with fewer mutants.
      if (test !== null) first = test.index + 1;
      else if (this.alive.size === trial.active.length) return;
    }
  }

  async #run(trial: Trial): Promise<Result> {
    const result = await this.#runner.run(trial);
    for (const name of result.executed) this.executed.add(name);
    return result;
  }

  async #blame(failed: Trial): Promise<void> {
    let trial: Trial = { ...failed, active: [], limitMs: longestMs };
    let clean = await this.#run(trial);
    if (clean.failure !== null) {
      // The process may be damaged, or the test may need those before it.
      this.#runner.discard();
      trial = { ...trial, first: 0 };
      clean = await this.#run(trial);
    }
    if (clean.failure !== null) return this.#findings.broken(trial.check, clean);
    const { statics } = this.#runner;
    const limited = { ...trial, limitMs: 4 * clean.cpuMs + coldStartMs };
    await this.#bisect(
      limited,
      [...this.alive].filter((name) => statics.has(name)),
    );
    await this.#bisect(
      limited,
      [...this.alive].filter((name) => !statics.has(name) && clean.executed.includes(name)),
    );
  }

  async #bisect(trial: Trial, active: readonly string[]): Promise<void> {
    const [name] = active;
    if (name === undefined || (await this.#run({ ...trial, active })).failure === null) return;
    if (active.length > 1) {
      await this.#bisect(trial, active.slice(0, active.length >> 1));
      return this.#bisect(trial, active.slice(active.length >> 1));
    }
    const alone = await this.#runner.runCold({ ...trial, active });
    if (alone.failure === null) return this.#runner.discard();
    this.alive.delete(name);
    this.#findings.killed(name, trial.check, alone);
  }
}
