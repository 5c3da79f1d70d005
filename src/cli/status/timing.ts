/** `holdfast timing`: shows the times behind fencing. */

import type { TimingReport } from '../../status/report.js';
import type { CommonOptions } from '../kit/agent-client.js';
import { show } from '../kit/answers.js';
import { type ExitCode, exitCodes, type Paint, paintFor, printable } from '../kit/output.js';

export async function timing(options: CommonOptions): Promise<ExitCode> {
  const paint = paintFor();
  const { fits } = await show(options, '/v1/timing', (report) => renderTiming(report, paint));
  return fits ? exitCodes.done : exitCodes.failed;
}

export function renderTiming(report: TimingReport, paint: Paint): readonly string[] {
  if (report.lines.length === 0) return report.problems.map(printable);
  const rows = [
    ['NAME', 'VALUE', 'SOURCE'] as const,
    ...report.lines.map((line) => [printable(line.name), `${line.valueMs} ms`, printable(line.source)] as const),
  ];
  const nameWidth = Math.max(...rows.map(([name]) => name.length));
  const valueWidth = Math.max(...rows.map(([, value]) => value.length));
  const table = rows.map(
    ([name, value, source]) => `${name.padEnd(nameWidth)}  ${value.padStart(valueWidth)}  ${source}`,
  );
  const result = report.fits ? paint('good', 'These times are consistent.') : paint('bad', 'Warnings:');
  const indented = (sentence: string): string => `  ${printable(sentence)}`;
  const advice = report.shortestBound;
  const heading = advice?.boundMs === null ? 'No shorter fence bound is safe now:' : 'The shortest safe fence bound:';
  return [
    ...table,
    '',
    result,
    ...report.problems.map(indented),
    ...(advice === undefined ? [] : ['', heading, indented(advice.text)]),
    ...(advice?.costs.length ? ['What it costs:', ...advice.costs.map(indented)] : []),
  ];
}
