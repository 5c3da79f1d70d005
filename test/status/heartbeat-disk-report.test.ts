import t from 'tap';
import { textsOf } from '../../src/core/problem.js';
import type { NodeReport, SharedStorage, StorageReport } from '../../src/core/protocol/messages.js';
import { Notifications } from '../../src/notify/notifications.js';
import type { DiskCondition, HeartbeatDisk } from '../../src/ports/heartbeat-disk.js';
import type { Notification } from '../../src/ports/notifier.js';
import { reportInputOf } from '../../src/sim/world/reports.js';
import { diskReport, heartbeatDiskWarnings, storageReport } from '../../src/status/heartbeat-disk/report.js';
import { heartbeatDiskStatus } from '../../src/status/heartbeat-disk/verdict.js';
import { timingReport } from '../../src/status/status.js';
import { Decoder, encode } from '../../src/wire/codec.js';
import { world } from '../fixtures/agent/fake-ports.js';
import { add } from '../fixtures/core/add-resource.js';
import { heartbeat } from '../fixtures/core/heartbeat.js';
import { voters } from '../fixtures/core/link-reports.js';
import { newWorld } from '../fixtures/sim/simulated-cluster.js';

const good: DiskCondition = { path: '/mnt/ha', id: 'a1', tookMs: 2, answeredMs: 1, problem: null };
const hanging = { ...good, problem: 'does not answer: check its storage' };
const hearsAll = { heardIds: [1, 2, 3], missedIds: [] };
const nfs: SharedStorage = { id: 'nas:/ha', path: '/mnt/ha', mayBeLocal: false, against: null };

const plainLoad: NodeReport = {
  sinceIndex: 0,
  node: { cpus: 1, memoryBytes: 1, usedCpus: 0, usedMemoryBytes: 0 },
  otherGuests: 0,
  services: [],
  obstacles: [],
};

/** One for each node. Null: the node is unreachable. Undefined: it reports no storage. */
type Reports = readonly (StorageReport | undefined | null)[];

/** A cluster as node 1 sees it. */
function clusterOf(...reports: Reports) {
  const loads = reports.map((storage) => (storage ? { ...plainLoad, storage } : storage === null ? null : plainLoad));
  const peer = { incarnation: 'i', heartbeat: null, loadMs: 0, heardMs: 0 };
  const peers = new Map(loads.map((load, i) => [i + 1, { ...peer, nodeId: i + 1, load }]));
  const hearing = { ...hearsAll, heardIds: hearsAll.heardIds.filter((nodeId) => reports[nodeId - 1]?.pulseDisk) };
  return {
    configuration: {},
    electorate: voters(reports.length),
    peers,
    selfId: 1,
    heartbeats: { report: loads[0] ?? null },
    disk: { slots: new Map(), hearing },
    links: { sentMs: 0 },
  };
}

const withDisk = (condition: DiskCondition | null, ...shared: readonly SharedStorage[]) =>
  storageReport(condition, hearsAll, shared);
const states = (...reports: Reports) => heartbeatDiskStatus(clusterOf(...reports))?.nodes.map(({ state }) => state);
const warnings = (...reports: Reports) =>
  textsOf(
    (['failed', 'missing', 'slow'] as const).flatMap((fault) =>
      heartbeatDiskWarnings(heartbeatDiskStatus(clusterOf(...reports)), fault),
    ),
  );

t.test('the times of the heartbeat disk are accurate', async (t) => {
  const untilMs = 60_000;
  const options = { fenceBoundMs: 60_000, hasPulseDisk: true };
  const world = newWorld({ seed: 1, nodes: 3, options });
  for (const { nodeId } of world.nodes)
    world.at(10_000, () => void world.request('node1', { ...add(`vm:${nodeId}`), nodeId }));
  await world.run(untilMs);
  const timing = (): ReadonlyMap<string, number> => {
    const { agent } = world.node(1);
    const lines = agent === null ? [] : timingReport(agent.node, 'measured').lines;
    return new Map(lines.map(({ name, valueMs }) => [name, valueMs]));
  };
  const times = timing();
  const stopMs = times.get('cut off: services stop') ?? 0;
  const writeMs = times.get('longest write to the disk') ?? 0;
  t.strictSame([stopMs, times.get('cut off: stop by force'), writeMs], [13_333, 30_000, 7_800]);

  world.partition([[1, 2], [3]]);
  t.ok(await world.runUntil(() => world.node(3).running.size === 0, untilMs + stopMs + 5_000));
  t.ok(world.nowMs >= untilMs + stopMs - 2_000, 'the resources stop at the predicted time');

  world.heal();
  await world.runFor(30_000);
  world.setHeartbeatDisk([1, 2, 3], { writeMs });
  world.partition([]);
  await world.runFor(300_000);
  t.strictSame(world.resets, [], 'a disk as slow as this saves all nodes');

  world.heal();
  world.setHeartbeatDisk([1, 2, 3], null);
  await world.runFor(15_000);
  await Promise.all([
    world.request('node1', { type: 'options-set', changes: { isolated: 'keep' } }),
    world.runFor(30_000),
  ]);
  t.notOk(timing().has('cut off: services stop'), 'with the option isolated keep, they do not stop');
  const without = newWorld({ seed: 1, nodes: 1 });
  await without.run(10_000);
  const { agent } = without.node(1);
  t.notMatch(
    agent &&
      timingReport(agent.node, '')
        .lines.map(({ name }) => name)
        .join(),
    /cut off|disk/,
  );
});

t.test('there is no warning where no node has a heartbeat disk, or where all is well', async (t) => {
  t.equal(heartbeatDiskStatus(clusterOf(withDisk(null), undefined, null)), null);
  t.strictSame(warnings(withDisk(good), withDisk(good), withDisk(good)), []);
  const outage = [withDisk(good), null, null] as const;
  t.strictSame(states(...outage), ['unknown', 'unknown', 'unknown'], 'no node confirms that node1 is heard');
  t.strictSame(warnings(...outage), [], 'unreachable nodes may well reach the disk');
  t.equal(heartbeatDiskStatus(clusterOf(...outage))?.isReachedByMajority, false);
});

t.test('each fault names its nodes, the consequence, and the remedy', async (t) => {
  const one = withDisk(good);
  t.strictSame(warnings(one, one, withDisk(hanging)), [
    'node3 cannot reach the heartbeat disk, so it would self-fence in a total network outage: /mnt/ha does not answer: check its storage',
  ]);
  t.match(warnings(one, withDisk({ ...good, id: 'b2' }), one), [
    /^node2 does not see the same heartbeat disk as node1 and node3, so it would self-fence.*: check that \/mnt\/ha is mounted .* the same storage$/,
  ]);
  t.strictSame(warnings(one, withDisk({ ...good, id: 'b2', path: '/srv/b' }), one), [
    "node2 is configured with a different heartbeat disk (/srv/b instead of /mnt/ha), so it would self-fence in a total network outage: correct or remove heartbeatDisk in holdfast.conf there, restart holdfastd, and run 'holdfast disk set /mnt/ha'",
  ]);
  t.match(warnings(withDisk(null), one, one), [/^node1 has no heartbeat disk, .*: run 'holdfast disk set \/mnt\/ha'$/]);
  t.match(warnings(one, withDisk(hanging), withDisk(hanging)), [
    /^node2 and node3 cannot reach the heartbeat disk, and the disk protects no node, because no majority/,
  ]);
  t.match(warnings(one, withDisk({ ...good, tookMs: 1_000 }), one), [/takes 1\.0 s on node2, so nodes may self-fence/]);
  t.strictSame(warnings(one, withDisk({ ...good, tookMs: 999 }), one), []);
});

t.test('whatever the disk reports, the other nodes accept the heartbeat', async (t) => {
  const long = 'x'.repeat(10_000);
  const shared = Array.from({ length: 500 }, (_, i) => ({ ...nfs, id: `nas:/${i}`, against: long }));
  const conditions = [
    { ...good, path: long, id: long, problem: long },
    { ...good, tookMs: Number.NaN },
    { ...good, tookMs: Number.POSITIVE_INFINITY },
    { ...good, tookMs: -1 },
  ];
  for (const condition of conditions) {
    const storage = storageReport(condition, hearsAll, [...shared, { ...nfs, path: long }, nfs]);
    const message = heartbeat(1, {}, { load: { ...plainLoad, storage } });
    const [bytes = new Uint8Array()] = encode(message, 1, 1_000_000);
    t.strictSame(new Decoder().decode('1/1', bytes), { type: 'message', message });
    t.strictSame(storage.shared[0], nfs, 'what suits comes first');
  }
});

t.test('candidates are compared over all nodes', async (t) => {
  const lun: SharedStorage = { id: 'wwn-1', path: '/dev/disk/by-id/wwn-1', mayBeLocal: true, against: null };
  const local = { ...lun, id: 'wwn-2' };
  const moved = { ...nfs, id: 'nas:/b', path: '/b' };
  const { candidates } = diskReport(
    clusterOf(
      withDisk(null, nfs, lun, local, moved),
      withDisk(null, nfs, { ...lun, against: 'it is mounted at /srv' }, { ...moved, path: '/c' }),
      withDisk(null, nfs, moved),
      null,
      undefined,
    ),
  );
  t.strictSame(candidates, [
    { id: 'nas:/ha', path: '/mnt/ha', missingOn: [], against: [] },
    {
      id: 'nas:/b',
      path: '/b',
      missingOn: [],
      against: ['its path on node2 is /c, but must be the same on all nodes'],
    },
    { id: 'wwn-1', path: '/dev/disk/by-id/wwn-1', missingOn: ['node3'], against: ['it is mounted at /srv on node2'] },
  ]);
});

t.test(
  'an agent reports the state of its disk, and a disk that fails for a minute causes a notification',
  async (t) => {
    let condition = good;
    const pulseDisk: HeartbeatDisk = {
      start: () => undefined,
      configure: () => undefined,
      follow: () => undefined,
      write: () => undefined,
      close: () => undefined,
      get condition() {
        return condition;
      },
    };
    const loads = { node: () => plainLoad.node, otherGuests: () => 0, services: () => [] };
    const all = world(undefined, { loads, pulseDisk });
    const sent: Notification[] = [];
    const notifier = { send: (each: Notification) => void sent.push(each), test: async () => [] };
    new Notifications({
      agent: all.agent,
      input: () => reportInputOf(all, all.agent),
      notifier,
      clock: all.clock,
      log: { error: (_detail, text) => void t.fail(text) },
    }).start();
    await all.settle(15_000);
    const told = () => all.agent.node.cluster?.peers.get(1)?.load?.storage?.pulseDisk;
    t.strictSame(told(), {
      path: '/mnt/ha',
      id: 'a1',
      tookMs: 2,
      problem: null,
      hearing: { heardIds: [], missedIds: [] },
    });
    condition = hanging;
    await all.settle(50_000);
    t.equal(told()?.problem, hanging.problem);
    condition = good;
    await all.settle(15_000);
    t.strictSame(sent, [], 'a short failure is no news');
    condition = hanging;
    await all.settle(75_000);
    condition = good;
    await all.settle(15_000);
    t.strictSame(
      sent.map(({ status, event, title }) => `${status} ${event}: ${title}`),
      [
        'problem pulse-disk-failed: node1 cannot reach the heartbeat disk',
        'solved pulse-disk-failed: All nodes can reach the heartbeat disk again',
      ],
    );
    t.match(
      sent[0]?.text,
      /\nnode1 cannot reach the heartbeat disk, .*: \/mnt\/ha does not answer: check its storage\nSee heartbeat-disk-failed in holdfast-warnings\(7\)\.$/,
    );
  },
);
