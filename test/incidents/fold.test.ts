/** Repeats, limits, damage and gossip, on books that are fed with commands directly. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { root } from '../../scripts/labs/command.js';
import { IncidentFile } from '../../src/host/store/incident-file.js';
import { IncidentBook, type OwnReset } from '../../src/incidents/book.js';
import { type IncidentRecord, merge, textOf } from '../../src/incidents/record.js';

const startMs = Date.UTC(2026, 0, 2);
const alice = { user: 'alice', node: 'node1' };

function newBook(lines: readonly string[] = [], from = { index: 0, ms: startMs }) {
  const at = { ...from };
  const resets: OwnReset[] = [];
  const store = { load: async () => lines, append: async () => undefined, replace: async () => undefined };
  const clock = { wallMs: () => at.ms, after: () => () => undefined };
  const book = new IncidentBook({ store, clock, log: { warn: () => undefined }, ownResets: () => resets }, lines);
  const state = { nodes: {} as Record<number, object>, services: { 'vm:1': { nodeId: 1, requested: 'started' } } };
  const commit = (command: object, user?: string): void => {
    at.ms += 1_000;
    const origin = user === undefined ? null : { nodeId: 1, requestId: `a-1@${user}` };
    const entry = { index: ++at.index, epoch: 1, origin, wallMs: at.ms, command: command as never };
    book.follow({ entry, text: 'a change', state: state as never, nameOf: (nodeId) => `node${nodeId}` });
  };
  const fail = (afterMs: number, ...sids: readonly string[]): void => {
    at.ms += afterMs;
    const memo = { failedStarts: 1 };
    for (const sid of sids) commit({ type: 'service-state', sid, state: 'error', nodeId: 1, memo, reason: 'no space' });
    for (const sid of sids) commit({ type: 'service-running', sid });
  };
  const loseNode = (...more: readonly object[]): void => {
    commit({ type: 'node-state', nodeId: 2, state: 'unknown' });
    for (const command of more) commit(command);
    commit({ type: 'node-fenced', nodeId: 2, bootId: 'a', proof: 'takeover' });
    commit({ type: 'node-up', nodeId: 2, bootId: 'b' });
  };
  return { book, at, resets, state, commit, fail, loseNode, lines: () => book.all().map(textOf) };
}

t.test('a flapping resource is one incident, and displaces nothing else', async (t) => {
  const { book, fail, loseNode } = newBook();
  loseNode();
  fail(60_000, 'vm:2');
  for (let i = 0; i < 1_200; i++) fail(298_000, 'vm:1');
  book.news();
  t.equal(book.all().length, 1_000);
  const outcome = '1200 times in 100 h; the last time, vm:1 was running again on node1 after 1 s';
  t.match(book.tell(0), { length: 3, 0: { node: 'node2' }, 2: { id: '6', count: 1_200, outcome } });
  t.equal(book.acknowledge(['6'], alice), 1, 'the id outlives the first record');
  t.equal(book.unseen(9).length, 2);
  fail(298_000, 'vm:1');
  t.match(book.unseen(9)[2], { id: '6', count: 1_201 }, 'a repeat has to be acknowledged again');
  fail(2 * 3_600_000, 'vm:1');
  fail(60_000, 'vm:1', 'vm:2');
  t.match(book.tell(0).slice(3), [{ count: 1 }, { count: 1, resources: ['vm:1', 'vm:2'] }]);
});

t.test('the loss of a node outlasts the failures of many resources', async (t) => {
  const { book, fail, loseNode } = newBook();
  loseNode();
  for (let i = 0; i < 1_100; i++) fail(60_000, `vm:${i}`);
  book.news();
  t.match(book.all(), { length: 1_000, 0: { node: 'node2' } });
});

t.test('a script displaces only its own changes', async (t) => {
  const { book, commit } = newBook();
  commit({ type: 'rule-remove', id: 'apart' }, 'alice');
  for (let i = 0; i < 3_100; i++) commit({ type: 'resource-set', sid: 'vm:1', changes: {} }, 'cron');
  book.news();
  t.match(book.changes(), { length: 3_000, 0: { by: alice }, 2999: { id: '3101' } });
});

t.test('a power-off that was only requested is not reported as done', async (t) => {
  const { book, loseNode } = newBook();
  loseNode({ type: 'node-power', nodeId: 2, bootId: 'a', phase: 'off', testedLevel: null });
  const outcome = 'its fence devices did not confirm a power-off, so the failover waited for its watchdog';
  t.match(book.tell(0), [{ title: /^node2 was reset$/, outcome }]);
});

t.test('a node that registers late after a shutdown begins no second outage', async (t) => {
  const { book, commit, state } = newBook();
  const nodeIds = [1, 2];
  for (const nodeId of nodeIds) state.nodes[nodeId] = { nodeId, state: 'online', bootId: 'a' };
  const boot = (nodeId: number): void => {
    commit({ type: 'node-fenced', nodeId, bootId: 'a', proof: 'reboot' });
    commit({ type: 'node-up', nodeId, bootId: 'b' });
  };
  commit({ type: 'cluster-shutdown' });
  commit({ type: 'cluster-stopped' });
  commit({ type: 'node-released', nodeId: 2, bootId: 'a' });
  state.nodes[2] = { nodeId: 2, state: 'released', bootId: 'a', unprotected: true };
  boot(1);
  commit({ type: 'service-running', sid: 'vm:1' });
  boot(2);
  t.match(book.tell(0), { length: 1, 0: { id: 'shutdown-1' } });
});

t.test('a later reboot does not turn the isolation of a node into a note', async (t) => {
  const { book, at, resets, commit } = newBook();
  commit({ type: 'node-state', nodeId: 2, state: 'unknown' });
  commit({ type: 'node-released', nodeId: 2, bootId: 'a' });
  at.ms += 600_000;
  resets.push({ bootId: 'a', cause: null, aliveMs: at.ms });
  commit({ type: 'node-fenced', nodeId: 2, bootId: 'a', proof: 'reboot' });
  commit({ type: 'node-up', nodeId: 2, bootId: 'b' });
  book.news();
  t.match(book.tell(0), [{ kind: 'failure', title: 'node2 was isolated, and released its resources' }]);
});

t.test('an index that is too high hides nothing, and a restart repeats nothing', async (t) => {
  const first = newBook();
  first.fail(0, 'vm:1');
  first.loseNode();
  const restarted = newBook(first.lines());
  restarted.commit({ type: 'service-state', sid: 'vm:1', state: 'error', nodeId: 1, memo: {}, reason: 'no space' });
  t.strictSame(restarted.lines(), first.lines());
  const damaged = first.lines().map((line) => line.replace('"throughIndex":', '"throughIndex":9000'));
  const next = newBook(damaged, first.at);
  next.loseNode();
  next.book.news();
  t.match(next.book.tell(0), { length: 3, 2: { title: 'node2 was reset' } });
});

t.test('a node that has missed the latest change gets it within three rounds', async (t) => {
  const year = newBook();
  for (let i = 0; i < 2_900; i++) year.commit({ type: 'rule-remove', id: 'apart' }, 'cron');
  const [here, away] = [newBook(year.lines(), year.at), newBook(year.lines().slice(1), year.at)];
  for (let change = 1; change <= 4; change++) {
    here.commit({ type: 'rule-remove', id: 'apart' }, 'bob');
    for (let round = 0; round < 3; round++) {
      here.book.hear(away.book.news());
      away.book.hear(here.book.news());
    }
    t.equal(away.book.all().at(-1)?.id, `${here.at.index}`);
  }
});

t.test('a released agent takes over the facts that it does not merge', async (t) => {
  const { book, loseNode } = newBook();
  loseNode();
  const [released] = book.all() as [IncidentRecord];
  const merged = merge(released, { ...released, heardMs: startMs });
  t.equal(merged.heardMs, startMs);
  t.ok(merged.events > released.events, 'it keeps the version with more events');
  t.equal(textOf(merge(released, merged)), textOf(merged), 'and the exchange ends');
});

t.test('the incidents of 69f8d10b open whole, and are passed on unchanged', async (t) => {
  const text = readFileSync(join(root, 'test/incidents/incidents-69f8d10b'), 'utf8');
  const { book, lines } = newBook(await new IncidentFile(t.testdir({ incidents: text })).load());
  book.news();
  const newest = new Map(
    text
      .trim()
      .split('\n')
      .slice(1)
      .map((line) => [JSON.parse(line).id, line]),
  );
  t.strictSame(lines().sort(), [...newest.values()].sort());
  t.equal(book.tell(0).length, newest.size);
  t.match(book.unseen(9), [{ title: /^vm:\d failed/ }, { title: 'node1 cannot write to its disk' }]);
});
