/** The simulator's thread answers every request, saves before it confirms, and goes back quickly. */

import { createHash } from 'node:crypto';
import t from 'tap';
import { createHash as browserHash } from '../../src/page/shims/crypto.js';
import { type EarlierRun, runToUndo, withEarlierRun } from '../../src/page/simulator/earlier-runs.js';
import type { FromSimulator } from '../../src/page/simulator/messages.js';
import { Rewinder } from '../../src/page/simulator/rewinding.js';
import { SimulatorSession } from '../../src/page/simulator/session.js';
import { Simulation } from '../../src/page/simulator/simulation.js';
import { newRecording, type Recording } from '../../src/sim/recording.js';

async function paused() {
  const sent: FromSimulator[] = [];
  const session = new SimulatorSession((message) => sent.push(message));
  session.receive({ type: 'speed', speed: 0 });
  session.receive({ type: 'open', recording: JSON.stringify(newRecording(1)), why: 'resume' });
  await session.turn();
  sent.length = 0;
  return { session, sent };
}

const addition = { type: 'request', id: 1, method: 'POST', path: '/v1/resources', body: { sid: 'vm:200' } } as const;

t.test('a paused cluster commits a change, which is saved before it is confirmed', async (t) => {
  const { session, sent } = await paused();
  session.receive(addition);
  const endMs = performance.now() + 20_000;
  while (!sent.some(({ type }) => type === 'reply') && performance.now() < endMs) await session.turn();
  const [first, ...later] = sent.filter(({ type }) => type === 'save' || type === 'reply');
  t.match(first, { type: 'save', isChange: true, recording: /vm:200/ });
  t.match(later, [{ type: 'reply', id: 1, answer: { sid: 'vm:200' } }]);
});

t.test('going back ends a change that is in progress, and hands over the discarded run', async (t) => {
  const { session, sent } = await paused();
  session.receive({ type: 'act', fault: { kind: 'resource-dies', sid: 'vm:101' } });
  session.receive(addition);
  session.receive({ type: 'back', byMs: 10_000 });
  await session.turn();
  t.match(
    sent.filter(({ type }) => type === 'reply' || type === 'replaced'),
    [
      { id: 1, answer: { error: { code: 'HF_CONFLICT' } } },
      { why: 'back', discarded: /resource-dies/ },
    ],
  );
});

t.test('going back in a long run replays only its end, and gives the same run', async (t) => {
  const run = await Simulation.open(newRecording(1));
  const rewinder = new Rewinder();
  for (let minute = 0; minute < 100; minute++) {
    if (minute % 30 === 5) run.act({ kind: 'resource-dies', sid: 'vm:101' });
    await run.advance(60_000);
    await rewinder.follow(run, 120_000);
  }
  for (const [byMs, limitMs] of [
    [60_000, 1_200_000],
    [600_000, 4_200_000],
  ] as const) {
    let steps = 0;
    const back = await rewinder.rewind(run.before(byMs), () => steps++);
    t.ok(steps * 10_000 <= limitMs, `${steps} steps of 10 s`);
    t.strictSame(back.view().log, (await Simulation.open(run.before(byMs))).view().log);
  }
});

t.test('an earlier run with work of its own is never forgotten', (t) => {
  const worked: Recording = {
    ...newRecording(1),
    actions: [{ atMs: 40_000, fault: { kind: 'switch', works: false } }],
  };
  let runs: readonly EarlierRun[] = withEarlierRun([], { why: 'new', recording: worked });
  for (let seed = 2; seed < 30; seed++) runs = withEarlierRun(runs, { why: 'new', recording: newRecording(seed) });
  t.match(runs, { length: 10, 0: { recording: worked } });
  for (const endMs of [90_000, 80_000]) runs = withEarlierRun(runs, { why: 'back', recording: { ...worked, endMs } });
  t.equal(runToUndo(runs)?.recording.endMs, 90_000, 'several steps back are undone together');
  t.end();
});

t.test('a browser computes the same hashes, so that a run is the same there', (t) => {
  for (const length of [0, 1, 27, 28, 32, 1_000]) {
    const text = 'é'.repeat(length);
    t.equal(browserHash('sha256').update(text).digest('hex'), createHash('sha256').update(text).digest('hex'));
  }
  t.end();
});
