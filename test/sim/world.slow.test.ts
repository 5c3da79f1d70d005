import t from 'tap';
import { SimCorosync } from '../../src/sim/world/network/corosync.js';
import { SimNetwork } from '../../src/sim/world/network/network.js';
import type { SimNodeOptions, WorldOptions } from '../../src/sim/world/options.js';
import { Random, Timeline } from '../../src/sim/world/time.js';
import { World } from '../../src/sim/world/world.js';
import { add } from '../fixtures/core/add-resource.js';
import { newWorld } from '../fixtures/sim/simulated-cluster.js';

function threeNodes(options: Partial<WorldOptions> = {}, nodeOptions: Partial<SimNodeOptions> = {}): World {
  return newWorld({ seed: 7, nodes: 3, options: { fenceBoundMs: 60_000, ...options }, nodeOptions });
}

/** A cluster in which these resources run. */
async function running(
  sids: readonly string[],
  options?: Partial<WorldOptions>,
  nodeOptions?: Partial<SimNodeOptions>,
) {
  const world = threeNodes(options, nodeOptions);
  await world.run(10_000);
  for (const sid of sids) world.request('node1', add(sid)).catch(() => undefined);
  await world.run(40_000);
  return world;
}

function rules(world: World): string[] {
  return [...new Set(world.violations.map(({ rule }) => rule))];
}

t.test('an isolated node is reset within its bound, and its resource starts elsewhere only then', async (t) => {
  const world = await running(['vm:1']);
  const [host] = world.where('vm:1');
  t.ok(host, 'it runs somewhere');
  const cutMs = world.nowMs;
  world.networkOff(host?.name ?? '');
  await world.runFor(90_000);
  const [reset] = world.resets;
  const [declared] = world.declarations;
  t.equal(reset?.node, host?.name);
  t.equal(reset?.why, 'lease expired');
  t.ok((reset?.atMs ?? 0) - cutMs < 60_000, 'within the bound');
  t.ok((declared?.atMs ?? 0) > (reset?.atMs ?? 0), 'declared fenced after that');
  t.ok((declared?.atMs ?? 0) - cutMs < 65_000, 'and soon after the bound');
  const [next] = world.where('vm:1');
  t.ok(next !== undefined && next !== host, 'it runs on another node');
  world.networkOn(host?.name ?? '');
  await world.runFor(30_000);
  t.equal(world.where('vm:1')[0], next, 'and stays there when the first node is back');
  t.same(world.violations, []);
});

/**
 * All three nodes shut down at once, and one resource takes `stopTakesMs` to stop. Reports who is off after `afterMs`.
 */
async function goingDown(stopTakesMs: number, afterMs: number) {
  const world = await running(['vm:1']);
  const [host] = world.where('vm:1');
  world.setBehaviour('vm:1', {
    fault: ({ operation }) => (operation === 'stop' ? { kind: 'slow', byMs: stopTakesMs } : null),
  });
  const fromMs = world.nowMs;
  const nodes = ['node1', 'node2', 'node3'].map((name) => world.node(name));
  for (const node of nodes) node.shutDown('poweroff');
  await world.runFor(afterMs);
  const othersOn = nodes.filter((node) => node !== host && node.up).length;
  const resets = world.resets.map(({ node, atMs }) => ({ host: node === host?.name, afterMs: atMs - fromMs }));
  return { othersOn, hostOn: host?.up, resets, violations: world.violations };
}

t.test('when all nodes shut down, each waits until the last one has stopped its resources', async (t) => {
  t.strictSame((await goingDown(300_000, 200_000)).othersOn, 2, 'they keep the quorum meanwhile');
  const after = await goingDown(300_000, 320_000);
  t.match(after, { othersOn: 0, hostOn: false, resets: { length: 0 } }, 'and no node is reset');
  const hangs = await goingDown(86_400_000, 700_000);
  t.match(hangs, { othersOn: 1, resets: { length: 0 } }, 'only the node whose vote is needed waits without a limit');
  t.strictSame([after.violations, hangs.violations], [[], []]);
});

t.test('a node with nothing to do is woken once a second, not four times', async (t) => {
  const world = await running(['vm:1']);
  const before = world.events;
  await world.runFor(60_000);
  // There are 16 events a second. Four ticks a second would make them 23.
  t.ok(world.events - before < 60 * 20, `${world.events - before} events in a minute`);
});

t.test('a cluster can begin with a stored state', async (t) => {
  const before = await running(['vm:1']);
  const record = before.node(1).disk.record;
  if (record === null) throw new Error('nothing was stored');
  const world = threeNodes({ initial: record });
  await world.run(30_000);
  t.equal(world.where('vm:1').length, 1);
  t.same(world.violations, []);
});

t.test('a request resolves with its log index, in virtual time', async (t) => {
  const world = threeNodes();
  await world.run(10_000);
  let answeredMs = 0;
  const asked = world.request('node2', add('vm:1')).then((index) => {
    answeredMs = world.nowMs;
    return index;
  });
  await world.runFor(5_000);
  t.equal(world.trueLog[(await asked) - 1]?.command.type, 'resource-add');
  t.ok(answeredMs > 10_000 && answeredMs < 10_500, `answered at ${answeredMs}`);
  world.node(2).killAgent();
  await t.rejects(world.request('node2', add('vm:2')));
});

t.test('nodes are added and removed while the cluster runs', async (t) => {
  const nodes = [1, 2, 3, 4].map((nodeId) => ({ nodeId, name: `node${nodeId}`, isSpare: nodeId === 4 }));
  const world = await running(['vm:1', 'vm:2'], { nodes });
  world.node(4).powerOn();
  world.configure({ nodes: world.nodeList([1, 2, 3, 4]) });
  // The electorate changes in two steps, with the takeover time between them.
  await world.runFor(90_000);
  const { agent } = world.node(1);
  t.equal(world.state.nodes[4]?.state, 'online');
  t.equal(agent?.node.cluster?.electorate.expectedVotes, 4);
  world.node(4).powerOff();
  world.configure({ nodes: world.nodeList([1, 2, 3]) });
  await world.runFor(90_000);
  t.equal(agent?.node.cluster?.electorate.expectedVotes, 3);
  t.same(world.violations, []);
});

t.test('a clean reboot needs no reset', async (t) => {
  const world = await running(['vm:1', 'vm:2', 'vm:3']);
  world.node(2).shutDown('reboot', 20_000);
  await world.runFor(120_000);
  t.equal(world.node(2).boots, 2);
  t.same(world.resets, []);
  for (const sid of ['vm:1', 'vm:2', 'vm:3']) t.equal(world.where(sid).length, 1, sid);
  t.same(world.violations, []);
});

t.test('the watchdog resets a node within the bound, whatever happens to its agent or corosync', async (t) => {
  const faults: Record<string, (world: World, host: string) => void> = {
    'stopped by a signal': (world, host) => world.node(host).stopAgent(),
    killed: (world, host) => world.node(host).killAgent(),
    'its event loop stands still': (world, host) => world.node(host).stallAgent(600_000),
    'corosync stopped': (world, host) => world.node(host).corosync.stop(),
    'corosync killed': (world, host) => world.node(host).corosync.kill('killed'),
  };
  for (const [name, fault] of Object.entries(faults)) {
    const world = await running(['vm:1'], { offAfterResetMs: null });
    const host = world.where('vm:1')[0]?.name ?? '';
    fault(world, host);
    await world.runFor(120_000);
    t.equal(world.resets[0]?.node, host, name);
    t.not(world.where('vm:1')[0]?.name, host, `${name}: it runs elsewhere`);
    t.same(world.violations, [], name);
  }
});

t.test(
  'a watchdog resets the node kappa timeouts after the last pet, and the death of an agent is a pet',
  async (t) => {
    for (const kappa of [1, 2] as const) {
      const world = await running(['vm:1'], {}, { kappa });
      const [host] = world.where('vm:1');
      await world.runFor(700);
      host?.killAgent();
      const killedMs = world.nowMs;
      await world.runFor(30_000);
      t.equal(world.resets[0]?.why, 'watchdog');
      t.equal(Math.round((world.resets[0]?.atMs ?? 0) - killedMs), 6_000, `kappa ${kappa}`);
    }
  },
);

t.test('violations are found', async (t) => {
  const twice = await running(['vm:1']);
  for (const node of twice.nodes) node.setRunning('vm:1', true);
  t.same(rules(twice), ['runs-twice']);

  // The watchdog needs twice the time that the agent assumes. The keeper stalls just before the lease ends, and the pet
  // of the dying agent comes as late as possible.
  const kappa = await running(['vm:1'], {}, { kappa: 2, isKappaLogged: 1 });
  const [host] = kappa.where('vm:1');
  if (host === undefined) throw new Error('it does not run');
  host.resetWorks = false;
  kappa.networkOff(host.name);
  await kappa.runFor(37_500);
  host.stallKeeper(9_500);
  await kappa.runFor(19_000);
  host.killAgent();
  await kappa.runFor(90_000);
  t.same(rules(kappa), ['outlives-bound', 'fenced-alive', 'runs-twice']);

  // The driver reports that the resource was stopped, but it still runs.
  const lie = await running(['vm:1'], {
    resources: () => ({
      fault: ({ operation }) => (operation === 'stop' ? { kind: 'lie', outcome: 'stopped' } : null),
    }),
  });
  const [liar] = lie.where('vm:1');
  const target = lie.nodes.find((node) => node !== liar);
  lie
    .request('node1', { type: 'resource-move', sid: 'vm:1', kind: 'relocate', nodeId: target?.nodeId ?? 0 })
    .catch(() => undefined);
  await lie.runFor(30_000);
  t.ok(rules(lie).includes('runs-twice'));
});

t.test('violations of the log are found', async (t) => {
  const world = await running(['vm:1']);
  const { agent } = world.node(2);
  if (!agent) throw new Error('no agent');
  const { record, committed } = agent.node.log;
  const last = record.entries.at(-1);
  if (last === undefined) throw new Error('nothing was committed');
  const entry = (index: number) => ({ ...last, index, command: { type: 'arm' } as const });
  const before = { ...record, commitIndex: record.commitIndex - 1 };
  const changed = { ...record, entries: [...record.entries.slice(0, -1), entry(last.index)] };
  world.invariants.committed(world.node(2), before, changed, committed);
  t.same(rules(world), ['log-changed']);
  const grown = { ...record, commitIndex: record.commitIndex + 1, entries: [...record.entries, entry(last.index + 1)] };
  world.invariants.committed(world.node(2), record, grown, committed);
  t.same(rules(world), ['log-changed', 'commit-without-quorum']);
  world.invariants.committed(world.node(2), record, { ...record, commitIndex: record.commitIndex + 3 }, committed);
  t.ok(rules(world).includes('log-gap'));
});

t.test('operations that the log does not ask for are found', async (t) => {
  const world = await running(['vm:1']);
  const [host] = world.where('vm:1');
  const other = world.nodes.find((node) => node !== host);
  if (host === undefined || other === undefined) throw new Error('it does not run');
  const index = world.invariants.committedIndex;
  world.invariants.operates(host, 'start', 'vm:1', index);
  t.same(rules(world), []);
  world.invariants.operates(other, 'start', 'vm:1', index);
  t.same(rules(world), ['unjustified']);
  world.invariants.operates(host, 'start', 'vm:1', 1);
  t.equal(world.violations.length, 2, 'before it was committed');
  world.invariants.releases(host, index);
  t.ok(rules(world).includes('disarmed'));
});

t.test('with a quorum device, one of two nodes continues alone', async (t) => {
  const two = [1, 2].map((nodeId) => ({ nodeId, name: `node${nodeId}` }));
  const world = new World({ seed: 3, nodes: two, deviceVotes: 1 });
  await world.run(20_000);
  world.request('node1', add('vm:1')).catch(() => undefined);
  await world.run(40_000);
  const [host] = world.where('vm:1');
  host?.powerOff();
  await world.runFor(200_000);
  t.equal(world.where('vm:1').length, 1);
  t.not(world.where('vm:1')[0], host);
  t.same(world.violations, []);
});

// ---- resources ----

t.test('a VM migrates live, and a container is stopped and started', async (t) => {
  const moves: string[] = [];
  const world = await running(['vm:1', 'ct:2'], {
    observer: { truth: ({ sid, why }) => void moves.push(`${sid} ${why}`) },
  });
  for (const sid of ['vm:1', 'ct:2']) {
    const target = world.nodes.find((node) => !node.running.has(sid));
    world
      .request('node1', { type: 'resource-move', sid, kind: 'migrate', nodeId: target?.nodeId ?? 0 })
      .catch(() => undefined);
    await world.runFor(40_000);
    t.equal(world.where(sid)[0]?.name, target?.name, sid);
  }
  const of = (sid: string): string[] => moves.filter((move) => move.startsWith(sid));
  t.same(of('vm:1'), ['vm:1 started', 'vm:1 migrated', 'vm:1 migrated']);
  t.same(of('ct:2'), ['ct:2 started', 'ct:2 stopped', 'ct:2 started']);
  t.same(world.violations, []);
});

t.test('a migration that is cancelled leaves the resource where it is, also if it has not begun yet', async (t) => {
  for (const afterMs of [0, 1_000]) {
    const world = await running(['vm:1']);
    const [host] = world.where('vm:1');
    const target = world.nodes.find((node) => node !== host);
    const order = (nodeId = 0) =>
      world.request('node1', { type: 'resource-move', sid: 'vm:1', kind: 'migrate', nodeId }).catch(() => undefined);
    order(target?.nodeId);
    const record = () => world.nodes[0]?.agent?.node.log.committed.services['vm:1'];
    await world.runUntil(() => record()?.state === 'migrate', world.nowMs + 10_000);
    await world.runFor(afterMs);
    order(host?.nodeId);
    await world.runFor(10_000);
    t.equal(world.where('vm:1')[0], host);
    const reason = `its move to ${target?.name} was cancelled`;
    t.match(record(), { state: 'started', running: true, order: null, reason });
    t.same(world.violations, []);
  }
});

t.test('a resource of type fa fails to start as often as its digits say', async (t) => {
  const failures: string[] = [];
  const world = await running(['fa:120000'], {
    log: ({ text }) => {
      if (text.startsWith('fa:120000 failed to start')) failures.push(text);
    },
  });
  await world.runFor(60_000);
  t.equal(world.where('fa:120000').length, 1);
  t.not(failures.length, 0, 'its first starts fail');
  t.same(world.violations, []);
});

// ---- the network ----

interface Heard {
  readonly nodeId: number;
  readonly ring: number;
  readonly text: string;
}

/** Corosync processes, each with a client that records its messages. */
function network(seed: number, nodes: number, skewMs: readonly [number, number]) {
  const timeline = new Timeline();
  const random = new Random(seed);
  const options = { orderMs: [0.2, 3] as const, skewMs, lossRate: 0, blocksPulses: false };
  const times = { tokenMs: 1_000, consensusMs: 1_200, deviceTimeoutMs: 1_000, deviceSyncTimeoutMs: 1_000 };
  const net = new SimNetwork({ timeline, random, times, onReach: () => undefined }, options);
  const voters = Array.from({ length: nodes }, (_, i) => ({ nodeId: i + 1, name: `node${i + 1}`, votes: 1 }));
  const heard: Heard[] = [];
  const ends: { readonly corosync: SimCorosync; readonly send: (text: string) => void }[] = [];
  for (let nodeId = 1; nodeId <= nodes; nodeId++) {
    const corosync: SimCorosync = new SimCorosync({
      timeline,
      random,
      nodeId,
      times,
      conf: { nodes: voters, deviceVotes: 0, quorumOptions: [] },
      onChange: () => net.changed(),
      onOutgoing: () => net.outgoing(corosync),
    });
    net.add(corosync);
    let ring = 0;
    const client = {
      pid: nodeId,
      event: (event: {
        readonly type: string;
        readonly ring?: { readonly seq: number };
        readonly data?: Uint8Array;
      }): void => {
        if (event.type === 'ring') ring = event.ring?.seq ?? 0;
        if (event.type === 'message') heard.push({ nodeId, ring, text: Buffer.from(event.data ?? []).toString() });
      },
    };
    corosync.start();
    corosync.connect(client);
    ends.push({ corosync, send: (text) => void corosync.multicast(client, Buffer.from(text)) });
  }
  const run = (ms: number): void => {
    const untilMs = timeline.nowMs + ms;
    while (timeline.step(untilMs));
    timeline.nowMs = untilMs;
  };
  return { net, ends, heard, run, random };
}

t.test(
  'extended virtual synchrony: one order for all, and the same messages for members that stay together',
  async (t) => {
    let alone = 0;
    let different = 0;
    for (let seed = 1; seed <= 60; seed++) {
      const { net, ends, heard, run, random } = network(seed, 4, seed % 2 === 0 ? [0, 0] : [0, 100]);
      run(5_000);
      let number = 0;
      for (let round = 0; round < 6; round++) {
        for (let i = 0; i < 6; i++) {
          random.pick(ends)?.send(`${number++}`);
          run(random.int(0, 3));
        }
        // Nodes 1 and 2 lose 3 and 4 while messages are in flight, and find them again in the next round.
        for (const a of [1, 2])
          for (const b of [3, 4])
            for (const [x, y] of [
              [a, b],
              [b, a],
            ] as const)
              net.setLink(x, y, round % 2 === 1);
        random.pick(ends)?.send(`${number++}`);
        net.changed();
        run(random.int(0, 20));
        random.pick(ends)?.send(`${number++}`);
        run(6_000);
      }
      const of = (nodeId: number): string[] =>
        heard.filter((one) => one.nodeId === nodeId).map(({ ring, text }) => `${ring}:${text}`);
      t.same(of(1), of(2), `seed ${seed}: 1 and 2 were never apart`);
      t.same(of(3), of(4), `seed ${seed}: nor were 3 and 4`);
      const common = of(1).filter((one) => of(3).includes(one));
      t.same(
        of(3).filter((one) => common.includes(one)),
        common,
        `seed ${seed}: one order`,
      );
      const whole = new Set(heard.map(({ text }) => text));
      t.equal(of(1).length, new Set(of(1)).size, 'nothing twice');
      for (const text of whole) {
        const holders = new Set(heard.filter((one) => one.text === text).map(({ nodeId }) => nodeId));
        if (holders.size === 2) different++;
      }
    }
    t.ok(different > 20, `${different} messages have reached one side only`);
    alone = countAlone();
    t.ok(alone > 0, `${alone} of a sender's messages have reached only itself`);
  },
);

/** In how many runs does a message reach only its sender, which is isolated while it sends? */
function countAlone(): number {
  let alone = 0;
  for (let seed = 1; seed <= 60; seed++) {
    const { net, ends, heard, run } = network(seed, 3, [0, 0]);
    run(5_000);
    ends[0]?.send('last');
    for (const other of [2, 3]) {
      net.setLink(1, other, false);
      net.setLink(other, 1, false);
    }
    net.changed();
    run(10_000);
    const holders = heard.filter(({ text }) => text === 'last').map(({ nodeId }) => nodeId);
    if (holders.join() === '1') alone++;
  }
  return alone;
}

t.test('a stopped corosync loses nothing, and sends its messages in the next ring after a long stop', async (t) => {
  const { ends, heard, run } = network(5, 3, [0, 0]);
  run(5_000);
  const [first] = ends;
  first?.corosync.stop();
  first?.send('held for a moment');
  run(500);
  t.equal(heard.length, 0);
  first?.corosync.advance();
  run(100);
  t.equal(heard.length, 3);
  t.equal(new Set(heard.map(({ ring }) => ring)).size, 1);
  const before = heard[0]?.ring ?? 0;
  first?.corosync.stop();
  first?.send('held for long');
  run(10_000);
  first?.corosync.advance();
  run(5_000);
  const late = heard.filter(({ text }) => text === 'held for long');
  t.equal(late.length, 3);
  t.ok(
    late.every(({ ring }) => ring > before),
    'in another ring',
  );
});

t.test('a node loses quorum when votequorum notices that the quorum device is gone', async (t) => {
  const nodes = [1, 2].map((nodeId) => ({ nodeId, name: `node${nodeId}` }));
  const world = new World({ seed: 1, nodes, deviceVotes: 1 });
  const cutSince = (): (number | null)[] => world.nodes.map(({ cutSinceMs }) => cutSinceMs);
  await world.run(6_000);
  world.partition([[1], [2]]);
  t.same(cutSince(), [null, null], 'the device may vote for either');
  world.quorumDevice.setReach(1, false);
  await world.run(8_000);
  const [first, second] = cutSince();
  t.ok(first !== null && first !== undefined && first > 6_000);
  t.equal(second, null);
  world.quorumDevice.putRight();
  t.same(cutSince(), [null, null]);
});

t.test('the bound of a node counts from the last grant that its restarted agent could get', async (t) => {
  const world = newWorld({ seed: 1, nodes: 3, options: { fenceBoundMs: 20_000 } });
  await world.run(5_000);
  await Promise.all([world.request('node1', { ...add('vm:1'), nodeId: 1 }), world.runFor(5_000)]);
  world.partition([[1, 3], [2]]);
  await world.runFor(5_000);
  // There is no ring any more, but node3 keeps granting leases.
  world.node(3).corosync.stop();
  await world.runFor(8_000);
  world.node(1).killAgent(500);
  await world.runFor(16_000);
  world.partition([[1], [2], [3]]);
  const cutMs = world.nowMs;
  await world.runFor(30_000);
  t.strictSame(
    world.resets.map(({ node, atMs }) => [node, atMs > cutMs]),
    [['node1', true]],
  );
  t.same(world.violations, []);
});

t.test('a frozen agent takes a request only when it resumes', async (t) => {
  const world = await running([]);
  world.node(2).stopAgent();
  world.request('node2', add('vm:1')).catch(() => undefined);
  await world.runFor(1_000);
  t.strictSame(Object.keys(world.state.services), []);
  world.node(2).continueAgent();
  await world.runFor(1_000);
  t.strictSame(Object.keys(world.state.services), ['vm:1']);
});

t.test('the probe of a restarted agent waits for a slow start that its predecessor began', async (t) => {
  const world = await running([]);
  const node = world.node(1);
  world.setBehaviour('vm:1', {
    startMs: [3_000, 3_000],
    fault: ({ operation }) => (operation === 'start' ? { kind: 'slow', byMs: 20_000 } : null),
  });
  world.request('node2', { ...add('vm:1'), nodeId: 1 }).catch(() => undefined);
  await world.runFor(2_000);
  node.killAgent(100);
  const condition = () => node.agent?.node.cluster?.lrm.resources.get('vm:1')?.state;
  await world.runFor(10_000);
  t.equal(condition(), 'unknown');
  await world.runFor(15_000);
  t.equal(condition(), 'running');
});
