import t from 'tap';
import { SupplyWatch } from '../../src/agent/supply-watch.js';
import type { BridgeCondition } from '../../src/ports/guest-networks.js';
import type { ResourceDriver, Supplies } from '../../src/ports/resource-driver.js';
import type { StorageCondition } from '../../src/ports/storage-watch.js';
import { add } from '../fixtures/add-resource.js';
import { ManagerWorld } from '../fixtures/manager-world.js';

const supplies: Readonly<Record<string, Supplies>> = {
  'vm:1': { disks: ['/srv/nas/a.img', '/srv/nas/b.img'], bridges: ['br0'] },
  'vm:2': { disks: ['/dev/vg/c'], bridges: ['br0', 'br1'] },
};

/** A node with two machines, of which it runs the first. */
function world() {
  const cluster = new ManagerWorld(2);
  for (const sid of Object.keys(supplies)) cluster.run(add(sid));
  const storage = new Map<string, StorageCondition>();
  const bridges: BridgeCondition[] = [];
  const watched: (readonly string[])[] = [];
  const driver: Pick<ResourceDriver, 'suppliesOf'> = {
    suppliesOf: async ({ sid }) => supplies[sid] ?? Promise.reject(new Error('no definition')),
  };
  const watch = new SupplyWatch({
    drivers: new Map([['vm', driver as ResourceDriver]]),
    storageWatch: {
      watch: (paths) => void watched.push(paths),
      conditions: () => storage,
      leftOut: [],
      close: () => undefined,
    },
    guestNetworks: {
      configure: () => undefined,
      watch: (names) => void watched.push(names),
      conditions: () => bridges,
      close: () => undefined,
    },
  });
  const configuration = { localNodeId: 1, clusterName: 'c' };
  const goOn = async (nowMs: number): Promise<void> => {
    watch.goOn(cluster.state, configuration, nowMs);
    await new Promise(setImmediate);
  };
  return {
    cluster,
    storage,
    bridges,
    watched,
    goOn,
    report: (nowMs: number) => watch.report(nowMs),
    problem: () => watch.problem,
  };
}

t.test('the storage and bridges of all machines are watched, and those of removed ones no more', async (t) => {
  const { cluster, watched, goOn } = world();
  await goOn(0);
  await goOn(1_000);
  t.equal(watched.length, 2, 'not more often than every 5 s');
  await goOn(5_000);
  t.same(watched.slice(2), [
    ['/dev/vg/c', '/srv/nas/a.img', '/srv/nas/b.img'],
    ['br0', 'br1'],
  ]);
  delete cluster.state.services['vm:2'];
  await goOn(10_000);
  t.same(watched.slice(4), [['/srv/nas/a.img', '/srv/nas/b.img'], ['br0']]);
});

t.test('silent storage is reported with the machines that need it', async (t) => {
  const { storage, goOn, report } = world();
  await goOn(0);
  const condition = { watchedMs: 0, answeredMs: 60_000, isCached: false, error: null };
  storage.set('/srv/nas/a.img', { ...condition, place: '/srv/nas' });
  storage.set('/dev/vg/c', { ...condition, place: '/dev/vg/c', error: 'EIO' });
  const ok = { silentS: 0, error: null, sids: [] };
  const all = [
    { place: '/srv/nas', ...ok },
    { place: '/dev/vg/c', ...ok },
  ];
  t.same(report(79_000).supplies?.storage, all, 'it is asked only every 10 s');
  t.match(report(80_000).supplies?.storage, [
    { silentS: 20, sids: [] },
    { silentS: 20, sids: [] },
  ]);
  t.same(report(90_000).supplies?.storage, [
    { place: '/srv/nas', silentS: 30, error: null, sids: ['vm:1'] },
    { place: '/dev/vg/c', silentS: 30, error: 'EIO', sids: ['vm:2'] },
  ]);
  storage.set('/srv/nas/a.img', { ...condition, place: '/srv/nas', answeredMs: 91_000 });
  t.same(
    report(100_000).supplies?.storage[0],
    { place: '/srv/nas', silentS: 0, error: null, sids: ['vm:1'], isSuspect: true },
    'it may fail again',
  );
  storage.set('/srv/nas/a.img', { ...condition, place: '/srv/nas', answeredMs: 690_000 });
  t.same(report(690_000).supplies?.storage[0], all[0], 'it has been well for ten minutes');
  storage.set('/srv/nas/a.img', { ...condition, place: '/srv/nas', answeredMs: null, watchedMs: null });
  t.same(report(90_000).supplies?.storage.length, 1, 'nobody has asked');
});

t.test('storage that nobody watches is told', async (t) => {
  const { storage, problem } = world();
  t.equal(problem(), null);
  const condition = { place: '/srv/nas', watchedMs: null, answeredMs: null, isCached: false, error: 'connect ENOENT' };
  storage.set('/srv/nas/a.img', condition);
  t.match(problem(), /holdfast-probe does not run: run 'systemctl/);
});

t.test('a bridge that has lost its uplink is told apart from a private one', async (t) => {
  const { bridges, goOn, report } = world();
  const uplink = (hasCarrier: boolean) => [{ name: 'eth1', hasCarrier }];
  bridges.push({ bridge: 'br0', exists: true, uplinks: uplink(true), heardMs: new Map([[2, 9_000]]) });
  bridges.push({ bridge: 'private', exists: true, uplinks: [], heardMs: new Map() });
  await goOn(10_000);
  t.same(report(10_000).supplies?.bridges, [{ bridge: 'br0', downS: 0, deafS: 0, sids: [] }]);
  t.match(
    report(39_000).supplies?.bridges,
    [{ downS: 0, deafS: 30, sids: ['vm:1', 'vm:2'] }],
    'the switch forwards nothing',
  );
  bridges[0] = { bridge: 'br0', exists: true, uplinks: uplink(false), heardMs: new Map([[2, 9_000]]) };
  await goOn(20_000);
  t.match(report(50_000).supplies?.bridges, [{ bridge: 'br0', downS: 30, sids: ['vm:1', 'vm:2'] }]);
  bridges[0] = { bridge: 'br0', exists: true, uplinks: [], heardMs: new Map([[2, 9_000]]) };
  t.match(report(50_000).supplies?.bridges, [{ bridge: 'br0', downS: 30 }], 'its card has gone');
});

t.test('a beacon ends the outage of an uplink, even if nobody has seen its carrier', async (t) => {
  const { bridges, goOn, report } = world();
  const heardMs = new Map([[2, 9_000]]);
  bridges.push({ bridge: 'br0', exists: true, uplinks: [{ name: 'eth1', hasCarrier: false }], heardMs });
  await goOn(10_000);
  await goOn(35_000);
  heardMs.set(2, 38_000);
  t.same(report(40_000).supplies?.bridges, [{ bridge: 'br0', downS: 0, deafS: 0, sids: [] }]);
  await goOn(45_000);
  t.match(report(50_000).supplies?.bridges, [{ downS: 12 }], 'the next outage counts from that beacon');
});

t.test('an uplink that has its carrier again is not reported as lost', async (t) => {
  const { bridges, goOn, report } = world();
  const uplink = { name: 'eth1', hasCarrier: false };
  bridges.push({ bridge: 'br0', exists: true, uplinks: [uplink], heardMs: new Map([[2, 9_000]]) });
  await goOn(10_000);
  uplink.hasCarrier = true;
  t.match(report(40_000).supplies?.bridges, [{ downS: 0 }]);
});
