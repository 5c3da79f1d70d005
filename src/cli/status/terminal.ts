/**
 * The status on a terminal, where only the last lines stay visible. It ends with a verdict. If it does not fit, the
 * resources that are as requested are only counted, and the problems come last, the gravest at the bottom.
 */

import { counted, plural } from '../../core/text.js';
import type { ServiceStatus, StatusReport, Warning } from '../../status/report.js';
import { isReady, isUnderWay, runningOf } from '../../status/running.js';
import { type Paint, plain, printable } from '../kit/output.js';
import { renderUnseen } from './incidents.js';
import { detailLines, missingLines, mutedLine, shownWarnings, warningLine } from './render.js';

export interface Screen {
  readonly rows: number;
  readonly columns: number;
}

export interface Detail {
  readonly verbose: boolean;
  /** The user has asked for every resource. */
  readonly listsAll: boolean;
}

/** `status --state` lists the rest. */
const maxListed = 10;

export function renderOnTerminal(report: StatusReport, paint: Paint, screen: Screen, detail: Detail): string[] {
  const heightOf = (lines: readonly string[]): number =>
    lines.reduce((rows, line) => rows + Math.ceil(Math.max(1, line.length) / screen.columns), 0);
  // The prompt takes a row.
  const layout = heightOf(problemsFirst(report, plain, detail)) < screen.rows ? problemsFirst : problemsLast;
  return layout(report, paint, detail);
}

function problemsFirst(report: StatusReport, paint: Paint, { verbose }: Detail): string[] {
  return [
    ...warningLines(report, paint, ['problem', 'warning', 'note']),
    ...missingLines(report, paint),
    ...renderUnseen(report, paint),
    ...mutedLine(report, paint),
    ...detailLines(report, paint, verbose),
    verdictLine(report, paint),
  ];
}

function problemsLast(report: StatusReport, paint: Paint, { verbose, listsAll }: Detail): string[] {
  const missing = new Set(runningOf(report).missing);
  const notable = report.services.filter((each) => !missing.has(each) && !isAsRequested(each)).slice(0, maxListed);
  const isComplete = listsAll || notable.length === report.services.length;
  const drbd = report.drbd?.filter(({ replicas }) => replicas.some(({ state }) => state !== 'current')) ?? [];
  return [
    ...(isComplete ? detailLines(report, paint, verbose) : detailLines({ ...report, drbd }, paint, verbose, notable)),
    ...(isComplete ? [] : [paint('faint', `${countsByNode(report)}; 'holdfast status --all' lists them`)]),
    ...mutedLine(report, paint),
    ...warningLines(report, paint, ['note', 'warning']),
    ...renderUnseen(report, paint),
    ...missingLines(report, paint),
    ...warningLines(report, paint, ['problem']),
    verdictLine(report, paint),
  ];
}

function isAsRequested(service: ServiceStatus): boolean {
  const { state, requested, detail, order, restarts } = service;
  const isThere = requested === 'started' ? isReady(service) : state === 'stopped' || state === 'ignored';
  return isThere && detail === null && order === null && !restarts;
}

function countsByNode({ nodes, services, cluster }: StatusReport): string {
  const running = nodes.flatMap(({ name }) => {
    const count = services.filter(({ node, running }) => node === name && running).length;
    return count === 0 ? [] : `${count} on ${printable(name)}`;
  });
  const stopped = services.filter(({ state }) => state === 'stopped').length;
  const counts = [...running, ...(stopped === 0 ? [] : [`${stopped} stopped`])];
  return `resources${cluster.quorate ? '' : ' (last known)'}: ${counts.join(', ') || 'none is running'}`;
}

function warningLines(report: StatusReport, paint: Paint, levels: readonly Warning['level'][]): string[] {
  const all = shownWarnings(report);
  const ordered = levels.flatMap((wanted) => all.filter(({ level }) => level === wanted));
  return ordered.map((warning) => `${warningLine(warning, paint)} ${paint('faint', `[${printable(warning.code)}]`)}`);
}

function verdictLine(report: StatusReport, paint: Paint): string {
  const { warnings, mutedWarnings, incidents, cluster, rulesDropped } = report;
  const { wanted, missing, unmonitored } = runningOf(report);
  const count = (level: Warning['level']): number => warnings.filter((each) => each.level === level).length;
  const some = (number: number, one: string, many?: string): string[] =>
    number > 0 ? [counted(number, one, many)] : [];
  const open = [
    ...some(count('problem'), 'problem'),
    ...some(count('warning'), 'warning'),
    ...some(incidents.length, 'unacknowledged incident'),
    ...some(rulesDropped.length, 'rule not in force', 'rules not in force'),
  ];
  const rest = [...open, ...some(unmonitored, 'resource not monitored', 'resources not monitored')];
  const words = (first: string): string => [first, ...rest, ...some(mutedWarnings.length, 'muted warning')].join(', ');
  if (!cluster.quorate || !cluster.connected) return `${paint('bad', 'UNKNOWN:')} ${words('this node has no quorum')}`;
  const running = `${wanted - missing.length} of ${wanted} ${plural(wanted, 'resource is', 'resources are')} running`;
  const isBad = count('problem') > 0 || missing.some((each) => !isUnderWay(each, report));
  const isWell = rest.length + missing.length === 0;
  const mark = isBad ? paint('bad', 'PROBLEM:') : isWell ? paint('good', 'OK:') : paint('notable', 'ATTENTION:');
  return `${mark} ${words(wanted === 0 ? 'no resource should be running' : running)}`;
}
