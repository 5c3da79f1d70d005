/**
 * `holdfast watchdog validate`: lets a watchdog reset this node, to prove that it works. After the reset, the agent or
 * the same command derives the verdict from the record of the run.
 */

import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { constants, hostname, setPriority } from 'node:os';
import { createInterface } from 'node:readline/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { HoldfastError } from '../../core/errors.js';
import type { Config } from '../../host/config.js';
import { loadConfig } from '../../host/config.js';
import { isSameBoot } from '../../host/os/boot-id.js';
import { createHostClock, readBootId } from '../../host/os/machine.js';
import { loadNative } from '../../host/os/native.js';
import {
  damagedProblem,
  findConfiguredWatchdog,
  type KnownWatchdog,
  knownWatchdogs,
  watchdogAt,
} from '../../host/watchdog/choice.js';
import { createValidationDevice, ValidationOutput, ValidationWitness } from '../../host/watchdog/validation-ports.js';
import {
  type Begin,
  type Board,
  boardClockErrorMs,
  mismatch,
  type RunFile,
  type Validation,
  ValidationFiles,
} from '../../host/watchdog/validation-record.js';
import {
  type Interruption,
  minValidationTimeoutS,
  type RunEnd,
  runValidation,
} from '../../host/watchdog/validation-run.js';
import { type Completion, completeValidation, conclude, processStart } from '../../host/watchdog/validation-verdict.js';
import { type ExitCode, exitCodes, paintFor, print, printable, printJson, warn } from '../kit/output.js';
import { leftArmed } from './list.js';
import { refusalOfDevice, refusalOfDirectory, refuseIfInUse } from './refusals.js';
import { renderValidation } from './render.js';

export interface ValidateOptions {
  readonly json: boolean;
  /** The agent's socket; null for the configured one. */
  readonly socket: string | null;
  /** The agent's configuration file, if the user named one. */
  readonly config: string | undefined;
  /** Resets the node without asking. */
  readonly yes: boolean;
  /** Only shows the last verdict. */
  readonly result: boolean;
  /** Resets the node even if this boot already follows a validation. */
  readonly again: boolean;
  readonly timeoutS: number;
}

export async function validateWatchdog(device: string | undefined, options: ValidateOptions): Promise<ExitCode> {
  if (process.getuid?.() !== 0)
    throw new HoldfastError('HF_FORBIDDEN', 'only root may validate a watchdog: run this as root');
  const config = loadConfig(options.config);
  const { stateDir } = config;
  const files = new ValidationFiles(stateDir);
  for (const warning of await leftArmed((await knownWatchdogs(stateDir)).watchdogs, stateDir)) warn(warning);
  const before = await completeValidation(files, Date.now());
  const isOver = before.outcome === 'verdict' || before.outcome === 'untried';
  if (isOver ? !options.again : before.outcome !== 'none') return showEarlier(before, stateDir, options);
  if (options.result) return showLast(device, stateDir, options);
  return begin(device, config, options);
}

async function begin(device: string | undefined, config: Config, options: ValidateOptions): Promise<ExitCode> {
  const { stateDir, watchdog } = config;
  const bootId = readBootId();
  const socket = options.socket ?? config.socket;
  const { known } = await find(device ?? (watchdog.kind === 'kernel' ? watchdog.device : 'auto'), stateDir);
  const seen = options.again ? null : verdictOfBoot(known, bootId);
  if (seen !== null) return showVerdict(seen, stateDir, options.json);
  // Resources are checked first. A user who only reads that the agent holds the device might stop the agent while they
  // run.
  await refuseIfInUse(socket, stateDir, bootId);
  await refuseUnusable(known, stateDir);
  const timeoutS = timeoutWithinLimits(options.timeoutS, known);
  if (!options.yes) await confirm(known, timeoutS, { input: process.stdin, output: process.stderr });
  // The confirmation may have taken hours, so everything is checked again.
  const now = await find(known.device, stateDir);
  await refuseIfInUse(socket, stateDir, bootId);
  await refuseUnusable(now.known, stateDir);
  return run(await firstStep(now.known, now.board, bootId, timeoutS), now.known, stateDir, options);
}

interface Found {
  readonly known: KnownWatchdog;
  readonly board: Board;
}

/** @throws HF_NOT_FOUND */
async function find(configured: string, stateDir: string): Promise<Found> {
  const { known, board } = await findConfiguredWatchdog(configured, stateDir);
  if (known === null)
    throw new HoldfastError(
      'HF_NOT_FOUND',
      `there is no watchdog ${configured}: 'holdfast watchdog list' shows them all`,
    );
  return { known, board };
}

/** @throws HF_CONFLICT */
async function refuseUnusable(known: KnownWatchdog, stateDir: string): Promise<void> {
  const refusal = refusalOfDevice(known) ?? (await refusalOfDirectory(stateDir));
  if (refusal !== null) throw new HoldfastError('HF_CONFLICT', refusal);
}

/** Returns the verdict of the validation that caused this boot, if the agent has already derived it. */
export function verdictOfBoot({ validation }: KnownWatchdog, bootId: string): Validation | null {
  if (validation === null || !isSameBoot(validation.bootAfter, bootId)) return null;
  warn('this boot followed this validation: add --again to repeat it');
  return validation;
}

export interface Terminal {
  readonly input: NodeJS.ReadableStream & { readonly isTTY?: boolean };
  readonly output: NodeJS.WritableStream;
}

/** @throws HF_ARGUMENT unless the host name was typed */
export async function confirm(
  { device, identity, nowayout }: KnownWatchdog,
  timeoutS: number,
  { input, output }: Terminal,
): Promise<void> {
  if (input.isTTY !== true)
    throw new HoldfastError('HF_ARGUMENT', 'the validation resets this node: add --yes to confirm');
  const terminal = createInterface({ input, output });
  const question = [
    `${device} (${printable(identity)}) will RESET THIS NODE (${hostname()}), without a shutdown,`,
    `${timeoutS} s or ${2 * timeoutS} s after the last pet, which follows in a few seconds.`,
    ...(nowayout ? ['Its driver has nowayout set: once it is open, nothing can prevent the reset.'] : []),
    'Type the name of this node to continue: ',
  ].join('\n');
  // Ctrl-C and Ctrl-D reject the prompt. At the end of a pipe it never settles.
  const closed = once(terminal, 'close').then(() => '');
  const answer = await Promise.race([terminal.question(question).catch(() => ''), closed]);
  terminal.close();
  if (answer.trim() !== hostname()) throw new HoldfastError('HF_ARGUMENT', 'not confirmed: nothing was done');
}

async function firstStep(known: KnownWatchdog, board: Board, bootId: string, timeoutS: number): Promise<Begin> {
  const { device, driver, kind, identity } = known;
  const clock = createHostClock(loadNative());
  return {
    ...{ step: 'begin', run: randomBytes(8).toString('hex'), device, driver, kind, identity, ...board, bootId },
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
  if (setS >= minValidationTimeoutS) return setS;
  throw new HoldfastError(
    'HF_WATCHDOG',
    `${device} accepts no timeout of ${minValidationTimeoutS} s or more, and shorter ones cannot be measured: name another device`,
  );
}

/** Runs the validation. Returns only if the node was not reset. */
async function run(begin: Begin, known: KnownWatchdog, stateDir: string, options: ValidateOptions): Promise<ExitCode> {
  const files = new ValidationFiles(stateDir);
  const file = await files.begin(begin);
  const signals = new Signals();
  const failure = await drive(begin, known, { file, signals, path: files.runPath }).then(
    () => null,
    (error: unknown) => ({ error }),
  );
  signals.stop();
  file.close();
  const facts = { bootId: begin.bootId, bootWallMs: begin.wallMs - begin.bootMs, bootStatus: null };
  const concluded = files.run().then((steps) => conclude(files, steps ?? [], facts));
  if (failure === null) return showCompletion(await concluded, stateDir, options);
  await concluded.catch(() => undefined);
  throw failure.error;
}

interface Drive {
  readonly file: RunFile;
  readonly signals: Signals;
  readonly path: string;
}

/** The time for the last lines to reach a slow terminal. */
const maxLastWordsMs = 1_000;

async function drive(begin: Begin, known: KnownWatchdog, { file, signals, path }: Drive): Promise<RunEnd> {
  const native = loadNative();
  const output = new ValidationOutput();
  const say = (text: string) => output.say(printable(text));
  say(`validating ${begin.device} (${begin.identity}); the record is ${path}`);
  raisePriority();
  await flushDisks(() => signals.wanted !== null);
  return runValidation(
    { ...known, timeoutS: begin.timeoutAskedS },
    {
      device: createValidationDevice({ device: begin.device }, native),
      clock: { bootMs: () => native.boottimeMs(), wallMs: () => Date.now() },
      boardClockErrorMs: () => boardClockErrorMs(Date.now()),
      sleep: (ms) => sleep(ms),
      append: (step) => file.append(step),
      say,
      wanted: () => signals.wanted,
      witness: new ValidationWitness(path),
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
class Signals {
  wanted: Interruption | null = null;
  readonly #listeners = {
    SIGINT: () => this.#want({ reason: 'ended by Ctrl-C (SIGINT)', final: false }),
    SIGTERM: () => this.#want({ reason: 'ended by SIGTERM, as by a shutdown', final: true }),
    SIGQUIT: () => this.#want({ reason: 'ended by SIGQUIT', final: false }),
    // A stopped process would write no timestamps, just like a node that was reset.
    SIGTSTP: () => this.#want({ reason: 'ended by Ctrl-Z (SIGTSTP)', final: false }),
    SIGHUP: () => undefined,
  } as const;

  constructor() {
    for (const [name, listener] of Object.entries(this.#listeners)) process.on(name, listener);
  }

  stop(): void {
    for (const [name, listener] of Object.entries(this.#listeners)) process.off(name, listener);
  }

  #want(interruption: Interruption): void {
    if (this.wanted?.final !== true) this.wanted = interruption;
  }
}

async function showLast(device: string | undefined, stateDir: string, options: ValidateOptions): Promise<ExitCode> {
  const known = device === undefined ? null : await watchdogAt((await knownWatchdogs(stateDir)).watchdogs, device);
  const named = known?.device ?? device;
  const isAsked = (each: string) => named === undefined || each === named;
  const records = await new ValidationFiles(stateDir).records();
  const [, newer] = [...records.newer].find(([each]) => isAsked(each)) ?? [];
  if (newer !== undefined) throw newer;
  const damaged = [...records.damaged].find(([each]) => isAsked(each));
  // The damaged record may be the newest, and its verdict may be that the watchdog does not work.
  if (damaged !== undefined) throw new HoldfastError('HF_STORE', damagedProblem(...damaged));
  const results = records.results.filter((result) => isAsked(result.device));
  const last = results.toSorted((a, b) => a.when.localeCompare(b.when)).at(-1);
  if (last !== undefined) return showVerdict(last, stateDir, options.json);
  const never =
    device === undefined
      ? "no watchdog of this node has been validated: run 'holdfast watchdog validate'"
      : `${device} has never been validated: run 'holdfast watchdog validate ${device}'`;
  throw new HoldfastError('HF_NOT_FOUND', never);
}

/** Shows the verdict of an earlier run that had none yet, instead of starting another run. */
async function showEarlier(completion: Completion, stateDir: string, options: ValidateOptions): Promise<ExitCode> {
  if (!options.result && completion.outcome !== 'under-way')
    warn(
      "no new validation was started, because this is the result of an earlier one: 'validate --again' starts another",
    );
  return showCompletion(completion, stateDir, options);
}

async function showCompletion(completion: Completion, stateDir: string, { json }: ValidateOptions): Promise<ExitCode> {
  if (completion.outcome === 'verdict') return showVerdict(completion.validation, stateDir, json);
  if (completion.outcome === 'under-way') {
    throw new HoldfastError(
      'HF_CONFLICT',
      `${completion.device} is already being validated (pid ${completion.pid}): wait for it`,
    );
  }
  const sentence = completion.outcome === 'untried' ? completion.sentence : 'the validation has left no record';
  throw new HoldfastError('HF_WATCHDOG', sentence);
}

async function showVerdict(validation: Validation, stateDir: string, json: boolean): Promise<ExitCode> {
  const mismatched = await mismatchNow(validation, stateDir);
  if (json) await printJson({ ...validation, mismatch: mismatched });
  else await print(renderValidation(validation, mismatched, paintFor()).join('\n'));
  return mismatched === null && validation.verdict === 'resets' ? exitCodes.done : exitCodes.failed;
}

/** Returns why a verdict is no longer valid, or null if it is. */
async function mismatchNow(validation: Validation, stateDir: string): Promise<string | null> {
  const { watchdogs, board } = await knownWatchdogs(stateDir);
  // If the driver is not loaded, only the host can be compared.
  const now = watchdogs.find(({ device }) => device === validation.device) ?? validation;
  return mismatch(validation, { ...now, ...board });
}
