/** What is left of the status of 300 resources on a terminal of 24 rows and 80 columns. */

import t from 'tap';
import { plain } from '../../../src/cli/kit/output.js';
import { renderStatus } from '../../../src/cli/status/render.js';
import { renderOnTerminal } from '../../../src/cli/status/terminal.js';
import type { ServiceStatus, StatusReport, Warning } from '../../../src/status/report.js';
import { node, status } from '../../fixtures/doctor-facts.js';

const [web] = status.services;
if (web === undefined) throw new Error('the report lacks a resource');
const times = <Each>(length: number, make: (at: number) => Each): Each[] => Array.from({ length }, (_, at) => make(at));

const cluster = (nodes: number, of: (at: number) => Partial<ServiceStatus> = () => ({})): StatusReport => ({
  ...status,
  nodes: times(nodes, (at) => node(at + 1)),
  services: times(300, (at) => ({ ...web, sid: `vm:${at}`, node: `node${(at % nodes) + 1}`, ...of(at) })),
});
const linesOf = (report: StatusReport, listsAll = false): string[] =>
  renderOnTerminal(report, plain, { rows: 24, columns: 80 }, { verbose: false, listsAll });
/** The prompt takes the last row. */
const screenOf = (report: StatusReport, listsAll = false): string =>
  linesOf(report, listsAll)
    .flatMap((line) => `${line}\n`.match(/.{1,80}\n?/g) ?? [])
    .slice(-23)
    .join('');

const long = 'and this is the cause, with a remedy, in so many words that they do not fit on one row of the screen';
const failed = { state: 'error', running: false, detail: long };
const warning = (level: Warning['level'], at: number, code = 'store-slow'): Warning => ({
  ...{ code, subjects: [], about: 'store', level },
  text: `${level} ${at} ${long}`,
});

t.test('healthy resources are counted, unless they fit or are asked for', async (t) => {
  t.match(screenOf(cluster(3)), /^quorum OK.*100 on node1, 100 on node2.*\nOK: 300 of 300 resources are running\n$/s);
  t.equal(linesOf(cluster(3), true).filter((line) => line.startsWith('service')).length, 300);
  t.same(linesOf(status), [...renderStatus(status, plain, false), 'OK: 1 of 1 resource is running']);
});

t.test('a resource in error is visible', async (t) => {
  const one = (at: number) => (at === 299 ? failed : {});
  const warnings = times(12, (at) => [warning('problem', at), warning('warning', at)]).flat();
  for (const screen of [
    screenOf(cluster(3, one)),
    screenOf(cluster(3, one), true),
    screenOf(cluster(16, one)),
    screenOf(cluster(3, (at) => (at < 30 ? { running: false } : one(at)))),
    screenOf({ ...cluster(3, one), warnings }),
  ])
    t.match(screen, /^NOT RUNNING: vm:299 .*\nPROBLEM: 2\d\d of 300 resources are running[^\n]*\n$/ms);
});

t.test('a flood of one kind hides no other, and nothing is dropped', async (t) => {
  const incidents = [1, 2, 3].map((id) => ({
    id: `${id}`,
    beganMs: 0,
    endedMs: 1,
    title: `reset ${id}`,
    outcome: long,
  }));
  const warnings = [...times(12, (at) => warning('warning', at)), warning('problem', 0)];
  const report = { ...cluster(3, (at) => (at % 3 === 1 ? failed : {})), incidents, warnings };
  for (const part of [/problem 0/, /warning 0/, /INCIDENT: .* reset 3/, /NOT RUNNING: vm:1 /, /scroll up/])
    t.match(screenOf(report), part);
  t.equal(linesOf(report).filter((line) => line.startsWith('WARNING')).length, 13);
});

t.test('the verdict is OK only if all is well', async (t) => {
  const large = cluster(16);
  const nodes = [node(17, { state: 'fenced' }), ...large.nodes];
  t.match(screenOf({ ...large, nodes }), /\nATTENTION: 300 of 300 resources are running, node17 is not online\n$/);
  t.match(screenOf({ ...large, cluster: { ...large.cluster, quorate: false } }), /\nUNKNOWN: .* no quorum\n$/);
  t.match(screenOf({ ...large, cluster: { ...large.cluster, connected: false } }), /\nUNKNOWN: .* corosync\n$/);
  const warnings = [warning('problem', 0, 'node-unfenceable')];
  t.match(screenOf({ ...large, warnings }), /\[node-unfenceable\]\nPROBLEM: .*, 1 problem\n$/);
});

t.test('frozen resources are not said to be unwanted, and those of a lost node do not count as running', async (t) => {
  const frozen = cluster(3, () => ({ state: 'freeze' }));
  const disarm = { mode: 'freeze', phase: 'disarmed' } as const;
  t.match(screenOf({ ...frozen, disarm }), /\nATTENTION: 300 resources not monitored\n$/);
  const large = cluster(3);
  const nodes = [node(1), node(2), node(3, { state: 'unknown' })];
  t.match(linesOf({ ...large, nodes }).join('\n'), /^resources: 100 on node1, 100 on node2 \(/m);
});
