/** `npm run mutants:mechanical`: samples mechanical mutants of the core, and counts those that the checks kill. */

import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { endOnSignals, readOptions, root, seconds, wholeNumber } from '../command.js';
import { checksOf } from './checks.js';
import { copyWithMutants } from './copy.js';
import { Hunt } from './hunt.js';
import { type Mutant, mutantsOf, sample } from './mutants.js';
import type { Result } from './trial.js';
import { Workers } from './workers.js';

const program = 'mutants:mechanical';
const folders = ['fencing', 'log', 'lrm', 'state', 'manager'].map((folder) => `src/core/${folder}`);
const leastKilledShare = 0.9;
const usage = `usage: npm run ${program} [-- OPTION...]

Plants a sample of mechanical mutants in the core, and runs the tests and the corpus on them.
Exits with 1 if they kill less than ${leastKilledShare * 100} %, or if a test fails without a mutant.

  --seed N            chooses the sample (20270101)
  --count N           its size (100)
  --only NAME,...     these mutants instead of a sample
  --checks PATH,...   only the tests and plans whose path below test/ begins so, such as core/log or schedules
  --list              prints the mutants, and runs nothing`;

const options = readOptions(
  program,
  usage,
  {
    seed: { type: 'string', default: '20270101' },
    count: { type: 'string', default: '100' },
    only: { type: 'string' },
    checks: { type: 'string' },
    list: { type: 'boolean', default: false },
  },
  (values) => {
    const prefixes = values.checks?.split(',') ?? [];
    const unknown = prefixes.find((prefix) => checksOf([prefix]).length === 0);
    if (unknown !== undefined) throw new Error(`no check begins with test/${unknown}: see --help`);
    return {
      seed: wholeNumber('--seed', values.seed, 0, 999_999_999),
      count: wholeNumber('--count', values.count, 1, 100_000),
      only: values.only?.split(','),
      checks: checksOf(prefixes),
      isList: values.list,
    };
  },
);

async function allMutants(): Promise<Mutant[]> {
  const mutants: Mutant[] = [];
  for (const folder of folders) {
    const names = readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' }).sort();
    for (const file of names.filter((name) => name.endsWith('.ts')).map((name) => join(folder, name))) {
      mutants.push(...(await mutantsOf(file, readFileSync(join(root, file), 'utf8'))));
    }
  }
  return mutants;
}

function describe({ name, file, location, original, replacement }: Mutant): string {
  const short = (code: string): string => code.replace(/\s+/g, ' ').replace(/(?<=^.{100}).+/, '…');
  return `${name}  ${file}:${location.start.line + 1}\n  - ${short(original)}\n  + ${short(replacement)}`;
}

function failureOf(check: string, { test, failure }: Result): string {
  return `${check.replace(/^(dist\/)?test\//, '')} ${failure}${test === null ? '' : `: ${test.title}`}`;
}

const all = await allMutants();
const { only, seed, count, checks } = options;
const mutants = only === undefined ? sample(all, seed, count) : all.filter(({ name }) => only.includes(name));
const gone = only?.filter((name) => !mutants.some((mutant) => mutant.name === name)) ?? [];
if (gone.length > 0) {
  console.error(`${program}: no mutant is called ${gone.join(' or ')}: a name changes with its code, see --list`);
  process.exit(2);
}
console.log(`# ${mutants.length} of ${all.length} mutants, ${checks.length} checks`);
if (options.isList) {
  console.log(mutants.map(describe).join('\n'));
} else {
  await run();
}

async function run(): Promise<void> {
  const copy = mkdtempSync(join(tmpdir(), 'holdfast-mechanical-'));
  const workers = new Workers(copy);
  const cleanUp = (): void => {
    workers.discard();
    rmSync(copy, { recursive: true, force: true });
  };
  endOnSignals(cleanUp);
  const counts = { byCorpus: 0, broken: 0 };
  const names = mutants.map(({ name }) => name);
  const hunt = new Hunt(names, workers, {
    killed: (name, check, result) => {
      if (check.endsWith('.json')) counts.byCorpus++;
      console.log(`killed    ${name}  ${failureOf(check, result)}`);
    },
    broken: (check, result) => {
      counts.broken++;
      console.log(`BROKEN    without a mutant, ${failureOf(check, result)}`);
    },
  });
  try {
    await copyWithMutants(copy, mutants);
    await workers.findStatics();
    for (const check of checks) {
      if (hunt.alive.size === 0) break;
      await hunt.check(check);
      console.error(`# ${hunt.alive.size} alive after ${check}, ${seconds(workers.cpuMs, 0)} of CPU time`);
    }
  } finally {
    cleanUp();
  }
  for (const mutant of mutants.filter(({ name }) => hunt.alive.has(name))) {
    console.log(`${hunt.executed.has(mutant.name) ? 'SURVIVES ' : 'NEVER RUN'} ${describe(mutant)}`);
  }
  const killed = mutants.length - hunt.alive.size;
  const by = `${killed - counts.byCorpus} by the tests, and ${counts.byCorpus} more by the corpus`;
  console.log(`${killed} of ${mutants.length} mutants killed in ${seconds(workers.cpuMs, 0)} of CPU time: ${by}`);
  process.exitCode = killed >= leastKilledShare * mutants.length && counts.broken === 0 ? 0 : 1;
}
