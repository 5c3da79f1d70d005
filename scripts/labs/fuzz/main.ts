/** `npm run fuzz`: a campaign that keeps the plans which reach something new, and mutates them. See README.md. */

import { counted } from '../../../src/core/text.js';
import type { FuzzPlan } from '../../../src/sim/fuzz/plan.js';
import { shrink } from '../../../src/sim/fuzz/shrink.js';
import { readOptions } from '../command.js';
import { campaignOptions, campaignUsage, readCampaign } from './campaign-options.js';
import { corpusDirectory, replacePlans, smallestCover } from './corpus.js';
import { coverageLine, required, unexecutedLines } from './coverage.js';
import { Findings } from './findings.js';
import { buildSimulator } from './instrument/build.js';
import { cpuMinutes, type Runner, withRunners } from './runner.js';
import type { Goal } from './search/population.js';
import { Search } from './search/search.js';
import type { Violation } from './worker.js';

const usage = `usage: npm run fuzz -- [OPTION...]
Replays the corpus, and then searches from it. Fails if a rule is broken, or if a mark or an excuse is never reached.
${campaignUsage}
  --lines       lists the lines of src/core that did not run
  --update      replaces the corpus by few plans that reach all that this campaign has reached`;

const progressMs = 30_000;
/** Shrinking is kept short, so that a frequent violation does not use up the campaign. */
const shrinkRuns = 40;
const shrunkPerRule = 3;

const options = readOptions(
  'fuzz',
  usage,
  { ...campaignOptions, lines: { type: 'boolean' }, update: { type: 'boolean' } },
  (values) => ({ ...values, ...readCampaign(values) }),
);

const build = await buildSimulator();
const search = new Search(options.seed, options.plans);
const { population, totals } = search;
const findings = new Findings();
let isInterrupted = false;
process.once('SIGINT', () => {
  isInterrupted = true;
});

async function report(runner: Runner, plan: FuzzPlan, violation: Violation): Promise<void> {
  const shrinks =
    options.minutes > 0 && findings.rules.filter((rule) => rule === violation.rule).length < shrunkPerRule;
  const violationOf = async (shorter: FuzzPlan) => (await runner.run(shorter)).violation;
  const found = shrinks ? await shrink(plan, violation, violationOf, shrinkRuns) : { plan, violation };
  findings.report(found.plan, found.violation);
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
console.log(`${progress()}; ${counted(findings.rules.length, 'violation')}`);
process.exitCode = findings.rules.length + missed.length === 0 ? 0 : 1;
