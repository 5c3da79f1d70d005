/** The verdicts of the watchdog lab: a late reset, a late pet and a double run must never pass. */

import t from 'tap';
import { checkFiring, checkReset, untilMeasured } from '../../scripts/labs/qemu/checker.js';
import { doubleRuns } from '../../scripts/labs/qemu/cluster-part.js';
import { cases, drivers, predict, timesFor } from '../../scripts/labs/qemu/drivers.js';

const softdog = drivers.find(({ name }) => name === 'softdog');
if (softdog === undefined) throw new Error('there is no softdog');
/** A timeout of 6 s, and a lease of 16 s. */
const times = timesFor(36_000, softdog);
const actMs = 100_000;

function failuresOf(name: string, lastPetMs: number, firedMs: number, errorMs = 0): readonly string[] {
  const kase = cases.find((each) => each.name === name);
  const predicted = kase === undefined ? null : predict(softdog as (typeof drivers)[number], kase, times);
  if (predicted === null) throw new Error(`${name} predicts no reset`);
  const pets = [{ atMs: actMs + lastPetMs, errorMs }];
  const seen = { firedMs: actMs + firedMs, announced: false, pets, closes: predicted.closes ? pets : [] };
  return checkReset({ ...seen, actFromMs: actMs, actToMs: actMs }, predicted, times.effectiveMs).failures;
}

t.test('a reset has to come when the hardware says, counted from the last pet', async (t) => {
  t.same(failuresOf('agent-stopped', -1_000, 5_000), []);
  t.match(failuresOf('agent-stopped', -1_000, 5_600), [
    /^reset 6\.600 s after the pet/,
    /the agent counts on 6\.000 s/,
  ]);
  t.match(failuresOf('agent-stopped', -1_000, 4_400), [/^reset 5\.400 s after the pet/]);
});

t.test('no pet may come after the end of the lease', async (t) => {
  t.same(failuresOf('javascript-blocked', 15_900, 21_900), []);
  t.match(failuresOf('javascript-blocked', 16_100, 22_100), [/^the last pet came 16\.100 s after the act/]);
  t.match(failuresOf('javascript-blocked', 15_950, 21_950, 60), [/^the last pet came/], 'it may have come too late');
});

t.test('an inexact time measures nothing, but what is certainly wrong still fails', async (t) => {
  t.match(failuresOf('agent-stopped', -1_000, 5_700, 200), [/^not measured/]);
  t.match(failuresOf('agent-stopped', -1_000, 5_701, 200), [/^not measured/, /^reset 6\.701 s/, /the agent counts on/]);
});

t.test('QEMU has to report a watchdog that has fired, and no other', async (t) => {
  const seen = { firedMs: 106_000, pets: [{ atMs: 100_000, errorMs: 1 }] };
  const judge = (announced: boolean, expected: boolean) =>
    checkFiring({ ...seen, announced }, { ...softdog, announced: expected }, 6).failures;
  t.same(judge(true, true), []);
  t.match(judge(false, true), [/does not report/]);
  t.match(judge(true, false), [/reports that the watchdog has fired/]);
});

t.test('only a measurement that failed is repeated', async (t) => {
  const attempts = async (...results: { readonly again?: boolean; readonly failures: readonly string[] }[]) =>
    (await untilMeasured(async () => results.shift() ?? { failures: ['once too often'] })).attempts;
  const unmeasured = { again: true, failures: ['not measured'] };
  t.equal(await attempts(unmeasured, unmeasured, { failures: [] }), 3);
  t.equal(await attempts({ failures: ['wrong'] }), 1);
  t.equal(await attempts({ again: true, failures: ['not measured', 'wrong'] }), 1);
});

t.test('a resource that is heard from two nodes in turn runs twice', async (t) => {
  const heard = (fromMs: number, firstCount = 1) =>
    Array.from({ length: 10 }, (_, i) => ({ atMs: fromMs + i * 100, count: firstCount + i }));
  t.same(doubleRuns({ a: heard(0), b: heard(2_000) }), []);
  t.equal(doubleRuns({ a: heard(0), b: heard(900) }).length, 1);
  t.same(doubleRuns({ a: [...heard(0), ...heard(4_000)], b: heard(2_000) }), [], 'it was started again');
  t.equal(doubleRuns({ a: [...heard(0), ...heard(4_000, 11)], b: heard(2_000) }).length, 1, 'it was only silent');
});
