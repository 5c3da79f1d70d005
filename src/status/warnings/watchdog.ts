/** The warnings about this node's watchdog. */

import { aside, type Problem, prefixed, problem } from '../../core/problem.js';
import type { KeeperStats, Protection } from '../../ports/watchdog.js';
import { presentProtection } from '../input.js';
import { meaningOf } from '../protection.js';
import type { Row } from './row.js';

const seeList = "see 'holdfast watchdog list'";

type WatchdogCode = 'no-watchdog' | 'watchdog-unproved' | 'watchdog-weak';

/** Returns the code that a warning about a node with this protection has. */
export function watchdogCodeOf(protection: Protection): WatchdogCode {
  if (protection === 'UNPROTECTED (no watchdog)') return 'no-watchdog';
  return meaningOf(protection).kind === 'unprotected' ? 'watchdog-unproved' : 'watchdog-weak';
}

export function warningFor(code: WatchdogCode): Row['find'] {
  return (input) => {
    const protection = presentProtection(input);
    if (watchdogCodeOf(protection) !== code) return null;
    const failure = input.node.cluster?.watchdog.detail ?? null;
    const fault =
      failure === null ? input.watchdogProblem : problem(`its watchdog has failed${aside(failure)}`, seeList, failure);
    const cause = meaningOf(protection).kind === 'protected' ? (input.watchdogCaveat ?? null) : fault;
    return protectionWarning(protection, input.watchdog?.device ?? null, cause);
  };
}

/** Returns a warning for each permission that the watchdog thread lacks, with the possible consequence. */
export function keeperWeaknesses({ realtime, memoryLocked }: KeeperStats): Problem[] {
  const lacks = [
    !realtime &&
      problem('the watchdog thread has no real-time priority, so it may pet too late under load', 'raise LimitRTPRIO='),
    !memoryLocked &&
      problem(
        'the memory of the watchdog thread is not locked, so it may pet too late under memory pressure',
        'raise LimitMEMLOCK=',
      ),
  ];
  return lacks.filter((line) => line !== false);
}

/** Returns a warning about what this node's watchdog does not protect against; null if the protection is complete. */
export function protectionWarning(
  protection: Protection,
  device: string | null,
  cause: Problem | null,
): Problem | null {
  switch (protection) {
    case 'protected':
      return cause;
    case 'not needed (witness)':
    case 'not needed (observing)':
      return null;
    case 'protected (hardware not validated)':
      return prefixed(
        'protected by softdog, and by hardware that is not yet proved to reset a hung kernel; ',
        cause ?? problem('it is not validated', "run 'holdfast watchdog validate'"),
      );
    case 'protected (not by hardware)':
      if (cause !== null) return prefixed('protected only by softdog, which cannot reset a hung kernel; ', cause);
      return problem(
        `protected, but ${device} is not hardware, and cannot reset a hung kernel`,
        "load this board's watchdog driver, see 'holdfast watchdog list'",
      );
    case 'UNPROTECTED (emulated)':
      return problem(
        'UNPROTECTED, because an emulated watchdog cannot reset a real host',
        'remove watchdog.emulator from holdfast.conf',
      );
    case 'UNPROTECTED (unvalidated)':
    case 'UNPROTECTED (no watchdog)':
      if (cause !== null) return prefixed('UNPROTECTED, so this node gets no new resources: ', cause);
      return problem(
        `UNPROTECTED, because ${device} has never been seen to reset this node`,
        "run 'holdfast watchdog validate', or remove watchdog.allowUnvalidated from holdfast.conf",
      );
  }
}
