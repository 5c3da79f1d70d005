/** A service moves by what it was seen to use, and a node that differs says so beforehand. */

import t, { type Test } from 'tap';
import { roundMs } from '../../../src/agent/footprints/recorder.js';
import { oldestVersion } from '../../../src/core/versions.js';
import type { Observer } from '../../../src/ports/observer.js';
import type { ResourceDriver } from '../../../src/ports/resource-driver.js';
import type { ServiceHabits } from '../../../src/sim/world/services.js';
import { ServedCluster } from '../../fixtures/sim/served-cluster.js';

const sid = 'ct:db';
const driver: ResourceDriver = {
  type: 'ct',
  validate: async () => undefined,
  run: async () => ({ outcome: 'stopped', detail: '', durationMs: 0 }),
  monitorIntervalMs: async () => 10_000,
};

async function start(t: Test, habits: ServiceHabits | null, protocol?: number) {
  const nodeOptions = protocol === undefined ? {} : { protocol };
  const cluster = await ServedCluster.start(t, [driver], 1, { options: { hasChecks: true }, nodeOptions });
  const { world } = cluster;
  const { services } = world.resources.disks;
  if (habits !== null) services.habits.set(sid, habits);
  const add = async () => {
    await cluster.holdfast('add', sid, '--node', 'node1');
    await world.runUntil(() => world.state.services[sid]?.running === true, world.nowMs + 60_000);
  };
  /** Returns the nodes that run it at any time within these seconds. */
  const seenFor = async (seconds: number): Promise<string[]> => {
    const seen = new Set<string>();
    for (let step = 0; step < 4 * seconds; step++) {
      await world.runFor(250);
      for (const { name } of world.where(sid)) seen.add(name);
    }
    return [...seen];
  };
  const status = async () => (await cluster.holdfast('status')).stdout;
  /** Changes what a node's observer answers. */
  const patch = (nodeId: number, members: (own: Observer) => Partial<Observer>) => {
    const simulated = world.node(nodeId).drivers.get('ct');
    const own = simulated?.observer;
    if (own !== undefined) Object.defineProperty(simulated, 'observer', { value: { ...own, ...members(own) } });
  };
  return { cluster, world, services, add, seenFor, status, patch };
}

t.test('data on a local disk keeps it on its node from the moment that it counts as running', async (t) => {
  const { world, add, seenFor } = await start(t, { storage: 'local', opensAfterMs: 0 });
  await add();
  world.node(1).powerOff();
  t.same(await seenFor(150), []);
  world.node(1).powerOn();
  t.same(await seenFor(240), ['node1']);
});

t.test('data that is opened just before a move stays with the service', async (t) => {
  const { cluster, world, add, seenFor, status } = await start(t, { storage: 'local', opensAfterMs: 150_000 });
  await add();
  await world.runFor(151_000);
  t.same(world.state.services[sid]?.footprint?.data, [], 'no look has seen it yet');
  await cluster.holdfast('relocate', sid, 'node2');
  t.same(await seenFor(60), ['node1']);
  t.equal(world.where(sid).length, 1);
  t.match(await status(), /cannot start on node2 and node3, because its directory \/srv\/service\/ is not shared/);
});

t.test('data that is opened late is recorded within a round, and stays so after a restart', async (t) => {
  const { cluster, world, add } = await start(t, { storage: 'local', opensAfterMs: 400_000 });
  await add();
  await world.runFor(400_000 + roundMs + 2_000);
  t.same(world.state.services[sid]?.footprint?.data, ['/srv/service']);
  await cluster.holdfast('restart', sid);
  await world.runFor(60_000);
  t.match(await cluster.holdfast('relocate', sid, 'node2'), { exitCode: 3, stderr: /is not shared/ });
});

t.test('a failover needs nothing from the lost node, and takes no longer', async (t) => {
  const seconds = async (habits: ServiceHabits | null) => {
    const { world, add } = await start(t, habits);
    await add();
    await world.runFor(90_000 - world.nowMs);
    world.node(1).powerOff();
    await world.runUntil(() => world.where(sid).length > 0, 300_000);
    return (world.nowMs - 90_000) / 1_000;
  };
  const unobserved = await seconds(null);
  // The simulator draws the time of a start, from 1 to 3 s.
  for (const storage of ['shared', 'none'] as const)
    t.ok((await seconds({ storage, opensAfterMs: 0 })) < unobserved + 2, storage);
});

for (const kind of ['user', 'image'] as const) {
  t.test(`a node with another ${kind} cannot run it, even if no check has found that`, async (t) => {
    const { cluster, world, services, add, seenFor, status } = await start(t, { storage: 'shared', opensAfterMs: 0 });
    await add();
    await world.runFor(10_000);
    services.setDifference(sid, 2, kind);
    t.match(await cluster.holdfast('relocate', sid, 'node2'), { exitCode: 0 });
    t.notOk((await seenFor(30)).includes('node2'));
    t.match(await status(), `ct:db cannot start on node2, because its ${kind} service`);
  });
}

t.test('another image is only a warning for a service without data', async (t) => {
  const { cluster, services, add, seenFor } = await start(t, { storage: 'none', opensAfterMs: 0 });
  services.setDifference(sid, 2, 'image');
  await add();
  t.match((await cluster.holdfast('check', sid)).stdout, /node2: yes.*its image/s);
  await cluster.holdfast('relocate', sid, 'node2');
  t.same(await seenFor(20), ['node1', 'node2']);
});

t.test('another configuration is a warning, and an equal node is preferred', async (t) => {
  for (const [differing, equal] of [
    [2, 'node3'],
    [3, 'node2'],
  ] as const) {
    const { world, services, add, seenFor, status } = await start(t, { storage: 'shared', opensAfterMs: 0 });
    services.setDifference(sid, differing, 'file');
    await add();
    await world.runFor(10_000);
    t.match(await status(), `ct:db on node${differing}: its /etc/service differs from that on node1`);
    world.node(1).powerOff();
    t.same(await seenFor(90), [equal]);
  }
});

t.test('a service that starts on other data on a new node is stopped, and the record stays', async (t) => {
  const { cluster, world, add, seenFor, patch } = await start(t, { storage: 'shared', opensAfterMs: 0 });
  await add();
  patch(2, () => ({ observe: async () => ({ data: ['/var/lib/other'], traits: [] }) }));
  await cluster.holdfast('relocate', sid, 'node2');
  await seenFor(40);
  t.match(world.where(sid), [{ name: /node[13]/ }]);
  t.same(world.state.services[sid]?.footprint?.data, ['/srv/service']);
  t.match(cluster.log.join('\n'), /it has started on node2 without its data in \/srv\/service, and was stopped again/);
});

t.test('a new directory beside the last one is no other data, unless the configuration differs', async (t) => {
  for (const what of [null, 'file'] as const) {
    const { cluster, world, services, add, patch } = await start(t, { storage: 'shared', opensAfterMs: 0 });
    services.setDifference(sid, 2, what);
    await add();
    await world.runFor(10_000);
    patch(2, () => ({ observe: async () => ({ data: ['/srv/monday'], traits: [] }) }));
    await cluster.holdfast('relocate', sid, 'node2');
    await world.runFor(40_000);
    t.equal(world.where(sid)[0]?.name === 'node2', what === null);
  }
});

t.test('data that is saved only at the stop stays with the service', async (t) => {
  const { cluster, world, add, seenFor, patch } = await start(t, { storage: 'local', opensAfterMs: 1e9 });
  await add();
  patch(1, () => ({ observeStop: async () => ({ data: ['/srv/service'], traits: [] }) }));
  await cluster.holdfast('relocate', sid, 'node2');
  t.same([await seenFor(60), world.where(sid).length], [['node1'], 1]);
});

t.test('a service that cannot be observed has unknown data until it can', async (t) => {
  const { world, add, patch } = await start(t, { storage: 'none', opensAfterMs: 0 });
  let isBroken = true;
  patch(1, (own) => ({
    observe: (...args) => (isBroken ? Promise.reject(new Error('no answer')) : own.observe(...args)),
  }));
  await add();
  t.match(world.state.services[sid]?.footprint?.unknown, /not been able to observe/);
  isBroken = false;
  await world.runFor(15_000);
  t.match(world.state.services[sid]?.footprint, { unknown: undefined });
});

t.test('an observer that hangs holds up no stop', async (t) => {
  const { cluster, world, add, patch } = await start(t, { storage: 'shared', opensAfterMs: 0 });
  await add();
  patch(1, () => ({ observe: () => new Promise(() => undefined) }));
  await cluster.holdfast('relocate', sid, 'node2');
  await world.runFor(15_000);
  t.match(world.where(sid), [{ name: 'node2' }]);
});

t.test('nothing is recorded while an agent of the last release is in the cluster', async (t) => {
  const { world, add } = await start(t, { storage: 'local', opensAfterMs: 0 }, oldestVersion);
  await add();
  await world.runFor(30_000);
  t.match(world.state.services[sid], { running: true, footprint: undefined });
});
