import { createSocket, type Socket } from 'node:dgram';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import t, { type Test } from 'tap';
import type { Pulse } from '../../../src/core/links/links.js';
import { PulseSocket } from '../../../src/host/corosync/pulse-socket.js';
import type { ClusterConfiguration, ClusterNetwork } from '../../../src/ports/cluster.js';
import { decodePulse, encodePulse, pulseKey } from '../../../src/wire/pulse.js';
import { patienceMs } from '../../fixtures/patience.js';

const address = (nodeId: number): string => `127.0.0.${nodeId}`;
const report = { nodeId: 2, ageMs: 0, inRing: true, hasLease: true, services: 0, missing: [] };
const pulse: Pulse = {
  incarnation: 'i',
  bootId: 'b',
  number: 1,
  seq: 1,
  electorate: '',
  echo: null,
  reports: [report],
};

/** A port that is currently free on all local addresses. */
async function freePort(): Promise<number> {
  const socket = createSocket('udp4');
  await new Promise<void>((done) => socket.bind(0, done));
  const { port } = socket.address();
  await new Promise<void>((done) => socket.close(done));
  return port;
}

const key = pulseKey('c', Buffer.alloc(0));

/** A cluster of three nodes. The first one is this one, with `own` as its addresses. */
function configurationOf(own: readonly string[], security: Partial<ClusterNetwork> = {}): ClusterConfiguration {
  const nodes = [1, 2, 3].map((nodeId) => ({ nodeId, addresses: nodeId === 1 ? own : own.map(() => address(nodeId)) }));
  return {
    localNodeId: 1,
    clusterName: 'c',
    nodes: [],
    expectedVotes: 3,
    deviceVotes: 0,
    tokenMs: 1_000,
    consensusMs: 1_200,
    quorumOptions: [],
    network: { nodes, keyFile: '', key: '', ...security },
  };
}

async function receiverOf(t: Test) {
  const port = await freePort();
  const heard: string[] = [];
  const problems: (string | null)[] = [];
  const socket = new PulseSocket({ port, onProblem: (problem) => problems.push(problem), pollMs: 50 });
  socket.start((fromId, { incarnation }) => heard.push(`${fromId} ${incarnation}`));
  t.teardown(() => socket.close());
  return { port, heard, problems, socket };
}

async function senderOf(t: Test, nodeId: number): Promise<Socket> {
  const socket = createSocket('udp4');
  await new Promise<void>((done) => socket.bind(0, address(nodeId), done));
  t.teardown(() => socket.close());
  return socket;
}

/** Waits for at most 10 s, which is far more than anything here takes. */
async function until(condition: () => boolean, act: () => void = () => undefined): Promise<void> {
  for (let i = 0; i < patienceMs / 50 && !condition(); i++) {
    act();
    await delay(50);
  }
}

t.test('a pulse counts only if it comes from the address of the node that it names', async (t) => {
  const { port, heard, problems, socket } = await receiverOf(t);
  socket.configure(configurationOf([address(1)]));
  const senders = await Promise.all([3, 2].map(async (nodeId) => ({ nodeId, from: await senderOf(t, nodeId) })));
  await until(
    () => heard.length > 0,
    () => {
      for (const { nodeId, from } of senders) {
        const data = encodePulse({ fromId: 2, toId: 1, pulse: { ...pulse, incarnation: `sent by ${nodeId}` } }, key);
        from.send(data, port, address(1));
      }
    },
  );
  t.strictSame([...new Set(heard)], ['2 sent by 2']);
  t.strictSame(problems, []);
});

t.test('a node that corosync.conf does not list can be answered', async (t) => {
  const { port, heard, socket } = await receiverOf(t);
  socket.configure(configurationOf([address(1)]));
  const removed = new PulseSocket({ port, onProblem: () => undefined, pollMs: 50 });
  t.teardown(() => removed.close());
  const answers: number[] = [];
  removed.start((fromId) => answers.push(fromId));
  const nodes = [1, 4].map((nodeId) => ({ nodeId, addresses: [address(nodeId)] }));
  removed.configure({ ...configurationOf([], { nodes }), localNodeId: 4 });
  await until(
    () => answers.length > 0,
    () => {
      removed.send(1, pulse);
      socket.send(4, pulse);
    },
  );
  t.strictSame([heard[0], answers[0]], ['4 i', 1]);
});

t.test('MTU probes as large as the NIC allows precede some pulses, which report them', async (t) => {
  const { port, socket } = await receiverOf(t);
  const other = new PulseSocket({ port, onProblem: () => undefined, pollMs: 50 });
  t.teardown(() => other.close());
  const heard: Pulse[] = [];
  other.start((_fromId, arrived) => heard.push(arrived));
  const here = configurationOf([address(1)]);
  socket.configure(here);
  other.configure({ ...here, localNodeId: 2 });
  let number = 0;
  const sizes = () => new Set(heard.flatMap(({ arrival }) => arrival?.probes ?? []));
  await until(
    () => sizes().size >= 4,
    () => socket.send(2, { ...pulse, number: ++number }),
  );
  // The loopback MTU is larger than a datagram can be.
  t.strictSame([...sizes()].sort(), [1_280, 1_400, 1_500, 60_000]);
  t.ok(heard.every(({ largest, arrival }) => largest === 60_000 && arrival?.link === 0));
});

t.test('an unusable link is reported, and does not affect the others', async (t) => {
  const { port, heard, problems, socket } = await receiverOf(t);
  const blocker = createSocket('udp4');
  await new Promise<void>((done) => blocker.bind(port, address(9), done));
  // The second name does not exist, and the third address is in use.
  socket.configure(configurationOf([address(1), 'name.invalid', address(9)]));
  const from = await senderOf(t, 2);
  const data = encodePulse({ fromId: 2, toId: 1, pulse }, key);
  await until(
    () => heard.length > 0 && problems.length > 0,
    () => from.send(data, port, address(1)),
  );
  t.strictSame([...new Set(heard)], ['2 i']);
  t.match(problems, [/name\.invalid .*127\.0\.0\.9 port \d+ cannot be used \(EADDRINUSE\)/]);
  blocker.close();
  heard.length = 0;
  await until(
    () => heard.length > 0,
    () => from.send(data, port, address(9)),
  );
  t.strictSame([...new Set(heard)], ['2 i'], 'it is tried again');
});

t.test("the key is corosync's, wherever it is stored, and may change", async (t) => {
  const { port, heard, socket } = await receiverOf(t);
  const from = await senderOf(t, 2);
  const hears = async (secret: string): Promise<void> => {
    heard.length = 0;
    const data = encodePulse({ fromId: 2, toId: 1, pulse }, pulseKey('c', Buffer.from(secret)));
    await until(
      () => heard.length > 0,
      () => from.send(data, port, address(1)),
    );
    t.ok(heard.length > 0, secret);
  };
  const keyFile = join(t.testdir({ authkey: 'first' }), 'authkey');
  socket.configure(configurationOf([address(1)], { keyFile }));
  await hears('first');
  await writeFile(keyFile, 'second');
  await hears('second');
  socket.configure(configurationOf([address(1)], { key: 'in corosync.conf' }));
  await hears('in corosync.conf');
});

t.test('the first pulse of an agent is sent although its sockets were not open yet', async (t) => {
  const { port, socket } = await receiverOf(t);
  const peer = createSocket('udp4');
  t.teardown(() => peer.close());
  await new Promise<void>((done) => peer.bind(port, address(2), done));
  const numbers: number[] = [];
  peer.on('message', (data) => numbers.push(...[decodePulse(data, key, 2)?.pulse.number ?? []].flat()));
  socket.configure(configurationOf([address(1)]));
  socket.send(2, pulse);
  await until(() => numbers.length > 0);
  t.strictSame(numbers, [1]);
});
