/**
 * The status on a terminal: the verdict, the problems, the nodes and the resources. Only the last lines stay visible, so
 * if that does not fit, the resources that are as requested are only counted, and the problems and the verdict come last.
 */

import { counted } from '../../core/text.js';
import type { ClusterProblem } from '../../status/problems/cluster-problem.js';
import { otherIncidents } from '../../status/problems/incidents.js';
import type { ServiceStatus, StatusReport } from '../../status/report.js';
import { activities } from '../../status/states.js';
import { clusterVerdict } from '../../status/verdicts/cluster.js';
import { drbdLines } from '../drbd/render.js';
import { widthOf } from '../kit/format.js';
import { type Paint, printable } from '../kit/output.js';
import { rebootLines } from '../rolling-reboot/render.js';
import { renderUnseen } from './incidents.js';
import { problemBlocks, titleLine } from './problems.js';
import { mutedLine } from './render.js';
import { isAsRequested, nodeTable, resourceTable } from './tables.js';

export interface Screen {
  readonly rows: number;
  readonly columns: number;
}

/** `status --state` lists the rest. */
const maxListed = 10;

type Block = readonly string[];

/** @param listsAll the user has asked for everything, even if that does not fit */
export function renderOnTerminal(report: StatusReport, paint: Paint, screen: Screen, listsAll: boolean): string[] {
  const { problems, services } = report;
  const blocks = problemBlocks(problems, paint, screen.columns);
  // Debian's sample configuration makes a cluster of one, with a name that the host does not have.
  if (problems.some(({ codes }) => codes.includes('no-cluster')) && services.length === 0) return spaced(blocks);
  const verdict = [verdictLine(report, paint)];
  const news = [
    ...rebootLines(report),
    ...renderUnseen({ incidents: otherIncidents(report) }, paint),
    ...mutedLine(report, paint),
  ];
  const [nodes, resources] = [nodeTable(report, paint), resourceLines(report, paint)];
  const whole = spaced([verdict, ...blocks, news, nodes, resources]);
  // The prompt takes a row.
  const fits = (lines: Block): boolean => heightOf(lines, screen) < screen.rows;
  if (fits(whole)) return whole;
  const short = listsAll ? resources : shortResourceLines(report, paint);
  const shortened = spaced([verdict, ...blocks, news, nodes, short]);
  if (fits(shortened)) return shortened;
  const ending = (count: number): string[] =>
    spaced([news, titlesOf(problems.slice(count), paint), ...blocks.slice(0, count).reverse(), verdict]);
  let count = problems.length;
  while (!listsAll && count > 1 && !fits(ending(count))) count--;
  return spaced([short, nodes, ending(count)]);
}

/** Shows some of the resources, and the problems that concern them or the whole cluster. */
export function renderPartOnTerminal(report: StatusReport, paint: Paint, { columns }: Screen): string[] {
  const sids = new Set(report.services.map(({ sid }) => sid));
  const isRelevant = ({ level, resources, codes }: ClusterProblem): boolean => {
    if (resources.length === 0) return level === 'problem';
    // The failures of other resources would be mistaken for theirs.
    return codes[0] === 'resource-down'
      ? resources.every((sid) => sids.has(sid))
      : resources.some((sid) => sids.has(sid));
  };
  const part = { ...report, problems: report.problems.filter(isRelevant), drbd: [] };
  const resources = sids.size === 0 ? ['no resource matches'] : resourceLines(part, paint);
  return spaced([...problemBlocks(part.problems, paint, columns), resources]);
}

function spaced(blocks: readonly Block[]): string[] {
  return blocks.filter((block) => block.length > 0).flatMap((block, at) => (at === 0 ? block : ['', ...block]));
}

function heightOf(lines: Block, { columns }: Screen): number {
  return lines.reduce((rows, line) => rows + Math.max(1, Math.ceil(widthOf(line) / columns)), 0);
}

function titlesOf(problems: readonly ClusterProblem[], paint: Paint): Block {
  const titles = problems.map((problem) => titleLine(problem, paint)).reverse();
  return titles.length === 0 ? [] : [...titles, paint('faint', "'holdfast status --all' shows these in full")];
}

function resourceLines(report: StatusReport, paint: Paint, listed = report.services): Block {
  const { services, problems, cluster, drbd = [] } = report;
  if (services.length === 0) return ["There are no resources yet. 'holdfast add --help' shows how to add one."];
  const explained = new Set(problems.flatMap((problem) => explainedBy(problem, listed)));
  const stale = cluster.quorate
    ? []
    : [paint('faint', 'Without quorum, this node only knows where the resources last were.')];
  const lagging = drbd.filter(({ replicas }) => replicas.some(({ state }) => state !== 'current'));
  return [...resourceTable(listed, explained, paint), ...stale, ...drbdLines(lagging, paint)];
}

/** Returns the resources whose details the problem has. It may have room for only some of them. */
function explainedBy(
  { codes, resources, details, errors }: ClusterProblem,
  listed: StatusReport['services'],
): readonly string[] {
  if (codes[0] === 'node-offline' || codes[0] === 'resource-blocked') return resources;
  const [sids, texts] = [new Set(resources), [...details, ...errors]];
  const isTold = ({ waitsFor, detail }: ServiceStatus): boolean =>
    texts.some((text) => text.includes(waitsFor ?? detail ?? '')) || errors.some((error) => detail?.includes(error));
  return listed.flatMap((each) => (sids.has(each.sid) && isTold(each) ? each.sid : []));
}

function shortResourceLines(report: StatusReport, paint: Paint): Block {
  const order = Object.keys(activities);
  const notable = report.services
    .filter((each) => !isAsRequested(each))
    .sort((a, b) => order.indexOf(a.activity) - order.indexOf(b.activity));
  const listed = new Set(notable.slice(0, maxListed));
  const rest = report.services.filter((each) => !listed.has(each));
  const counts = Object.entries(activities).flatMap(([activity, { words }]) => {
    const count = rest.filter((each) => each.activity === activity).length;
    return count === 0 ? [] : `${count} ${words}`;
  });
  const more = `${counted(rest.length, listed.size === 0 ? 'resource' : 'more resource')}: ${counts.join(', ')}`;
  const hint = rest.length === 0 ? [] : [paint('faint', `${more}; 'holdfast status --all' lists them`)];
  return [...resourceLines(report, paint, [...listed]), ...hint];
}

const verdictTones = { OK: 'good', ATTENTION: 'notable', PROBLEM: 'bad', UNKNOWN: 'bad' } as const;

function verdictLine(report: StatusReport, paint: Paint): string {
  const { mark, text } = clusterVerdict(report);
  return `${paint(verdictTones[mark], `${mark}:`)} ${printable(text)}`;
}
