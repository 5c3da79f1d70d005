/** What each label for the protection of a node means. The labels are public, and no code reads their words. */

import type { Protection } from '../ports/watchdog.js';

interface Meaning {
  readonly kind: 'protected' | 'unprotected' | 'not-needed';
  /** `holdfast watchdog validate` may improve it. */
  readonly needsValidation?: true;
  /** The node has no watchdog that it could arm, so it starts nothing. */
  readonly lacksWatchdog?: true;
  readonly isObserving?: true;
  /** Nothing is left to improve. */
  readonly isComplete?: true;
}

const meanings: Readonly<Record<Protection, Meaning>> = {
  protected: { kind: 'protected', isComplete: true },
  'protected (not by hardware)': { kind: 'protected' },
  'protected (hardware not validated)': { kind: 'protected', needsValidation: true },
  'not needed (witness)': { kind: 'not-needed' },
  'not needed (observing)': { kind: 'not-needed', isObserving: true },
  'UNPROTECTED (emulated)': { kind: 'unprotected' },
  'UNPROTECTED (unvalidated)': { kind: 'unprotected', needsValidation: true },
  'UNPROTECTED (no watchdog)': { kind: 'unprotected', needsValidation: true, lacksWatchdog: true },
};

/** Nothing is known of a node that is not heard, or whose newer agent has another label. */
export function meaningOf(protection: Protection | null | undefined): Partial<Meaning> {
  return protection != null && Object.hasOwn(meanings, protection) ? meanings[protection] : {};
}
