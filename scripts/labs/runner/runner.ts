/** Runs the scenarios of a lab. Whatever happens, its clusters are removed, and the logs of a failure are kept. */

import { endOnSignals, messageOf } from '../command.js';

/** Anything that must not outlive the lab. */
interface Removable {
  /** Ends and removes everything before it returns. */
  down(): void;
  /** Does most of that without blocking this process, in which other clusters may be measured. */
  halt?(): Promise<unknown>;
}

const running = new Set<Removable>();

function removeAll(): void {
  for (const each of running) each.down();
  running.clear();
}

/** The main function of a lab. The process exits with 0 only if `main` returns true. */
export async function runLab(program: string, main: () => Promise<boolean>): Promise<void> {
  endOnSignals(removeAll);
  process.on('exit', removeAll);
  try {
    process.exitCode = (await main()) ? 0 : 1;
  } catch (error) {
    process.stderr.write(`${program}: ${messageOf(error)}\n`);
    // Other scenarios may still be running.
    process.exit(1);
  }
}

/** Removes `thing` after the work, or when the lab ends sooner. */
export async function using<T>(thing: Removable, work: () => Promise<T>): Promise<T> {
  running.add(thing);
  try {
    return await work();
  } finally {
    await thing.halt?.();
    if (running.delete(thing)) thing.down();
  }
}

export interface Verdict {
  /** One sentence for each expectation that did not hold. */
  readonly failures: readonly string[];
  /** The directory with the logs, after a failure. */
  readonly logs?: string;
}

type Logged = { saveLogs(): string | Promise<string> };
/** It fails by throwing, or by adding to `failures`. */
type Scenario = (failures: string[]) => Promise<unknown>;

/** Runs a scenario on a cluster that stays. */
export async function judge(cluster: Logged, scenario: Scenario): Promise<Verdict> {
  const failures: string[] = [];
  await scenario(failures).catch((error: unknown) => failures.push(messageOf(error)));
  return failures.length === 0 ? { failures } : { failures, logs: await cluster.saveLogs() };
}

/** Runs a scenario that starts the cluster, and removes that afterwards. */
export function runScenario(cluster: Logged & Removable, scenario: Scenario): Promise<Verdict> {
  return using(cluster, () => judge(cluster, scenario));
}

/** Returns the results in the order of the jobs. */
export async function inParallel<Job, Result>(
  jobs: readonly Job[],
  atOnce: number,
  run: (job: Job) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  // All workers take from the same iterator.
  const queue = jobs.entries();
  const work = async (): Promise<void> => {
    for (const [i, job] of queue) results[i] = await run(job);
  };
  await Promise.all(Array.from({ length: atOnce }, work));
  return results;
}

export const hasPassed = ({ failures }: Verdict): boolean => failures.length === 0;

/** One line for a result, and one more for each failure. `scripts/test` counts the first words. */
export function verdictText(subject: string, verdict: Verdict): string {
  const logs = verdict.logs === undefined ? [] : [`logs: ${verdict.logs}`];
  return [`${hasPassed(verdict) ? 'ok    ' : 'FAILED'} ${subject}`, ...verdict.failures, ...logs].join('\n       ');
}

/** Explains a failure on standard error. Returns true if there was none. */
export function conclude(subject: string, verdict: Verdict): boolean {
  if (!hasPassed(verdict)) process.stderr.write(`${verdictText(subject, verdict)}\n`);
  return hasPassed(verdict);
}
