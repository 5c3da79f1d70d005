import t from 'tap';
import type { Command } from '../../../src/core/state/cluster-state.js';
import type { ClusterOptions } from '../../../src/core/state/settings.js';
import type { StorageState } from '../../../src/sim/world/health.js';
import type { WorldOptions } from '../../../src/sim/world/options.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { prefer, restrict, together } from '../../fixtures/core/placement-world.js';
import { clusterWithService, idsOf } from '../../fixtures/sim/simulated-cluster.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';

async function cluster(uselessNodes: ClusterOptions['uselessNodes'], nodes = 3, more: Partial<WorldOptions> = {}) {
  const options = { monitorsHealth: true, resources: () => ({ migrateMs: [1_000, 1_000] as const }), ...more };
  const all = await clusterWithService({ seed: 1, nodes, options }, 1);
  const { world } = all;
  await Promise.all([world.request('node1', { type: 'options-set', changes: { uselessNodes } }), world.runFor(20_000)]);
  return all;
}

async function ask(world: World, command: Command): Promise<void> {
  await Promise.all([world.request('node1', command), world.runFor(10_000)]);
}

/** Returns the seconds after which `vm:1` runs on another node than node1, and which one that is; null: it stays. */
async function leaves({ world }: Awaited<ReturnType<typeof cluster>>, withinS: number) {
  const fromMs = world.nowMs;
  const hasLeft = (): boolean => world.where('vm:1').some(({ nodeId }) => nodeId !== 1);
  const left = await world.runUntil(hasLeft, fromMs + withinS * 1_000);
  await world.runFor(5_000);
  return left ? Math.round((world.nowMs - 5_000 - fromMs) / 1_000) : null;
}

t.test('a VM that is paused on an I/O error resumes elsewhere within a minute', async (t) => {
  const all = await cluster('move');
  all.world.supplies.setStorage(1, '/srv/a', 'fails');
  const s = await leaves(all, 300);
  t.ok(s !== null && s <= 55, `${s} s`);
  t.same([...all.world.supplies.suspended.keys()], [], 'its new node has resumed it');
  t.same(all.world.violations, []);
});

t.test('a VM whose storage hangs is killed, and starts elsewhere once none of its writes can land', async (t) => {
  for (const [how, isKillable] of [
    ['hangs', true],
    ['sticks', false],
  ] as const satisfies readonly (readonly [StorageState, boolean])[]) {
    const all = await cluster('all');
    all.world.supplies.setStorage(1, '/srv/a', how);
    const s = await leaves(all, 900);
    t.ok(s !== null && s >= 120 + (isKillable ? 120 : 0) && s <= 600, `${how}: ${s} s`);
    t.equal(all.world.resets.length, isKillable ? 0 : 1, 'its node is reset only if the VM cannot be killed');
    t.same(all.world.violations, []);
  }
  const careful = await cluster('move');
  careful.world.supplies.setStorage(1, '/srv/a', 'hangs');
  t.equal(await leaves(careful, 900), null);
});

t.test('a VM leaves a node whose uplink was pulled, or whose switch port forwards nothing', async (t) => {
  for (const how of ['unplugged', 'mute'] as const) {
    const all = await cluster('move');
    all.world.supplies.setUplink(1, how);
    const s = await leaves(all, 300);
    t.ok(s !== null && s <= 60, `${how}: ${s} s`);
  }
  const pair = await cluster('move', 2);
  pair.world.supplies.setUplink(1, 'mute');
  t.equal(await leaves(pair, 300), null, 'two nodes cannot determine which side is at fault');
  pair.world.supplies.setUplink(1, 'unplugged');
  t.not(await leaves(pair, 300), null);
});

t.test('nothing moves, and no node is reset, if all nodes have the fault', async (t) => {
  for (const how of ['fails', 'hangs', 'sticks'] as const) {
    const all = await cluster('all');
    for (const nodeId of [1, 2, 3]) all.world.supplies.setStorage(nodeId, '/srv/a', how);
    t.equal(await leaves(all, 900), null, how);
    t.same(all.world.resets, []);
    // The nodes find out one after the other that it is back.
    for (const nodeId of [3, 2, 1]) {
      all.world.supplies.setStorage(nodeId, '/srv/a', 'works');
      await all.world.runFor(2_000);
    }
    t.equal(await leaves(all, 120), null);
  }
});

t.test('a paused VM resumes elsewhere although the agent of its old node exits during the migration', async (t) => {
  const { world, host } = await cluster('move');
  world.setBehaviour('vm:1', { migrateMs: [8_000, 8_000] });
  world.supplies.setStorage(1, '/srv/a', 'fails');
  t.ok(await world.runUntil(() => host.isBusyWith('vm:1'), world.nowMs + 120_000));
  await world.runFor(3_000);
  host.killAgent(1_000);
  await world.runFor(120_000);
  t.same(
    world.where('vm:1').map(({ nodeId }) => nodeId),
    [2],
  );
  t.same([...world.supplies.suspended.keys()], []);
});

t.test('a node is not reset for a VM that ends because its storage is back', async (t) => {
  const { world } = await cluster('all');
  await ask(world, { ...add('vm:2'), nodeId: 1 });
  world.setBehaviour('vm:2', { migrateMs: [60_000, 60_000] });
  world.supplies.setStorage(1, '/srv/a', 'sticks');
  const isInError = (): boolean => Object.values(world.state.services).some(({ state }) => state === 'error');
  t.ok(await world.runUntil(isInError, world.nowMs + 300_000));
  world.supplies.setStorage(1, '/srv/a', 'works');
  await world.runFor(300_000);
  t.same(world.resets, []);
  t.equal(world.where('vm:1').length, 1);
});

t.test('a paused VM resumes although it arrives while its new node is probing for it', async (t) => {
  const all = await cluster('move');
  all.world.setBehaviour('vm:1', { monitorMs: [8_000, 8_000] });
  all.world.supplies.setStorage(1, '/srv/a', 'fails');
  t.not(await leaves(all, 300), null);
  await all.world.runFor(30_000);
  t.same([...all.world.supplies.suspended.keys()], []);
});

t.test('a manually paused VM stays paused on a node that once expected it', async (t) => {
  const all = await cluster('move', 2);
  const { world } = all;
  world.setBehaviour('vm:1', { fault: ({ operation }) => (operation === 'migrate' ? { kind: 'fail' } : null) });
  world.supplies.setStorage(1, '/srv/a', 'fails');
  t.ok(await world.runUntil(() => world.state.services['vm:1']?.failedMoves === 1, world.nowMs + 120_000));
  world.supplies.setStorage(1, '/srv/a', 'works');
  await world.runFor(60_000);
  world.setBehaviour('vm:1', null);
  world.supplies.suspended.set('vm:1', { isAttended: true });
  world.supplies.setUplink(1, 'unplugged');
  t.not(await leaves(all, 300), null);
  t.same([...world.supplies.suspended.keys()], ['vm:1']);
});

t.test('a VM tries another node if its move to the first one fails', async (t) => {
  const all = await cluster('move');
  all.world.setBehaviour('vm:1', { fault: ({ targetId }) => (targetId === 2 ? { kind: 'fail' } : null) });
  all.world.supplies.setUplink(1, 'unplugged');
  await leaves(all, 120);
  t.same(idsOf(all.world.where('vm:1')), [3]);
});

t.test('the last node with a carrier is no better if it lost the network before the others', async (t) => {
  for (const wasIsolated of [true, false]) {
    const all = await cluster('move');
    if (wasIsolated) all.world.supplies.setUplink(3, 'mute');
    await all.world.runFor(100_000);
    for (const nodeId of [1, 2]) all.world.supplies.setUplink(nodeId, 'unplugged');
    await leaves(all, 120);
    t.same(idsOf(all.world.where('vm:1')), [wasIsolated ? 1 : 3]);
  }
});

t.test('a VM can leave again after an hour, whoever leads by then', async (t) => {
  const { world, host } = await cluster('move');
  world.supplies.setUplink(1, 'unplugged');
  await world.runFor(90_000);
  t.same(idsOf(world.where('vm:1')), [2]);
  world.supplies.setUplink(1, 'works');
  await world.runFor(3_600_000);
  host.killAgent(1_000);
  await world.runFor(30_000);
  world.supplies.setUplink(2, 'unplugged');
  await world.runFor(90_000);
  t.same(idsOf(world.where('vm:1')), [1]);
});

t.test('a move to a node whose storage hangs is dropped, even if a user has requested it', async (t) => {
  const all = await cluster('move');
  all.world.supplies.setStorage(2, '/srv/a', 'hangs');
  await all.world.runFor(60_000);
  await ask(all.world, { type: 'resource-move', sid: 'vm:1', kind: 'migrate', nodeId: 2 });
  t.equal(await leaves(all, 60), null);
  t.match(all.world.trueLog.at(-1)?.command, {
    reason: 'node2 cannot run it, since its storage /srv/a is not responding',
  });
});

t.test('a stopped VM starts on its old node without a network only if it may use no other', async (t) => {
  for (const isBound of [false, true]) {
    const { world } = await cluster('tell');
    if (isBound) await ask(world, { type: 'rule-set', mode: 'add', rule: restrict('home', ['vm:1'], 'node1') });
    await ask(world, { type: 'resource-set', sid: 'vm:1', changes: { requested: 'stopped' }, unset: [] });
    world.supplies.setUplink(1, 'unplugged');
    await world.runFor(60_000);
    await ask(world, { type: 'resource-set', sid: 'vm:1', changes: { requested: 'started' }, unset: [] });
    t.same(idsOf(world.where('vm:1')), [isBound ? 1 : 2]);
  }
});

t.test('the status of every node says that a VM is paused', async (t) => {
  const { world } = await cluster('tell');
  const shown = async () => {
    await world.runFor(25_000);
    const { services, warnings } = statusOf(world.node(3));
    return [services[0]?.detail, ...warnings.map(({ text }) => text).filter((text) => text.includes('paused'))];
  };
  world.supplies.setStorage(1, '/srv/a', 'fails');
  t.same(await shown(), [
    'paused on an I/O error',
    "an I/O error has paused vm:1 on node1: repair the storage or free up space; if vm:1 then stays paused, run 'holdfast stop vm:1 0' and 'holdfast start vm:1'",
  ]);
  world.supplies.setStorage(1, '/srv/a', 'works');
  t.same(await shown(), [null]);
  world.supplies.suspended.set('vm:1', { isAttended: true });
  t.same(await shown(), ['paused']);
});

t.test('a node that has just booted reports its dead network before a VM is sent there', async (t) => {
  for (const how of ['unplugged', 'mute'] as const) {
    const all = await cluster('all');
    const { world } = all;
    world.node(2).powerOff();
    world.supplies.setUplink(2, how);
    for (const nodeId of [1, 3]) world.supplies.setStorage(nodeId, '/srv/a', 'fails');
    await world.runFor(60_000);
    world.node(2).powerOn();
    t.equal(await leaves(all, 120), null, how);
  }
});

t.test('a VM returns to a node that has just booted only if its storage and its network work there', async (t) => {
  for (const how of ['works', 'hangs', 'unplugged', 'mute'] as const) {
    const { world, host } = await cluster('move');
    await ask(world, { type: 'rule-set', mode: 'add', rule: prefer('home', ['vm:1'], 'node1') });
    host.powerOff();
    if (how === 'hangs') world.supplies.setStorage(1, '/srv/a', how);
    else world.supplies.setUplink(1, how);
    await world.runFor(90_000);
    t.same(idsOf(world.where('vm:1')), [2]);
    host.powerOn();
    const isLeaving = (): boolean => world.state.services['vm:1']?.targetId === 1;
    const withinMs = how === 'works' ? 40_000 : 600_000;
    t.equal(await world.runUntil(isLeaving, world.nowMs + withinMs), how === 'works', how);
  }
});

t.test('a VM does not return to a node without a network while the third node is away', async (t) => {
  for (const how of ['frozen', 'off'] as const) {
    const { world } = await cluster('move', 3, { fenceBoundMs: 60_000 });
    await ask(world, { type: 'rule-set', mode: 'add', rule: prefer('home', ['vm:1'], 'node1') });
    await ask(world, { type: 'node-maintenance', nodeId: 1, enabled: true });
    t.same(idsOf(world.where('vm:1')), [2]);
    world.supplies.setUplink(1, 'mute');
    await world.runFor(90_000);
    // Node2 keeps hearing the beacons of a frozen agent's node, but not those of a node that is off.
    if (how === 'frozen') world.node(3).stopAgent();
    else world.node(3).powerOff();
    await world.runFor(20_000);
    await ask(world, { type: 'node-maintenance', nodeId: 1, enabled: false });
    await world.runFor(120_000);
    t.equal(world.state.nodes[1]?.maintenance, false);
    t.same(idsOf(world.where('vm:1')), [2], how);
  }
});

t.test('a VM without a network does not return to a node that has just booted without its storage', async (t) => {
  const { world, host } = await cluster('tell');
  await ask(world, { type: 'rule-set', mode: 'add', rule: prefer('home', ['vm:1'], 'node1') });
  host.powerOff();
  world.supplies.setStorage(1, '/srv/a', 'hangs');
  await world.runFor(90_000);
  world.supplies.setUplink(2, 'unplugged');
  await world.runFor(60_000);
  host.powerOn();
  t.notOk(await world.runUntil(() => world.state.services['vm:1']?.targetId === 1, world.nowMs + 120_000));
});

t.test('a VM that has to leave uses a node whose storage has failed recently, if there is no other', async (t) => {
  for (const [recovered, targetId] of [
    [[2], 3],
    [[2, 3], 2],
  ] as const) {
    const { world } = await cluster('move');
    for (const how of ['hangs', 'works'] as const) {
      for (const nodeId of recovered) world.supplies.setStorage(nodeId, '/srv/a', how);
      await world.runFor(60_000);
    }
    await ask(world, { type: 'node-maintenance', nodeId: 1, enabled: true });
    t.same(idsOf(world.where('vm:1')), [targetId]);
  }
});

t.test('a VM stays away for an hour from a node that was reset for it', async (t) => {
  // The node is declared fenced before it is back, so its new boot starts without a record of failures.
  const { world } = await cluster('all', 3, { offAfterResetMs: [90_000, 90_000] });
  await ask(world, { type: 'rule-set', mode: 'add', rule: prefer('home', ['vm:1'], 'node1') });
  world.supplies.setStorage(1, '/srv/a', 'sticks');
  t.ok(await world.runUntil(() => world.resets.length > 0, world.nowMs + 600_000));
  world.supplies.setStorage(1, '/srv/a', 'works');
  await world.runFor(3_000_000);
  t.same(idsOf(world.where('vm:1')), [2]);
  await world.runFor(900_000);
  t.same(idsOf(world.where('vm:1')), [1]);
});

t.test('a node is not reset for a VM whose storage is back after a second stop has failed', async (t) => {
  const { world } = await cluster('all');
  const isIn = (state: string) => (): boolean => world.state.services['vm:1']?.state === state;
  world.supplies.setStorage(1, '/srv/a', 'sticks');
  t.ok(await world.runUntil(isIn('relocate'), world.nowMs + 300_000));
  // No node is reset while another one is missing.
  world.node(3).powerOff();
  for (const state of ['request_stop', 'error']) t.ok(await world.runUntil(isIn(state), world.nowMs + 300_000));
  world.supplies.setStorage(1, '/srv/a', 'works');
  await world.runFor(15_000);
  world.node(3).powerOn();
  await world.runFor(300_000);
  t.same(world.resets, []);
  t.equal(world.where('vm:1').length, 1);
});

t.test('a killed VM starts on another node if its target has become degraded meanwhile', async (t) => {
  const { world } = await cluster('all');
  world.supplies.setStorage(1, '/srv/a', 'hangs');
  t.ok(await world.runUntil(() => world.state.services['vm:1']?.targetId === 2, world.nowMs + 300_000));
  world.supplies.setUplink(2, 'unplugged');
  await world.runFor(200_000);
  t.same(idsOf(world.where('vm:1')), [3]);
});

t.test('the hour after a move keeps counting while another node restarts', async (t) => {
  const { world } = await cluster('move');
  await ask(world, { type: 'rule-set', mode: 'add', rule: prefer('home', ['vm:1'], 'node1') });
  world.supplies.setUplink(1, 'unplugged');
  await world.runFor(90_000);
  world.supplies.setUplink(1, 'works');
  await world.runFor(3_000_000);
  t.same(idsOf(world.where('vm:1')), [2]);
  world.node(3).endAgent(1_000);
  await world.runFor(700_000);
  t.same(idsOf(world.where('vm:1')), [1]);
});

t.test('a paused VM no longer counts as paused when it is not monitored', async (t) => {
  const { world } = await cluster('tell');
  const isSaid = (): boolean => statusOf(world.node(3)).warnings.some(({ text }) => text.includes('paused'));
  world.supplies.setStorage(1, '/srv/a', 'fails');
  await world.runFor(25_000);
  t.ok(isSaid());
  await ask(world, { type: 'resource-set', sid: 'vm:1', changes: { requested: 'ignored' }, unset: [] });
  await world.runFor(15_000);
  t.notOk(isSaid());
});

// ---- resources that a rule keeps together ----

/** `vm:1` and its mate run on node1. */
async function clusterWithMate(uselessNodes: ClusterOptions['uselessNodes'], mate: string) {
  const { world, host } = await cluster(uselessNodes);
  await ask(world, { ...add(mate), nodeId: 1 });
  await ask(world, { type: 'rule-set', mode: 'add', rule: together('pair', 'vm:1', mate) });
  return { world, host, places: () => ['vm:1', mate].flatMap((sid) => idsOf(world.where(sid))) };
}

t.test('a VM returns to a mate that could not leave only when the fault is over', async (t) => {
  const { world, places } = await clusterWithMate('move', 'vm:2');
  world.setBehaviour('vm:2', { fault: ({ operation }) => (operation === 'migrate' ? { kind: 'fail' } : null) });
  world.supplies.setUplink(1, 'unplugged');
  t.ok(await world.runUntil(() => places()[0] === 2, world.nowMs + 90_000));
  t.notOk(await world.runUntil(() => places()[0] !== 2, world.nowMs + 600_000));
  world.supplies.setUplink(1, 'works');
  await world.runFor(60_000);
  t.same(places(), [1, 1]);
});

t.test('mates avoid a node that lacks what one of them needs', async (t) => {
  for (const why of ['maintenance', 'loss']) {
    const { world, host, places } = await clusterWithMate('move', 'vm:2');
    world.supplies.setStorage(2, '/srv/b', 'hangs');
    await world.runFor(60_000);
    if (why === 'loss') host.powerOff();
    else await ask(world, { type: 'node-maintenance', nodeId: 1, enabled: true });
    await world.runFor(90_000);
    t.same(places(), [3, 3], why);
    t.notOk(world.trueLog.some(({ command }) => command.type === 'service-state' && command.nodeId === 2));
  }
});

t.test('a mate that cannot be live-migrated is stopped for the move only with on-degraded=restart', async (t) => {
  for (const word of ['move', 'all'] as const) {
    const { world, places } = await clusterWithMate(word, 'ct:2');
    world.supplies.setStorage(1, '/srv/a', 'fails');
    await world.runFor(120_000);
    t.same(places(), word === 'all' ? [2, 2] : [1, 1]);
  }
});

t.test('a VM joins its mate on the node that they prefer, although it has just left there', async (t) => {
  const { world, places } = await clusterWithMate('move', 'vm:2');
  await ask(world, { type: 'rule-set', mode: 'add', rule: prefer('home', ['vm:1', 'vm:2'], 'node1') });
  world.setBehaviour('vm:2', { fault: ({ operation }) => (operation === 'migrate' ? { kind: 'fail' } : null) });
  world.supplies.setUplink(1, 'unplugged');
  await world.runFor(90_000);
  t.same(places(), [2, 1]);
  world.supplies.setUplink(1, 'works');
  await world.runFor(120_000);
  t.same(places(), [1, 1]);
});

t.test('a paused VM whose live migrations fail has another way out', async (t) => {
  for (const option of ['move', 'all'] as const) {
    const { world } = await cluster(option);
    world.resources.setBehaviour('vm:1', {
      fault: ({ operation }) => (operation === 'migrate' ? { kind: 'fail', detail: 'the last flush failed' } : null),
    });
    const service = () => world.state.services['vm:1'];
    world.supplies.setStorage(1, '/srv/a', 'fails');
    await world.runFor(110_000);
    t.match(service(), { nodeId: 1, failedMoves: /^[1-9]/ }, 'the storage may still come back');
    const warnings = statusOf(world.node(3)).warnings.map(({ text }) => text);
    t.match(
      warnings.join('\n'),
      /paused vm:1 on node1, and its live migration has failed.*'holdfast relocate vm:1 NODE'/,
    );
    await world.runFor(400_000);
    t.equal(service()?.nodeId === 1, option === 'move', `with ${option}`);
    if (option === 'all') t.match(service(), { state: 'started', running: true, rescue: 'kill' });
  }
});

t.test('an evacuation uses the current state of the networks, not the last periodic report', async (t) => {
  // With all switch ports mute and node1 unplugged, node2 looks better: it is the last one with a carrier.
  const prepare = async () => {
    const all = await cluster('move', 2);
    for (const nodeId of [1, 2]) all.world.supplies.setUplink(nodeId, 'mute');
    await all.world.runFor(60_000);
    all.world.supplies.setUplink(1, 'unplugged');
    return all;
  };
  const { world: undisturbed } = await prepare();
  t.ok(await undisturbed.runUntil(() => undisturbed.state.services['vm:1']?.state === 'migrate', 300_000));
  for (const [nodeId, state] of [
    [2, 'unplugged'],
    [1, 'mute'],
  ] as const) {
    const all = await prepare();
    await all.world.run(undisturbed.nowMs - 2_500);
    all.world.supplies.setUplink(nodeId, state);
    t.equal(await leaves(all, 60), null, `node${nodeId} is ${state} just before the decision`);
  }
});

t.test('a VM does not follow a mate to a node whose storage hangs', async (t) => {
  const { world, host } = await cluster('tell');
  await ask(world, { type: 'node-maintenance', nodeId: 3, enabled: true });
  world.setBehaviour('vm:1', { fault: ({ operation }) => (operation === 'migrate' ? { kind: 'fail' } : null) });
  world.setBehaviour('ct:2', {
    fault: ({ operation, nodeId }) => (operation === 'start' && nodeId === 1 ? { kind: 'fail' } : null),
  });
  await ask(world, { ...add('ct:2'), nodeId: 1, requested: 'stopped' });
  await ask(world, { type: 'rule-set', mode: 'add', rule: together('pair', 'vm:1', 'ct:2') });
  await ask(world, { type: 'resource-set', sid: 'ct:2', changes: { requested: 'started' }, unset: [] });
  world.supplies.setStorage(2, '/srv/a', 'hangs');
  await world.runFor(60_000);
  t.same(idsOf(world.where('ct:2')), [2]);
  t.notOk(await world.runUntil(() => host.isBusyWith('vm:1'), world.nowMs + 300_000));
});

for (const apartMs of [0, 30_000])
  t.test(
    `a new node gets no running VM before it has tried that VM's storage: it joins after ${apartMs} ms`,
    async (t) => {
      const { world, host } = await cluster('tell');
      world.node(3).powerOff();
      await world.runFor(10_000);
      world.node(3).disk.record = null;
      world.supplies.setStorage(3, '/srv/a', 'fails');
      await ask(world, { type: 'rule-set', mode: 'add', rule: prefer('home', ['vm:1'], 'node3') });
      world.networkOff(3);
      world.node(3).powerOn();
      await world.runFor(apartMs);
      world.networkOn(3);
      t.notOk(await world.runUntil(() => host.isBusyWith('vm:1'), world.nowMs + 100_000));
    },
  );

t.test('a running VM does not join a mate on a node whose new agent has yet to find its storage hung', async (t) => {
  const { world } = await cluster('move');
  await ask(world, { ...add('vm:2'), nodeId: 2 });
  await ask(world, { ...add('vm:4'), nodeId: 2 });
  world.supplies.setStorage(2, '/srv/a', 'hangs');
  await world.runFor(90_000);
  world.node(2).killAgent(500);
  await world.runFor(4_000);
  await ask(world, { type: 'rule-set', mode: 'add', rule: together('r1', 'vm:1', 'vm:2', 'vm:4') });
  t.notOk(await world.runUntil(() => world.state.services['vm:1']?.nodeId === 2, world.nowMs + 120_000));
  t.equal(new Set(['vm:1', 'vm:2', 'vm:4'].map((sid) => world.where(sid)[0]?.nodeId)).size, 1);
  t.same(world.violations, []);
});

t.test('a resource that keeps crashing takes no running VM to a node where its storage hangs', async (t) => {
  const { world, host } = await cluster('tell');
  await ask(world, { type: 'node-maintenance', nodeId: 3, enabled: true });
  await ask(world, { ...add('ocf:db'), nodeId: 1 });
  await ask(world, { type: 'rule-set', mode: 'add', rule: together('pair', 'vm:1', 'ocf:db') });
  for (const nodeId of [1, 2, 3]) world.supplies.setStorage(nodeId, '/srv/a', 'hangs');
  await world.runFor(90_000);
  const isMoving = (): boolean => world.state.services['vm:1']?.state === 'migrate';
  for (let crash = 1; crash <= 4; crash++) {
    host.setRunning('ocf:db', false);
    t.notOk(await world.runUntil(isMoving, world.nowMs + 60_000), `crash ${crash}`);
  }
  t.same(idsOf(world.where('ocf:db')), [1]);
});

t.test('a resource whose requirement finds no node does not take the room for an evacuation', async (t) => {
  const all = await cluster('move');
  const { world } = all;
  const memoryMiB = 80 * 1_024;
  await ask(world, { type: 'resource-set', sid: 'vm:1', changes: { memoryMiB }, unset: [] });
  await ask(world, { ...add('ct:1', { memoryMiB: 96 * 1_024 }), nodeId: 3 });
  await ask(world, { ...add('ct:2', { memoryMiB, requires: ['ct:1'] }), nodeId: 2 });
  await ask(world, { ...add('ct:3', { memoryMiB: 48 * 1_024 }), nodeId: 2 });
  world.node(3).powerOff();
  await world.runFor(90_000);
  t.same([...world.node(2).running], ['ct:3']);
  world.supplies.setStorage(1, '/srv/a', 'fails');
  t.not(await leaves(all, 120), null);
});
