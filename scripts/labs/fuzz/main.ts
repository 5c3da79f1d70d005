/** `npm run fuzz`: a campaign that keeps the plans which reach something new, and mutates them. See README.md. */

import { mkdtempSync, statSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import { counted } from '../../../src/core/text.js';
import type { FuzzPlan } from '../../../src/sim/fuzz/plan.js';
import { shrink } from '../../../src/sim/fuzz/shrink.js';
import { scheduleLine } from '../../../src/sim/schedule.js';
import { readOptions, wholeNumber } from '../command.js';
import { buildSimulator } from './build/build.js';
import { corpusDirectory, planFilesIn, readPlan, replacePlans, smallestCover, writePlan } from './corpus.js';
import { coverageLine, required, unexecutedLines } from './coverage.js';
import { cpuMinutes, type Runner, withRunners } from './runner.js';
import type { Goal } from './search/population.js';
import { Search } from './search/search.js';
import type { Reached } from './worker.js';

const usage = `usage: npm run fuzz -- [OPTION...]
Replays the corpus, and then searches from it. Fails if a rule is broken, or if a mark or an excuse is never reached.
  --minutes N   the CPU time, 20 by default; 0 only replays
  --from PATH   begins with this plan or directory of plans, instead of the corpus; may be repeated
  --seed N      the seed of the search; by default a new one
  --jobs N      the number of threads; by default one for each processor
  --lines       lists the lines of src/core that did not run
  --update      replaces the corpus by few plans that reach all that this campaign has reached`;

const progressMs = 30_000;
/** Shrinking takes up to a few hundred runs, so it is done only for the first violations of each rule. */
const shrunkPerRule = 2;

const options = readOptions(
  'fuzz',
  usage,
  {
    minutes: { type: 'string', default: '20' },
    from: { type: 'string', multiple: true, default: [corpusDirectory] },
    seed: { type: 'string', default: String(Date.now() % 1_000_000_000) },
    jobs: { type: 'string', default: String(availableParallelism()) },
    lines: { type: 'boolean' },
    update: { type: 'boolean' },
  },
  ({ minutes, from, seed, jobs, ...flags }) => ({
    ...flags,
    minutes: wholeNumber('--minutes', minutes, 0, 100_000),
    seed: wholeNumber('--seed', seed, 0, 999_999_999),
    jobs: wholeNumber('--jobs', jobs, 1, 64),
    plans: from.flatMap((path) => (statSync(path).isDirectory() ? planFilesIn(path) : path)).map(readPlan),
  }),
);

const build = await buildSimulator();
const search = new Search(options.seed, options.plans);
const { population, totals } = search;
const brokenRules: string[] = [];
let findings: string | undefined;
let isInterrupted = false;
process.once('SIGINT', () => {
  isInterrupted = true;
});

async function report(runner: Runner, found: FuzzPlan, first: NonNullable<Reached['violation']>): Promise<void> {
  const shrinks = options.minutes > 0 && brokenRules.filter((rule) => rule === first.rule).length < shrunkPerRule;
  brokenRules.push(first.rule);
  const { plan, violation } = shrinks
    ? await shrink(found, first, async (shorter) => (await runner.run(shorter)).violation)
    : { plan: found, violation: first };
  findings ??= mkdtempSync(join(tmpdir(), 'holdfast-findings-'));
  console.log(`FAILED at ${(violation.atMs / 1_000).toFixed(3)} s: ${violation.rule}: ${violation.text}`);
  console.log(`  replay: holdfast simulate ${writePlan(findings, plan, `${violation.rule}-`)}`);
  if (shrinks) for (const fault of plan.faults) console.log(`  ${scheduleLine(fault).slice(0, 200)}`);
}

function progress(): string {
  return `${cpuMinutes().toFixed(1)} CPU minutes, ${counted(totals.runs, 'run')}: ${coverageLine(build, population)}`;
}

/** Each line once, and each mark and excuse twice, because a change of timing can make a plan miss one. */
function updateCorpus(): void {
  const wanted = new Map<Goal, number>(required.map((goal) => [goal, 2]));
  for (const { counterOfLine } of build.files) for (const counter of counterOfLine.values()) wanted.set(counter, 1);
  const plans = smallestCover(population.members, wanted).map(({ plan }) => plan);
  replacePlans(corpusDirectory, plans);
  console.log(`the corpus now has ${counted(plans.length, 'plan')}`);
}

console.log(`seed ${options.seed}, beginning with ${counted(options.plans.length, 'plan')}`);
const timer = setInterval(() => console.error(progress()), progressMs);
await withRunners(build, options.jobs, async (runner) => {
  while (!isInterrupted && (search.hasGivenPlans || cpuMinutes() < options.minutes)) {
    const plan = search.next();
    const reached = await runner.run(plan);
    search.note(plan, reached);
    if (reached.violation !== null) await report(runner, plan, reached.violation);
  }
});
clearInterval(timer);

const missed = required.filter((goal) => !population.has(goal));
if (options.lines) console.log(unexecutedLines(build, population).join('\n'));
if (missed.length > 0) console.log(`FAILED to reach: ${missed.join(', ')}`);
// The plans that were not replayed would be lost.
if (options.update && !search.hasGivenPlans) updateCorpus();
const active = Math.round((100 * totals.activeMs) / totals.simulatedMs);
console.log(
  `${(totals.simulatedMs / 3_600_000).toFixed(1)} cluster hours, ${active} % within 10 s of a fault or command`,
);
console.log(`${progress()}; ${counted(brokenRules.length, 'violation')}`);
process.exitCode = brokenRules.length + missed.length === 0 ? 0 : 1;
