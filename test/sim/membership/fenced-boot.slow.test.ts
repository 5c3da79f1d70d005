import t from 'tap';
import type { World } from '../../../src/sim/world/world.js';
import { maySwitchOff } from '../../../src/status/verdicts/power-off.js';
import { add, setRequested } from '../../fixtures/core/add-resource.js';
import { within } from '../../fixtures/sim/cluster-shutdown.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';
import { clusterWith, detailOf, hostsOf, request, warningsOf } from '../../fixtures/sim/workloads.js';

/** That node stops its VM and releases its watchdog, but the others have lost the disk by then, and wait for the takeover time. */
async function fencedAfterHandOver(nodeId: number, guests: number, ignored?: string): Promise<World> {
  const resources = ['vm:db', ...(ignored ? [ignored] : [])].map((sid) => ({ ...add(sid), nodeId }));
  const { world } = await clusterWith(resources, { hasPulseDisk: true });
  if (ignored) {
    await request(world, setRequested(ignored, 'ignored'));
    await world.runFor(5_000);
  }
  const node = world.node(nodeId);
  const others = world.nodes.flatMap((each) => (each === node ? [] : each.name));
  node.loads.unmanagedGuests = guests;
  world.networkOff(nodeId);
  await within(world, 60, () => node.agent?.node.cluster?.isolation.phase === 'stopping');
  world.setHeartbeatDisk(others, { fails: true });
  await within(world, 90, () => world.state.nodes[nodeId]?.fencedBootIds.length === 1);
  await world.runFor(30_000);
  world.setHeartbeatDisk(others, null);
  return world;
}

async function reconnect(world: World, nodeId: number): Promise<void> {
  world.networkOn(nodeId);
  await world.runFor(90_000);
}

for (const nodeId of [1, 3]) {
  t.test(
    `a fenced node${nodeId} that runs only unmanaged guests stays up, starts nothing, and asks for a reboot`,
    async (t) => {
      const world = await fencedAfterHandOver(nodeId, 2);
      await request(world, add('vm:new', { requested: 'stopped' }));
      await reconnect(world, nodeId);
      const remedy = new RegExp(`node${nodeId} was declared fenced, and takes no resources.*reboot it`);
      t.match(warningsOf(world), remedy);
      t.match(
        statusOf(world.node(nodeId))
          .warnings.map(({ text }) => text)
          .join('\n'),
        remedy,
      );
      await request(world, { ...add('vm:pinned'), nodeId });
      await world.runFor(600_000);
      t.same([world.resets, [...world.node(nodeId).running]], [[], []]);
      t.not(hostsOf(world, 'vm:pinned'), '-');

      world.node(nodeId).shutDown('reboot');
      t.ok(await within(world, 25, () => world.state.nodes[nodeId]?.state === 'online'));
      t.notMatch(warningsOf(world), remedy);
      t.same([world.resets, world.violations], [[], []]);
    },
  );
}

t.test('it is not called off, nor unprotected after a disarm', async (t) => {
  const world = await fencedAfterHandOver(3, 2);
  const answer = () => maySwitchOff(statusOf(world.node(2)), 'node3', Number.NEGATIVE_INFINITY);
  await world.runFor(10_000);
  t.match(answer(), { answer: /is still up/, warnings: { 1: /unmanaged guests may still be running/ } });
  await reconnect(world, 3);
  t.match(answer(), { answer: /is still up/, warnings: { 1: /unmanaged guests are still running on node3 \(2\)/ } });
  for (const command of [{ type: 'disarm', mode: 'freeze' }, { type: 'arm' }] as const) {
    await request(world, command);
    await world.runFor(30_000);
  }
  t.notOk(statusOf(world.node(2)).nodes.some(({ unprotected }) => unprotected));
});

t.test('its vote counts, so another node can be lost or shut down', async (t) => {
  for (const how of ['lost', 'shut down']) {
    const world = await fencedAfterHandOver(3, 2);
    await reconnect(world, 3);
    const [host = world.node(1)] = world.where('vm:db');
    if (how === 'lost') host.powerOff();
    else host.shutDown('poweroff');
    t.ok(await within(world, 90, () => !host.up && hostsOf(world, 'vm:db') !== '-'), how);
    t.same(world.resets, []);
  }
});

t.test('it survives a restart of its agent, and stops a second copy like any other node', async (t) => {
  const world = await fencedAfterHandOver(3, 2);
  await reconnect(world, 3);
  world.node(3).endAgent(1_000);
  await world.runFor(60_000);
  world.node(3).setRunning('vm:db', true);
  await world.runFor(60_000);
  t.same([world.resets, [...world.node(3).running]], [[], []]);
});

function lackAgentOnNode3(world: World, sid: string): void {
  const missing = { kind: 'fail', permanent: true, detail: 'its agent is not installed' } as const;
  world.setBehaviour(sid, { fault: ({ nodeId }) => (nodeId === 3 ? missing : null) });
}

t.test('its restarted agent trusts the log for a resource that it is unable to probe', async (t) => {
  const world = await fencedAfterHandOver(3, 2);
  lackAgentOnNode3(world, 'ocf:x');
  await request(world, add('ocf:x'));
  await reconnect(world, 3);
  world.node(3).endAgent(1_000);
  await world.runFor(60_000);
  t.same([world.node(3).agent?.node.cluster?.fencedBoot.phase, world.resets], ['awaiting-reboot', []]);
});

t.test('a restarted agent that is isolated asks for no time for probes that cannot run', async (t) => {
  for (const [count, resets] of [
    [8, 0],
    [9, 1],
  ] as const) {
    const others = Array.from({ length: count }, (_, at) => ({ ...add(`ocf:${at}`), nodeId: 1 }));
    const { world } = await clusterWith([{ ...add('vm:db'), nodeId: 3 }, ...others], { hasPulseDisk: true });
    for (const { sid } of others) lackAgentOnNode3(world, sid);
    world.node(3).endAgent(100);
    world.networkOff(3);
    t.ok(await within(world, 70, () => /^[12]$/.test(hostsOf(world, 'vm:db'))));
    t.equal(world.resets.length, resets);
  }
});

t.test('a guest that is added there starts on no other node, and causes no reset', async (t) => {
  const world = await fencedAfterHandOver(3, 2);
  await reconnect(world, 3);
  world.node(3).setRunning('vm:guest', true);
  await request(world, add('vm:guest'));
  await world.runFor(20_000);
  t.match(detailOf(world, 'vm:guest'), /already running on node3, which was declared fenced.*stop it there/);
  world.node(3).endAgent(120_000);
  await world.runFor(240_000);
  t.same([hostsOf(world, 'vm:guest'), world.resets], ['3', []]);
  world.node(3).setRunning('vm:guest', false);
  t.ok(await within(world, 30, () => /^[12]$/.test(hostsOf(world, 'vm:guest'))));
});

for (const sid of ['vm:left', 'ct:left', 'ocf:left']) {
  t.test(`it stays up for the ignored ${sid}, which starts elsewhere only once it has stopped`, async (t) => {
    const world = await fencedAfterHandOver(3, 0, sid);
    await reconnect(world, 3);
    t.match(warningsOf(world), /node3 was declared fenced, and takes no resources/);
    world.node(3).endAgent(1_000);
    await world.runFor(60_000);
    await request(world, setRequested(sid, 'started'));
    await world.runFor(120_000);
    t.same([hostsOf(world, sid), world.resets], ['3', []]);
    world.node(3).setRunning(sid, false);
    t.ok(await within(world, 30, () => /^[12]$/.test(hostsOf(world, sid))));
    t.same([world.resets, world.violations], [[], []]);
  });
}

t.test('without unmanaged guests it resets itself, and is usable again', async (t) => {
  const world = await fencedAfterHandOver(3, 0);
  await reconnect(world, 3);
  t.same([world.resets.length, world.state.nodes[3]?.state], [1, 'online']);
});

t.test('it resets itself under its guests if it finds a resource running, or cannot probe one', async (t) => {
  for (const isRunning of [true, false]) {
    const world = await fencedAfterHandOver(3, 2);
    await request(world, add('vm:new', { requested: 'stopped' }));
    if (isRunning) world.node(3).setRunning('vm:new', true);
    else world.setBehaviour('vm:new', { fault: ({ nodeId }) => (nodeId === 3 ? { kind: 'unbegun' } : null) });
    await reconnect(world, 3);
    t.equal(world.resets.length, 1);
  }
});
