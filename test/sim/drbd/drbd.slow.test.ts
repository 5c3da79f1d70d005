/** What happens to a VM on DRBD in each fault, and what the status says. */

import t from 'tap';
import { metricsText } from '../../../src/api/metrics.js';
import type { DrbdResource } from '../../../src/ports/drbd.js';
import { maySwitchOff } from '../../../src/status/verdicts/power-off.js';
import { add } from '../../fixtures/core/add-resource.js';
import { within } from '../../fixtures/sim/cluster-shutdown.js';
import { running, servers, sid } from '../../fixtures/sim/drbd.js';
import { messagesOf } from '../../fixtures/sim/notified.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';
import { hostsOf, request } from '../../fixtures/sim/workloads.js';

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
  const [sent, fromMs] = [messagesOf(world), world.nowMs];
  await world.runFor(300_000);
  t.strictSame([operations, status().services[0]?.state], [[], 'recovery']);
  t.match(
    warnings(),
    /vm:1 cannot start, because its DRBD replica on node2 is stale: .*'holdfast drbd accept vm:1 node2'/,
  );
  const pages = sent.filter(({ event }) => event === 'drbd-degraded');
  t.match(pages, { length: 1, 0: { resources: [sid] } });
  t.equal(Math.floor(((pages[0]?.atMs ?? 0) - fromMs) / 10_000), 6, 'it is notified after a minute');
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
    const { world, drbd, ask, operations } = await servers((all) => all.map((each) => ({ ...each, ...changes })));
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

t.test('a hazard keeps a resource from being added, but not from failing over', async (t) => {
  const hazard = { text: 'it could overwrite a replica' };
  const { world, ask } = await servers((all) => all.map((each) => ({ ...each, hazard })));
  await t.rejects(ask(1, '/v1/resources', '', { sid }), { code: 'HF_CONFLICT', message: /could overwrite/ });
  await request(world, { ...add(sid), nodeId: 1 });
  await world.runFor(20_000);
  world.node(1).powerOff();
  t.ok(await within(world, 70, () => hostsOf(world, sid) === '2'));
});

t.test('a monitor that fails during a freeze restarts nothing', async (t) => {
  const { world, drbd, operations } = await running();
  const timesOut = () => (drbd.isFrozen(1) ? ({ kind: 'lie', outcome: 'failed' } as const) : null);
  world.setBehaviour(sid, {
    monitorIntervalMs: 2_000,
    fault: ({ operation }) => (operation === 'monitor' ? timesOut() : null),
  });
  // Without the witness, the commit has to wait.
  world.node(3).stallAgent(30_000);
  world.node(2).powerOff();
  await world.runFor(25_000);
  t.ok(drbd.isFrozen(1));
  await world.runFor(60_000);
  t.strictSame([operations, drbd.isFrozen(1), hostsOf(world, sid)], [[], false, '1']);
});

t.test('the base of its stack waits for a current replica too, so that both start when that is back', async (t) => {
  const { world, drbd } = await servers();
  await request(world, { ...add('ocf:ip', { stack: 's' }), nodeId: 1 }, add(sid, { stack: 's', requires: ['ocf:ip'] }));
  await world.runFor(20_000);
  drbd.inject(1, 'cut');
  await world.runFor(20_000);
  world.node(1).powerOff();
  await world.runFor(120_000);
  world.node(1).powerOn();
  t.ok(await within(world, 30, () => hostsOf(world, 'ocf:ip', sid) === '1 1'));
});

t.test('a primary that has lost its disk is told to move, and can', async (t) => {
  const { world, drbd, ask, warnings } = await running();
  drbd.inject(1, 'disk-fails');
  await world.runFor(5_000);
  t.match(warnings(), /replica on node1 has lost its disk: run 'holdfast relocate vm:1 node2'/);
  await ask(1, '/v1/resources/{sid}/relocate', sid, { node: 'node2' });
  t.ok(await within(world, 15, () => hostsOf(world, sid) === '2'));
  t.strictSame(world.violations, []);
});
