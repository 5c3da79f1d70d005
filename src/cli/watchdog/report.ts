import { basename } from 'node:path';
import { HoldfastError } from '../../core/errors.js';
import { armedTimeoutS } from '../../core/fencing/budget.js';
import { defaultOptions } from '../../core/state/settings.js';
import type { Config } from '../../host/config.js';
import { damagedProblem, type KnownWatchdog, knownWatchdogs, trustIn, watchdogAt } from '../../host/watchdog/choice.js';
import { isSameHardware } from '../../host/watchdog/identity.js';
import { timeoutToTestS, timingOf } from '../../host/watchdog/timing.js';
import {
  mismatch,
  recordsOn,
  type Validation,
  ValidationFiles,
  type ValidationRecords,
} from '../../host/watchdog/validation-record.js';
import type { Completion } from '../../host/watchdog/validation-verdict.js';
import { AgentClient } from '../kit/agent-client.js';
import { printAnswer } from '../kit/answers.js';
import { type ExitCode, exitCodes, paintFor, print, printJson } from '../kit/output.js';
import { renderUse, renderValidation, type Use } from './render.js';

export interface ReportOptions {
  readonly json: boolean;
  readonly config: Config;
  /** The agent's socket. */
  readonly socket: string;
}

/** A host in no cluster has the default bound. */
export async function fenceBoundMs({ config, socket }: ReportOptions): Promise<number> {
  if (config.fenceBoundMs !== null) return config.fenceBoundMs;
  const options = await new AgentClient(socket).get('/v1/options').catch(() => null);
  return (options?.fenceBoundS ?? defaultOptions.fenceBoundS) * 1_000;
}

export async function showLast(device: string | undefined, options: ReportOptions): Promise<ExitCode> {
  const { stateDir } = options.config;
  const records = await new ValidationFiles(stateDir).records();
  const known = device === undefined ? null : await watchdogAt((await knownWatchdogs(stateDir)).watchdogs, device);
  const { result, damaged, newer } = known === null ? lastOf(records, device) : recordsOn(known, records);
  if (newer) throw newer;
  // The damaged record may be the newest, and its verdict may be that the watchdog does not work.
  if (damaged)
    throw new HoldfastError('HF_STORE', damagedProblem(known?.device ?? device ?? subjectOf(damaged), damaged));
  if (result) return showVerdict(result, options);
  const never =
    device === undefined
      ? "no watchdog of this node has been validated: run 'holdfast watchdog validate'"
      : `${device} has never been validated: run 'holdfast watchdog validate ${device}'`;
  throw new HoldfastError('HF_NOT_FOUND', never);
}

export async function showHistory({ json, config }: ReportOptions): Promise<ExitCode> {
  const validations = await new ValidationFiles(config.stateDir).history();
  await printAnswer({ validations }, json, () =>
    validations.length === 0
      ? ['no watchdog of this node has been validated']
      : validations.flatMap((each) => renderValidation(each, null, paintFor())),
  );
  return exitCodes.done;
}

function subjectOf(recordPath: string): string {
  const name = basename(recordPath, '.json');
  return name.startsWith('watchdog') ? `/dev/${name}` : 'a watchdog';
}

/** @param device a device that no longer exists; absent for any */
function lastOf({ results, damaged, newer }: ValidationRecords, device: string | undefined) {
  const isAsked = (path: string) => device === undefined || basename(path) === basename(device);
  return {
    result: results
      .filter((each) => isAsked(each.device))
      .sort((a, b) => a.when.localeCompare(b.when))
      .at(-1),
    damaged: [...damaged].find(([name]) => isAsked(name))?.[1],
    newer: [...newer].find(([name]) => isAsked(name))?.[1],
  };
}

export async function showCompletion(completion: Completion, options: ReportOptions): Promise<ExitCode> {
  if (completion.outcome === 'verdict') return showVerdict(completion.validation, options);
  if (completion.outcome === 'under-way') {
    throw new HoldfastError(
      'HF_CONFLICT',
      `${completion.device} is already being validated (pid ${completion.pid}): wait for it`,
    );
  }
  const sentence = completion.outcome === 'untried' ? completion.sentence : 'the validation has left no record';
  throw new HoldfastError('HF_WATCHDOG', sentence);
}

export async function showVerdict(validation: Validation, options: ReportOptions): Promise<ExitCode> {
  const { watchdogs, board } = await knownWatchdogs(options.config.stateDir);
  const known = watchdogs.find((each) => isSameHardware(validation, each));
  // If the driver is not loaded, only the host can be compared.
  const mismatched = mismatch(validation, { ...(known ?? validation), ...board });
  const isValid = mismatched === null && validation.verdict === 'resets';
  const use = isValid && known ? await useOf(known, validation, options) : null;
  const shown = { ...validation, device: known?.device ?? validation.device };
  if (options.json) await printJson({ ...shown, mismatch: mismatched, ...(use && { use }) });
  else await print([...renderValidation(shown, mismatched, paintFor()), ...(use ? renderUse(use) : [])].join('\n'));
  return isValid && (validation.crash?.result ?? 'resets') === 'resets' ? exitCodes.done : exitCodes.failed;
}

export async function useOf(known: KnownWatchdog, validation: Validation, options: ReportOptions): Promise<Use | null> {
  const { kappa, problem } = trustIn(known.device, known, options.config.watchdog);
  if (kappa === null || problem !== null) return null;
  const boundMs = await fenceBoundMs(options);
  const timeoutS = armedTimeoutS({ ...known, ...timingOf(known, validation), kappa }, boundMs);
  const wantedS = timeoutToTestS(known, validation, boundMs);
  return {
    timeoutS,
    effectiveMs: timeoutS * kappa * 1_000,
    untestedTimeoutS: wantedS === validation.timeoutS ? null : wantedS,
    ...(validation.load && wantedS < (validation.timeoutS ?? 0) && { untestedLoadS: validation.load.seconds }),
  };
}
