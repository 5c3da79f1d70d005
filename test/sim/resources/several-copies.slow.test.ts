/** What becomes of a service that runs on several nodes when it is added, and what `check` knows of it then. */

import t, { type Test } from 'tap';
import { searchMs } from '../../../src/agent/copies.js';
import { oldestVersion } from '../../../src/core/versions.js';
import { checkingDrivers } from '../../fixtures/configuration.js';
import { add } from '../../fixtures/core/add-resource.js';
import { ServedCluster } from '../../fixtures/sim/served-cluster.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';

const sid = 'ocf:db';

/** Commands run on node2. */
async function start(t: Test, on: readonly number[], variant: Parameters<typeof ServedCluster.start>[3] = {}) {
  const stops: (number | undefined)[] = [];
  const cluster = await ServedCluster.start(t, checkingDrivers, 1, {
    on: 'node2',
    ...variant,
    options: {
      ...variant.options,
      observer: { operation: ({ operation, limitMs }) => void (operation === 'stop' && stops.push(limitMs)) },
    },
  });
  const { world } = cluster;
  cluster.stepMs = 10;
  for (const nodeId of on) world.node(nodeId).setRunning(sid, true);
  /** Delays the monitors of one node. */
  const slow = (nodeId: number, delayMs: number): void => {
    const driver = world.node(nodeId).drivers.get('ocf');
    if (driver === undefined) throw new Error('the node has no driver');
    const run = driver.run.bind(driver);
    driver.run = (...args) => new Promise((resolve) => world.after(delayMs, () => void run(...args).then(resolve)));
  };
  return {
    cluster,
    world,
    stops,
    slow,
    add: (...more: string[]) => cluster.holdfast('add', sid, '--agent', 'Dummy', ...more),
    places: () => world.where(sid).map(({ nodeId }) => nodeId),
  };
}

for (const [on, named, kept, late] of [
  [[1, 2, 3], 3, 3, 3],
  [[1, 2, 3], 1, 1, 1],
  [[1, 2, 3], null, 2, 2],
  [[1, 2], 3, 2, 1],
] as const) {
  for (const way of ['add', 'apply']) {
    t.test(`${way} with copies on ${on} and the node ${named} keeps that on node${kept}`, async (t) => {
      const { cluster, world, add, slow, places, stops } = await start(t, on);
      slow(late, 1_000);
      const file = `[resources."${sid}"]\nagent = "Dummy"\n${named === null ? '' : `node = "node${named}"`}`;
      const run = (flag: string) =>
        way === 'add'
          ? add(...(named === null ? [] : ['--node', `node${named}`]), ...(flag === '--yes' ? [] : [flag]))
          : cluster.holdfast('apply', cluster.write('c.toml', file), flag);
      const others = on.filter((nodeId) => nodeId !== kept).map((nodeId) => `node${nodeId}`);
      const said = new RegExp(`the copy on node${kept} is kept, and th\\w+ on ${others.join(' and ')} \\w+ stopped`);
      const dry = await run('--dry-run');
      t.match(dry.stdout, new RegExp(`is adopted on node${kept}`));
      t.match(dry.stdout + dry.stderr, said);
      const real = await run('--yes');
      t.equal(real.exitCode, 0);
      t.match(real.stdout + real.stderr, said);
      const codes = new Set<string>();
      for (let seconds = 0; seconds < 20; seconds++) {
        await world.runFor(1_000);
        for (const { code } of statusOf(world.node(2)).warnings) codes.add(code);
      }
      t.same(places(), [kept]);
      t.ok(world.node(kept).runningByHand.has(sid), 'it was never restarted');
      t.notOk(stops.includes(0), 'no stop is forced');
      t.notOk(codes.has('resource-duplicate'));
      t.notMatch(cluster.log.join(), /check its data|"duplicate"/);
    });
  }
}

t.test('copies of which none is chosen are a refusal that names them', async (t) => {
  const { cluster, world, add } = await start(t, [1, 3]);
  const file = cluster.write('c.toml', `[resources."${sid}"]\nagent = "Dummy"`);
  for (const run of [add, () => add('--dry-run'), () => cluster.holdfast('apply', file, '--yes', '--force')])
    t.match(await run(), { exitCode: 3, stderr: /running on node1 and node3: name the node/ });
  t.equal(world.state.services[sid], undefined);
});

t.test('a copy that has failed has to be stopped first', async (t) => {
  const { world, add } = await start(t, [2, 3]);
  world.resources.traces.set(`${world.node(1).bootId}/${sid}`, 'parts');
  t.match(await add(), { exitCode: 3, stderr: /has failed on node1/ });
});

t.test('while an older agent may lead, several copies are refused', async (t) => {
  const { add } = await start(t, [1, 2], { nodeOptions: { protocol: oldestVersion } });
  t.match(await add(), { exitCode: 3, stderr: /upgrade of the cluster is not finished/ });
});

t.test('a hung probe delays only one addition, and the named node still keeps its copy', async (t) => {
  const { world, add, slow, places } = await start(t, [1, 3]);
  slow(3, 25_000);
  const sinceMs = world.nowMs;
  await add('--node', 'node3', '--dry-run');
  const firstMs = world.nowMs;
  t.ok(firstMs - sinceMs >= searchMs && firstMs - sinceMs < 3 * searchMs, `${firstMs - sinceMs} ms`);
  t.match(await add('--node', 'node3'), { exitCode: 0, stderr: /not known yet whether ocf:db is running on node3/ });
  t.ok(world.nowMs - firstMs < searchMs, `${world.nowMs - firstMs} ms`);
  await world.runFor(90_000);
  t.same(places(), [3]);
});

t.test('the manager waits for the chosen node if its agent ends before the adoption', async (t) => {
  const { world, add, slow, places } = await start(t, [1, 3]);
  slow(3, 2_000);
  await add('--node', 'node3');
  world.node(3).killAgent(null);
  await world.runFor(40_000);
  t.same(places(), [1, 3]);
  world.node(3).startAgent();
  await world.runFor(40_000);
  t.same(places(), [3]);
});

t.test('the manager chooses none of the copies that the addition has not seen', async (t) => {
  const { cluster, world, places } = await start(t, [1, 3]);
  await Promise.all([world.request('node2', add(sid)), world.runFor(30_000)]);
  t.same(places(), [1, 3]);
  t.match((await cluster.holdfast('explain', sid)).stdout, /running on node1 and node3: stop all copies but/);
  world.node(1).setRunning(sid, false);
  await world.runFor(15_000);
  t.match(world.state.services[sid], { state: 'started', nodeId: 3 });
});

t.test('check asks the nodes, and one that cannot check the resource is unknown', async (t) => {
  const { cluster, world, add } = await start(t, [], { options: { hasChecks: true } });
  for (const node of world.nodes) Object.assign(node.agent?.checks ?? {}, { advance: () => undefined });
  await add('--node', 'node2');
  world.resources.unfit.push({ nodeId: 1, sid, isReported: true });
  const check = async () => (await cluster.holdfast('check', sid)).stdout;
  t.match(await check(), /on node1: no\n.*device is missing.*on node3: yes\n/s);
  for (const check3 of [() => Promise.reject(new Error('no answer')), () => new Promise(() => undefined)]) {
    Object.assign(world.node(3).drivers.get('ocf') ?? {}, { check: check3 });
    t.match(await check(), /on node3: unknown/);
  }
});
