import t from 'tap';
import { pollEvery } from '../../../src/host/os/polling.js';

t.test('polls with one interval run together, and end one by one', async (t) => {
  const timers = t.capture(globalThis, 'setInterval', setInterval);
  const cleared = t.capture(globalThis, 'clearInterval', clearInterval);
  const calls: string[] = [];
  const poll = (name: string, intervalMs = 60_000) => pollEvery(intervalMs, () => calls.push(name));
  const [endFirst, endSecond, endSlow] = [poll('first'), poll('second'), poll('slow', 90_000)];
  const started = timers();
  t.strictSame(
    started.map(({ args }) => args[1]),
    [60_000, 90_000],
  );
  const wake = (): string[] => {
    started[0]?.args[0]();
    return calls.splice(0);
  };
  t.strictSame(wake(), ['first', 'second']);
  endFirst();
  t.strictSame([wake(), cleared().length], [['second'], 0]);
  endSecond();
  t.equal(cleared().length, 1, 'the last one takes the timer with it');

  const endThird = poll('third');
  t.equal(timers().length, 1, 'the next one gets a new timer');
  endSecond();
  poll('fourth')();
  t.strictSame([timers().length, cleared().length], [0, 0], 'which a repeated end leaves alone');
  endThird();
  endSlow();
});
