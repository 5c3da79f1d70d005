/** Unplanned restarts and forced stops, from the fault to what every node tells of it. */

import t from 'tap';
import { FaultInjection } from '../../../src/sim/fault-injection.js';
import { SimIncidents } from '../../../src/sim/world/incidents.js';
import { withRestarts } from '../../../src/status/restart-tasks.js';
import { add } from '../../fixtures/core/add-resource.js';
import { messagesOf } from '../../fixtures/sim/notified.js';
import { newWorld } from '../../fixtures/sim/simulated-cluster.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';
import { request } from '../../fixtures/sim/workloads.js';

const sid = 'ct:web';

/** The resource runs on node2. */
async function start(settings: Parameters<typeof add>[1] = {}) {
  const kept = [1, 2, 3].map(() => new SimIncidents());
  const nodes = kept.map(({ open }, at) => ({ nodeId: at + 1, name: `node${at + 1}`, incidents: open }));
  const world = newWorld({ seed: 1, nodes: 3, options: { nodes } });
  const sent = messagesOf(world);
  await world.run(5_000);
  await request(world, { ...add(sid, settings), nodeId: 2 });
  await world.runFor(20_000);
  const injection = new FaultInjection(world, () => undefined);
  return {
    world,
    sent,
    inject: injection.inject.bind(injection),
    records: (nodeId: number) =>
      kept[nodeId - 1]?.lastBook?.all().filter((record) => record.kind !== 'change' && record.sid === sid) ?? [],
    told: (nodeId: number) => kept[nodeId - 1]?.lastBook?.tell(0).filter(({ change }) => change === null) ?? [],
    where: () => world.where(sid).map(({ name }) => name),
  };
}

t.test('a crash is an incident and a task on all nodes, and is notified once', async (t) => {
  const { world, sent, inject, records, told } = await start();
  inject({ kind: 'resource-dies', sid });
  while (records(2).length === 0) await world.runFor(100);
  await world.runFor(10_500);
  t.equal(records(1).length, 1, 'with the next report');
  await world.runFor(60_000);
  for (const nodeId of [1, 2, 3]) {
    t.match(told(nodeId), { length: 1, 0: { node: 'node2', resources: [sid], count: 1 } });
    t.match(JSON.stringify(told(nodeId)), /ct:web failed on node2.*running again on node2/);
    t.match(withRestarts([], records(nodeId)), [{ sid, kind: 'restart', state: 'done', from: 'node2', user: null }]);
  }
  t.match(sent, { length: 1, 0: { event: 'resource-crashed', title: 'ct:web has crashed on node2' } });
});

t.test('a crash while the agent restarts is recorded, and a reboot is not', async (t) => {
  const { world, inject, records, where } = await start();
  inject({ kind: 'resource-dies', sid, isRebooting: true });
  await world.runFor(30_000);
  inject({ kind: 'guest-reboots', sid, forMs: 20_000 });
  await world.runFor(60_000);
  t.same(records(1), []);
  inject({ kind: 'resource-dies', sid });
  world.node(2).endAgent(1_000);
  await world.runFor(60_000);
  t.match([records(1), where()], [{ length: 1, 0: { kind: 'restart', sid } }, ['node2']]);
});

t.test("a supervisor's restarts count towards max-crashes together with Holdfast's own", async (t) => {
  const { world, inject, where } = await start({ maxCrashes: 3 });
  for (const fault of [
    { kind: 'supervised-crash', sid, count: 1 },
    { kind: 'resource-dies', sid },
  ] as const) {
    inject(fault);
    await world.runFor(40_000);
    t.same(where(), ['node2']);
  }
  inject({ kind: 'supervised-crash', sid, count: 1 });
  await world.runFor(40_000);
  t.match(where(), [/node[13]/]);
});

t.test('crashes that are ten minutes apart move nothing', async (t) => {
  const { world, inject, where } = await start({ maxCrashes: 2 });
  for (let round = 0; round < 3; round++) {
    inject({ kind: 'supervised-crash', sid, count: 1 });
    await world.runFor(630_000);
  }
  t.same(where(), ['node2']);
});

t.test('a crash loop is one incident with its count, and adds nothing to the log', async (t) => {
  const { world, sent, inject, records, told } = await start({ maxCrashes: 0 });
  const logLength = () => world.node(1).agent?.node.log.record.commitIndex;
  const before = logLength();
  for (let crash = 0; crash < 200; crash++) {
    inject({ kind: 'supervised-crash', sid, count: 1 });
    await world.runFor(3_000);
  }
  await world.runFor(90_000);
  t.match(told(3), { length: 1, 0: { count: 200 } });
  t.ok(records(3).length <= 15, `${records(3).length} records`);
  t.equal(withRestarts([], records(3)).length, 5);
  t.equal(logLength(), before);
  t.match(JSON.stringify(statusOf(world.node(1)).warnings), /ct:web has crashed 200 times in a row on node2/);
  t.ok(sent.length <= 2, `${sent.length} notifications`);
});

t.test('a forced stop is an incident, which is planned only if it was asked for', async (t) => {
  for (const timeoutS of [1, 0]) {
    const { world, sent, records } = await start();
    world.setBehaviour(sid, { stopMs: [9_000, 9_000] });
    await request(world, { type: 'resource-stop', sid, timeoutS });
    await world.runFor(40_000);
    t.match(records(1), [{ kind: 'forced-stop', sid, node: 'node2', isPlanned: timeoutS === 0 ? true : undefined }]);
    t.same(
      sent.map(({ event }) => event),
      timeoutS === 0 ? [] : ['resource-forced-off'],
    );
  }
});
