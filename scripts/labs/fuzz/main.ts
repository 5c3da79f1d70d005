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
  (values) => {
    if (values.update && values.from !== undefined)
      throw new Error('--update would replace the corpus by the plans of --from: copy them to test/schedules/corpus');
    return { ...values, ...readCampaign(values) };
  },
);

const build = await buildSimulator();
const search = new Search(options.seed, options.plans);
const { population, totals } = search;
const findings = new Findings();
const failedPlans = new Set<FuzzPlan>();
let isInterrupted = false;
process.once('SIGINT', () => {
  isInterrupted = true;
});

async function report(runner: Runner, plan: FuzzPlan, violation: Violation): Promise<void> {
  failedPlans.add(plan);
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

// Only a whole campaign is expected to reach everything.
const missed = isInterrupted || options.from !== undefined ? [] : required.filter((goal) => !population.has(goal));
if (options.lines) console.log(unexecutedLines(build, population).join('\n'));
if (missed.length > 0) console.log(`FAILED to reach: ${missed.join(', ')}`);
// A plan that was not replayed, or that breaks a rule, would be lost.
const keepsAll = !search.hasGivenPlans && !options.plans.some((plan) => failedPlans.has(plan));
if (options.update && keepsAll) updateCorpus();
else if (options.update) console.log('the corpus is unchanged, because not all of its plans have passed');
const active = Math.round((100 * totals.activeMs) / Math.max(1, totals.simulatedMs));
console.log(
  `${(totals.simulatedMs / 3_600_000).toFixed(1)} cluster hours, ${active} % within 10 s of a fault or command`,
);
console.log(`${progress()}; ${counted(findings.rules.length, 'violation')}`);
if (isInterrupted) console.log('the campaign was interrupted');
process.exitCode = isInterrupted ? 130 : Math.min(1, findings.rules.length + missed.length);
