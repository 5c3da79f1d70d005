/** The sheet of a sign-off, as JSON and as text. */

import { localTime } from '../../host/os/local-time.js';
import type { Validation } from '../../host/watchdog/validation-record.js';
import { renderFinding } from '../doctor/render.js';
import { seconds, section } from '../kit/format.js';
import { type Paint, printable, type Tone } from '../kit/output.js';
import type { End, SignOff, Stage } from './record.js';

type Measurements = Pick<
  Validation,
  'verdict' | 'sentence' | 'timeoutS' | 'measuredMs' | 'uncertaintyMs' | 'kappa' | 'pets' | 'load' | 'crash'
>;

export interface Sheet extends Pick<SignOff, 'board' | 'firmware' | 'kernel' | 'version' | 'watchdog' | 'startedAt'> {
  readonly result: End['result'] | 'under-way';
  readonly reason: string;
  /** Null on an anonymous sheet. */
  readonly host: string | null;
  /** The UUID and the serial numbers. Null on an anonymous sheet, or if the firmware has none. */
  readonly serial: string | null;
  readonly endedAt: string | null;
  readonly timeoutS: End['timeoutS'];
  /** A test without a verdict was cut short, or is under way. */
  readonly tests: readonly ({ readonly stage: Stage } & Partial<Measurements>)[];
  readonly checks: End['checks'];
}

export function sheetOf(signOff: SignOff, verdicts: ReadonlyMap<string, Validation>): Sheet {
  const { host, board, serial, firmware, kernel, version, watchdog, startedAt, attempts, end } = signOff;
  const { reason = "it goes on by itself; 'holdfast sign-off --cancel' ends it", checks = [] } = end ?? {};
  const tests = attempts.map(({ stage, run }) => ({ stage, ...measurementsOf(stage, verdicts.get(run)) }));
  return {
    ...{ result: end?.result ?? 'under-way', reason, host, board, serial, firmware, kernel, version, watchdog },
    ...{ startedAt, endedAt: end?.endedAt ?? null, timeoutS: end?.timeoutS ?? null, tests, checks },
  };
}

/** A verdict repeats the results of earlier tests, which are left out here. */
function measurementsOf(stage: Stage, validation: Validation | undefined): Partial<Measurements> {
  if (validation === undefined) return {};
  const { verdict, sentence, timeoutS, measuredMs, uncertaintyMs, kappa, pets, load, crash } = validation;
  if (stage === 'crash' && crash !== undefined) return { verdict, timeoutS, crash };
  const reset = { verdict, sentence, timeoutS, measuredMs, uncertaintyMs, kappa, pets };
  return stage === 'load' && load !== undefined ? { ...reset, load } : reset;
}

/** The checks and the reason for a cancellation may name the host, its resources or its files. */
export function anonymous(sheet: Sheet): Sheet {
  const checks = sheet.checks.map(({ check, level }) => ({ check, level, text: level, remedy: null }));
  const reason = sheet.result === 'cancelled' ? 'it has no result' : sheet.reason;
  return { ...sheet, reason, host: null, serial: null, checks };
}

const headlines: Readonly<Record<Sheet['result'], readonly [string, Tone]>> = {
  passed: ['PASSED', 'good'],
  failed: ['FAILED', 'bad'],
  cancelled: ['CANCELLED', 'notable'],
  'under-way': ['UNDER WAY', 'notable'],
};

export function renderSheet(sheet: Sheet, paint: Paint): string[] {
  const { watchdog, timeoutS, tests, checks } = sheet;
  const [headline, tone] = headlines[sheet.result];
  const facts = {
    host: sheet.host,
    board: sheet.board,
    serial: sheet.serial,
    firmware: sheet.firmware,
    kernel: sheet.kernel,
    watchdog: watchdog && `${watchdog.device} (${watchdog.identity}), driver ${watchdog.driver ?? 'unknown'}`,
    timeout: timeoutS && `${timeoutS} s, as the agent will use it`,
    holdfast: sheet.version,
    started: localTime(Date.parse(sheet.startedAt)),
    ended: sheet.endedAt && localTime(Date.parse(sheet.endedAt)),
  };
  const testLines = tests.map((test, at) => {
    const isUnderWay = sheet.result === 'under-way' && at === tests.length - 1;
    return row(test.stage, describeTest(test) ?? (isUnderWay ? 'under way' : 'cut short'));
  });
  const checkLines = checks.flatMap((each) => renderFinding({ ...each, nodes: [] }, paint));
  return [
    `Sign-off ${paint(tone, headline)}: ${printable(sheet.reason)}`,
    ...section(
      'Server',
      Object.entries(facts).flatMap(([name, value]) => (value ? row(name, value) : [])),
    ),
    ...(tests.length === 0 ? [] : section('Tests', testLines)),
    ...(checks.length === 0 ? [] : section('Checks', checkLines)),
  ];
}

function row(name: string, value: string): string {
  return `${name.padEnd(9)}${printable(value)}`;
}

function describeTest({ verdict, sentence, timeoutS, measuredMs, uncertaintyMs, load, crash }: Sheet['tests'][number]) {
  if (crash !== undefined) return crash.sentence;
  if (verdict !== 'resets') return sentence;
  const reset = `reset ${seconds(measuredMs ?? 0)} ± ${seconds(uncertaintyMs ?? 0)} after the last pet, with a timeout of ${timeoutS} s`;
  return load === undefined ? reset : `did not fire in ${load.seconds} s of full load; then it ${reset}`;
}
