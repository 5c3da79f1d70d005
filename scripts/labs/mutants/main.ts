/** `npm run mutants`: checks that the simulator finds the bugs of test/mutants. See ../fuzz/README.md. */

import { readFileSync, writeFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { limitInlining } from '../../../src/cli/simulate/jit.js';
import type { FuzzPlan } from '../../../src/sim/fuzz/plan.js';
import { formatPlan } from '../../../src/sim/fuzz/plan-file.js';
import { shrink } from '../../../src/sim/fuzz/shrink.js';
import { messageOf } from '../command.js';
import { campaignOptions, campaignUsage, readCampaign } from '../fuzz/campaign-options.js';
import { Findings } from '../fuzz/findings.js';
import { buildSimulator } from '../fuzz/instrument/build.js';
import { cpuMinutes, type Runner, withRunners } from '../fuzz/runner.js';
import { Search } from '../fuzz/search/search.js';
import { type Find, Hunt, lateMs } from './hunt.js';
import { type Mutant, misfitOf, mutants } from './mutants.js';
import { replay } from './replay.js';

const usage = `usage: npm run mutants -- [OPTION...] [NAME...]
Plants each bug whose name begins with a NAME, or all, and replays its schedule. Fails if a bug is not found,
or if its code is no longer in the source.
  --update      stores the seed or the new schedule that has found a bug
  --hunt        searches for the bugs instead, as a campaign of 'npm run fuzz' would, with these options:
${campaignUsage}`;

/** A shorter schedule is faster, and depends less on timing. */
const shrinkRuns = 16;

function readArguments() {
  try {
    const flags = { help: { type: 'boolean' }, hunt: { type: 'boolean' }, update: { type: 'boolean' } } as const;
    const { values, positionals } = parseArgs({ options: { ...campaignOptions, ...flags }, allowPositionals: true });
    const unknown = positionals.find((start) => !mutants.some(({ name }) => name.startsWith(start)));
    if (unknown !== undefined) throw new Error(`no planted bug is called '${unknown}': see test/mutants`);
    // A hunt for everything leaves out the regressions: many of them have taken thousands of seeds to show.
    const isChosen = ({ name, isRegression }: Mutant): boolean =>
      positionals.length === 0 ? !(values.hunt && isRegression) : positionals.some((start) => name.startsWith(start));
    return { ...values, ...readCampaign(values), named: mutants.filter(isChosen) };
  } catch (error) {
    console.error(`${usage}\nmutants: ${messageOf(error)}`);
    process.exit(2);
  }
}

const { named, ...options } = readArguments();
if (options.help) {
  console.log(usage);
  process.exit(0);
}
const chosen = named.filter((mutant) => {
  const misfit = misfitOf(mutant);
  if (misfit !== null) printVerdict(mutant, false, `${misfit}: update its row in test/mutants`);
  return misfit === null;
});
limitInlining();
const build = await buildSimulator(chosen, options.hunt === true);

function printVerdict({ name, flaw }: Mutant, isFound: boolean, text: string): void {
  console.log(isFound ? `ok     ${name}: ${text}` : `FAILED ${name}: ${text}\n       ${flaw}`);
}

async function replayAll(): Promise<number> {
  const queue = [...chosen.entries()];
  let found = 0;
  await withRunners(build, options.jobs, async (runner) => {
    for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
      const [bug, mutant] = next;
      const { plan, text } = await replay(runner, mutant, bug);
      printVerdict(mutant, plan !== null, text);
      if (plan === null) continue;
      found++;
      const stored = readFileSync(mutant.schedule, 'utf8');
      if (options.update) writeFileSync(mutant.schedule, stored.replace(/(?<="seed": ?)\d+/, String(plan.seed)));
    }
  });
  return found;
}

async function huntAll(): Promise<number> {
  const finds: Find[] = [];
  const findings = new Findings();
  const search = new Search(options.seed, options.plans);
  const hunt = new Hunt([...chosen.keys()], search, (find) => {
    const mutant = chosen[find.bug ?? -1];
    if (mutant === undefined) return findings.report(find.plan, find.violation);
    finds.push(find);
    // At once, because a hunt is long and may be interrupted.
    if (options.update && !mutant.isRegression) writeFileSync(mutant.schedule, formatPlan(find.plan));
    const after = `after ${cpuMinutes().toFixed(1)} CPU minutes and ${search.totals.runs} plans`;
    printVerdict(mutant, true, `${find.violation.rule}, ${after}`);
  });
  console.log(`seed ${options.seed}`);
  await withRunners(build, options.jobs, async (runner) => {
    await hunt.work(runner, options.minutes);
    for (let find = finds.shift(); options.update && find !== undefined; find = finds.shift())
      await storeShrunk(runner, find);
  });
  for (const [bug, mutant] of chosen.entries())
    if (hunt.open.has(bug)) printVerdict(mutant, false, `it has survived ${search.totals.runs} plans`);
  if (findings.rules.length > 0) process.exitCode = 1;
  return chosen.length - hunt.open.size;
}

async function storeShrunk(runner: Runner, { bug, plan, violation }: Find): Promise<void> {
  const mutant = chosen[bug ?? -1];
  if (bug === null || mutant === undefined || mutant.isRegression) return;
  const violationOf = async (each: FuzzPlan) => (await runner.run(each, [bug], violation.atMs + lateMs)).violation;
  const shrunk = await shrink(plan, violation, violationOf, shrinkRuns);
  if ((await runner.run(shrunk.plan)).violation === null) writeFileSync(mutant.schedule, formatPlan(shrunk.plan));
}

const found = await (options.hunt ? huntAll() : replayAll());
console.log(`${found} of ${named.length} planted bugs found, in ${cpuMinutes().toFixed(1)} CPU minutes`);
if (found < named.length) process.exitCode = 1;
