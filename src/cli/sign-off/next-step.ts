/** Decides how a sign-off goes on. It has no side effects, and every path ends after a few tests. */

import type { KnownWatchdog } from '../../host/watchdog/choice.js';
import { timeoutToTestS } from '../../host/watchdog/timing.js';
import { type Board, hasFailed, type Validation } from '../../host/watchdog/validation-record.js';
import type { Plan } from '../watchdog/run.js';
import { planOf } from '../watchdog/validate.js';
import type { End, SignOff, Stage } from './record.js';

export type Outcome = Pick<End, 'result' | 'reason'>;
export type Step = { readonly stage: Stage; readonly plan: Plan; readonly known: KnownWatchdog } | Outcome;

/** A power loss or a doubtful time costs one attempt. */
export const attemptsPerStage = 3;
/** A server that was off for longer may be in its rack by now, where nobody expects a reset. */
const expiryMs = 6 * 3_600_000;

export interface Situation {
  readonly signOff: SignOff;
  /** Its watchdog as it is now; undefined if that is gone. */
  readonly known: KnownWatchdog | undefined;
  readonly board: Board;
  /** The verdicts by run. */
  readonly verdicts: ReadonlyMap<string, Validation>;
  readonly fenceBoundMs: number;
  readonly wallMs: number;
}

const failed = (reason: string): Outcome => ({ result: 'failed', reason });

export function nextStep({ signOff, known, board, verdicts, fenceBoundMs, wallMs }: Situation): Step {
  const { attempts, loadS, crashes } = signOff;
  if (board.board !== signOff.board || board.machine !== signOff.serial || board.firmware !== signOff.firmware)
    return { result: 'cancelled', reason: 'the board or its firmware has changed since the sign-off began' };
  if (known === undefined) return failed(whyMissing(signOff));
  const verdictsOf = (...wanted: readonly Stage[]) =>
    attempts.flatMap(({ stage, run }) => (wanted.includes(stage) && verdicts.get(run)) || []);
  const latest = verdictsOf('reset', 'load', 'crash').at(-1);
  const crash = verdictsOf('crash').at(-1)?.crash;
  if (latest !== undefined && hasFailed(latest)) return failed(`${known.device}: ${latest.sentence}`);
  if (crash?.result === 'late') return failed(`${known.device}: ${crash.sentence}`);

  const attempt = (stage: Stage, asked: { loadS?: number; crashes?: boolean }, doubt: string | undefined): Step => {
    if (attempts.filter((each) => each.stage === stage).length >= attemptsPerStage)
      return failed(
        `the ${stage} test has no result after ${attemptsPerStage} attempts: ${doubt ?? 'it was cut short'}`,
      );
    const { stage: last, when = signOff.startedAt } = attempts.at(-1) ?? {};
    // A clock that has jumped back hides how long it was.
    if (Math.abs(wallMs - Date.parse(when)) > (last === 'load' ? loadS * 1_000 : 0) + expiryMs)
      return { result: 'cancelled', reason: 'this host was off for hours, so another reset might be a surprise' };
    return { stage, known, plan: planOf(known, { timeoutS: null, ...asked }, fenceBoundMs) };
  };
  const current = latest && known.validation;
  if (current?.verdict !== 'resets') return attempt('reset', {}, current?.sentence);
  // Slow pets under load lengthen the timeout, and the load test holds for no shorter one than it has used.
  const loaded = verdictsOf('load').findLast(({ verdict }) => verdict === 'resets');
  if (loaded === undefined || loaded.timeoutAskedS < timeoutToTestS(known, current, fenceBoundMs) || !current.load)
    return attempt('load', { loadS }, loaded && 'pets keep getting slower');
  if (crashes && crash?.result !== 'resets') return attempt('crash', { crashes }, crash?.sentence);
  const also = crashes ? ', also after a kernel crash' : '';
  return { result: 'passed', reason: `${known.device} resets this host${also}, and does not fire under load` };
}

function whyMissing({ watchdog }: SignOff): string {
  return watchdog === null
    ? "this host has no usable hardware watchdog: 'holdfast watchdog list' shows which driver may be missing"
    : `the watchdog ${watchdog.identity} is gone: have its driver loaded at every boot`;
}
