import { setImmediate } from 'node:timers/promises';

/** Does long work in slices, so that it does not delay heartbeats. */
export async function unhurried<Result>(work: Generator<undefined, Result>): Promise<Result> {
  for (let part = work.next(); ; part = work.next()) {
    if (part.done) return part.value;
    await setImmediate();
  }
}
