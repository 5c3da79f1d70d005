/** The page's view of a live cluster, from what one agent knows. */

import t from 'tap';
import type { Silence } from '../../src/page/history.js';
import { liveView, type Outage, withOutagesOf } from '../../src/page/live.js';
import { lifeOf } from '../../src/page/text/node-events.js';
import { timeText } from '../../src/page/text/times.js';
import type { OlderStatus } from '../../src/status/interpretation.js';
import type {
  AgentEvent,
  FenceDeviceStatus,
  IsolationStatus,
  LossReport,
  NodeStatus,
} from '../../src/status/report.js';
import { healthyReport, summedUp } from '../fixtures/agent/fake-agent-control.js';
import { someNode as node, someService } from '../fixtures/page/live-page.js';

const web = someService('ocf:web', 'node3');

const placed = (sid: string, node: string | null) => ({ sid, node, lacksMemory: false, reason: 'no node has room' });

function view(
  status: Partial<OlderStatus>,
  events: readonly (readonly [number, AgentEvent['detail']])[] = [],
  silence: Silence | null = null,
  outages: readonly Outage[] = [],
  losses: readonly LossReport[] = [{ node: 'node3', resources: [placed('ocf:web', 'node2')] }],
) {
  const numbered = events.map(([wallMs, detail], i) => ({
    ...{ number: i + 1, type: 'node', bootMs: 0, wallMs, level: 'info', text: `event ${i + 1}`, detail },
  })) as AgentEvent[];
  const report = summedUp({
    ...healthyReport,
    leader: 'node1',
    local: { nodeId: 1, name: 'node1', bootId: 'b1' },
    lease: { held: true, remainingMs: 39_000, leaseMs: 40_000 },
    nodes: [node(1), node(2), node(3)],
    services: [web],
    ...status,
  });
  const known = { rules: [], groups: [], tasks: [], explanation: null, configuration: null, isAdmin: true };
  return liveView({ status: report, events: numbered, outages, losses, ...known }, silence);
}

const assigned = (nodeId: number) => ({ command: 'service-state', sid: 'ocf:web', nodeId, state: 'started' });
const runs = { command: 'service-running', sid: 'ocf:web' };

t.test('a healthy cluster', async (t) => {
  const { story, nodes } = view({ wallMs: 50_000 });
  t.same(story, { headline: 'All is well: 1 of 1 resource is running', more: '', offer: null });
  t.same(
    nodes.map(({ phase }) => phase),
    ['held', 'held', 'held'],
  );
  t.same(
    nodes.map(({ lease }) => lease?.leftMs ?? null),
    [39_000, null, null],
    'other nodes do not report their leases',
  );
});

t.test('an unreachable node may still be running, and is not reported as reset', async (t) => {
  const lost = node(3, { state: 'unknown', lrm: 'unknown', takeoverInMs: 40_000 });
  const events = [
    [10_000, assigned(3)],
    [11_000, runs],
    [80_000, { command: 'node-state', nodeId: 3, state: 'unknown' }],
  ] as const;
  const { story, nodes, spans } = view({ wallMs: 90_000, nodes: [node(1), node(2), lost] }, events);
  t.equal(story.headline, 'node3 is unreachable. ocf:web starts elsewhere in 40 s');
  t.match(nodes[2], { phase: 'lost', takeoverInMs: 40_000, state: 'Unreachable' });
  const ofNode3 = spans.filter(({ nodeId }) => nodeId === 3).map(({ phase, fromMs, toMs }) => [phase, fromMs, toMs]);
  t.same(ofNode3, [
    ['held', 10_000, 80_000],
    ['lost', 80_000, null],
  ]);
});

t.test('a start is promised only to the resources for which the forecast has a node', async (t) => {
  const nodes = [node(1), node(2), node(3, { state: 'unknown', lrm: 'unknown', takeoverInMs: 40_000 })];
  const said = (...resources: LossReport['resources']) =>
    view({ nodes, services: [web, someService('ocf:db', 'node3')] }, [], null, [], [{ node: 'node3', resources }])
      .story;
  t.match(said(placed('ocf:db', null), placed('ocf:web', null)), {
    headline: 'node3 is unreachable, and ocf:db and ocf:web cannot start elsewhere',
    more: 'ocf:db and ocf:web: no node has room.',
  });
  t.equal(
    said(placed('ocf:db', null), placed('ocf:web', 'node1')).headline,
    'node3 is unreachable. ocf:web starts elsewhere in 40 s, but ocf:db cannot',
  );
  t.equal(said().headline, 'node3 is unreachable. It is fenced in 40 s', 'the forecast has not arrived');
});

t.test('a failover is shown with its duration, even on a page that is opened later', async (t) => {
  const events = [
    [10_000, assigned(3)],
    [11_000, runs],
    [80_000, { command: 'node-state', nodeId: 3, state: 'unknown' }],
    [120_000, { command: 'node-state', nodeId: 3, state: 'fence' }],
    [141_000, { command: 'node-fenced', nodeId: 3, proof: 'takeover' }],
    [141_010, { ...assigned(3), state: 'recovery' }],
    [141_020, assigned(2)],
    [143_000, runs],
  ] as const;
  const services = [{ ...web, node: 'node2' }];
  const nodes = [node(1), node(2), node(3, { state: 'fenced', lrm: 'unknown', services: 0 })];
  const { story, starts, spans } = view({ wallMs: 150_000, nodes, services }, events);
  t.equal(story.headline, 'ocf:web is running again, 63 s after node3 failed');
  t.same(starts, [{ sid: 'ocf:web', atMs: 143_000, nodeId: 2, fromId: 3, provedMs: 141_000 }]);
  t.same(spans.findLast(({ nodeId }) => nodeId === 3)?.cause, 'declared fenced');
  // A later move is not a failover.
  const moved = view({ wallMs: 170_000, nodes, services }, [...events, [160_000, assigned(1)], [161_000, runs]]);
  t.equal(moved.starts.length, 1);
});

t.test('this node is distinguished as the one whose lease is expiring', async (t) => {
  const { nodes, story } = view({ lease: { held: true, remainingMs: 20_000, leaseMs: 40_000 } });
  t.match(nodes[0], { phase: 'ending', lease: { leftMs: 20_000 } });
  t.equal(story.headline, 'node1 cannot reach enough other nodes. It self-fences in 20 s');
});

t.test('this node shows how it survives without the network', async (t) => {
  const said = (kind: IsolationStatus['kind'], ms: number | null = null) => {
    const { nodes, story } = view({ leader: null, cutOff: { kind, ms } });
    return [nodes[0]?.phase, nodes[0]?.state, story.headline, story.offer];
  };
  const who = 'node1 is isolated';
  t.strictSame(said('no-network', 60_000), [
    'apart',
    'No network, still running',
    'The network between the nodes is down, but the resources keep running',
    null,
  ]);
  t.strictSame(said('waiting', 9_000), ['ending', 'Isolated', `${who}. It stops its resources in 9 s`, null]);
  t.strictSame(said('stopping').slice(0, 3), [
    'ending',
    'Isolated, stopping resources',
    `${who}, and is stopping its resources`,
  ]);
  t.strictSame(said('withdrawn').slice(0, 3), [
    'proved',
    'Isolated, runs nothing',
    `${who}, and has stopped its resources`,
  ]);
  t.strictSame(said('kept').slice(0, 3), [
    'apart',
    'Isolated, still running',
    `${who}, and its resources keep running`,
  ]);
});

t.test('an isolated node is not mistaken for one that was shut down', async (t) => {
  const released = { command: 'node-released', nodeId: 3 };
  const nodes = [node(1), node(2), node(3, { state: 'released', lrm: 'unknown', services: 0 })];
  const before = [
    [10_000, assigned(3)],
    [11_000, runs],
  ] as const;
  const after = [
    [100_010, assigned(2)],
    [102_000, runs],
  ] as const;
  const lost = [80_000, { command: 'node-state', nodeId: 3, state: 'unknown' }] as const;
  const services = [{ ...web, node: 'node2' }];
  const cut = view({ wallMs: 110_000, nodes, services }, [...before, lost, [100_000, released], ...after]);
  t.equal(cut.story.headline, 'ocf:web is running again, 22 s after node3 was isolated');
  const off = view({ wallMs: 110_000, nodes, services }, [...before, [100_000, released], ...after]);
  t.equal(off.story.headline, 'node3 is off');
});

t.test('a node that is heard only over the heartbeat disk is isolated, not lost', async (t) => {
  const lost = { state: 'unknown', lrm: 'unknown', takeoverInMs: 40_000, heardOnDiskOnly: true, services: 1 } as const;
  const seen = (isolated: 'stop' | 'keep') =>
    view({ nodes: [node(1), node(2), node(3, lost)], options: { ...healthyReport.options, isolated } }).nodes[2];
  t.match(seen('stop'), { state: 'Isolated, stopping resources', takeoverInMs: null });
  t.match(seen('keep'), { state: 'Isolated, still running', phase: 'apart', takeoverInMs: null });
});

const device: FenceDeviceStatus = {
  ...{ id: 'node3/1', node: 'node3', level: 1, agent: 'fence_ipmilan', parameters: {} },
  ...{ state: 'validated', problem: null, failures: [] },
};

t.test('a lost node that is powered off by its fence device', async (t) => {
  const lost = { state: 'unknown', lrm: 'unknown', takeoverInMs: 55_000, services: 1 } as const;
  const seen = (more: Partial<NodeStatus>, failures: FenceDeviceStatus['failures'] = []) =>
    view({ nodes: [node(1), node(2), node(3, { ...lost, ...more })], fenceDevices: [{ ...device, failures }] });
  const { headline } = seen({}).story;
  t.equal(headline, 'node3 is unreachable. ocf:web starts elsewhere as soon as it is off');
  const now = seen({ power: 'off' });
  t.same(now.story, {
    headline,
    more: 'Its fence device is powering it off. If it cannot, that takes 55 s.',
    offer: null,
  });
  t.equal(now.nodes[2]?.state, 'Unreachable, being powered off');
  const silent = seen({ power: 'off' }, [{ node: 'node1', problem: 'did not answer: check the network path to it' }]);
  t.match(silent.story, {
    headline: 'node3 is unreachable. ocf:web starts elsewhere in 55 s',
    more: /^Its fence device does not answer\. /,
  });
  // An operator validates its devices.
  const tested = node(3, { state: 'unknown', lrm: 'unknown', services: 0, maintenance: true, power: 'off' });
  const test = view({ nodes: [node(1), node(2), tested], fenceDevices: [{ ...device, state: 'new' }], services: [] });
  t.equal(test.story.headline, 'node3 is being powered off by its fence device');
});

t.test("power fencing is shown from the agent's events, even once the node is back", async (t) => {
  const power = { command: 'node-power', nodeId: 3, testedLevel: null };
  const events = [
    [10_000, assigned(3)],
    [11_000, runs],
    [80_000, { command: 'node-state', nodeId: 3, state: 'unknown' }],
    [83_000, { ...power, phase: 'off' }],
    [85_000, { command: 'node-fenced', nodeId: 3, proof: 'device' }],
    [85_000, { ...power, phase: 'on' }],
    [85_010, { ...assigned(3), state: 'recovery' }],
    [85_020, assigned(2)],
    [86_000, { ...power, phase: 'done' }],
  ] as const;
  const services = [{ ...web, node: 'node2' }];
  const off = node(3, { state: 'fenced', lrm: 'unknown', services: 0 });
  const gone = view({ wallMs: 90_000, nodes: [node(1), node(2), off], services }, [...events, [87_000, runs]]);
  t.same(gone.story, {
    headline: 'ocf:web is running again, 7 s after node3 failed',
    more: 'Its fence device had powered it off.',
    offer: null,
  });
  const [, , shot] = gone.nodes;
  t.same(shot && lifeOf(shot, gone).map(({ atMs, text }) => [atMs, text]), [
    [80_000, 'unreachable'],
    [83_000, 'powering off'],
    [85_000, 'fenced by its device'],
    [85_000, 'powering on'],
  ]);
  // A small node boots faster than the resource starts.
  const up = [87_000, { command: 'node-up', nodeId: 3 }] as const;
  const back = view({ wallMs: 90_000, services }, [...events, up, [88_000, runs]]);
  t.same(back.starts, [{ sid: 'ocf:web', atMs: 88_000, nodeId: 2, fromId: 3, provedMs: 85_000 }]);
  t.match(back.story, { headline: /^All is well/, more: /^ocf:web is running again, 8 s after node3 failed\. / });
});

t.test('nothing that is wrong is left out', async (t) => {
  const warnings = [
    { code: 'no-watchdog', subjects: [], about: 'watchdog', level: 'problem', text: 'this node is not protected' },
  ] as const;
  const unprotected = node(2, { protection: 'UNPROTECTED (no watchdog)' });
  const seen = view({ warnings, nodes: [node(1), unprotected, node(3)] });
  t.has(seen.warnings, warnings);
  t.equal(seen.nodes[1]?.state, 'Online, UNPROTECTED');
  const cluster = { ...healthyReport.cluster, quorate: false };
  const cut = view({ leader: null, cluster, nodes: [node(1), node(2, { lastHeardAgoMs: 12_000 }), node(3)] });
  t.equal(cut.nodes[1]?.state, 'No heartbeat for 12 s', 'the log of a node without quorum may be old');
});

t.test('all is well only if it is', async (t) => {
  const db = someService('ocf:db', 'node2');
  const stopped = someService('ocf:old', null, { state: 'stopped', requested: 'stopped' });
  const said = (status: Partial<OlderStatus>, silence: Silence | null = null) =>
    view(status, [], silence).story.headline;
  // A resource that is stopped on purpose is not counted.
  t.equal(said({ services: [web, db, stopped] }), 'All is well: 2 of 2 resources are running');

  const waiting = someService('ocf:db', null, {
    state: 'request_start',
    detail: 'waiting: no node has room',
    waitsFor: 'no node has room',
  });
  t.equal(said({ services: [web, waiting] }), 'ocf:db is not running: no node has room');
  const lacking = someService('ocf:db', null, {
    state: 'stopped',
    detail: 'waiting: it requires ocf:ip',
    waitsFor: 'it requires ocf:ip',
  });
  t.equal(said({ services: [web, lacking] }), 'ocf:db should be running, but is not: it requires ocf:ip');
  const failed = someService('ocf:db', 'node2', { state: 'error', detail: 'stop failed' });
  t.equal(said({ services: [web, failed] }), 'ocf:db is in error: stop failed');
  const moving = { ...web, state: 'migrate', target: 'node1' };
  t.equal(said({ services: [moving, failed] }), 'ocf:db is in error: stop failed');

  const reason = 'no other node can run it';
  const full = node(2, { state: 'maintenance', maintenance: true, staying: [{ sid: 'ocf:db', reason }] });
  const stuck = view({ nodes: [node(1), full, node(3)], services: [web, db] });
  t.equal(stuck.story.headline, `node2 cannot be evacuated: ocf:db cannot leave, because ${reason}`);
  t.match(stuck.nodes[1], { state: 'In maintenance, cannot be evacuated', staying: [{ sid: 'ocf:db', reason }] });
  const begun = node(2, { state: 'maintenance', maintenance: true });
  const services = [web, db];
  t.equal(said({ nodes: [node(1), begun], services }), 'node2 is in maintenance, but ocf:db still runs there');
  t.equal(said({ nodes: [node(1), begun], services: [web] }), 'All is well: 1 of 1 resource is running');

  const exposed = node(2, { protection: 'UNPROTECTED (no watchdog)' });
  t.equal(said({ nodes: [node(1), exposed], services }), '2 of 2 resources are running, but node2 is not protected');
  const warnings = [
    { code: 'store-failed', subjects: [], about: 'store', level: 'problem', text: 'this node cannot store the log' },
  ] as const;
  t.equal(said({ warnings, services }), '2 of 2 resources are running, 1 problem');

  const silence = { ageMs: 3 * 3_600_000, why: 'The agent has ended.' };
  t.equal(
    said({ services }, silence),
    `No answer from node1 for 3 h: the state of cluster ${healthyReport.cluster.name} is unknown`,
  );
});

t.test('times are local, and have a date unless they are from today', async (t) => {
  const today = new Date(2026, 2, 9, 8, 5, 7);
  t.equal(timeText({ isLive: true }, today.getTime(), today), '08:05:07');
  t.equal(timeText({ isLive: true }, new Date(2026, 2, 8, 23, 59, 1).getTime(), today), '2026-03-08 23:59:01');
  t.equal(timeText({ isLive: false }, 3_665_000, today), '1:01:05');
});

const noNetwork = {
  wallMs: 100_000,
  leader: null,
  cluster: { ...healthyReport.cluster, quorate: false },
  cutOff: { kind: 'no-network', ms: 60_000 },
  nodes: [
    node(1),
    node(2, { heardOnDiskOnly: true, lrm: 'unknown', lastHeardAgoMs: 60_000 }),
    node(3, { lrm: 'unknown', lastHeardAgoMs: 60_000 }),
  ],
} as const;
const lanes = ({ spans }: ReturnType<typeof view>, id: number) =>
  spans.filter(({ nodeId }) => nodeId === id).map(({ phase, fromMs, toMs }) => [phase, fromMs, toMs]);

t.test('a total network outage is drawn from its beginning, for each node that is heard over the disk', async (t) => {
  const shown = view(noNetwork, [[1_000, runs]]);
  t.same(
    shown.nodes.map(({ state }) => state),
    ['No network, still running', 'No network, still running', 'No heartbeat for 60 s'],
  );
  for (const [id, phase] of ['apart', 'apart', 'lost'].entries()) {
    t.same(lanes(shown, id + 1), [
      ['held', 1_000, 40_000],
      [phase, 40_000, null],
    ]);
  }
});

t.test('an outage stays on the timeline when it is over, and only once', async (t) => {
  const first = { ...healthyReport, local: { nodeId: 1, name: 'node1', bootId: 'b1' }, ...noNetwork };
  const second = { ...first, wallMs: 101_000, cutOff: { kind: 'no-network', ms: 61_000 } } as const;
  const outages = withOutagesOf(second, withOutagesOf(first, []));
  t.same(lanes(view({ wallMs: 120_000 }, [[1_000, runs]], null, outages), 2), [
    ['held', 1_000, 40_000],
    ['apart', 40_000, 101_000],
    ['held', 101_000, null],
  ]);
  t.equal(outages.length, 2);
});

t.test("a node's details are shown while all is well, and are unknown while it is not heard", async (t) => {
  const reported = {
    watchdog: { device: '/dev/watchdog0', identity: 'iTCO_wdt' },
    storage: [{ name: '/vms', state: 'ok', detail: null }],
    networks: [{ name: 'br0', state: 'failed', detail: 'no uplink' }],
    load: { cpus: 8, usedCpus: 2, memoryBytes: 2 ** 34, usedMemoryBytes: 2 ** 32 },
    failover: { watchdogMs: 61_061, fenceDeviceMs: null },
  } as const;
  const lines = (of: Partial<NodeStatus>) =>
    view({ nodes: [node(1), node(2, of)] }).nodes[1]?.details.flatMap(({ lines }) =>
      lines.map(({ tone, text }) => `${tone} ${text}`),
    ) ?? [];
  t.same(lines(reported), [
    'good /dev/watchdog0 (iTCO_wdt): protected, armed',
    'plain None',
    'plain None',
    'good /vms: works',
    'bad br0: failed (no uplink)',
    'plain CPU: 2.0 of 8',
    'plain Memory: 4.0 of 16.0 GiB',
    'plain Its resources start elsewhere after 61 s',
  ]);
  t.notOk(lines({ ...reported, lastHeardAgoMs: 20_000 }).some((line) => line.startsWith('good')));
  t.match(lines({})[3], /Unknown: its agent does not report it/);
});

t.test('a shutdown of the cluster is not told as a failure', async (t) => {
  const stopped = someService('ocf:web', 'node3', { state: 'stopped', running: false });
  const off = { leader: null, nodes: [node(1), node(2, { state: 'released' })], services: [stopped] };
  t.equal(view({ ...off, shutdown: 'stopped' }).story.headline, 'The cluster is shut down');
  t.equal(view({ shutdown: 'stopped' }).story.headline, 'The cluster is shut down, but ocf:web may still be running');
  t.match(view({ ...off, shutdown: 'starting' }).story.headline, /^The cluster is starting: 0 of 1/);
});

t.test('no failover is promised while Holdfast would not make one', async (t) => {
  const nodes = [node(1), node(2, { failover: { watchdogMs: 61_000, fenceDeviceMs: null } })];
  const promised = (of: Partial<OlderStatus>) => view({ nodes, ...of }).nodes[1]?.details.at(-1)?.lines[0]?.text;
  t.match(promised({ proxmox: 'holdfast' }), /start elsewhere/);
  t.match(promised({ proxmox: 'proxmox' }), /not in charge/);
  t.match(promised({ shutdown: 'stopping' }), /is shut down/);
});

t.test('a lost node is not shown as online while the quorum device decides', async (t) => {
  const lost = node(3, { lrm: 'unknown', lastHeardAgoMs: 20_000, takeoverInMs: null });
  const { nodes, story } = view({ nodes: [node(1), lost] });
  t.match(nodes[1], { phase: 'lost', state: 'No heartbeat for 20 s' });
  t.match(story.headline, /^node3 is unreachable/);
  t.notMatch(story.headline, /too few/);
});
