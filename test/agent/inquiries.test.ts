import { setImmediate as turn } from 'node:timers/promises';
import t from 'tap';
import { Inquiries, replyMs } from '../../src/agent/inquiries.js';
import type { Peer } from '../../src/core/log/membership.js';
import type { HostQuestion, NodeReport, Sighting } from '../../src/core/protocol/messages.js';
import { protocolVersion } from '../../src/core/versions.js';
import { Decoder, encode, hostLimits } from '../../src/wire/codec.js';
import { heartbeat } from '../fixtures/core/heartbeat.js';

const node = { cpus: 1, memoryBytes: 1, usedCpus: 0, usedMemoryBytes: 0 };
const bare: NodeReport = { sinceIndex: 0, node, otherGuests: 0, services: [], obstacles: [] };
const question = (path: string): HostQuestion => ({ kind: 'heartbeat-disk', path, clusterName: 'lab' });

/** Three agents in virtual time, whose reports pass through the wire format. */
function world(examine: (nodeId: number, question: HostQuestion) => Promise<readonly Sighting[]>, olderId = 0) {
  let nowMs = 0;
  const timers = new Set<{ readonly atMs: number; readonly run: () => void }>();
  const after = (delayMs: number, run: () => void) => {
    const timer = { atMs: nowMs + delayMs, run };
    timers.add(timer);
    return () => void timers.delete(timer);
  };
  const clock = { bootMs: () => nowMs, wallMs: () => nowMs, after };
  const electorate = { nodes: [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}`, votes: 1 })) };
  const peers = new Map<number, Peer>();
  const agentOf = (id: number) =>
    new Inquiries({ clock, incarnation: `run${id}`, examine: (asked) => examine(id, asked) });
  const agents = [agentOf(1), agentOf(2), agentOf(3)] as const;
  const run = async (seconds: number) => {
    for (let i = 0; i < seconds; i++) {
      nowMs += 1_000;
      for (const timer of timers) if (timer.atMs <= nowMs && timers.delete(timer)) timer.run();
      for (const [at, agent] of agents.entries()) {
        const nodeId = at + 1;
        const inquiry = nodeId === olderId ? undefined : agent.advance({ electorate, peers, selfId: nodeId });
        const sent = {
          ...heartbeat(nodeId, { lookedThrough: 0 }),
          protocol: nodeId === olderId ? 3 : protocolVersion,
          load: { ...bare, ...(inquiry && { inquiry }) },
        };
        const decoded = new Decoder().decode('', encode(sent, 1, 1e6)[0] ?? new Uint8Array());
        if (decoded.type !== 'message' || decoded.message.type !== 'heartbeat')
          throw new Error(JSON.stringify(decoded));
        const { message } = decoded;
        peers.set(nodeId, {
          nodeId,
          incarnation: '',
          heartbeat: message,
          load: message.load,
          loadMs: nowMs,
          heardMs: nowMs,
        });
      }
      await turn();
    }
  };
  /** Returns the first problem of each node, or `late` if the answers take longer. */
  const ask = async (seconds: number, ...paths: readonly string[]) => {
    await run(1);
    const asked = Promise.all(paths.map((path) => agents[0].ask(question(path))));
    await run(seconds);
    const answers = await Promise.race([asked, turn(null)]);
    return (
      answers?.map((replies) => replies.map(({ sightings }) => sightings && (sightings[0]?.problem ?? ''))) ?? 'late'
    );
  };
  return { ask, peers };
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
