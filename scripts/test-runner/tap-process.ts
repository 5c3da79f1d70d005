/** A process that runs tests, and what it has printed in TAP. */

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';

/** Only there to end a file that hangs. The longest one takes ten minutes beside the others, and thrice that on a slow machine. */
const timeoutS = 1_800;
/** tap's own timeout comes first, because it says which test hangs. It cannot end a busy loop. */
const killAfterMs = (timeoutS + 60) * 1_000;

export interface Tally {
  readonly passed: number;
  readonly failed: number;
  /** The lines of the tests that were skipped. */
  readonly skipped: readonly string[];
  /** Explains the failures. */
  readonly details: string;
}

export class TapProcess {
  readonly #child: ChildProcess;
  readonly #closed: Promise<unknown[]>;
  #stdout = '';
  #stderr = '';
  #onVerdict: (hasPassed: boolean) => void = () => undefined;

  /** @param isWorker the program is worker.ts */
  constructor(args: readonly string[], isWorker: boolean) {
    this.#child = spawn(process.execPath, args, {
      env: { TAP_TIMEOUT: String(timeoutS), ...process.env },
      stdio: ['ignore', 'pipe', 'pipe', ...(isWorker ? ['ipc' as const] : [])],
    });
    this.#child.stdout?.setEncoding('utf8').on('data', (text: string) => {
      this.#stdout += text;
    });
    this.#child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      this.#stderr += text;
    });
    // tap sends messages too.
    this.#child.on('message', (message) => message === 'passed' && this.#onVerdict(true));
    this.#closed = once(this.#child, 'close').finally(() => this.#onVerdict(false));
  }

  /** Has a worker run a file. Returns false if that has failed, and the worker has ended. */
  run(file: string): Promise<boolean> {
    if (!this.#child.connected) return Promise.resolve(false);
    // If the worker dies, its end is the answer.
    this.#child.send(file, () => undefined);
    return this.#inTime(
      new Promise((resolve) => {
        this.#onVerdict = resolve;
      }),
    );
  }

  /** Waits until the process ends by itself, which it does not if a test has left something open. */
  async end(): Promise<Tally> {
    if (this.#child.connected) this.#child.send('', () => undefined);
    const [code, signal] = await this.#inTime(this.#closed);
    const summary = /^# \{ total: .*\}$/m.exec(this.#stdout)?.[0] ?? '';
    const count = (name: string): number => Number(new RegExp(`\\b${name}: (\\d+)`).exec(summary)?.[1] ?? 0);
    const skipped = this.#stdout.match(/(?<=^ *(?:not )?ok \d+ - ).* # (?:SKIP|TODO).*$/gm) ?? [];
    const tally = { passed: count('pass'), failed: count('fail'), skipped, details: '' };
    const hasTests = tally.passed + skipped.length > 0;
    if (code === 0 && tally.failed === 0 && hasTests) return tally;
    const failures = this.#stdout.match(/^( *)not ok (?!.*# TODO).*\n(\1 {2}---\n[\s\S]*?^\1 {2}\.\.\.\n)?/gm) ?? [];
    const ending = `it ended with ${signal ?? `status ${code}`}${hasTests ? '' : ', and reported no test that passed'}`;
    return { ...tally, failed: Math.max(1, tally.failed), details: [...failures, this.#stderr, ending].join('') };
  }

  async #inTime<T>(result: Promise<T>): Promise<T> {
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), killAfterMs);
    return result.finally(() => clearTimeout(timer));
  }
}
