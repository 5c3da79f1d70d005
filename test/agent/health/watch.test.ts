import t from 'tap';
import { HealthWatch } from '../../../src/agent/health/watch.js';
import { ruleInput } from '../../../src/control/changes/planned-change.js';
import type { Peer, Peers } from '../../../src/core/log/membership.js';
import { faultsToReport, oldFaults } from '../../../src/core/manager/health/faults.js';
import { compileRules } from '../../../src/core/placement/compiled-rules.js';
import type { Rule, ServiceRecord } from '../../../src/core/state/cluster-state.js';
import type { BridgeCondition } from '../../../src/ports/guest-networks.js';
import type { Guests, HealthNeeds, ResourceDriver } from '../../../src/ports/resource-driver.js';
import type { StorageCondition } from '../../../src/ports/storage-watch.js';
import { lockTimes } from '../../../src/status/health.js';
import { reportedDetails } from '../../../src/status/node-details.js';
import { add } from '../../fixtures/core/add-resource.js';
import { ManagerWorld } from '../../fixtures/core/manager-world.js';

const supplies: Readonly<Record<string, HealthNeeds>> = {
  'vm:1': { disks: ['/srv/nas/a.img', '/srv/nas/b.img'], bridges: ['br0'] },
  'vm:2': { disks: ['/dev/vg/c'], bridges: ['br0', 'br1'] },
};

/** A node with two VMs, of which it runs the first. */
function world() {
  const cluster = new ManagerWorld(2);
  for (const sid of Object.keys(supplies)) cluster.run(add(sid));
  const storage = new Map<string, StorageCondition>();
  const bridges: BridgeCondition[] = [];
  const watched: (readonly string[])[] = [];
  const asked = { isInUse: (_disk: string): boolean => false };
  const peers: Peers = new Map();
  const guests: Pick<Guests, 'healthNeedsOf' | 'versionOfNeeds'> = {
    versionOfNeeds: ({ definition }) => definition,
    healthNeedsOf: async ({ sid }) => supplies[sid] ?? Promise.reject(new Error('no definition')),
  };
  const watch = new HealthWatch({
    drivers: new Map([['vm', { guests } as ResourceDriver]]),
    storageWatch: {
      watch: (paths, isInUse) => {
        watched.push(paths);
        if (isInUse !== undefined) asked.isInUse = isInUse;
      },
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
  const advance = async (nowMs: number): Promise<void> => {
    watch.advance(cluster.state, configuration, nowMs, () => ({
      nodeName: 'node1',
      rules: () => compileRules(ruleInput(cluster.state, ['node1', 'node2'])),
      peers,
    }));
    await new Promise(setImmediate);
  };
  return {
    watch,
    cluster,
    storage,
    bridges,
    watched,
    asked,
    peers,
    /** The warnings, if only this node reports. */
    told: (nowMs: number) => faultsToReport(new Map([[1, watch.report(nowMs)]])).map(({ name }) => name),
    advance,
    report: (nowMs: number) => watch.report(nowMs),
    problem: () => watch.problem?.text ?? null,
  };
}

/** Changes the record of a resource, as the log would. */
function set({ state }: ManagerWorld, sid: string, change: Partial<ServiceRecord>): void {
  const service = state.services[sid];
  if (service !== undefined) state.services[sid] = { ...service, ...change };
}

function runsOn(nodeId: number): Partial<ServiceRecord> {
  return { state: 'started', running: true, nodeId };
}

function peerWith(parts: object): Peer {
  return { nodeId: 2, incarnation: null, heartbeat: null, load: null, loadMs: 0, heardMs: 0, ...parts };
}

t.test('the storage and bridges of all VMs are monitored, until the VM is removed', async (t) => {
  const { cluster, watched, advance } = world();
  await advance(0);
  await advance(1_000);
  t.equal(watched.length, 2, 'not more often than every 5 s');
  await advance(5_000);
  t.same(watched.slice(2), [
    ['/dev/vg/c', '/srv/nas/a.img', '/srv/nas/b.img'],
    ['br0', 'br1'],
  ]);
  delete cluster.state.services['vm:2'];
  await advance(10_000);
  t.same(watched.slice(4), [['/srv/nas/a.img', '/srv/nas/b.img'], ['br0']]);
});

t.test("an NFS server's lease reaches the status and the timing report", async (t) => {
  const { storage, advance, report } = world();
  await advance(0);
  const locks = { leaseS: 45 };
  storage.set('/srv/nas/a.img', { place: '/srv/nas', watchedMs: 0, answeredMs: 0, error: null, locks });
  t.match(reportedDetails(report(1_000)).storage, [{ name: '/srv/nas', locks }]);
  t.match(lockTimes([null, report(1_000)]), [{ name: 'NFS lock: /srv/nas', valueMs: 45_000 }]);
});

t.test('hung storage is reported with the VMs that need it', async (t) => {
  const { storage, advance, report } = world();
  await advance(0);
  const condition = { watchedMs: 0, answeredMs: 60_000, error: null };
  storage.set('/srv/nas/a.img', { ...condition, place: '/srv/nas' });
  storage.set('/dev/vg/c', { ...condition, place: '/dev/vg/c', error: 'EIO' });
  const ok = { silentS: 0, error: null, isRead: true, sids: [] };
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
    { place: '/srv/nas', silentS: 0, error: null, isRead: true, sids: ['vm:1'], isSuspect: true },
    'it may fail again',
  );
  storage.set('/srv/nas/a.img', { ...condition, place: '/srv/nas', answeredMs: 690_000 });
  t.same(report(690_000).supplies?.storage[0], all[0], 'it has been well for ten minutes');
  storage.set('/srv/nas/a.img', { ...condition, place: '/srv/nas', answeredMs: null, watchedMs: null });
  t.same(report(90_000).supplies?.storage.length, 1, 'it has not been probed');
});

t.test('unmonitored storage is reported', async (t) => {
  const { storage, advance, problem } = world();
  await advance(0);
  t.equal(problem(), null);
  const condition = { place: '/srv/nas', watchedMs: null, answeredMs: null, error: 'connect ENOENT' };
  storage.set('/srv/nas/a.img', condition);
  t.match(problem(), /holdfast-probe is not running: run 'systemctl/);
  storage.set('/srv/nas/a.img', { ...condition, error: 'qemu-io cannot be run' });
  t.match(problem(), /is not monitored on this node \(qemu-io cannot be run\): install/);
});

t.test('VMs do not wait for the first probe of storage that cannot be monitored', async (t) => {
  const unprobed = { place: '/srv/nas', watchedMs: null, answeredMs: null, error: null };
  /** Returns when a new agent stops reporting that it is still probing. */
  async function checkedAfterS(condition: StorageCondition): Promise<number> {
    const { storage, bridges, advance, report } = world();
    for (const disk of Object.values(supplies).flatMap(({ disks }) => disks)) storage.set(disk, condition);
    for (const bridge of ['br0', 'br1'])
      bridges.push({ bridge, exists: true, uplinks: [], heardMs: new Map(), isCarrierOnly: true });
    for (let nowMs = 0; nowMs < 600_000; nowMs += 5_000) {
      await advance(nowMs);
      if (report(nowMs).supplies?.isLooking === undefined) return nowMs / 1_000;
    }
    return Number.POSITIVE_INFINITY;
  }
  t.equal(await checkedAfterS({ ...unprobed, watchedMs: 0, answeredMs: 0 }), 5, 'it answers');
  t.equal(await checkedAfterS({ ...unprobed, error: 'connect ENOENT' }), 20, 'holdfast-probe is not running');
  t.equal(await checkedAfterS({ ...unprobed, error: 'qemu-io cannot be run' }), 20, 'qemu-io is missing');
  t.equal(await checkedAfterS({ ...unprobed, answeredMs: 0, error: 'connect closed' }), 20, 'the monitor has ended');
  t.equal(await checkedAfterS({ ...unprobed, watchedMs: 0, refusal: 'permission denied' }), 20, 'it has no access');
  t.equal(await checkedAfterS(unprobed), 120, 'a monitor that is still starting may yet find a fault');
});

t.test('after a rejoin, storage and networks are unchecked until they have answered or count as faulty', async (t) => {
  async function checkedAfterS(diskMs: number, beaconMs: number): Promise<number> {
    const { watch, storage, bridges, advance, report } = world();
    const answer = (answeredMs: number, heardMs: number): void => {
      storage.set('/dev/vg/c', { place: 'vg', watchedMs: 0, answeredMs, error: null });
      const uplinks = [{ name: 'eth1', hasCarrier: true, linkUps: 0 }];
      bridges[0] = { bridge: 'br0', exists: true, uplinks, heardMs: new Map([[2, heardMs]]) };
    };
    report(0);
    answer(199_000, 199_000);
    await advance(200_000);
    t.equal(report(200_000).supplies?.isLooking, undefined);
    watch.noteRejoin(200_000);
    t.equal(report(200_000).supplies?.isLooking, true);
    for (let afterMs = 1_000; afterMs < 60_000; afterMs += 1_000) {
      const nowMs = 200_000 + afterMs;
      answer(afterMs >= diskMs ? nowMs : 199_000, afterMs >= beaconMs ? nowMs : 199_000);
      await advance(nowMs);
      if (watch.hasChanged(nowMs) && report(nowMs).supplies?.isLooking === undefined) return afterMs / 1_000;
    }
    return Number.POSITIVE_INFINITY;
  }
  t.equal(await checkedAfterS(7_000, 1_000), 7, 'both answer');
  t.equal(await checkedAfterS(Number.POSITIVE_INFINITY, 1_000), 19, 'the storage hangs');
  t.equal(await checkedAfterS(1_000, Number.POSITIVE_INFINITY), 4, 'the switch forwards nothing');
});

t.test('a bridge that has lost its uplink is distinguished from a private one', async (t) => {
  const { bridges, advance, report } = world();
  const uplink = (hasCarrier: boolean) => [{ name: 'eth1', hasCarrier, linkUps: 0 }];
  bridges.push({ bridge: 'br0', exists: true, uplinks: uplink(true), heardMs: new Map([[2, 9_000]]) });
  bridges.push({ bridge: 'private', exists: true, uplinks: [], heardMs: new Map() });
  await advance(10_000);
  t.same(report(10_000).supplies?.bridges, [{ bridge: 'br0', downS: 0, deafS: 0, sids: [] }]);
  t.match(
    report(39_000).supplies?.bridges,
    [{ downS: 0, deafS: 30, sids: ['vm:1', 'vm:2'] }],
    'the switch forwards nothing',
  );
  bridges[0] = { bridge: 'br0', exists: true, uplinks: uplink(false), heardMs: new Map([[2, 9_000]]) };
  await advance(20_000);
  t.match(report(50_000).supplies?.bridges, [{ bridge: 'br0', downS: 30, sids: ['vm:1', 'vm:2'] }]);
  bridges[0] = { bridge: 'br0', exists: true, uplinks: [], heardMs: new Map([[2, 9_000]]) };
  t.match(report(50_000).supplies?.bridges, [{ bridge: 'br0', downS: 30 }], 'its card has gone');
});

t.test('an uplink without a carrier is down, whatever beacons arrive', async (t) => {
  const { bridges, advance, report } = world();
  const heardMs = new Map([[2, 9_000]]);
  const uplink = { name: 'eth1', hasCarrier: false, linkUps: 0 };
  bridges.push({ bridge: 'br0', exists: true, uplinks: [uplink], heardMs });
  await advance(10_000);
  heardMs.set(2, 38_000);
  await advance(39_000);
  t.match(report(40_000).supplies?.bridges, [{ downS: 30 }]);
  uplink.linkUps = 1;
  await advance(45_000);
  t.match(report(50_000).supplies?.bridges, [{ downS: 12 }], 'unless it has been up between two polls');
});

t.test('a short link loss raises no alarm while spanning tree blocks the port', async (t) => {
  const hearing = { supplies: { storage: [], bridges: [{ bridge: 'br0', downS: 0, deafS: 0, sids: [] }] } };
  /** Returns the seconds of silence after which it counts as a fault. */
  const countsAfterS = async (linkUpsAfter: (silentS: number) => number): Promise<number | null> => {
    const { bridges, advance, report } = world();
    const uplink = { name: 'eth1', hasCarrier: true, linkUps: 0 };
    bridges.push({ bridge: 'br0', exists: true, uplinks: [uplink], heardMs: new Map([[2, 100_000]]) });
    await advance(0);
    for (let silentS = 0; silentS < 200; silentS += 5) {
      const nowMs = 100_000 + silentS * 1_000;
      uplink.linkUps = linkUpsAfter(silentS);
      await advance(nowMs);
      const loads = [report(nowMs), hearing, hearing];
      if (oldFaults(new Map(loads.entries())).length > 0) return silentS;
    }
    return null;
  };
  t.equal(await countsAfterS(() => 0), 30);
  t.equal(await countsAfterS((silentS) => (silentS < 5 ? 0 : 1)), 45, 'spanning tree is done after 36 s');
  t.equal(await countsAfterS((silentS) => silentS), 65, 'a link that keeps flapping');
});

t.test('a node without beacons reports only its carrier', async (t) => {
  const { bridges, advance, report } = world();
  const uplink = { name: 'eth1', hasCarrier: true, linkUps: 0 };
  bridges.push({ bridge: 'br0', exists: true, uplinks: [uplink], heardMs: new Map(), isCarrierOnly: true });
  await advance(0);
  t.same(report(60_000).supplies?.bridges, [{ bridge: 'br0', downS: 0, deafS: 0, isCarrierOnly: true, sids: [] }]);
  uplink.hasCarrier = false;
  await advance(60_000);
  t.match(report(90_000).supplies?.bridges, [{ downS: 30 }]);
  bridges[0] = { bridge: 'br0', exists: false, uplinks: [], heardMs: new Map(), isCarrierOnly: true };
  await advance(90_000);
  t.match(report(100_000).supplies?.bridges, [{ downS: 40 }], 'its NIC has gone');
});

t.test('an uplink that has its carrier again is not reported as lost', async (t) => {
  const { bridges, advance, report } = world();
  const uplink = { name: 'eth1', hasCarrier: false, linkUps: 0 };
  bridges.push({ bridge: 'br0', exists: true, uplinks: [uplink], heardMs: new Map([[2, 9_000]]) });
  await advance(10_000);
  uplink.hasCarrier = true;
  t.match(report(40_000).supplies?.bridges, [{ downS: 0 }]);
});

const failing = { place: '/dev/vg', watchedMs: 0, answeredMs: null, error: 'EIO' };

t.test('a fault raises no alarm if it only affects VMs that may not run here', async (t) => {
  const { cluster, storage, advance, report, told } = world();
  storage.set('/dev/vg/c', failing);
  set(cluster, 'vm:2', runsOn(2));
  await advance(0);
  await advance(5_000);
  t.same(told(60_000), ['/dev/vg']);
  const nodes = [{ name: 'node2', priority: 0 }];
  const rule: Rule = {
    id: 'home',
    type: 'node-affinity',
    affinity: 'positive',
    resources: ['vm:2'],
    nodes,
    strict: true,
    disabled: false,
    comment: '',
  };
  cluster.run({ type: 'rule-set', mode: 'add', rule });
  await advance(60_000);
  t.same(told(60_000), []);
  t.match(report(60_000).supplies?.storage, [{ sids: ['vm:2'] }], 'the manager knows it if the rule is removed');
  set(cluster, 'vm:2', runsOn(1));
  await advance(65_000);
  t.same(told(65_000), ['/dev/vg'], 'it is here all the same');
});

t.test('a volume that another resource activates counts only where that runs', async (t) => {
  const { cluster, storage, advance, report, told } = world();
  cluster.run(add('ocf:volume'));
  set(cluster, 'ocf:volume', runsOn(2));
  set(cluster, 'vm:2', { ...runsOn(2), requires: ['ocf:volume'] });
  storage.set('/dev/vg/c', failing);
  await advance(0);
  await advance(5_000);
  t.same(report(60_000).supplies?.storage, [], 'it is neither lost nor healthy');
  storage.set('/dev/vg/c', { ...failing, error: null });
  t.same(told(60_000), ['/dev/vg'], 'a hang is never by design');
  storage.set('/dev/vg/c', failing);
  set(cluster, 'ocf:volume', runsOn(1));
  await advance(60_000);
  t.same(report(70_000).supplies?.storage, [], 'the errors are older than the activation');
  t.same(told(90_000), ['/dev/vg']);
});

t.test('storage without any of the disks is not reported', async (t) => {
  const { storage, advance, report } = world();
  await advance(0);
  storage.set('/srv/nas/a.img', { place: '/', watchedMs: 0, answeredMs: 55_000, error: null, isAbsent: true });
  storage.set('/dev/vg/c', { place: '/dev/vg/c', watchedMs: null, answeredMs: null, error: null, isAbsent: true });
  t.same(report(60_000).supplies?.storage, []);
});

t.test('a refusal from the start is a fault once another node has read the storage', async (t) => {
  const { storage, peers, advance, report, told, problem } = world();
  storage.set('/dev/vg/c', { ...failing, error: 'EACCES', refusal: 'permission denied' });
  const hear = (nowMs: number, more: object) => {
    const supplies = { storage: [{ place: '/dev/vg', silentS: 0, error: null, sids: [], ...more }], bridges: [] };
    peers.set(2, peerWith({ load: { supplies }, loadMs: nowMs }));
    return advance(nowMs);
  };
  await hear(60_000, {});
  t.same(report(60_000).supplies?.storage, [], 'a released agent says the same if it is refused');
  t.match(problem(), /^the storage \/dev\/vg is not monitored, .*\(permission denied\)/);
  await hear(65_000, { isRead: true });
  t.same([told(65_000), problem()], [['/dev/vg'], null]);
  await hear(70_000, { silentS: 40 });
  t.same(told(70_000), ['/dev/vg'], 'it does not get better when the other node loses it too');
});

t.test('of a volume group, only the VMs on the failed disk are affected', async (t) => {
  const { storage, advance, report } = world();
  await advance(0);
  storage.set('/dev/vg/c', failing);
  storage.set('/srv/nas/a.img', { ...failing, answeredMs: 60_000, error: null });
  t.same(report(60_000).supplies?.storage, [{ place: '/dev/vg', silentS: 60, error: 'EIO', sids: ['vm:2'] }]);
});

t.test('a disk is no longer in use here as soon as its VM begins to migrate', async (t) => {
  const { cluster, asked, watched, advance, watch } = world();
  set(cluster, 'vm:1', runsOn(1));
  await advance(0);
  await advance(5_000);
  t.same(watched.at(-2), ['/srv/nas/a.img', '/srv/nas/b.img', '/dev/vg/c'], 'those in use come first');
  t.same([asked.isInUse('/srv/nas/a.img'), asked.isInUse('/dev/vg/c')], [true, false]);
  watch.noteResult('vm:1', { outcome: 'stopped' });
  t.equal(asked.isInUse('/srv/nas/a.img'), false, 'it was migrated with virsh');
  watch.noteResult('vm:1', { outcome: 'running' });
  t.equal(asked.isInUse('/srv/nas/a.img'), true);
  set(cluster, 'vm:1', { state: 'migrate' });
  t.equal(asked.isInUse('/srv/nas/a.img'), false);
});
