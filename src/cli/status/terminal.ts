/**
 * The status on a terminal, where only the last lines stay visible. It ends with a verdict. If it does not fit, the
 * resources that are as requested are only counted, and the problems come last, the gravest at the bottom.
 */

import { stripVTControlCharacters } from 'node:util';
import type { ServiceStatus, StatusReport, Warning } from '../../status/report.js';
import { isReady, isUnderWay, runningOf } from '../../status/running.js';
import { clusterVerdict } from '../../status/verdicts/cluster.js';
import { type Paint, printable } from '../kit/output.js';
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
  const verdict = verdictLine(report, paint);
  const whole = [
    ...warningLines(shownWarnings(report), paint, ['problem', 'warning', 'note']),
    ...missingLines(report, paint),
    ...renderUnseen(report, paint),
    ...mutedLine(report, paint),
    ...detailLines(report, paint, detail.verbose),
    verdict,
  ];
  // The prompt takes a row.
  if (heightOf(whole, screen) < screen.rows) return whole;
  const hint = paint('faint', 'scroll up for more');
  const groups = alarmsOf(report, paint);
  const kept = chosen(groups, screen.rows - 1 - heightOf([hint, verdict], screen), screen);
  const all = [...groups].reverse().flat();
  const above = all.filter((line) => !kept.has(line));
  return [
    ...above,
    ...shortDetails(report, paint, detail),
    ...mutedLine(report, paint),
    ...(above.length === 0 ? [] : [hint]),
    ...all.filter((line) => kept.has(line)),
    verdict,
  ];
}

function heightOf(lines: readonly string[], { columns }: Screen): number {
  return lines.reduce((rows, line) => rows + Math.ceil(stripVTControlCharacters(line).length / columns), 0);
}

type Alarms = readonly [problems: string[], missing: string[], incidents: string[], warnings: string[]];

function alarmsOf(report: StatusReport, paint: Paint): Alarms {
  // The lines that repeat a warning may have scrolled off the screen.
  const warnings = report.warnings.filter(
    (each) => shownWarnings(report).includes(each) || (each.level !== 'note' && each.incidentId === undefined),
  );
  // Only the first ones are named, so those that are merely starting come last.
  const services = [...report.services].sort((a, b) => Number(isUnderWay(a, report)) - Number(isUnderWay(b, report)));
  const incidents = renderUnseen(report, paint);
  return [
    warningLines(warnings, paint, ['problem']),
    [...missingLines({ ...report, services }, paint)],
    [...incidents.slice(0, -1).reverse(), ...incidents.slice(-1)],
    warningLines(warnings, paint, ['warning', 'note']),
  ];
}

/** Returns the lines that stay visible. The grave kinds take turns, so that a flood of one does not hide the others. */
function chosen([problems, missing, incidents, warnings]: Alarms, rows: number, screen: Screen): ReadonlySet<string> {
  const turns = [problems, missing, incidents, warnings.slice(0, 1)]
    .flatMap((lines) => lines.map((line, turn) => ({ line, turn })))
    .sort((a, b) => a.turn - b.turn);
  const kept: string[] = [];
  for (const line of [...turns.map((each) => each.line), ...warnings.slice(1)]) {
    if (kept.length > 0 && heightOf([...kept, line], screen) > rows) break;
    kept.push(line);
  }
  return new Set(kept);
}

function shortDetails(report: StatusReport, paint: Paint, { verbose, listsAll }: Detail): string[] {
  const missing = new Set(runningOf(report).missing);
  const notable = report.services.filter((each) => !missing.has(each) && !isAsRequested(each)).slice(0, maxListed);
  if (listsAll || notable.length === report.services.length) return detailLines(report, paint, verbose);
  const drbd = report.drbd?.filter(({ replicas }) => replicas.some(({ state }) => state !== 'current')) ?? [];
  return [
    ...detailLines({ ...report, drbd }, paint, verbose, notable),
    paint('faint', `${countsByNode(report, missing)} ('status --all' lists them)`),
  ];
}

function isAsRequested(service: ServiceStatus): boolean {
  const { state, requested, detail, order, restarts } = service;
  const isThere = requested === 'started' ? isReady(service) : state === 'stopped' || state === 'ignored';
  return isThere && detail === null && order === null && !restarts;
}

function countsByNode({ nodes, services, cluster }: StatusReport, missing: ReadonlySet<ServiceStatus>): string {
  const running = nodes.flatMap(({ name }) => {
    const count = services.filter((each) => each.node === name && each.running && !missing.has(each)).length;
    return count === 0 ? [] : `${count} on ${printable(name)}`;
  });
  const stopped = services.filter(({ state }) => state === 'stopped').length;
  const counts = [...running, ...(stopped === 0 ? [] : [`${stopped} stopped`])];
  return `resources${cluster.quorate ? '' : ' (last known)'}: ${counts.join(', ') || 'none is running'}`;
}

function warningLines(all: readonly Warning[], paint: Paint, levels: readonly Warning['level'][]): string[] {
  const ordered = levels.flatMap((wanted) => all.filter(({ level }) => level === wanted));
  return ordered.map((warning) => `${warningLine(warning, paint)} ${paint('faint', `[${printable(warning.code)}]`)}`);
}

const verdictTones = { OK: 'good', ATTENTION: 'notable', PROBLEM: 'bad', UNKNOWN: 'bad' } as const;

function verdictLine(report: StatusReport, paint: Paint): string {
  const { mark, text } = clusterVerdict(report);
  return `${paint(verdictTones[mark], `${mark}:`)} ${printable(text)}`;
}
