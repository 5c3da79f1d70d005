/** Does long work in slices, so that it does not delay heartbeats. */

import { setImmediate } from 'node:timers/promises';

/** On a busy node a turn of the event loop is slow, so a slice must be worth one. */
const sliceMs = 10;

/** Returns a function to await between steps. It lets other work run when a slice is over. */
export function newPause(): () => Promise<void> {
  let startMs = performance.now();
  return async () => {
    if (performance.now() - startMs < sliceMs) return;
    await setImmediate();
    startMs = performance.now();
  };
}

export async function unhurried<Result>(work: Generator<unknown, Result>, pause = newPause()): Promise<Result> {
  for (let part = work.next(); ; part = work.next()) {
    if (part.done) return part.value;
    await pause();
  }
}
