/** Makes a list of changes. Each is a command of its own, so some may be made and others not. */

import { type ErrorCode, HoldfastError } from '../../core/errors.js';

export interface Failure {
  readonly code: ErrorCode;
  readonly message: string;
}

/** The body of every error on the socket, and the result of a change in a list that was not made. */
export interface ErrorAnswer {
  readonly error: Failure;
}

/** The most changes in one request. A longer list would be planned on a state that is old by the time it ends. */
export const maxListedChanges = 500;

/** After these errors, the next change would fail too, or it would no longer be clear which changes were made. */
const lastingErrors: ReadonlySet<ErrorCode> = new Set([
  'HF_FORBIDDEN',
  'HF_NO_QUORUM',
  'HF_OUTCOME_UNKNOWN',
  'HF_UNREACHABLE',
]);

export function failed(error: unknown): ErrorAnswer {
  if (!(error instanceof HoldfastError)) throw error;
  return { error: { code: error.code, message: error.message } };
}

export interface Rounds<Change, Made> {
  readonly size: number;
  /** Returns one result for each change. */
  readonly make: (round: readonly Change[]) => Promise<readonly (Made | ErrorAnswer)[]>;
  readonly nameOf: (change: Change) => string;
  /** No further round begins after it has aborted. */
  readonly signal?: AbortSignal | undefined;
}

/** Makes the changes in rounds, and skips those that follow the round of a lasting error. */
export async function inRounds<Change, Made extends object>(
  changes: readonly Change[],
  { size, make, nameOf, signal }: Rounds<Change, Made>,
): Promise<(Made | ErrorAnswer)[]> {
  const results: (Made | ErrorAnswer)[] = [];
  let why: string | null = null;
  while (why === null && results.length < changes.length) {
    const round = changes.slice(results.length, results.length + size);
    const made = await make(round);
    results.push(...made);
    const last = round[made.findIndex((each) => 'error' in each && lastingErrors.has(each.error.code))];
    if (last !== undefined) why = `the change to ${nameOf(last)} failed`;
    else if (signal?.aborted) why = 'the client has gone';
  }
  const skipped = (change: Change) =>
    failed(
      new HoldfastError(
        'HF_BUSY',
        `${nameOf(change)} was skipped, because ${why}: request it again once the cause is fixed`,
      ),
    );
  return [...results, ...changes.slice(results.length).map(skipped)];
}
