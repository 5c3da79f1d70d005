/** One run of a check with some mutants active, and what comes of it. */

export interface Trial {
  /** A test file, a plan, or a module that is only loaded. */
  readonly check: string;
  /** The first and the last of the file's top-level tests to run, from 0. */
  readonly first: number;
  readonly last: number;
  readonly active: readonly string[];
  /** The CPU time that each top-level test may take. */
  readonly limitMs: number;
}

export interface TopLevelTest {
  readonly index: number;
  readonly title: string;
}

export interface Result {
  /** A trial ends at its first failure. Null: it has passed. */
  readonly failure: string | null;
  /** The last test that has begun; null if none has. */
  readonly test: TopLevelTest | null;
  /** The mutants whose code has run, whether they were active or not. */
  readonly executed: readonly string[];
  readonly cpuMs: number;
}

/** What a worker sends. tap sends messages too, which have neither field. */
export interface Progress {
  readonly begun?: TopLevelTest;
  readonly ended?: Pick<Result, 'failure' | 'executed'>;
}
