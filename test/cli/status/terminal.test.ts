/** What is left of the status of 300 resources on a terminal of 24 rows and 80 columns. */

import t from 'tap';
import { plain } from '../../../src/cli/kit/output.js';
import { renderOnTerminal, renderPartOnTerminal } from '../../../src/cli/status/terminal.js';
import type { ServiceStatus, Warning } from '../../../src/status/report.js';
import { noCluster } from '../../../src/status/warnings/quorum.js';
import { type SketchedStatus, summedUp } from '../../fixtures/agent/fake-agent-control.js';
import { node, status } from '../../fixtures/doctor-facts.js';

const [web] = status.services;
if (web === undefined) throw new Error('the report lacks a resource');
const times = <Each>(length: number, make: (at: number) => Each): Each[] => Array.from({ length }, (_, at) => make(at));
const cluster = (nodes: number, of: (at: number) => Partial<ServiceStatus> = () => ({})): SketchedStatus => ({
  ...status,
  nodes: times(nodes, (at) => node(at + 1)),
  services: times(300, (at) => ({ ...web, sid: `vm:${at}`, node: `node${(at % nodes) + 1}`, ...of(at) })),
});
const linesOf = (facts: SketchedStatus, listsAll = false): string[] =>
  renderOnTerminal(summedUp(facts), plain, { rows: 24, columns: 80 }, listsAll);
/** The prompt takes the last row. */
const screenOf = (facts: SketchedStatus, listsAll = false): string =>
  linesOf(facts, listsAll)
    .flatMap((line) => `${line}\n`.match(/.{1,80}\n?|\n/g) ?? [])
    .slice(-23)
    .join('');
const long = 'and this is the cause, with a remedy, in so many words that they do not fit on one row of the screen';
const failed = { state: 'error', running: false, detail: long };
const warning = (level: Warning['level'], at: number, code = 'store-slow'): Omit<Warning, 'title'> => ({
  ...{ code, subjects: [], about: 'store', level },
  text: `${level} ${at} ${long}`,
});

t.test('healthy resources are counted, unless they fit or are asked for', async (t) => {
  t.match(screenOf(cluster(3)), /^OK: 300 of 300 resources are running\n.*\n300 resources: 300 running; /s);
  t.equal(linesOf(cluster(3), true).filter((line) => line.startsWith('vm:')).length, 300);
  t.match(screenOf(cluster(3), true), /\nOK: 300 of 300 resources are running\n$/);
});

t.test('a resource in error is visible', async (t) => {
  const one = (at: number) => (at === 299 ? failed : {});
  const warnings = times(12, (at) => [warning('problem', at, 'store-failed'), warning('warning', at)]).flat();
  for (const screen of [
    screenOf(cluster(3, one)),
    screenOf(cluster(3, one), true),
    screenOf(cluster(16, one)),
    screenOf(cluster(3, (at) => (at < 30 ? { running: false } : one(at)))),
    screenOf({ ...cluster(3, one), warnings }),
  ]) {
    t.match(screen, /^PROBLEM vm:299 failed /m);
    t.match(screen, /^PROBLEM: 2\d\d of 300 resources are running/m);
  }
});

t.test('a flood of one kind hides no other', async (t) => {
  const incidents = [1, 2, 3].map((id) => ({
    id: `${id}`,
    beganMs: 0,
    endedMs: 1,
    title: `reset ${id}`,
    outcome: long,
  }));
  const warnings = [...times(12, (at) => warning('warning', at)), warning('problem', 0, 'no-watchdog')];
  const report = { ...cluster(3, (at) => (at % 3 === 1 ? failed : {})), incidents, warnings };
  for (const part of [
    /no working watchdog/,
    /slow disk/,
    /INCIDENT: .* reset 3/,
    /100 resources failed/,
    /status --all/,
  ])
    t.match(screenOf(report), part);
  t.match(linesOf(report, true).join('\n'), /Warning 4 .*There are 7 more of this kind/s);
});

t.test('the verdict is OK only if all is well', async (t) => {
  const large = cluster(16);
  const nodes = [node(17, { state: 'fenced', lrm: 'unknown' }), ...large.nodes];
  t.match(screenOf({ ...large, nodes }), /^ATTENTION: 300 of 300 resources are running, node17 is not online$/m);
  t.match(screenOf({ ...large, cluster: { ...large.cluster, quorate: false } }), /^UNKNOWN: .* no quorum$/m);
  t.match(screenOf({ ...large, cluster: { ...large.cluster, connected: false } }), /^UNKNOWN: .* corosync$/m);
  const warnings = [warning('problem', 0, 'node-unfenceable')];
  t.match(screenOf({ ...large, warnings }), /\[node-unfenceable\]\n.*\nPROBLEM: .*, 1 problem\n$/s);
});

t.test('frozen resources are not said to be unwanted, and those of a lost node do not count as running', async (t) => {
  const frozen = cluster(3, () => ({ state: 'freeze' }));
  const disarm = { mode: 'freeze', phase: 'disarmed' } as const;
  t.match(screenOf({ ...frozen, disarm }), /^ATTENTION: 300 resources not monitored$/m);
  const nodes = [node(1), node(2), node(3, { state: 'unknown', lrm: 'unknown' })];
  t.match(linesOf({ ...cluster(3), nodes }).join('\n'), /^290 more resources: 90 unknown, 200 running; /m);
});

t.test('a host that is in no cluster shows only the next step', async (t) => {
  const warnings = [{ ...warning('problem', 0, 'no-cluster'), ...noCluster }];
  const screen = screenOf({ ...status, services: [], warnings });
  t.match(screen, /^PROBLEM This host is not in a cluster .*'holdfast cluster create NAME'/s);
  t.notMatch(screen, /node1|quorum|armed/);
});

t.test('each resource is shown with its own error, and under its own cause', async (t) => {
  const details = ['disk missing', 'bridge missing'];
  const two = cluster(3, (at) => (at < 2 ? { ...failed, detail: details[at] ?? '' } : {}));
  const crashing = { ...warning('warning', 0, 'resource-crashing'), subjects: ['vm:0'] };
  t.match(
    screenOf({ ...two, warnings: [crashing] }),
    /vm:0 and vm:1 failed .*vm:0: disk missing\n +vm:1: bridge missing/s,
  );
  const report = summedUp(two);
  const part = renderPartOnTerminal({ ...report, services: report.services.slice(1, 2) }, plain, {
    rows: 24,
    columns: 80,
  });
  t.match(part.join('\n'), /vm:1 +in error +node2 +bridge missing/);
  t.notMatch(part.join('\n'), /disk missing/);
  const waiting = cluster(3, (at) => (at < 2 ? { state: 'recovery', running: false, detail: 'no node' } : {}));
  const drbd = { ...warning('problem', 0, 'drbd-down'), subjects: ['vm:0'] };
  const titles = summedUp({ ...waiting, warnings: [drbd] }).problems.map(({ title }) => title);
  t.same(titles, ['DRBD cannot provide the data of vm:0', 'vm:1 cannot run now']);
});

t.test('a problem hides no earlier incident of its resources', async (t) => {
  const incidents = [{ id: '1', beganMs: 0, endedMs: 1, title: 'node3 was reset', outcome: null, resources: ['vm:0'] }];
  t.match(screenOf({ ...cluster(3, (at) => (at === 0 ? failed : {})), incidents }), /INCIDENT: .* node3 was reset/);
});
