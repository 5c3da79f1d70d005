import t from 'tap';
import { explain } from '../../../src/core/explain/explanation.js';
import type { BridgeHealth, HealthReport, NodeReport, StorageHealth } from '../../../src/core/protocol/messages.js';
import type { Command } from '../../../src/core/state/cluster-state.js';
import type { ClusterOptions } from '../../../src/core/state/settings.js';
import { add } from '../../fixtures/core/add-resource.js';
import { lossOf } from '../../fixtures/core/forecasts.js';
import { ManagerWorld } from '../../fixtures/core/manager-world.js';
import { restrict, together } from '../../fixtures/core/placement-world.js';

const machine = { cpus: 8, memoryBytes: 2 ** 36, usedCpus: 0, usedMemoryBytes: 0 };

function load(supplies: HealthReport): NodeReport {
  return { sinceIndex: 0, node: machine, otherGuests: 0, services: [], obstacles: [], supplies };
}

const place = '/srv/nas';
const bridge = 'br0';
const fine: HealthReport = {
  storage: [{ place, silentS: 0, error: null, sids: [] }],
  bridges: [{ bridge, downS: 0, deafS: 0, sids: [] }],
};

/** VMs that all run on node1, and need the same storage and the same bridge. */
class Cluster extends ManagerWorld {
  readonly #sids: readonly string[];

  constructor(nodes: number, guests: number, uselessNodes: ClusterOptions['uselessNodes']) {
    super(nodes);
    this.#sids = Array.from({ length: guests }, (_, i) => `vm:${i + 1}`);
    for (const sid of this.#sids) this.run({ ...add(sid), nodeId: 1 });
    this.run({ type: 'options-set', changes: { uselessNodes } });
    for (let nodeId = 1; nodeId <= nodes; nodeId++) {
      this.loads.set(nodeId, load(fine));
      this.reports.set(nodeId, { migratesLive: ['vm'], lookedThrough: 1_000 });
    }
    this.settle();
  }

  storage(nodeId: number, change: Partial<StorageHealth>, halted: readonly string[] = []): void {
    const storage = [{ place, silentS: 0, error: null, sids: this.#sids, ...change }];
    this.loads.set(nodeId, load({ ...fine, storage, halted }));
  }

  bridge(nodeId: number, change: Partial<BridgeHealth>): void {
    const bridges = [{ bridge, downS: 0, deafS: 0, sids: this.#sids, ...change }];
    this.loads.set(nodeId, load({ ...fine, bridges }));
  }

  /** The next steps of the manager, now or after another 25 s: `vm:1 migrate move 2`, for example. */
  next(): string[] {
    const now = this.round().map(shown);
    if (now.length > 0) return now;
    this.nowMs += 25_000;
    return this.round().map(shown);
  }

  /** Plays out everything that follows from a fault. */
  override settle(): number {
    super.settle();
    this.nowMs += 25_000;
    return super.settle();
  }

  on(nodeId: number): number {
    return Object.values(this.state.services).filter((service) => service.nodeId === nodeId).length;
  }
}

function shown(command: Command): string {
  if (command.type !== 'service-state') return command.type;
  return `${command.sid} ${command.state} ${command.memo.rescue} ${command.targetId}`;
}

t.test('VMs that are paused on an I/O error migrate live, if another node can read their storage', async (t) => {
  const cluster = new Cluster(2, 1, 'move');
  cluster.storage(1, { silentS: 29, error: 'EIO' }, ['vm:1']);
  t.same(cluster.next(), [], 'the storage may come back');
  cluster.storage(1, { silentS: 30, error: 'EIO' }, ['vm:1']);
  cluster.storage(2, { silentS: 20 });
  t.same(cluster.next(), [], 'node2 does not read it now');
  cluster.loads.set(2, load(fine));
  t.same(cluster.next(), ['vm:1 migrate move 2']);
  cluster.settle();
  t.match(cluster.service('vm:1'), { nodeId: 2, rescue: 'move', running: true });
});

t.test('a VM on hung storage is never migrated live', async (t) => {
  const cluster = new Cluster(2, 1, 'move');
  cluster.storage(1, { silentS: 500 });
  t.same(cluster.next(), []);
  cluster.loads.set(
    1,
    load({
      ...cluster.loads.get(1)?.supplies,
      bridges: [{ bridge, downS: 500, deafS: 500, sids: ['vm:1'] }],
    } as HealthReport),
  );
  t.same(cluster.next(), [], 'although its network has gone as well');
  cluster.run({ type: 'options-set', changes: { uselessNodes: 'all' } });
  cluster.storage(1, { silentS: 600 });
  cluster.nowMs += 20_000;
  t.same(cluster.next(), [], 'node2 has been better for less than two minutes');
  cluster.nowMs += 60_000;
  t.same(cluster.next(), ['vm:1 relocate kill 2']);
});

t.test('VMs leave a node whose bridge is down, a few at a time, and only while it is', async (t) => {
  const cluster = new Cluster(3, 6, 'move');
  cluster.answer = ({ state, running }) => (state === 'started' && !running ? 'running' : null);
  cluster.bridge(1, { downS: 30, deafS: 30 });
  t.equal(cluster.next().length, 4, 'max_workers');
  t.same(cluster.next(), [], 'they are still on their way');
  cluster.bridge(1, { isSuspect: true });
  cluster.answer = ({ state, running }) =>
    state === 'migrate' ? 'left' : state === 'started' && !running ? 'running' : null;
  cluster.settle();
  t.equal(cluster.on(1), 2, 'the others stay, because the bridge works again');
});

t.test('nothing moves if no other node is better, or with on-degraded=warn', async (t) => {
  const cluster = new Cluster(3, 2, 'move');
  for (const nodeId of [1, 2, 3]) cluster.storage(nodeId, { silentS: 60 }, nodeId === 1 ? ['vm:1'] : []);
  t.same(cluster.next(), []);
  for (const nodeId of [1, 2, 3]) cluster.bridge(nodeId, { deafS: 60 });
  t.same(cluster.next(), [], 'the switch has failed');
  cluster.loads.set(2, load(fine));
  cluster.loads.set(3, load(fine));
  cluster.run({ type: 'options-set', changes: { uselessNodes: 'tell' } });
  t.same(cluster.next(), []);
  cluster.run({ type: 'options-set', changes: { uselessNodes: 'move' } });
  t.equal(cluster.next().length, 2);
});

t.test('nothing moves when all nodes get their storage back one after another', async (t) => {
  const cluster = new Cluster(3, 2, 'all');
  for (const nodeId of [1, 2, 3]) cluster.storage(nodeId, { silentS: 300 }, nodeId === 1 ? ['vm:1', 'vm:2'] : []);
  t.same(cluster.next(), []);
  for (const nodeId of [2, 3]) cluster.loads.set(nodeId, load(fine));
  t.same(cluster.round(), []);
  cluster.nowMs += 24_000;
  t.same(cluster.round(), [], 'node1 may only report it later');
  cluster.nowMs += 1_000;
  t.equal(cluster.round().length, 2);
});

t.test('a VM that the fault follows stays where it is for an hour', async (t) => {
  const cluster = new Cluster(2, 1, 'move');
  cluster.bridge(1, { downS: 60, deafS: 60 });
  cluster.settle();
  t.equal(cluster.service('vm:1').nodeId, 2);
  cluster.loads.set(1, load(fine));
  cluster.bridge(2, { downS: 60, deafS: 60 });
  cluster.nowMs += 3_500_000;
  t.same(cluster.next(), []);
  cluster.nowMs += 100_000;
  t.same(cluster.next(), ['service-rescue-expired']);
  t.same(cluster.next(), ['vm:1 migrate move 1']);
});

t.test('a VM fails back to its preferred node after an hour, if that has been healthy for ten minutes', async (t) => {
  const cluster = new Cluster(2, 1, 'move');
  const nodes = [{ name: 'node1', priority: 1 }];
  const rule = {
    id: 'home',
    type: 'node-affinity',
    resources: ['vm:1'],
    nodes,
    strict: false,
    affinity: 'positive',
  } as const;
  cluster.run({ type: 'rule-set', rule: { ...rule, disabled: false, comment: '' }, mode: 'add' });
  cluster.bridge(1, { downS: 60, deafS: 60 });
  cluster.settle();
  t.equal(cluster.service('vm:1').nodeId, 2);
  cluster.loads.set(1, load(fine));
  cluster.nowMs += 3_400_000;
  cluster.settle();
  t.equal(cluster.service('vm:1').nodeId, 2);
  cluster.nowMs += 300_000;
  cluster.bridge(1, { isSuspect: true });
  cluster.settle();
  t.equal(cluster.service('vm:1').nodeId, 2);
  cluster.loads.set(1, load(fine));
  cluster.settle();
  t.equal(cluster.service('vm:1').nodeId, 1);
});

t.test(
  'nothing starts on a node with hung storage, and a network that all nodes have lost prevents no start',
  async (t) => {
    const cluster = new Cluster(2, 2, 'tell');
    cluster.storage(2, { silentS: 60, sids: ['vm:3'] });
    cluster.run(add('vm:3'));
    cluster.settle();
    t.match(cluster.service('vm:3'), { state: 'started', nodeId: 1 }, 'although node2 is empty');
    for (const nodeId of [1, 2]) cluster.bridge(nodeId, { downS: 60, deafS: 60, sids: ['vm:4'] });
    cluster.run(add('vm:4'));
    cluster.settle();
    t.match(cluster.service('vm:4'), { state: 'started', running: true });
  },
);

t.test('only hung storage gets a VM killed', async (t) => {
  const cluster = new Cluster(2, 1, 'all');
  cluster.storage(1, { silentS: 600, error: 'EIO' });
  cluster.nowMs += 600_000;
  t.same(cluster.next(), [], 'its system wants the errors, perhaps because it mirrors its disks');
});

t.test('the target must have everything that a VM needs', async (t) => {
  const cluster = new Cluster(2, 1, 'move');
  cluster.bridge(1, { downS: 60, deafS: 60 });
  cluster.storage(2, { silentS: 20 });
  t.same(cluster.next(), []);
  cluster.loads.set(2, load(fine));
  t.same(cluster.next(), ['vm:1 migrate move 2']);
});

t.test('a bridge on which no other node was ever heard may be on a separate network', async (t) => {
  const cluster = new Cluster(3, 1, 'move');
  cluster.bridge(1, { deafS: null });
  t.same(cluster.next(), []);
});

t.test(
  'a VM leaves a node without a carrier for the only one that has one, even if that has never heard a beacon',
  async (t) => {
    const cluster = new Cluster(2, 1, 'move');
    cluster.bridge(1, { downS: 60, deafS: 60 });
    cluster.bridge(2, { deafS: null });
    t.same(cluster.next(), ['vm:1 migrate move 2']);
  },
);

t.test('a silence that cannot be proved does not keep a VM on a node that has lost its storage', async (t) => {
  const cluster = new Cluster(2, 1, 'move');
  const bridges = [{ bridge, downS: 0, deafS: 60, sids: ['vm:1'] }];
  cluster.loads.set(1, load({ ...fine, bridges }));
  t.same(cluster.next(), [], 'it is no reason to move');
  const storage = [{ place, silentS: 60, error: 'EIO', sids: ['vm:1'] }];
  cluster.loads.set(1, load({ storage, halted: ['vm:1'], bridges }));
  t.same(cluster.next(), ['vm:1 migrate move 2']);
});

t.test('the explanation says what a VM lacks, and what follows from that', async (t) => {
  const cluster = new Cluster(2, 1, 'move');
  const explained = (): string => explain(cluster.input(), cluster.service('vm:1')).sentences.join(' ');
  t.notMatch(explained(), /has lost/);
  cluster.storage(1, { silentS: 60 });
  t.match(
    explained(),
    /node1 has lost its storage \/srv\/nas, and vm:1 waits for the storage, because a live migration would freeze it\./,
  );
  cluster.run({ type: 'options-set', changes: { uselessNodes: 'all' } });
  t.match(explained(), /vm:1 will be evacuated once/);
  cluster.run({ type: 'options-set', changes: { uselessNodes: 'tell' } });
  t.match(explained(), /because the option on-degraded is 'warn'\./);
  cluster.storage(2, { silentS: 60 });
  t.match(explained(), /no other node is known to have it\./);
});

t.test('no move is promised that will not happen', async (t) => {
  const cluster = new Cluster(2, 1, 'move');
  const explained = (): string => explain(cluster.input(), cluster.service('vm:1')).sentences.join(' ');
  cluster.run({ ...add('ct:2'), nodeId: 1 });
  cluster.run({ type: 'rule-set', mode: 'add', rule: together('pair', 'vm:1', 'ct:2') });
  cluster.settle();
  cluster.storage(1, { silentS: 60, error: 'EIO' });
  t.match(explained(), /vm:1 stays there, because the I\/O errors have not paused it/);
  cluster.storage(1, { silentS: 60, error: 'EIO' }, ['vm:1']);
  t.match(explained(), /together with ct:2, which stays there, because it cannot migrate live/);
});

t.test('VMs that have to wait do not hold up one that can leave', async (t) => {
  const cluster = new Cluster(2, 201, 'move');
  cluster.storage(1, { silentS: 60, error: 'EIO' }, ['vm:201']);
  t.same(cluster.next(), ['vm:201 migrate move 2']);
});

t.test('VMs that find no other node do not hold up one that can leave', async (t) => {
  const cluster = new Cluster(2, 201, 'move');
  const pinned = Array.from({ length: 200 }, (_, i) => `vm:${i + 1}`);
  cluster.run({ type: 'rule-set', mode: 'add', rule: restrict('home', pinned, 'node1') });
  cluster.bridge(1, { downS: 60, deafS: 60 });
  t.same([...cluster.next(), ...cluster.next()], ['vm:201 migrate move 2']);
  const { sentences } = explain(cluster.input(), cluster.service('vm:1'));
  t.match(sentences.join(' '), /vm:1 stays there, because rule home allows only node1\./);
});

t.test('a VM is reported to stay on a node that has never heard another one', async (t) => {
  const cluster = new Cluster(3, 1, 'move');
  cluster.bridge(1, { deafS: null });
  t.same(cluster.next(), []);
  const { sentences } = explain(cluster.input(), cluster.service('vm:1'));
  t.match(sentences.join(' '), /node1 has lost its network br0, or is on a separate network, so vm:1 stays/);
});

t.test('a node that is alone on a bridge is not reported to have lost it', async (t) => {
  const cluster = new Cluster(2, 1, 'move');
  cluster.bridge(1, { deafS: 60 });
  const explained = (): string => explain(cluster.input(), cluster.service('vm:1')).sentences.join(' ');
  t.match(explained(), /has lost/);
  cluster.loads.delete(2);
  t.notMatch(explained(), /has lost/);
});

t.test('balancing leaves a VM alone for an hour after its evacuation', async (t) => {
  const cluster = new Cluster(2, 2, 'move');
  for (const sid of ['vm:1', 'vm:2'])
    cluster.run({ type: 'resource-set', sid, changes: { cpus: 2, memoryMiB: 8_192 }, unset: [] });
  cluster.bridge(1, { downS: 60, deafS: 60 });
  cluster.settle();
  cluster.loads.set(1, load(fine));
  cluster.run({ type: 'options-set', changes: { scheduler: 'static', autoRebalance: true, autoRebalanceHoldS: 20 } });
  cluster.settle();
  t.equal(cluster.on(1), 0);
  cluster.nowMs += 3_600_000;
  cluster.settle();
  t.equal(cluster.on(1), 1);
});

t.test('a node that has just recovered takes a VM that has no other place', async (t) => {
  for (const nodes of [2, 3]) {
    const cluster = new Cluster(nodes, 1, 'move');
    cluster.storage(2, { isSuspect: true });
    t.match(lossOf(cluster, 1), [{ node: /node/ }]);
    cluster.bridge(1, { downS: 60, deafS: 60 });
    t.same(cluster.next(), [`vm:1 migrate move ${nodes}`]);
  }
  const cluster = new Cluster(3, 1, 'move');
  cluster.storage(2, { isSuspect: true });
  cluster.bridge(3, { isSuspect: true });
  t.equal(lossOf(cluster, 1)[0]?.node, 'node2', 'the forecast knows that');
});

t.test('a VM that has its network does not move to a node that hears no beacons', async (t) => {
  const cluster = new Cluster(3, 1, 'move');
  cluster.storage(1, { silentS: 60, error: 'EIO' }, ['vm:1']);
  for (const nodeId of [2, 3]) cluster.bridge(nodeId, { deafS: 200 });
  t.same(cluster.next(), [], 'node1 hears one of them, which has not reported that yet');
  cluster.loads.set(3, load(fine));
  t.same(cluster.next(), ['vm:1 migrate move 3']);
});

t.test('an evacuation waits until all nodes have reported the same change', async (t) => {
  const cluster = new Cluster(3, 1, 'move');
  const storage = [{ place, silentS: 60, error: 'EIO', sids: ['vm:1'] }];
  const source = (deafS: number): NodeReport =>
    load({ storage, halted: ['vm:1'], bridges: [{ bridge, downS: 0, deafS, sids: ['vm:1'] }] });
  cluster.loads.set(1, source(60));
  cluster.bridge(2, { deafS: null });
  cluster.bridge(3, { deafS: 60 });
  t.same(cluster.next(), [], 'no node has the network');
  cluster.loads.set(1, source(0));
  t.same(cluster.round().map(shown), [], 'node1 hears node3, and nothing shows yet that node2 is isolated');
  cluster.nowMs += 1_000;
  cluster.loads.set(3, load(fine));
  t.same(cluster.next(), ['vm:1 migrate move 3']);
});

t.test(
  'the last node with a carrier takes a VM, although it has heard no beacons since the other lost its own',
  async (t) => {
    const cluster = new Cluster(2, 1, 'move');
    cluster.bridge(1, { downS: 60, deafS: 60 });
    cluster.bridge(2, { deafS: 60 });
    t.same(cluster.next(), ['vm:1 migrate move 2']);
  },
);
