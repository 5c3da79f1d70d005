/** A boot that was declared fenced is heard again. The survivors report what may have run twice, and nothing else. */

import t from 'tap';
import type { Pulse } from '../../src/core/links/links.js';
import type { Message } from '../../src/core/protocol/messages.js';
import type { Command } from '../../src/core/state/cluster-state.js';
import type { Incident } from '../../src/incidents/story.js';
import { Notifications } from '../../src/notify/notifications.js';
import type { Notification } from '../../src/ports/notifier.js';
import type { HostedAgent } from '../../src/sim/world/agent.js';
import type { SimNodeOptions, WorldOptions } from '../../src/sim/world/options.js';
import { World } from '../../src/sim/world/world.js';
import { KeptIncidents } from '../fixtures/agent/kept-incidents.js';
import { add } from '../fixtures/core/add-resource.js';
import { inputOf } from '../fixtures/sim/simulated-status.js';

/** vm:1 runs on node3, and vm:2 on node1, which leads. A node that was reset stays off. */
async function cluster(options: Partial<WorldOptions> = {}, third: Partial<SimNodeOptions> = {}) {
  const kept = [new KeptIncidents(), new KeptIncidents(), new KeptIncidents()] as const;
  const nodes = kept.map(({ open }, i) => ({
    nodeId: i + 1,
    name: `node${i + 1}`,
    incidents: open,
    ...(i === 2 && third),
  }));
  const world = new World({ seed: 3, nodes, ...options });
  const sent: Notification[] = [];
  const known = new Set<HostedAgent>();
  const attach = (): void => {
    for (const [at, node] of world.nodes.entries()) {
      const { agent, clock } = node;
      const book = kept[at]?.lastBook;
      if (agent === null || !book || known.has(agent)) continue;
      known.add(agent);
      new Notifications({
        agent,
        input: () => inputOf(node),
        notifier: { send: (each) => each.event === 'resource-duplicate' && sent.push(each), test: async () => [] },
        incidents: book,
        clock: {
          bootMs: () => clock.bootMs(),
          wallMs: () => clock.wallMs(),
          after: (delayMs, run) => clock.after(delayMs, () => node.agent === agent && run()),
        },
        log: { error: (_detail, text) => t.fail(text) },
      }).start();
    }
    world.after(100, attach);
  };
  attach();
  const ask = async (command: Command, forMs = 5_000): Promise<void> => {
    await Promise.all([world.request('node1', command), world.runFor(forMs)]);
  };
  await world.run(5_000);
  await ask({ ...add('vm:1'), nodeId: 3 });
  await ask({ ...add('vm:2'), nodeId: 1 });
  const node3 = world.node(3);
  const doubleRuns = (node: 1 | 2 | 3): Incident[] =>
    (kept[node - 1]?.book.tell(0) ?? []).filter(({ title }) => title.includes('twice'));
  const metric = (node: number): string[] => Object.keys(world.node(node).agent?.counts.duplicates ?? {});
  const confirmOff = () => ask({ type: 'node-fenced', nodeId: 3, bootId: node3.bootId, proof: 'operator' });
  const failOverPaused = async (): Promise<void> => {
    node3.pause();
    await world.runFor(80_000);
  };
  return { world, node3, kept, sent, ask, doubleRuns, metric, confirmOff, failOverPaused };
}

const byPause = { kind: 'failure', node: 'node3', resources: ['vm:1'], outcome: /it was paused/ };

t.test(
  'a paused node resumes: one incident on all nodes, one message and the metric, also after restarts',
  async (t) => {
    const { world, node3, kept, sent, doubleRuns, metric, failOverPaused } = await cluster();
    await failOverPaused();
    kept[0].book.acknowledge(null, { user: 'ann', node: 'node1' });
    t.equal(world.where('vm:1').length, 2);
    node3.resume();
    await world.runFor(2_000);
    t.equal(node3.up, false, 'its reset waits for nothing');
    await world.runFor(5_000);
    const title =
      /^node3 was still running \d+ s after it was declared fenced, so vm:1 may have run twice: check its data$/;
    t.match(doubleRuns(1), [{ ...byPause, title, acknowledged: null }]);
    t.match(sent, [{ status: 'problem', node: 'node3', resources: ['vm:1'], title, text: /it was paused/ }]);
    t.match(kept[0].told[0], /^node3 was declared fenced, but was still running/);

    node3.powerOn();
    await world.runFor(40_000);
    for (const node of world.nodes) node.killAgent(500);
    await world.runFor(90_000);
    for (const node of [2, 3] as const) t.strictSame(doubleRuns(node), doubleRuns(1));
    t.strictSame([1, 2, 3].map(metric), [['vm:1'], ['vm:1'], ['vm:1']]);
    t.match(kept[2].book.outlived('machine3.boot1'), { proof: 'takeover', sids: ['vm:1'] });
    t.equal(sent.length, 1);

    kept[1].book.acknowledge(null, { user: 'bob', node: 'node2' });
    await world.runFor(120_000);
    t.match(sent.slice(1), [{ status: 'solved', id: sent[0]?.id }]);
    t.equal(sent.length, 2);
    t.strictSame(world.violations, []);
  },
);

const paths: Readonly<Record<string, [Partial<WorldOptions>, Partial<SimNodeOptions>, (world: World) => void]>> = {
  'only a follower hears its pulses': [
    {},
    {},
    (world) => {
      world.networkOff(3);
      world.setLinks([[3, 2]], true, true);
    },
  ],
  'only corosync works': [{ network: { blocksPulses: true } }, {}, () => undefined],
  'only the heartbeat disk works': [{ hasPulseDisk: true }, {}, (world) => world.networkOff(3)],
};

for (const [name, [options, third, prepare]] of Object.entries(paths)) {
  t.test(`it is reported if ${name}`, async (t) => {
    const { world, node3, sent, doubleRuns, metric, failOverPaused } = await cluster(options, third);
    await failOverPaused();
    prepare(world);
    node3.resume();
    await world.runFor(60_000);
    t.match(doubleRuns(1), [byPause]);
    t.strictSame(metric(1), ['vm:1']);
    t.equal(sent.length, 1);
  });
}

t.test('it is reported if the node is reset before it has sent a heartbeat or a pulse', async (t) => {
  let heartbeats = 0;
  const sent = (message: Message): void => {
    if (message.type === 'heartbeat' && message.bootId === 'machine3.boot1') heartbeats++;
  };
  const { world, node3, doubleRuns, failOverPaused } = await cluster({
    observer: { sent },
    network: { blocksPulses: true },
  });
  const before = heartbeats;
  await world.runUntil(() => heartbeats > before, world.nowMs + 5_000);
  await world.runFor(20);
  const atPause = heartbeats;
  await failOverPaused();
  node3.resume();
  await world.runFor(10_000);
  t.ok(heartbeats - atPause <= 1, 'at most one, in the step that has reset it');
  t.match(doubleRuns(1), [byPause]);
});

t.test('a node that has stopped everything by the time it is heard is reported', async (t) => {
  const { world, node3, doubleRuns, failOverPaused } = await cluster({ hasPulseDisk: true });
  await failOverPaused();
  world.networkOff(3);
  // It reads the leader's slot, and hands over, while the survivors cannot read.
  await world.runFor(1_000);
  world.setHeartbeatDisk([1, 2], { hangs: true });
  node3.resume();
  await world.runFor(1_000);
  node3.setRunning('vm:1', false);
  world.setBehaviour('vm:1', {
    fault: ({ nodeId, operation }) =>
      nodeId === 3 && operation === 'start' ? { kind: 'fail', permanent: true } : null,
  });
  await world.runFor(20_000);
  t.equal(node3.running.size, 0);
  world.setHeartbeatDisk([1, 2], null);
  await world.runFor(15_000);
  t.match(doubleRuns(1), [byPause]);
});

t.test('a wrong confirm-off is named as the cause', async (t) => {
  const { world, doubleRuns, confirmOff } = await cluster();
  world.networkOff(3);
  await world.runFor(5_000);
  await confirmOff();
  world.networkOn(3);
  await world.runFor(10_000);
  t.match(doubleRuns(1), [{ resources: ['vm:1'], outcome: /confirm-off/ }]);
});

t.test('so is a forced quorum while the other nodes were running', async (t) => {
  const { world, doubleRuns } = await cluster();
  world.networkOff(2);
  await world.runFor(5_000);
  await Promise.all([world.request(2, { type: 'quorum-forced', offIds: [1, 3] }), world.runFor(20_000)]);
  world.networkOn(2);
  await world.runFor(10_000);
  t.same(
    doubleRuns(2)
      .flatMap(({ node, resources }) => `${node} ${resources}`)
      .sort(),
    ['node1 vm:2', 'node3 vm:1'],
  );
  t.match(doubleRuns(2)[0], { outcome: /force-quorum/ });
});

t.test('a fence device that has only suspended the node is named as the cause', async (t) => {
  const { world, node3, doubleRuns } = await cluster();
  node3.pause();
  await world.runFor(10_000);
  world.leader()?.agent?.decide([{ type: 'node-fenced', nodeId: 3, bootId: node3.bootId, proof: 'found-off' }]);
  await world.runFor(10_000);
  node3.resume();
  await world.runFor(10_000);
  t.match(doubleRuns(1), [{ resources: ['vm:1'], outcome: /fence devices reported it as off/ }]);
});

t.test('if nothing was started elsewhere, the wrong proof is recorded, but no double run', async (t) => {
  const { world, node3, kept, sent, ask, doubleRuns, metric } = await cluster();
  node3.pause();
  await world.runFor(10_000);
  await ask({ type: 'resource-stop', sid: 'vm:1', timeoutS: null }, 80_000);
  node3.resume();
  await world.runFor(30_000);
  t.match(kept[0].told[0], /^node3 was declared fenced, but was still running.*it was paused/);
  t.strictSame([doubleRuns(1), sent, metric(1)], [[], [], []]);
});

t.test('a resource that was removed and added under another name during the pause is reported', async (t) => {
  const { world, node3, ask, doubleRuns } = await cluster();
  node3.pause();
  await world.runFor(10_000);
  await ask({ type: 'resource-remove', sid: 'vm:1', purge: false }, 80_000);
  t.equal(world.state.services['vm:1'], undefined);
  await ask(add('vm:renamed'), 30_000);
  node3.resume();
  await world.runFor(10_000);
  t.match(doubleRuns(1), [byPause]);
});

t.test('a boot that was idle when it was paused is no alarm, however long it is heard', async (t) => {
  const { world, node3, kept, sent, ask, metric } = await cluster({ hasPulseDisk: true });
  await ask({ type: 'resource-stop', sid: 'vm:1', timeoutS: null }, 20_000);
  void world.request(1, { type: 'resource-set', sid: 'vm:1', changes: { requested: 'started' }, unset: [] });
  await world.runUntil(() => world.state.services['vm:1']?.state === 'started', world.nowMs + 5_000);
  node3.pause();
  await world.runFor(300_000);
  t.equal(world.declarations.length, 1, 'it was fenced');
  t.equal(world.where('vm:1').length, 1);
  world.networkOff(3);
  node3.resume();
  await world.runFor(60_000);
  for (const node of [world.node(1), node3, world.node(2)]) {
    node.killAgent(500);
    await world.runFor(60_000);
  }
  node3.loads.unmanagedGuests = 1;
  await world.runFor(20_000);
  world.networkOn(3);
  await world.runFor(120_000);
  t.ok(node3.up, 'it stays up for its unmanaged guest');
  t.notMatch(kept[0].told.join(), /still running/);
  t.strictSame([sent, metric(1)], [[], []]);
});

t.test('the last writes of a dead node, which reach the heartbeat disk late, are no alarm', async (t) => {
  const { world, node3, kept } = await cluster({ hasPulseDisk: true });
  world.setHeartbeatDisk([1], { hangs: true });
  world.networkOff(3);
  await world.runFor(3_000);
  world.setHeartbeatDisk([3], { hangs: true });
  await world.runFor(3_000);
  node3.powerOff();
  await world.runFor(90_000);
  world.setHeartbeatDisk([1], null);
  await world.runFor(3_000);
  world.setHeartbeatDisk([3], { hangs: false, writeMs: 4_000 });
  await world.runFor(60_000);
  t.equal(world.declarations.length, 1);
  t.notMatch(kept[0].told.join(), /still running/);
});

t.test('nor is its last pulse, which arrives just after an operator has confirmed that it is off', async (t) => {
  const { world, node3, kept } = await cluster();
  world.networkOff(3);
  const late: Pulse[] = [];
  Object.assign(node3.pulses ?? {}, { send: (_toId: number, pulse: Pulse) => late.push(pulse) });
  await world.runFor(5_000);
  node3.powerOff();
  void world.request(1, { type: 'node-fenced', nodeId: 3, bootId: node3.bootId, proof: 'operator' });
  await world.runFor(1_500);
  for (const pulse of late) world.node(1).pulses?.receive(3, pulse);
  await world.runFor(20_000);
  t.ok(late.length > 0 && world.declarations.length === 1);
  t.notMatch(kept[0].told.join(), /still running/);
});

t.test('nor are the pulses that have waited for a survivor while it was paused itself', async (t) => {
  const { world, node3, kept } = await cluster();
  world.node(2).pause();
  await world.runFor(5_000);
  node3.powerOff();
  await world.runFor(5_000);
  world.node(2).resume();
  await world.runFor(120_000);
  t.equal(world.declarations.length, 1);
  t.notMatch(kept[1].told.join(), /still running/);
});

t.test('a second copy that a node finds gives an incident, a message and the metric too', async (t) => {
  const { world, kept, sent, metric } = await cluster();
  world.node(2).setRunning('vm:1', true);
  await world.runFor(40_000);
  t.match(kept[0].told, [/^vm:1 ran on both node3 and node2/]);
  t.match(sent[0], { status: 'problem', resources: ['vm:1'] });
  t.strictSame(metric(2), ['vm:1']);
});
