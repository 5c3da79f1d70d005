/** Runs one validation on this host, with its real watchdog, clocks and signals. */

import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { constants, release, setPriority } from 'node:os';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { HoldfastError } from '../../core/errors.js';
import { createHostClock } from '../../host/os/machine.js';
import { loadNative } from '../../host/os/native.js';
import { crashKernel, startLoad } from '../../host/watchdog/burn-in.js';
import type { KnownWatchdog } from '../../host/watchdog/choice.js';
import { minValidationTimeoutS } from '../../host/watchdog/timing.js';
import { createValidationDevice, ValidationOutput, ValidationWitness } from '../../host/watchdog/validation-ports.js';
import {
  type Begin,
  type Board,
  boardClockErrorMs,
  type RunFile,
  ValidationFiles,
} from '../../host/watchdog/validation-record.js';
import { type Interruption, type RunEnd, runValidation } from '../../host/watchdog/validation-run.js';
import { type Completion, conclude, processStart } from '../../host/watchdog/validation-verdict.js';
import { printable } from '../kit/output.js';

export interface Plan {
  readonly timeoutS: number;
  readonly loadS?: number | undefined;
  readonly crashes?: boolean | undefined;
}

export async function firstStep(known: KnownWatchdog, board: Board, bootId: string, timeoutS: number): Promise<Begin> {
  const { device, driver, kind, identity, instance, validation: earlier } = known;
  const clock = createHostClock(loadNative());
  return {
    ...{ step: 'begin', run: randomBytes(8).toString('hex'), device, driver, kind, identity, ...board, bootId },
    ...{ kernel: release(), ...(instance !== undefined && { instance }), ...(earlier && { earlier }) },
    ...{ pid: process.pid, pidStarted: (await processStart(process.pid)) ?? '' },
    ...{ bootMs: clock.bootMs(), wallMs: clock.wallMs(), timeoutAskedS: timeoutWithinLimits(timeoutS, known) },
  };
}

/**
 * Adjusts a timeout to the limits of the driver.
 * @throws HF_WATCHDOG if the driver allows only timeouts that are too short to measure
 */
export function timeoutWithinLimits(timeoutS: number, { device, minTimeoutS, maxTimeoutS }: KnownWatchdog): number {
  const wantedS = Math.max(timeoutS, minTimeoutS);
  const setS = maxTimeoutS > 0 ? Math.min(wantedS, maxTimeoutS) : wantedS;
  if (setS >= Math.min(timeoutS, minValidationTimeoutS)) return setS;
  throw new HoldfastError(
    'HF_WATCHDOG',
    `${device} accepts no timeout of ${minValidationTimeoutS} s or more, and shorter ones cannot be measured: name another device`,
  );
}

/** Runs the validation. Returns only if the node was not reset. */
export async function runTest(
  begin: Begin,
  known: KnownWatchdog,
  plan: Plan,
  stateDir: string,
  signals = new Signals(),
): Promise<Completion> {
  const files = new ValidationFiles(stateDir);
  const file = await files.begin(begin);
  signals.listen();
  const failure = await drive(begin, known, { plan, file, signals, path: files.runPath }).then(
    () => null,
    (error: unknown) => ({ error }),
  );
  signals.stop();
  file.close();
  const facts = { bootId: begin.bootId, bootWallMs: begin.wallMs - begin.bootMs, bootStatus: null };
  const concluded = files.run().then((steps) => conclude(files, steps ?? [], facts));
  if (failure === null) return concluded;
  await concluded.catch(() => undefined);
  throw failure.error;
}

interface Drive {
  readonly plan: Plan;
  readonly file: RunFile;
  readonly signals: Signals;
  readonly path: string;
}

/** The time for the last lines to reach a slow terminal. */
const maxLastWordsMs = 1_000;

async function drive(begin: Begin, known: KnownWatchdog, { plan, file, signals, path }: Drive): Promise<RunEnd> {
  const native = loadNative();
  const output = new ValidationOutput();
  const say = (text: string) => output.say(printable(text));
  say(`validating ${begin.device} (${begin.identity}); the record is ${path}`);
  raisePriority();
  await flushDisks(() => signals.wanted !== null);
  return runValidation(
    { ...known, timeoutS: begin.timeoutAskedS, isKappaKnown: begin.earlier?.verdict === 'resets' },
    {
      device: createValidationDevice({ device: begin.device }, native),
      clock: { bootMs: () => native.boottimeMs(), wallMs: () => Date.now() },
      boardClockErrorMs: () => boardClockErrorMs(Date.now()),
      sleep: (ms) => sleep(ms),
      append: (step) => file.append(step),
      say,
      wanted: () => signals.wanted,
      witness: new ValidationWitness(path),
      ...(plan.loadS !== undefined && { load: { seconds: plan.loadS, start: () => startLoad(dirname(path)) } }),
      ...(plan.crashes && { crash: () => crashKernel() }),
    },
  ).finally(() => Promise.race([output.flushed(), sleep(maxLastWordsMs)]));
}

/**
 * Flushes all caches to disk, since the reset would lose them. Returns early if `isWanted` returns true.
 * @param program replaces `sync` in tests
 * @throws HF_STORE
 */
export async function flushDisks(isWanted: () => boolean, program = 'sync'): Promise<void> {
  // In a process group of its own, so that Ctrl-C reaches only this process.
  const flushing = spawn(program, { stdio: 'ignore', detached: true });
  let ended: string | null = null;
  flushing.on('error', ({ message }) => {
    ended = message;
  });
  flushing.on('exit', (code, signal) => {
    ended = code === 0 ? '' : `it exited with ${code ?? signal}`;
  });
  while (ended === null && !isWanted()) await sleep(20);
  flushing.unref();
  // Ctrl-C can still kill `sync` before it has left this process group. That is not an error.
  if (ended !== null && ended !== '' && !isWanted())
    throw new HoldfastError(
      'HF_STORE',
      `cannot flush the caches to disk (${program}: ${ended}): check the file systems`,
    );
}

/** Keeps other processes from delaying the timestamps in the record. */
function raisePriority(): void {
  try {
    setPriority(constants.priority.PRIORITY_HIGHEST);
  } catch {
    // Some containers do not allow it. The timestamps may then be late.
  }
}

/** Turns signals into a request to end the validation. Ignores SIGHUP, because a lost connection must not end it. */
export class Signals {
  wanted: Interruption | null = null;
  readonly #listeners = {
    SIGINT: () => this.want({ reason: 'ended by Ctrl-C (SIGINT)', final: false }),
    SIGTERM: () => this.want({ reason: 'ended by SIGTERM, as by a shutdown', final: true }),
    SIGQUIT: () => this.want({ reason: 'ended by SIGQUIT', final: false }),
    // A stopped process would write no timestamps, just like a node that was reset.
    SIGTSTP: () => this.want({ reason: 'ended by Ctrl-Z (SIGTSTP)', final: false }),
    SIGHUP: () => undefined,
  } as const;

  listen(): void {
    for (const [name, listener] of Object.entries(this.#listeners)) process.on(name, listener);
  }

  stop(): void {
    for (const [name, listener] of Object.entries(this.#listeners)) process.off(name, listener);
  }

  want(interruption: Interruption): void {
    if (this.wanted?.final !== true) this.wanted = interruption;
  }
}
