/** The plan and the progress of a rolling reboot as text. */

import type { PreviewedMove } from '../../core/explain/forecast.js';
import type { PlannedTurn, Preview, RebootPlan } from '../../core/explain/preview.js';
import { withoutRemedy } from '../../core/problem.js';
import { capitalized, counted, list } from '../../core/text.js';
import { moveText } from '../../status/moves.js';
import type { StatusReport } from '../../status/report.js';
import { isInProgress, leftInMaintenance, type RollingRebootStatus } from '../../status/rolling-reboot/report.js';
import { table } from '../kit/format.js';
import { type Paint, printable } from '../kit/output.js';

export function renderPlan({ interrupted = [], moves, warnings }: Preview, plan: RebootPlan, paint: Paint): string[] {
  const { turns, refill, omitted } = plan;
  const left = omitted.map(({ node, reason }) => printable(`${node} is left out, because ${reason}.`));
  const cautions = warnings.map((warning) => `${paint('notable', 'WARNING:')} ${printable(warning)}`);
  if (turns.length + refill.length === 0)
    return [...left, ...(cautions.length > 0 ? cautions : ['No node would reboot.'])];
  const migrations = moves.filter(({ how }) => how === 'migrate').length;
  const interruptions =
    interrupted.length === 0
      ? 'No resource would be interrupted.'
      : paint(
          'notable',
          `${counted(interrupted.length, 'resource')} would be interrupted: ${printable(interrupted.join(', '))}`,
        );
  return [
    ...turns.flatMap((turn, at) => [...turnLines(turn, at + 1, paint), '']),
    ...(refill.length === 0
      ? []
      : ['At the end, the nodes get their share of the resources back:', ...moveLines(refill, paint), '']),
    ...left,
    `${counted(turns.length, 'node')} would reboot, with ${counted(migrations, 'live migration')}.`,
    interruptions,
    ...cautions,
  ];
}

function turnLines({ node, need, moves, hooks, unmanagedGuests }: PlannedTurn, number: number, paint: Paint): string[] {
  const guests = `${counted(unmanagedGuests, 'unmanaged guest')} would go down with it.`;
  return [
    printable(`${number}. ${node}${need === null ? '' : ` (${need})`}`),
    ...(moves.length === 0 ? ['   It has no resources to move.'] : moveLines(moves, paint)),
    ...(hooks.length === 0 ? [] : [printable(`   Before its reboot, it runs: ${hooks.join(', ')}`)]),
    ...(unmanagedGuests === 0 ? [] : [`   ${paint('notable', guests)}`]),
  ];
}

function moveLines(moves: readonly PreviewedMove[], paint: Paint): string[] {
  const rows = moves.map((move) => {
    const text = printable(moveText(move));
    return [printable(move.sid), move.how === 'migrate' ? text : paint('notable', text)];
  });
  // The rows need no headings.
  return table(['', ''], rows, paint)
    .slice(1)
    .map((row) => `   ${row}`);
}

/** What the run is doing, or how it has ended, in one line. */
export function progressLine({ summary, waitsFor }: RollingRebootStatus): string {
  return printable(waitsFor === null ? summary : `${summary}: ${waitsFor}`);
}

/** For `holdfast status`. A pause, and what a run has left behind, are warnings there. */
export function rebootLines({ rollingReboot: run }: StatusReport): string[] {
  const isUnderWay = run !== undefined && run.pause === null && isInProgress(run);
  return isUnderWay ? [`ROLLING REBOOT: ${progressLine(run)}`] : [];
}

export function needLines({ nodes }: StatusReport): string[] {
  return nodes.flatMap(({ name, needsReboot }) =>
    needsReboot === undefined ? [] : printable(`NEEDS A REBOOT: ${name} (${needsReboot})`),
  );
}

export function renderRun(run: RollingRebootStatus, paint: Paint): string[] {
  const current = run.pause === null ? run.phase : `paused in the phase '${run.phase}'`;
  const rows = run.nodes.map(({ name, state }) => [printable(name), state === 'current' ? current : state]);
  return [progressLine(run), '', ...table(['NODE', 'STATE'], rows, paint), ...openLines(run, paint)];
}

/** What an operator has to do, or to know. */
export function openLines({ pause, leftInMaintenance: left, cleanups }: RollingRebootStatus, paint: Paint): string[] {
  const warning = (text: string): string => `${paint('notable', 'WARNING:')} ${printable(text)}`;
  const busy = cleanups.flatMap(({ node, isOnline, problem }) => (isOnline && problem === null ? node : []));
  const absent = cleanups.flatMap(({ node, isOnline }) => (isOnline ? [] : node));
  const lines = [
    ...(pause === null
      ? []
      : [printable(`${capitalized(withoutRemedy(pause))}.`), printable(`Remedy: ${pause.remedy}`)]),
    ...left.map((node) => warning(leftInMaintenance(node).text)),
    ...cleanups.flatMap(({ problem }) => (problem === null ? [] : warning(problem))),
    ...(busy.length === 0 ? [] : [printable(`The after-run hooks of ${list(busy)} have not ended yet.`)]),
    ...(absent.length === 0
      ? []
      : [printable(`The after-run hooks of ${list(absent)} run once the agent there is back.`)]),
  ];
  return lines.length === 0 ? [] : ['', ...lines];
}
