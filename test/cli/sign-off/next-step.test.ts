/** Plays sign-offs against boards that pass, fail or keep losing power. */

import t from 'tap';
import { attemptsPerStage, nextStep } from '../../../src/cli/sign-off/next-step.js';
import { type SignOff, type Stage, stages } from '../../../src/cli/sign-off/record.js';
import { anonymous, renderSheet, sheetOf } from '../../../src/cli/sign-off/sheet.js';
import type { Plan } from '../../../src/cli/watchdog/run.js';
import type { KnownWatchdog } from '../../../src/host/watchdog/choice.js';
import type { Validation } from '../../../src/host/watchdog/validation-record.js';

const startedAt = '2027-01-01T00:00:00.000Z';
const watchdog = { device: '/dev/watchdog0', driver: 'iTCO_wdt', identity: 'iTCO_wdt' };
const fresh: SignOff = {
  ...{ number: 1, startedAt, bootId: 'a', host: 'rack7', board: 'Lab', serial: 'SN-1', firmware: '1.0', kernel: '6.1' },
  ...{ version: '0', watchdog, loadS: 60, crashes: true, attempts: [], end: null },
};

/** Returns what differs from a pass; null if the run leaves no verdict. */
type Board = (stage: Stage, attempt: number) => Partial<Validation> | null;

function play(board: Board, offMs = 0, machine = fresh.serial) {
  let signOff = fresh;
  let validation: Validation | null = null;
  const verdicts = new Map<string, Validation>();
  const tests: string[] = [];
  for (;;) {
    const known = { ...watchdog, minTimeoutS: 3, maxTimeoutS: 600, validation } as KnownWatchdog;
    const wallMs = Date.parse(startedAt) + (tests.length > 0 ? offMs : 0);
    const step = nextStep({ signOff, known, board: { ...fresh, machine }, verdicts, fenceBoundMs: 60_000, wallMs });
    if ('result' in step) return { ...step, tests, signOff, verdicts };
    const { stage, plan } = step;
    const run = String(tests.push(`${stage} ${plan.timeoutS}`));
    const found = board(stage, signOff.attempts.filter((each) => each.stage === stage).length);
    signOff = { ...signOff, attempts: [...signOff.attempts, { stage, run, when: startedAt }] };
    if (found === null) continue;
    validation = { ...passed(run, plan, validation), ...found };
    verdicts.set(run, validation);
  }
}

function passed(run: string, { timeoutS, loadS, crashes }: Plan, earlier: Validation | null): Validation {
  return {
    ...earlier,
    ...{ run, verdict: 'resets', kappa: 2, timeoutS, timeoutAskedS: timeoutS, sentence: 'it resets' },
    ...{ measuredMs: 2_000 * timeoutS, uncertaintyMs: 200, rounding: [{ askedS: 3, setS: 3 }], pets: null },
    ...(loadS && { load: { seconds: loadS } }),
    ...(crashes && { crash: { result: 'resets', sentence: 'it reset a crashed kernel' } }),
  } as Validation;
}

t.test('the final timeout is found before the load test', async (t) => {
  t.match(
    play(() => ({})),
    { result: 'passed', tests: ['reset 6', 'load 3', 'crash 3'] },
  );
});

t.test('a test that was cut short is repeated, but never for ever', async (t) => {
  t.match(
    play((_, attempt) => (attempt < 2 ? null : {})),
    { result: 'passed', tests: { length: 9 } },
  );
  for (const unlucky of stages)
    for (const found of [
      null,
      unlucky === 'crash'
        ? ({ crash: { result: 'unknown', sentence: '' } } as const)
        : ({ verdict: 'unfinished' } as const),
    ]) {
      const { result, tests } = play((stage) => (stage === unlucky ? found : {}));
      t.same([result, tests.length <= stages.length * attemptsPerStage], ['failed', true], tests.join());
    }
});

t.test('a failure ends it at once', async (t) => {
  const failures = [
    ['reset', { verdict: 'did-not-reset' }],
    ['load', { verdict: 'reset-under-load' }],
    ['crash', { crash: { result: 'late', sentence: 'late' } }],
  ] as const;
  for (const [at, [failing, found]] of failures.entries())
    t.match(
      play((stage) => (stage === failing ? found : {})),
      { result: 'failed', tests: { length: at + 1 } },
    );
});

t.test('a server that was off for a day is not reset again', async (t) => {
  t.match(
    play(() => ({}), 86_400_000),
    { result: 'cancelled', tests: { length: 1 } },
  );
});

t.test('nor is another server that gets its disk', async (t) => {
  t.match(
    play(() => ({}), 0, 'SN-2'),
    { result: 'cancelled', tests: { length: 0 } },
  );
});

t.test('the sheet identifies the server, unless it is anonymous', async (t) => {
  const { signOff, verdicts, result, reason } = play(() => ({}));
  const checks = [{ check: 'store', level: 'note', text: 'rack7 has a note', remedy: null }] as const;
  const end = { result, reason, endedAt: startedAt, timeoutS: 3, checks: [...checks] };
  const sheet = sheetOf({ ...signOff, end }, verdicts);
  const text = renderSheet(sheet, (_, words) => words).join('\n');
  t.match(text, /^Sign-off PASSED.*rack7.*SN-1.*did not fire in 60 s.*it reset a crashed kernel/s);
  t.notMatch(JSON.stringify(anonymous(sheet)), /rack7|SN-1/);
});
