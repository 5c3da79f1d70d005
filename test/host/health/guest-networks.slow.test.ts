/** The agent's side of the beacons, with a fake server in place of holdfast-beacon. */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { HostGuestNetworks } from '../../../src/host/health/guest-networks.js';
import { until } from '../../fixtures/host/heartbeat-disks.js';

const [lane0, lane1] = ['br0 0 eno1 020000000001 0 0 0', 'br1 0 eno2 020000000001 0 0 0'];

class World {
  readonly networks: HostGuestNetworks;
  readonly problems: (string | null)[] = [];
  /** The text that came over each connection. */
  readonly received: string[] = [];
  readonly #directory = mkdtempSync(join(tmpdir(), 'holdfast-beacon-'));
  readonly #connections: Socket[] = [];
  #server: Server | undefined;

  constructor(t: Test, hasBeacons = true) {
    const onProblem = (problem: string | null) => this.problems.push(problem);
    const host = { sys: this.#directory, hasIpAddress: () => false, showVlans: async () => '' };
    const socket = hasBeacons ? join(this.#directory, 'socket') : null;
    this.networks = new HostGuestNetworks({ socket, onProblem, host });
    t.teardown(() => {
      this.networks.close();
      for (const connection of this.#connections) connection.destroy();
      this.#server?.close();
      rmSync(this.#directory, { recursive: true });
    });
  }

  /** Adds a bridge with these uplinks. */
  addBridge(bridge: string, ...uplinks: readonly string[]): void {
    const cards = join(this.#directory, 'class/net');
    mkdirSync(join(cards, bridge, 'brif'), { recursive: true });
    for (const uplink of uplinks) {
      mkdirSync(join(cards, bridge, 'brif', uplink));
      mkdirSync(join(cards, uplink, 'device'), { recursive: true });
      writeFileSync(join(cards, uplink, 'carrier'), '1\n');
      writeFileSync(join(cards, uplink, 'address'), '02:00:00:00:00:01\n');
    }
  }

  set(device: string, attribute: string, value: string): void {
    const path = join(this.#directory, 'class/net', device, attribute);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, `${value}\n`);
  }

  /** Answers this at the beginning of each connection. */
  serve(answer = 'ready\n'): void {
    this.#server = createServer((connection) => {
      const i = this.#connections.push(connection) - 1;
      connection.on('data', (text) => {
        this.received[i] = (this.received[i] ?? '') + text;
      });
      connection.on('error', () => undefined);
      connection.write(answer);
    }).listen(join(this.#directory, 'socket'));
  }

  hangUp(): void {
    this.#connections.at(-1)?.destroy();
  }

  stopServing(): void {
    this.#server?.close();
  }

  /** Has the agent poll its bridges repeatedly, and returns whether a condition soon holds. */
  async watchUntil(bridges: readonly string[], isTrue: () => boolean): Promise<boolean> {
    return until(() => {
      this.networks.watch(bridges);
      return isTrue();
    });
  }
}

t.test("the program receives this node's identity, and then each change of the bridges", async (t) => {
  const world = new World(t);
  const { networks, received } = world;
  world.serve();
  for (const [bridge, ...uplinks] of [['br0', 'eno1'], ['br1', 'eno2'], ['private']] as const) {
    world.addBridge(bridge, ...uplinks);
  }
  networks.configure({ localNodeId: 7, clusterName: 'office' });
  t.ok(await world.watchUntil(['private', 'missing'], () => networks.conditions().length === 2));
  await sleep(100);
  t.strictSame(received, [], 'it is not needed where no bridge has an uplink');
  t.strictSame(networks.conditions(), [
    { bridge: 'private', exists: true, uplinks: [], heardMs: new Map() },
    { bridge: 'missing', exists: false, uplinks: [], heardMs: new Map() },
  ]);

  t.ok(
    await world.watchUntil(
      ['br1', 'private', 'br0'],
      () => received[0]?.endsWith(`lanes ${lane0} ${lane1}\n`) ?? false,
    ),
  );
  t.match(received[0], /^7 [0-9a-f]{32} 0 0\n/);
  const before = received[0] ?? '';
  for (const bridges of [['br0', 'br1'], ['br1', 'br0'], ['br0']]) {
    t.ok(await world.watchUntil(bridges, () => networks.conditions().length === bridges.length));
  }
  t.ok(await until(() => received[0] !== before));
  t.equal(received[0], `${before}lanes ${lane0}\n`, 'the same bridges are not sent again');

  networks.configure({ localNodeId: 7, clusterName: 'office' });
  await sleep(100);
  t.equal(received.length, 1);
  networks.configure({ localNodeId: 7, clusterName: 'home' });
  t.ok(await until(() => received[1]?.endsWith(`${lane0}\n`) ?? false));
  t.not(received[1]?.split('\n')[0], before.split('\n')[0]);
  t.strictSame(world.problems, []);
});

t.test('the last beacon of each node is remembered, up to a limited number of nodes', async (t) => {
  const world = new World(t);
  world.addBridge('br0', 'eno1');
  const crowd = (firstId: number) => Array.from({ length: 100 }, (_, i) => `br0 0 ${firstId + i} 500\n`).join('');
  world.serve(`ready\nbr0 0 2 300\n${crowd(1_000)}br0 0 2 600\n${crowd(2_000)}br0 0 3 700\n`);
  world.networks.configure({ localNodeId: 1, clusterName: 'office' });
  const heard = () => world.networks.conditions()[0]?.heardMs ?? new Map<number, number>();
  t.ok(await world.watchUntil(['br0'], () => heard().get(3) === 700));
  t.equal(heard().get(2), 600);
  t.equal(heard().size, 128);
});

t.test('an unreachable program is reported once, and retried', async (t) => {
  const world = new World(t);
  const { networks, problems, received } = world;
  world.addBridge('br0', 'eno1');
  networks.configure({ localNodeId: 1, clusterName: 'office' });
  const beginning = /^only the carrier of the VM networks is monitored, because holdfast-beacon /;
  t.ok(await world.watchUntil(['br0'], () => problems.length > 0));
  t.match(problems[0], beginning);
  t.match(problems[0], / is not running: run 'systemctl enable --now holdfast-beacon\.socket'$/);
  t.match(networks.conditions(), [{ isCarrierOnly: true }], 'hearing no beacons is not a network fault');
  await sleep(6_000); // one more attempt
  t.equal(problems.length, 1);
  world.serve();
  t.ok(await until(() => problems.length === 2));
  t.equal(problems[1], null);
  t.equal(networks.conditions()[0]?.isCarrierOnly, undefined);
  t.ok(await until(() => received[0]?.endsWith(`${lane0}\n`) ?? false));

  world.stopServing();
  world.hangUp();
  t.ok(await until(() => problems.length === 3));
  t.match(problems[2], beginning);
  t.match(problems[2], / has exited: see 'journalctl --unit=holdfast-beacon@\*'$/);
  world.serve();
  t.ok(await until(() => received[1] === received[0]), 'the next process learns the same');
  t.equal(problems.length, 4);
});

t.test('with beacons turned off, only the carrier is monitored', async (t) => {
  const world = new World(t, false);
  world.serve();
  world.addBridge('br0', 'eno1');
  world.networks.configure({ localNodeId: 1, clusterName: 'office' });
  t.ok(await world.watchUntil(['br0'], () => world.networks.conditions().length === 1));
  await sleep(200);
  t.match(world.networks.conditions(), [{ uplinks: [{ hasCarrier: true }], isCarrierOnly: true }]);
  t.strictSame([world.received, world.problems], [[], []]);
});

t.test('no beacon goes to a blocked port, to the NIC of a macvtap device, or into unknown VLANs', async (t) => {
  const world = new World(t);
  world.serve();
  world.addBridge('br0', 'eno1', 'eno2');
  world.set('eno2', 'brport/state', '4');
  world.addBridge('br1', 'eno3');
  world.set('br1', 'bridge/vlan_filtering', '1');
  world.set('eno4', 'device/uevent', '');
  world.set('eno4', 'carrier', '0');
  world.networks.configure({ localNodeId: 1, clusterName: 'office' });
  t.ok(await world.watchUntil(['br0', 'br1:5', 'eno4'], () => world.received[0]?.includes('lanes') ?? false));
  t.match(world.received[0], new RegExp(`\nlanes ${lane0}\n$`));
  const [, vlan, macvtap] = world.networks.conditions();
  t.match(vlan, { isCarrierOnly: true });
  t.match(macvtap, { uplinks: [{ name: 'eno4', hasCarrier: false }], isCarrierOnly: true });
});
