/**
 * Starts workers on demand, lends each to one request at a time, and kills it if the client goes or the time is up. They
 * are processes and not threads, because a thread that runs out of memory can abort the agent.
 */

import type { WorkPorts } from '../../control/work.js';
import type { Lane, Workers } from '../../control/workers.js';
import { HoldfastError } from '../../core/errors.js';
import { withNormalPriority } from '../../host/os/process.js';
import { type Program, startConnected } from '../../host/os/spawn.js';
import { type WorkerLog, WorkerProcess } from './worker-process.js';

export const workerLimits = {
  /** How many requests of each lane are worked on at a time. Changes may wait long for drivers and devices. */
  lanes: { read: 2, preview: 3, change: 8 } as Readonly<Record<Lane, number>>,
  /** For a request, including its wait for a worker. The socket gives up on a change 10 s later. */
  requestMs: 110_000,
  /** A request waits this long for a busy worker before another is started, because most take milliseconds. */
  patienceMs: 250,
  /** An unused worker stays this long, so that the commands of a script share one start. */
  idleMs: 10_000,
};

interface Waiter {
  readonly lane: Lane;
  isPatient: boolean;
  resolve(worker: WorkerProcess): void;
  reject(error: unknown): void;
}

export class WorkerPool {
  readonly #program: Program;
  readonly #log: WorkerLog;
  readonly #limits: typeof workerLimits;
  /** With the timer that ends each. */
  readonly #idle = new Map<WorkerProcess, NodeJS.Timeout>();
  readonly #lent = new Map<WorkerProcess, Lane>();
  #starting: WorkerProcess | null = null;
  /** In the order of their arrival. */
  readonly #waiters = new Set<Waiter>();

  constructor(program: Program, log: WorkerLog, limits = workerLimits) {
    this.#program = program;
    this.#log = log;
    this.#limits = limits;
  }

  /** @param ports those of all callers must belong to the same agent */
  workersFor(ports: WorkPorts): Workers {
    // Questions to the hosts take turns, so that of a request which has ended must not keep the next one waiting.
    const until = (ended: AbortSignal): WorkPorts => ({
      ...ports,
      hosts: { ...ports.hosts, askHosts: (question) => ports.hosts.askHosts(question, ended) },
    });
    return { run: (lane, signal, use) => this.#run(lane, signal, (worker, ended) => use(worker.begin(until(ended)))) };
  }

  /** Kills all workers. */
  close(): void {
    const error = new HoldfastError('HF_BUSY', 'nothing was changed, because this agent is stopping: ask another node');
    for (const waiter of this.#waiters) waiter.reject(error);
    for (const timer of this.#idle.values()) clearTimeout(timer);
    for (const worker of [...this.#idle.keys(), ...this.#lent.keys(), this.#starting]) worker?.end(error);
  }

  async #run<Result>(
    lane: Lane,
    signal: AbortSignal | undefined,
    use: (worker: WorkerProcess, ended: AbortSignal) => Promise<Result>,
  ) {
    const stop = new AbortController();
    const onGone = (): void =>
      stop.abort(new HoldfastError('HF_BUSY', 'nothing was changed, because the client has gone'));
    const timer = setTimeout(() => stop.abort(this.#tooSlow()), this.#limits.requestMs);
    if (signal?.aborted) onGone();
    signal?.addEventListener('abort', onGone);
    let worker: WorkerProcess | undefined;
    try {
      worker = await this.#borrow(lane, stop.signal);
      stop.signal.addEventListener('abort', () => worker?.end(stop.signal.reason));
      return await use(worker, stop.signal);
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener('abort', onGone);
      if (worker !== undefined) this.#takeBack(worker);
    }
  }

  #tooSlow(): HoldfastError {
    const cause = `the agent could not work out the answer within ${this.#limits.requestMs / 1_000} s`;
    this.#log.error({}, `a request has failed, because ${cause}`);
    const remedy = 'try again with fewer changes at once, or on another node';
    return new HoldfastError('HF_BUSY', `nothing was changed, because ${cause}: ${remedy}`);
  }

  #borrow(lane: Lane, signal: AbortSignal): Promise<WorkerProcess> {
    signal.throwIfAborted();
    return new Promise((resolve, reject) => {
      const leaving =
        <Value>(settle: (value: Value) => void) =>
        (value: Value): void => {
          clearTimeout(patience);
          this.#waiters.delete(waiter);
          settle(value);
        };
      const waiter: Waiter = { lane, isPatient: true, resolve: leaving(resolve), reject: leaving(reject) };
      const patience = setTimeout(() => {
        waiter.isPatient = false;
        this.#lend();
      }, this.#limits.patienceMs);
      signal.addEventListener('abort', () => waiter.reject(signal.reason));
      this.#waiters.add(waiter);
      this.#lend();
    });
  }

  #takeBack(worker: WorkerProcess): void {
    this.#lent.delete(worker);
    const retire = (): void => {
      this.#idle.delete(worker);
      worker.end(new HoldfastError('HF_BUSY', 'the request has ended'));
    };
    if (worker.isReusable) this.#idle.set(worker, setTimeout(retire, this.#limits.idleMs));
    else retire();
    this.#lend();
  }

  #lend(): void {
    for (const waiter of this.#waiters) {
      const inLane = [...this.#lent.values()].filter((lane) => lane === waiter.lane).length;
      if (inLane >= this.#limits.lanes[waiter.lane]) continue;
      const worker = this.#takeIdle();
      if (worker !== undefined) {
        this.#lent.set(worker, waiter.lane);
        waiter.resolve(worker);
      } else if (this.#starting === null && (this.#lent.size === 0 || !waiter.isPatient)) this.#start(waiter);
    }
  }

  /** Takes the one that was used last, so that the others expire. */
  #takeIdle(): WorkerProcess | undefined {
    for (const [worker, timer] of [...this.#idle].reverse()) {
      clearTimeout(timer);
      this.#idle.delete(worker);
      if (worker.isReusable) return worker;
    }
    return undefined;
  }

  /** @param waiter fails if the start does, so that a start that always fails is not repeated for ever */
  #start(waiter: Waiter): void {
    const child = withNormalPriority(() => startConnected(this.#program));
    if (child === null) {
      const cause = 'the agent cannot start a worker process: check the free memory and the process limit of this node';
      waiter.reject(new HoldfastError('HF_BUSY', `nothing was changed, because ${cause}`));
      return;
    }
    const worker = new WorkerProcess(child, this.#log);
    const timer = setTimeout(() => worker.end(this.#tooSlow()), this.#limits.requestMs);
    this.#starting = worker;
    worker.ready.catch(waiter.reject).then(() => {
      clearTimeout(timer);
      this.#starting = null;
      this.#takeBack(worker);
    });
  }
}
