/** Sums up the status in one line. Every display uses this. */

import { counted, list, plural } from '../../core/text.js';
import type { StatusReport, Warning } from '../report.js';
import { isUnderWay, isUp, runningOf } from '../running.js';
import { conditions } from '../states.js';

export interface ClusterVerdict {
  readonly mark: 'OK' | 'ATTENTION' | 'PROBLEM' | 'UNKNOWN';
  readonly text: string;
}

export function clusterVerdict(report: StatusReport): ClusterVerdict {
  const { problems, mutedWarnings, incidents, cluster, nodes } = report;
  const { wanted, missing, unmonitored } = runningOf(report);
  // The absent nodes and the resources that are down have words of their own.
  const others = problems.filter(({ codes: [code] }) => code !== 'node-offline' && code !== 'resource-down');
  const count = (level: Warning['level']): number => others.filter((each) => each.level === level).length;
  const some = (number: number, one: string, many?: string): string[] =>
    number > 0 ? [counted(number, one, many)] : [];
  const absent = nodes.flatMap((node) =>
    (isUp(node) && conditions[node.condition].bearing !== 'bad') || node.state === 'gone' ? [] : node.name,
  );
  const open = [
    ...(absent.length === 0 ? [] : [`${list(absent)} ${plural(absent.length, 'is', 'are')} not online`]),
    ...some(count('problem'), 'problem'),
    ...some(count('warning'), 'warning'),
    ...some(incidents.length, 'unacknowledged incident'),
  ];
  const rest = [...open, ...some(unmonitored, 'resource not monitored', 'resources not monitored')];
  const words = (first: string | null): string =>
    [...(first === null ? [] : [first]), ...rest, ...some(mutedWarnings.length, 'muted warning')].join(', ');
  if (!cluster.connected) return { mark: 'UNKNOWN', text: words('this node cannot reach corosync') };
  if (!cluster.quorate) return { mark: 'UNKNOWN', text: words('this node has no quorum') };
  const isBad = problems.some(({ level }) => level === 'problem') || missing.some((each) => !isUnderWay(each, report));
  const isWell = rest.length + missing.length === 0;
  const mark = isBad ? 'PROBLEM' : isWell ? 'OK' : 'ATTENTION';
  return { mark, text: words(wanted === 0 && unmonitored > 0 ? null : runningText(wanted, missing.length)) };
}

export function runningText(wanted: number, missing: number): string {
  if (wanted === 0) return 'no resource is set to run';
  return `${wanted - missing} of ${counted(wanted, 'resource is', 'resources are')} running`;
}
