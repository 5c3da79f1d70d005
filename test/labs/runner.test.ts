import t from 'tap';
import { overlaps } from '../../scripts/labs/runner/double-runs.js';
import { inParallel, runScenario, verdictText } from '../../scripts/labs/runner/runner.js';

function cluster() {
  const calls: string[] = [];
  return { calls, down: () => void calls.push('down'), saveLogs: () => `logs-${calls.push('logs')}` };
}

t.test('a cluster is always removed, after the logs of a failure were saved', async (t) => {
  const [good, bad] = [cluster(), cluster()];
  t.strictSame(await runScenario(good, async () => undefined), { failures: [] });
  const verdict = await runScenario(bad, async (failures) => {
    failures.push('it was late');
    throw new Error('it never came');
  });
  t.strictSame(verdict, { failures: ['it was late', 'it never came'], logs: 'logs-1' });
  t.strictSame([good.calls, bad.calls], [['down'], ['logs', 'down']]);
  t.equal(verdictText('a', verdict), 'FAILED a\n       it was late\n       it never came\n       logs: logs-1');
});

t.test('only so many jobs run at once, and their results keep their order', async (t) => {
  const count = { now: 0, most: 0 };
  const results = await inParallel([9, 1, 5, 2], 2, async (turns) => {
    count.most = Math.max(count.most, ++count.now);
    for (let turn = 0; turn < turns; turn++) await null;
    count.now--;
    return turns;
  });
  t.strictSame([results, count.most], [[9, 1, 5, 2], 2]);
});

t.test('signs of life that were seen late prove no double run', async (t) => {
  const spans = [
    { node: 'b', fromMs: 8, toMs: 20 },
    { node: 'a', fromMs: 0, toMs: 10 },
  ];
  t.strictSame(overlaps(spans), ['ran on a until 10 and on b from 8']);
  t.strictSame(overlaps(spans, 3), []);
});
