/** The timeline of a live cluster, from what one agent knows. */

import t from 'tap';
import { liveHistory, type Outage, withOutagesOf } from '../../src/page/live-history.js';
import { lifeOf } from '../../src/page/text/node-events.js';
import { withdrawn } from '../../src/page/text/outage.js';
import { localTimeText } from '../../src/page/text/times.js';
import type { AgentEvent, IsolationStatus } from '../../src/status/report.js';
import { healthyReport, type SketchedStatus, summedUp } from '../fixtures/agent/fake-agent-control.js';
import { someNode as node, someService } from '../fixtures/page/live-page.js';

const web = someService('ocf:web', 'node3');

function view(
  status: Partial<SketchedStatus>,
  events: readonly (readonly [number, AgentEvent['detail']])[] = [],
  outages: readonly Outage[] = [],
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
  return liveHistory(report, numbered, outages);
}

const assigned = (nodeId: number) => ({ command: 'service-state', sid: 'ocf:web', nodeId, state: 'started' });
const runs = { command: 'service-running', sid: 'ocf:web' };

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

const lost = [80_000, { command: 'node-state', nodeId: 3, state: 'unknown' }] as const;
const before = [
  [10_000, assigned(3)],
  [11_000, runs],
] as const;
const services = [{ ...web, node: 'node2' }];

t.test('only this node has a lease to show', async (t) => {
  const leases = (remainingMs: number) =>
    view({ lease: { held: true, remainingMs, leaseMs: 40_000 } }).nodes.map(
      ({ phase, lease }) => `${phase} ${lease?.leftMs ?? '-'}`,
    );
  t.same(leases(39_000), ['held 39000', 'held -', 'held -']);
  t.same(leases(20_000), ['ending 20000', 'held -', 'held -']);
});

t.test('an unreachable node may still be running, and is not reported as reset', async (t) => {
  const nodes = [node(1), node(2), node(3, { state: 'unknown', lrm: 'unknown', takeoverInMs: 40_000 })];
  const shown = view({ wallMs: 90_000, nodes }, [...before, lost]);
  t.match(shown.nodes[2], { phase: 'lost', takeoverInMs: 40_000, state: 'Unreachable' });
  t.same(lanes(shown, 3), [
    ['held', 10_000, 80_000],
    ['lost', 80_000, null],
  ]);
});

t.test('a failover is shown, even on a page that is opened later', async (t) => {
  const events = [
    ...before,
    lost,
    [120_000, { command: 'node-state', nodeId: 3, state: 'fence' }],
    [141_000, { command: 'node-fenced', nodeId: 3, proof: 'takeover' }],
    [141_010, { ...assigned(3), state: 'recovery' }],
    [141_020, assigned(2)],
    [143_000, runs],
  ] as const;
  const nodes = [node(1), node(2), node(3, { state: 'fenced', lrm: 'unknown', services: 0 })];
  const { starts, spans } = view({ wallMs: 150_000, nodes, services }, events);
  t.same(starts, [{ sid: 'ocf:web', atMs: 143_000, nodeId: 2, fromId: 3, provedMs: 141_000 }]);
  t.same(spans.findLast(({ nodeId }) => nodeId === 3)?.cause, 'declared fenced');
  const moved = view({ wallMs: 170_000, nodes, services }, [...events, [160_000, assigned(1)], [161_000, runs]]);
  t.equal(moved.starts.length, 1, 'a later move is not a failover');
});

t.test('this node shows how it survives without the network', async (t) => {
  const kinds: readonly IsolationStatus['kind'][] = ['no-network', 'waiting', 'stopping', 'withdrawn', 'kept'];
  t.same(
    kinds.map((kind) => view({ leader: null, cutOff: { kind, ms: 9_000 } }).nodes[0]?.phase),
    ['apart', 'ending', 'ending', 'proved', 'apart'],
  );
});

t.test('an isolated node is not mistaken for one that was shut down', async (t) => {
  const released = [100_000, { command: 'node-released', nodeId: 3 }] as const;
  const nodes = [node(1), node(2), node(3, { state: 'released', lrm: 'unknown', services: 0 })];
  const causeAfter = (...events: (typeof lost | typeof released)[]) =>
    view({ wallMs: 110_000, nodes, services }, [...before, ...events]).spans.findLast(({ nodeId }) => nodeId === 3)
      ?.cause;
  t.equal(causeAfter(lost, released), withdrawn);
  t.equal(causeAfter(released), 'shut down');
});

t.test('a node that is heard only over the heartbeat disk is isolated, not lost', async (t) => {
  const alive = node(3, { state: 'unknown', lrm: 'unknown', takeoverInMs: 40_000, heardOnDiskOnly: true });
  const seen = (isolated: 'stop' | 'keep') =>
    view({ nodes: [node(1), node(2), alive], options: { ...healthyReport.options, isolated } }).nodes[2];
  t.match(seen('stop'), { state: 'Isolated', phase: 'ending', takeoverInMs: null });
  t.match(seen('keep'), { state: 'Isolated', phase: 'apart', takeoverInMs: null });
});

t.test("power fencing is shown from the agent's events, even once the node is back", async (t) => {
  const power = { command: 'node-power', nodeId: 3, testedLevel: null };
  const events = [
    ...before,
    lost,
    [83_000, { ...power, phase: 'off' }],
    [85_000, { command: 'node-fenced', nodeId: 3, proof: 'device' }],
    [85_000, { ...power, phase: 'on' }],
    [85_010, { ...assigned(3), state: 'recovery' }],
    [85_020, assigned(2)],
    [86_000, { ...power, phase: 'done' }],
  ] as const;
  const off = node(3, { state: 'fenced', lrm: 'unknown', services: 0 });
  const gone = view({ wallMs: 90_000, nodes: [node(1), node(2), off], services }, [...events, [87_000, runs]]);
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
});

t.test('times are local, and have a date unless they are from today', async (t) => {
  const today = new Date(2026, 2, 9, 8, 5, 7);
  t.equal(localTimeText(today.getTime(), today), '08:05:07');
  t.equal(localTimeText(new Date(2026, 2, 8, 23, 59, 1).getTime(), today), '2026-03-08 23:59:01');
});

t.test('a total network outage is drawn from its beginning, for each node that is heard over the disk', async (t) => {
  const shown = view(noNetwork, [[1_000, runs]]);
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
  t.same(lanes(view({ wallMs: 120_000 }, [[1_000, runs]], outages), 2), [
    ['held', 1_000, 40_000],
    ['apart', 40_000, 101_000],
    ['held', 101_000, null],
  ]);
  t.equal(outages.length, 2);
});

t.test('a lost node is not shown as online while the quorum device decides', async (t) => {
  const silent = node(3, { lrm: 'unknown', lastHeardAgoMs: 20_000, takeoverInMs: null });
  t.match(view({ nodes: [node(1), silent] }).nodes[1], { phase: 'lost', state: 'Unreachable' });
});
