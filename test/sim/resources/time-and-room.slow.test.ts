/** Timeouts, delays, workers, crashes and memory. */

import t from 'tap';
import { stableNodeMs } from '../../../src/core/manager/services/crashes.js';
import { apply } from '../../../src/core/state/apply/apply.js';
import { type Command, emptyState } from '../../../src/core/state/cluster-state.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { controlOf } from '../../fixtures/sim/simulated-status.js';
import { clusterWith, detailOf, hostsOf, request, warningsOf } from '../../fixtures/sim/workloads.js';

const onNode1 = (command: Command & { type: 'resource-add' }): Command => ({ ...command, nodeId: 1 });
const sized = (sid: string, gib: number, priority = 0) => add(sid, { memoryMiB: gib * 1_024, priority });
const runningCount = (world: World): number => world.nodes.reduce((sum, { running }) => sum + running.size, 0);

t.test('a dependant waits for the start delay', async (t) => {
  const { world } = await clusterWith([add('vm:db', { startDelayS: 60 }), add('vm:app', { after: ['vm:db'] })]);
  t.equal(hostsOf(world, 'vm:db', 'vm:app'), '1 -');
  t.match(detailOf(world, 'vm:app'), /starts after vm:db/);
  await world.runFor(45_000);
  t.equal(runningCount(world), 2);
});

t.test('max-booting lets VMs boot two at a time, by priority, and other resources at once', async (t) => {
  const vms = [1, 2, 3, 4, 5].map((n) => add(`vm:${n}`, { priority: n }));
  const { world } = await clusterWith([{ type: 'options-set', changes: { maxBooting: 2 } }, add('ct:1'), ...vms]);
  await world.runFor(120_000);
  for (const node of world.nodes) node.powerOff();
  for (const node of world.nodes) node.powerOn();
  await world.runFor(25_000);
  t.match(hostsOf(world, 'ct:1', ...vms.map(({ sid }) => sid)), /^\d - - - \d \d$/);
  await world.runFor(35_000);
  t.equal(runningCount(world), 5);
  await world.runFor(35_000);
  t.equal(runningCount(world), 6);
});

t.test('a failover waits for a slow probe for 10 s, whenever the last round was', async (t) => {
  for (const busyMs of [1_000, 3_000, 4_500]) {
    const { world } = await clusterWith([{ ...add('vm:1'), nodeId: 3 }]);
    const stateOf = () => world.state.services['vm:1']?.state;
    world.setBehaviour('vm:1', { monitorMs: [19_000, 19_000] });
    world.node(3).powerOff();
    await world.runUntil(() => stateOf() === 'recovery', world.nowMs + 120_000);
    const sinceMs = world.nowMs;
    await world.runFor(busyMs);
    void world.request('node1', { type: 'options-set', changes: { maxBooting: 5 } });
    await world.runUntil(() => stateOf() === 'started', sinceMs + 30_000);
    t.equal(Math.floor((world.nowMs - sinceMs) / 1_000), 10);
  }
});

t.test('a failover that only just fits follows the forecast, whichever probe ends last', async (t) => {
  for (const slow of ['vm:a', 'vm:b', 'vm:c', 'none']) {
    const lost = [sized('vm:a', 20), sized('vm:b', 20), sized('vm:c', 70)].map((each) => ({ ...each, nodeId: 3 }));
    const others = [1, 2].map((nodeId) => ({ ...sized(`vm:${nodeId}`, 45), nodeId }));
    const { world } = await clusterWith([...lost, ...others]);
    t.equal(hostsOf(world, 'vm:a', 'vm:b', 'vm:c'), '3 3 3');
    const { resources } = controlOf(world.node(1)).work.loss('node3');
    world.setBehaviour(slow, { monitorMs: [4_000, 4_000] });
    world.node(3).powerOff();
    await world.runFor(100_000);
    t.strictSame(
      resources.map(({ sid }) => world.where(sid)[0]?.name),
      resources.map(({ node }) => node),
      slow,
    );
  }
});

t.test('so does one that waits for max-booting', async (t) => {
  for (const [maxBooting, sizes, otherSizes, probesMs] of [
    [1, [25, 15, 70], [80, 45], [1, 1, 1]],
    [2, [25, 15, 70], [80, 45], [2_000, 2_000, 2_000]],
    [2, [30, 55, 10, 10], [40, 40], [2_000, 7_000, 7_000, 1]],
  ] as const) {
    const lost = sizes.map((gib, i) => ({ ...sized(`vm:lost${i}`, gib), nodeId: 3 }));
    const others = otherSizes.map((gib, i) => ({ ...sized(`vm:${i}`, gib), nodeId: i + 1 }));
    const { world } = await clusterWith([{ type: 'options-set', changes: { maxBooting } }, ...lost, ...others]);
    await world.runFor(200_000);
    const { resources } = controlOf(world.node(1)).work.loss('node3');
    for (const [i, ms] of probesMs.entries()) world.setBehaviour(`vm:lost${i}`, { monitorMs: [ms, ms] });
    world.node(3).powerOff();
    await world.runFor(280_000);
    t.equal(resources.length, sizes.length);
    t.strictSame(
      resources.map(({ sid }) => world.where(sid)[0]?.name),
      resources.map(({ node }) => node),
    );
  }
});

t.test('a resource is monitored at its own interval', async (t) => {
  const { world } = await clusterWith([onNode1(add('ocf:db', { monitorIntervalS: 2 }))], {
    resources: () => ({ monitorIntervalMs: 120_000 }),
  });
  world.node(1).setRunning('ocf:db', false);
  await world.runFor(7_000);
  t.equal(hostsOf(world, 'ocf:db'), '1');
});

t.test('starts come before monitors, each monitor gets its turn, and the status shows the backlog', async (t) => {
  const sids = Array.from({ length: 16 }, (_, at) => `ocf:s${at}`);
  const { world } = await clusterWith(sids.map((sid) => onNode1(add(sid))));
  await request(world, { type: 'options-set', changes: { maxWorkers: 1 } });
  for (const sid of sids) world.setBehaviour(sid, { monitorMs: [4_000, 4_000] });
  await world.runFor(120_000);
  t.match(warningsOf(world), /\d+ monitors are more than 30 s overdue on node1/);
  await request(world, onNode1(add('ocf:new')));
  await world.runFor(15_000);
  t.equal(hostsOf(world, 'ocf:new'), '1');
  world.node(1).setRunning('ocf:s15', false);
  await world.runFor(80_000);
  t.equal(hostsOf(world, 'ocf:s15'), '1');
  await request(world, { type: 'options-set', changes: { maxWorkers: 16 } });
  await world.runFor(20_000);
  t.notMatch(warningsOf(world), /overdue/);
});

t.test('long migrations do not keep a crashed VM down', async (t) => {
  const commands = [
    onNode1(add('vm:busy')),
    onNode1(add('vm:web')),
    { type: 'options-set', changes: { maxWorkers: 1 } } as const,
  ];
  const { world } = await clusterWith(commands, { resources: () => ({ migrateMs: [900_000, 900_000] }) });
  await request(world, { type: 'resource-move', sid: 'vm:busy', kind: 'migrate', nodeId: 2 });
  world.node(1).setRunning('vm:web', false);
  await world.runFor(80_000);
  t.equal(hostsOf(world, 'vm:busy', 'vm:web'), '1 1');
});

t.test('a migration is cancelled at its timeout, and maintenance then stops the VM', async (t) => {
  const { world } = await clusterWith([onNode1(add('vm:busy', { timeoutMigrateS: 100 }))], {
    resources: () => ({ migrateMs: [3_600_000, 3_600_000] }),
  });
  await request(world, { type: 'resource-move', sid: 'vm:busy', kind: 'migrate', nodeId: 2 });
  await world.runFor(110_000);
  t.match(world.state.services['vm:busy'], { state: 'started', nodeId: 1, reason: /migrate timeout of 100 s/ });
  await world.runFor(60_000);
  await request(world, { type: 'node-maintenance', nodeId: 1, enabled: true });
  await world.runFor(90_000);
  t.equal(hostsOf(world, 'vm:busy'), '1');
  await world.runFor(25_000);
  t.equal(hostsOf(world, 'vm:busy'), '2');
});

t.test('quick failures of a migration share the timeout during maintenance', async (t) => {
  const { world } = await clusterWith([onNode1(add('vm:1', { timeoutMigrateS: 100 }))], {
    resources: () => ({ fault: ({ operation }) => (operation === 'migrate' ? { kind: 'fail' } : null) }),
  });
  await request(world, { type: 'node-maintenance', nodeId: 1, enabled: true });
  await world.runFor(115_000);
  t.equal(hostsOf(world, 'vm:1'), '2');
});

const prefersNode1: Command = {
  type: 'rule-set',
  mode: 'add',
  rule: {
    id: 'r',
    type: 'node-affinity',
    resources: ['ocf:db'],
    nodes: [{ name: 'node1', priority: 1 }],
    strict: false,
    affinity: 'positive',
    disabled: false,
    comment: '',
  },
};

async function crash(world: World, times: number): Promise<void> {
  for (let i = 0; i < times; i++) {
    world.where('ocf:db')[0]?.setRunning('ocf:db', false);
    await world.runFor(40_000);
  }
}

t.test('a resource that keeps crashing tries each node once, and does not fail back', async (t) => {
  const { world } = await clusterWith([add('ocf:db'), prefersNode1]);
  const hosts: string[] = [];
  for (const times of [2, 1, 3, 4]) {
    await crash(world, times);
    await world.runFor(60_000);
    hosts.push(hostsOf(world, 'ocf:db'));
  }
  t.same(hosts, ['1', '2', '3', '3']);
});

t.test('with --max-crashes 0, it stays', async (t) => {
  const { world } = await clusterWith([add('ocf:db', { maxCrashes: 0 })]);
  await crash(world, 4);
  t.equal(hostsOf(world, 'ocf:db'), '1');
});

t.test('nothing fails back to a node that keeps crashing, until it is stable', async (t) => {
  const { world } = await clusterWith([add('ocf:db'), prefersNode1]);
  const hosts: string[] = [];
  for (const isClean of [true, true, false, false]) {
    if (isClean) world.node(1).shutDown('poweroff');
    else world.node(1).powerOff();
    await world.runFor(90_000);
    world.node(1).powerOn();
    await world.runFor(90_000);
    hosts.push(hostsOf(world, 'ocf:db'));
  }
  t.same(hosts, ['1', '1', '1', '2']);
  t.match(warningsOf(world), /node1 has crashed 2 times/);
  await world.runFor(stableNodeMs);
  t.equal(hostsOf(world, 'ocf:db'), '1');
});

const tight = [
  { ...sized('vm:a', 40), nodeId: 2 },
  { ...sized('vm:b', 56), nodeId: 3 },
  onNode1(sized('vm:low', 20)),
  onNode1(sized('vm:vip', 20, 5)),
];

t.test('what does not fit waits and says why, the highest priority starts first', async (t) => {
  const { world } = await clusterWith(tight, {}, 64);
  world.node(1).powerOff();
  await world.runFor(120_000);
  t.equal(hostsOf(world, 'vm:vip', 'vm:low'), '2 -');
  t.match(detailOf(world, 'vm:low'), /node3 has only 8 of the 20 GiB of memory that it needs/);
  await request(world, { type: 'resource-stop', sid: 'vm:b', timeoutS: null });
  await world.runFor(20_000);
  t.equal(hostsOf(world, 'vm:low'), '3');
});

t.test('maintenance overcommits no node', async (t) => {
  const { world } = await clusterWith(tight, {}, 64);
  await request(world, { type: 'node-maintenance', nodeId: 3, enabled: true });
  await world.runFor(120_000);
  t.equal(hostsOf(world, 'vm:b'), '3');
  t.match(warningsOf(world), /vm:b cannot leave node3, because node1 has only 24 of the 56 GiB/);
});

t.test('memory that others use counts', async (t) => {
  const { world } = await clusterWith([], {}, 64);
  world.setServiceLoad('ct:foreign', { memoryBytes: 50 * 2 ** 30 });
  world.node(1).setRunning('ct:foreign', true);
  await world.runFor(30_000);
  await request(world, onNode1(sized('vm:a', 20)));
  await world.runFor(20_000);
  t.equal(hostsOf(world, 'vm:a'), '2');
});

t.test('with overcommit all starts, and without it an overfull node sheds load when room appears', async (t) => {
  const { world } = await clusterWith([{ type: 'options-set', changes: { overcommit: true } }, ...tight], {}, 64);
  world.node(1).powerOff();
  await world.runFor(120_000);
  t.equal(runningCount(world), 4);
  await request(world, { type: 'options-set', changes: { overcommit: false } });
  await world.runFor(60_000);
  t.equal(runningCount(world), 4);
  world.node(1).powerOn();
  await world.runFor(60_000);
  t.equal(hostsOf(world, 'vm:a', 'vm:b', 'vm:low'), '2 3 1');
});

t.test('an overfull node sheds no running VM to a node where its storage has failed', async (t) => {
  const stack = ['vm:1', 'vm:2'].map((sid) => onNode1(add(sid, { memoryMiB: 20_480, stack: 's' })));
  const vms = [...stack, onNode1(sized('vm:3', 40))];
  const overcommit = (isOn: boolean) => ({ type: 'options-set', changes: { overcommit: isOn } }) as const;
  const { world } = await clusterWith([overcommit(true), ...vms], { monitorsHealth: true }, 64);
  for (const nodeId of [1, 2, 3]) world.supplies.setStorage(nodeId, '/srv/a', 'hangs');
  await world.runFor(90_000);
  await request(world, overcommit(false));
  const isMoving = (): boolean => Object.values(world.state.services).some(({ state }) => state === 'migrate');
  t.notOk(isMoving() || (await world.runUntil(isMoving, world.nowMs + 60_000)));
  t.equal(hostsOf(world, 'vm:1', 'vm:2', 'vm:3'), '1 1 1');
});

t.test('a stack moves to a node that has room for its new part', async (t) => {
  const { world } = await clusterWith([onNode1(sized('vm:a', 56)), onNode1(add('ocf:fs', { stack: 'db' }))], {}, 64);
  await request(world, add('ocf:db', { stack: 'db', requires: ['ocf:fs'], memoryMiB: 20_480 }));
  await world.runFor(60_000);
  t.equal(hostsOf(world, 'vm:a', 'ocf:fs', 'ocf:db'), '1 2 2');
});

t.test('a cluster with resources from before the limit keeps overcommitting', async (t) => {
  const overcommits = (commands: readonly Command[]): boolean => {
    const state = emptyState();
    for (const [at, command] of commands.entries()) apply(state, command, at + 1);
    return state.options.overcommit;
  };
  const raise: Command = { type: 'cluster-version', version: 3 };
  t.equal(overcommits([add('vm:1'), raise]), true);
  t.equal(overcommits([raise, add('vm:1'), raise]), false);
});

const full = [
  { ...sized('vm:a', 40), nodeId: 2 },
  { ...sized('vm:b', 56), nodeId: 3 },
];

t.test('a stack keeps its room while its base starts, with the priority of its top', async (t) => {
  const top = add('ocf:pg', { stack: 'db', requires: ['ocf:zfs'], memoryMiB: 20_480, priority: 5 });
  for (const isPlanned of [false, true]) {
    const { world } = await clusterWith(
      [...full, onNode1(sized('ct:low', 20)), onNode1(add('ocf:zfs', { stack: 'db' })), top],
      {},
      64,
    );
    if (isPlanned) await request(world, { type: 'node-maintenance', nodeId: 1, enabled: true });
    else world.node(1).powerOff();
    await world.runFor(120_000);
    t.equal(hostsOf(world, 'ocf:pg', 'ct:low'), isPlanned ? '2 1' : '2 -');
  }
});

t.test('a dependant keeps its room while its requirement fails over', async (t) => {
  const app = { ...add('vm:app', { requires: ['ocf:db'], memoryMiB: 20_480 }), nodeId: 2 };
  const { world } = await clusterWith([...full, onNode1(sized('ct:low', 20)), onNode1(add('ocf:db')), app], {}, 64);
  world.node(1).powerOff();
  await world.runFor(120_000);
  t.equal(hostsOf(world, 'vm:app', 'ct:low'), '2 -');
});

t.test('a waiting dependant gives up its room only to a higher priority that fits nowhere else', async (t) => {
  const urgent = onNode1({ ...sized('ct:high', 20), priority: 5 });
  for (const [others, settings, hosts] of [
    [full, {}, '- 2'],
    [full, { stack: 'db' }, '- 2'],
    [[...full.slice(0, 1), { ...sized('vm:b', 44), nodeId: 3 }], {}, '2 3'],
  ] as const) {
    const app = { ...add('vm:app', { requires: ['ocf:db'], memoryMiB: 20_480, ...settings }), nodeId: 2 };
    const db = onNode1(add('ocf:db', settings));
    const { world } = await clusterWith([...others, urgent, db, app], {}, 64);
    world.node(1).powerOff();
    await world.runFor(120_000);
    t.equal(hostsOf(world, 'vm:app', 'ct:high'), hosts);
  }
});

t.test('a higher priority cancels only the reservation that is in its way', async (t) => {
  const app = (nodeId: number) => ({ ...add(`vm:app${nodeId}`, { requires: ['ocf:db'], memoryMiB: 20_480 }), nodeId });
  const lost = [{ ...sized('ct:high', 20), priority: 5 }, sized('ct:peer', 20), add('ocf:db')].map(onNode1);
  const others = [2, 3].map((nodeId) => ({ ...sized(`vm:${nodeId}`, 40), nodeId }));
  const { world } = await clusterWith([...others, ...lost, app(2), app(3)], {}, 64);
  world.node(1).powerOff();
  await world.runFor(200_000);
  t.equal(hostsOf(world, 'ct:high', 'ct:peer', 'vm:app2', 'vm:app3'), '2 - - 3');
});

t.test('explain offers no node whose memory is reserved for a higher priority', async (t) => {
  const app = add('vm:app', { after: ['ocf:db'], memoryMiB: 20_480, priority: 5 });
  const others = [onNode1(sized('vm:big', 50)), ...full, add('ocf:db', { startDelayS: 300 })];
  const { world } = await clusterWith([...others, app], {}, 64);
  await request(world, sized('ct:low', 20));
  await world.runFor(30_000);
  t.equal(hostsOf(world, 'vm:app', 'ct:low'), '- -');
  t.match(controlOf(world.node(1)).work.explain('ct:low').nodes[1], { name: 'node2', suitability: 'excluded' });
});

t.test('resources that fit together on neither of their nodes meet on a third', async (t) => {
  const commands = [
    onNode1(sized('vm:a', 20)),
    onNode1(sized('vm:x', 40)),
    { ...sized('vm:b', 20), nodeId: 2 },
    { ...sized('vm:y', 40), nodeId: 2 },
  ];
  const { world } = await clusterWith(commands, {}, 64);
  const rule = {
    id: 'r',
    type: 'resource-affinity',
    resources: ['vm:a', 'vm:b'],
    affinity: 'positive',
    disabled: false,
    comment: '',
  } as const;
  await request(world, { type: 'rule-set', mode: 'add', rule });
  await world.runFor(60_000);
  t.equal(hostsOf(world, 'vm:a', 'vm:b'), '3 3');
});

t.test('a part of a stack that cannot run does not count towards the memory that its base needs', async (t) => {
  const base = add('vm:base', { stack: 'app', memoryMiB: 40_960, requested: 'stopped' });
  const top = add('vm:top', { stack: 'app', requires: ['vm:base', 'ocf:db'], memoryMiB: 40_960 });
  const { world } = await clusterWith([add('ocf:db', { requested: 'stopped' }), base, top], {}, 64);
  await request(world, { type: 'resource-set', sid: 'vm:base', changes: { requested: 'started' }, unset: [] });
  await world.runFor(30_000);
  t.match(hostsOf(world, 'vm:base', 'vm:top'), /^\d -$/);
  t.match(detailOf(world, 'vm:top'), /requires ocf:db/);
});

t.test('after a reboot, an overfull node starts only the frozen resources that fit', async (t) => {
  const { world } = await clusterWith(tight, {}, 64);
  for (const sid of ['vm:a', 'vm:low'])
    await request(world, { type: 'resource-set', sid, changes: { memoryMiB: 51_200 }, unset: [] });
  world.node(1).shutDown('reboot', 5_000);
  await world.runFor(90_000);
  t.equal(hostsOf(world, 'vm:vip', 'vm:low'), '1 -');
  t.match(detailOf(world, 'vm:low'), /50 GiB of memory that it needs/);
});

const growTo50GiB = (sid: string): Command => ({
  type: 'resource-set',
  sid,
  changes: { memoryMiB: 51_200 },
  unset: [],
});

t.test('what no longer fits after a reboot moves only when the new boot has stopped it', async (t) => {
  const { world } = await clusterWith(tight, {}, 64);
  await request(world, { type: 'disarm', mode: 'freeze' });
  await world.runFor(10_000);
  await request(world, growTo50GiB('vm:vip'));
  world.node(1).shutDown('reboot', 20_000);
  await world.runFor(90_000);
  world.setBehaviour('vm:low', { monitorMs: [18_000, 18_000] });
  world.node(1).setRunning('vm:low', true);
  await request(world, { type: 'arm' });
  await world.runFor(150_000);
  t.equal(hostsOf(world, 'vm:vip', 'vm:low'), '1 2');
  t.same(world.violations, []);
});

t.test('a rebooted node keeps the highest priority, and a requirement rather than its dependant', async (t) => {
  // The decision must not depend on whose probes end first.
  for (const slow of ['none', 'vm:vip', 'vm:base', 'vm:app']) {
    const { world } = await clusterWith(
      [
        { ...sized('vm:a', 60), nodeId: 2 },
        { ...sized('vm:b', 60), nodeId: 3 },
        onNode1(add('vm:base', { memoryMiB: 10_240, stack: 's' })),
        onNode1(add('vm:app', { memoryMiB: 10_240, stack: 's', requires: ['vm:base'] })),
        onNode1(sized('vm:vip', 10, 5)),
      ],
      {},
      64,
    );
    await request(world, growTo50GiB('vm:app'));
    world.setBehaviour(slow, { monitorMs: [4_000, 4_000] });
    world.node(1).shutDown('reboot', 5_000);
    await world.runFor(150_000);
    t.equal(hostsOf(world, 'vm:vip', 'vm:base', 'vm:app'), '1 1 -', `slow probes: ${slow}`);
  }
});

t.test('a disarm does not wait for a recovery whose only node is reserved for another resource', async (t) => {
  const { world } = await clusterWith(
    [
      { ...sized('vm:b', 56), nodeId: 2 },
      { ...add('ocf:db'), nodeId: 3 },
      onNode1(add('vm:app', { memoryMiB: 40_960, requires: ['ocf:db'] })),
      { ...sized('vm:low', 40), nodeId: 3 },
    ],
    {},
    64,
  );
  world.node(3).powerOff();
  await world.runFor(15_000);
  await request(world, { type: 'disarm', mode: 'freeze' });
  await world.runFor(120_000);
  t.equal(world.state.disarm?.phase, 'disarmed');
  t.match(hostsOf(world, 'ocf:db', 'vm:low'), /^\d -$/);
});

t.test('a resource reserves no memory on a node that a rule excludes', async (t) => {
  const resources = ['vm:a', 'vm:b', 'vm:c', 'vm:app'];
  const rule = { id: 'r1', disabled: false, comment: '', type: 'resource-affinity', affinity: 'negative' } as const;
  const { world } = await clusterWith([
    { ...sized('vm:a', 64), nodeId: 1 },
    { ...sized('vm:b', 32), nodeId: 2 },
    { ...sized('vm:c', 64), nodeId: 3 },
    { ...add('vm:app', { memoryMiB: 81_920, requires: ['vm:a'] }), nodeId: 2 },
    { type: 'rule-set', mode: 'add', rule: { ...rule, resources } },
  ]);
  await request(world, sized('vm:late', 90));
  await world.runFor(30_000);
  t.equal(hostsOf(world, ...resources, 'vm:late'), '1 2 3 - 2');
});

t.test('a rebooted node keeps what a high priority on another node requires', async (t) => {
  const { world } = await clusterWith(
    [
      { ...sized('vm:b', 60), nodeId: 3 },
      onNode1(sized('vm:db', 20)),
      onNode1(sized('vm:mid', 20, 2)),
      { ...sized('vm:a', 50), nodeId: 2 },
      { ...add('vm:app', { priority: 9, requires: ['vm:db'] }), nodeId: 2 },
    ],
    {},
    64,
  );
  await request(world, growTo50GiB('vm:mid'));
  world.node(1).shutDown('reboot', 5_000);
  await world.runFor(150_000);
  t.equal(hostsOf(world, 'vm:db', 'vm:app', 'vm:mid'), '1 2 -');
});

t.test('the memory that a VM uses does not hide what others use', async (t) => {
  const { world } = await clusterWith([onNode1(sized('vm:a', 20))], {}, 64);
  world.setServiceLoad('vm:a', { memoryBytes: 20 * 2 ** 30 });
  world.setServiceLoad('ct:foreign', { memoryBytes: 30 * 2 ** 30 });
  world.node(1).setRunning('ct:foreign', true);
  await world.runFor(30_000);
  await request(world, onNode1(sized('vm:b', 20)), onNode1(sized('vm:c', 10)));
  await world.runFor(20_000);
  t.equal(hostsOf(world, 'vm:a', 'vm:b', 'vm:c'), '1 2 1');
});
