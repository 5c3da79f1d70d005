import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import { KnownAnswers } from '../../src/api/routes.js';
import { FakeAgentControl } from '../fixtures/agent/fake-agent-control.js';

t.test('long answers let other work run, take turns, and survive the failure of one', async (t) => {
  const answers = new KnownAnswers(new FakeAgentControl());
  const order: string[] = [];
  function* steps(name: string) {
    order.push(`begin ${name}`);
    for (const endMs = performance.now() + 30; performance.now() < endMs; ) yield;
    order.push(`end ${name}`);
    if (name === 'a') throw new Error('a has failed');
    return { name };
  }
  const [a, b] = ['a', 'b'].map((name) => answers.get(name, () => steps(name)));
  const failure = t.rejects(Promise.resolve(a), { message: 'a has failed' });
  await setImmediate();
  order.push('other work');
  t.same(JSON.parse(String(await b)), { name: 'b' });
  await failure;
  t.same(order, ['begin a', 'other work', 'end a', 'begin b', 'end b']);
});
