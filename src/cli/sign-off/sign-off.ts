/** `holdfast sign-off`: begins, cancels and shows a sign-off. Its tests run in a unit, see continue.ts. */

import { hostname, release } from 'node:os';
import { packageVersion } from '../../api/version.js';
import { HoldfastError } from '../../core/errors.js';
import { durationText } from '../../core/text.js';
import { readBootId } from '../../host/os/machine.js';
import { hasCrashKernel } from '../../host/watchdog/burn-in.js';
import { type KnownWatchdog, knownWatchdogs, watchdogAt } from '../../host/watchdog/choice.js';
import type { Board } from '../../host/watchdog/validation-record.js';
import { printAnswer } from '../kit/answers.js';
import { type ExitCode, exitCodes, paintFor, printable } from '../kit/output.js';
import { refusalOfDirectory } from '../watchdog/refusals.js';
import type { ReportOptions } from '../watchdog/report.js';
import { askForHostName, defaultSubject } from '../watchdog/validate.js';
import { finish, systemctl, verdictsIn } from './continue.js';
import { type SignOff, SignOffRecords } from './record.js';
import { whyInUse, whyUnfit } from './refusals.js';
import { anonymous, renderSheet, type Sheet, sheetOf } from './sheet.js';

export interface Request {
  readonly device: string | undefined;
  readonly loadS: number;
  readonly crashes: boolean;
  readonly yes: boolean;
}

export async function beginSignOff(request: Request, options: ReportOptions): Promise<ExitCode> {
  const records = new SignOffRecords(options.config.stateDir);
  const { known, board } = await subjectOf(request, options);
  await refuseUnfit(request, known, records, options);
  if (known !== undefined && !request.yes) {
    await askForHostName('the sign-off', warningOf(request, known), { input: process.stdin, output: process.stderr });
    await refuseUnfit(request, known, records, options);
  }
  const signOff = recordOf(request, known, board, (await records.all()).at(-1));
  await records.write(signOff);
  await systemctl('enable', '--now').catch(async (error: Error) => {
    await finish(signOff, { result: 'cancelled', reason: error.message }, options);
    throw error;
  });
  await printAnswer(sheetOf(signOff, new Map()), options.json, () => [
    'the sign-off has begun, and goes on by itself after each boot',
    "'holdfast sign-off --result' shows the sheet, and 'holdfast sign-off --cancel' ends it",
  ]);
  return exitCodes.done;
}

async function subjectOf({ device }: Request, { config }: ReportOptions) {
  const { watchdogs, board } = await knownWatchdogs(config.stateDir);
  const configured = device ?? (config.watchdog.kind === 'kernel' ? config.watchdog.device : 'auto');
  const subject = configured === 'auto' ? defaultSubject(watchdogs, false) : configured;
  const known = subject === 'softdog' ? null : await watchdogAt(watchdogs, subject);
  if (device !== undefined && known?.kind !== 'hardware')
    throw new HoldfastError(
      'HF_NOT_FOUND',
      `${device} is no hardware watchdog: 'holdfast watchdog list' shows them all`,
    );
  return { known: known?.kind === 'hardware' ? known : undefined, board };
}

/** @throws HF_CONFLICT */
async function refuseUnfit(
  { crashes }: Request,
  known: KnownWatchdog | undefined,
  records: SignOffRecords,
  options: ReportOptions,
): Promise<void> {
  const underWay = "a sign-off is under way: 'holdfast sign-off --result' shows it, and --cancel ends it";
  const kdump = 'kdump would reboot this host in place of the watchdog: disable it and reboot, or add --no-crash';
  const refusal =
    ((await records.all()).at(-1)?.end === null ? underWay : null) ??
    (await whyInUse(options)) ??
    (known && whyUnfit(known)) ??
    (await refusalOfDirectory(options.config.stateDir)) ??
    (crashes && (await hasCrashKernel()) ? kdump : null);
  if (refusal !== null) throw new HoldfastError('HF_CONFLICT', refusal);
}

function warningOf({ loadS, crashes }: Request, { device, identity }: KnownWatchdog): string[] {
  return [
    `${device} (${printable(identity)}) will RESET THIS HOST (${hostname()}) several times, without a shutdown.`,
    `In between, the host runs under full load for ${durationText(loadS * 1_000)}.`,
    ...(crashes
      ? ['At the end, the KERNEL IS CRASHED. If the watchdog fails, the host hangs until you reset it.']
      : []),
  ];
}

function recordOf(request: Request, known: KnownWatchdog | undefined, host: Board, last: SignOff | undefined): SignOff {
  const hardware = ({ device, driver, identity, instance }: KnownWatchdog) => ({
    ...{ device, driver, identity },
    ...(instance !== undefined && { instance }),
  });
  return {
    ...{ number: (last?.number ?? 0) + 1, startedAt: new Date().toISOString(), bootId: readBootId() },
    ...{ host: hostname(), board: host.board, serial: host.machine, firmware: host.firmware },
    ...{ kernel: release(), version: packageVersion, watchdog: known ? hardware(known) : null },
    ...{ loadS: request.loadS, crashes: request.crashes, attempts: [], end: null },
  };
}

/** The unit is stopped first, so that it cannot write the record any more. */
export async function cancelSignOff(options: ReportOptions): Promise<ExitCode> {
  const records = new SignOffRecords(options.config.stateDir);
  await systemctl('disable', '--now');
  const last = (await records.all()).at(-1);
  if (last?.end === null) await finish(last, { result: 'cancelled', reason: 'an operator has ended it' }, options);
  const unchanged = last?.end !== null;
  await printAnswer({ unchanged }, options.json, () => [
    unchanged ? 'no sign-off is under way' : 'the sign-off is cancelled, and resets this host no more',
  ]);
  return exitCodes.done;
}

const exitCodeOf: Readonly<Record<Sheet['result'], ExitCode>> = {
  passed: exitCodes.done,
  failed: exitCodes.failed,
  cancelled: exitCodes.failed,
  'under-way': exitCodes.outcomeUnknown,
};

export async function showSignOff(
  { all, isAnonymous }: { readonly all: boolean; readonly isAnonymous: boolean },
  { json, config: { stateDir } }: ReportOptions,
): Promise<ExitCode> {
  const verdicts = await verdictsIn(stateDir);
  const sheets = (await new SignOffRecords(stateDir).all())
    .map((each) => sheetOf(each, verdicts))
    .map((sheet) => (isAnonymous ? anonymous(sheet) : sheet));
  const last = sheets.at(-1);
  if (last === undefined)
    throw new HoldfastError('HF_NOT_FOUND', "this host has not been signed off: run 'holdfast sign-off'");
  await printAnswer(all ? { sheets } : last, json, () =>
    (all ? sheets : [last]).flatMap((sheet, at) => [...(at === 0 ? [] : ['']), ...renderSheet(sheet, paintFor())]),
  );
  return exitCodeOf[last.result];
}
