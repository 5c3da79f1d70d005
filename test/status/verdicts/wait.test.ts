import t from 'tap';
import type { PreviewedMove } from '../../../src/core/explain/forecast.js';
import type { ServiceStatus, StatusReport } from '../../../src/status/report.js';
import { Arrivals } from '../../../src/status/verdicts/arrivals.js';
import { type Goal, goalsOf, Wait } from '../../../src/status/verdicts/wait.js';
import { healthyReport } from '../../fixtures/agent/fake-agent-control.js';

const [web] = healthyReport.services;
if (web === undefined) throw new Error('the report lacks a resource');
const report = (...all: readonly Partial<ServiceStatus>[]): StatusReport => ({
  ...healthyReport,
  services: all.map((each) => ({ ...web, ...each })),
});
const renamed = (status: StatusReport, names: Readonly<Record<string, string>>): StatusReport => ({
  ...status,
  nodes: status.nodes.map((node) => ({ ...node, name: names[node.name] ?? node.name })),
});

t.test('a wait follows a node that is renamed meanwhile', async (t) => {
  const resultOf = (goal: Goal, node: string, names: Readonly<Record<string, string>>) => {
    const wait = new Wait({ goals: new Map([[web.sid, goal]]), index: 1 });
    wait.judge([], report({ state: 'relocate', target: 'node2' }));
    return wait.judge([], renamed(report({ node }), names))[0]?.result;
  };
  const [moved, left] = [
    { kind: 'moved', node: 'node2' },
    { kind: 'left', node: 'node1' },
  ] as const;
  const swapped = { node1: 'node2', node2: 'node1' };
  t.equal(resultOf(moved, 'berlin', { node2: 'berlin' }), 'done');
  t.equal(resultOf(moved, 'node1', swapped), 'done');
  t.equal(resultOf(moved, 'node2', swapped), 'pending', 'another node has taken the name');
  t.equal(resultOf(left, 'berlin', { node1: 'berlin' }), 'pending', 'it has not left');
});

t.test('a failed attempt fails a wait only if the preview has not announced the move as delayed', async (t) => {
  const move = { sid: web.sid, from: 'node1', to: 'node2', how: 'relocate', reason: '' } as const;
  const detail = { sid: web.sid, reason: 'its move failed', state: 'started', index: 2 };
  const setback = { number: 1, type: 'service', bootMs: 0, wallMs: 0, level: 'warn', text: '', detail } as const;
  const resultOf = (previewed: PreviewedMove, now: Partial<ServiceStatus>) =>
    new Wait({ goals: goalsOf([previewed]), index: 1 }).judge([setback], report(now))[0]?.result;
  const delayed = { ...move, isDelayed: true } as const;
  t.equal(resultOf(move, { node: 'node1' }), 'failed');
  t.equal(resultOf(delayed, { node: 'node1' }), 'pending');
  t.equal(resultOf(delayed, { node: 'node2' }), 'done');
});

t.test('a crash fails a wait only if the resource has not been ready yet', async (t) => {
  const resultAfter = (...seen: readonly Partial<ServiceStatus>[]) => {
    const wait = new Wait({ goals: new Map([[web.sid, { kind: 'requested' }]]), index: 1 });
    return seen.map((each) => wait.judge([], report(each))[0]?.result).at(-1);
  };
  const crashed = { running: false, hasFailed: true } as const;
  t.equal(resultAfter({ isWarmingUp: true }, crashed), 'failed');
  t.equal(resultAfter({ isWarmingUp: true }, {}, crashed), 'pending');
});

t.test('a repeated maintenance wait gives a start that has not begun its full time', async (t) => {
  const arrivals = new Arrivals();
  const waiting = report({ state: 'request_start', running: false });
  const after = (ms: number) => arrivals.judge({ ...waiting, wallMs: Date.UTC(2030, 0) + ms }, [], [web.sid]);
  t.same(after(0), { pending: [web.sid], failed: [] });
  t.same(after(29_000), { pending: [web.sid], failed: [] });
  t.same(after(30_000), { pending: [], failed: [web.sid] });
});

t.test('maintenance answers only for resources that it has affected', async (t) => {
  const app = { sid: 'ocf:app', requires: [web.sid] };
  const [down, waiting] = [
    { state: 'error', running: false },
    { state: 'request_start', running: false },
  ];
  const after = (first: StatusReport, then: StatusReport, wallMs = 2_000) => {
    const arrivals = new Arrivals();
    arrivals.judge(first, [web.sid]);
    return arrivals.judge({ ...then, wallMs }, []);
  };
  const both = report({}, app);
  t.same(after(both, report({}, { ...app, ...down })), { pending: [], failed: [app.sid] });
  t.same(after(report({}, { ...app, ...down }), report({}, { ...app, ...down })), { pending: [], failed: [] });
  t.same(after(report({}, { sid: app.sid }), report({}, { sid: app.sid, ...down })), { pending: [], failed: [] });
  t.same(after(both, report({}, { ...app, ...waiting })), { pending: [app.sid], failed: [] });
  t.same(after(both, report({}, { ...app, ...waiting }), 40_000), { pending: [], failed: [app.sid] });
  t.same(after(both, report({}, { ...app, ...waiting, requested: 'stopped' })), { pending: [], failed: [] });
});
