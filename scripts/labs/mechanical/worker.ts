/** Runs one trial after another. It outlives a failure, and can repeat a file. */

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { setImmediate } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import t, { type Test } from 'tap';
import { limitInlining } from '../../../src/cli/simulate/jit.js';
import { messageOf } from '../command.js';
import type { Progress, Trial } from './trial.js';

const addTest = t.test.bind(t) as (...args: unknown[]) => Promise<unknown>;
let imports = 0;

function report(progress: Progress): void {
  process.send?.(progress);
}

async function failureOfPlan(file: string): Promise<string | null> {
  const { runPlan } = await import('../../../src/sim/fuzz/run.js');
  const { parsePlan } = await import('../../../src/sim/fuzz/plan-file.js');
  const { violation } = await runPlan(parsePlan(readFileSync(file, 'utf8'), file));
  return violation?.rule ?? null;
}

async function failureOfTests({ check, first, last }: Trial): Promise<string | null> {
  const failedBefore = t.counts.fail;
  const begun: Test[] = [];
  const hasFailed = (): boolean => t.counts.fail > failedBefore || begun.some((test) => !test.passing());
  const teardowns: (() => unknown)[] = [];
  let count = 0;
  const test = (...args: unknown[]): Promise<unknown> => {
    const index = count++;
    if (index < first || index > last) return Promise.resolve(null);
    const body = args.pop() as (test: Test) => unknown;
    return addTest(...args, (test: Test) => {
      if (hasFailed()) return void test.end();
      begun.push(test);
      report({ begun: { index, title: test.name } });
      return body(test);
    });
  };
  Object.assign(t, { test, teardown: (run: () => unknown) => teardowns.unshift(run) });
  try {
    // The query makes Node evaluate the file again. What it imports stays loaded and compiled.
    await import(`${pathToFileURL(check).href}?${imports++}`);
  } finally {
    if (!t.idle) await once(t, 'idle');
    for (const run of teardowns) await run();
  }
  await setImmediate();
  return hasFailed() ? 'fails' : null;
}

limitInlining();
// tap would catch these and carry on, but they may leave it unable to run the next trial.
for (const event of ['uncaughtException', 'unhandledRejection']) process.on(event, () => process.exit(1));
process.on('message', async (trial: Trial) => {
  // A test that can never end then ends the process.
  process.channel?.unref();
  const active = new Set(trial.active);
  const executed = new Set<string>();
  Object.assign(globalThis, { isMutantActive: (name: string) => executed.add(name) && active.has(name) });
  const running = trial.check.endsWith('.json') ? failureOfPlan(trial.check) : failureOfTests(trial);
  const failure = await running.catch((error) => `throws ${messageOf(error).split('\n', 1)[0]}`);
  process.channel?.ref();
  report({ ended: { failure, executed: [...executed] } });
});
process.channel?.ref();
