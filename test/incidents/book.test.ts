import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { root } from '../../scripts/labs/command.js';
import { IncidentFile } from '../../src/host/store/incident-file.js';
import { IncidentBook } from '../../src/incidents/book.js';
import { type IncidentRecord, merge, textOf } from '../../src/incidents/record.js';
import { startCpuTimer } from '../fixtures/cpu-time.js';

const dayMs = 86_400_000;
const nowMs = 400 * dayMs;

function newBook(lines: readonly string[] = []) {
  const stored = [...lines];
  const due: (() => void)[] = [];
  const store = {
    load: async () => stored,
    append: async (more: readonly string[]) => void stored.push(...more),
    replace: async (all: readonly string[]) => void stored.splice(0, stored.length, ...all),
  };
  const after = (_delayMs: number, run: () => void) => {
    due.push(run);
    return () => undefined;
  };
  const clock = { wallMs: () => nowMs, after };
  const book = new IncidentBook({ store, clock, log: { warn: () => undefined }, ownResets: () => [] }, lines);
  const save = async (): Promise<void> => {
    for (const run of due.splice(0)) run();
    await new Promise(setImmediate);
  };
  return { book, stored, save };
}

const lost = (id: number, more: Partial<IncidentRecord> = {}): IncidentRecord => ({
  ...{ id: `${id}`, kind: 'node', atMs: nowMs - 1_000 * (5_000 - id), endedMs: nowMs, events: 1, throughIndex: id },
  ...{ node: 'node1', proved: { atMs: nowMs, proof: 'takeover' }, ...more },
});

/** Lets the books gossip until all know the same, and returns the number of rounds. */
function exchange(books: readonly IncidentBook[]): number {
  for (let round = 1; ; round++) {
    const gossip = books.map((book) => book.news());
    for (const book of books) for (const each of gossip) book.hear(each);
    if (new Set(gossip.map(({ digest }) => digest)).size === 1) return round;
    if (round > 100) throw new Error('they do not agree');
  }
}

t.test('nodes that have missed something get it from the others, a batch at a time', async (t) => {
  const [a, b, c] = [newBook().book, newBook().book, newBook().book];
  for (let id = 1; id <= 400; id++) (id % 2 === 0 ? a : b).put(lost(id, { node: `node${id}` }));
  const size = a.news().records.join().length;
  t.equal(size, 0, 'nothing is sent while no node lacks anything');
  t.ok(exchange([a, b, c]) > 2);
  t.equal(c.all().length, 400);
  t.strictSame(c.news().records, [], 'and nothing is sent any more');
});

t.test('two versions of an incident merge into one, in either order', async (t) => {
  const services = { 'vm:1': { state: 'runs' as const, node: 'node2', atMs: nowMs } };
  const more = lost(7, { events: 3, throughIndex: 9, services });
  const seen = lost(7, { acknowledged: { user: 'alice', node: 'node1', atMs: 5 }, cause: 'power' });
  t.equal(textOf(merge(more, seen)), textOf(merge(seen, more)));
  t.match(merge(seen, more), { services, cause: 'power', acknowledged: { user: 'alice' } });
});

t.test('an incident that a node opened too late counts as part of the whole one', async (t) => {
  const { book } = newBook();
  book.put(lost(20));
  book.put(lost(10, { throughIndex: 30 }));
  book.put(lost(40));
  book.news();
  t.same(
    book.all().map(({ id }) => id),
    ['10', '40'],
  );
});

t.test('incidents are kept for a year, and scripted changes do not displace them', async (t) => {
  const { book } = newBook();
  book.put(lost(1, { atMs: nowMs - 366 * dayMs, endedMs: nowMs - 366 * dayMs }));
  book.put(lost(2, { atMs: nowMs - 364 * dayMs, node: 'node2' }));
  for (let id = 100; id < 5_100; id++) book.put(lost(id, { kind: 'change', node: null, text: 'x' }));
  book.news();
  t.equal(book.all().length, 3_001);
  t.equal(book.all()[0]?.id, '2');
});

t.test('the file has the newest version of each, and fields that this version does not know', async (t) => {
  const { book, stored, save } = newBook([textOf({ ...lost(1), weather: 'storm' }), 'half a li']);
  t.match(book.all(), [{ id: '1', weather: 'storm' }]);
  for (let i = 0; i < 1_200; i++) {
    book.put(lost(2, { events: i + 1 }));
    await save();
  }
  t.ok(stored.length < 1_100, `${stored.length} lines`);
  t.match(newBook(stored).book.all(), [
    { id: '1', weather: 'storm' },
    { id: '2', events: 1_200 },
  ]);
});

t.test('the failover of ten thousand resources costs little', async (t) => {
  const { book } = newBook();
  const state = { nodes: {}, services: {} } as never;
  const command = (index: number, rest: object) =>
    book.follow({
      entry: { index, epoch: 1, origin: null, wallMs: nowMs, command: rest as never },
      ...{ text: '', state, nameOf: (nodeId: number | null) => `node${nodeId}` },
    });
  command(1, { type: 'node-state', nodeId: 1, state: 'unknown' });
  const cpuMs = startCpuTimer();
  for (let i = 0; i < 10_000; i++) {
    const memo = { failedStarts: 0 };
    command(2 + 2 * i, { type: 'service-state', sid: `vm:${i}`, state: 'fence', nodeId: 1, memo, reason: '' });
    command(3 + 2 * i, { type: 'service-running', sid: `vm:${i}` });
  }
  const tookMs = cpuMs();
  // It takes 0.1 s on an idle host. The agent has a heartbeat to send every second.
  t.ok(tookMs < 3_000, `${Math.round(tookMs)} ms`);
  t.match(book.tell(0), [{ outcome: /^400 resources were running again.*; further resources were affected/ }]);
});

t.test('a node that is lost again while a resource is still down is a new incident', async (t) => {
  const { book } = newBook();
  let index = 0;
  const memo = { failedStarts: 1 };
  const state = { nodes: {}, services: { 'vm:1': { requested: 'started' } } } as never;
  const follow = (...commands: readonly object[]): void => {
    for (const command of commands) {
      const entry = { index: ++index, epoch: 1, origin: null, wallMs: nowMs + index, command: command as never };
      book.follow({ entry, text: '', state, nameOf: (nodeId) => `node${nodeId}` });
    }
  };
  const service = { type: 'service-state', sid: 'vm:1', nodeId: 1, memo, reason: 'no disk' };
  follow({ type: 'node-state', nodeId: 1, state: 'unknown' }, { ...service, state: 'fence' });
  follow({ type: 'node-fenced', nodeId: 1, bootId: 'a', proof: 'takeover' }, { ...service, state: 'error' });
  follow({ type: 'node-up', nodeId: 1, bootId: 'b' });
  book.acknowledge(null, { user: 'alice', node: 'node2' });
  follow({ type: 'node-state', nodeId: 1, state: 'unknown' });
  follow({ type: 'node-fenced', nodeId: 1, bootId: 'b', proof: 'takeover' });
  book.news();
  t.equal(book.tell(0).length, 2);
  t.match(book.unseen(9), [{ title: /^node1 was lost/ }]);
  follow({ type: 'node-released', nodeId: 2, bootId: 'c' }, { ...service, nodeId: 2, sid: 'vm:2', state: 'fence' });
  t.match(
    book.unseen(9),
    [{}, { node: 'node2', kind: 'failure' }],
    'a planned shutdown after which a resource is missing',
  );
});

t.test('a retry reopens the newest incident of its resource', async (t) => {
  const { book } = newBook();
  const left = (sid: string) => ({ services: { [sid]: { state: 'left', node: null, atMs: nowMs } as const } });
  // Gossip brings records in any order.
  for (const record of [lost(2, left('vm:1')), lost(3, left('vm:1')), lost(4, left('vm:2')), lost(1, left('vm:1'))])
    book.put(record);
  const command = { type: 'resource-set', sid: 'vm:1', changes: { requested: 'started' } } as never;
  book.follow({
    entry: { index: 9, epoch: 1, origin: null, wallMs: nowMs, command },
    ...{ text: '', state: { nodes: {}, services: {} } as never, nameOf: (nodeId) => `node${nodeId}` },
  });
  t.same(
    book.open().map(({ id }) => id),
    ['3'],
  );
});

t.test('a restarted agent ends the faults that it no longer knows', async (t) => {
  const { book } = newBook();
  const fault = { status: 'problem', node: 'node1', title: 'node1 cannot write to its disk' } as const;
  book.noteFault({ ...fault, id: 'node1-5' }, nowMs - 60_000);
  book.noteFault({ ...fault, id: 'node12-5' }, nowMs - 60_000);
  book.endFaultsOf('node1');
  t.same(
    book.open().map(({ id }) => id),
    ['node12-5'],
  );
});

t.test('what was dropped does not come back from the file', async (t) => {
  const old = lost(1, { atMs: 0, endedMs: 0 });
  const [restarted, other] = [newBook([textOf(old), textOf(lost(2))]).book, newBook([textOf(lost(2))]).book];
  t.equal(restarted.news().digest, other.news().digest);
});

t.test('a file of the first format loads completely', async (t) => {
  const file = join(root, 'test/incidents/incidents-1');
  const directory = t.testdir({ incidents: readFileSync(file, 'utf8') });
  const { book } = newBook(await new IncidentFile(directory).load());
  t.match(
    book.tell(0).map(({ kind, title, by, acknowledged }) => [kind, title, by?.user, acknowledged?.user]),
    [
      ...[1, 2, 3, 4].map((id) => ['change', `vm:${id} was added (ocf:heartbeat:Dummy)`, 'alice as root', undefined]),
      ['failure', 'node2 was reset', undefined, 'bob'],
      ['failure', /^vm:1 failed: .*its disk is missing/, undefined, 'bob'],
    ],
  );
});

t.test('all nodes keep the observation with the earliest recovery', async (t) => {
  const proved = { guests: 2, provedAfterMs: 61_000 };
  const observations = [proved, { ...proved, recoveredAfterMs: 131_000 }, { ...proved, recoveredAfterMs: 130_000 }];
  const books = observations.map((observation, at) => {
    const { book } = newBook();
    book.put(lost(7, { events: 3 - at }));
    book.observe('7', observation);
    book.observe('7', proved);
    book.observe('8', proved);
    return book;
  });
  exchange(books);
  for (const book of books) t.has(book.all(), [{ id: '7', events: 3, observed: observations[2] }]);
});

t.test('the loss of a node is listed while it lasts, and forgotten if it was brief', async (t) => {
  const listed = (more: Partial<IncidentRecord>) => {
    const { proved: _, ...unproved } = lost(1, more);
    return newBook([textOf(unproved)]).book.tell(0);
  };
  for (const agoMs of [1_000, 10_000, 20_000])
    t.match(listed({ atMs: nowMs - agoMs, endedMs: null }), [{ endedMs: null }]);
  t.same(listed({ atMs: nowMs - 3_000, endedMs: nowMs }), []);
});

t.test('a host that joins a cluster brings no incidents, not even after a restart', async (t) => {
  const { book, stored, save } = newBook([textOf(lost(1))]);
  book.clear();
  book.put(lost(2));
  await save();
  t.same(
    newBook(stored)
      .book.all()
      .map(({ id }) => id),
    ['2'],
  );
});
