/** A VM on DRBD, on two servers with a witness. */

import t from 'tap';
import { metricsText } from '../../../src/api/metrics.js';
import { drbdLines } from '../../../src/cli/drbd/render.js';
import { maySwitchOff } from '../../../src/cli/nodes/power-off.js';
import { parseMutation } from '../../../src/control/changes/table.js';
import { drbdAlert } from '../../../src/notify/drbd.js';
import type { DrbdResource } from '../../../src/ports/drbd.js';
import type { WorldOptions } from '../../../src/sim/world/options.js';
import { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { within } from '../../fixtures/sim/cluster-shutdown.js';
import { controlOf, statusOf } from '../../fixtures/sim/simulated-status.js';
import { hostsOf, request } from '../../fixtures/sim/workloads.js';

const sid = 'vm:1';

async function servers(more: Partial<WorldOptions> = {}) {
  const operations: string[] = [];
  const world = new World({
    seed: 1,
    fenceBoundMs: 60_000,
    nodes: [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}`, isWitness: nodeId === 3 })),
    drbd: { sid, nodeIds: [1, 2], sharesNetwork: false },
    observer: {
      operation: ({ operation, nodeId }) => operation !== 'monitor' && operations.push(`${operation}@${nodeId}`),
    },
    ...more,
  });
  await world.run(15_000);
  const { drbd } = world;
  if (drbd === null) throw new Error('the world has no DRBD');
  /** Sends a request to the socket of a node, and lets time pass until it is answered. */
  const ask = async (nodeId: number, path: string, name: string, body: object) => {
    const node = world.node(nodeId);
    const answer = controlOf(node, node.drivers).changes.mutate(parseMutation(path as '/v1/arm', name, body));
    let isOver = false;
    const end = () => {
      isOver = true;
    };
    answer.then(end, end);
    while (!isOver) await world.runFor(100).then(() => new Promise(setImmediate));
    return answer;
  };
  const status = () => statusOf(world.node(3));
  const line = () => drbdLines(status().drbd ?? [], (_, text) => text).join();
  const warnings = () =>
    status()
      .warnings.map(({ text }) => text)
      .join('\n');
  return { world, drbd, operations, ask, status, line, warnings };
}

async function running() {
  const cluster = await servers();
  await request(cluster.world, { ...add(sid), nodeId: 1 });
  await cluster.world.runFor(20_000);
  cluster.operations.length = 0;
  return cluster;
}

t.test('it moves by a restart, and says why', async (t) => {
  const { world, operations, ask, line } = await running();
  t.equal(line(), 'drbd vm:1 (node1 current, primary; node2 current)');
  const { warnings } = await ask(1, '/v1/resources/{sid}/migrate', sid, { node: 'node2' });
  t.match(warnings.join(), /stopped and restarted, because a live migration needs two DRBD primaries/);
  await world.runFor(15_000);
  t.strictSame([operations, world.violations], [['stop@1', 'start@2'], []]);
  t.equal(line(), 'drbd vm:1 (node1 current; node2 current, primary)');
});

t.test('it fails over, and the old primary catches up', async (t) => {
  const { world, line } = await running();
  world.node(1).powerOff();
  t.ok(await within(world, 70, () => hostsOf(world, sid) === '2'));
  await world.runFor(3_000);
  t.equal(line(), 'drbd vm:1 (node1 stale; node2 current, primary, disconnected)');
  world.node(1).powerOn();
  await world.runFor(30_000);
  t.strictSame([line(), world.violations], ['drbd vm:1 (node1 current; node2 current, primary)', []]);
});

t.test('maintenance waits for a stale replica, and then for its resync', async (t) => {
  const { world, drbd, operations, ask, status, warnings } = await running();
  drbd.inject(1, 'cut');
  await world.runFor(20_000);
  t.match(warnings(), /vm:1 cannot fail over, because its DRBD replica on node2 is stale and not connected/);
  t.match(metricsText(statusOf(world.node(2))), /drbd_current{sid="vm:1"} 0\n.*drbd_connected{sid="vm:1"} 0\n/s);
  await t.rejects(ask(1, '/v1/resources/{sid}/migrate', sid, { node: 'node2' }), {
    message: /replica on node2 is stale/,
  });
  await request(world, { type: 'node-maintenance', nodeId: 1, enabled: true });
  await world.runFor(60_000);
  t.strictSame([operations, maySwitchOff(status(), 'node1', -Infinity).maySwitchOff], [[], false]);
  drbd.inject(1, 'heal');
  t.ok(await within(world, 30, () => hostsOf(world, sid) === '2'));
  t.strictSame(world.violations, []);
});

t.test('the node with the only current replica is not safe to power off, although it runs nothing', async (t) => {
  const { world, drbd, status } = await running();
  drbd.inject(1, 'cut');
  await world.runFor(20_000);
  await request(world, { type: 'resource-stop', sid, timeoutS: null });
  await request(world, ...[1, 2].map((nodeId) => ({ type: 'node-maintenance', nodeId, enabled: true }) as const));
  await world.runFor(20_000);
  const answerFor = (name: string) => maySwitchOff(status(), name, -Infinity);
  t.match(answerFor('node1'), { maySwitchOff: false, answer: /only current DRBD replica of vm:1/ });
  t.match(answerFor('node2'), { maySwitchOff: true });
});

t.test('a stale replica is not started until an operator accepts it', async (t) => {
  const { world, drbd, operations, ask, status, warnings } = await running();
  const accept = (confirmed = true) => ask(2, '/v1/resources/{sid}/accept-replica', sid, { node: 'node2', confirmed });
  drbd.inject(1, 'cut');
  await world.runFor(20_000);
  await t.rejects(accept(), { code: 'HF_CONFLICT', message: /on node1 is current/ });
  world.node(1).powerOff();
  await world.runFor(15_000);
  await t.rejects(accept(), { code: 'HF_CONFLICT', message: /may be running on node1/ });
  await world.runFor(300_000);
  t.strictSame([operations, status().services[0]?.state], [[], 'recovery']);
  t.match(
    warnings(),
    /vm:1 cannot start, because its DRBD replica on node2 is stale: .*'holdfast drbd accept vm:1 node2'/,
  );
  const known = { node: world.node(2).agent?.node, decisions: { isNotifier: true } };
  const alert = drbdAlert(known as Parameters<typeof drbdAlert>[0], () => world.node(2).clock.bootMs());
  t.match([alert.begin(1_000), alert.begin(60_000)], [null, { resources: [sid] }]);
  await t.rejects(accept(false), { code: 'HF_ARGUMENT' });
  t.match((await accept()).warnings[0], /everything that vm:1 has written since it lost its peer will be lost/);
  t.ok(await within(world, 10, () => hostsOf(world, sid) === '2'));
  await world.runFor(3_000);
  t.strictSame([world.state.services[sid]?.drbd?.isAccepted, world.violations], [undefined, []]);
});

t.test('a standby whose disk had failed is not started, although the log still lists it', async (t) => {
  const { world, drbd, operations, line } = await running();
  drbd.inject(2, 'disk-fails');
  for (const nodeId of [1, 2]) world.node(nodeId).powerOff();
  world.node(2).powerOn();
  await world.runFor(300_000);
  t.strictSame([operations, world.state.services[sid]?.drbd?.currentIds], [[], [1, 2]]);
  t.equal(line(), 'drbd vm:1 (node1 unknown; node2 unconfirmed, disconnected)');
  world.node(1).powerOn();
  t.ok(await within(world, 30, () => hostsOf(world, sid) === '1'));
  t.strictSame(world.violations, []);
});

t.test('a primary without quorum stays frozen, and says so', async (t) => {
  const { world, drbd } = await running();
  drbd.inject(1, 'cut');
  world.networkOff(1);
  await world.runFor(25_000);
  t.ok(drbd.isFrozen(1));
  t.match(metricsText(statusOf(world.node(1))), /holdfast_drbd_frozen{sid="vm:1"} 1/);
  t.match(JSON.stringify(statusOf(world.node(1)).warnings), /DRBD has frozen the I\/O of vm:1 on node1/);
  t.ok(await within(world, 50, () => hostsOf(world, sid) === '2'));
  t.strictSame(world.violations, []);
});

t.test('the handler is answered for an ignored resource, and not for a removed one', async (t) => {
  const { world, drbd, ask } = await running();
  await request(world, { type: 'resource-set', sid, changes: { requested: 'ignored' }, unset: [] });
  const isFrozenAfterCut = async () => {
    drbd.inject(1, 'cut');
    await world.runFor(20_000);
    const isFrozen = drbd.isFrozen(1);
    drbd.inject(1, 'heal');
    await world.runFor(30_000);
    return isFrozen;
  };
  t.notOk(await isFrozenAfterCut());
  t.match((await ask(1, '/v1/resources/{sid}/remove', sid, {})).warnings.join(), /keeps Holdfast's fence-peer handler/);
  t.ok(await isFrozenAfterCut());
});

t.test(
  "'add' refuses unsafe settings and replicas that are not connected, and a start refuses the former",
  async (t) => {
    let changes: Partial<DrbdResource> = {};
    const worlds: World[] = [];
    const { world, drbd, ask, operations } = await servers({
      portsOf: ({ nodeId, deliver }) => {
        const port = worlds[0]?.drbd?.portFor(nodeId, deliver);
        const read = async () => (await port?.read())?.map((each) => ({ ...each, ...changes })) ?? [];
        return port ? { drbd: { ...port, read } } : {};
      },
    });
    worlds.push(world);
    for (const nodeId of [1, 2]) world.node(nodeId).endAgent(500);
    await world.runFor(15_000);
    const addVm = (more: object = {}) => ask(1, '/v1/resources', '', { sid, ...more });
    const flaw = { text: 'it could lose data: set fencing' };
    for (const hasHandler of [true, false]) {
      changes = { flaw, hasHandler };
      await t.rejects(addVm({ node: 'node2' }), { code: 'HF_CONFLICT', message: /could lose data: set fencing/ });
    }
    changes = {};
    drbd.inject(1, 'cut');
    await world.runFor(15_000);
    await t.rejects(addVm(), { code: 'HF_CONFLICT', message: /not connected/ });
    drbd.inject(1, 'heal');
    await world.runFor(15_000);
    await addVm({ state: 'stopped' });
    await world.runFor(5_000);
    changes = { flaw };
    await request(world, { type: 'resource-set', sid, changes: { requested: 'started' }, unset: [] });
    await world.runFor(30_000);
    t.match(
      [operations.filter((each) => each.startsWith('start')).length, world.state.services[sid]?.reason],
      [0, /set fencing/],
    );
  },
);
