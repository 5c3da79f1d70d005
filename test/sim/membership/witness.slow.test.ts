/** Two servers and a witness are an ordinary cluster of three, in which the witness runs nothing and is never fenced. */

import t from 'tap';
import { renderStatus } from '../../../src/cli/status/render.js';
import { recordWithDevices } from '../../../src/sim/fuzz/fence-device-faults.js';
import type { SimNodeOptions, WorldOptions } from '../../../src/sim/world/options.js';
import { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { untilElsewhere } from '../../fixtures/corosync/cluster-at-home.js';
import { ask } from '../../fixtures/sim/cluster-with-devices.js';
import { controlOf, statusOf } from '../../fixtures/sim/simulated-status.js';

/** vm:1 and vm:2 run on the servers node1 and node2, unless one of these is the witness. */
async function withWitness(witness: Partial<SimNodeOptions> = {}, more: Partial<WorldOptions> = {}): Promise<World> {
  const { nodeId: witnessId = 3 } = witness;
  const nodes = [1, 2, 3].map((nodeId) => ({
    nodeId,
    name: `node${nodeId}`,
    ...(nodeId === witnessId && { isWitness: true, hasNoWatchdog: true, ...witness }),
  }));
  const world = new World({
    seed: 1,
    nodes,
    tokenMs: 3_650,
    consensusMs: 4_380,
    offAfterResetMs: [20_000, 20_000],
    ...more,
  });
  await world.run(20_000);
  for (const nodeId of [1, 2]) await ask(world, { ...add(`vm:${nodeId}`), nodeId });
  await world.runFor(15_000);
  return world;
}

t.test('a lost server fails over in 62 s, and in 11 s with a BMC', async (t) => {
  for (const [limitS, more] of [
    [62, {}],
    [11, { initial: recordWithDevices() }],
  ] as const) {
    for (const lostId of [1, 2]) {
      const world = await withWitness({}, { ...more, resources: () => ({ startMs: [100, 100] }) });
      world.networkOff(lostId);
      t.ok(((await untilElsewhere(world, lostId)) ?? Number.NaN) <= limitS, `node${lostId} within ${limitS} s`);
      t.strictSame(world.violations, []);
    }
  }
});

t.test(
  'nothing is started or probed on a witness, even if it has a watchdog and both servers are in maintenance',
  async (t) => {
    const world = await withWitness({ hasNoWatchdog: false });
    const operatedOn = new Set<number>();
    world.setBehaviour('vm:9', { fault: ({ nodeId }) => (operatedOn.add(nodeId) ? null : null) });
    for (const nodeId of [1, 2]) await ask(world, { type: 'node-maintenance', nodeId, enabled: true });
    await ask(world, { ...add('vm:9'), nodeId: 3 });
    await world.runFor(120_000);
    t.equal(world.node(3).running.size, 0);
    t.strictSame([...operatedOn].sort(), [1, 2]);
    t.notOk(world.node(3).isWatchdogArmed);
    const report = world.node(1).agent?.node.cluster?.peers.get(3)?.heartbeat?.lrm;
    t.equal(report?.canRun, false, 'an older leader, which knows no witnesses, would place nothing there either');
  },
);

t.test('a witness that is lost and returns is neither fenced nor reset, and nothing moves', async (t) => {
  const world = await withWitness({}, { initial: recordWithDevices() });
  world.networkOff(3);
  await world.runFor(200_000);
  t.equal(await ask(world, add('vm:9')), 'done');
  world.node(3).powerOff();
  world.networkOn(3);
  world.node(3).powerOn();
  await world.runFor(60_000);
  t.equal(world.state.nodes[3]?.state, 'online');
  t.strictSame([world.declarations, world.resets], [[], []]);
  t.equal(world.where('vm:9').length, 1);
});

t.test('a witness with the lowest id leaves the lead to a server', async (t) => {
  const world = await withWitness({ nodeId: 1 });
  t.equal(world.leader()?.name, 'node2');
  world.node(2).powerOff();
  await world.runFor(30_000);
  t.equal(world.leader()?.name, 'node3');
});

t.test('a witness with a very slow disk delays no commit, and still carries a failover', async (t) => {
  const world = await withWitness({ saveMs: [1_200, 2_000] });
  const askedMs = world.nowMs;
  const { length } = world.trueLog;
  void ask(world, { type: 'options-set', changes: {} });
  await world.runUntil(() => world.trueLog.length > length, askedMs + 5_000);
  t.ok(world.nowMs - askedMs < 200);
  await world.runFor(2_000);
  world.node(1).powerOff();
  t.ok(((await untilElsewhere(world, 1)) ?? Number.NaN) < 75);
  t.strictSame(world.resets, []);
});

t.test('every status shows the witness, and none misses its watchdog or its heartbeat disk', async (t) => {
  const world = await withWitness({}, { hasPulseDisk: true });
  await world.runFor(30_000);
  for (const node of world.nodes) {
    const report = statusOf(node);
    const text = renderStatus(report, (_tone, words) => words, false).join('\n');
    t.strictSame(report.warnings, [], node.name);
    t.match(text, /^lrm node3 \(witness, /m);
    t.match(text, /^fencing armed$/m);
    t.match(text, /^heartbeat disk OK \(2 of 2 nodes/m);
  }
});

t.test('requests that treat a witness as a server are refused', async (t) => {
  const world = await withWitness();
  const refusal = { code: 'HF_CONFLICT', message: /witness/ };
  const server = controlOf(world.node(1));
  await t.rejects(
    server.changes.preview({ path: '/v1/resources/{sid}/migrate', name: 'vm:1', body: { node: 'node3' } }),
    refusal,
  );
  await t.rejects(
    server.changes.preview({ path: '/v1/resources', name: '', body: { sid: 'vm:9', node: 'node3' } }),
    refusal,
  );
  await t.rejects(
    server.changes.preview({
      path: '/v1/fence-devices',
      name: '',
      body: { node: 'node3', level: 1, agent: 'a', parameters: {} },
    }),
    refusal,
  );
  const options = { resources: ['vm:1'], nodes: [{ name: 'node3', priority: 0 }], strict: true };
  await t.rejects(
    server.changes.preview({ path: '/v1/rules', name: '', body: { id: 'r', type: 'node-affinity', ...options } }),
    refusal,
  );
  await t.rejects(
    controlOf(world.node(3)).changes.preview({ path: '/v1/resources', name: '', body: { sid: 'vm:9' } }),
    refusal,
  );
});

t.test('a server that becomes a witness stays protected until its resources have left', async (t) => {
  const world = await withWitness({ hasNoWatchdog: false });
  world.configure({ witnessIds: [2] });
  await world.runFor(120_000);
  t.ok(world.node(2).isWatchdogArmed);
  await ask(world, { type: 'node-maintenance', nodeId: 2, enabled: true });
  await world.runFor(60_000);
  t.equal(world.node(2).running.size, 0);
  t.equal(world.where('vm:2').length, 1);
  t.strictSame([world.violations, world.resets], [[], []]);
});
