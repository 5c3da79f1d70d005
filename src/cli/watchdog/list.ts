/** `holdfast watchdog list`: shows this node's watchdogs. It opens none, because opening one can arm it. */

import { stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { HoldfastError } from '../../core/errors.js';
import { type Config, loadConfig, type WatchdogConfig } from '../../host/config.js';
import { isSameBoot } from '../../host/os/boot-id.js';
import { localTime } from '../../host/os/local-time.js';
import { readBootId } from '../../host/os/machine.js';
import {
  assess,
  chooseWatchdog,
  heldByAnother,
  type KnownWatchdog,
  knownWatchdogs,
  ranked,
  watchdogAt,
} from '../../host/watchdog/choice.js';
import { readKernelWatchdog } from '../../host/watchdog/devices.js';
import { unloadedDrivers } from '../../host/watchdog/unloaded-drivers.js';
import { damagedRun, type Step, ValidationFiles } from '../../host/watchdog/validation-record.js';
import { isUnderWay } from '../../host/watchdog/validation-verdict.js';
import type { CommonOptions } from '../kit/agent-client.js';
import { printAnswer } from '../kit/answers.js';
import { asResult } from '../kit/failures.js';
import { type ExitCode, exitCodes, paintFor } from '../kit/output.js';
import { type AgentChoice, renderWatchdogs, type WatchdogList } from './render.js';

/** @param configFile the agent's configuration file, if the user named one */
export async function listWatchdogs(configFile: string | undefined, { json }: CommonOptions): Promise<ExitCode> {
  const list = await readWatchdogs(loadConfig(configFile));
  await printAnswer(list, json, () => renderWatchdogs(list, paintFor()));
  return exitCodes.done;
}

export async function readWatchdogs({ stateDir, watchdog }: Config): Promise<WatchdogList> {
  const { watchdogs, board, notes: found } = await knownWatchdogs(stateDir);
  // Only root may read the records. `knownWatchdogs` notes the reason if they cannot be read.
  const results = await new ValidationFiles(stateDir).results().catch(asResult);
  const isRead = !(results instanceof HoldfastError);
  const runs = isRead ? [...(await unfinishedRun(stateDir)), ...(await leftArmed(watchdogs, stateDir))] : [];
  const notes = [...found, ...(await misplacedFile(stateDir)), ...runs];
  const choice = isRead ? await choiceOf(watchdog, watchdogs) : null;
  return { watchdogs, choice, ...board, notes, unloadedDrivers: await unloadedDrivers(watchdogs) };
}

/** Reports a file where the records need a directory. */
async function misplacedFile(stateDir: string): Promise<readonly string[]> {
  for (const path of [stateDir, join(stateDir, 'watchdog')]) {
    const there = await stat(path).catch(() => null);
    if (there !== null && !there.isDirectory())
      return [`${path} is not a directory, so no validation can be recorded: remove it, or configure another stateDir`];
  }
  return [];
}

/** Reports a validation that has no verdict yet. */
async function unfinishedRun(stateDir: string): Promise<readonly string[]> {
  const files = new ValidationFiles(stateDir);
  const steps = await files.run().catch(asResult);
  if (steps instanceof HoldfastError) return [steps.message];
  return steps === null ? [] : [await describeRun(steps, files.runPath)];
}

async function describeRun([begin]: readonly Step[], path: string): Promise<string> {
  if (begin?.step !== 'begin') return damagedRun(path).message;
  if (await isUnderWay(begin, readBootId(), '/'))
    return `${begin.device} is being validated (pid ${begin.pid}) and will reset this node`;
  const remedy = "start the agent, or run 'holdfast watchdog validate --result'";
  if (isSameBoot(begin.bootId, readBootId()))
    return `a validation of ${begin.device} ended without a reset and has no verdict yet: ${remedy}`;
  return `a validation of ${begin.device} ended with a reset or a crash and has no verdict yet: ${remedy}`;
}

/** Returns the watchdog that the agent would use. @param root prefix of /dev, /proc and /sys, for tests */
export async function choiceOf(
  configured: WatchdogConfig,
  watchdogs: readonly KnownWatchdog[],
  root = '/',
): Promise<AgentChoice> {
  if (configured.kind === 'emulated') {
    const reason = `the emulator ${configured.emulator} is configured instead of a real device`;
    return { device: null, reason, protection: 'UNPROTECTED (emulated)', problem: null, holder: null };
  }
  const none = { protection: 'UNPROTECTED (no watchdog)', holder: null } as const;
  const choice = await chooseWatchdog(configured.device, watchdogs, configured, root).catch(asResult);
  const loads = watchdogs.some(({ kind }) => kind === 'software') ? '' : '; the agent tries softdog when it starts';
  if (choice instanceof HoldfastError)
    return { device: null, reason: choice.message + loads, problem: choice.message, ...none };
  const { device, known, secondary } = choice;
  const { protection, problem, caveat } = assess(choice, configured);
  const isNamed = known === null || known === (await watchdogAt(watchdogs, configured.device, root));
  const reason =
    (isNamed ? 'named in the configuration' : reasonFor(known, watchdogs)) + (problem === null ? '' : loads);
  const found = await readKernelWatchdog(device, root).catch(asResult);
  if (found instanceof HoldfastError) return { device, reason, problem: found.message, ...none };
  const held = known && heldByAnother(known);
  return {
    device,
    reason,
    protection,
    problem: problem?.text ?? null,
    remedy: problem?.remedy,
    holder: held?.text ?? null,
    holderRemedy: held?.remedy,
    ...(secondary && { secondary: secondary.device }),
    ...(caveat && { caveat }),
  };
}

function reasonFor(chosen: KnownWatchdog, all: readonly KnownWatchdog[]): string {
  if (chosen.kind === 'software') return 'not hardware, so it cannot reset a hung kernel';
  const others = ranked(all)
    .filter((each) => each !== chosen)
    .map(({ device }) => device);
  const validated = chosen.validation?.verdict === 'resets' ? 'validated' : 'not validated yet';
  return ['hardware', validated, ...(others.length === 0 ? [] : [`preferred to ${others.join(', ')}`])].join('; ');
}

// ---- watchdogs that an interrupted validation has left armed ----

/** Time between the second timeout and the reset, and for writing the record. */
const marginMs = 5_000;

interface Leftover {
  readonly timeoutS: number;
  /** A file that was written when the validation ended or later; null if the end is unknown. */
  readonly writtenAtEnd: string | null;
}

/**
 * Warns of each watchdog that a validation in this boot may have left armed, with nothing petting it. A killed
 * validation closes its device without the magic close, which pets it one last time.
 * @param root prefix of /proc, for tests
 */
export async function leftArmed(
  watchdogs: readonly KnownWatchdog[],
  stateDir: string,
  root = '/',
): Promise<readonly string[]> {
  const files = new ValidationFiles(stateDir);
  const bootId = readBootId(root);
  const steps = (await files.run().catch(() => null)) ?? [];
  const [begin] = steps;
  const ended = begin?.step !== 'begin' || !(await isUnderWay(begin, bootId, root)) ? steps : [];
  const warnings: string[] = [];
  for (const watchdog of watchdogs) {
    const leftover = leftByRun(watchdog, ended, bootId, files.runPath) ?? leftByVerdict(watchdog, bootId, stateDir);
    const warning = leftover && (await warningOf(watchdog, leftover));
    if (warning !== null) warnings.push(warning);
  }
  return warnings;
}

function leftByRun(
  { device }: KnownWatchdog,
  steps: readonly Step[],
  bootId: string,
  runPath: string,
): Leftover | null {
  const [begin] = steps;
  if (begin?.step !== 'begin' || begin.device !== device || !isSameBoot(begin.bootId, bootId)) return null;
  const measured = steps.find((step) => step.step === 'measured');
  // From this step on, the file is written until the validation ends. Before it, the time of the last pet is unknown.
  const isAfterPets = steps.some(({ step }) => step === 'last-pet-due');
  return { timeoutS: measured?.timeoutS ?? begin.timeoutAskedS, writtenAtEnd: isAfterPets ? runPath : null };
}

function leftByVerdict(
  { device, validation, foreign }: KnownWatchdog,
  bootId: string,
  stateDir: string,
): Leftover | null {
  const last = validation ?? foreign?.validation;
  if (last === undefined || last.verdict === 'resets') return null;
  if (!isSameBoot(last.bootBefore, bootId) || last.bootAfter !== null) return null;
  const writtenAtEnd = join(stateDir, 'watchdog', `${basename(device)}.json`);
  return { timeoutS: last.timeoutS ?? last.timeoutAskedS, writtenAtEnd };
}

/** Returns null if the watchdog is not armed, another program holds it, or it would have reset the node by now. */
async function warningOf(
  { device, inSysfs, active, holder }: KnownWatchdog,
  { timeoutS, writtenAtEnd }: Leftover,
): Promise<string | null> {
  if (holder !== null || (inSysfs && !active)) return null;
  const endedMs = writtenAtEnd === null ? null : await writtenMs(writtenAtEnd);
  const untilMs = endedMs === null ? null : endedMs + 2 * timeoutS * 1_000 + marginMs;
  if (untilMs !== null && untilMs < Date.now()) return null;
  const armed = inSysfs ? 'is still armed' : 'may still be armed (its driver does not say)';
  const until = untilMs === null ? '' : `, until ${localTime(untilMs)}`;
  return `${device} ${armed} after an interrupted validation, and nothing pets it: do not start anything here, because it may reset this node at any moment${until}`;
}

async function writtenMs(path: string): Promise<number | null> {
  return stat(path).then(
    ({ mtimeMs }) => mtimeMs,
    () => null,
  );
}
