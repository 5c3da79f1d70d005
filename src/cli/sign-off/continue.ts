/** What holdfast-sign-off.service does after each boot: the next test of the sign-off, or its sheet. */

import { setTimeout as sleep } from 'node:timers/promises';
import { HoldfastError } from '../../core/errors.js';
import { isSameBoot } from '../../host/os/boot-id.js';
import { readBootId } from '../../host/os/machine.js';
import { runProgram } from '../../host/os/programs.js';
import { knownWatchdogs } from '../../host/watchdog/choice.js';
import { isSameHardware } from '../../host/watchdog/identity.js';
import { type Validation, ValidationFiles } from '../../host/watchdog/validation-record.js';
import { completeValidation } from '../../host/watchdog/validation-verdict.js';
import { hostFindings } from '../doctor/doctor.js';
import { printLines } from '../kit/answers.js';
import { asResult } from '../kit/failures.js';
import { type ExitCode, exitCodes, paintFor, print, warn } from '../kit/output.js';
import { refusalOfCrash } from '../watchdog/refusals.js';
import { fenceBoundMs, type ReportOptions, useOf } from '../watchdog/report.js';
import { firstStep, runTest, Signals } from '../watchdog/run.js';
import { nextStep, type Outcome } from './next-step.js';
import { type SignOff, SignOffRecords } from './record.js';
import { whyInUse, whyUnfit } from './refusals.js';
import { renderSheet, sheetOf } from './sheet.js';

const unit = 'holdfast-sign-off.service';
/** After a boot, guests have the time to start, and an operator to cancel. The first test waits only for the terminal. */
const graceMs = { first: 5_000, afterBoot: 30_000 } as const;
const pollMs = 2_000;

/** @throws HF_CONFLICT */
export async function systemctl(...args: readonly string[]): Promise<void> {
  const { failure } = await runProgram({ file: 'systemctl', args: [...args, unit], timeoutMs: 120_000 });
  if (failure !== null)
    throw new HoldfastError('HF_CONFLICT', `cannot ${args[0]} ${unit} (${failure}): install the Debian package`);
}

export async function verdictsIn(stateDir: string): Promise<ReadonlyMap<string, Validation>> {
  return new Map((await new ValidationFiles(stateDir).history()).map((each) => [each.run, each]));
}

export async function continueSignOff(options: ReportOptions): Promise<ExitCode> {
  const records = new SignOffRecords(options.config.stateDir);
  const current = async () => (await records.all()).at(-1);
  for (let signOff = await current(); signOff?.end === null; signOff = await current()) {
    const outcome = await advance(signOff, records, options).catch((error: unknown): Outcome => {
      if (!(error instanceof HoldfastError)) throw error;
      return { result: 'failed', reason: error.message };
    });
    // The host is shutting down, or the sign-off is being cancelled.
    if (outcome === 'stopped') return exitCodes.done;
    if (outcome === 'tested') continue;
    const ended = await finish((await current()) ?? signOff, outcome, options);
    await printLines(renderSheet(sheetOf(ended, await verdictsIn(options.config.stateDir)), paintFor()));
  }
  await systemctl('disable');
  return exitCodes.done;
}

/** Runs the next test, if there is one. `tested` means that the test has not reset this host. */
async function advance(signOff: SignOff, records: SignOffRecords, options: ReportOptions) {
  const { stateDir } = options.config;
  const bootId = readBootId();
  await completeValidation(new ValidationFiles(stateDir), Date.now());
  const early = await situationOf(signOff, options);
  const planned = nextStep(early);
  if ('result' in planned && early.known !== undefined) return planned;
  const waitMs = isSameBoot(signOff.bootId, bootId) ? graceMs.first : graceMs.afterBoot;
  await print(
    `the sign-off goes on in ${waitMs / 1_000} s, and resets this host: 'holdfast sign-off --cancel' ends it`,
  );
  await sleep(waitMs);
  // A driver may have been loaded meanwhile.
  const situation = await situationOf(signOff, options);
  const step = nextStep(situation);
  if ('result' in step) return step;
  const { stage, plan, known } = step;
  const use = await whyInUse(options);
  if (use !== null) return { result: 'cancelled', reason: use } as const;
  const refusal = whyUnfit(known) ?? (plan.crashes ? await refusalOfCrash(known) : null);
  if (refusal !== null) return { result: 'failed', reason: refusal } as const;
  const begin = await firstStep(known, situation.board, bootId, plan.timeoutS);
  const attempt = { stage, run: begin.run, when: new Date().toISOString() };
  await records.write({ ...signOff, attempts: [...signOff.attempts, attempt] });
  const signals = new Signals();
  // The load test takes an hour, in which someone may begin to use the host.
  const guard = setInterval(async () => {
    const reason = await whyInUse(options).catch(({ message }: Error) => message);
    if (reason !== null) signals.want({ reason, final: false });
  }, pollMs);
  // An error, such as a disk that is slow for a moment, costs one attempt.
  await runTest(begin, known, plan, stateDir, signals)
    .catch((error: unknown) => warn(asResult(error).message))
    .finally(() => clearInterval(guard));
  if (signals.wanted === null) return 'tested';
  return signals.wanted.final ? 'stopped' : ({ result: 'cancelled', reason: signals.wanted.reason } as const);
}

async function situationOf(signOff: SignOff, options: ReportOptions) {
  const { stateDir } = options.config;
  const { watchdogs, board } = await knownWatchdogs(stateDir);
  const known = watchdogs.find((each) => signOff.watchdog !== null && isSameHardware(signOff.watchdog, each));
  const [verdicts, boundMs] = [await verdictsIn(stateDir), await fenceBoundMs(options)];
  return { signOff, known, board, verdicts, fenceBoundMs: boundMs, wallMs: Date.now() };
}

/** Adds the checks of the host, any of whose problems fails the sign-off, and stores the end. */
export async function finish(signOff: SignOff, outcome: Outcome, options: ReportOptions): Promise<SignOff> {
  const findings = outcome.result === 'cancelled' ? [] : await hostFindings({ ...options, config: undefined });
  const checks = findings.map(({ check, level, text, remedy }) => ({ check, level, text, remedy }));
  const problem = outcome.result === 'passed' && checks.find(({ level }) => level === 'problem');
  const verdict: Outcome = problem ? { result: 'failed', reason: `the check '${problem.check}' has failed` } : outcome;
  const { known } = await situationOf(signOff, options);
  const use = known?.validation ? await useOf(known, known.validation, options) : null;
  const end = { ...verdict, endedAt: new Date().toISOString(), timeoutS: use?.timeoutS ?? null, checks };
  await new SignOffRecords(options.config.stateDir).write({ ...signOff, end });
  return { ...signOff, end };
}
