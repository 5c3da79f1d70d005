/** Runs the test files in TEST_FILES in one process. Its argument only names the directories that tap makes for them. */

import './without-async-hooks.js';
import { pathToFileURL } from 'node:url';
import t, { type Test } from 'tap';
import { limitInlining } from '../../src/cli/simulate/jit.js';

/** Returns the innermost test that is running. */
function running(test: Test): Test {
  const [subtest] = test.activeSubtests;
  return subtest === undefined ? test : running(subtest as Test);
}

let spentS = 0;

/** Notes the CPU time since the tests of the previous file have ended. */
function noteCost(file: string): void {
  const { user, system } = process.cpuUsage();
  const totalS = (user + system) / 1e6;
  t.comment(`${(totalS - spentS).toFixed(1)} s of CPU time: ${file}`);
  spentS = totalS;
}

limitInlining();
process.on('uncaughtException', (error) => running(t).threw(error));
// Their tests queue up behind this one. Between two files, tap would be idle, and end after one that has a teardown.
t.test('the files are loaded', async (loading) => {
  t.queue.push(() => noteCost('loading'));
  for (const file of process.env.TEST_FILES?.split('\n') ?? []) {
    const queued = t.queue.length;
    await import(pathToFileURL(file).href).catch((error) => loading.error(error, `${file} cannot be loaded`));
    if (t.queue.length === queued) loading.fail(`${file} has no test`);
    t.queue.push(() => noteCost(file));
  }
});
