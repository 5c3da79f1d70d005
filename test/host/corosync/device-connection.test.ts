import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { withDeviceConnection } from '../../../src/host/corosync/device-connection.js';
import type { Cluster, ClusterEvent } from '../../../src/ports/cluster.js';
import { socketPathFor } from '../../fixtures/socket-path.js';

const connectedSince = (time: string): string =>
  `OK\nQdevice-net information\nState:\t\t\tConnected\nConnected since:\t${time}\nEcho reply received:\t${Math.random()}\n`;

async function watch(t: Test, deviceVotes: number) {
  const socketPath = socketPathFor(t);
  const device = { status: connectedSince('2026-01-01T10:00:00') as string | null, requests: [] as string[] };
  const answer = (socket: Socket, request: Buffer): void => {
    device.requests.push(request.toString());
    if (device.status !== null) socket.end(device.status);
  };
  const server = createServer((socket) =>
    socket.on('error', () => undefined).on('data', (data) => answer(socket, data)),
  );
  await once(server.listen(socketPath), 'listening');
  const configuration = {
    ...{ localNodeId: 1, clusterName: 'test', nodes: [], expectedVotes: 3, tokenMs: 1, consensusMs: 1 },
    ...{ quorumOptions: [], deviceVotes, deviceIsVoting: true },
  };
  const inner: Cluster = {
    maxMessageBytes: 1,
    start: (handler) => handler({ type: 'configuration', configuration }),
    send: () => 'sent',
    close: async () => undefined,
  };
  const [events, warnings]: [ClusterEvent[], string[]] = [[], []];
  const log = { warn: (_detail: object, text: string) => void warnings.push(text) };
  const cluster = withDeviceConnection(inner, { log, socketPath, pollMs: 5, limitMs: 1_500 });
  t.teardown(() => cluster.close().then(() => void server.close()));
  cluster.start((event) => events.push(event));
  const ids = () => events.flatMap((event) => (event.type === 'device-connection' ? [event.id] : []));
  const until = async (condition: () => boolean): Promise<void> => {
    while (!condition()) await sleep(5);
  };
  return { device, ids, until, warnings };
}

t.test('each connection is reported once, also if no reading has seen the break', async (t) => {
  const { device, ids, until, warnings } = await watch(t, 1);
  await until(() => device.requests.length > 3);
  device.status = connectedSince('2026-01-01T10:05:00');
  await until(() => ids().length === 2);
  device.status = 'OK\nState:\t\t\tConnect failed\n';
  await until(() => ids().length === 3);
  t.strictSame(ids(), ['2026-01-01T10:00:00', '2026-01-01T10:05:00', null]);
  t.equal(device.requests[0], 'status verbose\n');
  t.strictSame(warnings, []);
});

t.test('a daemon that does not answer vouches for no connection', async (t) => {
  const { device, ids, until, warnings } = await watch(t, 1);
  await until(() => ids().length === 1);
  device.status = null;
  await until(() => ids().length === 2);
  t.equal(ids()[1], null);
  t.match(warnings, [/does not answer at .*cannot rule out a pause/]);
});

t.test('without a quorum device, nothing is asked', async (t) => {
  const { device, ids } = await watch(t, 0);
  await sleep(50);
  t.strictSame([device.requests, ids()], [[], []]);
});
