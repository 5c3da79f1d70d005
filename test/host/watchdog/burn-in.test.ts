/** The load test and the crash test. */

import { readdirSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { refusalOfCrash } from '../../../src/cli/watchdog/refusals.js';
import { planOf } from '../../../src/cli/watchdog/validate.js';
import { crashKernel, startLoad } from '../../../src/host/watchdog/burn-in.js';
import { type KnownWatchdog, knownProblem, knownWatchdogs } from '../../../src/host/watchdog/choice.js';
import type { Validation } from '../../../src/host/watchdog/validation-record.js';
import { checkRun } from '../../../src/host/watchdog/validation-verdict.js';
import { verdictOf, World } from '../../fixtures/watchdog/validation-world.js';
import { fakeRoot, i6300esb } from '../../fixtures/watchdog/watchdog-trees.js';

async function knownWith(t: Test, validation: Validation | null): Promise<KnownWatchdog> {
  const tree = fakeRoot(t);
  tree.core(0, i6300esb, 'i6300esb');
  const [found] = (await knownWatchdogs('/nowhere', tree.root)).watchdogs;
  if (found === undefined) throw new Error('the tree has no watchdog');
  return { ...found, validation };
}

t.test('one report collects the results of all runs', async (t) => {
  const loaded = await verdictOf({ earlyMs: 900 }, { loadS: 60 });
  t.match(loaded, { verdict: 'resets', load: { seconds: 60, pets: 15 } });
  const crashed = await verdictOf({}, { earlier: loaded, crashes: true });
  const all = { verdict: 'resets', load: loaded.load, crash: { result: 'resets' } };
  t.match(crashed, { ...all, measuredMs: loaded.measuredMs });
  t.match(await verdictOf({}, { earlier: crashed }), all);
});

t.test('a watchdog that fires early under load is refused until it passes that test', async (t) => {
  const failed = await verdictOf({ earlyUnderLoadMs: 3_000 }, { loadS: 60 });
  t.equal(failed.verdict, 'reset-under-load');
  const known = await knownWith(t, failed);
  t.not(knownProblem(known), null);
  t.same(planOf(known, { timeoutS: 60, loadS: 1 }, 60_000), { timeoutS: 6, loadS: 60 });
});

t.test('a load test that is interrupted or killed says nothing about the watchdog', async (t) => {
  for (const nature of [{ signalMs: 20_000 }, { killMs: 20_000 }]) {
    const { steps, facts } = await new World(nature).validate({ loadS: 60 });
    t.equal(checkRun(steps, facts).outcome, 'untried');
  }
});

t.test('a crashed node that was reset by hand, or cannot be timed, proves nothing', async (t) => {
  const trial = { earlier: await verdictOf(), crashes: true };
  t.equal((await verdictOf({ kappa: Number.POSITIVE_INFINITY, offMs: 600_000 }, trial)).crash?.result, 'late');
  t.equal((await verdictOf({ boardClockErrorMs: null }, trial)).crash?.result, 'unknown');
  t.equal((await verdictOf({ kappa: Number.POSITIVE_INFINITY, offMs: 0 }, trial)).crash?.result, 'unknown');
});

t.test('the kernel is crashed only with validated hardware, and without kdump', async (t) => {
  const { root, write } = fakeRoot(t);
  const known = await knownWith(t, await verdictOf());
  t.equal(await refusalOfCrash(known, root), null);
  t.match(await refusalOfCrash({ ...known, kind: 'software' }, root), /is softdog/);
  t.match(await refusalOfCrash({ ...known, validation: null }, root), /without --crash first/);
  for (const boardClockErrorMs of [null, 900_000])
    t.match(await refusalOfCrash({ ...known, validation: await verdictOf({ boardClockErrorMs }) }, root), /RTC/);
  write('sys/kernel/kexec_crash_loaded', '1\n');
  t.match(await refusalOfCrash(known, root), /kdump/);
});

t.test('a kernel that survives keeps its settings', async (t) => {
  const { root, write } = fakeRoot(t);
  write('proc/sys/kernel/panic', '10\n');
  t.throws(() => crashKernel(root), { code: 'HF_WATCHDOG' });
  t.same(
    ['sys/kernel/panic', 'sysrq-trigger'].map((name) => readFileSync(join(root, 'proc', name), 'utf8')),
    ['10\n', 'c'],
  );
});

t.test('the load uses the CPUs, leaves no file, and reports its own failure', async (t) => {
  const directory = t.testdir({});
  const loadIn = async (path: string): Promise<void> => {
    const [before, stop] = [process.cpuUsage(), startLoad(path)];
    while (process.cpuUsage(before).user < 400_000 * availableParallelism()) await sleep(100);
    await stop();
  };
  await loadIn(directory);
  t.same(readdirSync(directory), []);
  await t.rejects(loadIn(join(directory, 'missing')), { code: 'HF_WATCHDOG' });
});
