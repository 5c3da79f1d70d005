/** Runs one test file after another, as main.ts names them. It ends after the first that fails, or at an empty name. */

import './untracked-promises.js';
import { once } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import t from 'tap';
import { limitInlining } from '../../src/cli/simulate/jit.js';

/** tap would run those of a file when the process ends, and end it as soon as that file is done. */
const teardowns: (() => unknown)[] = [];
t.teardown = (run) => void teardowns.unshift(run);

async function passes(file: string): Promise<boolean> {
  t.setTimeout(Number(process.env.TAP_TIMEOUT) * 1_000);
  const { count } = t;
  try {
    await import(pathToFileURL(file).href);
    if (!t.idle) await once(t, 'idle');
    if (t.count === count) t.fail(`${file} has no test`);
  } catch (error) {
    t.error(error);
  }
  for (const run of teardowns.splice(0)) await run();
  // A rejection that the file has left unhandled is reported by then, and must not count against the next one.
  await setImmediate();
  return t.passing();
}

limitInlining();
// Only the wait for the next file keeps the process alive, so that tap notices a test that can never end.
process.on('message', async (file: string) => {
  process.channel?.unref();
  if (file === '' || !(await passes(file))) return;
  process.channel?.ref();
  process.send?.('passed');
});
process.channel?.ref();
