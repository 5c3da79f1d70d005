import t from 'tap';
import { textsOf } from '../../src/core/problem.js';
import type { BridgeHealth, HealthReport, StorageHealth } from '../../src/core/protocol/messages.js';
import { healthObstacles, healthWarnings, lostSupplies } from '../../src/status/health.js';
import { add } from '../fixtures/core/add-resource.js';
import { ManagerWorld } from '../fixtures/core/manager-world.js';

const load = {
  sinceIndex: 0,
  node: { cpus: 1, memoryBytes: 1, usedCpus: 0, usedMemoryBytes: 0 },
  otherGuests: 0,
  services: [],
  obstacles: [],
};

/** The warnings that follow from the reports of node1, node2 and so on. */
function told(...reports: readonly (Partial<HealthReport> | null)[]): string[] {
  const nodes = reports.map((_, i) => ({ nodeId: i + 1, name: `node${i + 1}`, votes: 1 }));
  const peers = new Map(
    reports.map((supplies, i) => {
      const report = supplies === null ? load : { ...load, supplies: { storage: [], bridges: [], ...supplies } };
      return [i + 1, { nodeId: i + 1, incarnation: null, heartbeat: null, heardMs: 0, loadMs: 0, load: report }];
    }),
  );
  const world = new ManagerWorld(3);
  for (const sid of ['vm:1', 'vm:2', 'vm:3']) world.run({ ...add(sid), nodeId: sid === 'vm:3' ? 1 : 2 });
  world.settle();
  const cluster = { electorate: { nodes, expectedVotes: reports.length }, peers };
  return textsOf(healthWarnings(lostSupplies(world.state, cluster, 0)));
}

const storage = (change: Partial<StorageHealth> = {}) => ({
  storage: [{ place: '/srv/nas', silentS: 0, error: null, sids: [], ...change }],
});
const bridge = (change: Partial<BridgeHealth> = {}) => ({
  bridges: [{ bridge: 'br0', downS: 0, deafS: 0, sids: [], ...change }],
});

t.test('storage that one node cannot read is distinguished from storage that has failed', async (t) => {
  t.same(told(storage(), storage({ silentS: 29 }), storage()), [], 'it may come back');
  const silent = storage({ silentS: 180, sids: ['vm:1', 'vm:2', 'vm:3'] });
  t.same(told(storage(), silent, storage(), null), [
    'node2 cannot read /srv/nas (for 3 min), while node1 and node3 can; 2 resources there are affected: check the path from node2 to the storage',
  ]);
  t.same(told(storage({ silentS: 40, error: 'EIO' }), silent), [
    'node1 cannot read /srv/nas (for 40 s, EIO), and no other node can either: repair the storage',
    'node2 cannot read /srv/nas (for 3 min), and no other node can either; 2 resources there are affected: repair the storage',
  ]);
  t.same(told(storage({ silentS: 40, sids: ['vm:1', 'vm:3'] }), null), [
    'node1 cannot read /srv/nas (for 40 s); vm:3 is affected: repair the storage',
  ]);
});

t.test('a bridge without an uplink is found, and one whose switch forwards nothing', async (t) => {
  t.same(told(bridge(), bridge({ downS: 60, deafS: 60, sids: ['vm:1'] }), bridge()), [
    'the bridge br0 on node2 has no uplink (for 60 s); vm:1 is affected: check its cable and switch port',
  ]);
  t.same(told(bridge(), bridge({ deafS: 300 }), bridge()), [
    'node2 receives no beacons on the bridge br0 (for 5 min), while node1 and node3 do: check its switch port',
  ]);
  t.same(told(bridge(), bridge({ deafS: null }), bridge()), [
    'node2 receives no beacons on the bridge br0, while node1 and node3 do: check its switch port',
  ]);
  t.same(told(bridge({ deafS: 40 }), bridge({ deafS: 40 })), [
    'node1 receives no beacons on the bridge br0 (for 40 s): check the switch',
    'node2 receives no beacons on the bridge br0 (for 40 s): check the switch',
  ]);
  t.same(told(bridge({ deafS: null }), bridge({ deafS: null })), [], 'these may be two networks');
});

t.test('lost storage prevents a move to a node, and a lost network only causes a warning', async (t) => {
  const supplies = { ...storage({ silentS: 40, sids: ['vm:1'] }), ...bridge({ downS: 40, sids: ['vm:2'] }) };
  const loads = new Map([[1, { supplies }]]);
  t.same(healthObstacles(loads, 1, 'vm:1'), [
    { sid: 'vm:1', text: "its storage /srv/nas is not responding: check the node's connection to it", prevents: true },
  ]);
  t.same(healthObstacles(loads, 1, 'vm:2'), [
    { sid: 'vm:2', text: 'its network br0 is down: check the cable and the switch', prevents: false },
  ]);
  t.same(healthObstacles(loads, 2, 'vm:1'), []);
});

t.test('the switch is not blamed if no other node could be heard', async (t) => {
  t.same(told(bridge({ deafS: 60 }), null), []);
});

t.test('a read-only file system and a VLAN are named as such', async (t) => {
  t.match(told(storage({ silentS: 40, error: 'EROFS' }), storage()), [/^node1 cannot write to \/srv\/nas .*read-only/]);
  t.match(told(bridge({ bridge: 'br0:5', downS: 40 })), [/^VLAN 5 of the bridge br0 on node1 has no uplink/]);
});

t.test('nodes without beacons are no evidence of silence', async (t) => {
  const quiet = bridge({ isCarrierOnly: true });
  t.same(told(bridge({ deafS: 100 }), quiet, quiet), []);
  t.same(told(bridge({ deafS: null }), quiet, quiet), []);
});

t.test('silence is attributed to spanning tree only on the link that has come up', async (t) => {
  const [deaf, settling] = [bridge({ deafS: 36 }), bridge({ deafS: 36, isSettling: true })];
  t.same(told(settling, deaf), [], 'of two nodes, neither hears the other');
  t.same(told(bridge({ deafS: null, isSettling: true }), bridge(), bridge()), [], 'it has just booted');
  t.match(told(deaf, settling, bridge(), bridge()), [/^node1 receives no beacons/]);
});
