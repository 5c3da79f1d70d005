/** Each check of the random runs raises its alarm when the world breaks its promise, and stays quiet when it does not. */

import t from 'tap';
import { transition } from '../../../src/core/manager/transitions.js';
import { recordWithDevices } from '../../../src/sim/fuzz/fence-device-faults.js';
import { defaultCapacity } from '../../../src/sim/world/load-meter.js';
import { add } from '../../fixtures/core/add-resource.js';
import { checked } from '../../fixtures/sim/checked-cluster.js';

const withBmcs = { initial: recordWithDevices() };
const forEver = [1e9, 1e9] as const;

t.test('a failover has to happen while the node is still off', async (t) => {
  const well = await checked(3);
  well.inject({ kind: 'power-off', nodes: [3] });
  t.equal(await well.run(200), undefined);
  t.ok(well.checker.verdict.proofs.has('takeover'));

  const { world, inject, run } = await checked(3);
  world.setBehaviour('vm:1', { startMs: forEver });
  inject({ kind: 'power-off', nodes: [3] });
  t.equal(await run(65), undefined, 'not before the promised time');
  t.equal(await run(15), 'no-failover');
});

t.test(
  'a reset for a failed stop must not cost quorum, unless corosync still counts a lost quorum device',
  async (t) => {
    const early = await checked(2, { deviceVotes: 1 });
    early.inject({ kind: 'device', up: false });
    t.equal(early.reset(2, 'vm:1'), undefined);
    t.ok(early.checker.verdict.excuses.has('device-loss-unseen'));

    const late = await checked(2, { deviceVotes: 1 });
    late.inject({ kind: 'device', up: false });
    await late.run(45);
    t.equal(late.reset(2, 'vm:1'), 'harmful-rescue');

    const alone = await checked(2);
    t.equal(alone.reset(2, 'vm:1'), 'harmful-rescue');
  },
);

t.test('the time that a start waits for one of the workers that max_workers allows does not count', async (t) => {
  const { world, checker, ask, inject, run } = await checked(3);
  ask({ type: 'options-set', changes: { maxWorkers: 1 } });
  ask({ type: 'node-maintenance', nodeId: 2, enabled: true });
  world.setBehaviour('vm:1', { startMs: forEver });
  world.setBehaviour('vm:2', { startMs: [30_000, 30_000] });
  await run(1);
  inject({ kind: 'power-off', nodes: [3] });
  await run(50);
  ask(add('vm:2'));
  t.equal(await run(30), undefined);
  t.ok(checker.verdict.excuses.has('no-free-worker'), 'the excuse is counted');
  t.equal(await run(20), 'no-failover');
});

t.test('the survivor of two nodes is held to the same promises while the quorum device votes for it', async (t) => {
  const { world, inject, run } = await checked(2, { deviceVotes: 1 });
  world.setBehaviour('vm:1', { startMs: forEver });
  inject({ kind: 'power-off', nodes: [2] });
  t.equal(await run(90), 'no-failover');

  for (const up of [true, false]) {
    const { inject, run, reset } = await checked(2, { deviceVotes: 1 });
    inject({ kind: 'power-off', nodes: [2] });
    await run(70);
    inject({ kind: 'device', up });
    t.equal(reset(1), up ? 'reset-healthy' : undefined);
  }
});

t.test('a healthy quorum has to commit despite a faulty node', async (t) => {
  for (const lossRate of [0, 1]) {
    const { world, inject, run } = await checked(3);
    inject({ kind: 'disk-full', node: 3, full: true });
    world.setNetworkOptions({ lossRate });
    t.equal(await run(110), lossRate === 1 ? 'undecided' : undefined);
  }
});

t.test('a healthy node must not be reset because another one has no agent', async (t) => {
  for (const isRival of [false, true]) {
    const { checker, inject, run, reset } = await checked(4);
    inject({ kind: 'kill-agent', node: 1, restartMs: null });
    if (isRival) inject({ kind: 'cut', from: 1, to: 3, oneWay: false });
    await run(70);
    checker.verdict.violation = null;
    t.equal(reset(3), isRival ? undefined : 'reset-healthy');
    t.equal(checker.verdict.excuses.has('agentless-rival'), isRival, 'the excuse is counted');
  }
});

t.test('an isolated node must not be reset while it has the heartbeat disk', async (t) => {
  for (const hasPulseDisk of [true, false]) {
    const { inject, run, reset } = await checked(3, { hasPulseDisk });
    await run(40);
    inject({ kind: 'cable', node: 3, plugged: false });
    await run(20);
    t.equal(reset(3), hasPulseDisk ? 'reset-healthy' : undefined);
  }
});

t.test('a working BMC has to prove a lost node dead long before the watchdog does', async (t) => {
  const well = await checked(3, withBmcs);
  well.inject({ kind: 'cable', node: 3, plugged: false });
  t.equal(await well.run(300), undefined);
  t.ok(well.checker.verdict.exercised.has('no-power-off'));

  const fenceDevices = {
    examine: () => new Promise<never>(() => undefined),
    run: () => new Promise<never>(() => undefined),
  };
  const { inject, run } = await checked(3, { ...withBmcs, portsOf: () => ({ fenceDevices }) });
  inject({ kind: 'cable', node: 3, plugged: false });
  t.equal(await run(20), 'no-power-off');
});

t.test('a node that can be heard must not be powered off', async (t) => {
  const { checker } = await checked(3, withBmcs);
  checker.power.notePowerOff({ by: 'node1', target: 'node3' });
  t.match(checker.verdict.violation, { rule: 'shot-alive', text: /can hear it/ });
});

t.test('a node that a BMC has powered off must not stay off, unless it is in maintenance', async (t) => {
  for (const enabled of [false, true]) {
    const { world, ask, run } = await checked(3, withBmcs);
    ask({ type: 'node-maintenance', nodeId: 2, enabled });
    await run(1);
    world.node(2).holdOff();
    t.equal(await run(200), enabled ? undefined : 'left-off');
  }
});

t.test('an operator powers a node on if no store has its power cycle any more, and not before', async (t) => {
  const { world, checker } = await checked(3, withBmcs);
  const older = world.nodes.map(({ disk }) => disk.record);
  world.networkOff(3);
  t.ok(await world.runUntil(() => !world.node(3).up, world.nowMs + 30_000));
  const needsOperator = [1, 2].map((nodeId) => {
    world.node(nodeId).disk.record = older[nodeId - 1] ?? null;
    checker.check();
    return checker.power.needsOperator(world.node(3));
  });
  t.same(needsOperator, [false, true]);
});

t.test('a node in maintenance must not be powered on', async (t) => {
  const { checker, ask, run } = await checked(3, withBmcs);
  const powerOn = (): void => checker.power.notePowerOn({ by: 'node1', target: 'node2' });
  powerOn();
  ask({ type: 'node-maintenance', nodeId: 2, enabled: true });
  t.equal(await run(10), undefined);
  powerOn();
  t.equal(await run(0), 'powered-on-wrongly');
});

t.test('a VM has to leave a node that has lost its storage', async (t) => {
  for (const monitorsHealth of [true, false]) {
    const { inject, run } = await checked(3, { monitorsHealth });
    inject({ kind: 'storage', node: 3, name: '/srv/a', how: 'fails' });
    t.equal(await run(130), monitorsHealth ? undefined : 'no-evacuation');
  }
});

t.test('no resource may be sent to a node that has long known that it cannot run it', async (t) => {
  for (const [knownS, rule] of [
    [30, undefined],
    [100, 'unfit-target'],
  ] as const) {
    const { world, inject, run } = await checked(3);
    inject({ kind: 'unfit', node: 2, sid: 'vm:1', isReported: true });
    await run(knownS);
    const moves = Object.values(world.state.services).map((vm) => transition(vm, 'migrate', '', { targetId: 2 }));
    world.leader()?.agent?.decide(moves);
    t.equal(await run(2), rule, `after ${knownS} s`);
  }
});

t.test('memory is checked again once overcommit is off', async (t) => {
  for (const [isOffAgain, rule] of [
    [false, undefined],
    [true, 'node-overfilled'],
  ] as const) {
    const { world, checker, ask, run } = await checked(3);
    ask({ type: 'options-set', changes: { overcommit: true } });
    await run(2);
    if (isOffAgain) ask({ type: 'options-set', changes: { overcommit: false } });
    await run(20);
    ask({ ...add('vm:2'), requested: 'stopped', memoryMiB: defaultCapacity.memoryBytes / 2 ** 19 });
    await run(2);
    checker.noteOperation({ nodeId: 1, sid: 'vm:2', operation: 'start' });
    checker.noteTruth({ nodeId: 1, sid: 'vm:2', runs: true, atMs: world.nowMs, node: 'node1', why: 'started' });
    t.equal(await run(0), rule);
  }
});

t.test('a resource has to start on the data that its last run has left', async (t) => {
  const startsElsewhere = async (unsharedDisks: 'refuse' | 'replicated'): Promise<string | undefined> => {
    const { world, ask, inject, run } = await checked(3, { hasChecks: true });
    for (const on of [1, 2, 3]) inject({ kind: 'disk-location', on, sid: 'ct:2', place: 'lun' });
    ask({ ...add('ct:2'), nodeId: 2, unsharedDisks });
    await run(30);
    // No agent can tell, because every node still reports the same LUN.
    world.resources.disks.dataOn = (_, nodeId) => `the LUN of node${nodeId}`;
    inject({ kind: 'power-off', nodes: [2] });
    return run(90);
  };
  t.equal(await startsElsewhere('refuse'), 'wrong-data');
  t.equal(await startsElsewhere('replicated'), undefined, 'unless the operator has waived that');
});

t.test('of several copies, the one that the user has chosen has to be kept', async (t) => {
  for (const [nodeId, rule] of [
    [3, undefined],
    [1, 'wrong-copy'],
  ] as const) {
    const { checker, ask, inject, run } = await checked(3);
    await run(5);
    inject({ kind: 'installed', on: [1, 2, 3], sid: 'ct:2' });
    const body = { sid: 'ct:2', node: 'node3' };
    checker.noteFault({ kind: 'request', node: 2, path: '/v1/resources', name: '', body });
    ask({ ...add('ct:2'), nodeId });
    t.equal(await run(20), rule);
    t.ok(checker.verdict.exercised.has('wrong-copy'));
  }
});

t.test('a stop gets the time that the operator has set, no less and no more', async (t) => {
  for (const [limitMs, rule] of [
    [30_000, undefined],
    [29_000, 'wrong-stop-time'],
    [Number.POSITIVE_INFINITY, 'wrong-stop-time'],
  ] as const) {
    const { checker, ask, run } = await checked(3);
    ask({ ...add('vm:2'), requested: 'stopped', timeoutStopS: 30 });
    await run(2);
    checker.noteOperation({ nodeId: 1, sid: 'vm:2', operation: 'stop', limitMs });
    t.equal(await run(0), rule, `${limitMs} ms`);
  }
});

t.test('a failed migration is not repeated before its back-off is over', async (t) => {
  for (const [waitS, rule] of [
    [11, undefined],
    [5, 'move-too-soon'],
  ] as const) {
    const { world, inject, run } = await checked(3);
    const migrate = (): void =>
      world
        .leader()
        ?.agent?.decide(
          Object.values(world.state.services).map((vm) => transition(vm, 'migrate', '', { targetId: 2 })),
        );
    inject({ kind: 'unfit', node: 2, sid: 'vm:1', isReported: false });
    migrate();
    t.ok(await world.runUntil(() => world.state.services['vm:1']?.failedMoves === 1, world.nowMs + 30_000));
    await run(waitS);
    migrate();
    t.equal(await run(1), rule, `after ${waitS} s`);
  }
});

t.test('the last free memory goes to the highest priority', async (t) => {
  for (const [priority, rule] of [
    [0, undefined],
    [1, 'memory-out-of-order'],
  ] as const) {
    // Slow probes keep the manager from starting either.
    const resources = (sid: string) => (sid === 'vm:1' ? {} : { monitorMs: [20_000, 20_000] as const });
    const { world, ask, run } = await checked(3, { resources });
    const memoryMiB = defaultCapacity.memoryBytes / 2 ** 20;
    for (const nodeId of [2, 3]) ask({ type: 'node-maintenance', nodeId, enabled: true });
    ask({ ...add('vm:2'), memoryMiB, priority });
    ask({ ...add('vm:3'), memoryMiB });
    await run(2);
    const last = Object.values(world.state.services).filter(({ sid }) => sid === 'vm:3');
    world.leader()?.agent?.decide(last.map((vm) => transition(vm, 'started', '', { nodeId: 1 })));
    t.equal(await run(1), rule, `priority ${priority}`);
  }
});

/** A cluster in which the run has just let node1 reboot, and node1 has done so. */
async function rebooting() {
  const cluster = await checked(3);
  const { world, checker, ask } = cluster;
  const start = { nodeIds: [1, 2], acceptedRestarts: [], stopsUnmanaged: false };
  ask({ type: 'rolling-reboot-start', ...start });
  await world.runUntil(() => checker.rollingReboot.reboots.length > 0, world.nowMs + 60_000);
  const reboot = (nodeId: number): string | undefined => {
    checker.rollingReboot.noteEvent({ nodeId, bootId: world.node(nodeId).bootId, what: 'reboot' });
    return checker.verdict.violation?.rule;
  };
  return { ...cluster, reboot };
}

t.test('a node reboots only in its turn, in one boot, and without resources', async (t) => {
  const well = await rebooting();
  t.equal(well.reboot(1), undefined, 'the same boot may ask again');
  t.equal(await well.run(120), undefined);
  t.strictSame(well.checker.rollingReboot.reboots, ['node1', 'node1', 'node2']);
  t.equal((await rebooting()).reboot(2), 'reboot-unpermitted');
  t.equal((await rebooting()).reboot(3), 'reboot-harms');

  const { world, reboot } = await rebooting();
  await world.runUntil(() => world.node(1).boots > 1, world.nowMs + 60_000);
  t.equal(reboot(1), 'reboot-repeated');
});

t.test('every node has to run its after-run hooks', async (t) => {
  for (const [how, rule] of [
    ['works', undefined],
    ['fails', 'reboot-not-cleaned'],
  ] as const) {
    const { checker, inject, run } = await rebooting();
    inject({ kind: 'reboot-hook', node: 3, hook: 'after-run', how, tookMs: 0 });
    await run(120);
    checker.rollingReboot.conclude();
    t.equal(checker.verdict.violation?.rule, rule);
  }
});
