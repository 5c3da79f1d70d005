/** The events that an agent keeps for clients that connect later. */

import t from 'tap';
import { EventHistory } from '../../src/agent/history.js';
import type { AgentEvent } from '../../src/status/report.js';

const event = (text: string, detail: AgentEvent['detail'] = {}, type: AgentEvent['type'] = 'service') =>
  ({ type, bootMs: 1, wallMs: 2, level: 'info', text, detail }) as const;
const texts = (events: readonly { readonly text: string }[]): string[] => events.map(({ text }) => text);

t.test('a client gets the events that it has missed', async (t) => {
  const history = new EventHistory();
  t.same(history.after(0), []);
  for (const text of ['a', 'b', 'c']) history.add(event(text));
  t.same(texts(history.after(0)), ['a', 'b', 'c']);
  t.same(texts(history.after(2)), ['c']);
  t.same(history.after(3), []);
  t.same(history.after(9), []);
  t.match(history.after(2)[0], { number: 3 });
});

t.test('only the latest events are kept, and their numbers keep counting', async (t) => {
  const history = new EventHistory();
  for (let i = 1; i <= 10_000; i++) history.add(event(`${i}`));
  const events = history.after(0);
  t.equal(events.length, 1_024);
  t.match(events.at(-1), { number: 10_000, text: '10000' });
  t.same(texts(history.after(9_998)), ['9999', '10000']);
});

t.test('decisions are the commands of the log that were not refused', async (t) => {
  const history = new EventHistory();
  history.add(event('added', { command: 'resource-add', index: 4, sid: 'vm:1', nodeId: 2 }));
  history.add(event('refused', { command: 'resource-add', index: 5 }, 'cluster'));
  history.add(event('runs', { command: 'service-running', index: 6, sid: 'vm:1' }));
  history.add(event('a new view', { epoch: 3 }, 'view'));
  history.add(event('lost', { command: 'node-state', index: 7, nodeId: 2 }, 'node'));
  const decisions = history.decisions(10, (nodeId) => `node${nodeId}`);
  t.same(decisions, [
    { index: 7, wallMs: 2, text: 'lost', sid: null, node: 'node2', by: null },
    { index: 4, wallMs: 2, text: 'added', sid: 'vm:1', node: 'node2', by: null },
  ]);
  t.same(texts(history.decisions(1, String)), ['lost']);
  for (let i = 0; i < 10_000; i++) history.add(event('a link is bad', {}, 'cluster'));
  t.same(texts(history.decisions(1, String)), ['lost'], 'other events do not displace them');
});
