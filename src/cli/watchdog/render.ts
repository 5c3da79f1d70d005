/** Watchdogs and the verdicts of their validations as text. */

import type { Problem } from '../../core/problem.js';
import { localTime } from '../../host/os/local-time.js';
import type { KnownWatchdog } from '../../host/watchdog/choice.js';
import type { UnloadedDriver } from '../../host/watchdog/unloaded-drivers.js';
import { type Board, unknownBoard, type Validation } from '../../host/watchdog/validation-record.js';
import type { StatusReport } from '../../status/report.js';
import { seconds, section } from '../kit/format.js';
import { type Paint, printable } from '../kit/output.js';

export interface WatchdogList extends Board {
  readonly watchdogs: readonly KnownWatchdog[];
  /** The watchdog that the agent uses; null if the validation records cannot be read. */
  readonly choice: AgentChoice | null;
  readonly notes: readonly string[];
  readonly unloadedDrivers?: readonly UnloadedDriver[];
}

export interface AgentChoice {
  /** Null if the agent uses no device. */
  readonly device: string | null;
  readonly reason: string;
  readonly protection: StatusReport['protection'];
  /** Why the agent does not trust this device, and the remedy; otherwise null. */
  readonly problem: string | null;
  /** The end of `problem` that says what to do. Absent if it is not marked. */
  readonly remedy?: string | undefined;
  /** Names another program that has the device open, with the remedy; else null. */
  readonly holder: string | null;
  /** The end of `holder` that says what to do. */
  readonly holderRemedy?: string | undefined;
  /** The unvalidated hardware that is armed beside softdog. */
  readonly secondary?: string;
  /** Why the node is protected less well than it could be. */
  readonly caveat?: Problem;
}

export function renderWatchdogs(list: WatchdogList, paint: Paint): readonly string[] {
  return [
    `${boardOf(list.board)}${list.firmware === null ? '' : `, firmware ${printable(list.firmware)}`}`,
    ...list.watchdogs.flatMap((watchdog) => renderWatchdog(watchdog, list.choice !== null, paint)),
    ...list.notes.map((note) => paint('notable', printable(note))),
    ...(list.unloadedDrivers ?? []).map(({ text }) => paint('notable', printable(text))),
    choiceLine(list.choice, paint),
    ...(list.choice?.secondary
      ? [`it also arms ${printable(list.choice.secondary)}, but does not rely on it yet`]
      : []),
    ...(list.choice?.caveat ? [paint('notable', printable(list.choice.caveat.text))] : []),
  ];
}

function boardOf(board: string): string {
  return board === unknownBoard ? board : `board ${printable(board)}`;
}

function choiceLine(choice: WatchdogList['choice'], paint: Paint): string {
  if (choice === null) return paint('notable', "the agent's choice is unknown: run this as root");
  const { device, reason } = choice;
  if (device === null) return `${paint('bad', 'the agent uses no watchdog')}: ${printable(reason)}`;
  const problems = [choice.problem, choice.holder].filter((problem) => problem !== null);
  if (problems.length === 0) return `the agent uses ${printable(device)}: ${printable(reason)}`;
  const would = paint('bad', `the agent would use ${printable(device)}`);
  return `${would} (${printable(reason)}), but it starts no resources, because ${printable(problems.join('; '))}`;
}

/** @param isRead the validation records could be read */
function renderWatchdog(watchdog: KnownWatchdog, isRead: boolean, paint: Paint): readonly string[] {
  const kind =
    watchdog.kind === 'hardware' ? '' : ` (${paint('notable', 'not hardware')}: it cannot reset a hung kernel)`;
  const driver = watchdog.driver === null ? 'driver unknown' : `driver ${printable(watchdog.driver)}`;
  return section(watchdog.device, [
    `${printable(watchdog.identity)}, ${driver}${kind}`,
    stateOf(watchdog),
    holderOf(watchdog),
    ...(watchdog.problem === null ? [] : [`${paint('bad', 'refused')}: ${printable(watchdog.problem)}`]),
    isRead ? recordOf(watchdog, paint) : paint('notable', 'its validations can be read only by root'),
  ]);
}

function stateOf(watchdog: KnownWatchdog): string {
  if (!watchdog.inSysfs) {
    const timeout = watchdog.timeoutS > 0 ? `, timeout ${watchdog.timeoutS} s` : '';
    return `not in sysfs${timeout}: its state is unknown, because opening it would arm it`;
  }
  const { minTimeoutS, maxTimeoutS, timeLeftS } = watchdog;
  const left = timeLeftS === null ? '' : `, ${timeLeftS} s left`;
  return [
    watchdog.active ? `armed${left}` : 'not armed',
    `timeout ${watchdog.timeoutS} s (${minTimeoutS} to ${maxTimeoutS > 0 ? maxTimeoutS : 'any'})`,
    `pretimeout ${watchdog.pretimeoutS} s`,
    watchdog.nowayout ? 'cannot be stopped once it is armed (nowayout)' : 'can be stopped',
  ].join(', ');
}

function holderOf({ holder, active }: KnownWatchdog): string {
  if (holder === null) return active ? 'not open by any visible process; the kernel may pet it' : 'not open';
  const setting = holder.setting === null ? '' : `, ${holder.setting}`;
  return `open by pid ${holder.pid} (${printable(holder.program)}${printable(setting)})`;
}

function recordOf({ kind, validation, foreign, damagedRecord, hasNewerRecord }: KnownWatchdog, paint: Paint): string {
  if (hasNewerRecord) return paint('bad', 'its record was written by a newer version of Holdfast');
  if (damagedRecord !== null)
    return `${paint('bad', 'its record is damaged')} (${printable(damagedRecord)}): validate it again`;
  if (validation !== null) return verdictLine(validation, paint);
  if (foreign === null && kind === 'software') return 'never validated, which only watchdog.requireValidation asks for';
  if (foreign === null)
    return paint('notable', "never validated: 'holdfast watchdog validate' tests it by resetting this node");
  return invalidLine(foreign.validation, foreign.why, paint);
}

/** Returns a verdict with all measurements. @param why why the verdict is no longer valid, or null */
export function renderValidation(validation: Validation, why: string | null, paint: Paint): readonly string[] {
  const { pets, rounding, timeLeftS, kernel } = validation;
  const rounded = rounding.filter(({ askedS, setS }) => askedS !== setS);
  const roundings = rounded.map(({ askedS, setS }) => `${askedS} s ${setS === null ? 'refused' : `becomes ${setS} s`}`);
  return section(`${validation.device} (${printable(validation.identity)})`, [
    why === null ? verdictLine(validation, paint) : invalidLine(validation, why, paint),
    ...validation.evidence.map(printable),
    `${boardOf(validation.board)}, firmware ${printable(validation.firmware ?? 'unknown')}, driver ${printable(validation.driver ?? 'unknown')}${kernel === undefined ? '' : `, kernel ${printable(kernel)}`}`,
    ...(rounding.length === 0 ? [] : [`timeouts: ${roundings.length === 0 ? 'all accepted' : roundings.join(', ')}`]),
    ...(timeLeftS === null ? [] : [`time left after a pet: ${timeLeftS} s`]),
    ...(pets === null
      ? []
      : [`a pet takes ${pets.medianMs.toFixed(3)} ms; the slowest of ${pets.count} took ${pets.maxMs.toFixed(3)} ms`]),
    ...(validation.verdict === 'resets' ? burnInLines(validation, paint) : []),
  ]);
}

function burnInLines({ load, crash, kind }: Validation, paint: Paint): string[] {
  const loaded =
    load &&
    `it did not fire in ${load.seconds} s, with up to ${seconds(load.longestGapMs ?? 0)} between pets; the slowest pet took ${(load.slowestPetMs ?? 0).toFixed(3)} ms`;
  const crashed = crash && paint(crash.result === 'resets' ? 'good' : 'bad', printable(crash.sentence));
  return [
    `under load: ${loaded ?? 'not tested (--load)'}`,
    ...(kind === 'hardware' ? [`crashed kernel: ${crashed ?? 'not tested (--crash)'}`] : []),
  ];
}

/** What a valid verdict means for the agent. */
export interface Use {
  readonly timeoutS: number;
  /** The time from the last pet to the reset, as the budget counts it. */
  readonly effectiveMs: number;
  /** The timeout that another validation would test; null if that is the one that was tested. */
  readonly untestedTimeoutS: number | null;
  /** The length of a load test that does not hold for that timeout. */
  readonly untestedLoadS?: number;
}

export function renderUse({ timeoutS, effectiveMs, untestedTimeoutS, untestedLoadS }: Use): string[] {
  const load = untestedLoadS === undefined ? '' : ` --load ${untestedLoadS}`;
  const gain =
    untestedTimeoutS === timeoutS ? 'that timeout' : `${untestedTimeoutS} s, which suits the fence bound better`;
  return [
    `the agent uses a timeout of ${timeoutS} s, and allows ${seconds(effectiveMs)} from the last pet to the reset`,
    ...(untestedTimeoutS === null ? [] : [`run 'holdfast watchdog validate --again${load}' to test ${gain}`]),
  ];
}

function invalidLine({ sentence }: Validation, why: string, paint: Paint): string {
  return `${paint('notable', 'a verdict that is no longer valid')} (${printable(why)}): ${printable(sentence)}`;
}

const verdictWords: Readonly<Record<Validation['verdict'], string>> = {
  resets: 'resets this node',
  'did-not-reset': 'DID NOT RESET',
  unfinished: 'no verdict',
  'reset-under-load': 'RESET UNDER LOAD',
};

function verdictLine({ verdict, when, sentence }: Validation, paint: Paint): string {
  const words = paint(verdict === 'resets' ? 'good' : 'bad', verdictWords[verdict]);
  return `${words} (validated ${localTime(Date.parse(when))}): ${printable(sentence)}`;
}
