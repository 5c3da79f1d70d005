/** Beacons between nodes whose bridges are connected by a switch. */

import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createConnection, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { BeaconClient } from '../../../src/host/health/beacon-client.js';
import { createHostClock } from '../../../src/host/os/machine.js';
import { loadNative } from '../../../src/host/os/native.js';
import { beaconProgram, GuestNode, Switch } from '../../fixtures/host/guest-wire.js';
import { until } from '../../fixtures/host/heartbeat-disks.js';
import { spawnTied } from '../../fixtures/host/namespaces.js';
import { needsRoot } from '../../fixtures/needs-root.js';

const { bootMs } = createHostClock(loadNative());

async function threeNodes(t: Test) {
  const hub = await Switch.start(t);
  const nodes = [await GuestNode.start(t, 1, hub), await GuestNode.start(t, 2, hub), await GuestNode.start(t, 3, hub)];
  return { hub, nodes };
}

/** Returns whether each node hears all others of the list from now on. */
function hearEachOther(nodes: readonly GuestNode[]): Promise<boolean> {
  const sinceMs = bootMs();
  return until(() => {
    const heard = nodes.map((node) => [...(node.poll()?.heardMs.values() ?? [])].filter((ms) => ms > sinceMs));
    return heard.every(({ length }) => length === nodes.length - 1);
  });
}

/** Returns the pairs `LISTENER<SENDER` of which something is heard during three intervals. */
async function heardPairs(nodes: readonly GuestNode[]): Promise<string[]> {
  // What was sent before may still be in flight.
  await sleep(1_000);
  const sinceMs = bootMs();
  await sleep(3_500);
  return nodes.flatMap((node) =>
    [...(node.poll()?.heardMs ?? [])].flatMap(([id, heardMs]) => (heardMs > sinceMs ? [`${node.nodeId}<${id}`] : [])),
  );
}

t.test('nodes hear each other until a cable or the switch fails', needsRoot, async (t) => {
  const { hub, nodes } = await threeNodes(t);
  const [one, two, three] = nodes as [GuestNode, GuestNode, GuestNode];
  const uplinks = (hasCarrier: boolean) => [{ name: 'uplink', hasCarrier }];
  t.ok(await hearEachOther(nodes));
  t.match(one.poll(), { bridge: 'br0', exists: true, uplinks: uplinks(true) });
  t.strictSame([...(one.poll()?.heardMs.keys() ?? [])].sort(), [2, 3], 'a node does not hear itself');

  hub.run('ip link set port1 down');
  t.ok(await until(() => one.poll()?.uplinks[0]?.hasCarrier === false));
  t.equal(one.bridgeCarrier, '1', 'the guest keeps the bridge up');
  t.strictSame(await heardPairs(nodes), ['2<3', '3<2']);
  hub.run('ip link set port1 up');
  t.ok(await hearEachOther(nodes));

  hub.run('ip link set port1 nomaster');
  t.strictSame(await heardPairs(nodes), ['2<3', '3<2'], 'the switch forwards nothing from and to one port');
  hub.run('ip link set port1 master br0 && for i in 1 2 3; do ip link set port$i type bridge_slave isolated on; done');
  t.strictSame(await heardPairs(nodes), [], 'the switch forwards nothing at all');
  for (const node of nodes) t.match(node.poll()?.uplinks, uplinks(true), 'but all carriers are up');
  hub.run('for i in 1 2 3; do ip link set port$i type bridge_slave isolated off; done');
  t.ok(await hearEachOther(nodes));

  one.run('ip link del br0');
  one.makeBridge();
  t.ok(await hearEachOther(nodes), 'a bridge that was re-created between two polls');
  two.run('ip link del br0');
  t.ok(await until(() => two.poll()?.exists === false));
  t.strictSame(await heardPairs([one, three]), ['1<3', '3<1']);
  two.makeBridge();
  t.ok(await hearEachOther(nodes), 'a bridge that was away for some time');
  t.strictSame([one.problems, two.problems, three.problems], [[], [], []]);
});

// ---- strange packets ----

interface Packet {
  readonly nodeId: number;
  readonly clusterName?: string;
  readonly version?: number;
  readonly bridge?: string;
  readonly to?: string;
  /** The header of a VLAN. */
  readonly tag?: string;
}

/** The name as the agent passes it to the program, without a key. */
function hashOf(clusterName: string): string {
  return createHash('sha256').update(`${clusterName}\0`).digest('hex').slice(0, 32);
}

/** SipHash-2-4 of whole words, with the key of a cluster that has no secret. */
function signatureOf(data: Buffer): Buffer {
  let [a, b, c, d] = [0x736f6d6570736575n, 0x646f72616e646f6dn, 0x6c7967656e657261n, 0x7465646279746573n];
  const word = (value: bigint): bigint => BigInt.asUintN(64, value);
  const rotate = (value: bigint, bits: bigint): bigint => word((value << bits) | (value >> (64n - bits)));
  const rounds = (count: number): void => {
    for (let round = 0; round < count; round++) {
      [a, c] = [word(a + b), word(c + d)];
      [a, b, d] = [rotate(a, 32n), rotate(b, 13n) ^ a, rotate(d, 16n) ^ c];
      [a, c] = [word(a + d), word(c + b)];
      [c, b, d] = [rotate(c, 32n), rotate(b, 17n) ^ c, rotate(d, 21n) ^ a];
    }
  };
  const parts = Array.from({ length: data.length / 8 }, (_, i) => data.readBigUInt64LE(8 * i));
  for (const part of [...parts, BigInt(data.length) << 56n]) {
    d ^= part;
    rounds(2);
    a ^= part;
  }
  c ^= 0xffn;
  rounds(4);
  const signature = Buffer.alloc(8);
  signature.writeBigUInt64LE(a ^ b ^ c ^ d);
  return signature;
}

/** Returns two successive beacons, because the first one of a session does not count. */
function packetsOf({
  nodeId,
  clusterName = 'office',
  version = 0x48464201,
  bridge = 'br0',
  to,
  tag,
}: Packet): Buffer[] {
  const head = Buffer.from(`${to ?? 'ffffffffffff'}020000000001${tag ?? ''}88b5`, 'hex');
  return [1, 2].map((sequence) => {
    const signed = Buffer.alloc(72);
    signed.writeUInt32BE(version);
    signed.writeUInt32BE(nodeId, 4);
    signed.write(hashOf(clusterName) + bridge, 8);
    signed.writeUInt32BE(sequence, 60);
    return Buffer.concat([head, signed, signatureOf(signed)]);
  });
}

t.test('only intact beacons of other nodes of the same cluster, bridge and VLAN are heard', needsRoot, async (t) => {
  const hub = await Switch.start(t);
  const one = await GuestNode.start(t, 1, hub);
  const stranger = await GuestNode.start(t, 2, hub, 'home');
  one.poll();
  stranger.poll();
  const packets = [
    packetsOf({ nodeId: 1 }),
    packetsOf({ nodeId: 11, clusterName: 'home' }),
    packetsOf({ nodeId: 12, version: 0x48464202 }),
    packetsOf({ nodeId: 13, bridge: 'br1' }),
    packetsOf({ nodeId: 14, bridge: 'br0x' }),
    packetsOf({ nodeId: 15, tag: '81000005' }),
    packetsOf({ nodeId: 16, to: '020000000002' }),
    packetsOf({ nodeId: 17 }).map((packet) => packet.subarray(0, -1)),
    packetsOf({ nodeId: 18 }).map((packet) => packet.subarray(0, 20)),
    // Release 0.1.0 sent only the part before the VLAN, without a signature.
    packetsOf({ nodeId: 19 }).map((packet) => packet.subarray(0, -24)),
    packetsOf({ nodeId: 99 }),
  ].flat();
  const heardBy = (node: GuestNode) => [...(node.poll()?.heardMs.keys() ?? [])].sort();
  // The first packets may come before the programs listen.
  await hub.send(packets, 5);
  t.ok(await until(() => heardBy(one).includes(99) && heardBy(stranger).includes(11)));
  t.strictSame(heardBy(one), [99]);
  t.strictSame(heardBy(stranger), [11]);
});

t.test('many nodes send fewer beacons, and a flood does not reach the agent', needsRoot, async (t) => {
  const hub = await Switch.start(t);
  const one = await GuestNode.start(t, 1, hub);
  const two = await GuestNode.start(t, 2, hub);
  t.ok(await hearEachOther([one, two]));
  const lines: number[] = [];
  const times = new Set<number>();
  // The node's client is replaced by one that shows each line.
  two.networks.close();
  const client = new BeaconClient(
    two.socket,
    { nodeId: 2, cluster: hashOf('office'), key: null },
    {
      onProblem: () => undefined,
      onBeacon: (_bridge, nodeId, heardMs) => {
        lines.push(nodeId);
        if (nodeId === 1) times.add(heardMs);
      },
    },
  );
  t.teardown(() => client.close());
  const lane = { bridge: 'br0', vlan: null, port: 'uplink', source: two.addressOf('uplink'), sentTag: 0 };
  client.watch([{ ...lane, heardTags: [0, 0] }]);
  one.poll();
  t.ok(await until(() => times.size > 0));
  const crowd = Array.from({ length: 50 }, (_, i) => packetsOf({ nodeId: 100 + i })).flat();
  await hub.send(crowd, 2);
  const before = times.size;
  await hub.send(crowd, 8);
  // With 52 nodes, each sends a beacon every 6.5 s.
  t.ok(times.size - before <= 2, `${times.size - before} beacons in 8 s`);

  const flood = Array.from({ length: 2_500 }, (_, i) => packetsOf({ nodeId: 1_000 + i })).flat();
  lines.length = 0;
  const startMs = bootMs();
  await hub.send(flood);
  await until(() => lines.length > 0);
  await sleep(1_000);
  const intervals = 2 + Math.floor((bootMs() - startMs) / 1_000);
  t.ok(lines.length > 0 && lines.length <= 64 * intervals, `${lines.length} lines`);
});

// ---- the connection ----

t.test('the program exits with the connection that systemd gives it', needsRoot, async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'holdfast-beacon-'));
  const server = createServer().listen(join(directory, 'socket'));
  t.teardown(() => {
    server.close();
    rmSync(directory, { recursive: true });
  });
  await once(server, 'listening');
  const passed = createConnection(String(server.address()));
  const [agent] = (await once(server, 'connection')) as [Socket];
  const program = spawnTied(['unshare', '--net', beaconProgram], [passed, 'inherit', 'inherit']);
  passed.destroy();
  t.equal(String((await once(agent, 'data'))[0]), 'ready\n');
  agent.end();
  t.strictSame(await once(program, 'exit'), [0, null]);
});
