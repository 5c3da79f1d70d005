/** The mechanical mutants: their sample, their switch, and what counts as a kill. */

import t from 'tap';
import { Hunt, type Runner } from '../../scripts/labs/mechanical/hunt.js';
import { type Mutant, mutantsOf, plant, sample } from '../../scripts/labs/mechanical/mutants.js';
import type { Result, Trial } from '../../scripts/labs/mechanical/trial.js';

const file = 'src/core/example.ts';
const source = `export function judge(ageMs: number, limitMs: number): string {
  if (ageMs < limitMs) return 'young';
  return ageMs < limitMs + 10 ? 'old' : 'ancient';
}
`;
const namesOf = (mutants: readonly Mutant[]): string[] => mutants.map(({ name }) => name);

t.test('a sample depends on the seed, and not on other code', async (t) => {
  const mutants = await mutantsOf(file, source);
  const names = namesOf(mutants);
  const moved = await mutantsOf(file, `export const other = 1 + 2;\n\n${source}`);
  const chosen = namesOf(sample(mutants, 1, 4));
  t.equal(chosen.length, 4);
  t.strictSame(namesOf(sample(moved.slice(1), 1, 4)), chosen);
  t.notSame(namesOf(sample(mutants, 2, 4)), chosen);
  t.notOk(mutants.some(({ original }) => original === "'young'"));
  const twice = await mutantsOf(file, source + source.replace('judge', 'again'));
  t.equal(new Set(namesOf(twice)).size, 2 * names.length, 'equal changes in one file have different names');
});

t.test('planted mutants take effect only while they are active, alone or together', async (t) => {
  const wanted = ['ageMs <= limitMs', 'limitMs - 10', '{}'];
  const all = await mutantsOf(file, source);
  const mutants = all.filter(({ replacement }) => wanted.includes(replacement));
  const { judge } = await import(`data:text/javascript,${encodeURIComponent(await plant(file, source, mutants))}`);
  t.teardown(() => Reflect.deleteProperty(globalThis, 'isMutantActive'));
  const verdicts = (...replacements: string[]): unknown[] => {
    const active = namesOf(all.filter(({ replacement }) => replacements.includes(replacement)));
    Object.assign(globalThis, { isMutantActive: (name: string) => active.includes(name) });
    return [judge(100, 100), judge(105, 100)];
  };
  t.strictSame(verdicts(), ['old', 'old']);
  t.strictSame(verdicts('ageMs <= limitMs'), ['young', 'old']);
  t.strictSame(verdicts('ageMs <= limitMs', 'limitMs - 10'), ['young', 'ancient']);
  t.strictSame(verdicts('{}'), [undefined, undefined]);
  t.strictSame(verdicts('true'), ['old', 'old'], 'a mutant outside the sample is not planted');
});

type Fails = (active: readonly string[], isCold: boolean) => boolean;

/** Hunts the mutants a to f in one file. f is static. */
async function hunt(tests: readonly Fails[], failsToLoad: Fails = () => false) {
  const outcome = { killed: [] as string[], broken: 0, trials: 0 };
  const run = async ({ first, last, active }: Trial, isCold: boolean): Promise<Result> => {
    outcome.trials++;
    const passed = { failure: null, test: null, executed: [...'abcde'], cpuMs: 1 };
    if (failsToLoad(active, isCold)) return { ...passed, failure: 'throws' };
    const index = tests.findIndex((fails, index) => index >= first && index <= last && fails(active, isCold));
    return index < 0 ? passed : { ...passed, failure: 'fails', test: { index, title: '' } };
  };
  const runner: Runner = {
    statics: new Set('f'),
    run: (trial) => run(trial, false),
    runCold: (trial) => run(trial, true),
    discard: () => undefined,
  };
  await new Hunt([...'abcdef'], runner, {
    killed: (name) => outcome.killed.push(name),
    broken: () => outcome.broken++,
  }).check('example.test.js');
  return outcome;
}

function kills(names: string): Fails {
  return (active) => active.some((name) => names.includes(name));
}

t.test('each mutant that fails a test is killed once, and survivors cost one run together', async (t) => {
  t.strictSame((await hunt([kills('ad'), kills(''), kills('df')])).killed, ['a', 'd', 'f']);
  t.strictSame((await hunt([kills('b')], kills('f'))).killed, ['f', 'b'], 'also after one that breaks the loading');
  t.strictSame(await hunt([kills(''), kills('')]), { killed: [], broken: 0, trials: 1 });
});

t.test('a failure that one mutant alone has not caused kills none', async (t) => {
  t.has(await hunt([() => true, kills('c')]), { broken: 1, killed: ['c'] }, 'the test always fails');
  t.strictSame((await hunt([(active) => active.includes('a') && active.includes('b')])).killed, [], 'it takes two');
  t.strictSame((await hunt([(active, isCold) => active.length > 0 && !isCold])).killed, [], 'a damaged process');
});
