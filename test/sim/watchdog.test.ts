import t from 'tap';
import { HostTimeline, Random, Timeline, VirtualClock } from '../../src/sim/world/time.js';
import { SimKeeper, SimWatchdogDevice } from '../../src/sim/world/watchdog.js';
import { World } from '../../src/sim/world/world.js';
import { add } from '../fixtures/core/add-resource.js';

t.test('the keeper carries out a release and a later arming in order, even after a stall', async (t) => {
  for (let seed = 1; seed <= 20; seed++) {
    const timeline = new Timeline();
    const clock = new VirtualClock(new HostTimeline(timeline), 1_000, 0);
    const device = new SimWatchdogDevice(
      timeline,
      { kappa: 1, isKappaLogged: 1, minTimeoutS: 1, maxTimeoutS: 0, nowayout: false },
      () => undefined,
    );
    const carriedOut: string[] = [];
    const keeper = new SimKeeper({
      timeline,
      random: new Random(seed),
      clock,
      device,
      mayRun: () => true,
      deliver: (run) => run(),
      requestReset: () => true,
      onExpired: () => undefined,
      onRelease: () => carriedOut.push('release'),
    });
    const arm = (): Promise<void> =>
      keeper.arm({ timeoutS: 10, petIntervalMs: 1_000, leaseMs: 60_000, leaseDeadlineMs: clock.exactMs() + 50_000 });
    const run = (ms: number): void => {
      const untilMs = timeline.nowMs + ms;
      while (timeline.step(untilMs));
      timeline.nowMs = untilMs;
    };
    const first = arm();
    run(100);
    await first;
    keeper.stallBeforePet(3_000);
    run(1_500);
    const both = Promise.allSettled([keeper.release(), arm().then(() => carriedOut.push('arm'))]);
    run(5_000);
    t.match(await both, [{ status: 'fulfilled' }, { status: 'fulfilled' }]);
    t.strictSame([carriedOut, keeper.stats().state, device.isRunning], [['release', 'arm'], 'armed', true]);
  }
});

t.test('a node gets resources again when its watchdog works again', async (t) => {
  const nodes = [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}` }));
  const world = new World({ seed: 5, nodes });
  await world.run(5_000);
  const [, , device] = world.nodes.map((node) => node.watchdog);
  if (device === null || device === undefined) throw new Error('node3 has no watchdog');
  device.trouble = 'open';
  const added = world.request('node1', { ...add('vm:1'), nodeId: 3 });
  await world.run(30_000);
  await added;
  t.notOk(world.node(3).running.has('vm:1'), 'not without a watchdog');
  t.equal(world.where('vm:1').length, 1, 'but elsewhere');
  t.equal(world.node(3).agent?.node.cluster?.watchdog.state, 'failed');
  device.trouble = null;
  await world.run(45_000);
  const moved = world.request('node1', { type: 'resource-move', sid: 'vm:1', kind: 'migrate', nodeId: 3 });
  await world.run(60_000);
  await moved;
  t.same(
    world.where('vm:1').map(({ name }) => name),
    ['node3'],
  );
  t.same(world.violations, []);
});

t.test('a watchdog that was opened but got no timeout does not count as armed', async (t) => {
  const world = new World({ seed: 5, nodes: [{ nodeId: 1, name: 'node1' }] });
  const node = world.node(1);
  node.watchdog?.open();
  t.ok(node.watchdog?.isRunning);
  t.notOk(node.isWatchdogArmed);
  node.watchdog?.setTimeout(3);
  t.ok(node.isWatchdogArmed);
  node.watchdog?.stop();
  node.watchdog?.open();
  t.notOk(node.isWatchdogArmed, 'it needs a new timeout after each start');
});

/** A cluster in which vm:1 runs on node3, whose watchdog has been taken away for 20 s. */
async function withoutWatchdog() {
  const world = new World({ seed: 5, nodes: [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}` })) });
  await world.run(5_000);
  const added = world.request('node1', { ...add('vm:1'), nodeId: 3 });
  await world.run(15_000);
  await added;
  const { watchdog } = world.node(3);
  if (watchdog === null || !world.node(3).running.has('vm:1')) throw new Error('vm:1 does not run on node3');
  watchdog.trouble = 'gone';
  await world.run(35_000);
  const isUnprotected = () => world.node(1).agent?.node.log.committed.nodes[3]?.unprotected;
  return { world, watchdog, isUnprotected };
}

t.test('a node whose watchdog has gone gets no resources, until the watchdog is back', async (t) => {
  const { world, watchdog, isUnprotected } = await withoutWatchdog();
  t.equal(world.node(3).agent?.node.cluster?.watchdog.state, 'gone');
  t.ok(isUnprotected(), 'the others know that waiting proves nothing');
  const added = world.request('node1', { ...add('vm:2'), nodeId: 3 });
  await world.run(95_000);
  await added;
  t.notOk(world.node(3).running.has('vm:2'));
  t.equal(world.where('vm:2').length, 1);
  t.ok(world.node(3).running.has('vm:1'), 'the node is healthy, so it is not reset');
  watchdog.trouble = null;
  await world.run(110_000);
  t.equal(world.node(3).agent?.node.cluster?.watchdog.state, 'armed');
  t.ok(watchdog.isArmed);
  t.notOk(isUnprotected());
  t.same(world.violations, []);
});

t.test('if nothing can reset a lost node, its resources are not started elsewhere', async (t) => {
  const { world } = await withoutWatchdog();
  world.node(3).resetWorks = false;
  world.partition([[1, 2], [3]]);
  await world.run(235_000);
  t.same(
    world.where('vm:1').map(({ name }) => name),
    ['node3'],
  );
  t.same(world.violations, []);
});

t.test('a node whose watchdog has gone resets itself when its lease ends', async (t) => {
  const { world } = await withoutWatchdog();
  world.partition([[1, 2], [3]]);
  await world.run(80_000);
  t.notOk(world.node(3).up);
  t.same(world.violations, []);
});

t.test('a node that is evacuated after its watchdog has gone is not reset', async (t) => {
  const { world } = await withoutWatchdog();
  const { bootId } = world.node(3);
  const moved = world.request('node1', { type: 'resource-move', sid: 'vm:1', kind: 'migrate', nodeId: 1 });
  await world.run(135_000);
  await moved;
  t.ok(world.node(1).running.has('vm:1'));
  t.equal(world.node(3).bootId, bootId);
  t.equal(world.node(3).agent?.node.cluster?.watchdog.state, 'failed', 'it is tried again');
  t.same(world.violations, []);
});
