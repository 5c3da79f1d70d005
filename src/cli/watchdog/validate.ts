/**
 * `holdfast watchdog validate`: lets a watchdog reset this node, to prove that it works. After the reset, the agent or
 * the same command derives the verdict from the record of the run.
 */

import { once } from 'node:events';
import { hostname } from 'node:os';
import { createInterface } from 'node:readline/promises';
import { HoldfastError } from '../../core/errors.js';
import { type Config, loadConfig } from '../../host/config.js';
import { isSameBoot } from '../../host/os/boot-id.js';
import { readBootId } from '../../host/os/machine.js';
import {
  findConfiguredWatchdog,
  type KnownWatchdog,
  knownWatchdogs,
  ranked,
  watchdogAt,
} from '../../host/watchdog/choice.js';
import { minValidationTimeoutS, timeoutToTestS } from '../../host/watchdog/timing.js';
import { type Board, type Validation, ValidationFiles } from '../../host/watchdog/validation-record.js';
import { completeValidation } from '../../host/watchdog/validation-verdict.js';
import { type ExitCode, printable, warn } from '../kit/output.js';
import { leftArmed } from './list.js';
import { refusalOfCrash, refusalOfDevice, refusalOfDirectory, refuseIfInUse } from './refusals.js';
import { fenceBoundMs, type ReportOptions, showCompletion, showHistory, showLast, showVerdict } from './report.js';
import { firstStep, type Plan, runTest, timeoutWithinLimits } from './run.js';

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
  /** With `result`, shows the earlier verdicts too. */
  readonly all?: boolean;
  /** Resets the node even if this boot already follows a validation. */
  readonly again: boolean;
  /** Null for the one that the agent will use. */
  readonly timeoutS: number | null;
  /** First pets the watchdog under load for this long. */
  readonly loadS?: number;
  /** Crashes the kernel at the last pet. */
  readonly crashes?: boolean;
}

export async function validateWatchdog(device: string | undefined, options: ValidateOptions): Promise<ExitCode> {
  if (process.getuid?.() !== 0)
    throw new HoldfastError('HF_FORBIDDEN', 'only root may validate a watchdog: run this as root');
  const config = loadConfig(options.config);
  const { stateDir } = config;
  const files = new ValidationFiles(stateDir);
  for (const warning of await leftArmed((await knownWatchdogs(stateDir)).watchdogs, stateDir)) warn(warning);
  const before = await completeValidation(files, Date.now());
  const report = { json: options.json, config, socket: options.socket ?? config.socket };
  if (options.all) return showHistory(report);
  if (before.outcome === 'under-way') return showCompletion(before, report);
  if (before.outcome !== 'none' && !isNewRun(before.outcome === 'verdict' ? before.validation : null, options)) {
    if (!options.result)
      warn(
        "no new validation was started, because this is the result of an earlier one: 'validate --again' starts another",
      );
    return showCompletion(before, report);
  }
  return options.result ? showLast(device, report) : begin(device, options, report);
}

/** A command that runs at every boot must not reset the node for ever. So only a test that has no result yet is run. */
function isNewRun(last: Validation | null, { again, loadS, crashes }: ValidateOptions): boolean {
  const isUntested =
    (loadS !== undefined && last?.load === undefined) || (crashes === true && last?.crash === undefined);
  return again || (last?.verdict === 'resets' && isUntested);
}

async function begin(device: string | undefined, options: ValidateOptions, report: ReportOptions): Promise<ExitCode> {
  const {
    socket,
    config: { stateDir, watchdog },
  } = report;
  const bootId = readBootId();
  const { known } = await find(device ?? (watchdog.kind === 'kernel' ? watchdog.device : 'auto'), report.config);
  const seen = isNewRun(known.validation, options) ? null : verdictOfBoot(known, bootId);
  if (seen !== null) return showVerdict(seen, report);
  // Resources are checked first. A user who only reads that the agent holds the device might stop the agent while they
  // run.
  await refuseIfInUse(socket, stateDir, bootId);
  await refuseUnusable(known, stateDir, options);
  const plan = planOf(known, options, await fenceBoundMs(report));
  if (!options.yes) await confirm(known, plan, { input: process.stdin, output: process.stderr });
  // The confirmation may have taken hours, so everything is checked again.
  const now = await find(known.device, report.config);
  await refuseIfInUse(socket, stateDir, bootId);
  await refuseUnusable(now.known, stateDir, options);
  const first = await firstStep(now.known, now.board, bootId, plan.timeoutS);
  return showCompletion(await runTest(first, now.known, plan, stateDir), report);
}

export function planOf(
  known: KnownWatchdog,
  { timeoutS, loadS, crashes }: Pick<ValidateOptions, 'timeoutS' | 'loadS' | 'crashes'>,
  boundMs: number,
): Plan {
  const { validation } = known;
  // Only the test that it has failed can clear it.
  if (validation?.verdict === 'reset-under-load') {
    const failedS = Math.max(validation.timeoutS ?? 0, minValidationTimeoutS);
    return {
      timeoutS: timeoutWithinLimits(failedS, known),
      loadS: Math.max(loadS ?? 1, validation.load?.seconds ?? 1),
    };
  }
  // A crash is timed against the earlier run.
  const wantedS = timeoutS ?? (crashes ? validation?.timeoutS : null) ?? timeoutToTestS(known, validation, boundMs);
  return { timeoutS: timeoutWithinLimits(wantedS, known), loadS, crashes };
}

/** Returns the best hardware. If all has failed, that is tested again, unless softdog needs a validation too. */
export function defaultSubject(watchdogs: readonly KnownWatchdog[], isStrict: boolean): string {
  const hardware = watchdogs.filter(({ kind, problem }) => kind === 'hardware' && problem === null);
  return (ranked(hardware)[0] ?? (isStrict ? undefined : hardware[0]))?.device ?? 'softdog';
}

/** @throws HF_NOT_FOUND */
async function find(
  configured: string,
  { stateDir, watchdog }: Config,
): Promise<{ readonly known: KnownWatchdog; readonly board: Board }> {
  const { watchdogs, board } = await knownWatchdogs(stateDir);
  const subject = configured === 'auto' ? defaultSubject(watchdogs, watchdog.requireValidation) : configured;
  const known =
    subject === 'softdog'
      ? (await findConfiguredWatchdog(subject, stateDir)).known
      : await watchdogAt(watchdogs, subject);
  if (known === null)
    throw new HoldfastError(
      'HF_NOT_FOUND',
      `there is no watchdog ${configured}: 'holdfast watchdog list' shows them all`,
    );
  return { known, board };
}

/** @throws HF_CONFLICT */
async function refuseUnusable(known: KnownWatchdog, stateDir: string, { crashes }: ValidateOptions): Promise<void> {
  const refusal =
    refusalOfDevice(known) ?? (await refusalOfDirectory(stateDir)) ?? (crashes ? await refusalOfCrash(known) : null);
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
export function confirm(
  { device, identity, nowayout }: KnownWatchdog,
  { timeoutS, loadS, crashes }: Plan,
  terminal: Terminal,
): Promise<void> {
  const warning = [
    `${device} (${printable(identity)}) will RESET THIS NODE (${hostname()}), without a shutdown,`,
    `${timeoutS} s or ${2 * timeoutS} s after the last pet, which follows ${loadS === undefined ? 'in a few seconds' : `after ${loadS} s of full load`}.`,
    ...(crashes
      ? ['The KERNEL IS CRASHED then. If the watchdog fails, the node hangs until you reset it by hand.']
      : []),
    ...(nowayout ? ['Its driver has nowayout set: once it is open, nothing can prevent the reset.'] : []),
  ];
  return askForHostName('the validation', warning, terminal);
}

/** @throws HF_ARGUMENT unless the host name was typed */
export async function askForHostName(
  what: string,
  warning: readonly string[],
  { input, output }: Terminal,
): Promise<void> {
  if (input.isTTY !== true) throw new HoldfastError('HF_ARGUMENT', `${what} resets this node: add --yes to confirm`);
  const terminal = createInterface({ input, output });
  const question = [...warning, 'Type the name of this node to continue: '].join('\n');
  // Ctrl-C and Ctrl-D reject the prompt. At the end of a pipe it never settles.
  const closed = once(terminal, 'close').then(() => '');
  const answer = await Promise.race([terminal.question(question).catch(() => ''), closed]);
  terminal.close();
  if (answer.trim() !== hostname()) throw new HoldfastError('HF_ARGUMENT', 'not confirmed: nothing was done');
}
