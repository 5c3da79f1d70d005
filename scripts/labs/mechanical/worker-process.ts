/** A process that runs trials in a copy of the checkout. It is killed when a trial exceeds its limit. */

import { type ChildProcess, fork } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Progress, Result, TopLevelTest, Trial } from './trial.js';

const pollMs = 200;
/** A trial that uses no CPU time for this long waits for something that will not happen. */
const idleLimitMs = 60_000;

export class WorkerProcess {
  readonly #child: ChildProcess;
  #cpuMs = 0;

  constructor(copy: string) {
    this.#child = fork(join(copy, 'dist/scripts/labs/mechanical/worker.js'), {
      cwd: copy,
      // tap's timeout is wall-clock time, so a busy machine would kill mutants.
      env: { ...process.env, TAP_TIMEOUT: '0', TAP_DIAG: '0' },
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
      // A mutant may allocate without end.
      execArgv: ['--max-old-space-size=2048'],
    });
  }

  get isAlive(): boolean {
    return this.#child.connected && !this.#child.killed;
  }

  end(): void {
    this.#child.kill('SIGKILL');
  }

  run(trial: Trial): Promise<Result> {
    const child = this.#child;
    const cpuBeforeMs = this.#cpuMs;
    let deadlineMs = cpuBeforeMs + trial.limitMs;
    let idleMs = 0;
    let test: TopLevelTest | null = null;
    return new Promise((resolve) => {
      const finish = (failure: string | null, executed: readonly string[] = []): void => {
        clearInterval(timer);
        child.removeAllListeners('message').removeAllListeners('close');
        resolve({ failure, test, executed, cpuMs: this.#measure() - cpuBeforeMs });
      };
      const timer = setInterval(() => {
        idleMs = this.#cpuMs === this.#measure() ? idleMs + pollMs : 0;
        if (this.#cpuMs <= deadlineMs && idleMs < idleLimitMs) return;
        this.end();
        finish('times out');
      }, pollMs);
      child.on('close', () => finish('crashes'));
      child.on('message', ({ begun, ended }: Progress) => {
        if (ended !== undefined) finish(ended.failure, ended.executed);
        if (begun === undefined) return;
        test = begun;
        deadlineMs = this.#measure() + trial.limitMs;
      });
      child.send(trial, () => undefined);
    });
  }

  #measure(): number {
    try {
      // After the name come the fields from the third on. utime and stime count hundredths of a second.
      const fields = readFileSync(`/proc/${this.#child.pid}/stat`, 'utf8').split(') ')[1]?.split(' ') ?? [];
      this.#cpuMs = (Number(fields[11]) + Number(fields[12])) * 10;
    } catch {
      // The process has ended, and its last reading stands.
    }
    return this.#cpuMs;
  }
}
