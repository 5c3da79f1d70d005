import t from 'tap';
import { Inquiries, replyMs } from '../../src/agent/inquiries.js';
import type { HostQuestion, Sighting } from '../../src/core/protocol/messages.js';
import { hostLimits } from '../../src/wire/codec.js';
import { reportingAgents } from '../fixtures/agent/reporting-agents.js';

const question = (path: string): HostQuestion => ({ kind: 'heartbeat-disk', path, clusterName: 'lab' });

function world(examine: (nodeId: number, question: HostQuestion) => Promise<readonly Sighting[]>, olderId = 0) {
  const { agents, peers, within } = reportingAgents(
    'inquiry',
    (id, ports) => new Inquiries({ ...ports, examine: (asked) => examine(id, asked) }),
    olderId,
  );
  /** Returns the first problem of each node, or `late` if the answers take longer. */
  const ask = async (seconds: number, ...paths: readonly string[]) => {
    const answers = await within(seconds, () => Promise.all(paths.map((path) => agents[0].ask(question(path)))));
    if (answers === 'late') return answers;
    return answers.map((replies) => replies.map(({ sightings }) => sightings && (sightings[0]?.problem ?? '')));
  };
  return { ask, peers, agents, within };
}

const echo = async (nodeId: number, asked: HostQuestion) => [
  { about: 'x', problem: `${nodeId}${'path' in asked ? asked.path : ''}` },
];

t.test('each question gets its own answers from all nodes, and then nothing more is sent', async (t) => {
  const { ask, peers } = world(echo);
  t.strictSame(await ask(12, '/a', '/b'), [
    ['1/a', '2/a', '3/a'],
    ['1/b', '2/b', '3/b'],
  ]);
  t.strictSame(
    [...peers.values()].flatMap(({ load }) => load?.inquiry ?? []),
    [],
  );
});

t.test('an older agent and a failed examination are unknown at once, and one that hangs after the limit', async (t) => {
  const fails = (nodeId: number, asked: HostQuestion) =>
    nodeId === 2 ? Promise.reject(new Error('no')) : echo(nodeId, asked);
  t.strictSame(await world(fails, 3).ask(5, '/a'), [['1/a', null, null]]);
  const hangs = (nodeId: number, asked: HostQuestion) =>
    nodeId === 2 ? new Promise<never>(() => undefined) : echo(nodeId, asked);
  t.equal(await world(hangs).ask(5, '/a'), 'late');
  t.strictSame(await world(hangs).ask(replyMs / 1_000 + 2, '/a'), [['1/a', null, '3/a']]);
});

t.test("a long answer is cut, so that it does not cost the node's heartbeats", async (t) => {
  const long = async () =>
    Array.from({ length: 2 * hostLimits.sightings }, () => ({ about: 'x', problem: 'p'.repeat(5_000) }));
  t.strictSame(await world(long).ask(5, '/a'), [Array(3).fill('p'.repeat(hostLimits.sightingCharacters))]);
});

t.test('the questions of a request that has ended keep no other waiting', async (t) => {
  const { agents, within } = world((nodeId, asked) =>
    'path' in asked && asked.path === '/slow' ? new Promise<never>(() => undefined) : echo(nodeId, asked),
  );
  const request = new AbortController();
  await within(2, () => Promise.all([1, 2, 3].map(() => agents[0].ask(question('/slow'), request.signal))));
  request.abort();
  t.not(await within(6, () => agents[0].ask(question('/a'))), 'late');
});
