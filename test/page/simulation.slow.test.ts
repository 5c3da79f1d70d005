/** The simulator behind the page: how it describes a failover, and how it applies the user's actions. */

import t from 'tap';
import type { Reads } from '../../src/api/answers.js';
import { HoldfastError } from '../../src/core/errors.js';
import { Simulation } from '../../src/page/simulator/simulation.js';
import { lifeOf } from '../../src/page/text/node-events.js';
import { newRecording, parseRecording, rebootMs } from '../../src/sim/recording.js';

const open = () => Simulation.open(newRecording(1));

function read<Path extends keyof Reads>(simulation: Simulation, path: Path, name = ''): Promise<Reads[Path]> {
  return simulation.request({ method: 'GET', path: path.replace(/\{\w+\}/, name) }) as Promise<Reads[Path]>;
}

const post = (simulation: Simulation, path: string, body: unknown = {}) =>
  simulation.request({ method: 'POST', path, body });

/** Makes a change, and lets time pass for it. */
async function change(simulation: Simulation, path: string, body: unknown = {}, ms = 5_000): Promise<unknown> {
  const [answer] = await Promise.all([post(simulation, path, body), simulation.advance(ms)]);
  return answer;
}

/** Advances time until the headline matches. */
async function until(simulation: Simulation, headline: RegExp): Promise<void> {
  for (let i = 0; i < 400 && !headline.test(simulation.view().story.headline); i++) await simulation.advance(500);
}

t.test('a failover is described from the cut to the end', async (t) => {
  const simulation = await open();
  t.equal(simulation.view().story.headline, 'All is well: 6 of 6 resources are running');
  simulation.act({ kind: 'cable', node: 3, plugged: false });
  await simulation.advance(20_000);
  const cut = simulation.view();
  t.match(cut.story, {
    headline: /^node3 is isolated. It self-fences in \d+ s$/,
    offer: { part: 'network' },
  });
  t.match(cut.nodes[2], { phase: 'ending', works: { network: false, power: true } });
  const resetInMs = cut.nodes[2]?.lease?.leftMs ?? 0;
  await until(simulation, /^node3 is off/);
  const off = simulation.view();
  t.ok(Math.abs(off.nowMs - cut.nowMs - resetInMs) < 1_000, 'the reset comes at the predicted time');
  t.match(off.story.headline, /^node3 is off\. vm:103 and vm:106 start elsewhere in \d+ s$/);
  const takeoverInMs = off.nodes[2]?.takeoverInMs ?? 0;
  await until(simulation, /are running again/);
  const over = simulation.view();
  t.match(over.story, {
    headline: /^vm:103 and vm:106 are running again, 6\d s after node3 failed$/,
    offer: { part: 'power' },
  });
  const ofNode3 = over.spans.filter(({ nodeId }) => nodeId === 3);
  t.strictSame(
    ofNode3.map(({ phase, cause }) => [phase, cause]),
    [
      ['held', ''],
      ['ending', 'network cut'],
      ['lost', 'lease expired: reset'],
      ['proved', 'declared fenced'],
    ],
  );
  t.ok(Math.abs((ofNode3[3]?.fromMs ?? 0) - off.nowMs - takeoverInMs) < 2_000, 'so does the takeover');
  t.strictSame(
    over.starts.map(({ sid, fromId }) => [sid, fromId]),
    [
      ['vm:103', 3],
      ['vm:106', 3],
    ],
  );
  t.same(simulation.violations, []);
});

/** The phases of a node with their causes, since this time. */
function phasesOf(simulation: Simulation, nodeId: number, sinceMs: number): (readonly string[])[] {
  const spans = simulation.view().spans.filter((span) => span.nodeId === nodeId && span.fromMs >= sinceMs);
  return spans.map(({ phase, cause }) => [phase, cause]);
}

t.test('in a total network outage, a heartbeat disk decides whether the resources keep running', async (t) => {
  const simulation = await open();
  simulation.act({ kind: 'switch', works: false });
  await simulation.advance(10_000);
  t.match(simulation.view(), {
    shared: { network: false, pulseDisk: false },
    story: {
      headline: /^The network between the nodes is down\. All nodes with resources self-fence in \d+ s$/,
      offer: { part: 'switch' },
    },
  });
  simulation.act({ kind: 'switch', works: true });
  simulation.act({ kind: 'share-disk', shared: true });
  await simulation.advance(20_000);
  t.equal(simulation.view().story.headline, 'All is well: 6 of 6 resources are running');

  const cutMs = simulation.view().nowMs;
  simulation.act({ kind: 'switch', works: false });
  for (const ms of [1_000, 10_000, 100_000]) {
    await simulation.advance(ms);
    const { headline } = simulation.view().story;
    t.equal(headline, 'The network between the nodes is down, but the resources keep running');
  }
  t.match(
    simulation.view().nodes,
    [1, 2, 3].map(() => ({ phase: 'apart', state: 'No network, still running' })),
  );
  t.match(
    (await read(simulation, '/v1/resources/{sid}/explanation', 'vm:103')).sentences[0],
    /^NO NETWORK between the nodes .* check the switches\.$/,
  );
  t.strictSame(phasesOf(simulation, 3, cutMs - 2_000), [['apart', 'network cut']]);
  simulation.act({ kind: 'pulse-disk', node: 3, how: 'fails' });
  await simulation.advance(10_000);
  t.match(simulation.view().story.headline, /is down\. node3 self-fences in \d+ s$/);
  t.same(simulation.violations, []);
});

t.test('an isolated node with the heartbeat disk hands its resources over', async (t) => {
  const simulation = await open();
  simulation.act({ kind: 'share-disk', shared: true });
  // The agents are restarted for it, which costs no node its lease.
  for (let i = 0; i < 500; i++) await simulation.advance(40);
  t.strictSame(phasesOf(simulation, 3, Number.NEGATIVE_INFINITY), [['held', '']]);
  const cutMs = simulation.view().nowMs;
  simulation.act({ kind: 'cable', node: 3, plugged: false });
  await simulation.advance(1_000);
  t.match(simulation.view().story, {
    headline: 'node3 is isolated',
    more: /^It learns over the heartbeat disk/,
  });
  await simulation.advance(5_000);
  const { story, nowMs } = simulation.view();
  const [, inS] = /^node3 is isolated\. It stops its resources in (\d+) s$/.exec(story.headline) ?? [];
  await until(simulation, /^node3 is isolated, and (is stopping|has stopped) its resources$/);
  t.ok(Math.abs(simulation.view().nowMs - nowMs - Number(inS) * 1_000) < 2_000, 'it does so at the predicted time');
  await until(simulation, /^vm:103 and vm:106 are running again, [12]\d s after node3 was isolated$/);
  t.match(simulation.view(), {
    nodes: [{}, {}, { phase: 'proved', state: 'Isolated, runs nothing', works: { power: true } }],
    story: { headline: /are running again/, offer: { part: 'network' } },
  });
  t.strictSame(phasesOf(simulation, 3, cutMs - 2_000), [
    ['ending', 'network cut'],
    ['proved', 'resources stopped'],
  ]);
  t.equal(simulation.view().starts.length, 2);
  simulation.act({ kind: 'cable', node: 3, plugged: true });
  await until(simulation, /^All is well/);
  t.same(simulation.violations, []);
});

/** The past events of a node since this time. */
function eventsOf(simulation: Simulation, nodeId: number, sinceMs: number): string[] {
  const view = simulation.view();
  const node = view.nodes.find((each) => each.nodeId === nodeId);
  const events = node === undefined ? [] : lifeOf(node, view);
  return events.filter(({ atMs, isAhead }) => atMs >= sinceMs && !isAhead).map(({ text }) => text);
}

t.test('a node with a BMC is power-cycled, and the page shows why', async (t) => {
  const simulation = await open();
  t.match(simulation.view(), { shared: { bmcs: false }, nodes: [{ bmc: null }, {}, {}] });
  simulation.act({ kind: 'give-bmcs', given: true });
  await simulation.advance(5_000);
  t.match(simulation.view(), { shared: { bmcs: true }, nodes: [{ bmc: 'works' }, {}, {}] });
  const cutMs = simulation.view().nowMs;
  simulation.act({ kind: 'cable', node: 3, plugged: false });
  const soon = simulation.view();
  t.equal(soon.story.headline, 'node3 is isolated, so it will be powered off soon');
  await until(simulation, /^node3 is being powered off by its fence device$/);
  t.match(simulation.view().nodes[2], { state: 'Being powered off', works: { power: true } });
  await until(simulation, /^node3 is off\. vm:103 and vm:106 start elsewhere soon$/);
  t.match(simulation.view().nodes[2], { phase: 'lost', works: { power: false } });
  await until(simulation, /^vm:103 and vm:106 are running again, \d+ s after node3 failed$/);
  const over = simulation.view();
  t.ok(over.nowMs - cutMs < 12_000, `${over.nowMs - cutMs} ms`);
  // It is on again, and still isolated.
  t.match(over.nodes[2], { phase: 'proved', works: { power: true, network: false } });
  t.match(over.story, { more: 'Its fence device had powered it off.', offer: { part: 'network' } });
  const events = ['network cut', 'powering off', 'fenced by its device', 'powering on'];
  t.strictSame(eventsOf(simulation, 3, cutMs - 2_000), events);
  t.equal(over.log.filter(({ text }) => text === 'is powered off by its fence device').length, 1);
  simulation.act({ kind: 'cable', node: 3, plugged: true });
  await until(simulation, /^All is well/);
  t.match(simulation.view().story.more, /^vm:103 and vm:106 are running again, .* power-cycled it\.$/);

  // The node is back before its resources run elsewhere.
  simulation.act({ kind: 'power-off', nodes: [2] });
  await until(simulation, /start elsewhere soon$/);
  await until(simulation, /^All is well/);
  const back = simulation.view();
  t.match(back.nodes[1], { phase: 'idle', works: { power: true } });
  t.ok(back.starts.some(({ fromId }) => fromId === 2));
  t.same(simulation.violations, []);
});

t.test('while its BMC does not answer, the cluster waits for a node, and the page shows why', async (t) => {
  const simulation = await open();
  simulation.act({ kind: 'give-bmcs', given: true });
  simulation.act({ kind: 'bmc', node: 3, how: 'silent' });
  await simulation.advance(5_000);
  t.equal(simulation.view().nodes[2]?.bmc, 'silent');
  const cutMs = simulation.view().nowMs;
  simulation.act({ kind: 'cable', node: 3, plugged: false });
  await simulation.advance(10_000);
  t.match(simulation.view().story, {
    headline: /^node3 is isolated\. It self-fences in \d+ s$/,
    more: /^Its fence device does not answer\./,
  });
  await until(simulation, /are running again, 6\d s after node3 failed$/);
  const events = ['network cut', 'its device is silent', 'lease expired: reset', 'declared fenced'];
  t.strictSame(eventsOf(simulation, 3, cutMs - 2_000), events);
  t.match(simulation.view().nodes[2], { works: { power: false } });
  simulation.act({ kind: 'bmc', node: 3, how: 'works' });
  // The others retry it every 20 s.
  await simulation.advance(25_000);
  t.match(simulation.view().nodes[2], { works: { power: true } }, 'it is powered on as soon as that is possible');
  t.equal(eventsOf(simulation, 3, cutMs).at(-1), 'powering on');
  t.same(simulation.violations, []);
});

t.test('changes are applied as a real agent would, and refused with its messages', async (t) => {
  const simulation = await open();
  const rule = { resources: ['vm:200'], nodes: [{ name: 'node2', priority: 0 }], affinity: 'positive' } as const;
  const changes = [
    post(simulation, '/v1/resources', { sid: 'vm:200' }),
    post(simulation, '/v1/rules', { id: 'r1', type: 'node-affinity', ...rule }),
  ];
  await simulation.advance(15_000);
  await Promise.all(changes);
  t.match(simulation.view().services.at(-1), { sid: 'vm:200', runsOn: 'node2' });
  t.match((await read(simulation, '/v1/rules')).rules, [{ rule: { id: 'r1', ...rule }, dropped: null }]);
  await t.rejects(post(simulation, '/v1/resources', { sid: 'vm:200', comment: 'other' }), { code: 'HF_EXISTS' });
  const twoNames = post(simulation, '/v1/resources', { sid: 'vm:201 vm:202' });
  await t.rejects(twoNames, { code: 'HF_ARGUMENT', message: /must be written TYPE:NAME.*"vm:201 vm:202"/ });
  for (const id of ['web on node1', '101-home'])
    await t.rejects(change(simulation, '/v1/rules', { id, type: 'node-affinity', ...rule }), {
      code: 'HF_ARGUMENT',
      message: /^id must/,
    });
  t.strictSame(parseRecording(JSON.stringify(simulation.recording)), simulation.recording);

  await change(simulation, '/v1/nodes/node1/maintenance', { enabled: true }, 30_000);
  t.match(simulation.view().nodes[0], { state: 'In maintenance' });
  t.notOk(simulation.view().services.some(({ runsOn }) => runsOn === 'node1'));
  t.match(await read(simulation, '/v1/resources/{sid}/explanation', 'vm:200'), { sid: 'vm:200', node: 'node2' });
});

t.test('going back undoes what happened since, and the run can be replayed', async (t) => {
  const simulation = await open();
  await simulation.advance(20_000);
  simulation.act({ kind: 'power-off', nodes: [2] });
  await simulation.advance(100_000);
  t.match(simulation.view().nodes[1], { phase: 'proved' });
  const before = await Simulation.open(simulation.before(110_000));
  t.match(before.view(), { nowMs: 10_000, nodes: [{}, { phase: 'held', works: { power: true } }, {}] });

  const first: string[] = [];
  const second: string[] = [];
  const { recording } = simulation;
  await Simulation.open(recording, { onEntry: ({ atMs, text }) => first.push(`${atMs} ${text}`) });
  const again = await Simulation.open(recording, { onEntry: ({ atMs, text }) => second.push(`${atMs} ${text}`) });
  t.strictSame(first, second);
  t.strictSame(again.view().services, simulation.view().services);
});

t.test('no read changes the run, and every change is in its recording', async (t) => {
  const logOf = async (simulation: Simulation) => [
    simulation.view().log,
    await read(simulation, '/v1/incidents'),
    await read(simulation, '/v1/history'),
  ];
  const simulation = await open();
  const paths =
    'status access rules groups tasks history incidents guests agents resources/vm:103 resources/vm:103/explanation nodes/node1/loss nodes/node2/resets';
  const watch = async (seconds: number): Promise<void> => {
    for (let second = 0; second < seconds; second++) {
      const reads = paths.split(' ').map((path) => simulation.request({ method: 'GET', path: `/v1/${path}` }));
      const previews = [
        post(simulation, '/v1/nodes/node1/maintenance?dry-run=1', { enabled: true }),
        post(simulation, '/v1/preview', { changes: [{ path: '/v1/resources/vm:101/stop', body: {} }] }),
      ];
      for (const answer of await Promise.allSettled([...reads, ...previews]))
        if (answer.status === 'rejected' && !(answer.reason instanceof HoldfastError)) throw answer.reason;
      await simulation.advance(1_000);
    }
  };
  simulation.act({ kind: 'cable', node: 3, plugged: false });
  await watch(80);
  t.match((await read(simulation, '/v1/status')).incidents, [{ node: 'node3' }]);
  t.strictSame(await post(simulation, '/v1/incidents/acknowledge'), { acknowledged: 1 });
  await t.rejects(post(simulation, '/v1/incidents/acknowledge', { ids: ['none'] }), { code: 'HF_NOT_FOUND' });
  await change(simulation, '/v1/changes', { changes: [{ path: '/v1/resources/vm:102/disable', body: {} }] });
  simulation.act({ kind: 'cable', node: 3, plugged: true });
  await watch(60);
  t.match(await read(simulation, '/v1/nodes/{node}/resets', 'node3'), { resets: [{ cause: 'self-fenced' }] });
  const again = await Simulation.open(parseRecording(JSON.stringify(simulation.recording)));
  t.strictSame(await logOf(again), await logOf(simulation));
  t.strictSame((await read(again, '/v1/status')).incidents, []);
});

t.test('a resource in error is retried through the route of a real agent', async (t) => {
  const simulation = await open();
  const behave = (how: 'well' | 'cannot-start') =>
    simulation.act({ kind: 'resource-behaves', sid: 'vm:102', how, rate: 1, seed: 1 });
  behave('cannot-start');
  simulation.act({ kind: 'resource-dies', sid: 'vm:102' });
  await until(simulation, /^vm:102 is in error/);
  behave('well');
  const count = simulation.actionCount;
  await change(simulation, '/v1/resources/vm:102/retry', {}, 10_000);
  t.equal(simulation.actionCount, count + 2);
  t.match(simulation.view().services[1], { sid: 'vm:102', state: 'started', runsOn: /^node/ });
});

t.test('what the simulator cannot answer is refused, or empty', async (t) => {
  const simulation = await open();
  await t.rejects(read(simulation, '/v1/doctor'), { code: 'HF_CONFLICT', message: /no host to check/ });
  t.strictSame(await read(simulation, '/v1/guests'), { guests: [], unknown: [] });
  t.strictSame(await read(simulation, '/v1/agents'), { agents: [] });
  t.throws(() => simulation.act({ kind: 'heal' }), { code: 'HF_ARGUMENT', message: /could not save it/ });
  simulation.act({ kind: 'power-off', nodes: [1, 2, 3] });
  await t.rejects(read(simulation, '/v1/status'), { code: 'HF_UNREACHABLE', message: /^no agent is running/ });
});

t.test('a node that was reset boots again, and the VMs say what they wait for', async (t) => {
  const simulation = await open();
  await change(simulation, '/v1/groups', {
    name: 'pair',
    nodes: [
      { name: 'node1', priority: 0 },
      { name: 'node2', priority: 0 },
    ],
    restricted: true,
  });
  await change(simulation, '/v1/resources/vm:101', { group: 'pair' });
  simulation.act({ kind: 'power-off', nodes: [1, 2] });
  await simulation.advance(60_000);
  t.match(simulation.view().nodes[2], { works: { power: false }, bootsInMs: Number });
  await simulation.advance(rebootMs);
  t.match(simulation.view().nodes[2], { works: { power: true }, state: 'No quorum' });
  t.match(simulation.view().story, {
    headline: /there is no quorum$/,
    more: /^6 resources wait until more nodes are back/,
  });
  const { services } = await read(simulation, '/v1/status');
  t.notOk(services.some(({ detail }) => detail === 'starting'));
  simulation.act({ kind: 'power-on', nodes: [1] });
  await simulation.advance(120_000);
  t.strictSame(
    simulation.view().services.filter(({ runsOn }) => runsOn === null),
    [],
  );
  t.same(simulation.violations, []);

  const old = await Simulation.open({ ...simulation.recording, holdfastRecording: 1 });
  t.match(old.view().nodes[2], { works: { power: false }, bootsInMs: null }, 'it stays off in an earlier recording');
});

t.test('after a second outage, the headline is about that one', async (t) => {
  const simulation = await Simulation.open(newRecording(1, 5, 10));
  simulation.act({ kind: 'power-off', nodes: [2] });
  await until(simulation, /running again, 6\d s after node2 failed$/);
  simulation.act({ kind: 'give-bmcs', given: true });
  await simulation.advance(5_000);
  simulation.act({ kind: 'cable', node: 4, plugged: false });
  await simulation.advance(30_000);
  t.match(simulation.view().story.headline, /running again, 1?\d s after node4 failed$/);

  const three = await open();
  three.act({ kind: 'power-off', nodes: [3] });
  await until(three, /running again, 6\d s after node3 failed$/);
  three.act({ kind: 'power-off', nodes: [2] });
  await three.advance(200_000);
  three.act({ kind: 'power-on', nodes: [2] });
  await three.advance(200_000);
  t.equal(three.view().story.headline, 'node3 is off');
});

t.test('a node that shuts down is not joining, and no warning needs a shell', async (t) => {
  const simulation = await open();
  simulation.act({ kind: 'shutdown', nodes: [3], how: 'reboot', offMs: 20_000 });
  const said = new Set<string>();
  while (simulation.view().nodes[2]?.works.power) {
    const { sentences, nodes } = await read(simulation, '/v1/resources/{sid}/explanation', 'vm:101');
    said.add(JSON.stringify([sentences, nodes]));
    await simulation.advance(100);
  }
  t.match([...said].join(), /is shutting down/);
  t.notMatch([...said].join(), /still joining/);
  for (let crash = 0; crash < 2; crash++) {
    await simulation.advance(60_000);
    simulation.act({ kind: 'power-off', nodes: [2] });
    await simulation.advance(5_000);
    simulation.act({ kind: 'power-on', nodes: [2] });
  }
  await simulation.advance(60_000);
  const { warnings, problems } = await read(simulation, '/v1/status');
  t.ok(warnings.some(({ code }) => code === 'node-crashing'));
  t.notMatch(JSON.stringify([warnings, problems]), /holdfast why/);
});
