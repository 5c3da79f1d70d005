import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { Turns } from '../../src/api/turns.js';

function work(ms: number): void {
  const endMs = performance.now() + ms;
  while (performance.now() < endMs);
}

t.test('each job has its own turn, root comes first, and other users are served round-robin', async (t) => {
  const turns = new Turns();
  const done: string[] = [];
  const job = (name: string) => () => void done.push(name);
  for (const name of ['a1', 'a2', 'a3']) turns.add(1_000, job(name));
  const gone = job('gone');
  turns.add(1_001, gone);
  turns.add(1_001, job('b1'));
  turns.remove(1_001, gone);
  turns.add(0, job('root'));
  let turn = 0;
  while (done.length < 5) {
    const before = done.length;
    await new Promise((resolve) => setImmediate(resolve));
    t.ok(done.length - before <= 1, `turn ${turn++}`);
  }
  t.same(done, ['root', 'a1', 'b1', 'a2', 'a3']);
});

t.test('jobs get at most half of the time, including their microtasks', async (t) => {
  const turns = new Turns();
  const startMs = performance.now();
  let left = 5;
  const job = async () => {
    await null;
    work(20);
    left -= 1;
  };
  for (let count = left; count > 0; count--) turns.add(1_000, () => void job());
  while (left > 0) await sleep(1);
  // Five jobs of 20 ms, and an equally long pause after each but the last. Timers may be 1 ms early.
  const ms = performance.now() - startMs;
  t.ok(ms >= 5 * 20 + 4 * 19, `${ms} ms`);
});
