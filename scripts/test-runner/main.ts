/**
 * Runs the compiled test files that its arguments name, for `scripts/test`. It prints a line for each file, the failures
 * with their explanations, and the totals.
 *
 * Most files run in a few lasting workers. In a process of its own, a test of a simulated cluster spends most of its time
 * on loading and compiling the same code as all the others.
 */

import { fileURLToPath } from 'node:url';
import { seconds } from '../labs/command.js';
import { mayShareProcess } from './sharing.js';
import { type Tally, TapProcess } from './tap-process.js';

const workerFile = fileURLToPath(new URL('worker.js', import.meta.url));
const files = [...new Set(process.argv.slice(2))];
const shared = files.filter(mayShareProcess);
const alone = files.filter((file) => !shared.includes(file));
const total = { pass: 0, fail: 0, skip: 0 };

function printVerdict(subject: string, hasPassed: boolean, startedMs: number): void {
  console.log(`${hasPassed ? 'ok' : 'not ok'} - ${subject} (${seconds(performance.now() - startedMs)})`);
}

function count({ passed, failed, skipped, details }: Tally): void {
  total.pass += passed;
  total.fail += failed;
  total.skip += skipped.length;
  for (const line of skipped) console.log(`skipped: ${line}`);
  if (failed > 0) console.log(details.replace(/^/gm, '    '));
}

async function runAlone(): Promise<void> {
  for (let file = alone.shift(); file !== undefined; file = alone.shift()) {
    const startedMs = performance.now();
    const tally = await new TapProcess([file], false).end();
    printVerdict(file, tally.failed === 0, startedMs);
    count(tally);
  }
}

/** @param name keeps the directories apart that tap makes for the tests of each worker */
async function runShared(name: string): Promise<void> {
  while (shared.length > 0) {
    const worker = new TapProcess([workerFile, name], true);
    let hasPassed = true;
    while (hasPassed) {
      const file = shared.shift();
      if (file === undefined) break;
      const startedMs = performance.now();
      hasPassed = await worker.run(file);
      printVerdict(file, hasPassed, startedMs);
    }
    const endingMs = performance.now();
    const tally = await worker.end();
    if (hasPassed && tally.failed > 0) printVerdict(`the end of worker ${name}`, false, endingMs);
    // It may have ended without a word.
    count(hasPassed ? tally : { ...tally, failed: Math.max(1, tally.failed) });
  }
}

// The files that run alone wait most of the time, so more processes run at once than there are processors.
await Promise.all([
  runShared('a').then(runAlone),
  runShared('b').then(runAlone),
  runAlone().then(() => runShared('c')),
  runAlone(),
]);
console.log(
  `# { total: ${total.pass + total.fail + total.skip}, pass: ${total.pass}, fail: ${total.fail}, skip: ${total.skip} }`,
);
process.exitCode = total.fail > 0 ? 1 : 0;
