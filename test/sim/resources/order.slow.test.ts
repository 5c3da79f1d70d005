/** Resources start after what they require and stop before it, on every path. */

import t from 'tap';
import type { Command } from '../../../src/core/state/cluster-state.js';
import type { World } from '../../../src/sim/world/world.js';
import { add, setRequested } from '../../fixtures/core/add-resource.js';
import { clusterWith, detailOf, hostsOf, request } from '../../fixtures/sim/workloads.js';

const parts = ['ocf:fs', 'ocf:ip', 'ocf:db'] as const;
const stack = parts.map(
  (sid, at): Command => ({ ...add(sid, { stack: 'db', requires: parts.slice(0, at) }), nodeId: 1 }),
);
const maintenance = (enabled: boolean): Command => ({ type: 'node-maintenance', nodeId: 1, enabled });
const stops = ['-ocf:db@1 beside ocf:fs,ocf:ip', '-ocf:ip@1 beside ocf:fs', '-ocf:fs@1'];
const startsOn = (nodeId: number): string[] => parts.map((sid) => `+${sid}@${nodeId}`);

const paths: Readonly<Record<string, (world: World) => unknown>> = {
  'a move of the lowest part': (world) =>
    request(world, { type: 'resource-move', sid: 'ocf:fs', kind: 'migrate', nodeId: 2 }),
  'a move of the highest part': (world) =>
    request(world, { type: 'resource-move', sid: 'ocf:db', kind: 'relocate', nodeId: 2 }),
  maintenance: (world) => request(world, maintenance(true)),
  'a shutdown': (world) => world.node(1).shutDown('poweroff', 3_600_000),
  'an isolation': (world) => world.networkOff(1),
};

for (const [name, act] of Object.entries(paths)) {
  t.test(`${name} stops a stack from the top, and starts it from the bottom`, async (t) => {
    const { world, events } = await clusterWith(stack, { hasPulseDisk: true });
    t.same(events.splice(0), startsOn(1));
    const stopMs = name === 'an isolation' ? 10_000 : 70_000;
    world.setBehaviour('ocf:db', { stopMs: [stopMs, stopMs] });
    await act(world);
    await world.runFor(150_000);
    t.same(events, [...stops, ...startsOn(2)]);
    t.same(world.resets, []);
  });
}

t.test('a stack returns after maintenance, and says what it waits for', async (t) => {
  const { world } = await clusterWith(stack);
  world.setBehaviour('ocf:db', { stopMs: [20_000, 20_000] });
  await request(world, maintenance(true));
  await world.runFor(5_000);
  t.equal(detailOf(world, 'ocf:ip'), 'waiting: ocf:db, which requires it, has to stop first');
  await world.runFor(60_000);
  await request(world, maintenance(false));
  await world.runFor(60_000);
  t.equal(hostsOf(world, ...parts), '1 1 1');
});

t.test('a stack whose base cannot be stopped runs where that is, until it can', async (t) => {
  const { world, events } = await clusterWith(stack);
  world.setBehaviour('ocf:fs', { fault: ({ operation }) => (operation === 'stop' ? { kind: 'fail' } : null) });
  await request(world, maintenance(true));
  await world.runFor(100_000);
  t.ok(await world.runUntil(() => hostsOf(world, ...parts) === '1 1 1', world.nowMs + 60_000));
  t.notMatch(events.join(), /@[23]/);
  world.setBehaviour('ocf:fs', null);
  await world.runFor(300_000);
  t.equal(hostsOf(world, ...parts), '2 2 2');
});

t.test('a move is cancelled if a dependant cannot be stopped', async (t) => {
  const { world, events } = await clusterWith(stack);
  world.setBehaviour('ocf:db', { fault: ({ operation }) => (operation === 'stop' ? { kind: 'fail' } : null) });
  events.length = 0;
  await request(world, { type: 'resource-move', sid: 'ocf:fs', kind: 'relocate', nodeId: 2 });
  await world.runFor(120_000);
  t.same(events, [stops[0]]);
  t.same(
    parts.map((sid) => world.state.services[sid]?.running),
    [true, true, true],
  );
});

t.test('a failed requirement restarts its dependants, also one that has crashed first', async (t) => {
  for (const failing of [['ocf:fs'], ['ocf:db', 'ocf:fs']]) {
    const { world, events } = await clusterWith(stack, {
      resources: (sid) => ({ monitorIntervalMs: sid === 'ocf:db' ? 1_000 : 20_000 }),
    });
    events.length = 0;
    for (const sid of failing) world.node(1).setRunning(sid, false);
    await world.runFor(60_000);
    t.same(events, [...(failing.length === 1 ? ['-ocf:db@1 beside ocf:ip'] : []), '-ocf:ip@1', ...startsOn(1)]);
  }
});

const apart: Command[] = [
  { ...add('ocf:db'), nodeId: 1 },
  { ...add('ocf:app', { requires: ['ocf:db'] }), nodeId: 3 },
];
const remotePaths: Readonly<Record<string, readonly [(world: World) => unknown, readonly string[]]>> = {
  move: [
    (world) => request(world, { type: 'resource-move', sid: 'ocf:db', kind: 'relocate', nodeId: 2 }),
    ['-ocf:app@3 beside ocf:db', '-ocf:db@1', '+ocf:db@2'],
  ],
  reboot: [(world) => world.node(1).shutDown('reboot'), ['-ocf:app@3 beside ocf:db', '-ocf:db@1', '+ocf:db@1']],
  crash: [(world) => world.node(1).setRunning('ocf:db', false), ['-ocf:app@3', '+ocf:db@1']],
  'power loss': [(world) => world.node(1).powerOff(), ['-ocf:app@3', '+ocf:db@2']],
};

for (const [name, [act, expected]] of Object.entries(remotePaths)) {
  t.test(`a ${name} restarts a dependant on another node`, async (t) => {
    const { world, events } = await clusterWith(apart);
    world.setBehaviour('ocf:app', { stopMs: [8_000, 8_000] });
    events.length = 0;
    await act(world);
    await world.runFor(150_000);
    t.same(events, [...expected, '+ocf:app@3']);
  });
}

t.test('a live migration and an agent restart leave dependants alone', async (t) => {
  const { world, events } = await clusterWith([
    { ...add('vm:db'), nodeId: 1 },
    { ...add('vm:app', { requires: ['vm:db'] }), nodeId: 1 },
  ]);
  events.length = 0;
  world.node(1).endAgent(500);
  await world.runFor(30_000);
  await request(world, { type: 'resource-move', sid: 'vm:db', kind: 'migrate', nodeId: 2 });
  await world.runFor(60_000);
  t.same(events, ['+vm:db@2']);
});

t.test('a stack is removed from the top, and follows a rule with priorities', async (t) => {
  const nodes = [
    { name: 'node3', priority: 2 },
    { name: 'node1', priority: 1 },
  ];
  const rule = {
    id: 'r',
    type: 'node-affinity',
    resources: ['ocf:db'],
    nodes,
    strict: true,
    affinity: 'positive',
    disabled: false,
    comment: '',
  } as const;
  const { world, events } = await clusterWith([...stack, { type: 'rule-set', mode: 'add', rule }]);
  t.equal(hostsOf(world, ...parts), '3 3 3');
  events.length = 0;
  await request(world, ...[...parts].reverse().map((sid): Command => ({ type: 'resource-remove', sid, purge: false })));
  await world.runFor(30_000);
  t.same(
    events,
    stops.map((each) => each.replace('@1', '@3')),
  );
  t.same(world.state.services, {});
});

const prefersNode1 = {
  id: 'r',
  type: 'node-affinity',
  resources: ['ocf:fs'],
  nodes: [{ name: 'node1', priority: 1 }],
  strict: false,
  affinity: 'positive',
  disabled: false,
  comment: '',
} as const;

t.test('a stack does not fail back to a node where its top does not start', async (t) => {
  const { world, events } = await clusterWith([...stack, { type: 'rule-set', mode: 'add', rule: prefersNode1 }], {
    resources: (sid) => ({
      fault: ({ operation, nodeId }) =>
        sid === 'ocf:db' && operation === 'start' && nodeId === 1 ? { kind: 'fail' } : null,
    }),
  });
  events.length = 0;
  await world.runFor(300_000);
  t.same([hostsOf(world, ...parts), events], ['2 2 2', []]);
});

t.test('a stop waits for a dependant that cannot be stopped, and a stopped stack moves as a whole', async (t) => {
  const { world } = await clusterWith(stack);
  world.setBehaviour('ocf:db', { fault: ({ operation }) => (operation === 'stop' ? { kind: 'fail' } : null) });
  await request(world, ...parts.map((sid): Command => ({ type: 'resource-stop', sid, timeoutS: null })));
  await world.runFor(200_000);
  t.equal(hostsOf(world, ...parts), '1 1 1');
  world.setBehaviour('ocf:db', null);
  await world.runFor(200_000);
  t.equal(hostsOf(world, ...parts), '- - -');
  await request(world, { type: 'resource-move', sid: 'ocf:fs', kind: 'relocate', nodeId: 3 });
  await request(world, ...parts.map((sid): Command => setRequested(sid, 'started')));
  await world.runFor(30_000);
  t.equal(hostsOf(world, ...parts), '3 3 3');
});

t.test('a shutdown keeps the order across a part that is down', async (t) => {
  const chain = parts.map(
    (sid, at): Command => ({ ...add(sid, { requires: parts.slice(Math.max(0, at - 1), at) }), nodeId: 1 }),
  );
  const { world, events } = await clusterWith(chain);
  world.setBehaviour('ocf:db', { stopMs: [50_000, 50_000] });
  world.node(1).setRunning('ocf:ip', false);
  await world.runFor(12_000);
  world.node(1).shutDown('poweroff');
  await world.runFor(60_000);
  t.ok(events.includes('-ocf:fs@1'), events.join(' '));
});

t.test('a shutdown of the whole cluster keeps the order between frozen resources', async (t) => {
  const { world, events } = await clusterWith([
    { type: 'options-set', changes: { shutdownPolicy: 'freeze' } },
    ...apart,
  ]);
  world.setBehaviour('ocf:app', { stopMs: [20_000, 20_000] });
  for (const node of world.nodes) node.shutDown('poweroff');
  await world.runFor(90_000);
  t.ok(events.includes('-ocf:db@1'), events.join(' '));
  t.notOk(world.nodes.some(({ up }) => up));
});

t.test('a migration is cancelled when what the VM requires fails beside it', async (t) => {
  const { world, events } = await clusterWith([
    { ...add('ocf:db'), nodeId: 1 },
    { ...add('vm:app', { requires: ['ocf:db'] }), nodeId: 1 },
  ]);
  world.setBehaviour('vm:app', { migrateMs: [120_000, 120_000] });
  await request(world, { type: 'resource-move', sid: 'vm:app', kind: 'migrate', nodeId: 2 });
  events.length = 0;
  world.node(1).setRunning('ocf:db', false);
  await world.runFor(40_000);
  t.same(events, ['-vm:app@1', '+ocf:db@1', '+vm:app@1']);
});

t.test('a recovery does not wait long for a dependant on another node', async (t) => {
  const { world } = await clusterWith(apart);
  world.setBehaviour('ocf:app', { stopMs: [200_000, 200_000] });
  world.node(1).setRunning('ocf:db', false);
  await world.runFor(25_000);
  t.equal(hostsOf(world, 'ocf:db'), '1');
});

t.test('a requirement that breaks during its migration has its dependants stopped, and recovers', async (t) => {
  const { world } = await clusterWith([
    { ...add('vm:db'), nodeId: 1 },
    { ...add('ct:app', { requires: ['vm:db'] }), nodeId: 1 },
  ]);
  world.setBehaviour('vm:db', {
    fault: ({ operation, nodeId, runs }) =>
      operation !== 'stop' && nodeId === 1 && runs ? { kind: 'lie', outcome: 'failed' } : null,
  });
  await request(world, { type: 'resource-move', sid: 'vm:db', kind: 'migrate', nodeId: 2 });
  await world.runFor(60_000);
  t.equal(hostsOf(world, 'vm:db', 'ct:app'), '2 1');
});

t.test('`after` waits only five minutes for a resource that finds no node', async (t) => {
  const { world } = await clusterWith([add('vm:huge', { memoryMiB: 2 ** 20 }), add('ocf:web', { after: ['vm:huge'] })]);
  await world.runFor(240_000);
  t.equal(hostsOf(world, 'vm:huge', 'ocf:web'), '- -');
  await world.runFor(60_000);
  t.match(hostsOf(world, 'vm:huge', 'ocf:web'), /^- \d$/);
});

const restarts: Readonly<Record<string, (world: World) => unknown>> = {
  'is stopped and started again': async (world) => {
    await request(world, setRequested('ocf:app', 'stopped'));
    await request(world, setRequested('ocf:app', 'started'));
  },
  'waits for its requirement to move': (world) =>
    request(world, { type: 'resource-move', sid: 'ocf:db', kind: 'relocate', nodeId: 2 }),
  'has lost its requirement with a node': (world) => world.node(3).powerOff(),
};

for (const [what, restart] of Object.entries(restarts)) {
  t.test(`\`after\` waits for a resource that ${what}, while that is still stopping`, async (t) => {
    const { world, events } = await clusterWith([
      { ...add('ocf:db'), nodeId: 3 },
      { ...add('ocf:app', { requires: ['ocf:db'] }), nodeId: 1 },
      add('ocf:web', { after: ['ocf:app'], requested: 'stopped' }),
    ]);
    world.setBehaviour('ocf:app', { stopMs: [50_000, 50_000] });
    await restart(world);
    t.ok(await world.runUntil(() => world.state.services['ocf:app']?.state === 'request_stop', world.nowMs + 90_000));
    events.splice(0);
    await request(world, setRequested('ocf:web', 'started'));
    await world.runFor(180_000);
    const starts = events.flatMap((event) => /^\+(ocf:app|ocf:web)/.exec(event)?.[1] ?? []);
    t.same([starts, world.violations], [['ocf:app', 'ocf:web'], []]);
  });
}

t.test('a disarm does not wait for a recovery whose requirement is stopped', async (t) => {
  const { world } = await clusterWith([
    { ...add('ocf:db'), nodeId: 1 },
    { ...add('vm:app', { requires: ['ocf:db'] }), nodeId: 3 },
  ]);
  world.node(3).powerOff();
  await world.runFor(15_000);
  await request(world, { type: 'resource-set', sid: 'ocf:db', changes: { requested: 'stopped' }, unset: [] });
  await world.runFor(120_000);
  await request(world, { type: 'disarm', mode: 'freeze' });
  await world.runFor(30_000);
  t.match(world.state, { disarm: { phase: 'disarmed' }, services: { 'vm:app': { state: 'recovery' } } });
});

for (const name of ['a shutdown', 'an isolation'])
  t.test(`${name} keeps the order although a new agent does not know that a dependant was started`, async (t) => {
    const { world, events } = await clusterWith(stack.slice(0, 1), { hasPulseDisk: true });
    const node = world.node(1);
    world.setBehaviour('ocf:ip', { startMs: [10, 10], stopMs: [2_000, 2_000] });
    for (const command of stack.slice(1, 2)) world.request('node2', command).catch(() => undefined);
    await world.runUntil(() => node.running.has('ocf:ip'), world.nowMs + 10_000);
    node.killAgent(300);
    world.networkOff(1);
    await world.runFor(1_000);
    t.equal(node.agent?.node.log.committed.services['ocf:ip']?.state, 'request_start');
    events.length = 0;
    await paths[name]?.(world);
    if (name === 'a shutdown') world.networkOn(1);
    await world.runFor(60_000);
    t.same(events.slice(0, 2), stops.slice(1));
  });

for (const nodeId of [1, 2])
  t.test(
    `an ignored dependant on node ${nodeId} stops first if it is stopped together with its requirement`,
    async (t) => {
      const { world, events } = await clusterWith([
        { ...add('ocf:db'), nodeId: 1 },
        { ...add('vm:app', { requires: ['ocf:db'] }), nodeId },
      ]);
      await request(world, { type: 'resource-set', sid: 'vm:app', changes: { requested: 'ignored' }, unset: [] });
      await world.runFor(20_000);
      world.setBehaviour('vm:app', { monitorMs: [1_000, 1_000], stopMs: [3_000, 3_000] });
      events.length = 0;
      const answers = ['vm:app', 'ocf:db'].map((sid) =>
        world.request('node1', { type: 'resource-set', sid, changes: { requested: 'stopped' }, unset: [] }),
      );
      await Promise.all([...answers, world.runFor(30_000)]);
      t.same(events, [`-vm:app@${nodeId} beside ocf:db`, '-ocf:db@1']);
    },
  );

t.test('a move keeps waiting for a dependant on another node while corosync is slow to form a ring', async (t) => {
  const { world, events } = await clusterWith(
    [
      { ...add('ocf:db'), nodeId: 2 },
      { ...add('vm:app', { requires: ['ocf:db'] }), nodeId: 3 },
    ],
    { tokenMs: 6_000, consensusMs: 7_200 },
  );
  world.setBehaviour('vm:app', { stopMs: [25_000, 25_000] });
  events.length = 0;
  await request(world, { type: 'resource-move', sid: 'ocf:db', kind: 'relocate', nodeId: 3 });
  world.networkOff(1);
  await world.runFor(60_000);
  t.same(events, ['-vm:app@3 beside ocf:db', '-ocf:db@2', '+ocf:db@3', '+vm:app@3']);
});

t.test('a shutdown keeps waiting for a dependant on another node while large packets are lost', async (t) => {
  const { world, events } = await clusterWith([
    { ...add('ocf:db'), nodeId: 2 },
    { ...add('vm:app', { requires: ['ocf:db'] }), nodeId: 3 },
  ]);
  events.length = 0;
  world.network.setNarrow(null, true);
  world.network.changed();
  await world.runFor(14_000);
  world.node(2).shutDown('poweroff');
  await world.runFor(90_000);
  t.same(events.slice(0, 2), ['-vm:app@3 beside ocf:db', '-ocf:db@2']);
});
