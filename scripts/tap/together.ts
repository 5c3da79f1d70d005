/** Runs the test files in TEST_FILES in one process. Its argument only names the directories that tap makes for them. */

import { pathToFileURL } from 'node:url';
import t from 'tap';
import { limitInlining } from '../../src/cli/simulate/jit.js';

limitInlining();
// Their tests queue up behind this one. Between two files, tap would be idle, and end after one that has a teardown.
t.test('the files are loaded', async (loading) => {
  for (const file of process.env.TEST_FILES?.split('\n') ?? []) {
    t.comment(file);
    const queued = t.queue.length;
    await import(pathToFileURL(file).href).catch((error) => loading.error(error, `${file} cannot be loaded`));
    if (t.queue.length === queued) loading.fail(`${file} has no test`);
  }
});
