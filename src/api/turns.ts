/**
 * Shares the event loop between the agent and the clients of its socket. The agent sends its heartbeats from the same
 * loop, so no amount of client requests may delay them.
 */

/** Root and the agent itself have priority. */
const rootUid = 0;
/** The shortest delay that a timer supports. */
const shortestRestMs = 1;

/**
 * Runs one job per turn of the event loop. The agent's events are handled between jobs, so they wait for at most one
 * job. After its jobs the loop idles for as long as they took, so clients get at most half of its time. Users are
 * served round-robin: one with a thousand jobs delays another with a single job by at most one job.
 */
export class Turns {
  /** The waiting jobs, by user. The first user is served next. */
  readonly #waiting = new Map<number, Set<() => void>>();
  #isRunning = false;
  /** Time spent on jobs for which the loop has not idled yet. */
  #unrestedMs = 0;

  /** Runs `job` in a later turn. A job that is already waiting is not added again. */
  add(uid: number, job: () => void): void {
    const jobs = this.#waiting.get(uid);
    if (jobs === undefined) this.#waiting.set(uid, new Set([job]));
    else jobs.add(job);
    if (!this.#isRunning) this.#runNext();
    this.#isRunning = true;
  }

  remove(uid: number, job: () => void): void {
    const jobs = this.#waiting.get(uid);
    if (jobs?.delete(job) && jobs.size === 0) this.#waiting.delete(uid);
  }

  #runNext(): void {
    let startMs = 0;
    setImmediate(() => {
      startMs = performance.now();
      this.#take()?.();
    });
    // Runs in the same turn, after the job's microtasks, so that their time counts too.
    setImmediate(() => this.#rest(performance.now() - startMs));
  }

  #take(): (() => void) | undefined {
    const uid = this.#waiting.has(rootUid) ? rootUid : this.#waiting.keys().next().value;
    const jobs = uid === undefined ? undefined : this.#waiting.get(uid);
    const job = jobs?.values().next().value;
    if (uid === undefined || jobs === undefined || job === undefined) return undefined;
    this.#waiting.delete(uid);
    jobs.delete(job);
    // This user goes to the back of the queue.
    if (jobs.size > 0) this.#waiting.set(uid, jobs);
    return job;
  }

  #rest(spentMs: number): void {
    this.#unrestedMs += spentMs;
    this.#isRunning = this.#waiting.size > 0;
    if (!this.#isRunning) return;
    if (this.#unrestedMs < shortestRestMs) {
      this.#runNext();
      return;
    }
    setTimeout(() => this.#runNext(), this.#unrestedMs);
    this.#unrestedMs = 0;
  }
}
